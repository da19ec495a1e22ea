"""A job inherits the context variables of work(), but not the frameworks' connections in them."""
import asyncio
import contextlib
import sys
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextvars import Context, ContextVar
from typing import Any, TypeVar

from . import _django, _flask

T = TypeVar("T")

# Flask's variable, if the job has had an app context of its own.
_own_flask: ContextVar[ContextVar[Any] | None] = ContextVar("avocet_own_flask", default=None)


def _without_connections(context: Context) -> Context:
    """peewee itself binds a connection to a thread or a task, but peewee-async does not."""
    peewee = getattr(sys.modules.get("peewee_async.connection"), "connection_context", None)
    result = Context()
    for variable, value in context.items():
        if variable is not peewee and not _django.holds_connection(variable, value):
            result.run(variable.set, value)
    return result


def run_beside(context: Context, function: Callable[..., T], *arguments: object) -> T:
    """Runs a log handler or a backoff function with the values of a job or of a call.

    Their thread may be using its connections again. And in an app context that has ended, a new
    session would never be closed.
    """
    def run() -> T:
        stack = contextlib.ExitStack()
        if variable := _own_flask.get():
            with contextlib.suppress(Exception):  # the job has failed with the same error
                stack.enter_context(_flask.observing(variable.get()))
        try:
            return function(*arguments)
        finally:
            with contextlib.suppress(Exception):
                stack.close()

    return _without_connections(context).run(run)


class Inheritance:
    """Each job of a worker runs in a copy of `context`, and in one of the two scopes."""

    def __init__(self, context: Context, concurrency: int, is_shared: bool,
                 warn: Callable[[str], None]) -> None:
        self.context = context if is_shared else _without_connections(context)
        self.is_shared = is_shared
        self._may_borrow = concurrency == 1
        self._app_variables = [] if is_shared else [
            variable for variable in context if variable.name in (_flask.FLASK, _flask.QUART)]
        self._warn = warn
        self._warned = threading.Lock()  # acquired once, and never released

    @contextlib.contextmanager
    def thread_scope(self, loop: asyncio.AbstractEventLoop) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            stack.enter_context(_django.connections(self.is_shared))
            for variable, own in self._own_app_contexts(stack):
                stack.enter_context(own if variable.name == _flask.FLASK
                                    else _flask.quart_on_thread(variable, own, loop))
            yield

    @contextlib.asynccontextmanager
    async def task_scope(self) -> AsyncIterator[None]:
        async with _django.async_connections(self.is_shared), contextlib.AsyncExitStack() as stack:
            for variable, own in self._own_app_contexts(stack):
                if variable.name == _flask.FLASK:
                    stack.enter_context(own)
                else:
                    await stack.enter_async_context(own)
            yield

    def _own_app_contexts(self, stack: contextlib.ExitStack | contextlib.AsyncExitStack
                          ) -> Iterator[tuple[ContextVar[Any], Any]]:
        """Even with concurrency=1, a job can run beside another worker's, or an overdue one."""
        for variable in self._app_variables:
            inherited = variable.get()
            if self._may_borrow and stack.enter_context(_flask.borrow(inherited)):
                continue
            own, left = _flask.derive(inherited)
            if (left or self._may_borrow) and self._warned.acquire(blocking=False):
                names = ", ".join(f"g.{name}" for name in left) or "the database session"
                self._warn(f"gives concurrent jobs their own app context, without {names} of "
                           "work(); create or load such objects in the handler, or pass "
                           "share_connections=True if concurrent jobs can safely share them")
            if variable.name == _flask.FLASK:
                _own_flask.set(variable)
            yield variable, own
