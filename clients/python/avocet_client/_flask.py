"""App contexts of Flask and Quart. Extensions keep a session or a connection in each of them."""
import asyncio
import contextlib
import datetime
import decimal
import enum
import pathlib
import uuid
from collections.abc import Iterator
from contextvars import ContextVar
from typing import Any

# The names of the context variables. They have no public accessor.
FLASK, QUART = "flask.app_ctx", "quart.app_ctx"

_IMMUTABLE = (type(None), int, float, complex, str, bytes, decimal.Decimal, uuid.UUID, enum.Enum,
              datetime.date, datetime.time, datetime.timedelta, datetime.tzinfo, pathlib.PurePath)

_borrowers: dict[int, object] = {}  # by the id of an app context, for all workers of the process


def _copy_plain(value: Any) -> Any:
    """Raises TypeError if the value could hold a connection."""
    kind = type(value)  # isinstance() would evaluate a proxy
    if issubclass(kind, _IMMUTABLE):
        return value
    if kind is dict:
        return {_copy_plain(key): _copy_plain(item) for key, item in value.copy().items()}
    if kind in (list, tuple, set, frozenset):
        return kind(map(_copy_plain, tuple(value)))
    raise TypeError


def derive(parent: Any) -> tuple[Any, dict[str, object]]:
    """Returns a new app context with the plain values of the parent's `g`, and the other values."""
    child, left = parent.app.app_context(), {}
    for name, value in vars(parent.g).copy().items():
        try:
            vars(child.g)[name] = _copy_plain(value)
        except (TypeError, RecursionError):
            if name not in vars(child.g):
                left[name] = value
    return child, left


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


@contextlib.contextmanager
def quart_on_thread(variable: ContextVar[Any], app_context: Any,
                    loop: asyncio.AbstractEventLoop) -> Iterator[None]:
    """Only a coroutine can push Quart's app context, and the teardown needs the event loop."""
    variable.set(app_context)
    error = None
    try:
        yield
    except BaseException as raised:
        error = raised
        raise
    finally:
        asyncio.run_coroutine_threadsafe(
            app_context.app.do_teardown_appcontext(error), loop).result()


@contextlib.contextmanager
def observing(parent: Any) -> Iterator[None]:
    """A new Flask app context that shows all of the parent's `g`, except to its teardown."""
    child, lent = parent.app.app_context(), vars(parent.g).copy()
    child.push()
    values = vars(child.g)
    values.update({name: value for name, value in lent.items() if name not in values})
    try:
        yield
    finally:
        for name, value in lent.items():
            if values.get(name) is value:
                values.pop(name, None)
        child.pop(None)
