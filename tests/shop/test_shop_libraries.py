"""The shop on the client libraries, also with one producing and the other consuming."""
import concurrent.futures
import subprocess
import unittest

import system_modules  # noqa: F401
import tier
from shop.test_shop import ORDERS, PAID, UNPAID, Scenarios
from testlib import libraries, shops
from testlib.shop_case import ROOT, ShopCase

NODE, PYTHON = (ROOT / "tests/shop" / name for name in ("library_shop.js", "library_shop.py"))


class LibraryShop(shops.PahoShop):
    def __init__(self, cluster, producer, consumer):
        super().__init__(cluster)
        self.producer, self.consumer = producer, consumer
        self.processes = []

    def __enter__(self):
        self.front = self.start(self.producer, "front")
        self.start_workers()
        return self

    def __exit__(self, *exception):
        self.stop_workers()
        for process in self.processes:
            with process:
                process.kill()

    def start(self, program, role, **options):
        self.processes.append(libraries.start(
            program, role, self.ledger, *libraries.urls(*self.cluster.nodes), **options))
        return self.processes[-1]

    def spawn(self):
        return self.start(self.consumer, "worker", stderr=subprocess.DEVNULL)

    def request(self, *words):
        print(*words, file=self.front.stdin)
        return self.front.stdout.readline().strip()

    def order(self, order, delay_s):
        outcome = self.request("order", order, f"{delay_s}s")
        assert outcome in ("accepted", "duplicate"), outcome

    def pay(self, order):
        outcome = self.request("pay", order, f"payment-{order}")
        assert outcome in ("accepted", "duplicate"), outcome


class LibraryScenarios(Scenarios):
    def kind(self, cluster):
        return LibraryShop(cluster, *self.programs)

    @tier.deep_only
    def test_late_and_second_payers_are_refused(self):
        self.place()
        self.pay()
        self.assert_one_outcome_each()
        for orders, state in (UNPAID, "fired"), (PAID, "settled"):
            self.assertEqual({self.shop.request("pay", order, "cash") for order in orders}, {state})

    @tier.deep_only
    def test_each_node_is_killed_during_the_calls(self):
        def trade(orders):
            self.place(orders)
            self.pay(order for order in orders if order in PAID)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            for number, node in enumerate(self.cluster.nodes):
                trading = pool.submit(trade, ORDERS[number::3])
                node.kill()
                trading.result()
                node.start()
                node.wait_serving()
        self.assert_one_outcome_each()
        self.assertEqual(len(self.shop.processes), 1 + shops.WORKERS, "a worker has exited")


class NodeToPythonTest(LibraryScenarios, ShopCase):
    programs = NODE, PYTHON


@tier.deep_only
class PythonToNodeTest(LibraryScenarios, ShopCase):
    programs = PYTHON, NODE


@tier.deep_only
class NodeTest(LibraryScenarios, ShopCase):
    programs = NODE, NODE


@tier.deep_only
class PythonTest(LibraryScenarios, ShopCase):
    programs = PYTHON, PYTHON


if __name__ == "__main__":
    unittest.main()
