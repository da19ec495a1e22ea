"""The troubleshooting page, the production checklist and the procedures that they refer to."""
import http.client
import json
import re
import ssl
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from harness import wait_until
from manual import ROOT, blocks, section
from runbook import PATIENCE_S, RunbookCase
from webserver import WebServer

PAGE = ROOT / "docs/operations/troubleshooting.md"
JOBS = "$queue/jobs"
CONFIRM_PURGE = {"queues purge": "queues purge --yes"}
CONFIRM_REJOIN = {"--rejoin": "--rejoin --yes"}


def entries(*headings):
    return [name for heading in headings
            for name in re.findall(r"^### (\w+)$", section(PAGE, heading), re.M)]


class EntryTest(unittest.TestCase):
    def test_each_alarm_has_an_entry(self):
        source = (ROOT / "admin/http/monitoring/findings/kinds.c").read_text()
        alarms = re.findall(r'\[ALARM_\w+\] =\s+\{"(\w+)"', source)
        self.assertIn("no_quorum", alarms)
        self.assertCountEqual(entries("Cluster alarms", "Resource alarms", "Message alarms"),
                              alarms)

    def test_each_entry_states_a_severity_other_than_warning(self):
        source = (ROOT / "admin/http/monitoring/findings/kinds.c").read_text()
        kinds = dict(re.findall(r'\{"(\w+)",\s+SEVERITY_(\w+)', source))
        self.assertEqual(kinds["no_quorum"], "CRITICAL")
        for name, severity in kinds.items():
            stated = re.search(r"Severity: (\w+)", section(PAGE, name))
            self.assertEqual(stated[1] if stated else "warning", severity.lower(), name)

    def test_each_entry_begins_with_the_title_in_the_dashboard(self):
        texts = (ROOT / "admin/dashboard/texts/en.js").read_text()
        titles = dict(re.findall(r'"alarm\.(\w+)": "(.*)"', texts))
        for name in entries("Cluster alarms", "Resource alarms", "Message alarms"):
            self.assertIn(f"### {name}\n\n**{titles[name]}.**", PAGE.read_text())

    def test_each_alert_has_an_entry(self):
        rules = (ROOT / "deploy/monitoring/avocet-alerts.yml").read_text()
        alerts = set(re.findall(r"- alert: (\w+)", rules))
        self.assertIn("AvocetNodeDown", alerts)
        self.assertCountEqual(entries("Prometheus alerts"), alerts)


class ShopCase(RunbookCase):
    """Has the group, the clients and the sink that the page's examples name."""

    def setUp(self):
        super().setUp()
        self.service_status = 200
        self.accepted = set()  # topics
        self.service = WebServer(self.answer)
        self.addCleanup(self.service.stop)
        self.shell(f"""
            avocetctl queues set '{JOBS}' declared=true
            avocetctl sinks set orders type=http 'filter=orders/+/close' retry_max_ms=500 \\
                url=http://127.0.0.1:"{self.service.port}"/close    # quoted, so it is not moved
            mosquitto_sub -p 1883 -i retired-device -c -q 1 -t 'devices/#' -E""")

    def answer(self, request):
        status = self.service_status
        if status == 200:
            self.accepted.add(request.headers["Avocet-Topic"])
        return status, b""

    def connect(self, client_id):
        client = mqtt.Client(self.cluster.mqtt_ports[0], client_id, version=5, keepalive=0,
                             timeout=PATIENCE_S)
        self.addCleanup(client.close)
        return client

    def worker(self, client_id="worker-1"):
        client = self.connect(client_id)
        self.assertEqual(client.subscribe(JOBS, 1), [1])
        return client

    def publish(self, topics, payload=b"x"):
        client = self.connect("publisher")
        for topic in topics:
            self.assertLess(client.publish(topic, payload, 1).reason, 0x80)


class CommandTest(ShopCase):
    def test_the_commands_of_both_pages_succeed(self):
        self.worker()
        self.follow(PAGE, node=3, replace=CONFIRM_PURGE)
        self.follow("operations/production.md", node=3)


@tier.deep_only
class AlarmTest(ShopCase):
    """Causes an alarm, follows its entry, and checks that the alarm ends."""

    def wait_for_alarm(self, name, active=True):
        def names():
            alarms = json.loads(self.shell("avocetctl --json alarms; sleep 0.5"))["data"]
            return {alarm["name"].partition("/")[0] for alarm in alarms}
        wait_until(lambda: (name in names()) == active, 2 * PATIENCE_S,
                   f"{name} is {'active' if active else 'over'}")

    def resolve(self, alarm, node=1, replace=None):
        self.wait_for_alarm(alarm)
        self.follow(PAGE, alarm, node, replace)
        self.wait_for_alarm(alarm, active=False)

    def test_two_nodes_are_down(self):
        self.shell("deploy/quickstart.sh kill 2; deploy/quickstart.sh kill 3")
        self.wait_for_alarm("no_quorum")
        self.assertRegex(self.follow(PAGE, "no_quorum"), r"avocet3\S* +\S+ +yes +\w+ +no ")
        self.follow(PAGE, "node_down", node=2)
        self.wait_for_alarm("no_quorum", active=False)
        self.resolve("node_down", node=3)

    def test_a_consumer_is_stuck(self):
        self.shell(f"avocetctl config set consumer_silence_alarm=1\n"
                   f"avocetctl queues set '{JOBS}' prefetch=1")
        stuck = self.worker()
        self.publish(["jobs"], b"held")
        self.assertEqual(stuck.message(ack=False).payload, b"held")
        self.publish(["jobs"] * 9, b"waiting")  # more than the member can reserve
        self.wait_for_alarm("group_stalled")
        self.assertIn("worker-1", self.follow(PAGE, "group_stalled"))
        self.resolve("consumer_silent")
        healthy = self.worker("worker-2")
        self.assertCountEqual([healthy.message().payload for _ in range(10)],
                              [b"held"] + [b"waiting"] * 9)
        self.wait_for_alarm("group_stalled", active=False)

    def test_a_sink_fails_and_then_rejects(self):
        for alarm, status in ("sink_failing", 503), ("sink_rejecting", 400):
            self.service_status = status
            topics = {f"orders/{status}-{number}/close" for number in range(3)}
            self.publish(topics)
            self.wait_for_alarm(alarm)
            self.service_status = 200
            self.follow(PAGE, alarm)
            wait_until(lambda: topics <= self.accepted, PATIENCE_S, "the service has the orders")
            self.wait_for_alarm(alarm, active=False)

    def test_limits_are_reached(self):
        self.shell("""
            avocetctl config set max_queue_disk=8MB max_queue_head_messages=1 \\
                max_delayed_messages=1 max_dedup_keys=1 max_ended_names=1
            avocetctl timeouts set order-2 orders/2/close unpaid +15m
            avocetctl timeouts cancel order-2
            avocetctl publish '$delayed/900/orders/1/close' unpaid --qos 1
            avocetctl publish payments 1 --dedup-id payment-1""")
        self.publish(["jobs"] * 62, bytes(100_000))
        self.resolve("backlog_high", replace=CONFIRM_PURGE)
        self.resolve("delayed_full")
        self.resolve("dedup_keys_high")
        self.resolve("ended_names_horizon")


@tier.deep_only
class ProcedureTest(RunbookCase):
    def test_maintenance_of_one_node_at_a_time(self):
        for page, heading, node, replace in (("backup.md", "Back up", None, None),
                                             ("maintenance.md", "Evacuate a node", None, None),
                                             ("maintenance.md", "Disk space", 2, None),
                                             ("recovery.md", "Rejoin a node", 3, CONFIRM_REJOIN)):
            self.follow(f"operations/{page}", heading, node, replace)
            self.shell("until avocetctl status; do sleep 0.1; done", node)
            self.probe.wait_for_progress()

    def test_a_websocket_listener_admits_only_its_origin(self):
        self.shell("cd /etc/avocet; mkdir conf.d tls\n"
                   "cp ../tls/node1.crt tls/public.crt; cp ../tls/node1.key tls/public.key\n"
                   "echo include_dir /etc/avocet/conf.d >>avocet.conf", 1)
        self.follow("guides/install.md", "Connect a browser over WebSocket", 1,
                    {"listener 8084": "listener 1900 127.0.0.1"})
        trust = ssl.create_default_context(cafile=self.cluster.home / "tls/ca.crt")
        for origin, status in (("https://app.example.org", 101), ("http://app.example.org", 403)):
            browser = http.client.HTTPSConnection("127.0.0.1", 1900 + self.cluster.offset,
                                                  context=trust, timeout=PATIENCE_S)
            self.addCleanup(browser.close)
            browser.request("GET", "/mqtt", headers={
                "Origin": origin, "Connection": "Upgrade", "Upgrade": "websocket",
                "Sec-WebSocket-Key": "A" * 22 + "==", "Sec-WebSocket-Version": "13",
                "Sec-WebSocket-Protocol": "mqtt"})
            self.assertEqual(browser.getresponse().status, status)
        self.shell("until journalctl | grep -F 'origin not allowed (403)'; do sleep 0.1; done", 1)

    def test_a_dead_disk_is_replaced(self):
        self.shell("systemctl kill; rm -r /var/lib/avocet/log /var/lib/avocet/state", 3)
        self.follow("operations/recovery.md", "Replace a dead disk", 3)
        self.probe.wait_for_progress()

    def test_recovery_from_the_most_complete_log(self):
        page = ROOT / "docs/operations/recovery.md"
        (inspect, _), (recover, _) = blocks(page, "bash",
                                            heading="Recover after losing the majority")
        nodes = [1, 2, 3]
        for node in nodes:
            self.shell("systemctl kill", node)

        def log_end(node):
            output = self.shell(inspect, node)
            return [int(re.search(rf"last log {what}\D+(\d+)", output)[1])
                    for what in ("term", "index")]
        survivor = max(nodes, key=log_end)
        self.shell(recover.replace("cluster recover", "cluster recover --yes"), survivor)
        for node in set(nodes) - {survivor}:
            self.follow(page, "Rejoin a node", node, CONFIRM_REJOIN)
            self.shell("until avocetctl status; do sleep 0.1; done", node)


if __name__ == "__main__":
    unittest.main(verbosity=2)
