"""The Helm chart: what helm renders, and its containers as processes (chart_release.py).
test_kubernetes.py installs it on an API server."""
import base64
import contextlib
import http.client
import json
import re
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
import unittest
from unittest import mock

import yaml

import system_modules  # noqa: F401
import chart
import mqtt
import tier
from audit import Audit
from chart_release import PATH, Release, stop, wait_until

CONFIG = "allow_anonymous true\nworker_threads 1\n"
ALL_PODS = ["avocet-0", "avocet-1", "avocet-2"]
EVERYTHING = yaml.safe_load((chart.ROOT / "tests/deploy/chart_values.yaml").read_text())

needs_helm = unittest.skipUnless(shutil.which("helm"), "helm is not installed")


def port_names(service):
    return sorted(port["name"] for port in service["spec"]["ports"])


@needs_helm
class RenderTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.objects = chart.objects(chart.render("--namespace", "mqtt", **EVERYTHING))
        cls.pod = cls.objects["StatefulSet", "avocet"]["spec"]["template"]["spec"]
        cls.hook = cls.objects["Job", "avocet-resize"]["spec"]["template"]["spec"]

    def succeeds(self, *command, **options):
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, **options)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_helm_lint_and_shellcheck_find_nothing(self):
        self.succeeds("helm", "lint", "--strict", "--quiet", chart.CHART)
        self.succeeds("shellcheck", "-e", "SC3028", *chart.CHART.glob("files/*.sh"), "-x",
                      cwd=chart.CHART / "files")

    def test_plain_manifests_match_the_chart(self):
        committed = (chart.ROOT / "deploy/kubernetes/avocet.yaml").read_text()
        self.assertEqual(chart.objects(committed), chart.objects(chart.plain_manifests()),
                         "run tests/deploy/chart.py")

    def test_the_chart_has_the_shipped_alerts(self):
        self.assertEqual((chart.CHART / "files/alerts.yml").read_text(),
                         (chart.ROOT / "deploy/monitoring/avocet-alerts.yml").read_text(),
                         "copy deploy/monitoring/avocet-alerts.yml to the chart")

    def test_invalid_values_are_refused(self):
        for message, values in {
            "replicaCount": {"replicaCount": 3},
            "enable": {"listeners": {"wss": {"enable": True}}},
            "nodes": {"nodes": 0},
            "needs a condition": {"enabled": False},
            "at most 63, not 64": {"replicas": 61},
            "uses 1883": {"listeners": {"ws": {"enabled": True, "port": 1883}}},
            "mqtts is not enabled": {"service": {"type": "NodePort", "listeners": ["mqtts"]}},
            "tlsSecret needs": {"tlsSecret": "public"},
            "Secret of its own": {"sinkSecret": "avocet"},
            "there is no pod avocet-3": {"maintenance": ["avocet-3"]},
            "would block Prometheus": {"networkPolicy": {"enabled": True},
                                       "serviceMonitor": {"enabled": True}},
        }.items():
            with self.subTest(message), self.assertRaisesRegex(RuntimeError, message):
                chart.render(**values)

    def test_the_number_of_nodes_may_be_quoted(self):
        self.assertEqual(chart.objects(chart.render(nodes="5")),
                         chart.objects(chart.render(nodes=5)))
        for nodes in ("0", "five"):
            with self.subTest(nodes), self.assertRaisesRegex(RuntimeError, "nodes"):
                chart.render(nodes=nodes)

    def test_the_release_name_must_fit_into_the_nodes_addresses(self):
        config = chart.objects(chart.render(release="a" * 24))["ConfigMap", "a" * 24]
        addresses = re.findall(r"cluster_node \d+ (\S+)", config["data"]["avocet.conf"])
        self.assertEqual([len(address) for address in addresses], [62, 62, 62])
        for release in ("a" * 25, "mqtt.prod", "1mqtt"):
            with self.subTest(release), self.assertRaisesRegex(RuntimeError, "release name"):
                chart.render(release=release)

    def test_a_parent_chart_can_enable_it_with_a_condition(self):
        parent = self.enterContext(tempfile.TemporaryDirectory())
        shutil.copytree(chart.CHART, parent + "/charts/avocet")
        with open(parent + "/Chart.yaml", "w") as file:
            yaml.safe_dump({"apiVersion": "v2", "name": "shop", "version": "1.0.0",
                            "dependencies": [{"name": "avocet", "version": "*",
                                              "condition": "avocet.enabled"}]}, file)
        for enabled in (True, False):
            manifests = subprocess.check_output(
                ["helm", "template", "shop", parent, f"--set=avocet.enabled={enabled}"], timeout=60)
            self.assertEqual(("StatefulSet", "shop") in chart.objects(manifests), enabled)

    def test_scheduling_values_reach_the_pods_and_the_hook(self):
        check = self.objects["Job", "avocet-check"]["spec"]["template"]["spec"]
        for spec in (self.pod, self.hook, check, self.objects["Pod", "avocet-test"]["spec"]):
            for key in ("imagePullSecrets", "nodeSelector", "tolerations"):
                self.assertEqual(spec[key], EVERYTHING[key])
            self.assertEqual(spec["affinity"]["nodeAffinity"], EVERYTHING["nodeAffinity"])
        zones, = self.pod["topologySpreadConstraints"]
        self.assertEqual(zones["whenUnsatisfiable"], "DoNotSchedule")
        claim, = self.objects["StatefulSet", "avocet"]["spec"]["volumeClaimTemplates"]
        self.assertEqual(claim["spec"]["storageClassName"], "fast")

    def test_only_the_selected_listeners_are_external(self):
        self.assertEqual(port_names(self.objects["Service", "avocet-external"]), ["mqtts", "wss"])
        self.assertEqual(port_names(self.objects["Service", "avocet"]),
                         ["http", "mqtt", "mqtts", "ws", "wss"])

    def test_beside_tls_a_plain_port_is_public_only_if_it_is_named(self):
        for enabled, named, public in (
                ([], [], ["mqtt"]), (["ws"], [], ["mqtt", "ws"]), (["mqtts"], [], ["mqtts"]),
                (["ws", "wss"], [], ["wss"]), (["mqtts"], ["mqtt", "mqtts"], ["mqtt", "mqtts"])):
            objects = chart.objects(chart.render(
                listeners={name: {"enabled": True} for name in enabled},
                service={"type": "LoadBalancer", "listeners": named}))
            self.assertEqual(port_names(objects["Service", "avocet-external"]), public)

    def test_an_upgrade_that_could_lock_clients_out_fails_until_the_values_choose(self):
        def upgrade(*named, **values):
            return chart.render("--is-upgrade", listeners={"mqtts": {"enabled": True}},
                                service={"type": "NodePort", "listeners": list(named)}, **values)
        with self.assertRaisesRegex(RuntimeError, r"(?s)set enforceRules.*\[mqtts, mqtt\] to keep"):
            upgrade()
        with self.assertRaisesRegex(RuntimeError, r"\[mqtts\] to close"):
            upgrade(enforceRules=True)
        self.assertIn("user_database true", upgrade("mqtts", enforceRules=True))
        self.assertNotIn("user_database", upgrade("mqtt", enforceRules=False))
        chart.render("--is-upgrade", enforceRules=True, service={"type": "NodePort"})

    def test_the_broker_and_the_hook_do_not_mount_all_keys(self):
        mounts = self.pod["containers"][0]["volumeMounts"]
        self.assertCountEqual([mount["name"] for mount in mounts],
                              ["data", "config", "started", "own-secret", "tls", "sinks"])
        self.assertCountEqual([item["key"] for item in self.hook["volumes"][1]["secret"]["items"]],
                              ["admin-password", "api-keys-with-backup", "ca.crt", "node5.crt"])

    def test_the_alerts_cover_only_this_release(self):
        spec = self.objects["PrometheusRule", "avocet"]["spec"]
        for rule in spec["groups"][0]["rules"]:
            selectors = re.findall(r"\b(?:avocet_\w+|up\b)(\{[^,}]*)?", rule["expr"])
            self.assertEqual(set(selectors), {'{job="mqtt/avocet"'}, rule["expr"])
            self.assertRegex(rule["annotations"]["runbook_url"],
                             "^https://docs.example.org/avocet/operations/troubleshooting.md#")
        if shutil.which("promtool"):
            self.succeeds("promtool", "check", "rules", "/dev/stdin", input=yaml.safe_dump(spec))

    @unittest.skipUnless(shutil.which("promtool"), "promtool is not installed")
    def test_a_release_without_running_pods_raises_an_alert(self):
        rules = self.objects["PrometheusRule", "avocet"]["spec"]["groups"][0]["rules"]
        expr, = (rule["expr"] for rule in rules if rule["alert"] == "AvocetNodeDown")
        tests = [{"input_series": [{"series": f'up{{job="{job}"}}', "values": "1"}],
                  "interval": "1m",
                  "promql_expr_test": [{"expr": f"count({expr})", "exp_samples": firing}]}
                 for job, firing in (("mqtt/avocet", []),
                                     ("other", [{"labels": "{}", "value": 1}]))]
        self.succeeds("promtool", "test", "rules", "/dev/stdin",
                      input=yaml.safe_dump({"tests": tests}))


@needs_helm
class ProcessTest(unittest.TestCase):
    def setUp(self):
        self.release = self.enterContext(contextlib.closing(Release()))

    @contextlib.contextmanager
    def losing_nothing(self, ports):
        self.release.control("rules", "set", "all", "allow all #")
        audit = Audit(ports, 2, 2, 2, rate=200)
        audit.start()
        self.addCleanup(setattr, audit, "deadline", 0)
        yield
        account = audit.finish()
        self.assertGreater(account["acknowledged"], 100)
        for what in ("lost", "unfinished", "doubled_qos2", "out_of_order"):
            self.assertEqual(account[what], 0, what)

    def tls(self, port, name, ca):
        plain = socket.create_connection(("127.0.0.1", self.release.ports[port][0]), 60)
        return self.enterContext(
            ssl.create_default_context(cafile=ca).wrap_socket(plain, server_hostname=name))

    def test_scaling_under_load_loses_nothing(self):
        release = self.release
        release.upgrade(nodes=1, config=CONFIG)
        first_pod = release.pods[0]
        # Nodes 4 and 5 return on their old volumes, and 5 has become a replica. The hook then
        # promotes, removes and demotes members.
        sizes = [(3, 0), (5, 0), (3, 0), (4, 1), (5, 0), (1, 1)]
        if tier.DEEP:
            sizes += [(1, 0), (3, 0)]  # the former replica returns as a voter
        with self.losing_nothing(release.ports[1883][:1]):
            for nodes, replicas in sizes:
                release.upgrade(nodes=nodes, replicas=replicas, config=CONFIG)
                release.wait_for_members(nodes, replicas)
        self.assertIs(release.pods[0], first_pod, "scaling restarts no pod")

        with self.assertRaisesRegex(RuntimeError, "the Secret has no node7.crt"):
            release.upgrade(nodes=7, config=CONFIG)

    def test_nodes_that_a_failed_upgrade_has_removed_are_added_again(self):
        release = self.release
        values = dict(nodes=3, replicas=1, config=CONFIG)
        release.upgrade(**values)
        release.wait_for_members(3, 1)
        release.run_hook(chart.objects(chart.render(nodes=1))["Job", "avocet-resize"])
        release.wait_for_members(1)
        release.upgrade(**values)
        release.wait_for_members(3, 1)

    def test_voters_that_a_failed_upgrade_has_demoted_are_promoted_again(self):
        release = self.release
        release.upgrade(config=CONFIG)
        release.wait_for_members(3)
        release.run_hook(chart.objects(chart.render(nodes=1, replicas=2))["Job", "avocet-resize"])
        release.wait_for_members(1, 2)
        release.upgrade(config=CONFIG)
        release.wait_for_members(3)

    @tier.deep_only
    def test_an_upgrade_keeps_roles_that_were_swapped_by_hand(self):
        release = self.release
        values = dict(nodes=3, replicas=1, config=CONFIG)
        release.upgrade(**values)
        release.wait_for_members(3, 1)
        release.control("cluster", "promote", "4")
        release.control("cluster", "demote", "2")
        release.upgrade(**values)
        members = json.loads(release.control("--json", "cluster", "status").stdout)["members"]
        self.assertEqual([m["id"] for m in members if m["role"] == "replica"], [2])

    @tier.deep_only
    def test_a_removed_node_that_cannot_join_blocks_no_upgrade(self):
        release = self.release
        release.upgrade(config=CONFIG)
        release.wait_for_members(3)
        release.run_hook(chart.objects(chart.render(nodes=1))["Job", "avocet-resize"])
        release.wait_for_members(1)
        hung = release.pods[1]["avocet"]
        hung.send_signal(signal.SIGSTOP)
        try:
            release.run_hook(chart.objects(chart.render(config=CONFIG))["Job", "avocet-resize"])
        finally:
            hung.send_signal(signal.SIGCONT)
        release.upgrade(config=CONFIG)
        release.wait_for_members(3)

    @tier.deep_only
    def test_the_hook_outlasts_the_readiness_of_a_removed_node(self):
        release = self.release
        release.upgrade(config=CONFIG)
        release.wait_for_members(3)
        release.run_hook(chart.objects(chart.render(nodes=1))["Job", "avocet-resize"])
        (release.volume("config", 0) / "size").write_text("1 1\n")

        # The Service routes the first ten requests to the removed node 3, except the ninth.
        count, removed = release.dir / "requests", release.ports[18083][2]
        url = (f"$(n=$(wc -l <{count}); [ $n -eq 9 ] || [ $n -gt 10 ] ||"
               f" echo AVOCET_URL=https://127.0.0.1:{removed})")
        job = chart.objects(chart.render())["Job", "avocet-resize"]
        command = job["spec"]["template"]["spec"]["containers"][0]["command"]
        self.assertIn("{ avocetctl", command[2])
        command[2] = command[2].replace("{ avocetctl", f"{{ echo >>{count}; env {url} avocetctl")
        release.run_hook(job)
        release.wait_for_members(3)

    @tier.deep_only
    def test_pods_can_be_added_without_a_quorum(self):
        release = self.release
        release.upgrade(config=CONFIG)
        release.wait_for_members(3)
        # As after a new installation with too few nodes on the old volumes.
        while len(release.pods) > 1:
            release.delete_pod(release.pods.pop())
        (release.volume("config", 0) / "size").write_text("1 1\n")
        wait_until(lambda: release.control("status", check=False).returncode != 0, "no quorum")
        release.upgrade(config=CONFIG)
        release.wait_for_members(3)

    def test_a_broker_restarts_although_the_next_configuration_is_invalid(self):
        release = self.release
        release.upgrade(nodes=1, config=CONFIG)
        config = release.volume("config", 0) / "avocet.conf"
        installed = config.read_text()

        def reason_after_crash(line):
            config.write_text(installed.replace("allow_anonymous true", line))
            stop(release.pods[0]["avocet"])
            release.pods[0]["avocet"] = release.start(release.broker, 0)
            release.wait_ready(0)
            return mqtt.Client(release.ports[1883][0], version=5).connack.reason
        self.assertEqual(reason_after_crash("acl_file /run/secrets/avocet/missing"), 0)
        self.assertNotEqual(reason_after_crash("allow_anonymous false"), 0)
        self.assertNotEqual(reason_after_crash("allow_anonymous maybe"), 0)

    def stall_rollout(self, config):
        """Changes the ConfigMap, as an upgrade or rollback does before it reaches pod 0."""
        objects = chart.objects(chart.render(nodes=1, config=config))
        self.release.apply_config_map(objects["ConfigMap", "avocet"], 0)

    def wait_for_login(self, accepted, **login):
        def outcome():
            client = mqtt.Client(self.release.ports[1883][0], version=5, **login)
            client.close()
            return client.connack.reason == 0
        wait_until(lambda: time.sleep(0.5) or outcome() == accepted,
                   f"the login {login} is {'accepted' if accepted else 'refused'}")

    def set_password(self, password):
        release = self.release
        release.control("passwd", release.files / "passwd", "alice", stdin=password + "\n")
        release.apply_secret()
        self.wait_for_login(True, username="alice", password=password)

    def test_the_secret_takes_effect_although_the_next_configuration_is_invalid(self):
        self.release.upgrade(nodes=1, config=CONFIG)
        self.stall_rollout("acl_file /run/secrets/avocet/missing")
        self.set_password("first")
        self.wait_for_login(True)

    def test_a_failed_write_does_not_damage_the_previous_configuration(self):
        release = self.release
        release.upgrade(nodes=1, config=CONFIG)

        def restart():
            stop(release.pods[0]["avocet"])
            release.pods[0]["avocet"] = release.start(release.broker, 0)
            release.wait_ready(0)
        # Like a full disk, this leaves an incomplete copy that is still valid.
        cat = release.dir / "cat"
        cat.write_text('#!/bin/sh\nsed "/allow_anonymous/d" "$@"; exit 1\n')
        cat.chmod(0o755)
        with mock.patch("chart_release.PATH", f"{release.dir}:{PATH}"):
            restart()
        self.stall_rollout("allow_anonymous maybe")
        restart()
        self.assertEqual(mqtt.Client(release.ports[1883][0], version=5).connack.reason, 0)

    def test_a_rollback_reaches_a_pod_that_it_does_not_restart(self):
        self.release.upgrade(nodes=1, config="worker_threads 1")
        self.stall_rollout(CONFIG)
        self.set_password("first")  # this reloads the next configuration too
        self.wait_for_login(True)
        self.stall_rollout("worker_threads 1")
        self.wait_for_login(False)

    def test_a_broker_returns_to_the_config_map_once_that_is_valid(self):
        release = self.release
        release.upgrade(nodes=1, config=CONFIG)
        self.stall_rollout("allow_anonymous maybe")
        stop(release.pods[0]["avocet"])
        release.pods[0]["avocet"] = release.start(release.broker, 0)
        release.wait_ready(0)
        self.stall_rollout("worker_threads 1")
        self.wait_for_login(False)

    def test_changed_configuration_and_secret_take_effect(self):
        release = self.release
        release.upgrade(nodes=3, config=CONFIG)

        def accepted(**login):
            return [mqtt.Client(port, version=5, **login).connack.reason == 0
                    for port in release.ports[1883][:3]]
        self.assertEqual(accepted(), [True] * 3)
        release.upgrade(nodes=3, config="worker_threads 1")
        self.assertEqual(accepted(), [False] * 3)

        release.control("passwd", release.files / "passwd", "alice", stdin="secret\n")
        release.apply_secret()
        wait_until(lambda: all(accepted(username="alice", password="secret")),
                   "all nodes accept the new user")
        for pod in range(3):
            keys = {path.name for path in release.volume("own-secret", pod).glob("*.key")}
            self.assertEqual(keys, {f"node{pod + 1}.key"})
            mode = (release.volume("own-secret", pod) / keys.pop()).stat().st_mode
            self.assertEqual(mode & 0o077, 0, "libpq would refuse such a key")

    def test_rules_are_enforced_by_default(self):
        release = self.release
        release.control("passwd", release.files / "passwd", "alice", stdin="secret\n")
        release.apply_secret()

        def readable(user):
            client = mqtt.Client(release.ports[1883][0], version=5, username=user,
                                 password="secret")
            self.addCleanup(client.close)
            return [each for each in ("home/#", "#", "$SYS/#", "$stream/avocet.history")
                    if client.subscribe(each) != [0x87]]
        release.upgrade(nodes=1)
        release.control("logins", "add", "bob", stdin="secret\n")
        for user in "alice", "bob":
            self.assertEqual(readable(user), [])
            release.control("rules", "set", f"username={user}", "allow all home/#")
            self.assertEqual(readable(user), ["home/#"])
        release.upgrade(nodes=1, enforceRules=False)
        self.assertIn("#", readable("alice"))

    def test_the_user_database_can_replace_the_password_file(self):
        release = self.release
        release.upgrade(nodes=1, passwordFile=False)
        release.control("logins", "add", "bob", stdin="secret\n")

        def reason(**login):
            return mqtt.Client(release.ports[1883][0], version=5, **login).connack.reason
        self.assertEqual(reason(username="bob", password="secret"), 0)
        self.assertNotEqual(reason(username="bob", password="wrong"), 0)
        self.assertNotEqual(reason(), 0)

    def test_listeners_certificates_and_the_scrape(self):
        release = self.release
        values = dict(nodes=1, config=CONFIG, listeners=EVERYTHING["listeners"],
                      serviceMonitor={"enabled": True})
        release.upgrade(**values)
        ca = release.files / "ca.crt"
        for name in ("avocet", "avocet.mqtt", "avocet.mqtt.svc", "avocet.mqtt.svc.cluster.local",
                     "avocet-external.mqtt.svc", "avocet-0.avocet-nodes.mqtt.svc.cluster.local",
                     "mqtt.example.org"):
            self.tls(8883, name, ca)

        def get(sock, path, headers):
            connection = http.client.HTTPConnection("127.0.0.1")
            connection.sock = sock
            connection.request("GET", path, headers=headers)
            return connection.getresponse()
        upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
                   "Sec-WebSocket-Key": "A" * 22 + "==", "Sec-WebSocket-Protocol": "mqtt"}
        plain = self.enterContext(socket.create_connection(("127.0.0.1", release.ports[8083][0])))
        for sock in (plain, self.tls(8084, "avocet", ca)):
            self.assertEqual(get(sock, "/mqtt", upgrade).status, 101)

        scrape, = chart.objects(chart.render(**values))["ServiceMonitor", "avocet"]["spec"][
            "endpoints"]
        login = b":".join((release.dir / "secret" / scrape["basicAuth"][part]["key"]).read_bytes()
                          for part in ("username", "password"))
        response = get(self.tls(18083, scrape["tlsConfig"]["serverName"], ca),
                       f"{scrape['path']}?names={scrape['params']['names'][0]}",
                       {"Authorization": b"Basic " + base64.b64encode(login)})
        self.assertIn(b"\navocet_messages_sent_total ", response.read())

        public = release.dir / "public"
        release.control("certs", public, "--name", "public.example.org")
        for kind in ("crt", "key"):
            shutil.copy(public / f"node.{kind}", release.dir / f"tls/tls.{kind}")
        release.upgrade(tlsSecret="public", **values)
        self.tls(8883, "public.example.org", public / "ca.crt")

    @tier.deep_only
    def test_the_hook_refuses_a_rolling_upgrade_from_below_the_previous_level(self):
        release = self.release
        release.upgrade(config=CONFIG)
        release.wait_for_members(3)

        def hook(level):
            job = chart.objects(chart.render(config=CONFIG))["Job", "avocet-resize"]
            command = job["spec"]["template"]["spec"]["containers"][0]["command"]
            self.assertIn('"$@"; }', command[2])
            command[2] = command[2].replace(
                '"$@"; }', f""""$@" | sed -E 's/("level": ?)[0-9]+/\\1{level}/'; }}""", 1)
            release.run_hook(job)
        hook(9)
        with self.assertRaisesRegex(RuntimeError, "level 8.*chart of 0.9.0.*--replicas=0"):
            hook(8)

    @tier.deep_only
    def test_the_hook_takes_down_no_second_voter(self):
        release = self.release
        release.upgrade(nodes=5, config=CONFIG)
        release.wait_for_members(5)

        def hook(**values):
            rendered = chart.render(**{"nodes": 5, "config": CONFIG, **values})
            release.run_hook(chart.objects(rendered)["Job", "avocet-resize"])

        def refused(message, **values):
            with self.assertRaisesRegex(RuntimeError, message + " while voter 2 is missing"):
                hook(**values)
        refused("stop voter 3", maintenance=["avocet-1", "avocet-2"])
        refused("restart the pods", maintenance=["avocet-1"], image="new")
        hook(image="new", quorumGuard=False)

        release.delete_pod(release.pods[1])
        wait_until(lambda: "node_down" in release.control("alarms").stdout, "node 2 is down")
        refused("stop voter 3", maintenance=["avocet-2"])
        refused("remove voter 5", nodes=3)
        refused("restart the pods", image="new", quorumGuard=False)
        hook(image="new")  # the admission policy delays the restarts
        hook(maintenance=[f"avocet-{n}" for n in range(5)])
        (release.volume("config", 0) / "guarded").unlink()  # as after the chart of 0.3.0
        refused("restart the pods", image="new")
        hook(maintenance=["avocet-1"])

    @tier.deep_only
    def test_a_sink_reads_a_file_of_the_sink_secret(self):
        release = self.release
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        server.settimeout(60)
        (release.dir / "sinks/token").write_text("from-the-secret")
        release.upgrade(nodes=1, sinkSecret="sinks", config=CONFIG)
        release.control("sinks", "set", "shop", "type=http", "filter=orders",
                        "url=http://%s:%d/" % server.getsockname(),
                        "secret_files.bearer_token=token")
        release.control("publish", "--qos", "1", "orders", "1")
        self.assertIn(b"Bearer from-the-secret", self.enterContext(server.accept()[0]).recv(4096))

    @tier.deep_only
    def test_a_cluster_is_founded_with_replicas(self):
        self.release.upgrade(nodes=3, replicas=2, config=CONFIG)
        self.release.wait_for_members(3, 2)

    @tier.deep_only
    def test_compact_in_maintenance_loses_nothing(self):
        release = self.release
        release.upgrade(config=CONFIG)
        with self.assertRaisesRegex(RuntimeError, "avocet-1 is not in maintenance"):
            release.offline(1, "avocetctl", "compact")
        with self.losing_nothing(release.ports[1883][:3]):
            release.upgrade(config=CONFIG, maintenance=["avocet-1"])
            release.check_liveness(1)
            release.offline(1, "avocetctl", "compact")
            release.upgrade(config=CONFIG)
        release.wait_for_members(3)

    @tier.deep_only
    def test_an_evacuated_pod_is_live_but_not_ready(self):
        release = self.release
        release.upgrade(config=CONFIG)
        release.control("evacuation", "start", "avocet@avocet-0")
        self.assertRegex(release.control("status").stdout, "app_status +not_running")
        release.check_liveness(0)

    def test_only_a_broker_that_hangs_fails_the_liveness_probe(self):
        release = self.release
        release.upgrade(nodes=1, config=CONFIG)
        release.check_liveness(0)
        broker = release.pods[0]["avocet"]
        broker.send_signal(signal.SIGSTOP)
        try:
            with self.assertRaisesRegex(RuntimeError, "does not answer"):
                release.check_liveness(0, patience_s=1)
        finally:
            broker.send_signal(signal.SIGCONT)
        release.delete_pod(release.pods[0])
        release.check_liveness(0)  # the port is closed, as while a node loads its data

    @tier.deep_only
    def test_restore_and_recover(self):
        release = self.release

        def retain(payload):
            mqtt.Client(release.ports[1883][0]).publish("state", payload, qos=1, retain=True)

        def rejoin_others_and_expect(payload, frozen=False):
            for pod in (1, 2):
                release.offline(pod, "avocetd", "--config", "/etc/avocet/avocet.conf", "--rejoin",
                                "--yes")
            release.upgrade(config=CONFIG)
            release.wait_for_members(3)
            if frozen:
                release.control("cluster", "unfreeze")
            client = mqtt.Client(release.ports[1883][2])
            client.subscribe("state")
            self.assertEqual(client.message(60).payload, payload)

        release.upgrade(config=CONFIG)
        release.control("rules", "set", "all", "allow all state")
        retain(b"saved")
        release.control("backup", release.dir / "backup")
        retain(b"mistake")
        release.upgrade(config=CONFIG, maintenance=ALL_PODS)
        release.offline(0, "sh", "-c", "cd /var/lib/avocet && mkdir old && mv log state old")
        with open(release.dir / "backup", "rb") as backup:
            release.offline(0, "avocetctl", "restore", "-", stdin=backup)
        rejoin_others_and_expect(b"saved", frozen=True)

        retain(b"newer")
        release.upgrade(config=CONFIG, maintenance=ALL_PODS)
        release.offline(0, "avocetctl", "cluster", "recover", "--inspect")
        release.offline(0, "avocetctl", "cluster", "recover", "--yes")
        rejoin_others_and_expect(b"newer")


if __name__ == "__main__":
    unittest.main(verbosity=2)
