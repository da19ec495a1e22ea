"""Paho for Java, Dapr and Quarkus meet backlogs, long jobs and failures: at default settings, and
with the recipes of docs/guides/mqtt-libraries.md."""
import pathlib
import re
import shlex
import subprocess
import time
import unittest
import urllib.parse

import system_modules  # noqa: F401
import tier
from ctl import ctl
from foreign_programs import HERE, class_path, dapr, java, quarkus
from harness import Cluster, wait_until
from testlib import jvm
from testlib.shop_case import call

GUIDE = jvm.ROOT / "docs/guides/mqtt-libraries.md"


def recipe(heading, language="sh"):
    """The first such code block after a heading of the guide."""
    return re.search(f"\n## {heading}\n.*?```{language}\n(.*?)```", GUIDE.read_text(), re.DOTALL)[1]


def numbers(count):
    return [str(number) for number in range(count)]


@tier.deep_only
class RecipeCase(unittest.TestCase):
    def start_cluster(self, *options):
        self.node = self.enterContext(Cluster(3, options=options)).followers()[0]
        self.output = pathlib.Path(self.node.dir, "consumer.out")

    def start(self, *command):
        with self.output.open("w") as output:
            consumer = self.enterContext(subprocess.Popen(map(str, command), stdout=output))
        self.addCleanup(consumer.kill)
        return consumer

    def follow(self, heading):
        """Runs the recipe's command, and returns its group."""
        words = shlex.split(recipe(heading))
        ctl(self.node, *words[1:])
        return words[3]

    def publish(self, topic, payloads, qos=1):
        call(self.node, "POST", "publish/bulk",
             [{"topic": topic, "payload": payload, "qos": qos} for payload in payloads])

    def printed(self, word):
        return re.findall(f"^{word} (.*)\n", self.output.read_text(), re.MULTILINE)

    def expect_done(self, payloads, seconds=60):
        try:
            wait_until(lambda: {*payloads} <= {*self.printed("done")}, seconds, "all have run")
        except AssertionError as error:
            error.add_note(f"{len(self.printed('done'))} of {len(payloads)} have run")
            raise
        self.assertCountEqual(self.printed("done"), payloads)

    def expect_group(self, group, seconds=30, **expected):
        path = "shared_groups/" + urllib.parse.quote(group, safe="")
        wait_until(lambda: expected.items() <= call(self.node, "GET", path).items(), seconds,
                   f"the group has {expected}")


class PahoTest(RecipeCase):
    def start_on_backlog(self, qos, job_ms):
        self.start_cluster()
        call(self.node, "PUT", "shared_groups/%24queue%2Fjobs", {"declared": True})
        self.publish("jobs", numbers(30), qos)
        return self.start(*java("PahoReplier"), self.node.mqtt, "$queue/jobs", qos, job_ms)

    def test_a_handler_that_replies_runs_all_jobs_at_qos_2(self, qos=2):
        self.start_on_backlog(qos, 2000)
        self.expect_done(numbers(30), 120)
        self.expect_group("$queue/jobs", unfinished=0, dead_letters_stored=0)

    def test_a_handler_that_replies_runs_all_jobs_at_qos_1(self):
        self.test_a_handler_that_replies_runs_all_jobs_at_qos_2(qos=1)

    def test_a_stop_in_the_first_job_takes_one_other_job_with_it(self):
        consumer = self.start_on_backlog(2, 30000)
        wait_until(lambda: self.printed("began"), 60, "the first job")
        time.sleep(4)
        consumer.terminate()
        self.expect_group("$queue/jobs", unfinished=28, dead_letters_stored=2)

    def test_the_recipe_runs_jobs_of_30_seconds(self):
        self.start_cluster()
        group = self.follow("Paho for Java")
        jobs = numbers(14)  # Paho stops reading at 11
        self.publish("invoices", jobs)
        self.start(*java("PahoReplier"), self.node.mqtt, group, 1, 30000)
        self.expect_done(jobs, 30 * len(jobs) + 60)
        self.expect_group(group, unfinished=0, dead_letters_stored=0)


class PahoTimeOutTest(RecipeCase):
    group = "$queue/orders/+/close"

    def start_program(self, listener=""):
        self.start_cluster()
        source = pathlib.Path(self.node.dir, "TimeOuts.java")
        code = recipe("Paho for Java", "java").replace("1883", str(self.node.mqtt))
        source.write_text(code.replace('close", 1);', f'close", 1{listener});'))
        self.start("java", *jvm.SHORT_LIVED, "-cp", class_path(), source)

    def test_only_the_unpaid_order_is_closed_also_after_a_reconnect(self):
        self.start_program()
        self.assertEqual(wait_until(lambda: self.printed("closed"), 240, "the time-out"), ["2"])
        self.expect_group(self.group, unfinished=0)
        self.node.kill()
        self.node.start()
        self.node.wait_serving(60)
        self.publish("orders/3/close", ["3"])
        wait_until(lambda: self.printed("closed") == ["2", "3"], 120, "the next order")


class LostJobsTest(RecipeCase):
    """The guide's warnings: these programs acknowledge jobs that their handler never gets."""

    def run_jobs(self, group, *command):
        call(self.node, "PUT", "shared_groups/" + urllib.parse.quote(group, safe=""),
             {"declared": True, "durable": True})
        self.publish("orders/1/close", numbers(5))
        consumer = self.start(*command)
        path = "shared_groups/" + urllib.parse.quote(group, safe="")
        wait_until(lambda: call(self.node, "GET", path)["unfinished"] == 0, 240, "the jobs")
        consumer.kill()
        self.expect_group(group, member_count=0, dead_letters_stored=0)

    def test_a_listener_of_paho(self):
        self.start_cluster()
        for group in "$queue/orders/+/+", "$share/g/orders/+/+":
            self.run_jobs(group, *java("PahoListener"), self.node.mqtt, group)
            self.assertEqual(self.printed("done"), [])

    def test_spring_integration_6(self):
        self.start_cluster()
        folder, group = HERE / "spring_integration_6", "$share/g/orders/+/+"
        command = jvm.command(folder / "SpringSix.java", jvm.dependencies(folder / "pom.xml"))
        for version in 4, 5:
            with self.subTest(version):
                self.run_jobs(group, *command, self.node.mqtt, version, group)
                self.assertEqual(self.printed("done"), [])


class DaprTest(RecipeCase):
    payloads = [f"flaky-{n}" if n % 5 == 4 else str(n) for n in range(150)]
    good = [payload for payload in payloads if payload.isdigit()]

    def subscribe(self, subscription, clean="true"):
        replica = self.start(*dapr("subscriber"), self.node.mqtt, subscription, clean)
        wait_until(lambda: self.printed("subscribed"), 30, "it has subscribed")
        return replica

    def test_failures_do_not_stop_good_messages(self):
        self.start_cluster()
        for subscription, clean in ("$share/g/a", "true"), ("a", "true"), ("a", "false"):
            replica = self.subscribe(subscription, clean)
            self.publish("a", self.payloads)
            self.expect_done(self.good)
            replica.kill()

    def test_resend_interval_serves_a_resumed_session_and_retries_failures(self):
        self.start_cluster("resend_interval 3")
        self.subscribe("orders", clean="false").kill()
        self.node.wait_offline("replica", 30)
        self.publish("orders", self.payloads[:25])
        self.subscribe("orders", clean="false")
        self.expect_done(self.payloads[:25])

    def test_the_alarm_advises_the_recipe_which_runs_all(self):
        self.start_cluster("consumer_silence_alarm 2")
        replica = self.subscribe("orders/new")
        self.publish("orders/new", self.payloads)
        alarm, = wait_until(lambda: [row for row in call(self.node, "GET", "alarms")["data"]
                                     if row["name"] == "subscriber_stalled/replica"],
                            30, "the alarm")
        policy = re.search(r"\$share/GROUP/FILTER, and give that group ([^;]*)", alarm["remedy"])
        self.assertIn(policy[1], recipe("Dapr and Octopus"))
        replica.kill()
        group = self.follow("Dapr and Octopus")
        self.publish("orders/new", self.payloads)
        self.subscribe(group)
        self.expect_done(self.good, 30)
        self.expect_done(self.payloads, 120)
        self.expect_group(group, unfinished=0, dead_letters_stored=0)


class QuarkusTest(RecipeCase):
    def test_the_recipe_runs_a_backlog_with_a_job_that_fails(self):
        self.start_cluster()
        self.follow("Quarkus")
        self.publish("parcels", ["broken"])
        self.publish("parcels", numbers(1000))
        text = recipe("Quarkus", "properties")
        text = text.replace("mqtt.example.org", "127.0.0.1").replace("1883", str(self.node.mqtt))
        self.start(*quarkus(text.split()))
        self.expect_done(numbers(1000), 180)


if __name__ == "__main__":
    unittest.main()
