"""Charts, the alarm history and the audit log survive a restart; GET /backlogs."""
import pathlib
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from harness import wait_until

GROUP = "/shared_groups/%24queue%2Fjobs"
SECONDS = 90


class HistoryTest(ApiCase):
    options = ("max_queued_messages 1",)

    def publish(self, topic, count):
        self.node.api("/api/v5/publish/bulk", "POST",
                      count * [{"topic": topic, "payload": "x", "qos": 1}])

    def raise_alarm(self):
        away = mqtt.Client(self.node.mqtt, "away", version=5, clean=False, expiry=600)
        away.subscribe("full", qos=1)
        away.disconnect()
        self.node.wait_offline("away", SECONDS)
        self.publish("full", 3)
        return wait_until(lambda: self.alarm("true"), SECONDS, "the alarm")

    def alarm(self, active):
        return [(a["message"], a["activate_at"])
                for a in self.get("/alarms?activated=" + active)["data"]
                if a["name"] == "messages_dropped"]

    def total(self, path, field):
        return sum(sample[field] for sample in self.get(path))

    def check_backlogs(self):
        backlogs = wait_until(lambda: (b := self.get("/backlogs"))["groups"] == 7 and b, SECONDS,
                              "old backlogs")
        self.assertEqual([g["depth"] for g in backlogs["largest"]], [16, 15, 14, 13, 12])
        self.assertEqual([g["depth"] for g in backlogs["oldest"]], [10, 11, 12, 13, 14])
        self.assertEqual((backlogs["dead_letters"], backlogs["delayed_late"]), ([], 0))

    def restart(self):
        self.node.start()
        self.node.wait_serving(SECONDS)

    def test_history_survives_restarts(self):
        self.call(200, "PUT", GROUP, {"declared": True, "max_messages": 100})
        for i in range(10, 17):
            self.call(200, "PUT", f"/shared_groups/%24queue%2Fq{i}",
                      {"declared": True, "max_messages": 100})
            self.publish(f"q{i}", i)
        alarm = self.raise_alarm()
        wait_until(lambda: self.get(GROUP + "/monitor"), SECONDS, "the group's first sample")
        worker = mqtt.Client(self.node.mqtt, "worker", version=5, timeout=SECONDS)
        worker.subscribe("$queue/jobs", qos=1)
        self.publish("jobs", 7)
        for _ in range(7):
            worker.message()
        wait_until(lambda: self.total(GROUP + "/monitor", "finished") == 7, SECONDS, "the rates")
        self.assertEqual(self.total(GROUP + "/monitor", "received"), 7)
        self.check_backlogs()
        wait_until(lambda: self.total("/monitor", "sent") >= 7, SECONDS, "the traffic chart")
        charts = {path: self.get(path) for path in ("/monitor", GROUP + "/monitor")}
        audit = self.get("/audit")["data"]

        self.node.terminate()
        self.restart()
        for path, samples in charts.items():
            self.assertEqual(self.get(path)[:len(samples)], samples)
        self.assertEqual(self.get("/audit")["data"], audit)
        self.assertEqual([at for _, at in self.alarm("false")][-1:], [at for _, at in alarm])

        directory, = pathlib.Path(self.node.dir).rglob("monitoring")
        self.call(204, "DELETE", "/alarms")
        audit = self.get("/audit")["data"]
        wait_until(lambda: b"/alarms" in (directory / "audit").read_bytes(), SECONDS, "the save")
        self.node.kill()
        stored = (directory / "groups").read_bytes()
        (directory / "groups").write_bytes(stored[:-1] + bytes([stored[-1] ^ 1]))
        self.restart()
        self.assertEqual(self.get("/audit")["data"], audit)
        self.assertEqual(self.total(GROUP + "/monitor", "finished"), 0)
        self.assertIn("monitoring/groups: it is damaged", pathlib.Path(self.node.log).read_text())


if __name__ == "__main__":
    unittest.main()
