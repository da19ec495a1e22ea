"""Installs, upgrades and rolls back the Helm chart on a real API server, in a namespace with a
ResourceQuota and the restricted Pod Security Standard. No pod runs: the test reports the hook's
result in place of a kubelet. test_chart.py runs the containers' commands."""
import concurrent.futures
import json
import subprocess
import unittest

import system_modules  # noqa: F401
import chart
import tier
from chart_release import PATH, wait_until
from kubernetes_server import MISSING, ControlPlane

PREVIOUS_RELEASE = "2c24de0fcd39654bc57d95bd38dbc1fd48f90bcb"  # 0.2.0
LAST_WITHOUT_GUARD = "880723740168e535fc3e87648286ef8314d0a9b2"  # 0.3.0
LAST_WITHOUT_RULES = "530b9dd32102b421a5a9a5d3ece508783f3a793e"  # 0.9.0
NAMESPACE = {"apiVersion": "v1", "kind": "Namespace", "metadata": {
    "name": "mqtt", "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}
QUOTA = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "quota"}, "spec": {
    "hard": {"requests.cpu": "16", "requests.memory": "32Gi", "limits.memory": "64Gi"}}}


def custom_resource(kind):
    """Stands in for a definition of the Prometheus Operator, without its schema."""
    group, plural = "monitoring.coreos.com", kind.lower() + "s"
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{plural}.{group}"},
            "spec": {"group": group, "scope": "Namespaced",
                     "names": {"kind": kind, "plural": plural},
                     "versions": [{"name": "v1", "served": True, "storage": True,
                                   "schema": {"openAPIV3Schema": schema}}]}}


@tier.deep_only
@unittest.skipIf(MISSING, "not installed: " + ", ".join(MISSING))
class KubernetesTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = server = cls.enterClassContext(ControlPlane())
        server.apply(NAMESPACE, QUOTA, *map(custom_resource, ("ServiceMonitor", "PrometheusRule")))
        server.run("kubectl", "wait", "--for=condition=Established", "--timeout=90s", "crd",
                   "--all")
        wait_until(lambda: server.get("quota", "quota")["status"].get("used"), "the quota applies")
        secret = server.run("env", f"PATH={PATH}", chart.CHART.parent / "make-secret.sh", "files",
                            "mqtt", "avocet", "5")
        server.run("kubectl", "apply", "--server-side", "-f", "-", stdin=secret)

    def pods(self, app):
        return [pod["metadata"]["name"]
                for pod in self.server.get("pods", f"--selector=app={app}")["items"]]

    def expect_pods(self, release, count):
        wanted = [f"{release}-{n}" for n in range(count)]
        wait_until(lambda: self.pods(release) == wanted, f"{count} pods are admitted")

    def helm_with_hook(self, verb, release, *words, check="Succeeded", phase="Succeeded"):
        """Runs helm, and ends the hooks' pods once they are admitted, with `check` and `phase`."""
        hooks = {f"{release}.check": check}
        if check == "Succeeded":
            hooks[f"{release}-resize"] = phase
        earlier = {pod for app in hooks for pod in self.pods(app)}
        with concurrent.futures.ThreadPoolExecutor() as pool:
            helm = pool.submit(self.server.run, "helm", verb, release, *words, "--timeout=120s")
            for app, result in hooks.items():
                wait_until(lambda: helm.done() or set(self.pods(app)) - earlier, "the hook's pod")
                if helm.done():
                    self.fail("the hook did not run: " + helm.result())
                pod, = set(self.pods(app)) - earlier
                self.server.run("kubectl", "patch", "pod", pod, "--subresource=status",
                                "--type=merge", '--patch={"status": {"phase": "%s"}}' % result)
            helm.result()

    def test_install_upgrade_and_roll_back(self):
        server = self.server
        server.run("helm", "install", "avocet", chart.CHART, "--set=storageClass=fast")
        self.expect_pods("avocet", 3)

        everything = f"--values={chart.ROOT}/tests/deploy/chart_values.yaml"
        self.helm_with_hook("upgrade", "avocet", chart.CHART, everything)
        self.expect_pods("avocet", 5)
        server.get("service/avocet-external", "networkpolicy/avocet", "servicemonitor/avocet",
                   "prometheusrule/avocet", "poddisruptionbudget/avocet")
        wait_until(lambda: self.pods("avocet-backup-volume"), "a pod claims the backup volume")
        # helm only warns of unknown fields.
        server.run("kubectl", "apply", "--dry-run=server", "--validate=strict", "-f", "-",
                   stdin=server.run("helm", "template", "other", chart.CHART, everything))

        with self.assertRaisesRegex(RuntimeError, "pre-upgrade hooks failed"):
            self.helm_with_hook("upgrade", "avocet", chart.CHART, everything, "--set=replicas=0",
                                phase="Failed")
        self.assertEqual(server.get("statefulset", "avocet")["spec"]["replicas"], 5)

        with self.assertRaisesRegex(RuntimeError, "avocet-check-rollback"):
            self.helm_with_hook("rollback", "avocet", "3", check="Failed")
        self.assertEqual(server.get("statefulset", "avocet")["spec"]["replicas"], 5)
        with self.assertRaisesRegex(RuntimeError, "another operation"):
            server.run("helm", "upgrade", "avocet", chart.CHART, everything)

        self.helm_with_hook("rollback", "avocet", "1")
        self.expect_pods("avocet", 3)
        self.assertFalse(server.succeeds("kubectl", "get", "service/avocet-external"))

    def test_no_node_is_removed_by_an_upgrade_that_kubernetes_refuses(self):
        def scale_down(*options):
            self.server.run("helm", "upgrade", "volumes", chart.CHART, "--reuse-values",
                            "--dry-run=server", "--set=nodes=1", *options)
        self.server.run("helm", "install", "volumes", chart.CHART, "--set=storage=1536Mi",
                        "--set=resources.limits.memory=1Gi")
        self.addCleanup(self.server.run, "helm", "uninstall", "volumes")
        for same in ("1536Mi", "1.5Gi", "1610612736"):
            scale_down(f"--set=storage={same}")
        for change in ("storage=2Gi", "storage=1536M", "storageClass=fast"):
            with self.assertRaisesRegex(RuntimeError, "keep storage at 1536Mi"):
                scale_down(f"--set={change}")

    def report(self, pod, ready):
        status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(ready)}]}
        self.server.run("kubectl", "patch", "pod", pod, "--subresource=status", "--type=merge",
                        "--patch=" + json.dumps({"status": status}))

    def images(self, release):
        return [pod["spec"]["containers"][0]["image"]
                for pod in self.server.get("pods", f"--selector=app={release}")["items"]]

    def install_guarded(self, release):
        self.server.run("helm", "install", release, chart.CHART, "--set=image=old",
                        "--set=resources.limits.memory=1Gi")
        self.expect_pods(release, 3)
        wait_until(lambda: not self.server.succeeds("kubectl", "scale", "statefulset", release,
                                                    "--replicas=1", "--dry-run=server"),
                   "the policy applies")

    def report_all(self, release, *ready):
        for n, is_ready in enumerate(ready):
            self.report(f"{release}-{n}", is_ready)
        self.server.run("kubectl", "wait", "statefulset", release, "--timeout=90s",
                        f"--for=jsonpath={{.status.readyReplicas}}={sum(ready)}")

    def test_a_rolling_restart_waits_while_a_pod_is_not_ready(self):
        server = self.server

        def expect(*images):
            wait_until(lambda: self.images("roll") == list(images), f"the images are {images}")

        def expect_denial(pod):
            wait_until(lambda: any(pod in event["message"] and "another pod" in event["message"]
                                   for event in server.get("events")["items"]), f"{pod} is kept")
        self.install_guarded("roll")
        server.run("helm", "uninstall", "roll")
        self.expect_pods("roll", 0)
        self.install_guarded("roll")
        self.report_all("roll", False, True, True)
        self.helm_with_hook("upgrade", "roll", chart.CHART, "--reuse-values", "--set=image=new")
        expect_denial("roll-2")
        expect("old", "old", "old")

        server.run("kubectl", "delete", "pod", "roll-0")  # the upgrade is its cure
        expect("new", "old", "old")
        self.report("roll-0", True)
        expect("new", "old", "new")

        self.report_all("roll", False, True, True)  # a failure during the restarts
        expect_denial("roll-1")
        expect("new", "old", "new")
        self.report("roll-0", True)
        expect("new", "new", "new")

    def test_only_helm_changes_the_size(self):
        server = self.server
        self.install_guarded("size")
        self.report_all("size", False, True, True)
        for verb, change in (("scale", "--replicas=1"), ("scale", "--replicas=5"),
                             ("patch", '--patch={"spec": {"replicas": 2}}')):
            with self.assertRaisesRegex(RuntimeError, "with 'helm upgrade' instead"):
                server.run("kubectl", verb, "statefulset", "size", change)
        for count in (0, 3):  # a full stop changes no membership
            server.run("kubectl", "scale", "statefulset", "size", f"--replicas={count}")
            self.expect_pods("size", count)
        self.helm_with_hook("upgrade", "size", chart.CHART, "--reuse-values",
                            "--set=quorumGuard=false")
        wait_until(lambda: server.succeeds("kubectl", "scale", "statefulset/size", "--replicas=1"),
                   "the policy no longer applies")

    def test_an_upgrade_needs_no_new_permissions(self):
        server = self.server
        server.run("kubectl", "create", "rolebinding", "team", "--clusterrole=cluster-admin",
                   "--user=team")  # in this namespace only
        subprocess.run(["git", "archive", f"--output={server.dir}/team.tgz", "--prefix=avocet/",
                        f"{LAST_WITHOUT_GUARD}:deploy/kubernetes/chart"],
                       cwd=chart.ROOT, check=True)
        server.run("helm", "install", "team", "team.tgz", "--kube-as-user=team", "--set=nodes=1",
                   "--set=resources.limits.memory=1Gi")
        for values in ("--reuse-values", "--reset-then-reuse-values"):
            self.helm_with_hook("upgrade", "team", chart.CHART, values, "--kube-as-user=team",
                                "--set=enforceRules=false")
        for guard in ("true", "auto"):
            self.helm_with_hook("upgrade", "team", chart.CHART, "--reuse-values",
                                f"--set=quorumGuard={guard}")
            self.assertIn("kind: ValidatingAdmission",
                          server.run("helm", "get", "manifest", "team"))

    def test_an_upgrade_locks_no_client_out(self):
        server = self.server
        subprocess.run(["git", "archive", f"--output={server.dir}/open.tgz", "--prefix=avocet/",
                        f"{LAST_WITHOUT_RULES}:deploy/kubernetes/chart"],
                       cwd=chart.ROOT, check=True)
        values = "--set=nodes=1,service.type=NodePort,listeners.mqtts.enabled=true"

        def public_ports():
            return [port["port"] for port in server.get("service/open-external")["spec"]["ports"]]
        server.run("helm", "install", "open", "open.tgz", values)
        self.addCleanup(server.run, "helm", "uninstall", "open")
        for reuse in values, "--reuse-values", "--reset-then-reuse-values":
            with self.assertRaisesRegex(RuntimeError, "(?s)enforceRules.*service.listeners"):
                server.run("helm", "upgrade", "open", chart.CHART, reuse)
        self.assertEqual(public_ports(), [8883, 1883])
        self.helm_with_hook("upgrade", "open", chart.CHART, values,
                            "--set=enforceRules=true,service.listeners={mqtts}")
        self.helm_with_hook("upgrade", "open", chart.CHART, values)  # the defaults change nothing
        self.assertEqual(public_ports(), [8883])

    def test_upgrade_from_the_previous_chart(self):
        server = self.server
        subprocess.run(["git", "archive", f"--output={server.dir}/previous.tgz", "--prefix=avocet/",
                        f"{PREVIOUS_RELEASE}:deploy/kubernetes/chart"], cwd=chart.ROOT, check=True)
        server.run("helm", "install", "old", "previous.tgz", "--set=nodes=1")
        self.expect_pods("old", 1)
        with self.assertRaisesRegex(RuntimeError, "use --reset-then-reuse-values"):
            server.run("helm", "upgrade", "old", chart.CHART, "--reuse-values")
        self.helm_with_hook("upgrade", "old", chart.CHART, "--reset-then-reuse-values",
                            "--set=enforceRules=false")
        spec = server.get("statefulset", "old")["spec"]
        self.assertEqual(spec["replicas"], 1)
        self.assertEqual(len(spec["template"]["spec"]["initContainers"]), 1)


if __name__ == "__main__":
    unittest.main(verbosity=2)
