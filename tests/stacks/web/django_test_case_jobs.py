"""Jobs in an application's own async tests, under Django's test runner."""
import asyncio
import os
import sys
import threading

import django.conf
import django.test
from asgiref.sync import sync_to_async
from django.db import connection
from django.test.runner import DiscoverRunner

from avocet_client import AsyncClient
from concurrent_jobs import PATIENCE_S, Jobs

django.conf.settings.configure(
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3"}})
django.setup()
from django.contrib.auth.models import Group  # noqa: E402


class Tests(Jobs):
    async def work(self, function, count, wrap=lambda handler: handler, **options):
        async with AsyncClient(os.environ["BROKER"]) as client:
            await client.work(self.topic, wrap(self.collecting(function)), attempts=1, **options)
            return await asyncio.to_thread(self.collect, count)

    async def shares_the_thread(self, **options):
        async def handle(n):
            return await sync_to_async(threading.get_ident)()

        return await self.work(handle, 1, **options) == [await handle(0)]


class InTransactionTest(Tests, django.test.TestCase):
    async def test_a_single_job_sees_the_rows_of_the_test(self, **options):
        async def handle(n):
            await Group.objects.acreate(name=f"job {n}")
            return await Group.objects.acount()

        await Group.objects.acreate(name="test")
        self.assertEqual(await self.work(handle, 2, **options), [2, 3])
        self.assertEqual(await Group.objects.acount(), 3)
        self.assertFalse(await sync_to_async(lambda: connection.closed_in_transaction)())

    async def test_a_coroutine_behind_a_lambda_sees_them_too(self):
        await self.test_a_single_job_sees_the_rows_of_the_test(
            wrap=lambda handler: lambda job: handler(job))

    async def test_concurrent_jobs_keep_their_own_connections(self):
        self.assertFalse(await self.shares_the_thread(concurrency=2))

    async def test_a_job_without_queries_runs_while_the_test_blocks_its_thread(self):
        async def handle(job):
            done.set()

        done = threading.Event()
        async with AsyncClient(os.environ["BROKER"]) as client:
            await client.work(self.topic, handle)
            await client.enqueue(self.topic, delay="200ms")
            self.assertTrue(await sync_to_async(done.wait)(PATIENCE_S))


class WithoutTransactionTest(Tests, django.test.TransactionTestCase):
    async def test_a_single_job_keeps_its_own_connections(self):
        self.assertFalse(await self.shares_the_thread())


if __name__ == "__main__":
    sys.exit(DiscoverRunner().run_tests(["__main__"]))
