"""Installs the libraries outside the checkout as their READMEs say, and runs the examples."""
import os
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
from clients.test_library_programs import CLIENTS, ProgramCase, testing_example
from testlib import jvm, postgres
from testlib.library_case import PATIENCE_S, wait_until

BUILT = shutil.ignore_patterns("target", "build", "__pycache__", "*.egg-info")
SPRING_BOOT_3 = "3.5.16"


@tier.deep_only
class PythonTest(ProgramCase):
    def test_a_wheel_from_a_git_url(self):
        shutil.copytree(CLIENTS / "python", self.folder / "avocet/clients/python", ignore=BUILT)
        for words in ["init"], ["add", "."], ["commit", "--message", "test"]:
            self.run_here("git", "-C", "avocet", "-c", "user.name=test", "-c",
                          "user.email=test@example.org", *words)
        self.run_here(sys.executable, "-m", "venv", "v")
        self.run_here("v/bin/pip", "install", "pytest==9.2.0", "httpx==0.29.0",
                      f"git+file://{self.folder}/avocet#subdirectory=clients/python")
        shutil.rmtree(self.folder / "avocet")
        self.check_example("python", ["v/bin/python", "-u"], "shop.py")
        (self.folder / "test_shop.py").write_text(testing_example("python"))
        self.run_here("v/bin/pytest", "test_shop.py")


@tier.deep_only
class JavaTest(ProgramCase):
    def build_shop(self, change=lambda example: None):
        """Like a user, it installs the library into the local Maven repository."""
        source = shutil.copytree(CLIENTS / "java", self.folder / "java", ignore=BUILT)
        example = source / "example"
        (example / "src/test/java/shop/TimeOutTest.java").write_text(testing_example("java"))
        change(example)
        jvm.maven(source / "pom.xml", "install")
        self.assertIn("Tests run: 4, Failures: 0", jvm.maven(
            example / "pom.xml", "package", "-DargLine=" + " ".join(jvm.SHORT_LIVED)))
        return example / "target/shop.jar"

    def test_spring_boot_3_with_a_worker_that_no_bean_stops(self):
        def change(example):
            for file, old, new in (("pom.xml", r"(?<=<version>)4[.\d]+", SPRING_BOOT_3),
                                   ("src/main/java/shop/ShopApplication.java", "@Bean",
                                    '@Bean(destroyMethod = "")')):
                text, count = re.subn(old, new, (example / file).read_text())
                self.assertEqual(count, 1, file)
                (example / file).write_text(text)

        self.check_shop(self.build_shop(change))

    def test_the_spring_shop_and_the_readme(self):
        self.check_shop(jar := self.build_shop())
        with zipfile.ZipFile(jar) as archive:
            archive.extractall(self.folder)
        for logger in self.folder.glob("BOOT-INF/lib/logback*"):  # it would print debug lines
            logger.unlink()
        self.check_example("java", ["java", *jvm.SHORT_LIVED, "-cp", "BOOT-INF/lib/*"], "Shop.java")

    def check_shop(self, jar):
        def status(path, method="PUT"):
            return requests.request(method, f"http://127.0.0.1:{port}/{path}",
                                    timeout=PATIENCE_S).status_code

        self.topic, (port,) = "orders/+/+", harness.free_ports(1)
        database = self.enterContext(postgres.Postgres())
        self.node.kill()
        shop = self.own(subprocess.Popen(
            ["java", *jvm.SHORT_LIVED, "-jar", jar, f"--avocet.urls={self.url}",
             f"--server.port={port}", "--shop.work-time=8s",
             f"--spring.datasource.url=jdbc:postgresql://127.0.0.1:{database.port}/sink?user=sink"],
            env={**os.environ, "SPRING_DATASOURCE_PASSWORD": postgres.PASSWORD},
            stdout=subprocess.PIPE, text=True))
        self.assertTrue(any("Started ShopApplication" in line for line in shop.stdout))
        self.assertEqual((status("health", "GET"), status("orders/1/payments/card")), (503, 404))
        for order in range(8):
            paths = "", "", "/payments/card", "/payments/card", "/payments/cash"
            self.assertEqual([status(f"orders/{order}{path}") for path in paths], [200] * 4 + [409])
        self.node.cluster.start()
        wait_until(lambda: status("health", "GET") == 200, "the worker has joined")
        self.wait_for_group(inflight=8)
        shop.terminate()
        self.assertEqual(re.findall(r"is shipped|Commencing graceful", shop.stdout.read()),
                         ["Commencing graceful"] + ["is shipped"] * 8)
        self.wait_for_group(unfinished=0, member_count=0)


if __name__ == "__main__":
    unittest.main()
