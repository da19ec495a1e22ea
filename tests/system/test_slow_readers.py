"""A slow subscriber delays other subscribers by less than a second.

The measured delay includes the time that the clients and the node wait for a CPU, so ctest runs
this file alone."""
import select
import struct
import threading
import time
import unittest

from test_clean_sessions import Base, publishes, receive


class SlowReaders(Base):
    def worst_delay(self, qos, topics):
        """Publishes 2,000 messages a second, and returns how late the healthy
        subscriber got any, measured from when it was to be sent."""
        slow = self.subscriber(topics[0], qos)
        healthy = self.subscriber(topics[-1], qos)
        publisher = self.client()
        done = threading.Event()
        rounds = 150

        def read_slowly():
            while not done.wait(0.005):
                slow.message(0.01)

        def publish():
            start = time.monotonic()
            for i in range(rounds):
                due = start + i * 0.02
                time.sleep(max(0, due - time.monotonic()))
                payload = struct.pack("d", due).ljust(4000)
                publisher.send(publishes(
                    publisher, [(t, payload) for t in topics] * 40, qos))
                while select.select([publisher.sock], [], [], 0)[0]:
                    assert publisher.sock.recv(65536)

        threads = [threading.Thread(target=f) for f in (read_slowly, publish)]
        for thread in threads:
            thread.start()
        try:
            return max(
                -struct.unpack_from("d", receive(healthy, 40)[0].payload)[0] +
                time.monotonic() for _ in range(rounds))
        finally:
            done.set()
            for thread in threads:
                thread.join()

    def test_a_slow_reader_delays_no_other_on_its_topic(self):
        self.assertLess(self.worst_delay(0, ["shared"]), 1)

    def test_a_slow_reader_delays_no_other_on_another_topic(self):
        self.assertLess(self.worst_delay(1, ["slow", "other"]), 1)


if __name__ == "__main__":
    unittest.main()
