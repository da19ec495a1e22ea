"""When the workers of a Spring Boot application start: in the example, and in the README's shop."""
import re
import subprocess
import unittest

import requests

import system_modules  # noqa: F401
import harness
import mqtt
import tier
from clients.test_library_programs import ProgramCase
from testlib import jvm
from testlib.library_case import PATIENCE_S, wait_until

SPRING, EXAMPLE = jvm.ROOT / "tests/stacks/spring", jvm.LIBRARY / "example/src/main"
LAZY = "--spring.main.lazy-initialization=true"
WARNING = "a job has started before the Spring context"


@tier.deep_only
class StartTest(ProgramCase):
    def start(self, main, sources, *options):
        class_path = ":".join(map(str, [
            jvm.dependencies(SPRING / "pom.xml"), jvm.library(), EXAMPLE / "resources",
            jvm.LIBRARY / "src/main/resources", self.folder / "classes"]))
        jvm.run("javac", "-parameters", "-cp", class_path, "-d", self.folder / "classes", *sources)
        self.port, = harness.free_ports(1)
        with open(self.folder / "output", "w") as output:
            self.shop = self.own(subprocess.Popen(
                ["java", *jvm.SHORT_LIVED, "-cp", class_path, main, f"--avocet.urls={self.url}",
                 f"--server.port={self.port}", *options], stdout=output, stderr=output))
        harness.wait_until(lambda: self.count(": Started ") or self.shop.poll(), 240, "its start")
        self.assertIsNone(self.shop.poll(), (self.folder / "output").read_text())

    def count(self, text):
        return (self.folder / "output").read_text().count(text)

    def check_example(self, *options, warnings=0):
        self.topic = "orders/+/+"
        self.group(declared=True)
        client = mqtt.Client(self.node.mqtt)
        self.addCleanup(client.close)
        for order in range(300):
            client.publish(f"$delayed/1ms/orders/{order}/close", f'{{"id": {order}}}', qos=1)
        self.wait_for_group(depth=300, member_count=0)
        self.start("shop.ShopApplication",
                   [*EXAMPLE.glob("java/shop/*.java"), SPRING / "Events.java"], *options)
        self.wait_for_group(unfinished=0)
        self.shop.terminate()
        self.shop.wait(PATIENCE_S)
        self.assertEqual((self.count("heard orders/"), self.count(WARNING)), (300, warnings))

    def test_a_listener_hears_of_every_time_out_that_was_due_before_the_start(self):
        self.check_example()

    def test_the_same_with_lazy_initialisation(self):
        self.check_example(LAZY)

    def test_early_jobs_run_and_cause_one_warning(self):
        self.group(topic="early", declared=True)
        client = mqtt.Client(self.node.mqtt)
        self.addCleanup(client.close)
        for _ in range(3):
            client.publish("early", "1", qos=1)
        self.check_example("--early=true", warnings=1)

    def test_the_shop_in_the_readme(self):
        def put(path):
            return requests.put(f"http://127.0.0.1:{self.port}/orders/{path}",
                                timeout=PATIENCE_S).json()

        readme = (jvm.LIBRARY / "README.md").read_text()
        code = re.search(r"```java\n(package shop;.*?)```", readme, re.S)[1]
        source = self.folder / "SmallShop.java"
        source.write_text(re.sub(r"mqtt://[\w.]+:\d+", self.url, code))
        self.topic = "orders/+/+"
        self.group(declared=True)
        self.wait_for_group(member_count=0)
        self.start("shop.SmallShop", [source], LAZY)
        self.wait_for_group(member_count=1)
        self.assertEqual([put(path) for path in ("7", "7/payments/a", "7/payments/b", "7")],
                         ["PENDING", "ACCEPTED", "SETTLED", "SETTLED"])
        wait_until(lambda: self.count("handling orders/7/paid"), "the paid order")
        self.assertEqual(self.count(WARNING), 0)


if __name__ == "__main__":
    unittest.main()
