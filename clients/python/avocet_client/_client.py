"""The blocking and the asyncio interface to the calls in _core."""
import asyncio
import contextlib
import functools
import json
import os
import signal
import ssl
import sys
import threading
import time
from collections.abc import AsyncIterable, Callable, Coroutine, Iterable, Iterator
from concurrent.futures import Future
from contextlib import AbstractContextManager
from typing import Any, Concatenate, Self, cast
from urllib.parse import unquote, urlsplit

from ._batch import Batch, EnqueueItem, ScheduleItem
from ._connection import Address, close_inherited_sockets
from ._control import AsyncWorker, Worker
from ._core import ClientStatus, Core, Operation, Outcome
from ._handler import Hook
from ._link import Credentials, Settings
from ._sets import FollowUp, Producer, SetItem, SetOutcome, job_set
from ._values import Decoder, Duration, Encoder, encode_json, integer, milliseconds
from ._worker import Consumer


SIGNAL_CHECK_S = 0.1  # a signal that another thread receives does not end a wait

_process_locks: dict[int, AbstractContextManager[object]] = {}


def _process_lock() -> AbstractContextManager[object]:
    """A new one in each process, which it also identifies. uWSGI forks without Python's hooks."""
    pid = os.getpid()
    if pid not in _process_locks:
        close_inherited_sockets()
        _process_locks.setdefault(pid, threading.RLock())
    return _process_locks[pid]


def _after_fork() -> None:
    _process_locks.clear()  # the id of an ancestor can be used again
    close_inherited_sockets()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)


def _tls_context(tls: object) -> ssl.SSLContext | None:
    if not tls or hasattr(tls, "wrap_socket"):  # gevent and others have a class of their own
        return cast("ssl.SSLContext | None", tls or None)
    if not isinstance(tls, (str, os.PathLike)):
        raise TypeError("tls must be the path of a CA file or an ssl.SSLContext, not "
                        + type(tls).__name__)
    if "-----BEGIN" in (path := os.fsdecode(tls)):  # not quoted: it may hold a key
        raise ValueError("tls must be the path of a CA file, not its content")
    try:
        return ssl.create_default_context(cafile=path)
    except OSError as error:
        raise ValueError(f"tls: cannot read CA certificates from {path!r}: {error}") from error


def _parse_url(text: str, username: str | None, password: str | None,
               tls: ssl.SSLContext | None) -> Address:
    url = urlsplit(text)
    schemes = ["mqtts"] if tls else ["mqtt", "mqtts"]
    if url.scheme not in schemes or not url.hostname or url.path.strip("/") or url.query:
        # Not quoted: it may hold a password.
        raise ValueError("each URL must be " + " or ".join(f"{s}://HOST:PORT" for s in schemes))
    if url.scheme == "mqtts":
        tls = tls or ssl.create_default_context()
    username = unquote(url.username) if url.username else username
    password = unquote(url.password) if url.password else password
    if password is not None and username is None:
        raise ValueError("a password requires a username")
    return Address(url.hostname, url.port or (8883 if tls else 1883), tls, username, password)


@contextlib.contextmanager
def _closing_on_signals(core: Core) -> Iterator[None]:
    """A second signal has its usual effect. So has a signal to a child that a handler forks."""
    pid = os.getpid()

    def on_signal(number: int, frame: object) -> None:
        restore.close()
        if os.getpid() == pid:
            core.start_closing()
        else:
            signal.raise_signal(number)

    with contextlib.ExitStack() as restore:
        for number in (signal.SIGTERM, signal.SIGINT):
            restore.callback(signal.signal, number, signal.signal(number, on_signal))
        yield


class _Base:
    _is_async = False

    def __init__(self, urls: str | Iterable[str], *, username: str | None = None,
                 password: str | None = None,
                 tls: ssl.SSLContext | str | os.PathLike[str] | None = None,
                 timeout: Duration = 30, keep_alive: Duration = 30,
                 max_pending_bytes: int = 64 << 20, credentials: Credentials | None = None,
                 around: Hook | None = None, encode: Encoder = encode_json,
                 decode: Decoder = json.loads) -> None:
        """Connects to one of the nodes on its first use in each process, and fails over.

        tls: the path of a file with the trusted CAs (PEM), or a context. It needs mqtts:// URLs.
        timeout: how long a call is repeated; at most 60 s, and half of `duplicate_window`.
        keep_alive: a process that is blocked for longer can lose its jobs to other workers.
        max_pending_bytes: bounds the unanswered calls. Each counts as its message and 1 KiB.
        credentials: returns (username, password) before each connection attempt. It may be async.
        around: gets each job, and returns a context manager in which the handler runs.
        encode, decode: replace JSON. Bytes are always sent unchanged.
        """
        context = _tls_context(tls)
        addresses = [_parse_url(url, username, password, context)
                     for url in ([urls] if isinstance(urls, str) else urls)]
        if not addresses:
            raise ValueError("a client needs at least one URL")
        if credentials and any(address.username for address in addresses):
            raise ValueError("give either credentials or a username, not both")
        functions = {"credentials": credentials, "around": around, "encode": encode,
                     "decode": decode}
        for name, function in functions.items():
            if function is not None and not callable(function):
                raise TypeError(f"{name} must be a function")
        self._settings = Settings(
            addresses, milliseconds("timeout", timeout, 1, 60_000) / 1000,
            milliseconds("keep_alive", keep_alive, 5000, 65_535_000) // 1000,
            integer("max_pending_bytes", max_pending_bytes, 1, sys.maxsize),
            credentials, around, encode, decode)
        # A child keeps its parent's core unused, so that no finalizer of it runs.
        self._cores: dict[object, Core] = {}

    def status(self) -> ClientStatus:
        """For a health probe. It never waits, and makes a client connect that has not yet."""
        return self._core.status(asyncio._get_running_loop() if self._is_async else None)

    @property
    def _core(self) -> Core:
        return self._open(again=False)

    def _open(self, again: bool) -> Core:
        """A close() ends with its event loop: a test suite runs an ASGI application many times."""
        process = _process_lock()
        with process:
            core = self._cores.get(process)
            if not core or (core.closed.done() and
                            (again or core.closed_from and core.closed_from.is_closed())):
                core = self._cores[process] = Core(self._settings)
            return core

    def _start_closing(self) -> Future[None] | None:
        """Returns what to wait for, except in a handler."""
        core = self._core
        if not core.start_closing():
            return None
        with contextlib.suppress(RuntimeError):
            core.closed_from = asyncio.get_running_loop()
        return core.closed


def _returning[**P, T](kind: Callable[[Consumer], T],
                       call: Callable[Concatenate[Core, P], Coroutine[Any, Any, Consumer]]
                       ) -> Callable[Concatenate[Core, P], Coroutine[Any, Any, T]]:
    async def method(core: Core, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return kind(await call(core, *args, **kwargs))
    functools.update_wrapper(method, call)
    return method


def _blocking[**P, T](call: Callable[Concatenate[Core, P], Operation[T]]
                      ) -> Callable[Concatenate[_Base, P], T]:
    def method(self: _Base, /, *args: P.args, **kwargs: P.kwargs) -> T:
        core = self._open(again=call.__name__ == "connect")
        return core.run(call(core, *args, **kwargs))
    functools.update_wrapper(method, call)
    return method


def _awaitable[**P, T](call: Callable[Concatenate[Core, P], Operation[T]]
                       ) -> Callable[Concatenate[_Base, P], Coroutine[Any, Any, T]]:
    async def method(self: _Base, /, *args: P.args, **kwargs: P.kwargs) -> T:
        core = self._open(again=call.__name__ == "connect")
        operation = call(core, *args, **kwargs)
        del args, kwargs  # very many calls can wait
        return await core.arun(operation)
    functools.update_wrapper(method, call)
    return method


class Client(_Base):
    """Calls block, and any thread may make them. Async handlers share a private event loop."""
    connect = _blocking(Core.connect)
    enqueue = _blocking(Core.enqueue)
    publish = _blocking(Core.publish)
    schedule = _blocking(Core.schedule)
    try_schedule = _blocking(Core.try_schedule)
    settle = _blocking(Core.settle)
    try_settle = _blocking(Core.try_settle)
    cancel = _blocking(Core.cancel)
    job_set = _blocking(job_set)
    result = _blocking(Core.result)
    work = _blocking(Core.work)
    work_batch = _blocking(Core.work_batch)
    worker = _blocking(_returning(Worker, Core.worker))

    def enqueue_many(self, items: Iterable[EnqueueItem]) -> list[Outcome | Exception]:
        """Enqueues each item, a dict of the arguments of enqueue(). It is not one transaction.

        Returns each item's outcome or error, in their order. It reads the items as there is room
        for them. Once an item has had no answer within `timeout`, the rest are not sent.
        """
        return Batch(core := self._core, core.enqueue).run(items)

    def enqueue_set(self, name: str, items: Iterable[SetItem], *, then: FollowUp,
                    deadline: Duration, size: int | None = None) -> SetOutcome:
        """Stores up to a million jobs, and the job `then` for when they have all ended.

        Returns "pending" once all are stored. After an error or a crash, repeat the call with the
        same items in the same order: that doubles nothing. If the set has ended, this logs a
        warning and returns how; if its deadline came before all were stored, it raises.
        deadline: `then` comes after this time at the latest. Unfinished jobs then run uncounted.
        size: the number of items, if they have no length.
        """
        return Producer(self._core, name, items, then, deadline, size).run(items)

    def schedule_many(self, items: Iterable[ScheduleItem]) -> list[Outcome | Exception]:
        """Like enqueue_many(), with the arguments of schedule()."""
        return Batch(core := self._core, core.schedule).run(items)

    def run(self) -> None:
        """Waits on the main thread until SIGTERM, SIGINT or close() has closed the client.

        Raises AvocetError if an error in the library has ended the client.
        """
        with _closing_on_signals(core := self._core):
            while not core.closed.done():
                time.sleep(SIGNAL_CHECK_S)
        if core.failure:
            raise core.failure

    def close(self) -> None:
        """Finishes running jobs and pending calls, and disconnects. A handler does not wait."""
        if closed := self._start_closing():
            closed.result()

    def __enter__(self) -> Self:
        self._open(again=True)
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class AsyncClient(_Base):
    """Calls are coroutines. Async handlers run on the event loop that has called work()."""
    _is_async = True
    connect = _awaitable(Core.connect)
    enqueue = _awaitable(Core.enqueue)
    publish = _awaitable(Core.publish)
    schedule = _awaitable(Core.schedule)
    try_schedule = _awaitable(Core.try_schedule)
    settle = _awaitable(Core.settle)
    try_settle = _awaitable(Core.try_settle)
    cancel = _awaitable(Core.cancel)
    job_set = _awaitable(job_set)
    result = _awaitable(Core.result)
    work = _awaitable(Core.work)
    work_batch = _awaitable(Core.work_batch)
    worker = _awaitable(_returning(AsyncWorker, Core.worker))

    async def enqueue_many(self, items: Iterable[EnqueueItem] | AsyncIterable[EnqueueItem]
                           ) -> list[Outcome | Exception]:
        """See Client.enqueue_many()."""
        return await Batch(core := self._core, core.enqueue).arun(items)

    async def enqueue_set(self, name: str, items: Iterable[SetItem] | AsyncIterable[SetItem], *,
                          then: FollowUp, deadline: Duration,
                          size: int | None = None) -> SetOutcome:
        """See Client.enqueue_set()."""
        return await Producer(self._core, name, items, then, deadline, size).arun(items)

    async def schedule_many(self, items: Iterable[ScheduleItem] | AsyncIterable[ScheduleItem]
                            ) -> list[Outcome | Exception]:
        """See Client.schedule_many()."""
        return await Batch(core := self._core, core.schedule).arun(items)

    async def run(self) -> None:
        """See Client.run()."""
        with _closing_on_signals(core := self._core):
            while not core.closed.done():
                await asyncio.sleep(SIGNAL_CHECK_S)
        if core.failure:
            raise core.failure

    async def close(self) -> None:
        """Finishes running jobs and pending calls, and disconnects. A handler does not wait."""
        if closed := self._start_closing():
            await asyncio.wrap_future(closed)

    async def __aenter__(self) -> Self:
        self._open(again=True)
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()
