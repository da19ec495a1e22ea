"""No job of clients/python gets another job's connection. The cases are in web/*_jobs.py."""
import getpass
import os
import shutil
import socket
import subprocess
import unittest

import system_modules  # noqa: F401
import harness
import pypi
import tier
from testlib import libraries
from testlib.library_case import LibraryCase, wait_until

WEB = libraries.ROOT / "tests/stacks/web"


@tier.deep_only
class ContextTest(LibraryCase):
    def check(self, program, **variables):
        python = pypi.program("python", WEB / "requirements.txt", "pypi-web")
        result = subprocess.run(
            [python, WEB / program], capture_output=True, text=True, timeout=400, env={
                **os.environ, **variables, "PYTHONPATH": libraries.ROOT / "clients/python",
                "BROKER": libraries.urls(self.node)[0]})
        self.assertEqual(result.returncode, 0, result.stderr)

    def memcached(self):
        def is_listening():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        if not shutil.which("memcached"):
            self.skipTest("memcached is not installed")
        port, = harness.free_ports(1)
        server = self.enterContext(subprocess.Popen(
            ["memcached", "-l", "127.0.0.1", "-p", str(port), "-u", getpass.getuser()]))
        self.addCleanup(server.kill)
        wait_until(is_listening, "memcached")
        return f"127.0.0.1:{port}"

    def test_django(self):
        self.check("django_jobs.py", MEMCACHED=self.memcached())

    def test_flask_and_quart(self):
        self.check("flask_jobs.py")

    def test_django_test_cases(self):
        self.check("django_test_case_jobs.py")

    def test_peewee(self):
        self.check("peewee_jobs.py")


if __name__ == "__main__":
    unittest.main()
