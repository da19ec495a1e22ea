"""The library's log. Its handlers are the application's code, so they get a thread of their own."""
import asyncio
import atexit
import collections
import concurrent.futures
import contextlib
import contextvars
import logging
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from functools import partial
from typing import NamedTuple

from . import _django
from ._inheritance import run_beside
from ._job import Job
from ._threads import uncancellable

BUFFER_BYTES_MAX = 64 << 20
RECORD_BYTES = 4096  # an estimate; the payload of a record's job is added
PATIENCE_S = 0.5  # nothing waits for a log that is further behind
DRAIN_MAX_S = 10  # but close() and the exit of the process wait this long
BLOCKED_AFTER_S = 5  # unless one record takes longer than this

logger = logging.getLogger("avocet_client")
in_log_handler = contextvars.ContextVar("avocet_in_log_handler", default=False)


class _Record(NamedTuple):
    context: contextvars.Context
    emit: Callable[[], None]
    size: int
    added_at: float
    written: concurrent.futures.Future[None]


def _emit(level: int, text: str, arguments: tuple[object, ...], error: BaseException | None,
          extra: dict[str, object]) -> None:
    in_log_handler.set(True)
    try:
        if not logger.isEnabledFor(level):
            return
        file, line, function, _ = logger.findCaller()
        exc_info = None if error is None else (type(error), error, error.__traceback__)
        record = logger.makeRecord(logger.name, level, file, line, text, arguments, exc_info,
                                   function)
        # logger.log() would raise if the application's record factory has set one of these names.
        for name, value in extra.items():
            vars(record).setdefault(name, value)
        logger.handle(record)
    except BaseException:
        with contextlib.suppress(BaseException):
            traceback.print_exception(RuntimeError("a log handler failed on: " + text % arguments))
            traceback.print_exc()


async def _wait(future: concurrent.futures.Future[None], limit_s: float) -> None:
    written = asyncio.wrap_future(future)
    try:
        await asyncio.wait([written], timeout=limit_s)
    finally:
        written.cancel()


class Log:
    """Any thread may use it. A full buffer drops new records, and a later record counts them."""

    def __init__(self) -> None:
        self._lock = threading.RLock()  # reentrant for finalizers
        self._records: collections.deque[_Record] = collections.deque()  # the first is in progress
        self._bytes = self._dropped = 0
        self._first_began_at = 0.0
        self._is_served = False  # whether a thread writes the records
        self._pid = os.getpid()

    def write(self, level: int, text: str, *arguments: object, error: BaseException | None = None,
              job: Job | None = None, context: contextvars.Context | None = None) -> None:
        """Never waits. Handlers run in a copy of `context`, by default of the job's."""
        extra: dict[str, object] = {}
        size = RECORD_BYTES
        if job:
            extra = {"job_id": job.id, "job_topic": job.topic, "job_attempt": job.attempt}
            size += len(job.payload)
            context = job._context
        context = contextvars.Context() if context is None else context.copy()
        record = _Record(context, partial(_emit, level, text, arguments, error, extra), size,
                         time.monotonic(), uncancellable())
        with self._lock:
            if self._records and self._bytes + size > BUFFER_BYTES_MAX:
                self._dropped += 1
                return
            if not self._records:
                self._first_began_at = record.added_at
            self._records.append(record)
            self._bytes += size
            if self._is_served:
                return
            self._is_served = True
            _unfinished.add(self)
        try:
            threading.Thread(target=self._serve, name="avocet-log", daemon=True).start()
        except RuntimeError:  # the next record tries again, and so does finish()
            self._is_served = False

    def flush(self) -> None:
        """Waits for the records so far, until the oldest of them is PATIENCE_S old."""
        if pending := self._pending():
            concurrent.futures.wait([pending[0]], pending[1])

    async def aflush(self) -> None:
        if pending := self._pending():
            await _wait(*pending)

    async def adrain(self, limit_s: float) -> None:
        """Like aflush(), but also waits for a log that is far behind, unless it is blocked."""
        for pending in self._drain_steps(time.monotonic() + min(limit_s, DRAIN_MAX_S)):
            await _wait(*pending)

    def finish(self, deadline: float) -> int:
        """Drains the log for the exit of the process. Returns how many records it has given up."""
        with self._lock:
            was_served, self._is_served = self._is_served, True
        if not was_served:  # at the exit, a new thread may be refused
            self._serve()
        for written, left_s in self._drain_steps(deadline):
            concurrent.futures.wait([written], left_s)
        with self._lock:
            lost, self._dropped = len(self._records) + self._dropped, 0
            while len(self._records) > 1:
                self._bytes -= self._records.pop().size
        return lost

    def _drain_steps(self, deadline: float
                     ) -> Iterator[tuple[concurrent.futures.Future[None], float]]:
        """Yields what to wait for, and for how many seconds."""
        with self._lock:
            last = self._records[-1].written if self._records else None
        while last and not last.done() and self._is_served:
            left_s = min(deadline, self._first_began_at + BLOCKED_AFTER_S) - time.monotonic()
            if left_s <= 0:
                return
            yield last, left_s

    def _pending(self) -> tuple[concurrent.futures.Future[None], float] | None:
        with self._lock:
            if not self._records or not self._is_served:
                return None
            left_s = self._records[0].added_at + PATIENCE_S - time.monotonic()
            return (self._records[-1].written, left_s) if left_s > 0 else None

    def _serve(self) -> None:
        while True:
            with self._lock:
                if not self._records:
                    self._is_served = False
                    _unfinished.discard(self)
                    break
                record = self._records[0]
            with contextlib.suppress(Exception):
                _django.close_old_connections()
            run_beside(record.context, record.emit)
            with self._lock:
                self._records.popleft()
                self._first_began_at = time.monotonic()
                self._bytes -= record.size
                if self._dropped and self._bytes <= BUFFER_BYTES_MAX // 2:
                    dropped, self._dropped = self._dropped, 0
                    self.write(logging.ERROR, "dropped %d log records, because a log handler "
                               "was too slow", dropped)
            record.written.set_result(None)
        with contextlib.suppress(Exception):
            _django.close_connections()


_unfinished: set[Log] = set()  # the logs that have records


def _skip_blocked_handlers() -> None:
    """logging.shutdown() runs next, and would wait for their locks. Its list has no public name."""
    references = getattr(logging, "_handlerList", [])
    for reference in references.copy():
        if lock := getattr(reference(), "lock", None):
            if lock.acquire(timeout=PATIENCE_S):
                lock.release()
            else:
                references.remove(reference)


@atexit.register
def _finish_at_exit() -> None:
    deadline = time.monotonic() + DRAIN_MAX_S
    if lost := sum(log.finish(deadline) for log in _unfinished.copy() if log._pid == os.getpid()):
        _skip_blocked_handlers()
        print(f"avocet_client: {lost} log records were not written before the exit, because a log "
              "handler was too slow", file=sys.stderr)
