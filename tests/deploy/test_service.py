"""A node as a service: what it tells systemd, the password of its first start,
and the metrics that dashboard and alerts ask for."""
import base64
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
import urllib.error
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/system"))

from certificates import Certificates  # noqa: E402
from harness import AVOCETD, free_ports, wait_until  # noqa: E402

WATCHDOG_S = 1


class ServiceTest(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="avocet-service-"))
        self.addCleanup(shutil.rmtree, self.dir)
        self.mqtt, self.http = free_ports(2)
        (self.dir / "conf.d").mkdir()
        text = (ROOT / "deploy/first.conf").read_text()
        for old, new in (("listener 1883", "listener %d" % self.mqtt),
                         ("127.0.0.1:18083", "127.0.0.1:%d" % self.http),
                         ("/var/lib/avocet\n", "%s/data\n" % self.dir),
                         ("/etc/avocet", str(self.dir))):
            text = text.replace(old, new)
        self.config = self.dir / "avocet.conf"
        self.config.write_text(text)
        self.manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.addCleanup(self.manager.close)
        self.manager.bind(str(self.dir / "notify"))
        (self.dir / "notify").chmod(0o777)  # as systemd's
        self.manager.settimeout(30)

    def start(self, password=None):
        env = dict(os.environ, NOTIFY_SOCKET=str(self.dir / "notify"),
                   WATCHDOG_USEC=str(WATCHDOG_S * 1000000))
        env.pop("AVOCET_ADMIN_PASSWORD", None)
        if password is not None:
            env["AVOCET_ADMIN_PASSWORD"] = password
        with open(self.dir / "log", "ab") as log:
            self.process = subprocess.Popen(
                [AVOCETD, "--config", self.config], env=env, stdout=log,
                stderr=log, stdin=subprocess.DEVNULL)
        self.addCleanup(self.end, self.process)

    @staticmethod
    def end(process):
        if process.poll() is None:
            process.kill()
            process.wait()

    def log(self):
        return (self.dir / "log").read_text()

    def hear(self, skip="WATCHDOG=1"):
        """The next word to the manager."""
        while True:
            said = self.manager.recv(4096).decode()
            if said != skip:
                return said

    def get(self, path, password=None):
        request = urllib.request.Request("http://127.0.0.1:%d%s"
                                         % (self.http, path))
        if password is not None:
            token = base64.b64encode(b"admin:" + password.encode()).decode()
            request.add_header("Authorization", "Basic " + token)
        try:
            with urllib.request.urlopen(request, timeout=10) as reply:
                return reply.status, reply.read().decode()
        except urllib.error.HTTPError as e:
            return e.code, e.read().decode()

    def test_the_manager_hears_of_every_step(self):
        self.start()
        self.assertEqual(self.hear(), "READY=1")
        for _ in range(3):
            self.assertEqual(self.hear(skip=None), "WATCHDOG=1")
        self.process.send_signal(signal.SIGHUP)
        self.assertRegex(self.hear(), r"^RELOADING=1\nMONOTONIC_USEC=\d+$")
        self.assertEqual(self.hear(), "READY=1")
        self.process.terminate()
        self.assertEqual(self.hear(), "STOPPING=1")
        self.assertEqual(self.process.wait(30), 0)

    def test_the_first_start_makes_a_password(self):
        self.start()
        self.assertEqual(self.hear(), "READY=1")
        path = self.dir / "data/admin-password"
        self.assertEqual(path.stat().st_mode & 0o7777, 0o600)
        password = path.read_text().strip()
        self.assertGreaterEqual(len(password), 20)
        self.assertIn(str(path), self.log())
        self.assertNotIn(password, self.log())
        nodes = "/api/v5/nodes"
        self.assertEqual(self.get(nodes)[0], 401)
        self.assertEqual(self.get(nodes, "public")[0], 401)
        status, why = self.get(nodes, password)
        self.assertEqual(status, 403)  # it is good for setting another
        self.assertIn("change_pwd", why)
        self.process.terminate()
        self.assertEqual(self.process.wait(30), 0)

        self.start()
        wait_until(lambda: self.hear() == "READY=1", 30, "ready again")
        self.assertEqual(path.read_text().strip(), password)
        self.assertEqual(self.get(nodes, password)[0], 403)

    @unittest.skipUnless(os.geteuid() == 0, "only root can become another")
    def test_what_root_made_is_the_users(self):
        self.dir.chmod(0o755)
        with open(self.config, "a") as f:
            f.write("user nobody\nlog_dest file %s/own-log\n" % self.dir)
        for _ in range(2):
            self.start()
            wait_until(lambda: self.hear() == "READY=1", 30, "ready")
            data, log = self.dir / "data", self.dir / "own-log"
            owners = {p.owner() for p in (log, data, *data.glob("**/*"))}
            self.assertEqual(owners, {"nobody"})
            self.process.send_signal(signal.SIGHUP)
            wait_until(lambda: self.hear() == "READY=1", 30, "read again")
            self.assertNotIn("cannot be opened", log.read_text())
            self.process.terminate()
            self.assertEqual(self.process.wait(30), 0)

    @unittest.skipUnless(os.geteuid() == 0, "only root can become another")
    def test_root_tests_the_configuration_as_the_service_user(self):
        def check():
            done = subprocess.run([AVOCETD, "--config", self.config, "--test-config"],
                                  capture_output=True, text=True, timeout=60)
            return done.returncode, done.stderr

        def assert_is_needed(name):
            shutil.chown(self.dir / name, "root")
            (self.dir / name).chmod(0o600)
            status, said = check()
            self.assertEqual(status, 3, name)
            self.assertIn(name, said)
            shutil.chown(self.dir / name, "nobody")
        subprocess.run([pathlib.Path(AVOCETD).with_name("avocetctl"), "certs", self.dir, "--nodes",
                        "3"], check=True, capture_output=True, timeout=60)
        (self.dir / "data").mkdir()
        (self.dir / "password").write_text("secret\n")
        (self.dir / "conf.d/tls.conf").write_text("""
            cluster_listener 127.0.0.1:7880
            cluster_node 1 127.0.0.1:7880
            cluster_cafile DIR/ca.crt
            cluster_certfile DIR/node1.crt
            cluster_keyfile DIR/node1.key
            admin_certfile DIR/node2.crt
            admin_keyfile DIR/node2.key
            admin_password_file DIR/password
            listener 8883 127.0.0.1
            certfile DIR/node3.crt
            keyfile DIR/node3.key""".replace("DIR", str(self.dir)))
        for path in (self.dir, *self.dir.rglob("*")):
            shutil.chown(path, "nobody")
        for name in ("node1.key", "node2.key", "node3.key", "password", "conf.d/tls.conf"):
            assert_is_needed(name)
        self.assertEqual(check()[0], 0)

        # A node that root starts opens its listeners before it switches the user.
        (self.dir / "conf.d/user.conf").write_text("user nobody\n")
        shutil.chown(self.dir / "node3.key", "root")
        assert_is_needed("node2.key")
        self.assertEqual(check()[0], 0)

    def test_identify_tells_a_fresh_node_from_a_used_one(self):
        def is_used_after(options, ending):
            self.start()
            wait_until(lambda: self.hear() == "READY=1", 30, "ready")
            wait_until(lambda: self.get("/status")[0] == 200, 30, "serving")
            subprocess.run(["mosquitto_pub", "-p", str(self.mqtt), "-q", "1", "-t", "a", "-m", "b",
                            *options], check=True, timeout=60)
            self.process.send_signal(ending)
            self.process.wait(60)
            found = json.loads(subprocess.check_output([AVOCETD, "-c", self.config, "--identify"]))
            self.assertEqual((found["node_id"], found["clustered"]), (1, False))
            return found["used"]
        self.assertFalse(is_used_after([], signal.SIGTERM), "see automatic_settings in identify.c")
        self.assertTrue(is_used_after(["--retain"], signal.SIGKILL))
        self.assertTrue(is_used_after([], signal.SIGTERM))

    def test_a_backup_over_https_ends(self):
        def control(*words):
            return subprocess.run(
                [pathlib.Path(AVOCETD).resolve().with_name("avocetctl"), "--cafile=ca.crt",
                 "--url=https://127.0.0.1:%d" % self.http, *words], cwd=self.dir, timeout=30,
                env=dict(os.environ, AVOCET_ADMIN_PASSWORD="a secret"), capture_output=True)
        control("certs", ".")
        (self.dir / "conf.d/api.conf").write_text(
            f"admin_certfile {self.dir}/node.crt\nadmin_keyfile {self.dir}/node.key\n")
        self.start("a secret")
        wait_until(lambda: self.hear() == "READY=1", 30, "ready")
        wait_until(lambda: control("status").returncode == 0, 30, "serving")
        done = control("backup", "backup")
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_dashboard_and_alerts_ask_for_what_there_is(self):
        password = "test-password-1"
        tls = ["listener %d 127.0.0.1" % free_ports(1)[0]]
        tls += Certificates(str(self.dir)).listener()
        tls.append("shared_group $share/workers/jobs declared=true")  # has metrics
        tls += ["sink idle", "sink_opt_type http", "sink_opt_filter idle",
                "sink_opt_url http://127.0.0.1:%d/" % free_ports(1)[0]]
        (self.dir / "conf.d/tls.conf").write_text("\n".join(tls) + "\n")
        self.start(password)
        self.assertEqual(self.hear(), "READY=1")
        status, text = self.get("/api/v5/prometheus/stats?names=prometheus", password)
        self.assertEqual(status, 200)
        kinds = dict(re.findall(r"^# TYPE (\S+) (\S+)$", text, re.M))
        for name in [n for n, kind in kinds.items() if kind == "histogram"]:
            kinds[name + "_bucket"] = "counter"
        there = set(re.findall(r"^([a-z0-9_]+)(?:\{.*\})? [0-9.e+-]+$", text,
                               re.M))
        monitoring = ROOT / "deploy/monitoring"
        board = json.loads((monitoring / "grafana.json").read_text())
        asked = [t["expr"] for p in board["panels"] for t in p["targets"]]
        asked += [v["query"] for v in board["templating"]["list"]]
        asked += re.findall(r"expr: (.*)",
                            (monitoring / "avocet-alerts.yml").read_text())
        self.assertGreater(len(asked), 20)
        for expression in asked:
            for name in re.findall(r"\bavocet_\w+", expression):
                with self.subTest(name):
                    self.assertIn(name, there)
                    # Rates are of counters, and counters are for rates.
                    counted = re.search(r"(rate|increase)\(%s\b" % name,
                                        expression) is not None
                    self.assertEqual(kinds[name],
                                     "counter" if counted else "gauge")


if __name__ == "__main__":
    unittest.main(verbosity=2)
