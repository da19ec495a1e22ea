"""Every kind of command against every kind of shortage, on three nodes and with one of them down.

tests/broker/state/groups/test_admission.c has the details of the column `all_backlogs`, by receiver
and by feature level."""
import pathlib
import shutil
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import wait_until
from test_disk_bounds import MIB, cluster_on_disks, disk_bound, gauge, publish_each
from test_disk_shortage import alarm, await_alarm
from test_storage import data, offline
from testlib import shortages
from testlib.shortages import PATIENCE_S
from testlib.step_case import RETRY_LATER, step, user_properties
from tier import deep_only

# The command takes effect (.), is refused (R), waits (w), or cannot occur (-). Columns are methods
# of Shortages, and rows are methods of Commands. Messages go to the queue that is full, if any.
TABLE = """
                  nothing  disk   last_floor   memory  all_backlogs  queue  tenant  frozen
publish              .      R         R          R          R          R      R       R
publish_over_http    .      R         R          R          R          R      R       R
publish_transient    .      .         .          .          .          .      .       .
repeat               .      .         .          .          .          .      .       R
retain               .      R         R          R          .          .      .       R
clear_retained       .      .         .          .          .          .      .       .
schedule             .      R         R          R          .          .      .       R
cancel               .      .         .          .          .          .      .       .
pay                  .      .         R          .          .          R      .       R
smaller_result       .      .         .          .          R          R      R       R
larger_result        .      .         R          .          R          R      R       R
huge_result          .      .         R          R          R          R      R       R
acknowledge          .      .         .          .          .          .      .       -
reject               .      .         .          .          .          .      .       -
replay_letter        .      .         .          .          .          .      .       -
will                 .      .         .          .          .          .      .       -
fire                 .      w         w          .          w          .      w       -
connect_clean        .      .         .          .          .          .      .       .
create_session       .      .         R          R          .          .      .       .
resume_session       .      .         .          .          .          .      .       .
subscribe            .      .         .          .          .          .      .       .
end_session          .      .         .          .          .          .      .       .
configure            .      .         .          .          .          .      .       .
purge                .      .         .          .          .          .      .       .
"""
COLUMNS, *ROWS = (line.split() for line in TABLE.strip().splitlines())
BACKLOG, MESSAGE = 50, bytes(10000)
JOB_QUEUES = "smaller", "larger", "huge", "acknowledged", "rejected"


def outcome_of(reason):
    return "." if reason < 0x80 else "R" if reason == RETRY_LATER else hex(reason)


def path_of(topic):
    return "/api/v5/shared_groups/" + urllib.parse.quote("$queue/" + topic, safe="")


class Shop:
    """Stores what the commands need. `node` is a follower at first."""

    def __init__(self, cluster):
        self.cluster, self.node, self.is_frozen = cluster, cluster.followers()[0], False
        disk_bound(self.node)
        ctl(self.node, "config", "set", "max_queue_head_messages=4")
        self.declare("out")
        client = self.connect()
        for topic in JOB_QUEUES:
            self.declare(topic, job_properties=True)
        assert publish_each(client, [*JOB_QUEUES] + ["out"] * BACKLOG, MESSAGE) == 0
        for name in "cancelled", "paid", "due":
            step(client, f"$delayed/1h;id={name}/out")
        step(client, "out", dedup_id="first")
        step(client, "status", retain=True)
        self.connect("device", clean=False, expiry=86400).disconnect()

    def connect(self, client_id="", **options):
        return mqtt.Client(self.node.mqtt, client_id, version=5, keepalive=0, timeout=PATIENCE_S,
                           username="shop", **options)

    def call(self, method, path, body=None):
        status, answer = self.node.api(path, method, body, timeout=PATIENCE_S)
        assert status < 300, answer
        return answer

    def declare(self, topic, **policy):
        self.call("PUT", path_of(topic), dict(policy, declared=True))

    def count(self, topic, field="unfinished"):
        return self.call("GET", path_of(topic))[field]


class Shortages:
    def __init__(self, shop):
        self.shop, self.nodes = shop, shop.cluster.nodes

    def nothing(self):
        pass

    def disk(self, part=3 / 4):
        shortages.leave_of_reserve(self.nodes, part)
        await_alarm(self.shop.node, "disk_full")

    def last_floor(self):
        def take_the_rest(node):
            pathlib.Path(data(node, "ballast")).unlink(missing_ok=True)
            shortages.take_all_but(node, 0)
            return gauge(node, "disk_available_bytes") < 4.25 * MIB

        self.disk(1 / 4)
        for node in self.nodes:
            wait_until(lambda n=node: take_the_rest(n), PATIENCE_S,
                       "only the state's headroom is left")

    def memory(self):
        shortages.exhaust_memory(self.nodes)

    def all_backlogs(self):
        node = self.shop.node
        ctl(node, "config", "set", f"max_queue_disk={self.just_too_little()}")

    def queue(self):
        self.shop.declare("out", max_messages=BACKLOG)

    def tenant(self):
        self.shop.call("PUT", "/api/v5/tenants/team", {"max_disk": self.just_too_little()})
        self.shop.declare("out", tenant="team")

    def frozen(self):
        backup = str(pathlib.Path(self.shop.cluster.dir, "backup"))
        ctl(self.shop.node, "backup", backup)
        for node in self.nodes:
            node.kill()
            shutil.rmtree(data(node), ignore_errors=True)  # the mount point stays
        assert offline(self.nodes[0], "restore", backup, "--frozen").returncode == 0
        self.shop.cluster.start()
        self.shop.is_frozen = True
        wait_until(lambda: sum(member["voter"] for member in
                               self.shop.call("GET", "/api/v5/cluster")["members"]) == 3,
                   PATIENCE_S, "all nodes vote")

    def just_too_little(self):
        return gauge(self.shop.node, "backlog_disk_bytes") * 99 // 100


class Commands:
    """Each returns its cell of the table. They run in the table's order."""

    def __init__(self, shop):
        self.shop, self.client = shop, shop.connect()

    def send(self, topic, payload="x", **options):
        return outcome_of(step(self.client, topic, payload, **options).reason)

    def takes_effect(self, topic, count, field="unfinished"):
        wait_until(lambda: self.shop.count(topic, field) == count, PATIENCE_S,
                   f"{field} of {topic} is {count}")
        return "."

    def take_job(self, topic):
        worker = self.shop.connect()
        worker.subscribe("$queue/" + topic, 1)
        return worker, worker.message(ack=False)

    def finish(self, topic, size):
        if self.shop.is_frozen:  # the consumer got its job before the restore
            return self.send("out", bytes(size), job_ack=1)
        worker, job = self.take_job(topic)
        answer = step(worker, "out", bytes(size), job_ack=user_properties(job)["job-id"])
        self.takes_effect(topic, int(answer.reason >= 0x80))
        return outcome_of(answer.reason)

    def publish(self):
        return self.send("out")

    def publish_over_http(self):
        body = {"topic": "out", "payload": "x", "qos": 1}
        status = self.shop.node.api("/api/v5/publish", "POST", body, timeout=PATIENCE_S)[0]
        return {200: ".", 503: "R"}.get(status, status)

    def publish_transient(self):
        return self.send("live")

    def repeat(self):
        return self.send("out", dedup_id="first")

    def retain(self):
        return self.send("new", retain=True)

    def clear_retained(self):
        return self.send("status", "", retain=True)

    def schedule(self):
        return self.send("$delayed/1d;id=new/out")

    def cancel(self):
        return self.send("$delayed/0;id=cancelled/out", "")

    def pay(self):
        return self.send("out", dedup_id="payment", delayed_cancel="paid")

    def smaller_result(self):
        return self.finish("smaller", 2)

    def larger_result(self):
        return self.finish("larger", 2 * len(MESSAGE))

    def huge_result(self):
        return self.finish("huge", 5 * MIB)

    def acknowledge(self):
        worker, job = self.take_job("acknowledged")
        worker.ack(mqtt.PUBACK, job.id)
        return self.takes_effect("acknowledged", 0)

    def reject(self):
        worker, job = self.take_job("rejected")
        worker.send(mqtt.packet(mqtt.PUBACK, 0, job.id.to_bytes(2, "big") + b"\x80"))
        return self.takes_effect("rejected", 1, "dead_letters_stored")

    def replay_letter(self):
        self.shop.call("POST", path_of("rejected") + "/dead_letters/replay", {})
        return self.takes_effect("rejected", 1)

    def will(self):
        before = self.shop.count("out")
        self.shop.connect(will={"topic": "out", "payload": "gone", "qos": 1}).close()
        return self.takes_effect("out", before + 1)

    def fire(self):
        before = self.shop.count("out")
        ctl(self.shop.node, "timeouts", "fire", "due", "--username", "shop")
        wait_until(lambda: self.shop.count("out") > before or alarm(self.shop.node, "delayed_held"),
                   PATIENCE_S, "the time-out fires or is held")
        return "." if self.shop.count("out") > before else "w"

    def connect_clean(self):
        return outcome_of(self.shop.connect().connack.reason)

    def create_session(self):
        return outcome_of(self.shop.connect("new", clean=False, expiry=60).connack.reason)

    def resume_session(self):
        self.client = self.shop.connect("device", clean=False, expiry=60)
        return outcome_of(self.client.connack.reason)

    def subscribe(self):
        return outcome_of(self.client.subscribe("commands", 1)[0])

    def end_session(self):
        self.shop.call("DELETE", "/api/v5/clients/device")
        self.client = self.shop.connect()
        return "."

    def configure(self):
        self.shop.declare("another")
        return self.takes_effect("another", 0)

    def purge(self):
        self.send("$delayed/0;id=due/out", "")
        ctl(self.shop.node, "groups", "purge", "$queue/out", "--yes")
        return self.takes_effect("out", 0)


@deep_only
class TableTest(unittest.TestCase):
    def check(self, column, stops_node):
        expected = {name: cells[column] for name, *cells in ROWS if cells[column] != "-"}
        with cluster_on_disks(3, 256) as c:
            shop = Shop(c)
            getattr(Shortages(shop), COLUMNS[column])()
            if stops_node:
                next(node for node in c.followers() if node is not shop.node).terminate()
            commands = Commands(shop)
            found = {name: getattr(commands, name)() for name in expected}
        self.assertEqual({name: cell for name, cell in found.items() if cell != expected[name]}, {})

    def check_all(self, stops_node):
        for column, name in enumerate(COLUMNS):
            with self.subTest(name):
                self.check(column, stops_node)

    def test_with_all_nodes(self):
        self.check_all(False)

    def test_with_one_node_down(self):
        self.check_all(True)


if __name__ == "__main__":
    unittest.main()
