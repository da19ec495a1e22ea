"""What the *_jobs.py programs share. They run in a virtual environment, against BROKER."""
import asyncio
import inspect
import logging
import os
import queue
import tempfile
import unittest
import uuid

from avocet_client import AsyncClient, Client

PATIENCE_S = 30
FOLDER = tempfile.TemporaryDirectory()


class Jobs:
    """The data of the jobs are 0, 1, 2 and so on. Each job's result or error is collected."""

    def setUp(self):
        self.topic = uuid.uuid4().hex
        self.results = queue.Queue()
        self.logged = []
        self.on_log(lambda record: self.logged.append(record.getMessage()))

    def on_log(self, function):
        handler, logger = logging.Handler(logging.WARNING), logging.getLogger("avocet_client")
        handler.emit = function
        logger.addHandler(handler)
        self.addCleanup(logger.removeHandler, handler)

    def collecting(self, function):
        def plain(job):
            try:
                self.results.put((job.data, function(job.data)))
            except Exception as error:
                self.results.put((job.data, error))
                raise

        async def coroutine(job):
            try:
                self.results.put((job.data, await function(job.data)))
            except Exception as error:
                self.results.put((job.data, error))
                raise

        return coroutine if inspect.iscoroutinefunction(function) else plain

    def collect(self, count):
        with Client(os.environ["BROKER"]) as client:
            client.enqueue_many({"topic": self.topic, "data": n} for n in range(count))
        results = dict(self.results.get(timeout=PATIENCE_S) for _ in range(count))
        return [results[n] for n in range(count)]


class BlockingCase(Jobs, unittest.TestCase):
    def work(self, function, count, workers=1, around=None, **options):
        with Client(os.environ["BROKER"], around=around) as client:
            for _ in range(workers):
                client.work(self.topic, self.collecting(function), **{"attempts": 1, **options})
            return self.collect(count)


class AsyncCase(Jobs, unittest.IsolatedAsyncioTestCase):
    async def work(self, function, count, **options):
        async with AsyncClient(os.environ["BROKER"]) as client:
            await client.work(self.topic, self.collecting(function), attempts=1, **options)
            return await asyncio.to_thread(self.collect, count)
