"""Calls for many items. The caller's thread reads and encodes them, a window at a time."""
import asyncio
import contextvars
import logging
import threading
import time
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Mapping
from concurrent.futures import Future
from datetime import datetime
from functools import partial
from typing import Any, TypedDict

from ._connection import OVERHEAD_BYTES, Answer
from ._core import Call, Core, Outcome
from ._log import in_log_handler
from ._publisher import WINDOW_BYTES
from ._threads import uncancellable
from ._values import Duration, Properties
from .errors import AvocetError, UnavailableError

# Limits of one iteration of the caller's event loop. The items are sent when it ends.
ITEMS_PER_ITERATION = 256
ITERATION_S = 0.02


class _Topic(TypedDict):
    topic: str


class _Item(_Topic, total=False):
    data: object
    delay: Duration | None
    properties: Properties | None
    dedup_id: str | None


class EnqueueItem(_Item, total=False):
    """The arguments of enqueue()."""
    result: str | None
    expiry: Duration | None


class _Name(TypedDict):
    name: str


class ScheduleItem(_Name, _Item, total=False):
    """The arguments of schedule()."""
    at: datetime | None
    cron: str | None
    timezone: str | None
    reuse: bool


async def _as_async(items: Iterable[Mapping[str, Any]]) -> AsyncIterator[Mapping[str, Any]]:
    for item in items:
        yield item


class Batch:
    """Each counter has one writer: the caller's thread, or for `_finished_bytes` the network's."""

    def __init__(self, core: Core, prepare: Callable[..., Call[Outcome]],
                 stops_at_error: bool = False) -> None:
        self._stops_at_error = stops_at_error  # its caller then raises that error
        self._core = core
        self._prepare = prepare
        self._context = contextvars.copy_context()
        self._results: list[Any] = []
        self._started_bytes = self._finished_bytes = 0
        self._waiter: tuple[int, Future[None]] | None = None  # wakes at this _finished_bytes
        self._halt: AvocetError | None = None  # the result of all further items

    def run(self, items: Iterable[Mapping[str, Any]]) -> list[Outcome | Exception]:
        try:
            with self._core.reading(self, items, threading.get_ident()):
                for item in items:
                    if self._add(item, None):
                        self._until_open_bytes(WINDOW_BYTES // 2).result()
        except Exception:  # of the iterable
            self._until_open_bytes(0).result()
            raise
        self._until_open_bytes(0).result()
        if not in_log_handler.get():  # the warning would bring the handler's next call
            self._warn_of_failures()
            self._core.log.flush()
        return self._results

    async def arun(self, items: Iterable[Mapping[str, Any]] | AsyncIterable[Mapping[str, Any]]
                   ) -> list[Outcome | Exception]:
        try:
            with self._core.reading(self, items, None):
                await self._add_all(items if isinstance(items, AsyncIterable) else _as_async(items))
        except Exception:  # of the iterable
            await asyncio.wrap_future(self._until_open_bytes(0))
            raise
        await asyncio.wrap_future(self._until_open_bytes(0))
        if not in_log_handler.get():
            self._warn_of_failures()
            await self._core.log.aflush()
        return self._results

    async def _add_all(self, items: AsyncIterable[Mapping[str, Any]]) -> None:
        loop, resumed = asyncio.get_running_loop(), time.monotonic()
        async for item in items:
            if self._add(item, loop):
                await asyncio.wrap_future(self._until_open_bytes(WINDOW_BYTES // 2))
            elif (len(self._results) % ITEMS_PER_ITERATION == 0
                  or time.monotonic() - resumed > ITERATION_S):
                await asyncio.sleep(0)
                resumed = time.monotonic()

    def _add(self, item: Mapping[str, Any], loop: asyncio.AbstractEventLoop | None) -> bool:
        """Returns whether the window is full."""
        index = len(self._results)
        self._results.append(self._halt)
        if self._halt:
            return False
        try:
            if not hasattr(item, "keys"):
                raise TypeError("an item must be a dict of the arguments of "
                                f"{self._prepare.__name__}(), not {type(item).__name__}")
            call = self._prepare(**item)
            size = call.message.size + OVERHEAD_BYTES
            self._core.send(call.message, partial(self._finish, index, call, size), loop, self)
        except Exception as error:
            self._fail(index, error)
            return False
        self._started_bytes += size
        return self._started_bytes - self._finished_bytes >= WINDOW_BYTES

    def _until_open_bytes(self, most: int) -> Future[None]:
        goal, reached = self._started_bytes - most, uncancellable()
        self._waiter = goal, reached
        if self._finished_bytes >= goal:
            reached = Future()
            reached.set_result(None)
        return reached

    def _finish(self, index: int, call: Call[Outcome], size: int,
                outcome: Answer | AvocetError) -> None:
        if isinstance(outcome, Answer):
            self._results[index] = call.interpret(outcome)
            if warning := call.warning(outcome):
                self._core.log.write(logging.WARNING, "%s", warning, context=self._context)
        else:
            self._fail(index, outcome)
        self._finished_bytes += size
        if (waiter := self._waiter) and self._finished_bytes >= waiter[0] and not waiter[1].done():
            waiter[1].set_result(None)

    def _fail(self, index: int, error: Exception) -> None:
        self._results[index] = error
        is_outage = isinstance(error, AvocetError) and error._is_outage
        if (is_outage or self._stops_at_error) and not self._halt:
            self._halt = UnavailableError(f"not sent after an earlier failure: {error}")

    def _warn_of_failures(self) -> None:
        errors = [result for result in self._results if isinstance(result, Exception)]
        if errors and not self._stops_at_error:
            self._core.log.write(
                logging.WARNING, "%d of %d items of %s_many() failed; the first: %s", len(errors),
                len(self._results), self._prepare.__name__, errors[0], context=self._context)
