"""A job inherits the context variables of work(), but not the frameworks' connections in them."""
import asyncio
import contextlib
import sys
from collections.abc import AsyncIterator, Callable, Iterator
from contextvars import Context, ContextVar

from . import _django, _flask, _sqlalchemy


ADVICE = ("create or load connections and their objects in the handler, or pass "
          "share_connections=True if concurrent jobs can safely share them")

# Set if the job has had a Flask app context of its own.
_own_flask: ContextVar[_flask.OwnContext | None] = ContextVar("avocet_own_flask", default=None)


def _without_connections(context: Context) -> Context:
    """peewee itself binds a connection to a thread or a task, but peewee-async does not."""
    peewee = getattr(sys.modules.get("peewee_async.connection"), "connection_context", None)
    result = Context()
    for variable, value in context.items():
        if variable is not peewee and not _django.holds_connection(variable, value):
            result.run(variable.set, value)
    return result


def run_beside[T](context: Context, function: Callable[..., T], *arguments: object) -> T:
    """Runs a log handler or a backoff function with the values of a job or of a call.

    Their thread may be using its connections again. And in an app context that has ended, a new
    session would never be closed.
    """
    def run() -> T:
        stack = contextlib.ExitStack()
        if own := _own_flask.get():
            with contextlib.suppress(Exception):  # the job has failed with the same error
                stack.enter_context(own.observing())
        try:
            return function(*arguments)
        finally:
            with contextlib.suppress(Exception):
                stack.close()

    return _without_connections(context).run(run)


class Inheritance:
    """Each job of a worker runs in a copy of `context`, and in one of the two scopes."""

    def __init__(self, context: Context, concurrency: int, is_shared: bool,
                 loop: asyncio.AbstractEventLoop, warn: Callable[[str], None]) -> None:
        self.context = context if is_shared else _without_connections(context)
        self.is_shared = is_shared
        self._may_borrow = concurrency == 1
        self._in_test = _django.is_in_test_case(loop) if self._may_borrow else None
        self._app_variables = {variable: _flask.PlainValues() for variable in context
                               if variable.name in (_flask.FLASK, _flask.QUART) and not is_shared}
        self._warn = warn
        self._warned: dict[str, object] = {}

    @contextlib.contextmanager
    def thread_scope(self, loop: asyncio.AbstractEventLoop) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            stack.enter_context(_django.connections(self.is_shared))
            for own in self._own_app_contexts(stack):
                stack.enter_context(own.flask() if own.is_flask else own.quart_on_thread(loop))
            yield

    def query_scope(self) -> contextlib.AbstractAsyncContextManager[None]:
        """The part of task_scope() that a coroutine needs if a plain handler has returned it."""
        return _django.async_connections(self.is_shared, self._in_test)

    @contextlib.asynccontextmanager
    async def task_scope(self) -> AsyncIterator[None]:
        async with self.query_scope(), contextlib.AsyncExitStack() as stack:
            for own in self._own_app_contexts(stack):
                if own.is_flask:
                    stack.enter_context(own.flask())
                else:
                    await stack.enter_async_context(own.quart())
            yield

    def _own_app_contexts(self, stack: contextlib.ExitStack | contextlib.AsyncExitStack
                          ) -> Iterator[_flask.OwnContext]:
        """Even with concurrency=1, a job can run beside another worker's, or an overdue one."""
        for variable, plain in self._app_variables.items():
            if self._may_borrow and stack.enter_context(_flask.borrow(variable.get())):
                stack.enter_context(_sqlalchemy.borrowed_session(variable.get().app, self._on_kept))
                continue
            own = _flask.OwnContext(variable, self._may_borrow, self._on_teardown_miss)
            if self._may_borrow:
                self._warn_once("context", "runs a job beside another that has the app context of "
                                f"work(), with the same g but its own database session; {ADVICE}")
            elif left := plain.give(own):
                names = ", ".join(f"g.{name}" for name in left)
                self._warn_once("context", "gives concurrent jobs their own app context, without "
                                f"{names} of work(); {ADVICE}")
            if own.is_flask:
                _own_flask.set(own)
            yield own

    def _on_kept(self) -> None:
        self._warn_once("rollback", "does not roll back db.session after a failed job, because it "
                        "may have earlier writes; commit before work() and at the end of each job")

    def _on_teardown_miss(self, error: Exception) -> None:
        self._warn_once("teardown", f"ignores {error!r} from a teardown function, which does not "
                        "get the objects in g of work() after a job; let it check for them")

    def _warn_once(self, subject: str, message: str) -> None:
        mark = object()
        if self._warned.setdefault(subject, mark) is mark:
            self._warn(message)
