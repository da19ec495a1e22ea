"""A worker as the application sees it. Any thread of the process that started it may use it."""
import asyncio
import concurrent.futures

from ._values import Duration
from ._worker import Consumer, WorkerStatus, seconds_or_none
from .errors import UnavailableError


class _Base:
    def __init__(self, consumer: Consumer) -> None:
        self._consumer = consumer

    def status(self) -> WorkerStatus:
        return self._consumer.status()

    def _check_ready(self) -> None:
        started = self._consumer.started
        if not started.done():
            raise UnavailableError(f"cannot connect: {self._consumer.link.problem}")
        if not started.result():
            raise UnavailableError("the worker was stopped")


class Worker(_Base):
    def ready(self, timeout: Duration | None = None) -> None:
        """Waits until it has first joined its groups. Raises UnavailableError if it does not."""
        concurrent.futures.wait([self._consumer.started], seconds_or_none("timeout", timeout))
        self._check_ready()

    def stop(self, timeout: Duration | None = None) -> None:
        """Finishes the running jobs, and disconnects. A handler does not wait.

        After `timeout`, it abandons the jobs, and returns them within another second.
        """
        stopped = self._consumer.stop(seconds_or_none("timeout", timeout))
        if not self._consumer.is_caller():
            stopped.result()


class AsyncWorker(_Base):
    async def ready(self, timeout: Duration | None = None) -> None:
        """See Worker.ready()."""
        await asyncio.wait([asyncio.wrap_future(self._consumer.started)],
                           timeout=seconds_or_none("timeout", timeout))
        self._check_ready()

    async def stop(self, timeout: Duration | None = None) -> None:
        """See Worker.stop()."""
        stopped = self._consumer.stop(seconds_or_none("timeout", timeout))
        if not self._consumer.is_caller():
            await asyncio.wrap_future(stopped)
