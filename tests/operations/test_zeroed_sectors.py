"""A zeroed sector of a single node's files costs only the jobs in it."""
import collections
import random
import re
import shutil
import struct
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from ctl import ctl
from harness import Cluster, wait_until
from test_storage import offline
from testlib.incident import QUEUE, consume, declare, jobs, submit, volume, worker

PAGE, SECTOR = 4096, 512
JOBS_IN_SECTOR = 20
BRANCH = 1


def main_page(file):
    """The offset of the page that lists LMDB's databases."""
    roots = [struct.unpack_from("QQQ", file, at + 128) for at in (0, PAGE)]
    return max(roots, key=lambda root: root[2])[0] * PAGE


def root_page(file, database):
    record = file.rindex(database, main_page(file), main_page(file) + PAGE) + len(database)
    return struct.unpack_from("Q", file, record + 40)[0] * PAGE


def first_leaf(file, page):
    flags, _, _, node = struct.unpack_from("HHHH", file, page + 10)
    if flags != BRANCH:
        return page
    return first_leaf(file, struct.unpack_from("I", file, page + node)[0] * PAGE)


class SectorTest(unittest.TestCase):
    def prepare(self, store, sent, **options):
        """Returns the file that holds the jobs."""
        self.cluster = self.enterContext(Cluster(1, options=["max_queue_head_messages 1000"]))
        self.node, self.store, self.sent = self.cluster.nodes[0], store, sent
        declare(self.node)
        submit(self.node, sent, **options)
        busy = worker(self.node)
        self.assertIsNotNone(busy.receive(20))  # some jobs are in flight
        if store == "state":
            self.node.terminate()
        else:
            self.node.kill()
        busy.close()
        volume(self.node).rename(volume(self.node, "original"))
        return volume(self.node, f"original/{store}/data.mdb").read_bytes()

    def start_salvaged(self, offset):
        """Returns the report."""
        node = self.node
        shutil.copytree(volume(node, "original"), volume(node),
                        ignore=shutil.ignore_patterns("ballast"))
        with open(volume(node, f"data/{self.store}/data.mdb"), "r+b") as file:
            file.seek(offset // SECTOR * SECTOR)
            file.write(bytes(SECTOR))
        done = offline(node, "salvage", volume(node, "saved"))
        self.assertEqual(done.returncode, 0, (offset, done))
        shutil.rmtree(volume(node))
        volume(node, "saved").rename(volume(node))
        self.cluster.start()
        return done.stdout

    def salvage(self, offset):
        """Returns the report, and the number of lost jobs."""
        node = self.node
        report = self.start_salvaged(offset)
        got = set(consume(node))
        node.kill()
        shutil.rmtree(volume(node))
        self.assertLessEqual(got, set(self.sent))
        return report, len(self.sent) - len(got)

    def assert_costs(self, offset, most):
        report, lost = self.salvage(offset)
        reported = sum(map(int, re.findall(r"lost: (\d+) message", report)))
        self.assertTrue(lost <= reported <= most, (offset, lost, report))

    def test_in_the_state(self):
        file = self.prepare("state", jobs("job", 1000, 100))
        job = file.rindex(self.sent[500])
        self.assert_costs(job, JOBS_IN_SECTOR)
        self.assert_costs(job // PAGE * PAGE, JOBS_IN_SECTOR)
        self.assert_costs(main_page(file), 0)
        self.assert_costs(root_page(file, b"meta") + PAGE - 1, 0)  # the checkpoint's position

    @tier.deep_only
    def test_in_each_kind_of_page(self):
        file = self.prepare("state", jobs("job", 3000, 100))
        self.assert_costs(0, 0)
        self.assert_costs(PAGE, 0)
        self.assert_costs(main_page(file) + PAGE - 1, 0)
        self.assert_costs(root_page(file, b"t07"), 0)  # the header of the groups' page
        self.assert_costs(root_page(file, b"format") + PAGE - 1, 0)
        for table in (b"t03", b"t09", b"t13"):  # messages, jobs in memory, and jobs on disk
            root = root_page(file, table)
            self.assert_costs(root, 0)
            self.assert_costs(first_leaf(file, root) + PAGE - 1, JOBS_IN_SECTOR)
        for job in random.Random(tier.SEED).sample(self.sent, 3):
            self.assert_costs(file.rindex(job), JOBS_IN_SECTOR)

    def prepare_queues(self):
        """A group, a session and a stream, with some more messages in the log."""
        self.cluster = self.enterContext(Cluster(1, options=["max_queue_head_messages 40"]))
        node = self.node = self.cluster.nodes[0]
        self.store, self.sent = "state", jobs("job", 100)
        ctl(node, "groups", "set", QUEUE, "declared=true")
        ctl(node, "streams", "create", "all", "jobs")
        ctl(node, "groups", "set", "$share/reader/$stream/all", "declared=true")
        declare(node)
        clients = [worker(node), self.resume("device")]
        clients[1].subscribe("jobs", 1)
        submit(node, self.sent)
        node.terminate()
        for client in clients:
            client.close()
        file = volume(node, "data/state/data.mdb").read_bytes()
        self.cluster.start()
        submit(node, [b"late"])
        node.kill()
        volume(node, "data/state/data.mdb").write_bytes(file)
        volume(node).rename(volume(node, "original"))
        return file

    def resume(self, name):
        return mqtt.Client(self.node.mqtt, name, version=5, clean=False, expiry=3600, timeout=20)

    def assert_messages_survive(self, offset):
        report = self.start_salvaged(offset)
        self.assertNotRegex(report, r"lost: \d+ message|in the state: 0")
        clients = [self.resume(name) for name in
                   ("worker", "device", *re.findall(r"client id (\S+)", report))]
        for group in (QUEUE, *re.findall(r"to the group (\S+)", report)):
            clients.append(self.resume(f"operator{len(clients)}"))
            clients[-1].subscribe(group, 1)
        moved_stream = not re.search(r"all .* 101 ", ctl(self.node, "streams", "list").stdout)
        missing = collections.Counter(self.sent * (3 if moved_stream else 2) + [b"late"])

        def has_all():
            for client in clients:
                while (packet := client.message(0.02)) is not None:
                    missing[packet.payload] -= 1
            return not +missing

        wait_until(has_all, 20, f"all messages arrive: {report}")
        ctl(self.node, "backup", "--force", volume(self.node, "backup"))
        self.node.kill()
        for client in clients:
            client.close()
        shutil.rmtree(volume(self.node))

    def test_in_sessions_groups_and_lanes(self):
        file = self.prepare_queues()
        for table in (b"t01", b"t07", b"t12"):
            self.assert_messages_survive(first_leaf(file, root_page(file, table)) + PAGE - 1)

    @tier.deep_only
    def test_in_the_machine_subscriptions_members_and_settings(self):
        file = self.prepare_queues()
        for table in (b"t00", b"t02", b"t08", b"t11"):
            self.assert_messages_survive(first_leaf(file, root_page(file, table)) + PAGE - 1)
        self.assert_messages_survive(file.index(b"\nstream/all", root_page(file, b"t11")))

    @tier.deep_only
    def test_in_the_log(self):
        # Even with a whole batch in each entry, the entries need more than one leaf.
        file = self.prepare("log", jobs("job", 3000, 2500), batch_size=10)
        root = root_page(file, b"entries")
        self.assertNotEqual(first_leaf(file, root), root, "the root must hold no entries")
        self.assert_costs(root, 0)
        self.assert_costs(main_page(file), 0)
        report, lost = self.salvage(file.rindex(self.sent[100]))
        self.assertLessEqual(lost, 10)  # one log entry
        self.assertTrue(lost == 0 or "1 log entry" in report, report)


if __name__ == "__main__":
    unittest.main()
