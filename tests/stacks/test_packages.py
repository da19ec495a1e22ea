"""Installs the libraries outside the checkout as their READMEs say, and runs the examples."""
import re
import shutil
import subprocess
import sys
import unittest
import zipfile

import requests

import system_modules  # noqa: F401
import harness
import tier
from clients.test_library_programs import CLIENTS, ProgramCase
from testlib import jvm
from testlib.library_case import PATIENCE_S

BUILT = shutil.ignore_patterns("target", "build", "__pycache__", "*.egg-info")


@tier.deep_only
class PythonTest(ProgramCase):
    def test_a_wheel_from_a_git_url(self):
        shutil.copytree(CLIENTS / "python", self.folder / "avocet/clients/python", ignore=BUILT)
        for words in ["init"], ["add", "."], ["commit", "--message", "test"]:
            self.run_here("git", "-C", "avocet", "-c", "user.name=test", "-c",
                          "user.email=test@example.org", *words)
        self.run_here(sys.executable, "-m", "venv", "v")
        self.run_here("v/bin/pip", "install",
                      f"git+file://{self.folder}/avocet#subdirectory=clients/python")
        shutil.rmtree(self.folder / "avocet")
        self.check_example("python", ["v/bin/python", "-u"], "shop.py")


@tier.deep_only
class JavaTest(ProgramCase):
    def test_the_spring_shop_and_the_readme(self):
        """Like a user, it installs the library into the local Maven repository."""
        source = shutil.copytree(CLIENTS / "java", self.folder / "java", ignore=BUILT)
        jvm.maven(source / "pom.xml", "install")
        jvm.maven(source / "example/pom.xml", "package")
        jar = source / "example/target/shop.jar"
        self.check_shop(jar)
        with zipfile.ZipFile(jar) as archive:
            archive.extractall(self.folder)
        for logger in self.folder.glob("BOOT-INF/lib/logback*"):  # it would print debug lines
            logger.unlink()
        self.check_example("java", ["java", *jvm.SHORT_LIVED, "-cp", "BOOT-INF/lib/*"], "Shop.java")

    def check_shop(self, jar):
        def put(path):
            answer = requests.put(f"http://127.0.0.1:{port}/orders/{path}", timeout=PATIENCE_S)
            return answer.status_code, answer.json()

        self.topic, (port,) = "orders/+/+", harness.free_ports(1)
        shop = self.own(subprocess.Popen(
            ["java", *jvm.SHORT_LIVED, "-jar", jar, f"--avocet.urls={self.url}",
             f"--server.port={port}", "--shop.payment-time=5s", "--shop.work-time=5s"],
            stdout=subprocess.PIPE, text=True))
        self.assertTrue(any("Started ShopApplication" in line for line in shop.stdout))
        self.assertEqual(put("1/payments/card"), (404, "UNKNOWN"))
        self.node.kill()
        self.node.cluster.start()
        self.assertEqual([put("1"), put("1/payments/card")], [(200, "ACCEPTED")] * 2)
        self.assertEqual(put("1/payments/card"), (200, "DUPLICATE"))
        self.assertEqual(put("1/payments/cash"), (409, "SETTLED"))
        self.wait_for_group(unfinished=0)
        put("2")
        self.wait_for_group(inflight=1)
        self.assertEqual(put("2/payments/card"), (409, "FIRED"))
        shop.terminate()
        self.assertEqual(re.findall(r"order \d is \w+|Commencing graceful", shop.stdout.read()),
                         ["order 1 is paid", "Commencing graceful", "order 2 is closed"])
        self.wait_for_group(unfinished=0, member_count=0)


if __name__ == "__main__":
    unittest.main()
