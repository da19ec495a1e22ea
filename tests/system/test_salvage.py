"""avocetctl salvage: damage to a single node's data costs only the damaged
messages, and the report names their queues."""
import pathlib
import shutil
import unittest
import urllib.parse

import mqtt
from consumers import publish_all
from harness import Cluster, wait_until
from test_recovery import BLOCK, drain, numbered, offline, publish, session, subscribe
from tier import deep_only

ONE_BIT, ONE_BYTE = 0x04, 0xFF
STATE, LOG, JOURNAL = "state/data.mdb", "log/data.mdb", "log/journal"
SMALL_HEADS = ["max_queue_head_messages 8"]


def path(node, name):
    return pathlib.Path(node.dir, "data", name)


def damage(node, name, text, mask, offset=0):
    """Changes a byte of every copy of `text` in the file; free pages have old ones."""
    data = bytearray(path(node, name).read_bytes())
    at = data.find(text)
    assert at >= 0, text
    while at >= 0:
        data[at + offset] ^= mask
        at = data.find(text, at + len(text))
    path(node, name).write_bytes(data)


def send(node, topic, payloads):
    publish_all(node.mqtt, "publisher", topic, payloads, window=20)


def without(payloads, *lost):
    return [payload for payload in payloads if payload not in lost]


class SalvageCase(unittest.TestCase):
    def start(self, options=()):
        node = self.enterContext(Cluster(1, options=options)).nodes[0]
        wait_until(lambda: node.api("/api/v5/cluster")[1]["level"] >= 3, 20, "level 3")
        return node

    def refuses_to_start(self, node):
        node.start()
        self.assertNotEqual(node.wait_ended(20), 0)
        self.assertIn("avocetctl salvage", node.tail())

    def salvage(self, node):
        """Starts the node on the salvaged data, and returns the report."""
        files = [path(node, name) for name in (STATE, LOG, JOURNAL, JOURNAL + "2")
                 if path(node, name).exists()]
        original = [file.read_bytes() for file in files]
        target = pathlib.Path(node.dir, "salvaged")
        report = offline(node, "salvage", target)
        self.assertTrue(original == [file.read_bytes() for file in files])
        self.assertIn("already holds", offline(node, "salvage", target, code=1))
        shutil.rmtree(path(node, ""))
        target.rename(path(node, ""))
        node.start()
        node.wait_serving()
        return report

    def assert_losses(self, report, *losses):
        self.assertCountEqual([line[len("lost: "):] for line in report.splitlines()
                               if line.startswith("lost: ")], losses, report)
        self.assertEqual("no loss" in report, not losses)

    def assert_no_backlog(self, node):
        """The recomputed counters return to 0."""
        def is_empty():
            text = node.api("/api/v5/prometheus/stats")[1]
            return "\navocet_backlog_disk_bytes 0\n" in text
        wait_until(is_empty, 20, "the backlogs are empty")


class StateTest(SalvageCase):
    def check_every_place(self, mask):
        node = self.start(SMALL_HEADS)
        queues = {name: numbered(name.encode(), 40) for name in ("head", "lane", "whole", "jobs")}
        queues["wide"] = [text.ljust(600) for text in numbered(b"wide", 40)]
        for name in ("head", "lane", "whole"):
            subscribe(node, name, name)
        for name in ("wide1", "wide2", "wide3"):
            subscribe(node, name, "wide")
        subscribe(node, "worker", "$share/g/jobs")
        for topic, payloads in queues.items():
            send(node, topic, payloads)
        client = mqtt.Client(node.mqtt, "publisher")
        for n in range(3):
            client.publish(f"kept/{n}", b"retained-%d-payload" % n, 1, retain=True)
            client.publish(f"$delayed/3600/later/{n}", b"delayed-%d-payload" % n, 1)
        client.publish("tiny/value", b"7", 1, retain=True)
        self.assertEqual(node.terminate(), 0)
        lost = [queues["head"][3], queues["lane"][20], queues["lane"][39], queues["jobs"][2],
                queues["jobs"][30], queues["wide"][25]]
        for text in lost + [b"retained-1-payload", b"delayed-1-payload"]:
            damage(node, STATE, text, mask)
        damage(node, STATE, b"tiny/value\0\x017", mask, offset=12)
        self.refuses_to_start(node)

        self.assert_losses(
            self.salvage(node), "1 message of session head", "2 messages of session lane",
            "2 messages of group $share/g/jobs", "1 message retained on topic kept/1",
            "1 message retained on topic tiny/value", "1 message delayed for topic later/1",
            *(f"1 message of session wide{n}" for n in (1, 2, 3)))
        publish(node, "wide", [b"end"])
        for name in ("wide1", "wide2", "wide3"):
            client = session(node, name)
            self.assertEqual(list(iter(lambda c=client: c.message().payload, b"end")),
                             without(queues["wide"], *lost))
        for name, topic in (("head",) * 2, ("lane",) * 2, ("whole",) * 2, ("worker", "jobs")):
            self.assertEqual(drain(node, name, topic), without(queues[topic], *lost))
        retained = node.api("/api/v5/mqtt/retainer/messages")[1]["data"]
        self.assertCountEqual([m["topic"] for m in retained], ["kept/0", "kept/2"])
        delayed = node.api("/api/v5/mqtt/delayed/messages")[1]["data"]
        self.assertCountEqual([m["topic"] for m in delayed], ["later/0", "later/2"])
        self.assert_no_backlog(node)

    def test_a_flipped_bit_costs_one_message_wherever_it_is(self):
        self.check_every_place(ONE_BIT)

    @deep_only
    def test_a_changed_byte_costs_one_message_wherever_it_is(self):
        self.check_every_place(ONE_BYTE)

    @deep_only
    def test_a_will_and_a_dead_letter(self):
        node = self.start()
        client = mqtt.Client(node.mqtt, "sensor", version=5, clean=False, expiry=3600,
                             will={"topic": "gone", "payload": "will-payload", "delay": 3600})
        client.close()
        node.wait_offline("sensor", 20)
        worker = session(node, "worker")
        worker.subscribe("$share/g/jobs", 1)
        jobs = numbered(b"job", 3)
        publish(node, "jobs", jobs)
        for _ in jobs:
            packet_id = worker.message(ack=False).id.to_bytes(2, "big")
            worker.send(mqtt.packet(mqtt.PUBACK, 0, packet_id + b"\x80"))
        letters = "/api/v5/shared_groups/%s/dead_letters" % urllib.parse.quote("$share/g/jobs", "")
        wait_until(lambda: len(node.api(letters)[1]["data"]) == 3, 20, "three dead letters")
        self.assertEqual(node.terminate(), 0)
        for text in (b"will-payload", jobs[0]):
            damage(node, STATE, text, ONE_BIT)
        self.assert_losses(self.salvage(node), "1 message as the will of client sensor",
                           "1 message of the dead letters of $share/g/jobs")
        worker = session(node, "worker")
        self.assertLess(node.api(letters + "/replay", "POST", {})[0], 300)
        self.assertEqual([worker.message().payload for _ in jobs[1:]], jobs[1:])
        self.assert_no_backlog(node)

    @deep_only
    def test_a_page_of_write_buffers_costs_at_most_its_own_queue(self):
        node = self.start(["max_queue_head_messages 1", "max_queue_disk 4MiB"])
        queues = {f"q{n}": numbered(b"q%d" % n, 3) for n in range(4)}
        for name, payloads in queues.items():
            subscribe(node, name, name)
            send(node, name, payloads)
        self.assertEqual(node.terminate(), 0)
        damage(node, STATE, queues["q2"][1], ONE_BYTE)
        self.refuses_to_start(node)
        self.assert_losses(self.salvage(node), "2 messages of session q2")
        del queues["q2"][1:]
        for name, payloads in queues.items():
            self.assertEqual(drain(node, name, name), payloads)
        self.assert_no_backlog(node)

    @deep_only
    def test_a_session_survives_a_flipped_bit_and_its_messages_survive_more(self):
        node = self.start()
        subscribe(node, "an-unusual-name", "t")
        publish(node, "t", [b"kept"])
        self.assertIn("stop", offline(node, "salvage", f"{node.dir}/busy", code=1))
        self.assertEqual(node.terminate(), 0)
        damage(node, STATE, b"unusual-name", ONE_BYTE, offset=-1)
        self.assertIn("moved: 1 message of a lost session",
                      offline(node, "salvage", f"{node.dir}/moved", code=0))
        damage(node, STATE, b"unusual-name", ONE_BYTE ^ ONE_BIT, offset=-1)
        report = self.salvage(node)
        self.assert_losses(report)
        self.assertIn("repaired", report)
        self.assertEqual(drain(node, "an-unusual-name", "t"), [b"kept"])


class FileTest(SalvageCase):
    """Whole pages and files are lost, as after a power cut or a file system repair."""

    def crash(self):
        """Returns a killed node and its messages. Only the first 50 are in the checkpoint."""
        node = self.start()
        subscribe(node, "meter", "t")
        sent = [text.ljust(200) for text in numbered(b"m", 60)]
        send(node, "t", sent[:50])
        self.assertEqual(node.terminate(), 0)
        checkpoint = path(node, STATE).read_bytes()
        node.start()
        node.wait_serving()
        send(node, "t", sent[50:])
        node.kill()
        path(node, STATE).write_bytes(checkpoint)
        return node, sent

    def needs_a_backup(self, node):
        report = offline(node, "salvage", f"{node.dir}/salvaged", code=1)
        self.assertRegex(report.splitlines()[-1], "cannot salvage: .*restore a backup")

    def test_emptied_files_are_not_a_new_node(self):
        node, _ = self.crash()
        for name in (STATE, LOG):
            path(node, name).write_bytes(b"")
        self.refuses_to_start(node)
        self.needs_a_backup(node)
        self.refuses_to_start(node)

    def test_a_lost_checkpoint_needs_a_backup(self):
        node, _ = self.crash()
        path(node, STATE).write_bytes(b"")
        self.needs_a_backup(node)

    def test_a_zeroed_page_of_the_state_costs_its_messages(self):
        node, sent = self.crash()
        data = bytearray(path(node, STATE).read_bytes())
        for at in range(0, len(data), BLOCK):
            if sent[30] in data[at:at + BLOCK]:
                data[at:at + BLOCK] = bytes(BLOCK)
        path(node, STATE).write_bytes(data)
        lost = [text for text in sent[:50] if text not in data]
        self.assert_losses(self.salvage(node), f"{len(lost)} messages of session meter")
        self.assertEqual(drain(node, "meter", "t"), [text for text in sent if text not in lost])

    def test_the_journal_is_read_without_the_rest_of_the_log(self):
        node, sent = self.crash()
        path(node, LOG).write_bytes(bytes(path(node, LOG).stat().st_size))
        self.assertIn("lost: the log after", self.salvage(node))
        self.assertEqual(drain(node, "meter", "t"), sent)

    def test_a_wrong_target_is_named(self):
        node = self.start()
        self.assertEqual(node.terminate(), 0)
        for name in ("state", "log/"):
            self.assertIn("part of the damaged data",
                          offline(node, "salvage", path(node, name), code=1))
        self.assertIn("No such file", offline(node, "salvage", f"{node.dir}/no/copy", code=1))


class LogTest(SalvageCase):
    """The node is killed, so that its latest changes are only in the log."""

    def consume(self, node, count):
        client = session(node, "meter")
        for _ in range(count):
            client.message()
        client.send(mqtt.packet(mqtt.DISCONNECT, 0, b""))
        node.wait_offline("meter", 20)

    def test_the_log_is_replayed_exactly_on_a_damaged_checkpoint(self):
        node = self.start(SMALL_HEADS)
        subscribe(node, "meter", "t")
        subscribe(node, "late", "later")
        sent = numbered(b"m", 300)
        send(node, "t", sent[:280])
        publish(node, "$delayed/3600;id=a/later", [b"delayed-payload"])
        self.assertEqual(node.terminate(), 0)
        checkpoint = path(node, STATE).read_bytes()
        node.start()
        node.wait_serving()
        self.consume(node, 10)
        delayed = node.api("/api/v5/mqtt/delayed/messages")[1]["data"][0]
        move = "/api/v5/mqtt/delayed/messages/%s/%s" % (delayed["node"], delayed["msgid"])
        self.assertLess(node.api(move, "PUT", {"delayed_remaining": 1})[0], 300)
        wait_until(lambda: node.api("/api/v5/clients/late")[1]["mqueue_len"], 20, "it is due")
        send(node, "t", sent[280:])
        node.kill()
        path(node, STATE).write_bytes(checkpoint)
        for text in (sent[2], sent[279], b"delayed-payload"):
            damage(node, STATE, text, ONE_BIT)
        report = self.salvage(node)
        self.assertIn("lost: 1 message of session late", report)
        self.assertNotIn("again", report)
        # A REFILL in the log may hold an intact copy.
        lost = [sent[279]] if "of session meter" in report else []
        self.assertEqual(drain(node, "meter", "t"), without(sent[10:], *lost))
        self.assertEqual(drain(node, "late", "later"), [])

    def test_flipped_bits_in_the_log_lose_nothing(self):
        node = self.start()
        subscribe(node, "meter", "t")
        sent = [b"large-payload".ljust(100_000)] + numbered(b"m", 20)
        publish(node, "t", sent)
        node.kill()
        damage(node, LOG, b"large-payload", ONE_BIT)
        damage(node, JOURNAL, sent[-1], ONE_BIT)
        self.refuses_to_start(node)
        report = self.salvage(node)
        self.assert_losses(report)
        self.assertIn("2 log write(s)", report)
        self.assertEqual(drain(node, "meter", "t"), sent)

    def test_acknowledgements_after_a_lost_write_remove_no_other_message(self):
        node = self.start()
        subscribe(node, "meter", "t")
        before = path(node, JOURNAL).read_bytes()
        sent = numbered(b"m", 50)
        publish(node, "t", sent)
        self.consume(node, 20)
        publish(node, "t", [b"last-payload"])
        node.kill()
        after = path(node, JOURNAL).read_bytes()
        at = after.index(sent[10]) // BLOCK * BLOCK
        path(node, JOURNAL).write_bytes(after[:at] + before[at:at + BLOCK] + after[at + BLOCK:])
        damage(node, JOURNAL, b"last-payload", ONE_BYTE)
        self.refuses_to_start(node)
        report = self.salvage(node)
        for text in ("lost: 1 log entry", "receive messages again"):
            self.assertIn(text, report)
        self.assertRegex(report, "lost: (2 log entries|the log after)")
        self.assertEqual(drain(node, "meter", "t"), without(sent, sent[10]))

    @deep_only
    def test_a_missing_log_is_reported(self):
        node = self.start()
        subscribe(node, "meter", "t")
        publish(node, "t", [b"kept"])
        self.assertEqual(node.terminate(), 0)
        shutil.rmtree(path(node, "log"))
        node.start()  # creates an empty log
        self.assertNotEqual(node.wait_ended(20), 0)
        self.assertIn("lost: the log after", self.salvage(node))
        self.assertEqual(drain(node, "meter", "t"), [b"kept"])


if __name__ == "__main__":
    unittest.main()
