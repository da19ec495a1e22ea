"""Both sides of the durations that begin only with a fault, an overload or another setting."""
import datetime
import itertools
import pathlib
import shutil
import ssl
import time
import unittest

import requests

import system_modules  # noqa: F401
from certificates import Certificates
from deployment import Deployment
from duration_case import MARGIN_S, QUEUE, SHARED, DurationCase
from harness import PASSWORD
from on_call import REACTION_S
from test_access_durations import mqtt_connection
from webserver import WebServer
from testlib.bridge_case import BridgeCase, retained
from testlib.clock import DAY, HOUR, MINUTE
from testlib.stored_state import call, group_path
from testlib.teams import send
from testlib.uplink import Link


class AlarmTest(DurationCase):
    def test_abandoned_queue_without_the_silence_alarm(self):
        self.start("consumer_silence_alarm 0")
        self.leave(self.join(SHARED), SHARED)
        self.publish("jobs")
        self.assert_lasts(5 * MINUTE, lambda: not self.severity("queue_abandoned"))

    def test_long_job_without_the_silence_alarm(self):
        self.start("consumer_silence_alarm 0")
        self.ctl(f"queues set '{QUEUE}' prefetch=1 max_inflight=1")
        self.join()
        for _ in range(2):
            self.publish("jobs")
        self.clock.settle()
        self.assert_lasts(5 * MINUTE, lambda: not self.severity("group_stalled"))

    def test_job_that_keeps_disconnecting_its_consumer(self):
        def disconnect():
            consumer = self.connect("shop", version=4, clean=False)
            consumer.subscribe(group, 1)
            if self.unfinished(group) == 0:
                self.publish("jobs")
            consumer.message(ack=False)
            consumer.close()
            self.eventually(lambda: self.cluster.group(group)["online"] == 0, "it is offline")

        group = "$share/shop/jobs"
        self.start()
        disconnect()
        first_at = self.clock.now()
        for _ in range(4):  # the pause before each delivery doubles: these take 14 s
            disconnect()
        self.advance_to(first_at + MINUTE - MARGIN_S)
        disconnect()
        self.assertIsNone(self.cluster.group(group)["crash_loop"])
        self.advance_to(first_at + MINUTE + MARGIN_S)
        disconnect()
        lost_at = self.clock.now()
        job, = self.rows(group_path(group) + "/messages")
        lost = self.eventually(lambda: self.cluster.group(group)["crash_loop"], "the field")
        self.assertEqual((lost["msgid"], lost["disconnects"]), (job["msgid"], 7))
        alarm = self.eventually(lambda: self.cluster.alarms().get("job_crash_loop/" + group),
                                "the alarm")
        self.assertIn(job["msgid"], alarm["message"])
        self.assertIn("keep disconnecting", self.cluster.group(group)["wait_remedy"])
        self.assert_lasts(10 * MINUTE, lambda: self.severity("job_crash_loop"), since=lost_at)
        self.assertEqual(self.unfinished(group), 1)

    def test_long_job_that_a_rolling_restart_passes_from_consumer_to_consumer(self):
        def start(number):
            consumer = self.connect(f"shop-{number}", version=4, clean=False)
            consumer.subscribe(group, 1)
            return consumer

        group = "$share/shop/jobs"
        self.start()
        consumers = [start(number) for number in range(8)]
        self.publish("jobs")
        for number, consumer in enumerate(consumers):
            consumer.message(ack=False)
            self.clock.advance(15)
            consumer.close()
            self.eventually(lambda: self.cluster.group(group)["online"] == 7, "it is offline")
            start(number)
        time.sleep(REACTION_S)
        self.assertIsNone(self.cluster.group(group)["crash_loop"])
        self.assertEqual(self.cluster.alarms(), {})

    def test_queue_that_has_stopped_growing(self):
        self.start()
        self.ctl(f"queues set '{QUEUE}' declared=false max_messages=1")
        self.leave(self.join())
        self.publish("jobs")
        self.clock.advance(HOUR)
        self.publish("jobs")
        self.assert_lasts(MINUTE, lambda: self.severity("queue_abandoned") == "critical")

    def test_flood_of_the_history(self):
        self.start("max_queue_disk 8MiB")
        self.publish("$delayed/1d;id=order/close", "shop")
        runaway = self.connect(username="runaway")
        for _ in range(300):
            self.assertIsNone(send(runaway, ["$delayed/1d;id=again/close"] * 100))
        self.assert_lasts(MINUTE, lambda: self.severity("history_flooded"))

    def test_time_zone_that_will_change(self):
        """Lagos has Berlin's time until the last Sunday of March."""
        deployment = Deployment()
        zone = pathlib.Path(deployment.dir, "Home")
        shutil.copy("/usr/share/zoneinfo/Africa/Lagos", zone)
        for node in deployment.nodes:
            node.env["TZDIR"] = deployment.dir
        last = datetime.datetime(time.gmtime().tm_year + 1, 3, 31, tzinfo=datetime.UTC)
        change = last.timestamp() - last.isoweekday() % 7 * DAY
        deployment.clock.jump(change - 10 * DAY - time.time())
        self.start(deployment=deployment)
        call(self.node, "PUT", "mqtt/delayed/names/report",
             {"topic": "jobs", "payload": "x", "cron": "0 12 * * *", "timezone": "Home"})
        shutil.copy("/usr/share/zoneinfo/Europe/Berlin", zone)
        self.assert_lasts(2 * DAY, lambda: not self.severity("usage_mistake"), late_s=DAY)


class LogTest(DurationCase):
    def assert_logged_once_a_minute(self, text, provoke):
        def count():
            provoke()
            lines = pathlib.Path(self.node.log).read_text().splitlines()
            return sum(text in line and " alarm " not in line for line in lines)
        self.assert_lasts(MINUTE, lambda: count() == 1)

    def test_log_of_the_connection_limit(self):
        self.start("admin_max_connections 10")
        pool = [self.enterContext(requests.Session()) for _ in range(11)]
        url = f"http://{self.node.host}:{self.node.http}/api/v5/nodes"
        self.assert_logged_once_a_minute("HTTP connections is reached", lambda: [
            session.get(url, auth=("admin", PASSWORD), timeout=30) for session in pool])

    def test_log_of_missing_keys(self):
        provider = WebServer(lambda _: (503, b""))
        self.addCleanup(provider.stop)
        self.start("plugin jwt", "plugin_opt_claim aud mqtt",
                   "plugin_opt_jwks_url " + provider.url("/"))
        self.assert_logged_once_a_minute("cannot load keys", lambda: None)

    def test_log_of_unenforced_rules(self):
        self.start()
        names = (f"user-{number}" for number in itertools.count())
        self.assert_logged_once_a_minute("not enforced", lambda: call(
            self.node, "POST", "authorization/sources/built_in_database/rules/users",
            [{"username": next(names), "rules": []}]))


class PluginTest(DurationCase):
    def test_connection_with_a_client_certificate(self):
        deployment = Deployment()
        files = Certificates(deployment.dir, Certificates.EC)
        certificate, key = files.path("ca.pem"), files.path("ca.key")
        files.openssl("req", "-x509", "-key", key, "-out", certificate, "-subj", "/CN=backend",
                      "-addext", "subjectAltName=IP:127.0.0.1")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        backend = WebServer(lambda _: (200, {"result": "allow"}), tls=tls)
        self.addCleanup(backend.stop)
        with pathlib.Path(deployment.nodes[0].config).open("a") as config:
            config.write(f"plugin http\nplugin_opt_auth_url {backend.url('/')}\n"
                         f"plugin_opt_cafile {certificate}\nplugin_opt_certfile {certificate}\n"
                         f"plugin_opt_keyfile {key}\n")
        self.start(deployment=deployment)

        def uses_first_connection():
            with mqtt_connection(self.node, username=f"user-{len(backend.seen)}", password="a"):
                return backend.seen[-1] is backend.seen[0]
        self.assert_lasts(MINUTE, uses_first_connection)


class BridgeTest(BridgeCase):
    def test_retained_messages_without_a_pause(self):
        """In real time, because a step of the clock would be a pause."""
        hub = self.start()
        link = self.own(Link(hub.mqtt))
        node = self.start_bridge(link.port, "topic # both 1", "cleansession true")
        there = self.client(hub.mqtt)
        there.publish("lost", "value", 1, retain=True)
        self.await_equal(lambda: len(retained(node.mqtt)), 1)
        link.cut()
        self.await_status(node, connected=False)
        there.publish("lost", "", 1, retain=True)
        link.heal()
        healed = time.monotonic()
        while not retained(hub.mqtt, "lost") and time.monotonic() < healed + 2 * MINUTE:
            there.publish("busy", str(time.monotonic()), 1, retain=True)
        self.assertAlmostEqual(time.monotonic() - healed, MINUTE, delta=MARGIN_S)


if __name__ == "__main__":
    unittest.main()
