"""A use that must be accepted, but rarely does what was meant, gets a warning or an alarm."""
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import ApiCase, RULES, USERS, send
from harness import AVOCETD, Cluster, wait_until

DENY_ALL = {"rules": [{"permission": "deny", "action": "all", "topic": "#"}]}


def group(name):
    return "/shared_groups/" + urllib.parse.quote(name, safe="")


def alarms(node):
    return {row["name"]: row["message"] for row in node.api("/api/v5/alarms")[1]["data"]}


def await_alarm(node, name):
    return wait_until(lambda: alarms(node).get(name), 60, name)


class MistakeCase(ApiCase):
    def connect(self, client_id="", **options):
        client = mqtt.Client(self.node.mqtt, client_id, version=5, **options)
        self.addCleanup(client.close)
        return client

    def put(self, name, **policy):
        return " ".join(self.call(200, "PUT", group(name), policy).warnings)


class WarningTest(MistakeCase):
    options = ("plugin user-database", "plugin_opt_rules false")

    def test_rules_of_a_database_for_passwords_are_not_shown_as_enforced(self):
        self.assertIn("plugin_opt_rules",
                      self.call(204, "POST", RULES + "/all", DENY_ALL).warnings[0])
        source = "/authorization/sources/built_in_database"
        self.assertFalse(self.get(source)["enable"])
        self.assertEqual(self.get(source + "/status")["status"], "disconnected")
        self.assertEqual(self.call(200, "GET", USERS).warnings, [])

    def test_a_put_names_what_it_removes(self):
        self.assertEqual(self.put("$queue/a", max_deliveries=5, prefetch=1, paused=True), "")
        self.assertRegex(self.put("$queue/a", grace_s=1), "removes: max_deliveries, prefetch$")
        self.assertEqual(self.put("$queue/a", grace_s=2, prefetch=1), "")

    def test_the_dead_letters_of_a_misspelt_group(self):
        self.put("$queue/mail", declared=True)
        for method, route in (("POST", "/dead_letters/replay"), ("DELETE", "/dead_letters")):
            self.assertEqual(self.call(200, method, group("$queue/mail") + route).warnings, [])
            warning, = self.call(200, method, group("$queue/mial") + route).warnings
            self.assertIn('"$queue/mial" is not a group', warning)

    def test_removing_a_policy_reports_the_end_of_its_pause(self):
        for paused, warnings in ((False, []), (True, ["removing this policy also ends its pause"])):
            self.put("$queue/b", paused=paused)
            self.assertEqual(self.call(204, "DELETE", group("$queue/b")).warnings, warnings)

    def test_a_new_key_for_waiting_jobs(self):
        self.put("$queue/c", ordered=True)
        self.assertEqual(self.put("$queue/c", ordered=True, key="order"), "")
        self.connect().publish("c", "job", 1)
        self.assertEqual(self.put("$queue/c", ordered=True, key="order"), "")
        self.assertIn("out of order", self.put("$queue/c", ordered=True, key="customer"))

    def test_a_rate_without_prefetch(self):
        self.assertIn("set prefetch", self.put("$queue/d", rate_messages=5))
        self.assertEqual(self.put("$queue/d", rate_messages=5, prefetch=1), "")

    def test_pausing_all_groups_names_the_sinks(self):
        self.assertEqual(self.call(200, "POST", group("$share") + "/pause").warnings, [])
        self.call(200, "PUT", "/sinks/s", {"type": "http", "filter": "s", "paused": True,
                                           "url": f"http://127.0.0.1:{self.node.http}/"})
        self.assertIn("sinks (1)", self.call(200, "POST", group("$share") + "/pause").warnings[0])
        self.assertEqual(self.call(200, "POST", group("$share") + "/resume").warnings, [])

    def test_the_configuration_file(self):
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "avocet.conf")
        for expiry, policy, warns in (("3m", "", True), ("3min", "prefetch=1", False)):
            path.write_text(f"persistent_client_expiration {expiry}\n"
                            f"shared_group $queue/e rate_messages=5 {policy}\n")
            done = subprocess.run([AVOCETD, "--config", path, "--test-config"], text=True,
                                  capture_output=True, check=True, timeout=60)
            for text in ("as months", "set prefetch"):
                self.assertEqual(text in done.stderr, warns, done.stderr)


class AlarmTest(MistakeCase):
    """Alarms take seconds, so all mistakes are made before the first wait."""

    def pass_a_pause(self, topic, qos):
        self.put("$queue/" + topic, declared=True)
        self.connect().subscribe("$queue/" + topic, 1)
        self.call(200, "POST", group("$queue/" + topic) + "/pause")
        self.connect().subscribe("barrier/" + topic, 1)
        self.connect().publish(topic, "job", qos)

    def wait_behind_a_long_job(self):
        self.put("$queue/long", ack_timeout_s=600, prefetch=2)
        self.put("$queue/short", ack_timeout_s=1, prefetch=2)
        worker = self.connect("worker")
        for topic in ("long", "short"):
            worker.subscribe("$queue/" + topic, 1)
            self.connect().publish(topic, "job", 1)
            worker.message(ack=False)

    def crash_on_a_job(self, name, times):
        self.put("$queue/" + name, max_deliveries=2)
        for attempt in range(times):
            worker = self.connect(name, clean=False, expiry=600)
            if attempt == 0:
                worker.subscribe("$queue/" + name, 2)
                self.connect().publish(name, "job", 2)
            worker.message(ack=False)
            worker.close()

    def complete_jobs_twice(self, name, count):
        worker, sender = self.connect(name), self.connect()
        worker.subscribe("$queue/" + name, 2)
        for _ in range(count):
            sender.publish(name, "job", 2)
            job = worker.message(ack=False)
            for kind in mqtt.PUBREC, mqtt.PUBCOMP, mqtt.PUBCOMP:
                worker.ack(kind, job.id)
            self.assertEqual(worker.receive().kind, mqtt.PUBREL)

    def delete_a_key(self, name, **repetition):
        key = self.call(200, "POST", "/api_key", {"name": name}).body
        self.call(200, "PUT", "/mqtt/delayed/names/report",
                  {"topic": "report/" + name, "payload": "x", "delay_s": 600, **repetition},
                  user=(key["api_key"], key["api_secret"]))
        self.call(204, "DELETE", "/api_key/" + name)

    def test_each_alarm_names_the_mistake_and_not_the_correct_use_before_it(self):
        self.wait_behind_a_long_job()
        self.pass_a_pause("stored", 1)
        self.pass_a_pause("passed", 0)
        self.crash_on_a_job("restarted", 3)
        self.crash_on_a_job("looping", 4)
        self.complete_jobs_twice("stale", 20)
        self.complete_jobs_twice("early", 21)
        self.delete_a_key("single")
        self.delete_a_key("repeating", every_s=600)
        self.call(204, "POST", RULES + "/all", DENY_ALL)
        self.connect().publish("$delayed/900;id=empty/orders/1/close", "", 1)
        for name, text in (("usage_mistake/qos0_unlimited", '"$queue/passed"'),
                           ("usage_mistake/short_timeout", '"worker"'),
                           ("usage_mistake/schedules_cancelled", '"key:repeating"'),
                           ("usage_mistake/qos2_loop", '"looping"'),
                           ("usage_mistake/early_pubcomp", '"early"'),
                           ("messages_dropped", "messages.delayed.empty"),
                           ("access_unenforced/user_database", "user_database true")):
            self.assertIn(text, await_alarm(self.node, name))


@tier.deep_only
class SlowAlarmTest(unittest.TestCase):
    def test_the_node_that_does_not_enforce_the_rules_reports_it(self):
        with Cluster(3, options=["user_database true"]) as cluster:
            first, _, odd = cluster.nodes
            first.api("/api/v5" + RULES + "/all", "POST", DENY_ALL)
            odd.terminate()
            config = pathlib.Path(odd.config)
            config.write_text(config.read_text().replace("user_database true", ""))
            odd.start()
            odd.wait_serving()
            name = "access_unenforced/user_database"
            await_alarm(odd, name)
            self.assertNotIn(name, pathlib.Path(first.log).read_text())
            first.api("/api/v5" + RULES + "/all", "DELETE")
            wait_until(lambda: name not in alarms(odd), 60, "the alarm ends")

    def test_qos_0_over_http_passes_a_pause(self):
        node = self.enterContext(Cluster(1)).nodes[0]
        node.api("/api/v5" + group("$queue/jobs"), "PUT", {"paused": True})
        worker = mqtt.Client(node.mqtt)
        self.addCleanup(worker.close)
        worker.subscribe("$queue/jobs", 1)
        node.api("/api/v5/publish", "POST", {"topic": "jobs", "payload": "x", "qos": 0})
        self.assertIn('"$queue/jobs"', await_alarm(node, "usage_mistake/qos0_unlimited"))

    def test_the_audit_list_says_that_it_omits_a_node(self):
        with Cluster(3) as cluster:
            node = cluster.leader()
            self.assertEqual(send(node, "GET", "/api/v5/audit").warnings, [])
            cluster.followers()[0].kill()
            warning, = wait_until(lambda: send(node, "GET", "/api/v5/audit").warnings, 60,
                                  "a warning")
            self.assertIn("only 2 of 3 nodes", warning)

    def test_changed_time_zone_rules(self):
        zones = self.enterContext(tempfile.TemporaryDirectory())
        for zone in ("/Home", "/Office"):
            shutil.copy("/usr/share/zoneinfo/Europe/Berlin", zones + zone)
        cluster = Cluster(1)
        node = cluster.nodes[0]
        node.env["TZDIR"] = zones

        def schedule(name, zone):
            return node.api("/api/v5/mqtt/delayed/names/" + name, "PUT", {
                "topic": name, "payload": "x", "cron": "30 6 1 1 *", "timezone": zone})[1]["due_at"]

        with cluster:
            for number in range(6):
                schedule(f"unaffected-{number}", "UTC")
            before = schedule("report", "Home")
            shutil.copy("/usr/share/zoneinfo/Asia/Tokyo", zones + "/Home")
            self.assertIn('"report"', await_alarm(node, "usage_mistake/outdated_timezone"))
            for number in range(6):
                schedule(f"later-{number}", "UTC")
            schedule("summary", "Office")
            shutil.copy("/usr/share/zoneinfo/Asia/Tokyo", zones + "/Office")
            # The check stays at this schedule, and so does not reach the next outdated one.
            for _ in range(10):
                self.assertIn('"report"', alarms(node)["usage_mistake/outdated_timezone"])
                time.sleep(0.5)
            self.assertNotEqual(schedule("report", "Home"), before)
            wait_until(lambda: '"summary"' in alarms(node)["usage_mistake/outdated_timezone"], 60,
                       "the next outdated schedule")


@tier.deep_only
class BridgeTest(unittest.TestCase):
    FULL = "shared_group $queue/to/full max_messages=1"

    def start(self, *options):
        return self.enterContext(Cluster(1, options=list(options))).nodes[0]

    def bridge(self, remote, *options, version="mqttv50"):
        return self.start("connection up", f"address 127.0.0.1:{remote.mqtt}",
                          "bridge_protocol_version " + version, *options)

    def connect(self, node):
        client = mqtt.Client(node.mqtt, timeout=60)
        self.addCleanup(client.close)
        return client

    def refuse_and_replay(self, node, source, destination):
        wait_until(lambda: "from/#" in str(source.api("/api/v5/subscriptions")), 60, "the bridge")
        client = self.connect(source)
        for payload in ("accepted", "refused"):
            client.publish("from/full", payload, 1)

        def is_kept():
            client.publish("from/other", "x", 1)
            return "dead_letters/$misaddressed" in alarms(node)
        wait_until(is_kept, 90, "the alarm")
        self.assertNotIn("messages_dropped/bridge", alarms(node))
        node.kill()
        node.start()
        node.wait_serving()
        destination.api("/api/v5" + group("$queue/to/full"), "PUT", {"max_messages": 9})
        worker = self.connect(destination)
        worker.subscribe("$queue/to/full", 1)
        self.assertEqual(worker.message().payload, b"accepted")
        self.connect(source).publish("from/full", "later", 1)
        self.assertEqual(worker.message().payload, b"later")
        node.api("/api/v5/mqtt/misaddressed/replay", "POST", {})
        self.assertEqual(worker.message().payload, b"refused")

    def test_an_outgoing_message_of_a_clean_session_is_kept(self):
        remote = self.start(self.FULL)
        node = self.bridge(remote, "topic # out 1 from/ to/", "cleansession true")
        self.refuse_and_replay(node, node, remote)

    def test_a_backlog_crosses_unchanged_after_a_restart(self):
        remote = self.start("shared_group $queue/out")
        node = self.bridge(remote, "topic out out 1")
        remote.terminate()
        payloads = [b"\0first", b"second"]
        for payload in payloads:
            self.connect(node).publish("out", payload, 1)
        node.terminate()
        for each in (remote, node):
            each.start()
            each.wait_serving()
        worker = self.connect(remote)
        worker.subscribe("$queue/out", 1)
        self.assertEqual([worker.message().payload for _ in payloads], payloads)

    def test_an_incoming_message_waits_with_an_alarm(self):
        remote = self.start()
        node = self.bridge(remote, "topic # in 1 to/ from/", self.FULL)
        wait_until(lambda: "from/#" in str(remote.api("/api/v5/subscriptions")), 60, "the bridge")
        client = self.connect(remote)
        payloads = [b"accepted", b"refused"]
        for payload in payloads:
            client.publish("from/full", payload, 1)

        def is_stalled():
            client.publish("from/other", "x", 1)
            return "bridge_stalled" in alarms(node)
        wait_until(is_stalled, 120, "the alarm")
        node.kill()
        node.start()
        node.wait_serving()
        worker = self.connect(node)
        worker.subscribe("$queue/to/full", 1)
        self.assertEqual([worker.message().payload for _ in payloads], payloads)

    def test_a_replay_does_not_replace_a_newer_retained_message(self):
        remote = self.start("max_packet_size 2000")
        node = self.bridge(remote, "topic state out 1", "cleansession true")
        wait_until(lambda: "state" in str(node.api("/api/v5/subscriptions")), 60, "the bridge")
        client = self.connect(node)
        for payload in (b"old" * 1000, b"new"):
            client.publish("state", payload, 1, retain=True)
        await_alarm(node, "dead_letters/$misaddressed")
        client.subscribe("state", 1)
        self.assertEqual(client.message().payload, b"new")
        node.api("/api/v5/mqtt/misaddressed/replay", "POST", {})
        self.assertEqual(client.message().payload, b"old" * 1000)
        late = self.connect(node)
        late.subscribe("state", 1)
        self.assertEqual(late.message().payload, b"new")

    def test_each_kind_of_stall_raises_an_alarm_until_it_ends(self):
        remote = self.start("max_packet_size 2000", self.FULL)
        gone = self.start()
        healthy, down = (self.bridge(each, "topic out out 1") for each in (remote, gone))
        full = self.bridge(remote, "remote_clientid full", "topic to/full out 1")
        large = self.bridge(remote, "remote_clientid large", "topic big out 1", version="mqttv311")
        gone.terminate()
        for _ in range(2):
            self.connect(full).publish("to/full", "job", 1)
        self.connect(large).publish("big", "x" * 5000, 1)
        stalled = {down: "not connected", full: "the destination is full", large: "topic=big"}
        for node, cause in stalled.items():
            wait_until(lambda: "bridge_stalled" in alarms(node), 120, cause)
            self.assertRegex(pathlib.Path(node.log).read_text(), "stalled: .*" + cause)
        self.assertEqual(alarms(healthy), {})
        self.connect(down).publish("out", "does not end the stall", 1)
        time.sleep(40)
        self.assertIn("bridge_stalled", alarms(down))

        gone.start()
        remote.api("/api/v5" + group("$queue/to/full"), "PUT", {"max_messages": 9})
        reader = self.connect(remote)
        reader.subscribe("big", 1)
        config = pathlib.Path(large.config)
        config.write_text(config.read_text().replace(
            "topic big out 1", "topic big out 1\nbridge_max_packet_size 2000"))
        large.process.send_signal(signal.SIGHUP)
        self.connect(large).publish("big", "small", 1)
        self.assertEqual(reader.message().payload, b"small")
        for node in stalled:
            wait_until(lambda: "bridge_stalled" not in alarms(node), 120, "the alarm ends")

    def test_rejected_messages_block_no_other_and_are_kept(self):
        remote = self.start("max_packet_size 2000")
        reader = self.connect(remote)
        reader.subscribe("out", 1)
        node = self.bridge(remote, "topic out out 1", "cleansession true")
        wait_until(lambda: node.api("/api/v5/subscriptions?topic=out")[1]["data"], 60, "the bridge")
        client = self.connect(node)
        for payload in ["x" * 3000] * 200 + ["small"]:
            client.publish("out", payload, 1)
        self.assertEqual(reader.message().payload, b"small")
        await_alarm(node, "dead_letters/$misaddressed")


if __name__ == "__main__":
    unittest.main()
