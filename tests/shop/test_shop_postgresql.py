"""The two recipes of docs/guides/orders-in-postgresql.md."""
import os
import re
import subprocess
import sys
import unittest
import unittest.mock
import urllib.parse

import psycopg

import system_modules  # noqa: F401
import harness
import tier
from testlib import postgres
from testlib.shop_case import PATIENCE_S, ROOT, ShopCase, call

sys.path.insert(0, str(ROOT / "deploy/examples"))
sys.dont_write_bytecode = True  # the package installs that folder
import orders_postgresql as recipe  # noqa: E402

SET_UP, PLACE, RELAY = re.findall(r"```bash\n(.*?)```",
                                  (ROOT / "docs/guides/orders-in-postgresql.md").read_text(), re.S)


@tier.deep_only
class RecipeTest(ShopCase):
    def setUp(self):
        super().setUp()
        self.server = self.enterContext(postgres.Postgres())
        password = urllib.parse.quote(postgres.PASSWORD, safe="")
        url = f"postgresql://sink:{password}@127.0.0.1:{self.server.port}/sink"
        self.enterContext(unittest.mock.patch.dict(
            os.environ, DATABASE_URL=url, AVOCET_URL=f"http://127.0.0.1:{self.node.http}",
            AVOCET_ADMIN_PASSWORD=harness.PASSWORD,
            PATH=os.path.dirname(os.path.abspath(harness.AVOCETD)) + ":" + os.environ["PATH"]))
        os.environ["AVOCET_KEY"] = self.shell(SET_UP + 'echo "$AVOCET_KEY"')
        self.db = self.enterContext(psycopg.connect(url, autocommit=True))

    def shell(self, script):
        """Returns the last line of the output."""
        return subprocess.check_output(["bash", "-ec", script], cwd=ROOT, text=True,
                                       timeout=PATIENCE_S).rstrip().rpartition("\n")[2]

    def states(self):
        return dict(self.db.execute("SELECT id, state FROM orders"))

    def wait_for_time_outs(self, left):
        self.wait_until(lambda: len(self.pending()) == left and
                        call(self.node, "GET", "sinks/close-orders")["status"]["backlog"] == 0,
                        "the time-outs reach the database")

    def test_schedule_before_the_commit(self):
        self.assertEqual(self.shell(PLACE), "paid")
        with self.db.transaction():
            recipe.place(self.db, 1, 1)
            self.assertEqual(recipe.pay(self.db, 1, "a"), "paid")
        with self.db.transaction(force_rollback=True):
            recipe.place(self.db, 2, 1)
        with self.db.transaction():
            recipe.place(self.db, 3, 1)
            self.wait_until(lambda: self.server.sql("SELECT 1 FROM pg_locks WHERE NOT granted"),
                            "the time-out arrives before the commit")
        self.wait_for_time_outs(left=1)
        self.assertEqual(self.states(), {42: "paid", 1: "paid", 3: "closed"})
        self.assertEqual([recipe.pay(self.db, *payment)
                          for payment in ((1, "a"), (1, "b"), (2, "c"), (3, "d"))],
                         ["paid", "refund", "unknown", "refund"])

        recipe.place(self.db, 2, 1)
        self.wait_for_time_outs(left=1)
        self.assertEqual(self.states()[2], "closed")
        self.node.kill()
        self.assertRaises(OSError, recipe.place, self.db, 4, 1)
        self.assertNotIn(4, self.states())

    def test_the_outbox_closes_an_order_that_was_rolled_back_before(self):
        with self.db.transaction(force_rollback=True):
            recipe.place(self.db, 1, 0)
        self.wait_for_time_outs(left=0)
        recipe.enqueue(self.db, 1, 0)
        recipe.relay_batch(self.db)
        self.wait_for_time_outs(left=0)
        self.assertEqual(self.states(), {1: "closed"})

    def test_an_outbox_relay(self):
        enqueue, relay = RELAY.splitlines()
        self.shell(enqueue)
        self.assertRaises(ValueError, recipe.enqueue, self.db, 44, 1_800_000_000)
        orders = range(100, 250)
        for order in orders:
            recipe.enqueue(self.db, order, 1)
            if order % 2:
                self.assertEqual(recipe.pay(self.db, order, "a"), "paid")
        with self.db.transaction(force_rollback=True):  # a relay that dies before its commit
            self.assertEqual(recipe.relay_batch(self.db), 100)
        self.wait_for_time_outs(left=1)

        self.node.kill()
        for _ in range(2):
            process = self.enterContext(
                subprocess.Popen(relay.split(), cwd=ROOT, stderr=subprocess.PIPE, text=True))
            self.addCleanup(process.kill)
            self.assertIn("will be repeated", process.stderr.readline())
        self.node.start()
        self.node.wait_serving()
        self.wait_until(lambda: not self.db.execute("TABLE outbox").fetchone(), "an empty outbox")
        self.wait_for_time_outs(left=1)
        self.assertEqual(self.states(), {43: "open"} | {
            order: "paid" if order % 2 else "closed" for order in orders})
        fired = call(self.node, "GET", "history?outcome=fired&limit=1000")["data"]
        self.assertEqual(len(fired), len(orders))


if __name__ == "__main__":
    unittest.main()
