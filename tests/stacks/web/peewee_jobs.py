"""Concurrent jobs of a work() that is called in one of peewee's transactions."""
import asyncio
import threading
import unittest

import peewee
import peewee_async
from playhouse.pwasyncio import AsyncSqliteDatabase

from concurrent_jobs import FOLDER, PATIENCE_S, AsyncCase

PATH = f"{FOLDER.name}/db"


class PeeweeTest(AsyncCase):
    async def check(self, own, handle):
        used = {own, *await self.work(handle, 3, concurrency=3)}
        self.assertEqual([type(each) for each in used], [type(own)] * 4)

    async def test_threads(self):
        def handle(n):
            barrier.wait(PATIENCE_S)
            return db.connection()

        db, barrier = peewee.SqliteDatabase(PATH), threading.Barrier(3)
        with db.atomic():
            await self.check(db.connection(), handle)

    async def test_asyncio(self):
        async def handle(n):
            async with db:
                await barrier.wait()
                return db.connection()

        db, barrier = AsyncSqliteDatabase(PATH), asyncio.Barrier(3)
        self.addAsyncCleanup(db.close_pool)
        async with db, db.atomic():
            await self.check(db.connection(), handle)

    async def test_peewee_async(self):
        async def handle(n):
            async with db.aio_connection() as connection:
                await barrier.wait()
                return connection

        db, barrier = peewee_async.SqliteDatabase(PATH), asyncio.Barrier(3)
        self.addAsyncCleanup(db.aio_close)
        async with db.aio_atomic(), db.aio_connection() as own:
            await self.check(own, handle)


if __name__ == "__main__":
    unittest.main()
