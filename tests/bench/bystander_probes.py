"""Five clients that have no part in a benchmark's load, and their longest waits.

They run in a process of their own, so that the load's Python code does not delay them."""
import concurrent.futures
import contextlib
import math
import multiprocessing
import time

import system_modules  # noqa: F401
import mqtt

TITLES = ["Job", "Transient message", "Time-out", "SUBSCRIBE", "HTTP call"]
INTERVAL_S = 0.02
DELAY_S = 1  # of a time-out
PATIENCE_S = 20  # an answer that takes longer counts as failed
LAST = b"last"


def connect(node):
    return mqtt.Client(node.mqtt, timeout=PATIENCE_S, keepalive=0)


class Messages:
    """Publishes at QoS 1 on one node, without waiting for the subscriber on another."""

    def __init__(self, nodes, topic, topic_filter, delay_s=0):
        self.publisher, self.subscriber = map(connect, nodes)
        self.subscriber.subscribe(topic_filter, 1)
        self.topic = f"$delayed/{delay_s}/{topic}" if delay_s else topic
        self.delay_s = delay_s

    def send(self, stop):
        count = 0
        while not stop.wait(INTERVAL_S):
            self.publisher.publish(self.topic, str(time.monotonic() + self.delay_s), 1, wait=False)
            count += 1
        self.publisher.publish(self.topic, b"%s%d" % (LAST, count), 1, wait=False)

    def run(self, pool, stop):
        """Returns when each message was due, and when it arrived."""
        pool.submit(self.send, stop)
        arrivals, count = {}, math.inf
        while len(arrivals) < count:
            message = self.subscriber.message()
            assert message is not None, "a message did not arrive"
            if message.payload.startswith(LAST):
                count = int(message.payload.removeprefix(LAST))
            else:
                arrivals.setdefault(float(message.payload), time.monotonic())
        return arrivals


class Calls:
    """Makes one call after the other."""

    def __init__(self, call):
        self.call = call
        call(0)

    def run(self, pool, stop):
        answers = {}
        while not stop.wait(INTERVAL_S):
            began = time.monotonic()
            self.call(len(answers) + 1)
            answers[began] = time.monotonic()
        return answers


def create_probes(near, far):
    subscriber = connect(near)

    def subscribe(number):
        assert subscriber.subscribe(f"bystander/filter/{number}", 1) == [1]

    def read_queue(number):
        path = "/api/v5/shared_groups/%24queue%2Fbystander%2Fjob"
        assert near.api(path, timeout=PATIENCE_S)[0] == 200

    return [Messages((near, far), "bystander/job", "$queue/bystander/job"),
            Messages((near, far), "bystander/transient", "bystander/transient"),
            Messages((near, far), "bystander/due", "$queue/bystander/due", DELAY_S),
            Calls(subscribe), Calls(read_queue)]


def serve(nodes, stop, pipe):
    probes = create_probes(*nodes)
    with concurrent.futures.ThreadPoolExecutor(2 * len(probes)) as pool:
        runs = [pool.submit(probe.run, pool, stop) for probe in probes]
        time.sleep(DELAY_S)
        pipe.send("ready")
        pipe.send([None if run.exception() else run.result() for run in runs])


@contextlib.contextmanager
def probing(near, far):
    """Yields a list that afterwards has, for each title, the longest wait in seconds that
    overlapped the block. None means a refusal, a lost message or a lost connection."""
    context = multiprocessing.get_context("fork")
    stop, (results, pipe) = context.Event(), context.Pipe(duplex=False)
    process = context.Process(target=serve, args=((near, far), stop, pipe))
    process.start()
    pipe.close()
    try:
        results.recv()
        longest, began = [], time.monotonic()
        yield longest
        time.sleep(5 * INTERVAL_S)
        ended = time.monotonic()
        stop.set()
        for times in results.recv():
            longest.append(max((done - due for due, done in (times or {}).items()
                                if done >= began and due <= ended), default=None))
    finally:
        process.kill()
        process.join()
