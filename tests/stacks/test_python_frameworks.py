"""clients/python in Django, Gunicorn with gevent, uWSGI and FastAPI."""
import concurrent.futures
import os
import socket
import subprocess
import tempfile
import unittest

import requests

import system_modules  # noqa: F401
import harness
import mqtt
import pypi
import tier
from testlib import libraries, postgres
from testlib.library_case import PATIENCE_S, LibraryCase, wait_until


@tier.deep_only
class FrameworkTest(LibraryCase):
    @classmethod
    def setUpClass(cls):
        pypi.program("python")
        super().setUpClass()
        cls.database = cls.enterClassContext(postgres.Postgres())
        cls.database.sql("CREATE TABLE events (topic text)")

    def start(self, program, *words, **variables):
        self.log = self.enterContext(tempfile.TemporaryFile("a+"))
        process = self.enterContext(subprocess.Popen(
            [pypi.program(program), *words], cwd=libraries.ROOT / "tests/stacks/web",
            stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log, env={
                **os.environ, **variables, "PYTHONPATH": libraries.ROOT / "clients/python",
                "BROKER": libraries.urls(self.node)[0], "TOPIC": self.topic,
                "PGPORT": str(self.database.port), "PGPASSWORD": postgres.PASSWORD}))
        self.addCleanup(process.terminate)
        return process

    def output(self):
        self.log.seek(0)
        return self.log.read()

    def rows(self):
        count, = self.database.sql(f"SELECT count(*) FROM events WHERE topic = '{self.topic}'")
        return int(count)

    def assert_rows(self, count):
        self.assertEqual(self.rows(), count, self.output())

    def kill_the_node(self):
        self.node.kill()
        self.node.cluster.start()

    def restart_the_database(self):
        self.database.crash()
        self.database.start()

    def check_worker(self, *words, **variables):
        self.group(max_deliveries=2)
        worker = self.start("python", *words, **variables)
        for fault in (lambda: None), self.restart_the_database, self.kill_the_node:
            wanted = self.rows() + 5
            fault()
            sender = mqtt.Client(self.node.mqtt)
            for _ in range(5):
                sender.publish(self.topic, "1", qos=1)
            self.wait_for_group(unfinished=0)
            wait_until(lambda n=wanted: self.rows() >= n, "the rows")  # a log can be behind
        self.assert_rows(15)
        worker.terminate()
        self.assertEqual(worker.wait(PATIENCE_S), 0, self.output())

    def test_django_worker(self):
        self.check_worker("django_site.py", "plain")

    def test_django_worker_with_persistent_connections(self):
        self.check_worker("django_site.py", "plain", CONN_MAX_AGE="600")

    def test_django_worker_with_an_async_handler(self):
        self.check_worker("django_site.py", "coroutine")

    def test_django_worker_with_a_log_in_its_database(self):
        self.check_worker("django_site.py", "failing", CONN_MAX_AGE="600")

    def test_django_worker_under_gevent(self):
        self.check_worker("-m", "gevent.monkey", "django_site.py", "plain")

    def check_server(self, *words, query=True):
        """The last word is the option that takes the address."""
        def is_listening():
            self.assertIsNone(server.poll(), self.output())
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        def order(_):
            return requests.get(f"http://127.0.0.1:{port}/?query={query}",
                                timeout=PATIENCE_S).text[:500]

        self.group(declared=True)
        port, = harness.free_ports(1)
        server = self.start(*words, f"127.0.0.1:{port}")
        wait_until(is_listening, "the server")
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            for fault in (lambda: None), self.kill_the_node:
                fault()
                self.assertEqual(set(pool.map(order, range(16))), {"accepted"}, self.output())
        self.assert_rows(32 if query else 0)
        self.wait_for_group(depth=32)
        self.assertNotIn("Traceback", self.output())

    def check_gevent(self, *words, **options):
        self.check_server("gunicorn", "django_site", "-k", "gevent", "-w", "2",
                          "--no-control-socket", *words, "--bind", **options)

    def test_gevent(self):
        self.check_gevent()

    def test_gevent_that_patches_after_the_import(self):
        """Django's own thread-local database connections do not work in this order."""
        self.check_gevent("--preload", query=False)

    def test_gevent_that_patches_before_the_fork(self):
        self.check_gevent("--preload", "--config", "patch_early.py")

    def test_uwsgi(self):
        self.check_server("uwsgi", "--module", "django_site", "--master", "--processes", "3",
                          "--die-on-term", "--max-requests", "4", "--min-worker-lifetime", "0",
                          "--http-socket")

    def test_fastapi(self):
        self.assertEqual(self.start("python", "fastapi_site.py").wait(120), 0, self.output())
        self.assertEqual(self.output().count("[True, True]"), 3, self.output())


if __name__ == "__main__":
    unittest.main()
