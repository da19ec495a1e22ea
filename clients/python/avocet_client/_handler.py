"""Calls the application's handler, on a thread of a pool or on an event loop."""
import asyncio
import contextlib
import contextvars
import inspect
from collections.abc import Callable, Iterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from functools import partial
from typing import Any

from ._inheritance import Inheritance
from ._job import Job
from ._threads import Mailbox, Pool, resolve
from .errors import AvocetError

Handler = Callable[[Job], object]
BatchHandler = Callable[[list[Job]], object]
Hook = Callable[[Job], AbstractContextManager[object] | AbstractAsyncContextManager[object]]

calling_job: contextvars.ContextVar[Job | None] = contextvars.ContextVar("job", default=None)


def for_batch(handler: Callable[[list[Job]], Any], jobs: list[Job]) -> Handler:
    """A handler for the first of the jobs, which does the work of all."""
    async def awaited(first: Job) -> None:
        await handler(jobs)

    def called(first: Job) -> object:
        return handler(jobs)

    return awaited if inspect.iscoroutinefunction(handler) else called


class Invocation:
    """Its methods return the handler's error: a future cannot carry SystemExit or StopIteration."""

    def __init__(self, handler: Handler, around: Hook | None, job: Job, network: Mailbox,
                 handlers: Mailbox, inheritance: Inheritance) -> None:
        # Done when the handler has really ended, even after cancel().
        self.ended: asyncio.Future[BaseException | None] = network.loop.create_future()
        self._handler = handler
        self._around = around
        self._job = job
        self._inheritance = inheritance
        self._context = inheritance.context.copy()
        self._network = network
        self._handlers = handlers
        self._loop = handlers.loop
        self._task: asyncio.Task[Any] | None = None  # of an async handler
        self._cancelled = False
        self._error: BaseException | None = None

    def start(self, pool: Pool) -> None:
        if inspect.iscoroutinefunction(self._handler):
            self._handlers.post(self._network.loop, self._start_task)
        else:
            pool.start(partial(self._context.run, self._call),
                       partial(self._network.post, None, resolve, self.ended))

    def cancel(self) -> None:
        """Cancels an async handler. A thread cannot be stopped."""
        self._cancelled = True
        if self._task:
            with contextlib.suppress(RuntimeError):  # the loop is closed
                self._loop.call_soon_threadsafe(self._task.cancel)

    def _start_task(self) -> None:
        self._task = self._context.run(lambda: self._loop.create_task(
            self._await(self._handler, self._around, self._inheritance.task_scope())))
        self._task.add_done_callback(self._end_task)

    def _end_task(self, task: asyncio.Task[BaseException | None]) -> None:
        # A cancellation can come before the handler has begun.
        error = asyncio.CancelledError() if task.cancelled() else task.result()
        self._network.post(self._loop, resolve, self.ended, error)

    @contextlib.contextmanager
    def _recording(self) -> Iterator[None]:
        """The handler's error fails the job even if the hook suppresses it."""
        self._save_context()
        try:
            yield
        except BaseException as error:
            self._save_context()
            self._error = error
            raise

    def _raise_suppressed(self) -> None:
        """An app context's teardown must see the error, or it might commit."""
        if self._error is not None:
            raise self._error

    def _save_context(self) -> None:
        """The context refers to the job, so the worker clears it when the job has ended."""
        if self._job._running:
            self._job._context = contextvars.copy_context()

    def _call(self) -> BaseException | None:
        calling_job.set(self._job)
        try:
            with self._inheritance.thread_scope(self._loop):
                hook = self._around(self._job) if self._around else contextlib.nullcontext()
                if not isinstance(hook, AbstractContextManager):
                    raise TypeError("around must return a context manager; an async one needs "
                                    "a handler that is defined with async def")
                with hook, self._recording():
                    self._resolve(self._handler(self._job))
                self._raise_suppressed()
        except BaseException as error:
            return error
        return None

    def _resolve(self, result: object) -> None:
        """A plain function, such as a lambda, can return a coroutine that does the work."""
        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise TypeError("the handler must not be a generator")
        if inspect.isawaitable(result):
            scope = self._inheritance.query_scope()
            error = asyncio.run_coroutine_threadsafe(
                self._await(lambda job: result, None, scope), self._loop).result()
            if error is not None:
                raise error

    async def _await(self, handler: Callable[[Job], Any], around: Hook | None,
                     scope: AbstractAsyncContextManager[None]) -> BaseException | None:
        calling_job.set(self._job)
        self._task = asyncio.current_task()
        if self._cancelled:
            return AvocetError("the job was cancelled before it began")
        try:
            async with scope:
                hook = around(self._job) if around else contextlib.nullcontext()
                if isinstance(hook, AbstractAsyncContextManager):
                    async with hook:
                        with self._recording():
                            await handler(self._job)
                else:
                    with hook, self._recording():
                        await handler(self._job)
                self._raise_suppressed()
        except BaseException as error:
            return error
        return None
