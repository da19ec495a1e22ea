"""Treats Django's databases and caches in a job as Django does in a request.

Otherwise a thread would keep a broken connection for ever. Without Django, nothing happens.
"""
import asyncio
import contextlib
import importlib
import sys
import threading
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any

# asgiref's variables that select the thread of sync_to_async(), and thus its connections.
_THREAD_VARIABLES = "thread_sensitive_context", "async_single_thread_context", "deadlock_context"
_CONNECTION_CLASSES = "BaseDatabaseWrapper", "BaseCache", "CurrentThreadExecutor"

_between_jobs = threading.local()


def _cache_variable() -> ContextVar[Any] | None:
    """It has no public name. Before asgiref 3.8, the caches are not in a context variable."""
    found: object = sys.modules.get("django.core.cache")
    for name in "caches", "_connections", "_storage", "_data":
        found = getattr(found, name, None)
    return found if isinstance(found, ContextVar) else None


def holds_connection(variable: ContextVar[Any], value: object) -> bool:
    """Django's other variables hold values, such as the language and the time zone."""
    if variable.name != "asgiref.local":
        return variable.name in _THREAD_VARIABLES
    entries = getattr(value, "data", value)  # newer versions wrap the dict
    return variable is _cache_variable() or isinstance(entries, dict) and any(
        base.__name__ in _CONNECTION_CLASSES
        for entry in entries.copy().values() for base in type(entry).__mro__)


def _database_module() -> Any:
    conf = sys.modules.get("django.conf")
    if "django.db" in sys.modules and conf and conf.settings.configured:
        return importlib.import_module("django.db")  # waits if another thread is importing it
    return None


def close_old_connections() -> None:
    if db := _database_module():
        db.close_old_connections()


def close_connections() -> None:
    """For a thread that is about to end."""
    if db := _database_module():
        db.connections.close_all()


@contextlib.contextmanager
def connections(is_shared: bool) -> Iterator[None]:
    """As under WSGI, a thread keeps its caches. Otherwise each job would have to connect."""
    close_old_connections()
    for kept, caches in vars(_between_jobs).pop("caches", ()):
        kept.set(caches)
    try:
        yield
    finally:
        if not is_shared and (variable := _cache_variable()) and variable.get(None):
            _between_jobs.caches = [(variable, variable.get())]
        close_old_connections()


def is_in_test_case(loop: asyncio.AbstractEventLoop) -> Future[bool] | None:
    """Whether the loop runs an async test inside the transaction of a TestCase. None means no.

    Only the thread that waits for that loop can tell, because the connections are its own.
    """
    def check() -> bool:
        return any(getattr(block, "_from_testcase", False) for each in db.connections.all()
                   for block in getattr(each, "atomic_blocks", ()))

    if "django.test.testcases" not in sys.modules or not (db := _database_module()):
        return None
    with contextlib.suppress(AttributeError, KeyError, RuntimeError):  # no thread waits for it
        executor = sys.modules["asgiref.sync"].AsyncToSync.loop_thread_executors[loop]
        answer: Future[bool] = executor.submit(check)
        return answer
    return None


@contextlib.asynccontextmanager
async def async_connections(is_shared: bool, in_test: Future[bool] | None) -> AsyncIterator[None]:
    """As under ASGI, the job's queries get a thread, and thus connections, of their own.

    In a TestCase they run on the test's thread instead, since no other can see its rows.
    """
    is_in_test = False
    if in_test is not None:
        is_in_test = await asyncio.shield(asyncio.wrap_future(in_test))
    if is_in_test or not (db := _database_module()):
        yield
        return
    asgiref = importlib.import_module("asgiref.sync")
    if is_shared and (asgiref.SyncToAsync.thread_sensitive_context.get(None) or
                      getattr(asgiref.AsyncToSync.executors, "current", None)):
        yield  # the thread and its connections belong to the caller of work()
        return

    def close() -> None:
        db.connections.close_all()
        if not is_shared and _cache_variable():
            importlib.import_module("django.core.cache").close_caches()

    async with asgiref.ThreadSensitiveContext():
        try:
            yield
        finally:
            await asgiref.sync_to_async(close)()
