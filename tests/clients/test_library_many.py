"""enqueueMany and scheduleMany. The driver returns their results as [result, count in a row]."""
import time
import unittest

import system_modules  # noqa: F401
import tier
from testlib.library_case import ASYNCIO, NODE, PYTHON, LibraryCase, wait_until


class Many:
    def test_each_item_has_its_result_and_waits_for_room(self):
        self.group(declared=True)
        client = self.connect(max_pending_bytes=20_000)
        calls = [client.send("enqueue_many", self.topic, 300, refused=200),
                 client.send("schedule_many", self.topic + "x", 300)]
        self.assertEqual(client.call("enqueue", self.topic, []), "accepted")
        self.assertEqual([client.expect(id=call)["value"] for call in calls], [
            [["accepted", 200], ["NoGroupError", 1], ["accepted", 99]], [["accepted", 300]]])
        self.assertRegex(client.errors(), "1 of 300 items of .* failed; the first: no group")
        self.assertEqual(client.call("enqueue_many", self.topic, 300),
                         [["duplicate", 200], ["accepted", 1], ["duplicate", 99]])
        self.assertEqual(client.call("enqueue_many", self.topic, 2, size=18_000),
                         [["duplicate", 2]])
        self.assertEqual(client.call("enqueue_many", self.topic, 2, size=20_000),
                         [["UnavailableError", 2]])
        self.assertEqual(client.call("cancel", self.topic + "x-299", self.topic + "x"), "cancelled")
        self.assertEqual(self.group()["depth"], 301)

    @tier.deep_only
    def test_items_are_read_as_there_is_room_and_outlast_a_reconnect(self):
        self.group(declared=True)
        client = self.connect(proxy := self.proxy())
        proxy.muted = True
        call = client.send("enqueue_many", self.topic, 70_000)
        self.wait_for_group(depth=100)
        time.sleep(1)
        self.assertLess(client.call("client_status")["pending"], 2100)
        self.assertEqual(client.seen(read=10_000), [])
        proxy.cut()
        # Neither another call for many nor a single one waits for its end.
        self.assertEqual(client.call("schedule_many", self.topic + "x", 10), [["accepted", 10]])
        self.assertEqual(client.seen(read=60_000), [])
        runs = client.expect(id=call)["value"]
        self.assertEqual(runs, [["duplicate", 100], ["accepted", 69_900]])
        self.assertEqual(self.group()["depth"], 70_000)

    @tier.deep_only
    def test_an_outage_takes_one_time_out_and_not_one_for_each_window(self):
        self.group(declared=True)
        client, proxy = self.connect(), self.proxy()  # a JVM needs longer for its first connection
        client.call("close")
        client.call("connect", f"mqtt://127.0.0.1:{proxy.mqtt}", timeout="3s")
        proxy.muted = True
        self.assertEqual(client.call("enqueue_many", self.topic, 200_000),
                         [["UnknownOutcomeError", 100], ["UnavailableError", 199_900]])
        self.assertEqual(self.group()["depth"], 100)

    @tier.deep_only
    def test_items_do_not_time_out_behind_each_other_on_a_slow_link(self):
        self.group(declared=True)
        client = self.connect(self.proxy(bytes_per_s=200_000), timeout="5s")
        self.assertEqual(client.call("enqueue_many", self.topic, 80, size=20_000),
                         [["accepted", 80]])

    @tier.deep_only
    def test_close_finishes_the_items_that_were_read(self):
        self.group(declared=True)
        client = self.connect()
        call = client.send("enqueue_many", self.topic, 300_000)
        wait_until(lambda: self.group()["depth"], "it has begun")
        client.call("close")
        (_, accepted), refused = client.expect(id=call)["value"]
        self.assertEqual(refused, ["UnavailableError", 300_000 - accepted])
        self.assertEqual(self.group()["depth"], accepted)


class NodeTest(Many, LibraryCase):
    library = NODE


class PythonTest(Many, LibraryCase):
    library = PYTHON


@tier.deep_only
class AsyncioTest(Many, LibraryCase):
    library = ASYNCIO


if __name__ == "__main__":
    unittest.main()
