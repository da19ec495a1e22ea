"""Daemon threads, so that a handler that never returns cannot keep the process from exiting."""
import asyncio
import os
import queue
import selectors
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, TypeVar

from ._gevent import private_running_loop

T = TypeVar("T")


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


def start_loop(name: str) -> asyncio.AbstractEventLoop:
    """Runs a new event loop on a thread of its own, until it is stopped."""
    loop = asyncio.SelectorEventLoop(_selector())

    def run() -> None:
        with private_running_loop(), asyncio.Runner(loop_factory=lambda: loop):
            loop.run_forever()

    threading.Thread(target=run, name=name, daemon=True).start()
    return loop


class Pool:
    """Reuses its threads, and starts another one when all are busy. Owner: the network thread."""

    def __init__(self) -> None:
        self._calls: queue.SimpleQueue[tuple[Callable[[], Any], Future[Any]] | None]
        self._calls = queue.SimpleQueue()
        self._idle = threading.Semaphore(0)

    async def run(self, function: Callable[[], T]) -> T:
        if not self._idle.acquire(blocking=False):
            threading.Thread(target=self._serve, name="avocet-pool", daemon=True).start()
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()
        self._calls.put((function, future))
        return await asyncio.wrap_future(future)

    def close(self) -> None:
        self._calls.put(None)

    def _serve(self) -> None:
        for function, future in iter(self._calls.get, None):
            try:
                try:
                    result = function()
                finally:
                    self._idle.release()
                future.set_result(result)
            except Exception as error:
                future.set_exception(error)
        self._calls.put(None)  # for the next thread
