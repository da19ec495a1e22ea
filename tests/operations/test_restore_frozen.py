"""Yesterday's backup is restored."""
import http.server
import os
import pathlib
import queue
import re
import shutil
import subprocess
import threading
import time
import unittest

import system_modules  # noqa: F401
from clock_case import DAY, PATIENCE_S, ClockCase, step, user_properties
import tier
from ctl import AVOCETCTL, ctl
from harness import PASSWORD
from manual import ROOT, blocks

JOBS = "$queue/jobs/#"


class Destination(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.ids.put(self.headers["Avocet-Message-Id"])
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class RestoreTest(ClockCase):
    def back_up(self):
        self.backup = pathlib.Path(self.cluster.dir, "backup")
        ctl(self.node, "backup", "--force", str(self.backup))

    def restore(self, later_s, *options):
        for node in self.cluster.nodes:
            node.kill()
            shutil.rmtree(pathlib.Path(node.dir, "data"))
        self.set_clocks(later_s)
        report = ctl(None, "restore", "--config", self.node.config, str(self.backup), *options,
                     env=self.node.env).stdout
        self.cluster.start()
        return report

    def shell(self, commands):
        env = dict(os.environ, AVOCET_URL=f"http://{self.node.host}:{self.node.http}",
                   AVOCET_ADMIN_PASSWORD=PASSWORD, **self.node.env,
                   PATH=os.path.dirname(os.path.abspath(AVOCETCTL)) + ":" + os.environ["PATH"])
        return subprocess.check_output(["bash", "-ec", commands], cwd=self.cluster.dir, env=env,
                                       text=True, timeout=PATIENCE_S)

    def reconcile(self, count):
        self.found(count)
        ctl(self.node, "groups", "set", JOBS, "declared=true")
        ctl(self.node, "streams", "create", "log", "mail/#", "retention=1h")
        self.leave_session("absent", "mail/#")
        mailer = self.resume("mailer")
        mailer.subscribe("mail/#", 1)
        self.publish("mail/sent")
        mailer.message(ack=False)
        mailer.disconnect()
        self.node.wait_offline("mailer", PATIENCE_S)
        self.publish("mail/queued", "jobs/waiting")
        shop = self.connect(username="shop")
        for order in ("paid", "withdrawn", "open"):
            step(shop, f"$delayed/900;id={order}/jobs/{order}")
        self.back_up()

        self.assertRegex(self.restore(DAY),
                         r"(?s)1d.* ago.*fire: 3 of 3.*expire: 2 .*retention: 2.*cluster unfreeze")
        self.restart(DAY)
        shop = self.connect(username="shop")
        payment = step(shop, "jobs/ship", dedup_id=1, delayed_cancel="open")
        self.assertEqual(payment.reason, 0x97)
        self.assertIn(b"frozen", payment.body)
        status, _ = self.node.api("/api/v5/publish", "POST", {
            "topic": "jobs/ship", "payload": "x", "qos": 1, "dedup_id": "1",
            "delayed_cancel": "open"})
        self.assertEqual(status, 503)
        self.assertEqual(step(shop, "$delayed/0;id=withdrawn/jobs/withdrawn", "").reason, 0)
        mailer, worker = self.resume("mailer"), self.connect()
        worker.subscribe(JOBS, 1)
        self.wait(lambda: "cluster_frozen" in self.alarms(), "the alarm")
        self.assertIn("frozen", self.node.api("/status")[1])
        self.assertEqual((mailer.message(0.1), worker.message(0.1)), (None, None))
        self.assertEqual(set(self.pending()), {"jobs/paid", "jobs/open"})
        self.assertIn("absent", self.sessions())
        self.assertEqual(self.get("/stream/log")["status"]["messages"], 2)

        pathlib.Path(self.cluster.dir, "ended.txt").write_text("newer\npaid\n")
        (cancel, _), (release, _) = blocks(ROOT / "docs/operations/backup.md", "bash",
                                           heading="Reconcile after a restore")
        for mistake in (cancel.replace("shop", "other"), "AVOCET_ADMIN_PASSWORD=no\n" + cancel):
            self.assertRaises(subprocess.CalledProcessError, self.shell, mistake)
        self.assertIn("jobs/open", self.shell(f"{cancel}\n{cancel}\n{release}"))
        self.assertEqual([mailer.message().topic for _ in range(2)], ["mail/sent", "mail/queued"])
        self.assertEqual([worker.message().topic for _ in range(2)], ["jobs/waiting", "jobs/open"])
        self.wait(lambda: "absent" not in self.sessions(), "expiry")
        self.wait(lambda: self.get("/stream/log")["status"]["messages"] == 0, "retention")
        step(shop, "$delayed/900;id=paid/jobs/paid")
        for _ in range(2):
            self.assertEqual(step(shop, "jobs/ship", dedup_id=2, delayed_cancel="paid").reason, 0)
        self.publish("jobs/new")
        self.assertEqual([worker.message().topic for _ in range(2)], ["jobs/ship", "jobs/new"])

    def test_the_runbook_reconciles_a_frozen_node(self):
        self.reconcile(1)

    @tier.deep_only
    def test_the_runbook_cancels_the_time_outs_of_an_api_key(self):
        self.found(1)
        key = self.node.api("/api/v5/api_key", "POST", {"name": "shop", "role": "publisher"})[1]
        for name in ("paid", "open"):
            self.shell(f"""curl -fsS -u {key["api_key"]}:{key["api_secret"]} -X PUT \
                --json '{{"topic": "jobs/{name}", "payload": "x", "delay_s": 900}}' \
                $AVOCET_URL/api/v5/mqtt/delayed/names/{name}""")
        self.back_up()
        self.restore(DAY)
        pathlib.Path(self.cluster.dir, "ended.txt").write_text("newer\npaid\n")
        self.shell(re.search("`(xargs .*)`", (ROOT / "docs/operations/backup.md").read_text())[1])
        self.assertEqual(set(self.pending()), {"jobs/open"})

    @tier.deep_only
    def test_the_runbook_can_be_repeated_and_makes_retries_harmless(self):
        def order(name, options=";once"):
            answer = step(shop, f"$delayed/900;id={name}{options}/jobs/close/{name}")
            self.assertEqual(answer.reason, 0)

        def refusal_of_payment(name):
            answer = step(shop, "jobs/paid", dedup_id=name, delayed_cancel=name)
            self.assertIn(answer.reason, (0, 0x83))
            return answer.body if answer.reason else b""

        self.found(1)
        ctl(self.node, "groups", "set", JOBS, "declared=true")
        paid, closed = ("paid-before", "paid-after", "paid-new"), ("closed-after", "closed-new")
        shop = self.connect(username="shop")
        for name in ("paid-before", "paid-after", "closed-after", "open"):
            order(name)
        self.assertFalse(refusal_of_payment("paid-before"))
        self.back_up()
        self.restore(0, "--frozen")
        pathlib.Path(self.cluster.dir, "ended.txt").write_text("\n".join(paid + closed))
        for commands, _ in blocks(ROOT / "docs/operations/backup.md", "bash",
                                  heading="Reconcile after a restore"):
            self.shell(commands)

        shop = self.connect(username="shop")
        for name in paid * 2:
            if refusal := refusal_of_payment(name):
                self.assertRegex(refusal, b"cancelled|unknown")
                order(name, options="")
                self.assertFalse(refusal_of_payment(name))
        for name in closed * 2:
            order(name)
            step(shop, f"$delayed/0;id={name}/jobs/close/{name}", "")

        for name in paid + closed:
            order(name)
            self.assertEqual(bool(refusal_of_payment(name)), name in closed, name)
        self.assertEqual(set(self.pending()), {"jobs/close/open"})

    def test_no_job_id_is_reused(self):
        def run_jobs():
            worker = self.connect()
            worker.subscribe(JOBS, 1)
            self.publish(*["jobs/a"] * 100)
            return {user_properties(worker.message())["job-id"] for _ in range(100)}

        self.found(1)
        ctl(self.node, "groups", "set", JOBS, "declared=true", "job_properties=true")
        self.back_up()
        ids = run_jobs()
        for later_s in (0, 0, -10000 * DAY, -10000 * DAY):
            self.restore(later_s, "--paused")
            ids |= run_jobs()
        self.assertEqual(len(ids), 500)

    def test_a_sink_gets_a_repeated_firing_with_the_same_id(self):
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Destination))
        server.ids = queue.Queue()
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)

        def receive():
            return {server.ids.get(timeout=PATIENCE_S) for _ in range(3)}

        noon_s = DAY / 2 - time.time() % DAY  # at midnight, the schedule would fire once more
        self.found(1, noon_s)
        ctl(self.node, "sinks", "set", "shop", "type=http", "filter=close/#",
            f"url=http://127.0.0.1:{server.server_port}/")
        self.publish("$delayed/900/close/delay", f"$delayed/{int(self.now()) + 900}/close/date")
        self.publish("$delayed/900/close/cron", delayed_cron="@daily")
        self.back_up()
        self.step_clocks(noon_s + 100)
        self.restart(noon_s + 2 * DAY)
        original = receive()
        self.assertEqual(len(original), 3)
        self.assertRegex(self.restore(noon_s + 3 * DAY), "(?s)cluster unfreeze.*Reconcile")
        self.assertRaises(queue.Empty, server.ids.get, timeout=2)
        self.node.unfreeze()
        self.assertEqual(receive(), original)


if __name__ == "__main__":
    unittest.main()
