"""Concurrent jobs in the app contexts of Flask and Quart."""
import asyncio
import contextlib
import io
import threading
import time
import unittest

import flask
import quart
from flask import g
from flask_sqlalchemy import SQLAlchemy
from sqlalchemy.orm import selectinload

from concurrent_jobs import FOLDER, PATIENCE_S, AsyncCase, BlockingCase

db = SQLAlchemy()


class Order(db.Model):
    id = db.Column(db.Integer, primary_key=True)
    lines = db.relationship("Line")


class Line(db.Model):
    id = db.Column(db.Integer, primary_key=True)
    order_id = db.Column(db.ForeignKey(Order.id))


class FlaskTest(BlockingCase):
    def setUp(self):
        super().setUp()
        self.app = flask.Flask(__name__)
        self.app.config["SQLALCHEMY_DATABASE_URI"] = (
            f"sqlite:///{FOLDER.name}/{self.topic}?timeout={PATIENCE_S}")
        db.init_app(self.app)
        self.app.teardown_appcontext(lambda error: g.pop("link", io.StringIO()).close())
        self.enterContext(self.app.app_context())
        db.create_all()

    def rows(self):
        with self.app.app_context():
            return sorted(order.id for order in Order.query)

    def test_each_commit_of_a_command_has_its_row(self):
        def handle(n):
            with contextlib.nullcontext() if flask.has_app_context() else self.app.app_context():
                db.session.add(Order(id=n))
                time.sleep(0.01)
                (db.session.rollback if n % 2 else db.session.commit)()

        self.app.cli.command("work")(lambda: self.work(handle, 82, concurrency=4))
        self.app.test_cli_runner().invoke(args=["work"], catch_exceptions=False)
        self.assertEqual(self.rows(), list(range(0, 82, 2)))
        self.assertEqual(self.logged, [])

    def test_async_handlers_in_a_request(self):
        async def handle(n):
            db.session.add(Order(id=n))
            await asyncio.sleep(0.01)
            (db.session.rollback if n % 2 else db.session.commit)()

        with self.app.test_request_context():
            self.work(handle, 20, concurrency=4)
        self.assertEqual(self.rows(), list(range(0, 20, 2)))

    def test_a_handler_that_pushes_an_app_context_and_leaves_it(self):
        def handle(n):
            Order.query.count()
            self.app.app_context().push()

        self.work(handle, 4, concurrency=2)
        self.assertEqual((self.logged, db.engine.pool.checkedout()), ([], 0))

    def test_a_single_job_commits_an_object_of_the_command(self):
        def handle(n):
            g.order.id += 1
            db.session.commit()

        g.order, g.link = Order(id=1), io.StringIO()
        db.session.add(g.order)
        self.work(handle, 3)
        self.assertEqual((self.rows(), g.link.closed, self.logged), ([4], False, []))

    def test_a_single_job_does_not_commit_the_writes_of_a_failed_one(self):
        def handle(n):
            db.session.add(Order(id=n))
            if n % 2:
                raise ValueError
            db.session.commit()
            return Order.query.count()  # leaves a transaction open

        self.work(handle, 5)
        self.assertEqual(self.rows(), [0, 2, 4])

    def test_a_database_error_does_not_fail_the_later_single_jobs(self):
        def handle(n):
            db.session.add(Order(id=n // 2))
            with contextlib.suppress(Exception) if n == 3 else contextlib.nullcontext():
                db.session.commit()

        self.work(handle, 5)
        self.assertEqual(self.rows(), [0, 1, 2])

    def test_a_failed_job_does_not_undo_the_writes_of_others(self):
        def handle(n):
            Order.query.count()
            if n % 2 == 0:
                raise ValueError
            db.session.commit()
            db.session.execute(db.insert(Order).values(id=n))

        db.session.add(Order(id=9))
        self.work(handle, 5)
        db.session.commit()
        self.assertEqual(self.rows(), [1, 3, 9])
        self.assertEqual(sum("does not roll back" in line for line in self.logged), 1)

    def test_a_single_job_streams_rows_with_their_relations(self):
        def handle(n):
            query = db.select(Order).options(selectinload(Order.lines))
            orders = db.session.scalars(query.execution_options(yield_per=2))
            return sum(len(order.lines) for order in orders)

        db.session.add_all(Order(lines=[Line(), Line()]) for _ in range(5))
        db.session.commit()
        self.assertEqual(self.work(handle, 2), [10, 10])

    def test_core_statements_count_as_reads_or_writes(self):
        def handle(n):
            if n % 2:
                db.session.execute(Order.__table__.insert().values(id=n))
                raise ValueError
            db.session.commit()
            db.session.scalar(statement)  # leaves a transaction open

        insert = "INSERT INTO line DEFAULT VALUES RETURNING id"
        for statement, rows in ((Order.__table__.select(), []), (db.text(" SELECT 1"), []),
                                (Line.__table__.insert().returning(Line.__table__.c.id), [1]),
                                (db.text(insert), [1])):
            with self.subTest(str(statement)):
                self.logged.clear()
                self.work(handle, 3)
                self.assertEqual(self.rows(), rows)
                self.assertEqual(sum("not roll back" in line for line in self.logged), len(rows))
                Order.query.delete()
                db.session.commit()

    def test_a_failed_statement_in_a_transaction_that_is_older_than_work_is_noticed(self):
        def handle(n):
            db.session.execute(db.text('INSERT INTO "order" VALUES (1)'))
            raise ValueError

        Order.query.count()
        self.work(handle, 1)
        self.assertEqual(sum("does not roll back" in line for line in self.logged), 1)

    def test_two_workers_do_not_use_one_session_at_once(self):
        def handle(n):
            barrier.wait(PATIENCE_S)
            return db.session()

        barrier = threading.Barrier(2)
        sessions = self.work(handle, 2, workers=2)
        self.assertEqual((sessions.count(db.session()), len(self.logged)), (1, 1))

    def test_overlapping_jobs_of_two_workers_keep_g(self):
        def handle(n):
            barrier.wait(PATIENCE_S)
            g.done.append(n)
            return g.link

        barrier, g.link, g.done = threading.Barrier(2), io.StringIO(), []
        self.assertEqual(self.work(handle, 2, workers=2), [g.link] * 2)
        self.assertEqual((g.link.closed, sorted(g.done)), (False, [0, 1]))

    def test_a_teardown_that_expects_an_object_of_the_command(self):
        g.db, ends = io.StringIO(), []
        self.app.teardown_appcontext(lambda error: g.db.close())
        self.app.teardown_appcontext(lambda error: vars(g)["db"].close())
        with flask.appcontext_tearing_down.connected_to(lambda app, exc: ends.append(exc)):
            self.work(lambda n: Order.query.count(), 4, concurrency=2)
        self.assertEqual([line for line in self.logged if "failed" in line], [])
        self.assertEqual((g.db.closed, db.engine.pool.checkedout(), ends), (False, 0, [None] * 4))

    def test_a_commit_that_fails_in_the_teardown_fails_the_job(self):
        g.link = io.StringIO()
        self.app.teardown_appcontext(lambda error: db.session.commit())
        self.work(lambda n: db.session.add(Order(id=1)), 2, concurrency=2)
        self.assertEqual(sum("failed" in line for line in self.logged), 1)

    def test_a_large_table_is_not_copied_for_each_job(self):
        class Key(str):
            def __hash__(self):
                copies.append(self)
                return 0

        copies = []
        prices = g.prices = {Key(): [], **{n: [n, n] for n in range(50_000)}}
        g.links = [*range(50_000), io.StringIO()]
        self.app.teardown_appcontext(lambda error: g.get("prices", {}).clear())
        self.assertEqual(self.work(lambda n: (g.prices is prices, "links" in g), 10, concurrency=2),
                         [(True, False)] * 10)
        self.assertEqual(len(prices), 50_001)
        self.assertLessEqual(len(copies), 3)  # the original, and the first job of each thread

    def test_only_plain_values_are_copied(self):
        def handle(n):
            g.tags["seen"].append(n)
            return dict(vars(g))

        g.tenant, g.tags, g.link, g.nested = "acme", {"seen": []}, io.StringIO(), [{1: object()}]
        g.cycle = []
        g.cycle.append(g.cycle)
        self.assertEqual(self.work(handle, 8, concurrency=4),
                         [{"tenant": "acme", "tags": {"seen": [n]}} for n in range(8)])
        self.assertFalse(g.link.closed)
        warning, = self.logged
        self.assertRegex(warning, "without g.link, g.nested, g.cycle .* share_connections=True")

    def test_sharing(self):
        g.link = io.StringIO()
        self.assertEqual(self.work(lambda n: (g.link, db.session()), 4, concurrency=4,
                                   share_connections=True), [(g.link, db.session())] * 4)
        self.assertEqual((g.link.closed, self.logged), (False, []))
        with self.assertRaisesRegex(TypeError, "share_connections must be"):
            self.work(print, 0, share_connections="no")

    def test_the_teardown_gets_an_error_that_the_hook_suppresses(self):
        errors = []
        self.app.teardown_appcontext(errors.append)
        error, = self.work(lambda n: 1 / 0, 1, concurrency=2,
                           around=lambda job: contextlib.suppress(Exception))
        self.assertIn(error, errors)

    def test_no_teardown_takes_a_failed_job_for_a_success(self):
        def handle(n):
            g.outbox = "mail"
            raise ValueError

        ends = []
        self.app.teardown_appcontext(lambda error: ends.append((g.get("outbox"), error)))
        error, = self.work(handle, 1, concurrency=2, attempts=2, backoff=lambda *arguments: "1h")
        self.assertEqual([end for end in ends if end[0]], [("mail", error)])

    def test_the_log_and_the_backoff_see_g_and_leak_no_session(self):
        def handle(n):
            g.user = user
            raise ValueError

        def observe(*arguments):
            seen.append((g.user, Order.query.count()))
            return "1h"

        user, seen = object(), []
        self.on_log(observe)
        self.work(handle, 2, concurrency=2, attempts=2, backoff=observe)
        self.assertEqual((seen, db.engine.pool.checkedout()), ([(user, 0)] * 4, 0))


class QuartTest(AsyncCase):
    async def test_each_job_opens_and_closes_its_own_connection(self):
        def plain(n):
            return quart.g.setdefault("link", io.StringIO(quart.g.tenant))

        async def coroutine(n):
            return plain(n)

        app = quart.Quart(__name__)

        @app.teardown_appcontext
        async def close(error):
            quart.g.pop("link").close()

        for handle in plain, coroutine:
            async with app.app_context():
                quart.g.tenant = "acme"
                own = plain(0)
                links = set(await self.work(handle, 8, concurrency=4))
                self.assertEqual([link.closed for link in links], [True] * 8)
                self.assertEqual(await self.work(handle, 2), [own] * 2)
                self.assertFalse(own.closed)
        self.assertEqual(len(self.logged), 2)

    async def test_a_handler_that_pushes_an_app_context_and_leaves_it(self):
        async def handle(n):
            await app.app_context().push()

        app = quart.Quart(__name__)
        async with app.app_context():
            await self.work(handle, 2, concurrency=2)
        self.assertEqual(self.logged, [])

    async def test_a_teardown_that_expects_an_object_of_the_command(self):
        app, ends = quart.Quart(__name__), []
        app.teardown_appcontext(lambda error: quart.g.db.close())
        app.teardown_appcontext(lambda error: ends.append(error))
        async with app.app_context():
            quart.g.db = io.StringIO()
            for handle in str, asyncio.sleep:
                await self.work(handle, 1, concurrency=2)
            self.assertEqual([line for line in self.logged if "failed" in line], [])
            self.assertEqual((quart.g.db.closed, ends), (False, [None] * 2))


if __name__ == "__main__":
    unittest.main()
