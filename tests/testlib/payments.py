"""Shops that pay, cancel and schedule again, through any node, and keep asking about old orders.

    with Payments(cluster.nodes) as payments:
        ...  # faults
    payments.check(node)

The answers about each order must have one linearization: the order is pending, and then has one
outcome for good. A paid order names one payment.
"""
import collections
import http.client
import itertools
import random
import threading
import time

from harness import wait_until

NAMES = "/api/v5/mqtt/delayed/names/"
QUEUES = {"closed": "$queue/orders/close", "paid": "$queue/orders/paid"}
PATIENCE_S = 60
SHOPS = 4
REQUESTS = ("a", "b", "once", "GET", "DELETE")  # the first two are payments
ENDS = ("fired", "settled", "cancelled")


def call(node, path, method="GET", body=None):
    """The status is None if the outcome is unknown."""
    try:
        status, answer = node.api(path, method, body, timeout=5)
    except (OSError, http.client.HTTPException):
        return None, {}
    return (None, {}) if status in (503, 504) else (status, answer or {})


def schedule(node, name, delay_s):
    return call(node, NAMES + name, "PUT",
                {"topic": "orders/close", "payload": name, "delay_s": delay_s, "once": True})


def pay(node, name, payment):
    return call(node, "/api/v5/publish", "POST",
                {"topic": "orders/paid", "payload": name, "qos": 1, "delayed_cancel": name,
                 "dedup_id": f"{name}-{payment}"})


def queue_path(queue):
    return "/api/v5/shared_groups/" + queue.replace("/", "%2F")


class Payments:
    def __init__(self, nodes):
        self.nodes = nodes
        self.orders = []  # those whose schedule was acknowledged
        self.outcomes = collections.defaultdict(set)
        self.payments = collections.defaultdict(set)
        self.stored = []  # the orders that had ended before the last checkpoint
        self.late_answers = 0  # about those
        self.faults = []
        self.numbers = itertools.count()
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(seed,)) for seed in range(SHOPS)]

    def __enter__(self):
        for queue in QUEUES.values():
            assert self.nodes[0].api(queue_path(queue), "PUT", {"declared": True})[0] < 300
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def await_late_answers(self, count=300):
        """Waits until the nodes have had to read so many answers from their checkpoints."""
        wait_until(lambda: len(self.outcomes) > 100 or self.faults, PATIENCE_S, "orders end")
        ended = list(self.outcomes)
        for node in self.nodes:
            if node.alive():
                node.wait_for_checkpoint()
        self.stored = ended
        wanted = self.late_answers + count
        wait_until(lambda: self.late_answers >= wanted or self.faults, PATIENCE_S, "late answers")

    def run(self, seed):
        draw = random.Random(seed)
        while not self.stopping.wait(0.005):
            names = draw.choice((self.stored, self.stored, self.orders, self.orders[-10:], []))
            if names:
                is_answered = self.ask(draw.choice(self.nodes), draw.choice(names),
                                       draw.choice(REQUESTS))
                self.late_answers += is_answered and names is self.stored
                continue
            name = f"order-{next(self.numbers)}"
            deadline = time.monotonic() + PATIENCE_S
            while (status := schedule(draw.choice(self.nodes), name, 1)[0]) is None:
                if time.monotonic() > deadline:
                    break
                time.sleep(0.05)
            if status == 200:
                self.orders.append(name)
            else:
                self.faults.append(f"{name} cannot be scheduled: {status}")

    def ask(self, node, name, request):
        had_ended = name in self.outcomes
        if request == "once":
            status, answer = schedule(node, name, 1)
            state = answer.get("schedule_state", "scheduled")
        elif request in ("GET", "DELETE"):
            status, answer = call(node, NAMES + name, request)
            state = {200: "scheduled", 204: "cancelled"}.get(status) or answer.get("timeout_state")
        else:
            status, answer = pay(node, name, request)
            state = "settled" if status == 200 else answer.get("timeout_state")
        if status is None:
            return False
        if status == 200 and request in ("a", "b"):
            self.payments[name].add(request)
        if state in ENDS:
            self.outcomes[name].add(state)
        elif state != "scheduled" or had_ended:
            self.faults.append(f"node {node.number} answers {request} of {name} with {status} "
                               f"{answer}, after {self.outcomes.get(name)}")
        return True

    def check(self, node):
        """Asks about every order again, and counts the jobs. Call it after the shops' end."""
        wait_until(lambda: call(node, "/api/v5/mqtt/delayed")[1].get("count") == 0, PATIENCE_S,
                   "no time-out is pending")
        for name in self.orders:
            self.outcomes[name].add(node.api(NAMES + name)[1].get("timeout_state"))
            if len(self.outcomes[name]) != 1 or len(self.payments[name]) > 1:
                self.faults.append(f"{name}: {self.outcomes[name]}, {self.payments[name]}")
        assert not self.faults, "\n".join(self.faults[:10])
        counts = collections.Counter(state for name in self.orders for state in self.outcomes[name])
        assert set(counts) == set(ENDS), counts
        jobs = {kind: node.api(queue_path(queue))[1]["unfinished"]
                for kind, queue in QUEUES.items()}
        assert jobs == {"closed": counts["fired"], "paid": counts["settled"]}, (jobs, counts)
