"""The conventional metric names, the groups that get series, and the shipped alerts."""
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

import yaml

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase

ROOT = pathlib.Path(__file__).resolve().parents[2]
ALERTS = ROOT / "deploy/monitoring/avocet-alerts.yml"
MANUAL = "file:///usr/share/doc/avocet/operations/troubleshooting.md"
GROUPS_SHOWN = 100

needs_promtool = unittest.skipUnless(shutil.which("promtool"), "promtool is not installed")


def promtool(*words, stdin=""):
    done = subprocess.run(["promtool", *words], input=stdin, capture_output=True, text=True,
                          timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr


class MetricsTest(ApiCase):
    def setUp(self):
        self.call(200, "PUT", "/sinks/idle", {"type": "http", "filter": "idle", "paused": True,
                                              "url": f"http://127.0.0.1:{self.node.http}/"})

    def types(self, query):
        return re.findall(r"^# TYPE (\S+) (\S+)$", self.get("/prometheus/stats" + query), re.M)

    @needs_promtool
    def test_promtool_finds_nothing(self):
        promtool("check", "metrics", stdin=self.get("/prometheus/stats?names=prometheus"))

    def test_every_metric_has_one_name_in_each_scheme(self):
        default, conventional = self.types(""), self.types("?names=prometheus")
        self.assertEqual([kind for _, kind in default], [kind for _, kind in conventional])
        # OpenMetrics names a counter's family without the suffix.
        families = [name.removesuffix("_total") for name, _ in conventional]
        self.assertEqual(len(set(families)), len(families))
        renamed = {old: new for (old, _), (new, _) in zip(default, conventional)}
        for old, new in {"messages_sent": "messages_sent_total",
                         "sink_delivered": "sink_delivered_total",
                         "connections_count": "connections",
                         "vm_uptime_ms": "uptime_seconds",
                         "commit_latency_seconds": "commit_latency_seconds"}.items():
            self.assertEqual(renamed["avocet_" + old], "avocet_" + new)

    def test_an_unknown_scheme_is_refused(self):
        self.refused("names", "GET", "/prometheus/stats?names=promethues")

    def test_declared_groups_and_sinks_precede_older_groups(self):
        client = mqtt.Client(self.node.mqtt, "member", version=5, clean=False, expiry=600)
        for n in range(GROUPS_SHOWN):
            client.subscribe(f"$share/g{n}/jobs", qos=1)
        self.call(200, "PUT", "/shared_groups/%24queue%2Fnewest", {"declared": True})
        shown = re.findall(r'^avocet_shared_group_depth\{subscription="(.*)"\}',
                           self.get("/prometheus/stats"), re.M)
        self.assertCountEqual(shown, ["$share/$sink.idle/idle", "$queue/newest", "other",
                                      *(f"$share/g{n}/jobs" for n in range(GROUPS_SHOWN - 1))])


class AlertsTest(unittest.TestCase):
    rules = yaml.safe_load(ALERTS.read_text())["groups"][0]["rules"]

    def expect_firing(self, alert, series, labels, minutes=20, severity=".*"):
        """With these series, `alert` fires for exactly the label sets in `labels`.

        A series is a constant, or a string in promtool's notation."""
        test = {"interval": "1m",
                "input_series": [{"series": name,
                                  "values": value if isinstance(value, str)
                                  else f"{value}+0x{minutes}"}
                                 for name, value in series.items()],
                "promql_expr_test": [{
                    "expr": f'count without (alertname, alertstate, severity) '
                            f'(ALERTS{{alertname="{alert}", alertstate="firing", '
                            f'severity=~"{severity}"}})',
                    "eval_time": f"{minutes}m",
                    "exp_samples": [{"labels": each, "value": 1} for each in labels]}]}
        with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
            yaml.safe_dump({"rule_files": [str(ALERTS)], "tests": [test]}, file)
            file.flush()
            promtool("test", "rules", file.name)

    def test_every_alert_has_a_severity_and_a_runbook(self):
        for rule in self.rules:
            name = rule["alert"]
            anchor = "{{ $labels.name }}" if name == "AvocetAlarm" else name.lower()
            self.assertRegex(rule["labels"]["severity"], "^(critical|warning|notice|{{.*}})$", name)
            self.assertEqual(rule["annotations"]["runbook_url"], f"{MANUAL}#{anchor}")

    def test_alerts_name_only_options_that_exist(self):
        options = re.findall(r"^#(\w+) ", (ROOT / "deploy/avocet.conf").read_text(), re.M)
        named = {word for rule in self.rules
                 for word in re.findall(r"\b[a-z]+_\w+", rule["annotations"]["summary"])}
        self.assertIn("memory_limit", named)
        self.assertEqual(named - set(options), set())

    @needs_promtool
    def test_an_alarm_fires_once_with_its_own_severity(self):
        kinds = {"notice": "node_down", "warning": "group_stalled", "critical": "group_full"}
        series = {f'avocet_alarm_active{{name="{name}",severity="{severity}",instance="{node}"}}': 1
                  for severity, name in kinds.items() for node in "abc"}
        for severity, name in kinds.items():
            self.expect_firing("AvocetAlarm", series, [f'{{name="{name}"}}'], severity=severity)

    @needs_promtool
    def test_a_stopped_node_is_critical_only_if_none_is_left(self):
        stopped = '{job="avocet",instance="a"}'
        series = {"up" + stopped: 0}
        self.expect_firing("AvocetNodeDown", series, [stopped], severity="critical")
        series['up{job="avocet",instance="b"}'] = 1
        self.expect_firing("AvocetNodeDown", series, [stopped], severity="warning")

    @needs_promtool
    def test_a_backup_is_missed_after_a_day(self):
        hours = {"fresh": (5, 99), "stopped": (1, 1), "never": (0, 27), "new": (0, 1)}
        series = {f'avocet_{name}_seconds{{job="{job}"}}': value * 3600
                  for job, values in hours.items()
                  for name, value in zip(("backup_verified_timestamp", "uptime"), values)}
        self.expect_firing("AvocetBackupOld", series, ['{job="stopped"}', '{job="never"}'], 28 * 60)

    @needs_promtool
    def test_a_sink_is_not_a_group_without_consumers(self):
        series = {f'avocet_shared_group_{name}{{subscription="{group}"}}': value
                  for group in ("$share/$sink.db/t", "$share/workers/t")
                  for name, value in (("depth", 5), ("consumers", 0))}
        self.expect_firing("AvocetGroupWithoutConsumers", series,
                           ['{subscription="$share/workers/t"}'])

    @needs_promtool
    def test_a_queue_that_waits_for_its_worker_is_only_a_notice(self):
        consumers = {"$queue/nightly": 0, "$queue/begun": "0+0x27 1+0x12", "$queue/slow": 1,
                     "$share/$sink.db/t": 0, "other": 1}
        series = {f'avocet_shared_group_{name}{{subscription="{group}"}}': value
                  for group, online in consumers.items()
                  for name, value in (("depth", 5), ("oldest_age_seconds", 7200), ("paused", 0),
                                      ("consumers", online))}
        for alert, severity, groups in (
                ("AvocetGroupWithoutConsumers", "notice", ["$queue/nightly"]),
                ("AvocetGroupWithoutConsumers", "warning", []),
                ("AvocetGroupBehind", "notice", ["other"]),
                ("AvocetGroupBehind", "warning", ["$queue/slow", "$share/$sink.db/t"])):
            self.expect_firing(alert, series, [f'{{subscription="{g}"}}' for g in groups], 40,
                               severity)

    @needs_promtool
    def test_a_certificate_is_reported_two_weeks_before_it_expires(self):
        series = {f'avocet_certificate_expiry_timestamp_seconds{{file="{days}"}}': days * 86400
                  for days in (13, 15)}
        self.expect_firing("AvocetCertificateEnds", series, ['{file="13"}'])

    @needs_promtool
    def test_a_scrape_with_the_default_names_is_reported(self):
        series = {'avocet_cluster_term{instance="old"}': 1,
                  'avocet_cluster_term{instance="new"}': 1,
                  'avocet_uptime_seconds{instance="new"}': 1}
        self.expect_firing("AvocetDefaultMetricNames", series, ['{instance="old"}'])


if __name__ == "__main__":
    unittest.main(verbosity=2)
