"""Gives a worker's jobs to its handler in batches. Owner: the network thread."""
import asyncio
from collections.abc import Awaitable, Callable

from ._delivery import Delivery
from ._threads import resolve, spawn
from .errors import RetryError

Outcome = asyncio.Future[BaseException | None]


class Collector:
    """One batch runs at a time. The worker never gives it more than `size` jobs."""

    def __init__(self, size: int, wait_s: float,
                 invoke: Callable[[list[Delivery]], Awaitable[BaseException | None]]) -> None:
        self._size = size
        self._wait_s = wait_s
        self._invoke = invoke
        self._loop = asyncio.get_running_loop()
        self._next: dict[Delivery, Outcome] = {}
        self._timer: asyncio.TimerHandle | None = None  # while the next batch may wait
        self._running: asyncio.Task[None] | None = None

    def add(self, job: Delivery) -> Outcome:
        """Returns the job's error or None, as a handler of one job would."""
        outcome = self._next[job] = self._loop.create_future()
        if len(self._next) == self._size:
            self._end_wait()
        elif len(self._next) == 1:
            self._timer = self._loop.call_later(self._wait_s, self._end_wait)
        return outcome

    def stop_waiting(self) -> None:
        self._wait_s = 0
        self._end_wait()

    def _end_wait(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._timer = None
        self._running = self._running or spawn(self._run_batches())

    async def _run_batches(self) -> None:
        while self._next and not self._timer:
            batch, self._next = self._next, {}
            await self._run(list(batch.items()), None)
        self._running = None

    async def _run(self, batch: list[tuple[Delivery, Outcome]],
                   earlier: BaseException | None) -> None:
        """`earlier` is the error of the larger batch that had these jobs."""
        for job, outcome in batch:
            if job._completion or job.abandoned.is_set():
                resolve(outcome, None if job._completion else earlier)
        if not (batch := [(job, outcome) for job, outcome in batch if not outcome.done()]):
            return
        error = await self._invoke([job for job, _ in batch])
        if error is None or len(batch) == 1 or isinstance(error, RetryError):
            for _, outcome in batch:
                resolve(outcome, error)
        else:
            await self._run(batch[:len(batch) // 2], error)
            await self._run(batch[len(batch) // 2:], error)
