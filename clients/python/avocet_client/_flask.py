"""App contexts of Flask and Quart. Extensions keep a session or a connection in each of them."""
import asyncio
import contextlib
import datetime
import decimal
import enum
import pathlib
import sys
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from contextvars import ContextVar
from functools import partial
from typing import Any

# The names of the context variables. They have no public accessor.
FLASK, QUART = "flask.app_ctx", "quart.app_ctx"

_IMMUTABLE = (type(None), int, float, complex, str, bytes, decimal.Decimal, uuid.UUID, enum.Enum,
              datetime.date, datetime.time, datetime.timedelta, datetime.tzinfo, pathlib.PurePath)

COPIED_ITEMS_MAX = 1000  # in one value of `g`, at any depth

_borrowers: dict[int, object] = {}  # by the id of an app context, for all workers of the process


def _copy_plain(value: Any, sizes: list[int]) -> Any:
    """Raises TypeError if the value could hold a connection. Appends each container's size."""
    kind = type(value)  # isinstance() would evaluate a proxy
    if issubclass(kind, _IMMUTABLE):
        return value
    if kind not in (dict, list, tuple, set, frozenset):
        raise TypeError
    sizes.append(len(value))
    if kind is dict:
        return {_copy_plain(key, sizes): _copy_plain(item, sizes)
                for key, item in value.copy().items()}
    return kind([_copy_plain(item, sizes) for item in tuple(value)])


class PlainValues:
    """Gives them to the jobs of one worker. A large one is examined once, and then shared."""

    def __init__(self) -> None:
        self._large: dict[str, tuple[object, bool]] = {}  # by name, with whether it is plain

    def give(self, own: OwnContext) -> list[str]:
        """Returns the names of the values that are left behind."""
        values = vars(own.parent.g).copy()
        large = {name: known for name, known in self._large.items() if values.get(name) is known[0]}
        for name, value in values.items():
            if name not in large:
                sizes: list[int] = []
                try:
                    copy = {name: _copy_plain(value, sizes)}
                except (TypeError, RecursionError):
                    copy = {}
                if sum(sizes) <= COPIED_ITEMS_MAX:
                    own.values.update(copy)
                    continue
                large[name] = value, bool(copy)
            if large[name][1]:
                own.lend(name, value)
        self._large = large  # replaced, because other jobs may be reading it
        return [name for name in values if name not in own.values]


@contextlib.contextmanager
def borrow(app_context: object) -> Iterator[bool]:
    """Yields false if another job has the app context."""
    borrower = object()
    is_free = _borrowers.setdefault(id(app_context), borrower) is borrower
    try:
        yield is_free
    finally:
        if is_free:
            del _borrowers[id(app_context)]


class OwnContext:
    """A new app context beside the current one. Its teardown sees none of that one's objects.

    A teardown function may expect such an object, as `g.db.close()` does. The frameworks would
    then skip the remaining functions, and leak the job's session. So if `g` lacks a value of the
    parent, this class calls the functions itself, and passes such an error to `on_miss`.
    """

    def __init__(self, variable: ContextVar[Any], shares_g: bool,
                 on_miss: Callable[[Exception], None]) -> None:
        self.parent = variable.get()
        self.is_flask = variable.name == FLASK
        self._variable = variable
        self._on_miss = on_miss
        self._app = self.parent.app
        self._context = self._app.app_context()
        self._own_g = self._context.g
        self._visible_g = self.parent.g if shares_g else self._own_g
        self._lent: dict[str, object] = {}
        self._error: BaseException | None = None  # of the job, until the teardown takes it
        self.values: dict[str, object] = vars(self._own_g)

    def lend(self, name: str, value: object) -> None:
        self.values[name] = self._lent[name] = value

    @contextlib.contextmanager
    def flask(self) -> Iterator[None]:
        self._context.push()
        try:
            with self._running():
                yield
        finally:
            if self._is_complete():
                self._context.pop(self._take_error())
            else:
                for step in self._teardown_steps():
                    with self._tolerating():
                        step()

    @contextlib.asynccontextmanager
    async def quart(self) -> AsyncIterator[None]:
        await self._context.push()
        try:
            with self._running():
                yield
        finally:
            await self._end_quart(is_pushed=True)

    @contextlib.contextmanager
    def quart_on_thread(self, loop: asyncio.AbstractEventLoop) -> Iterator[None]:
        """Only a coroutine can push Quart's app context, and the teardown needs the event loop."""
        self._variable.set(self._context)
        try:
            with self._running():
                yield
        finally:
            asyncio.run_coroutine_threadsafe(self._end_quart(is_pushed=False), loop).result()

    async def _end_quart(self, is_pushed: bool) -> None:
        if self._is_complete():
            end = self._context.pop if is_pushed else self._app.do_teardown_appcontext
            await end(self._take_error())
            return
        for step in self._teardown_steps(is_pushed):
            with self._tolerating():
                await step()

    @contextlib.contextmanager
    def _running(self) -> Iterator[None]:
        self._context.g = self._visible_g
        try:
            yield
        except BaseException as error:
            self._error = error
            raise
        finally:
            self._variable.set(self._context)  # the handler may have pushed another, and left it
            self._context.g = self._own_g
            for name, value in self._lent.items():
                if self.values.get(name) is value:
                    self.values.pop(name, None)

    def _take_error(self) -> BaseException | None:
        error, self._error = self._error, None
        return error

    def _is_complete(self) -> bool:
        return not self._lent and vars(self.parent.g).copy().keys() <= self.values.keys()

    def _teardown_steps(self, is_pushed: bool = True) -> Iterator[Callable[[], Any]]:
        """What the framework's pop() calls, in its order."""
        def receivers(name: str) -> list[Any]:
            signal = getattr(sys.modules["flask" if self.is_flask else "quart"], name)
            return list(signal.receivers_for(app)) if hasattr(signal, "receivers") else []

        app, functions, error = self._app, self._app.teardown_appcontext_funcs, self._take_error()
        adapt = app.ensure_sync if self.is_flask else app.ensure_async
        for function in reversed(functions) if self.is_flask else functions:
            yield partial(adapt(function), error)
        for receiver in receivers("appcontext_tearing_down"):
            yield partial(adapt(receiver), app, exc=error)
        self._variable.set(self.parent)
        for receiver in receivers("appcontext_popped") if is_pushed else ():
            yield partial(adapt(receiver), app)

    @contextlib.contextmanager
    def _tolerating(self) -> Iterator[None]:
        try:
            yield
        except (AttributeError, KeyError) as error:
            self._on_miss(error)

    def observing(self) -> contextlib.AbstractContextManager[None]:
        """A further Flask app context that shows all of this one's `g`, except to its teardown."""
        observer = OwnContext(self._variable, False, lambda error: None)
        observer.parent = self.parent  # the teardown may miss its values here too
        for name, value in (self._lent | vars(self._visible_g)).items():
            if name not in observer.values:
                observer.lend(name, value)
        return observer.flask()
