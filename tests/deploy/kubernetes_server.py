"""A Kubernetes control plane on loopback: etcd, the API server and the controllers. It has no
scheduler and no kubelet, so pods are admitted but never run."""
import contextlib
import json
import os
import pathlib
import secrets
import shutil
import subprocess
import tempfile

from chart_release import PROGRAMS, harness, wait_until

NEEDS = ("etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm")
MISSING = [name for name in NEEDS if not shutil.which(name)]
CONTROLLERS = "statefulset,job,resourcequota,serviceaccount,garbagecollector,disruption"


class ControlPlane(contextlib.ExitStack):
    def __enter__(self):
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.dir = pathlib.Path(self.enter_context(
                tempfile.TemporaryDirectory(prefix="avocet-kubernetes-")))
            # Nothing is inherited that could point a client at another cluster.
            self.env = {"PATH": os.environ["PATH"], "HOME": str(self.dir),
                        "KUBECONFIG": str(self.dir / "kubeconfig")}
            self.start()
            on_failure.pop_all()
        return self

    def start(self):
        client_port, peer_port, port = harness.free_ports(3)
        client, peer = (f"http://127.0.0.1:{each}" for each in (client_port, peer_port))
        self.run(PROGRAMS / "avocetctl", "certs", ".")
        token = secrets.token_hex(16)
        (self.dir / "tokens").write_text(f"{token},admin,admin,system:masters\n")
        (self.dir / "kubeconfig").touch(0o600)
        (self.dir / "kubeconfig").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://127.0.0.1:{port}",
                                                      "certificate-authority": "ca.crt"}}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "test",
                          "context": {"cluster": "test", "user": "admin", "namespace": "mqtt"}}]}))

        self.serve("etcd", "--data-dir=etcd", "--unsafe-no-fsync", f"--listen-client-urls={client}",
                   f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}",
                   f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}")
        self.serve("kube-apiserver", f"--etcd-servers={client}", f"--secure-port={port}",
                   "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
                   "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
                   "--tls-cert-file=node.crt", "--tls-private-key-file=node.key",
                   "--token-auth-file=tokens", "--authorization-mode=RBAC",
                   "--service-account-issuer=test", "--service-account-key-file=client.crt",
                   "--service-account-signing-key-file=client.key")
        wait_until(lambda: self.succeeds("kubectl", "get", "--raw=/readyz"), "the API server")
        self.serve("kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0",
                   "--use-service-account-credentials", "--leader-elect=false",
                   f"--controllers={CONTROLLERS}")

    def serve(self, *command):
        log = self.enter_context(open(self.dir / f"{command[0]}.log", "w+"))
        process = subprocess.Popen(command, cwd=self.dir, env=self.env, stdout=log, stderr=log)

        @self.callback
        def stop():
            if process.poll() is not None:
                log.seek(0)
                print(command[0], "has exited:", log.read()[-2000:])
            process.kill()
            process.wait()

    def run(self, *command, stdin=""):
        """Returns the output, or raises the error output as a RuntimeError."""
        done = subprocess.run(command, cwd=self.dir, env=self.env, input=stdin, text=True,
                              capture_output=True, timeout=180)
        if done.returncode != 0:
            raise RuntimeError(done.stderr)
        return done.stdout

    def succeeds(self, *command):
        with contextlib.suppress(RuntimeError):
            self.run(*command)
            return True
        return False

    def get(self, *words):
        return json.loads(self.run("kubectl", "get", "--output=json", *words))

    def apply(self, *objects):
        self.run("kubectl", "apply", "--server-side", "-f", "-",
                 stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
