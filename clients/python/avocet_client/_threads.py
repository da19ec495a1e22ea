"""Daemon threads, so that a handler that never returns cannot keep the process from exiting."""
import asyncio
import collections
import contextlib
import os
import queue
import selectors
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any

from ._gevent import private_running_loop


def _selector() -> selectors.BaseSelector:
    # A forked child would share an epoll or kqueue instance with its parent.
    selector = getattr(selectors, "PollSelector", selectors.SelectSelector)()
    select, pid = selector.select, os.getpid()

    def select_in_this_process(timeout: float | None = None) -> object:
        try:
            return select(timeout)
        finally:
            if os.getpid() != pid:  # gevent's threads survive a fork
                threading.Event().wait()

    setattr(selector, "select", select_in_this_process)
    return selector


async def _shut_down() -> None:
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    await asyncio.get_running_loop().shutdown_asyncgens()


class LoopThread:
    """Runs a new event loop on a thread of its own, until stop().

    An error that escapes from the loop, such as a task's SystemExit, goes to `on_error`, on that
    thread. The loop then runs again.
    """

    def __init__(self, name: str, on_error: Callable[[BaseException], None]) -> None:
        self.loop = asyncio.SelectorEventLoop(_selector())
        self._on_error = on_error
        self._is_stopping = False
        threading.Thread(target=self._run, name=name, daemon=True).start()

    def stop(self) -> None:
        self._is_stopping = True
        with contextlib.suppress(RuntimeError):  # the loop is closed
            self.loop.call_soon_threadsafe(self.loop.stop)

    def _run(self) -> None:
        with private_running_loop(), contextlib.closing(self.loop):
            while True:
                try:
                    self.loop.run_forever()
                except BaseException as error:
                    self._on_error(error)
                if self._is_stopping:
                    break
            for _ in range(2):  # the call from stop() may still be due
                with contextlib.suppress(BaseException):
                    self.loop.run_until_complete(_shut_down())
                    break


def spawn[T](coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """Starts a task that must not fail. Its error is raised in a callback of the loop."""
    def check(task: asyncio.Task[T]) -> None:
        if not task.cancelled():
            task.result()

    task = asyncio.create_task(coroutine)
    task.add_done_callback(check)
    return task


def resolve[T](future: asyncio.Future[T], value: T) -> None:
    if not future.done():
        future.set_result(value)


def uncancellable() -> Future[Any]:
    future: Future[Any] = Future()
    future.set_running_or_notify_cancel()
    return future


class Mailbox:
    """Calls functions on an event loop, in order, for any thread. A closed loop calls none."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self._calls: collections.deque[tuple[Callable[..., object], tuple[object, ...]]]
        self._calls = collections.deque()
        self._waker: asyncio.AbstractEventLoop | None = None
        self._is_drain_due = False

    def post(self, sender: asyncio.AbstractEventLoop | None, function: Callable[..., object],
             *arguments: object) -> None:
        """`sender` is the caller's event loop, unless the caller is going to block.

        Waking a thread costs more than a call, so a sender does it once for each iteration.
        """
        self._calls.append((function, arguments))
        if sender is None:
            self._wake()
        elif sender is not self._waker:
            self._waker = sender
            sender.call_soon(self._wake)

    def drain(self) -> None:
        """Only for the loop's thread."""
        self._is_drain_due = False
        for _ in range(len(self._calls)):
            function, arguments = self._calls.popleft()
            function(*arguments)

    def _wake(self) -> None:
        self._waker = None
        if not self._is_drain_due:
            self._is_drain_due = True
            with contextlib.suppress(RuntimeError):  # the loop is closed
                self.loop.call_soon_threadsafe(self.drain)


class Pool:
    """Reuses its threads, and starts another one when all are busy. Owner: the network thread."""

    def __init__(self) -> None:
        self._calls: queue.SimpleQueue[tuple[Callable[[], Any], Callable[[Any], None]] | None]
        self._calls = queue.SimpleQueue()
        self._idle = threading.Semaphore(0)

    def start[T](self, function: Callable[[], T], done: Callable[[T | Exception], None]) -> None:
        """`done` gets the result or the error, on the pool's thread."""
        if not self._idle.acquire(blocking=False):
            threading.Thread(target=self._serve, name="avocet-pool", daemon=True).start()
        self._calls.put((function, done))

    async def run[T](self, function: Callable[[], T]) -> T:
        future: Future[T | Exception] = uncancellable()
        self.start(function, future.set_result)
        outcome = await asyncio.wrap_future(future)
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    def close(self) -> None:
        self._calls.put(None)

    def _serve(self) -> None:
        for function, done in iter(self._calls.get, None):
            try:
                outcome = function()
            except Exception as error:
                outcome = error
            self._idle.release()
            done(outcome)
        self._calls.put(None)  # for the next thread
