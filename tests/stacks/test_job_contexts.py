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
    def check(self, program, python=None, **variables):
        python = python or pypi.program("python", WEB / "requirements.txt", "pypi-web")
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

    def test_django_with_the_newer_asgiref(self):
        self.check("django_jobs.py", pypi.program("python"), MEMCACHED=self.memcached())

    def test_flask_and_quart(self):
        self.check("flask_jobs.py")

    def test_flask_with_sqlalchemy_2_0(self):
        self.check("flask_jobs.py", pypi.program(
            "python", WEB / "requirements-sqlalchemy-2.0.txt", "pypi-sqlalchemy-2.0"))

    def test_django_test_cases(self):
        for python in None, pypi.program("python"):  # with both versions of asgiref
            self.check("django_test_case_jobs.py", python)

    def test_peewee(self):
        self.check("peewee_jobs.py")


if __name__ == "__main__":
    unittest.main()
