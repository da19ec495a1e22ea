"""The conventional metric names, the groups that get series, and the shipped alerts."""
import json
import pathlib
import re
import shutil
import subprocess
import tempfile
import time
import unittest
from urllib.parse import quote

import yaml

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from harness import wait_until

ROOT = pathlib.Path(__file__).resolve().parents[2]
ALERTS = ROOT / "deploy/monitoring/avocet-alerts.yml"
MANUAL = "file:///usr/share/doc/avocet/operations/troubleshooting.md"
GROUPS_SHOWN = 100
DECLARED_NAME_MAX, SHOWN_NAME_MAX = 256, 2048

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

    def samples(self, name):
        """Values by subscription. A metric without labels has the key ""."""
        return {label: float(value) for label, value in re.findall(
            rf'^avocet_{name}(?:{{subscription="(.*)"}})? (.*)$', self.get("/prometheus/stats"),
            re.M)}

    def test_every_declared_group_has_its_series_beside_the_oldest_others(self):
        client = mqtt.Client(self.node.mqtt, "member", version=5, clean=False, expiry=600)
        others = [f"$share/g{n}/jobs" for n in range(GROUPS_SHOWN + 1)]
        for name in others:
            client.subscribe(name, qos=1)
        declared = [f"$queue/q{n}" for n in range(110)]
        for name in declared:
            self.call(200, "PUT", "/shared_groups/" + quote(name, safe=""),
                      {"declared": True, "max_age_s": 1, "on_max_age": "dead_letter"})
        self.assertCountEqual(self.samples("shared_group_unfinished"),
                              ["$share/$sink.idle/idle", "other", *declared, *others[:-1]])
        self.call(200, "POST", "/publish/bulk",
                  [{"topic": f"q{n}", "payload": "x", "qos": 1} for n in range(110)])
        expected = {**dict.fromkeys(declared, 1), "other": 0}
        wait_until(lambda: self.samples("dead_letters_stored") == expected, 30, "each has a letter")

    def test_lateness_counts_from_the_due_time_or_the_arrival(self):
        def schedule(name, **timing):
            self.call(200, "PUT", "/mqtt/delayed/names/" + name,
                      {"topic": "late", "payload": "x", **timing})

        def await_fired(count):
            wait_until(lambda: self.samples("delayed_lateness_seconds_count")[""] == count, 30,
                       "it fires")
            return self.samples("delayed_lateness_seconds_sum")[""]

        reader = mqtt.Client(self.node.mqtt, "reader", clean=False)
        reader.subscribe("late", qos=1)
        schedule("future", delay_s=900)
        schedule("past", due_at=int(time.time()) - 3600, every_s=86400)
        self.assertLess(await_fired(1), 60)
        self.assertEqual(self.samples("delayed_overdue_seconds"), {"": 0})
        schedule("stalled", delay_s="500ms")
        self.node.pause()
        time.sleep(2.5)
        self.node.resume()
        self.assertGreater(await_fired(2), 1)


class LongNamesTest(ApiCase):
    def test_a_client_cannot_inflate_the_scrape_with_long_group_names(self):
        self.call(200, "PUT", "/shared_groups/%24share", {"durable": True, "declared": True})
        client = mqtt.Client(self.node.mqtt, "member", version=5, timeout=60)
        self.addCleanup(client.close)
        longest = "$share/g/".ljust(DECLARED_NAME_MAX, "x")
        longer = [f"$share/g/{n:03}".ljust(DECLARED_NAME_MAX + 1, "x")
                  for n in range(GROUPS_SHOWN + 20)]
        longer[0] = longer[0].ljust(SHOWN_NAME_MAX, "x")
        huge = "$share/g/".ljust(SHOWN_NAME_MAX + 1, "x")
        escaped = "$share/g/" + "\u202e" * (SHOWN_NAME_MAX // 10)
        self.assertEqual(set(client.subscribe([huge, escaped, *longer, longest], 1)), {1})
        self.assertCountEqual(
            re.findall(r'^avocet_shared_group_depth{subscription="(.*)"}',
                       self.get("/prometheus/stats"), re.M),
            [longest, "other", *longer[:GROUPS_SHOWN]])

    def test_a_reader_with_a_huge_client_id_has_no_series(self):
        self.call(200, "POST", "/streams", {"name": "s", "topic_filter": "s",
                                            "limits": {"max_shard_message_bytes": 4096}})
        for name in "short", "x" * SHOWN_NAME_MAX:
            client = mqtt.Client(self.node.mqtt, name, version=5, clean=False, expiry=60)
            self.addCleanup(client.close)
            self.assertEqual(client.subscribe("$stream/s", 1), [1])
        self.assertEqual(re.findall(r'^avocet_stream_reader_lag{.*clientid="(.*)"}',
                                    self.get("/prometheus/stats"), re.M), ["short"])

    def test_a_tenant_with_a_huge_name_has_no_series(self):
        longest = 'a"\\'.ljust(SHOWN_NAME_MAX - 2, "x")  # two of its characters are escaped
        names = ["shop", "a\u202eb", longest, longest + "x", "\u202e" * (SHOWN_NAME_MAX // 10)]
        for number, name in enumerate(names):
            client = mqtt.Client(self.node.mqtt, f"tenant-{number}", version=5, clean=False,
                                 expiry=60, username=name)
            self.addCleanup(client.close)
        listed = {row["name"] for row in self.get("/tenant_usage")["data"]}
        self.assertLessEqual(set(names), listed)
        scrape = self.get("/prometheus/stats")
        for metric in "use", "bound", "refusals":
            shown = set(re.findall(rf'^avocet_tenant_{metric}{{tenant="(.+)",kind="user"', scrape,
                                   re.M))
            self.assertEqual(shown - {"(anonymous)"},
                             {"shop", r"a\\xe2\\x80\\xaeb", json.dumps(longest)[1:-1]})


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
    def test_an_overflow_that_a_policy_asks_for_is_only_a_notice(self):
        series = {}
        for node, critical in ("chosen", 0), ("slow", 1):
            labels = f'job="avocet",instance="{node}"'
            series[f"avocet_delivery_dropped_queue_full_total{{{labels}}}"] = "0+10x20"
            for severity, count in ("critical", critical), ("notice", 1 - critical):
                series[f'avocet_alarm_active{{name="messages_dropped",severity="{severity}",'
                       f'{labels}}}'] = count
        self.expect_firing("AvocetQueuesOverflow", series, ['{job="avocet",instance="slow"}'])
        self.expect_firing("AvocetMessagesDiscarded", series,
                           ['{name="messages_dropped",job="avocet",instance="chosen"}'],
                           severity="notice")

    @needs_promtool
    def test_high_backlogs_are_reported_at_once_before_any_mark(self):
        series = {'avocet_alarm_active{name="backlog_high",job="dormant"}': 1}
        for job, used in ("dormant", 47), ("offline", 60), ("calm", 47):
            series[f'avocet_backlog_disk_bytes{{job="{job}"}}'] = used
            series[f'avocet_backlog_disk_limit_bytes{{job="{job}"}}'] = 100
        self.expect_firing("AvocetBacklogHigh", series, ['{job="dormant"}', '{job="offline"}'], 1)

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
    def test_a_certificate_is_reported_when_its_renewal_is_overdue(self):
        days = {"short": (6, 4), "short, overdue": (1, -1), "long": (22, 1), "overdue": (20, -1)}
        series = {f'avocet_certificate_{name}_timestamp_seconds{{file="{file}"}}': value * 86400
                  for file, values in days.items()
                  for name, value in zip(("expiry", "warning"), values)}
        series['avocet_certificate_expiry_timestamp_seconds{file="older node"}'] = 86400
        self.expect_firing("AvocetCertificateEnds", series,
                           ['{file="short, overdue"}', '{file="overdue"}', '{file="older node"}'])

    @needs_promtool
    def test_time_outs_that_stay_overdue_are_reported(self):
        values = {"stuck": "0+60x20", "punctual": 0.02, "burst": "0+0x19 30"}
        series = {f'avocet_delayed_overdue_seconds{{job="{job}"}}': value
                  for job, value in values.items()}
        self.expect_firing("AvocetTimeoutsLate", series, ['{job="stuck"}'])

    @needs_promtool
    def test_a_lack_of_memory_between_two_scrapes_is_reported(self):
        values = {"brief": "0+0x17 9+0x2", "past": "0+0x5 9+0x14"}
        series = {f'avocet_messages_dropped_memory_full_total{{job="{job}"}}': value
                  for job, value in values.items()}
        self.expect_firing("AvocetPublishersRefused", series, ['{job="brief"}'])

    @needs_promtool
    def test_no_alert_believes_a_node_that_is_cut_off(self):
        group = 'subscription="q",'
        for alert, labels, values in (
                ("AvocetDeadLetters", group, {"dead_letters_stored": 5}),
                ("AvocetGroupPaused", group, {"shared_group_paused": 1}),
                ("AvocetGroupBehind", group, {"shared_group_oldest_age_seconds": 7200}),
                ("AvocetGroupWithoutConsumers", group,
                 {"shared_group_depth": 5, "shared_group_consumers": 0}),
                ("AvocetAlarm", 'name="group_full",', {"alarm_active": 1}),
                ("AvocetTimeoutsLate", "", {"delayed_overdue_seconds": 600}),
                ("AvocetBacklogHigh", "", {"backlog_disk_bytes": 9, "backlog_disk_limit_bytes": 9}),
                ("AvocetPublishersRefused", "",
                 {"cluster_refuses_disk": 1, "cluster_refuses_memory": 0})):
            series = {}
            for job, lease in ("cut off", 0), ("current", 1):
                node = f'job="{job}",instance="a"'
                series[f"avocet_cluster_lease{{{node}}}"] = lease
                series |= {f"avocet_{name}{{{labels}{node}}}": v for name, v in values.items()}
            self.expect_firing(alert, series, [f'{{{labels}job="current"}}'], 70)

    @needs_promtool
    def test_a_node_without_a_lease_still_reports_its_own_faults(self):
        node = 'job="a",instance="a"'
        own = "cluster_conflict", "data_fault", "link_down", "snapshot_no_space"
        series = {f'avocet_alarm_active{{name="{name}",{node}}}': 1
                  for name in (*own, "group_full")}
        series[f"avocet_cluster_lease{{{node}}}"] = 0
        self.expect_firing("AvocetAlarm", series, [f'{{name="{name}",job="a"}}' for name in own])

    @needs_promtool
    def test_the_autoscaler_and_the_panels_ignore_a_node_that_is_cut_off(self):
        scaler = yaml.safe_load((ROOT / "deploy/kubernetes/keda.yaml").read_text())
        board = json.loads((ROOT / "deploy/monitoring/grafana.json").read_text())
        queries = [target["expr"].replace("$job", "mqtt/avocet")
                   for panel in board["panels"] for target in panel["targets"]
                   if re.match(r"max( by \(\w+\) )?\(avocet_(shared_group|dead|delayed|sink)",
                               target["expr"])]
        self.assertGreater(len(queries), 10)
        queries.append(scaler["spec"]["triggers"][0]["metadata"]["query"])
        names = set(re.findall(r"avocet_\w+", " ".join(queries))) - {"avocet_cluster_lease"}
        series = {}
        for node, lease, value in ("a", 1, 3), ("b", 0, 2000):
            labels = f'job="mqtt/avocet",instance="{node}"'
            series[f"avocet_cluster_lease{{{labels}}}"] = lease
            series |= {f'{name}{{{labels},subscription="$queue/reports"}}': value for name in names}
        test = {"interval": "1m",
                "input_series": [{"series": s, "values": str(v)} for s, v in series.items()],
                "promql_expr_test": [{"expr": f"sum({query})",
                                      "exp_samples": [{"labels": "{}", "value": 3}]}
                                     for query in queries]}
        promtool("test", "rules", "/dev/stdin", stdin=yaml.safe_dump({"tests": [test]}))

    @needs_promtool
    def test_the_panels_of_nodes_and_alarms_show_the_view_of_the_majority(self):
        board = json.loads((ROOT / "deploy/monitoring/grafana.json").read_text())
        queries = {panel["title"]: panel["targets"][0]["expr"] for panel in board["panels"]}
        series = {}
        for job, node, lease, running, alarms in (("split", "a", 1, 2, ["node_down"]),
                                                  ("split", "b", 0, 1, ["group_full", "no_quorum"]),
                                                  ("down", "a", 0, 1, ["no_quorum"])):
            labels = f'job="{job}",instance="{node}"'
            series[f"avocet_cluster_lease{{{labels}}}"] = lease
            series[f"avocet_cluster_nodes_running{{{labels}}}"] = running
            series |= {f'avocet_alarm_active{{{labels},name="{name}"}}': 1 for name in alarms}
        expected = (("Nodes running", "split", {"{}": 2}), ("Nodes running", "down", {"{}": 1}),
                    ("Active alarms", "split", {'{name="node_down"}': 1, '{name="no_quorum"}': 1}),
                    ("Active alarms", "down", {'{name="no_quorum"}': 1}))
        test = {"interval": "1m",
                "input_series": [{"series": s, "values": str(v)} for s, v in series.items()],
                "promql_expr_test": [
                    {"expr": queries[title].replace("$job", job),
                     "exp_samples": [{"labels": k, "value": v} for k, v in samples.items()]}
                    for title, job, samples in expected]}
        promtool("test", "rules", "/dev/stdin", stdin=yaml.safe_dump({"tests": [test]}))

    @needs_promtool
    def test_a_scrape_with_the_default_names_is_reported(self):
        series = {'avocet_cluster_term{instance="old"}': 1,
                  'avocet_cluster_term{instance="new"}': 1,
                  'avocet_uptime_seconds{instance="new"}': 1}
        self.expect_firing("AvocetDefaultMetricNames", series, ['{instance="old"}'])


if __name__ == "__main__":
    unittest.main(verbosity=2)
