"""Concurrent jobs with Django's caches and databases."""
import asyncio
import contextvars
import os
import threading
import unittest

import django.conf
from asgiref.sync import ThreadSensitiveContext, async_to_sync, sync_to_async
from django.core.cache import cache, caches
from django.core.management import BaseCommand, call_command
from django.db import connections, transaction
from django.utils import timezone

from concurrent_jobs import FOLDER, PATIENCE_S, AsyncCase, BlockingCase

django.conf.settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{FOLDER.name}/db"}},
    CACHES={"default": {"BACKEND": "django.core.cache.backends.memcached.PyMemcacheCache",
                        "LOCATION": os.environ["MEMCACHED"], "OPTIONS": {"timeout": 5}}})
django.setup()
NUMBERS = list(range(300))
cache.set_many({n: n for n in NUMBERS})
tenant = contextvars.ContextVar("tenant", default=None)


def database():
    connections["default"].ensure_connection()
    return connections["default"].connection


async def adatabase(n=None):
    return await sync_to_async(database)()


async def aread(n):
    return await cache.aget(n)


class CommandTest(BlockingCase):
    def test_each_read_returns_the_value_of_its_key(self):
        class Command(BaseCommand):
            def handle(command, **options):
                for read in (lambda n: cache.get(n)), aread:
                    self.assertEqual(self.work(read, 300, concurrency=8), NUMBERS)

        call_command(Command(), skip_checks=False)

    def test_a_thread_keeps_its_cache_from_other_threads_and_from_the_log(self):
        def handle(n):
            raise ValueError(threading.get_ident(), caches["default"])

        others = {caches["default"]}
        self.on_log(lambda record: others.add(caches["default"]))
        pairs = {error.args for error in self.work(handle, 20, concurrency=2)}
        used = set(dict(pairs).values())
        self.assertEqual(len(used), len(pairs))
        self.assertFalse(used & others)

    def test_a_job_is_outside_the_transaction_of_work(self):
        def handle(n):
            barrier.wait(PATIENCE_S)
            return database()

        barrier = threading.Barrier(4)
        with transaction.atomic():
            self.assertEqual(len({database(), *self.work(handle, 4, concurrency=4)}), 5)
            database().execute("SELECT 1")

    def test_values_are_inherited_unless_the_context_is_empty(self):
        self.addCleanup(tenant.reset, tenant.set("acme"))
        self.assertEqual(self.work(lambda n: tenant.get(), 1), ["acme"])
        self.assertEqual(contextvars.Context().run(self.work, lambda n: tenant.get(), 1), [None])


class AsyncTest(AsyncCase):
    async def test_each_read_returns_the_value_of_its_key(self):
        await aread(0)
        self.assertEqual(await self.work(aread, 300, concurrency=8), NUMBERS)

    async def test_the_time_zone_is_inherited(self):
        async def handle(n):
            return timezone.get_current_timezone_name()

        with timezone.override("Asia/Tokyo"):
            self.assertEqual(await self.work(handle, 2, concurrency=2), ["Asia/Tokyo"] * 2)

    async def test_an_empty_context(self):
        tenant.set("acme")
        work = self.work(lambda n: tenant.get(), 1)
        self.assertEqual(await contextvars.Context().run(asyncio.create_task, work), [None])

    async def check_databases(self, count, **options):
        own = await adatabase()
        self.assertEqual(len({own, *await self.work(adatabase, 4, concurrency=4, **options)}),
                         count)
        own.execute("SELECT 1")

    async def test_databases_in_an_asgi_request(self):
        async with ThreadSensitiveContext():
            await self.check_databases(5)

    async def test_databases_below_async_to_sync(self):
        await asyncio.to_thread(async_to_sync(self.check_databases), 5)

    async def test_databases_of_the_event_loop(self):
        async def handle(n):
            return connections["default"]

        self.assertEqual(len({await handle(0), *await self.work(handle, 4, concurrency=4)}), 5)

    async def test_shared_connections_stay_open(self):
        async def handle(n):
            return caches["default"]

        self.assertEqual([await handle(0)], await self.work(handle, 1, share_connections=True))
        async with ThreadSensitiveContext():
            await self.check_databases(1, share_connections=True)


if __name__ == "__main__":
    unittest.main()
