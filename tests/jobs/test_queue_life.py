"""A queue without workers, with the shipped options and the test clock."""
import json
import re
import shlex
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from harness import Cluster, wait_until
from testlib.clock import DAY, HOUR, MINUTE, Clock
from testlib.control_case import PATIENCE_S
from testlib.step_case import StepCase, step
from testlib.stored_state import reject_next

OLD, NEW = "$queue/jobs/+", "$queue/jobs/#"
SHARED = "$share/mail/jobs/+"
LEFTOVERS = 9900 if tier.DEEP else 200


def path_of(group):
    return "/shared_groups/" + urllib.parse.quote(group, safe="")


class LifeCase(StepCase):
    """Each test has its own cluster, because it moves the clock."""

    @classmethod
    def setUpClass(cls):
        pass

    def setUp(self):
        self.cluster = Cluster(self.node_count, options=self.options)
        self.clock = Clock(self.cluster)
        self.enterContext(self.cluster)
        self.node = (self.cluster.followers() or self.cluster.nodes)[0]
        self.group, self.path, self.topic = OLD, path_of(OLD), "jobs/mail"

    def worker(self, group, qos=1, name="", **options):
        client = mqtt.Client(self.node.mqtt, name, timeout=PATIENCE_S, keepalive=0, **options)
        self.addCleanup(client.close)
        client.subscribe(group, qos)
        return client

    def visit(self, group, **options):
        self.worker(group, **options).disconnect()
        self.await_departure(group)

    def await_departure(self, group):
        """Another client's requests, and a step of the clock, can overtake a disconnection."""
        wait_until(lambda: self.get(path_of(group))["online"] == 0, PATIENCE_S, "it has left")

    def send(self, numbers, size=1):
        publisher = self.connect(version=4)
        for start in range(0, len(numbers), 100):
            batch = numbers[start:start + 100]
            for number in batch:
                publisher.publish(self.topic, str(number).ljust(size), 1, wait=False)
            for _ in batch:
                publisher.expect(mqtt.PUBACK)
        publisher.disconnect()

    def expect_jobs(self, worker, numbers):
        self.assertEqual([int(worker.message().payload) for _ in numbers], list(numbers))
        self.assertIsNone(worker.message(0.2))

    def groups(self):
        return [group["subscription"] for group in self.get("/shared_groups")["data"]]

    def end(self, *words):
        """The counts of 'queues delete' or 'queues move' that are not zero."""
        answer = json.loads(ctl(self.node, "groups", *words, "--json").stdout)
        return {name: value for name, value in answer.items()
                if value and name not in ("pending", "dry_run")}


class ClusterTest(LifeCase):
    node_count = 3

    def test_jobs_wait_through_an_outage_and_a_weekend_beside_a_sink(self):
        self.call(200, "PUT", "/sinks/audit", {"type": "http", "filter": "jobs/#", "paused": True,
                                               "url": f"http://127.0.0.1:{self.node.http}/"})
        self.visit(OLD)
        self.send(range(10))
        for node in self.cluster.nodes:
            node.kill()
        self.clock.advance(2 * HOUR)
        for node in self.cluster.nodes:
            node.start()
        for node in self.cluster.nodes:
            node.wait_serving()
        self.send(range(10, 110))
        shop = self.connect(keepalive=0)
        shop.publish("$delayed/900;id=paid/jobs/mail", "-1", 1)
        shop.publish("$delayed/900;id=unpaid/jobs/mail", "111", 1)
        payment = step(shop, self.topic, "110", delayed_cancel="paid", dedup_id="p")
        self.assertEqual(payment.reason, 0)
        self.clock.advance(3 * DAY)
        self.expect_jobs(self.worker(OLD), range(112))

    @tier.deep_only
    def test_a_large_move_outlasts_the_leader(self):
        count = 100_000
        self.visit(OLD)
        self.send(range(count), size=500)
        self.call(200, "PUT", path_of(NEW), {"max_messages": 30_000})
        self.assertEqual(sum(self.end("move", OLD, NEW).values()), count)
        self.wait_for(ending=True, depth=count - 30_000)
        self.cluster.leader().kill()
        self.node = self.cluster.leader()
        self.node.wait_serving()
        self.expect_jobs(self.worker(NEW), range(count))
        self.assertEqual(self.groups(), [NEW])


class CommandTest(LifeCase):
    def test_a_paused_group_does_not_end(self):
        self.path = path_of(SHARED)
        self.visit(SHARED)
        self.send(range(5))
        self.assertIsNotNone(self.get(self.path)["ends_at"])
        ctl(self.node, "groups", "pause", SHARED)
        self.clock.advance(10 * DAY)
        self.wait_for(depth=5, ends_at=None)
        ctl(self.node, "groups", "resume", SHARED)
        self.clock.advance(50 * MINUTE)
        self.expect_jobs(self.worker(SHARED), range(5))

    def test_a_move_does_what_its_dry_run_says(self):
        narrow = "$queue/jobs/mail"
        self.visit(OLD)
        self.send(range(200), size=100_000)  # more than a head holds
        worker = self.worker(narrow)
        self.send(range(200, 205))
        self.expect_jobs(worker, range(200, 205))
        self.connect().publish("jobs/print", "205", 1)
        expected = {"moved": 200, "copies": 5, "dead_letters": 1}
        self.assertEqual(self.end("move", OLD, narrow, "--dry-run"), expected)
        self.wait_for(depth=206, ending=False)
        self.assertEqual(self.end("move", OLD, narrow), expected)
        self.expect_jobs(worker, range(200))
        self.wait_for(dead_letters_stored=1)
        self.assertEqual(self.groups(), [narrow])

    def test_deleting_keeps_the_jobs_unless_they_are_discarded(self):
        self.visit(OLD)
        self.visit(NEW)
        self.send(range(3))
        self.call(200, "PUT", path_of(NEW), {"declared": False, "keep_dead_letters": False})
        self.refused("cannot keep 3", "POST", path_of(NEW) + "/delete", status=409)
        self.assertEqual(self.end("delete", NEW, "--discard"), {"discarded": 3})
        self.assertIn("dead letters: 3", ctl(self.node, "groups", "delete", OLD).stdout)
        self.assertEqual(self.groups(), [])
        worker = self.worker(OLD)
        ctl(self.node, "dead-letters", "replay", OLD, "--all")
        self.expect_jobs(worker, range(3))

    def test_only_a_new_policy_declares_a_deleted_queue_again(self):
        ctl(self.node, "groups", "set", OLD, "max_deliveries=3")
        self.end("delete", OLD, "--undeclare")
        self.assertEqual([row["setting"] for row in self.get("/shared_policies")["data"]],
                         [{"declared": False, "max_deliveries": 3}], "as definitions export it")
        ctl(self.node, "groups", "set", OLD, "ack_timeout_s=1m")
        self.assertEqual(self.groups(), [OLD])
        self.send(range(3))
        self.expect_jobs(self.worker(OLD), range(3))

    def test_a_reader_of_a_stream_can_be_deleted(self):
        reader = "$queue/$stream/log"
        self.call(200, "POST", "/streams", {"name": "log", "topic_filter": "jobs/#"})
        for options in ((), ("--discard",)):
            self.visit(reader)
            self.send(range(3))
            self.end("delete", reader, *options)
            self.call(404, "GET", path_of(reader))

    def test_mistakes_are_refused_by_name(self):
        self.visit(OLD, username="shop")
        self.send(range(1))
        move = self.path + "/move"
        self.refused(NEW, "POST", move, {"to": NEW}, status=404)
        self.refused("'to'", "POST", move, {"to": ""})
        self.refused("discard", "POST", self.path + "/delete?discard=perhaps")
        self.refused("no request body", "POST", self.path + "/delete", {"dry_run": True})
        self.refused("dry-run", "POST", self.path + "/delete?dry-run=true")
        self.assertTrue(self.call(200, "POST", self.path + "/delete?dry_run=true").body["dry_run"])
        worker = self.worker(NEW, username="shop-2")
        self.refused("has members", "POST", path_of(NEW) + "/delete", status=409)
        self.refused("tenants set", "POST", move, {"to": NEW}, status=409)
        ctl(self.node, "tenants", "set", "shop", "users=shop,shop-2")
        self.declare()
        self.refused("--undeclare", "POST", move, {"to": NEW}, status=409)
        self.refused("queues unset", "POST", move, {"to": NEW}, status=409)
        self.refused("--undeclare", "POST", self.path + "/delete", status=409)
        self.assertEqual(self.end("delete", OLD, "--undeclare", "--dry-run"), {"dead_letters": 1})
        self.assertTrue(self.get(self.path)["policy"]["declared"])
        self.assertEqual(self.end("move", OLD, NEW, "--undeclare"), {"moved": 1})
        self.assertEqual(self.groups(), [NEW])
        self.expect_jobs(worker, range(1))


class BoundsTest(LifeCase):
    @tier.deep_only
    def test_a_second_look_at_a_full_queue_refuses_no_order(self):
        ctl(self.node, "config", "set", "max_backlog_bytes=1MB")
        self.declare()
        self.visit("$queue/#")
        self.send(range(200), size=10_000)
        self.clock.advance(3 * DAY)
        self.visit("$queue/#")
        self.assertEqual(step(self.connect(), self.topic, "200".ljust(10_000)).reason, 0)
        self.expect_jobs(self.worker(OLD), range(201))

    @tier.deep_only
    def test_a_small_queue_keeps_its_jobs_beside_abandoned_ones(self):
        ctl(self.node, "config", "set", "max_queue_disk=100MB", "max_queue_memory=16MB")
        topics = [f"left/{n}" for n in range(5)]
        for group in OLD, *("$queue/" + topic for topic in topics):
            self.visit(group)
        self.clock.advance(2 * HOUR)
        for self.topic in topics * 10:
            self.send(range(20), size=100_000)
        self.assertGreater(self.get(path_of("$queue/left/0"))["dropped"]["queue_full"], 0)
        self.topic = "jobs/mail"
        self.send(range(100), size=1000)
        self.expect_jobs(self.worker(OLD), range(100))


class AlarmTest(LifeCase):
    def expect_alarm(self, group, severity, *texts, kind="queue_abandoned"):
        def find():
            return next((row for row in self.get("/alarms?merged=true")["data"]
                         if row["name"] == f"{kind}/{group}"
                         and row["severity"] == severity), None)
        alarm = wait_until(find, PATIENCE_S, f"a {severity} for {group}")
        for text in texts:
            self.assertIn(text, alarm["message"])
        for command in re.findall(r"avocetctl \S+ (?:move|delete)[^;]*", alarm["message"]):
            self.assertIn("--dry-run", command)
        return alarm

    def await_leftover(self):
        wait_until(lambda: "is a leftover" in self.expect_alarm(OLD, "notice")["message"],
                   PATIENCE_S, "the alarm says so")

    def run_commands(self, *alarms):
        for command in (command for alarm in alarms for command in alarm["commands"]):
            ctl(self.node, *shlex.split(command)[1:])

    def follow(self, *alarms):
        """As an operator who agrees with each dry run."""
        for command in (command for alarm in alarms for command in alarm["commands"]):
            ctl(self.node, *shlex.split(command.removesuffix(" --dry-run"))[1:])
        wait_until(lambda: all("linger_s=0" in alarm["remedy"] and alarm["severity"] == "notice"
                               for alarm in self.get("/alarms")["data"]),
                   PATIENCE_S, "only the notices of declared queues remain")

    def test_nightly_and_declared_queues_get_a_notice_that_drops_nothing(self):
        mailer, declared = "$queue/jobs/+/paid", "$share/billing/jobs/#"
        self.topic = "jobs/1/paid"
        ctl(self.node, "groups", "set", declared, "ack_timeout_s=1m")
        self.worker(declared).close()
        self.await_departure(declared)
        self.visit(NEW)
        worker = self.worker(mailer)
        self.worker("$queue/jobs/+/refunded")
        self.worker("$queue/other")
        self.send(range(50))
        self.expect_jobs(worker, range(50))
        self.clock.advance(300)
        for group in NEW, declared:
            alarm = self.expect_alarm(group, "notice", "no consumer", mailer, "refunded")
            self.assertEqual(len(alarm["commands"]), 2)
            self.run_commands(alarm)
        self.assertIn("would drop",
                      ctl(self.node, "groups", "move", NEW, mailer, "--dry-run").stderr)
        self.expect_jobs(self.worker(NEW), range(50))
        ctl(self.node, "groups", "set", declared, "linger_s=0")
        wait_until(lambda: "queue_abandoned" not in str(self.get("/alarms")), PATIENCE_S, "silence")
        self.expect_jobs(self.worker(declared), range(50))

    @tier.deep_only
    def test_advice_among_more_queues_than_an_alarm_searches(self):
        def add_queues(clients):
            for client in clients:
                worker = self.worker(f"$queue/other/{client}", version=4)
                names = (f"$queue/other/{client}/{n}".encode() for n in range(99))
                worker.send(mqtt.packet(mqtt.SUBSCRIBE, 2, b"\0\2" + b"".join(
                    len(name).to_bytes(2, "big") + name + b"\1" for name in names)))
                worker.expect(mqtt.SUBACK)

        add_queues(range(99))
        self.visit(OLD)
        self.send(range(3))
        other = self.worker(NEW)
        self.clock.advance(300)
        self.expect_alarm(OLD, "notice", NEW)
        add_queues(range(99, 101))
        other.disconnect()
        wait_until(lambda: NEW not in str(self.get("/alarms")), PATIENCE_S, "it is not listed")
        self.end("delete", OLD)
        alarm = self.expect_alarm(OLD, "warning", "further queues", kind="group_ended")
        self.assertNotIn("replay", str(alarm["commands"]))

    @tier.deep_only
    def test_a_stall_lasts_while_a_crashed_worker_restarts(self):
        ctl(self.node, "groups", "set", OLD, "ordered=true", "retry_min_s=600")
        self.send(range(150))
        worker = self.worker(OLD)
        worker.message(ack=False)
        job = self.get(self.path + "/inflight")["data"][0]["job_id"]
        worker.publish("$job/retry/" + job, "failed", 1)
        self.wait_for(retrying=1)
        self.clock.advance(400)
        self.expect_alarm(OLD, "warning", kind="group_stalled")
        worker.close()
        wait_until(lambda: "consumers online: 0" in str(self.get("/alarms")),
                   PATIENCE_S, "it lasts")
        self.clock.advance(30)
        wait_until(lambda: "group_stalled" not in str(self.get("/alarms")), PATIENCE_S, "it ends")

    def test_a_queue_that_has_become_a_leftover_can_be_declared(self):
        self.visit(OLD)
        self.clock.advance(8 * DAY)  # the week counts only while jobs wait
        self.send(range(3))
        self.clock.advance(7 * DAY - HOUR)
        self.assertNotRegex(self.expect_alarm(OLD, "notice")["message"], "leftover|ends at")
        self.clock.advance(HOUR)
        self.await_leftover()
        self.assertIsNone(self.get(self.path)["ends_at"])
        self.follow(self.expect_alarm(OLD, "notice"))
        self.assertTrue(self.get(self.path)["policy"]["declared"])
        self.expect_jobs(self.worker(OLD), range(3))

    def test_a_share_group_gets_a_warning_before_and_after_its_end(self):
        self.visit(SHARED)
        self.send(range(3))
        self.clock.advance(300)
        alarm = self.expect_alarm(SHARED, "warning", self.get(path_of(SHARED))["ends_at"][:10],
                                  "declared=true")
        self.assertEqual(alarm["commands"], [], "it may be the remains of one look")
        self.clock.advance(HOUR)
        self.follow(self.expect_alarm(SHARED, "warning", "expire at 20", kind="group_ended"))
        self.expect_jobs(self.worker(SHARED), range(3))

    def test_leftovers_neither_flood_the_alarms_nor_hide_a_queue(self):
        """The queues come last by name."""
        def expect_summary(kind):
            def find():
                alarms = self.get("/alarms?limit=1000")["data"]
                named = [alarm for alarm in alarms if alarm["name"].startswith(kind + "/$share/p")]
                rest = f"({LEFTOVERS - len(named)})"
                return any(a["name"] == kind and rest in a["message"] for a in alarms) and alarms
            self.assertLess(len(wait_until(find, PATIENCE_S, f"one {kind} for the others")), 30)

        failing, waiting = "$share/y/jobs/+", "$share/z/jobs/+"
        self.visit(waiting)
        ctl(self.node, "groups", "set", "$share/z", "durable=true")
        worker = self.worker(failing, version=5)
        self.send([0])
        reject_next(worker)
        for first in range(0, LEFTOVERS, 100):
            topics = [f"pods/{n}" for n in range(first, first + 100)]
            self.worker([f"$share/pod/{topic}" for topic in topics]).disconnect()
            self.await_departure("$share/pod/" + topics[-1])
            self.call(200, "POST", "/publish/bulk",
                      [{"topic": topic, "payload": "x", "qos": 1} for topic in topics])
        self.clock.advance(300)
        expect_summary("queue_abandoned")
        self.expect_alarm(waiting, "notice")
        self.clock.advance(HOUR)
        expect_summary("dead_letters")
        self.expect_alarm(failing, "warning", kind="dead_letters")

    def test_an_observer_takes_no_outcome_from_a_leftover_queue(self):
        self.visit(OLD)
        shop = self.connect(keepalive=0)
        for number, days in enumerate((1, 10, 30)):
            shop.publish(f"$delayed/{days * DAY};id=o{number}/jobs/mail", str(number), 1)
        self.clock.advance(DAY)
        self.wait_for(depth=1)
        self.clock.advance(7 * DAY)
        self.await_leftover()
        observer = self.worker("jobs/#", qos=0)
        self.clock.advance(2 * DAY)
        self.expect_jobs(observer, [1])
        self.assertEqual(step(shop, self.topic, "3", delayed_cancel="o2", dedup_id="p").reason, 0)
        self.expect_jobs(observer, [3])
        self.clock.advance(300)
        self.expect_alarm(OLD, "notice")
        self.visit(OLD)
        self.send([4])
        self.expect_jobs(self.worker(OLD), [0, 1, 3, 4])

    def test_a_changed_filter_is_repaired_after_the_end(self):
        new = "$share/mail/jobs/#"
        self.path = path_of(SHARED)
        self.visit(SHARED)
        self.send(range(3))
        worker = self.worker(new)
        self.send(range(3, 7))
        self.expect_jobs(worker, range(3, 7))
        self.clock.advance(HOUR)
        self.run_commands(
            self.expect_alarm(SHARED, "warning", new, "--undeclare", kind="group_ended"))
        self.declare()
        ctl(self.node, "dead-letters", "replay", SHARED, "--all")
        self.end("move", SHARED, new, "--undeclare")
        self.expect_jobs(worker, range(3))
        ctl(self.node, "dead-letters", "delete", SHARED, "--reason", "no_consumer")
        self.follow()

    @tier.deep_only
    def test_the_letters_of_a_deleted_group_can_be_replayed(self):
        self.call(200, "PUT", self.path, {"declared": False, "max_age_s": 60,
                                          "on_max_age": "dead_letter"})
        self.visit(OLD)
        self.send(range(1))
        self.clock.advance(60)
        self.wait_for(dead_letters_stored=1)
        ctl(self.node, "groups", "unset", OLD)
        self.end("delete", OLD)
        wait_until(lambda: "declared=true" in str(self.get("/alarms")), PATIENCE_S, "new advice")
        self.follow(self.expect_alarm(OLD, "warning", kind="dead_letters"))
        self.expect_jobs(self.worker(OLD), range(1))

    def test_a_declared_queue_that_never_had_a_worker_is_reported(self):
        self.declare()
        self.send(range(3))
        worker = self.worker(NEW)
        self.clock.advance(300)
        self.follow(self.expect_alarm(OLD, "notice"))
        self.expect_jobs(worker, range(3))

    @tier.deep_only
    def test_a_paused_queue_beside_an_older_one_is_reported(self):
        worker = self.worker(NEW)
        self.declare()
        ctl(self.node, "groups", "pause", OLD)
        self.send(range(3))
        self.expect_jobs(worker, range(3))
        self.clock.advance(300)
        self.expect_alarm(OLD, "notice", "is paused", "queues resume", NEW)

    def test_a_look_at_qos_1_is_named_and_leaves_copies(self):
        self.visit(OLD)
        look = self.worker(NEW, name="laptop", username="kim")
        self.send(range(3))
        self.expect_jobs(look, range(3))
        self.clock.advance(300)
        self.expect_alarm(OLD, "notice", 'client "laptop" of user "kim"')
        look.disconnect()
        self.await_departure(NEW)
        self.send(range(3))
        self.clock.advance(300)
        self.assertEqual(self.expect_alarm(NEW, "notice", "queues delete")["commands"], [])

    def test_one_command_repairs_a_changed_filter(self):
        self.visit(OLD)
        self.send(range(20))
        worker = self.worker(NEW)
        self.send(range(20, 30))
        self.expect_jobs(worker, range(20, 30))
        self.clock.advance(300)
        self.follow(self.expect_alarm(OLD, "notice", "queues delete"))
        self.expect_jobs(worker, range(20))
        self.assertEqual(self.groups(), [NEW])

    def test_the_advice_after_two_deploys_runs_each_job_once(self):
        last = "$queue/jobs/mail"
        self.visit(OLD)
        self.send([0])
        second = self.worker(NEW)
        self.send([1])
        self.expect_jobs(second, [1])
        second.disconnect()
        wait_until(lambda: self.get(path_of(NEW))["online"] == 0, PATIENCE_S, "it has left")
        self.send([2])
        worker = self.worker(last)
        for group in OLD, NEW:
            self.assertIn("third queue",
                          ctl(self.node, "groups", "move", group, last, "--dry-run").stderr)
        self.assertEqual(self.end("move", OLD, NEW), {"moved": 1, "copies": 2})
        self.assertEqual(self.end("move", NEW, last), {"moved": 2})
        self.expect_jobs(worker, [2, 0])

    @tier.deep_only
    def test_the_letters_of_a_deleted_sink_get_no_command_that_fails(self):
        group = "$share/$sink.audit/jobs/#"
        sink = {"type": "http", "filter": "jobs/#", "paused": True,
                "url": f"http://127.0.0.1:{self.node.http}/"}
        self.call(200, "PUT", "/sinks/audit", sink)
        self.call(200, "PUT", path_of(group), {"declared": False, "max_age_s": 1,
                                               "on_max_age": "dead_letter"})
        self.send(range(3))
        wait_until(lambda: self.get(path_of(group))["depth"] == 0, PATIENCE_S, "the dead letters")
        ctl(self.node, "groups", "unset", group)
        self.call(204, "DELETE", "/sinks/audit")
        wait_until(lambda: "sink was deleted" in str(self.get("/alarms")), PATIENCE_S, "the advice")
        self.run_commands(self.expect_alarm(group, "warning", kind="dead_letters"))
        self.call(200, "PUT", "/sinks/audit", sink)
        ctl(self.node, "dead-letters", "replay", group, "--all")
        self.assertEqual(self.get(path_of(group))["depth"], 3)

    def test_no_command_drops_the_jobs_of_a_second_service(self):
        billing = self.worker(OLD)
        mail = self.worker(NEW)
        self.clock.advance(2 * HOUR)
        billing.disconnect()
        self.wait_for(online=0)
        self.send(range(3))
        self.expect_jobs(mail, range(3))
        self.clock.advance(300)
        alarm = self.expect_alarm(OLD, "notice", "queues move")
        self.run_commands(alarm)
        self.assertEqual(self.end("move", OLD, NEW, "--dry-run"), {"dead_letters": 3})
        self.expect_jobs(self.worker(OLD), range(3))

    def test_one_command_ends_a_look_at_everything(self):
        self.visit("$queue/#", qos=0)
        worker = self.worker(NEW)
        self.send(range(3))
        self.expect_jobs(worker, range(3))
        self.clock.advance(300)
        self.follow(self.expect_alarm("$queue/#", "notice", "--discard"))
        self.assertEqual(self.groups(), [NEW])

    @tier.deep_only
    def test_a_declaration_and_a_new_login_do_not_hide_a_changed_filter(self):
        self.visit(OLD, username="first")
        self.declare()
        self.visit(OLD, username="second")
        self.send(range(3))
        worker = self.worker(NEW, username="second")
        self.clock.advance(300)
        self.follow(self.expect_alarm(OLD, "notice", "--undeclare"))
        self.expect_jobs(worker, range(3))

    @tier.deep_only
    def test_only_a_real_queue_is_revived_after_its_end(self):
        self.visit("$queue/#", qos=0)
        self.visit(OLD)
        self.send(range(3))
        for group in "$queue/#", OLD:
            self.end("delete", group)
        self.follow(*(self.expect_alarm(group, "warning", kind="group_ended")
                      for group in ("$queue/#", OLD)))
        self.assertEqual(self.groups(), [OLD])
        self.expect_jobs(self.worker(OLD), range(3))

    @tier.deep_only
    def test_an_offline_session_does_not_hide_a_changed_filter(self):
        self.visit(OLD, name="old", clean=False)
        self.send(range(3))
        worker = self.worker(NEW)
        self.clock.advance(300)
        self.expect_alarm(OLD, "notice", "what prevents a move")
        ctl(self.node, "clients", "end", "old")
        self.assertEqual(self.end("move", OLD, NEW), {"moved": 3})
        self.expect_jobs(worker, range(3))

    @tier.deep_only
    def test_a_dormant_queue_stops_growing_with_an_alarm(self):
        ctl(self.node, "config", "set", "max_queue_disk=20MB")
        self.connect(keepalive=0).subscribe(self.topic, 0)
        self.visit(OLD)
        self.send(range(1))
        self.clock.advance(HOUR)
        self.send(range(400), size=100_000)
        self.expect_alarm(OLD, "critical", "stopped growing")
        self.assertLess(self.get(self.path)["depth"], 350)  # 16 MiB in memory, and its share
        self.refused("max_queue_disk", "POST", self.path + "/delete", status=409)


if __name__ == "__main__":
    unittest.main()
