"""Keeps a connection to one of the nodes. Owner: the network thread."""
import asyncio
import contextvars
import inspect
import itertools
import logging
import random
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from functools import partial

from ._connection import Address, Connection
from ._dialer import Dialer
from ._handler import Hook
from ._log import Log
from ._threads import Pool, spawn
from ._values import Decoder, Encoder
from .errors import AvocetError, RefusedError, UnavailableError

PAUSE_MIN_S, PAUSE_MAX_S = 0.05, 1.0

Credentials = Callable[[], tuple[str, str] | Awaitable[tuple[str, str]]]

# The event loop of the AsyncClient call that has started the current task.
caller_loop: contextvars.ContextVar[asyncio.AbstractEventLoop | None]
caller_loop = contextvars.ContextVar("caller_loop")
# A copy of the context in which that call was made.
caller_context: contextvars.ContextVar[contextvars.Context]
caller_context = contextvars.ContextVar("caller_context")


@dataclass(frozen=True)
class Settings:
    addresses: list[Address]
    timeout_s: float
    keep_alive_s: int
    max_pending_bytes: int
    credentials: Credentials | None
    around: Hook | None
    encode: Encoder
    decode: Decoder
    log: Log = field(default_factory=Log)  # each Core has its own


def _fetch(credentials: Credentials, loop: asyncio.AbstractEventLoop | None,
           timeout_s: float) -> tuple[str, str] | str:
    """Runs the application's callback, on a pool's thread. Returns the login, or why it failed."""
    async def resolve(pending: Awaitable[object]) -> object:
        try:
            return await asyncio.wait_for(pending, timeout_s)
        except BaseException as error:  # SystemExit would end the event loop
            return error

    login: object
    try:
        login = credentials()
        if inspect.isawaitable(login):
            login = (asyncio.run_coroutine_threadsafe(resolve(login), loop).result()
                     if loop and loop.is_running() else asyncio.run(resolve(login)))
    except BaseException as error:
        login = error
    match login:
        case (str(username), str(password)):
            return username, password
        case BaseException():
            return repr(login)
    return "it must return the strings (username, password)"


class Link:
    """Connects on its first use.

    Each new connection passes `prepare`, becomes `current`, and is then given to `on_ready`.
    With `background`, even a refusal of the first connection is tried again.
    A problem is logged again only after a connection for which `is_same_outage` is false.
    """

    def __init__(self, settings: Settings, on_ready: Callable[[Connection], None],
                 prepare: Callable[[Connection], Awaitable[None]] | None = None,
                 background: bool = False,
                 is_same_outage: Callable[[Connection], bool] = lambda ended: False) -> None:
        self.problem = "no node has answered"  # why the last connection or attempt failed
        self.is_refused = False  # whether that was a refusal of the login or of a subscription
        self._on_ready = on_ready
        self._background = background
        self._is_same_outage = is_same_outage
        self._settings = settings
        self._prepare = prepare
        self._pool = Pool()
        self._dialer = Dialer()
        self._prepared: Connection | None = None
        self._task: asyncio.Task[None] | None = None
        self._changed = asyncio.Event()
        self._refusal: AvocetError | None = None
        self._stopped = False

    @property
    def current(self) -> Connection | None:
        return self._prepared if self._prepared and not self._prepared.error else None

    async def connection(self) -> Connection:
        """Raises RefusedError if the first connection is refused. The next call tries again."""
        while not self.current:
            if self._stopped:
                raise UnavailableError("the client is closed")
            if not self._task or self._task.done():
                self._refusal = None
                self._task = spawn(self._maintain())
            await self._changed.wait()
            if self._refusal:
                raise self._refusal
        return self.current

    async def start(self) -> None:
        try:
            await asyncio.wait_for(self.connection(), self._settings.timeout_s)
        except TimeoutError:
            raise UnavailableError(f"cannot connect: {self.problem}") from None

    def stop(self) -> None:
        """Leaves the current connection open, and makes no further one."""
        self._stopped = True
        if self._task:
            self._task.cancel()
        self._pool.close()
        self._notify()

    async def close(self) -> None:
        self.stop()
        if self.current:
            await self.current.close()

    def _notify(self) -> None:
        self._changed.set()
        self._changed.clear()

    async def _open(self, address: Address) -> Connection:
        if self._settings.credentials:
            fetch = partial(_fetch, self._settings.credentials, caller_loop.get(),
                            self._settings.timeout_s)
            try:
                login = await asyncio.wait_for(self._pool.run(fetch), self._settings.timeout_s)
            except TimeoutError:
                login = "it did not answer in time"
            if isinstance(login, str):
                raise ConnectionError(f"the credentials callback failed: {login}")
            address = replace(address, username=login[0], password=login[1])
        connection = Connection()
        try:
            await connection.open(address, self._settings.keep_alive_s, self._pool, self._dialer)
            if self._prepare:
                await self._prepare(connection)
        except BaseException:
            connection.drop(ConnectionError("the connection was given up"))
            raise
        return connection

    async def _maintain(self) -> None:
        addresses = self._settings.addresses
        reported: set[str] = set()
        pause_s = PAUSE_MIN_S
        for address in itertools.cycle(random.sample(addresses, len(addresses))):
            try:
                self._prepared = await self._open(address)
            except Exception as error:
                cause: Exception | None = error
            else:
                self.is_refused = False
                self._notify()
                self._on_ready(self._prepared)
                pause_s = PAUSE_MIN_S
                await self._prepared.ended.wait()
                cause = self._prepared.error
                if not self._is_same_outage(self._prepared):
                    reported.clear()
            self.is_refused = isinstance(cause, RefusedError)
            self.problem = f"{address.host}:{address.port}: {str(cause) or type(cause).__name__}"
            if isinstance(cause, RefusedError) and not self._prepared and not self._background:
                self._refusal = cause
                self._notify()
                return
            if self.problem not in reported:
                self._settings.log.write(logging.WARNING, "no connection to %s", self.problem)
                reported.add(self.problem)
            await asyncio.sleep(pause_s * random.uniform(0.5, 1.5))
            pause_s = min(2 * pause_s, PAUSE_MAX_S)
