"""The calls of a client in one process.

A call checks and encodes its arguments on the caller's thread. It returns a coroutine, which runs
on the network thread.
"""
import asyncio
import contextvars
import math
import threading
import uuid
from collections.abc import Callable, Coroutine, Iterable
from concurrent.futures import Future
from datetime import datetime
from typing import Any, Literal, TypeVar, cast

from ._connection import FAILURE, NO_MATCH, TOPIC_INVALID, Answer, Message
from ._handler import Handler
from ._link import Link, Settings, caller_loop
from ._threads import start_loop
from ._values import (DAY_MS, Duration, Properties, check_dedup_id, check_filter, check_name,
                      check_properties, check_topic, integer, milliseconds, text, to_payload)
from ._worker import OVERHEAD_BYTES, Worker
from .errors import NoGroupError, UnavailableError, UnknownOutcomeError

# "duplicate" is a success too: an earlier call, or an earlier try of this one, took effect.
Outcome = Literal["accepted", "duplicate"]
TimeoutState = Literal["fired", "cancelled", "settled", "unknown"]
T = TypeVar("T")
Call = Coroutine[Any, Any, T]

UNIX_TIME_MIN = 42_949_670  # the broker reads a smaller number as a delay
CLOSED = "the client is closed; connect() opens it again"


def _outcome(answer: Answer) -> Outcome:
    return "duplicate" if "duplicate" in answer.properties else "accepted"


def _state(answer: Answer) -> TimeoutState | None:
    return cast("TimeoutState | None", answer.properties.get("timeout-state"))


def _lacks_group(answer: Answer) -> bool:
    return answer.code == NO_MATCH or (
        answer.code == TOPIC_INVALID and answer.reason.startswith("job-required: no group"))


def _due_time(delay: Duration | None, at: datetime | None, cron: str | None) -> str:
    if [delay, at, cron].count(None) != 2:
        raise ValueError("schedule() needs exactly one of the options delay, at and cron")
    if delay is not None:
        return f"{milliseconds('delay', delay, 0, 3650 * DAY_MS)}ms"
    if at is None:
        return "0"
    if not isinstance(at, datetime) or at.utcoffset() is None:
        raise ValueError("at must be a datetime with a time zone")
    return str(integer("at as a UNIX time", math.ceil(at.timestamp()), UNIX_TIME_MIN, 2 ** 32))


class Core:
    def __init__(self, settings: Settings) -> None:
        self.closed: Future[None] = Future()
        self.closed.set_running_or_notify_cancel()
        self._settings = settings
        self._loop = start_loop("avocet-network")
        self._handler_loop: asyncio.AbstractEventLoop | None = None
        self._link = Link(settings)
        self._workers: list[Worker] = []
        self._pending_bytes = 0
        self._lock = threading.RLock()  # for the rest; reentrant for signal handlers
        self._calls: set[Future[Any]] = set()
        self._closing: Future[None] | None = None
        self._accepts_calls = True
        self.closed_from: asyncio.AbstractEventLoop | None = None  # the loop that called close()

    def submit(self, call: Call[T], loop: asyncio.AbstractEventLoop | None = None) -> Future[T]:
        """Starts one of the coroutines below, from any thread."""
        context = contextvars.Context()
        context.run(caller_loop.set, loop)
        with self._lock:
            if not self._accepts_calls:
                call.close()
                raise UnavailableError(CLOSED)
            future = context.run(lambda: asyncio.run_coroutine_threadsafe(call, self._loop))
            self._calls.add(future)
        future.add_done_callback(self._calls.discard)
        return future

    def start_closing(self) -> bool:
        """For any thread. Returns False in a handler, which must not wait for `closed`."""
        with self._lock:
            if not self._closing:
                self._closing = asyncio.run_coroutine_threadsafe(self._close(), self._loop)
        return not any(worker.is_caller() for worker in self._workers.copy())

    async def connect(self) -> None:
        """Connects now, also after close(). Otherwise the first call does."""
        await self._link.start()

    def enqueue(self, topic: str, data: object = None, *, delay: Duration | None = None,
                properties: Properties | None = None, dedup_id: str | None = None,
                key: str | None = None) -> Call[Outcome]:
        """Stores a job in every group whose filter matches the topic, now or after `delay`.

        properties: such as `traceparent`, or the key of a fair or ordered group.
        dedup_id: a second job with this id is dropped as a duplicate. `key` is its older name.
        """
        dedup_id = check_dedup_id(dedup_id, key)
        due = _due_time(0 if delay is None else delay, None, None)
        prefix = "" if due == "0ms" else f"$delayed/{due}/"
        message = self._message(prefix, topic, data, properties, dedup_id)
        if not prefix:
            message.properties["job-required"] = "true"
        return self._read(message, lambda answer: _outcome(answer) if dedup_id else "accepted")

    def schedule(self, name: str, topic: str, data: object = None, *,
                 delay: Duration | None = None, at: datetime | None = None,
                 cron: str | None = None, timezone: str | None = None, reuse: bool = False,
                 properties: Properties | None = None, dedup_id: str | None = None,
                 key: str | None = None) -> Call[Outcome]:
        """Sets a time-out, or replaces a pending one. Give one of `delay`, `at` and `cron`.

        Without `reuse` or `cron`, a name that fired or was cancelled or settled gives "duplicate".
        """
        once = "" if reuse or cron else ";once"
        prefix = f"$delayed/{_due_time(delay, at, cron)};id={check_name(name)}{once}/"
        message = self._message(prefix, topic, data, properties, check_dedup_id(dedup_id, key))
        if cron is not None:
            message.properties["delayed-cron"] = text("cron", cron, 512)
        if timezone is not None:
            if cron is None:
                raise ValueError("timezone requires cron")
            message.properties["delayed-timezone"] = text("timezone", timezone, 512)
        if not message.payload:
            raise ValueError("the payload of a time-out must not be empty")
        return self._read(message, _outcome)

    def settle(self, name: str, topic: str, data: object = None, *,
               properties: Properties | None = None, dedup_id: str | None = None,
               key: str | None = None) -> Call[Outcome | TimeoutState]:
        """Cancels a pending time-out and publishes a job in one step, or returns why it cannot.

        `dedup_id` is required, and identifies the payment. A repeat is recognised for seven days;
        a later one can settle a name that was set again with `reuse`.
        """
        if not (dedup_id := check_dedup_id(dedup_id, key)):
            raise TypeError("settle() needs dedup_id, the payment's idempotency key")
        message = self._message("", topic, data, properties, dedup_id)
        message.properties["delayed-cancel"] = check_name(name)
        return self._read(message, lambda answer: _state(answer) or _outcome(answer))

    async def cancel(self, name: str, topic: str) -> TimeoutState:
        """Cancels a time-out, and returns how it has ended. `topic` is the time-out's."""
        # With a key, a repeat would be answered as a duplicate, without the state.
        answer = await self._call(
            Message(f"$delayed/0;id={check_name(name)}/{check_topic(topic)}", b"", {}))
        return _state(answer) or ("unknown" if answer.code == NO_MATCH else "cancelled")

    async def work(self, topic_filter: str | Iterable[str], handler: Handler, *,
                   concurrency: int = 1, time_limit: Duration = "30m",
                   group: str | None = None) -> None:
        """Runs the handler for each job until close(). Returns when it has joined the group.

        That is `$queue/FILTER`, or `$share/GROUP/FILTER`. A job is retried after `time_limit`.
        Several filters share `concurrency`, and are served by the `priority` of their groups.
        """
        with self._lock:
            if self._closing:
                raise UnavailableError(CLOSED)
        if not callable(handler):
            raise TypeError("the handler must be a function")
        prefix = "$queue/" if group is None else f"$share/{text('group', group, 256, '[/+#]')}/"
        filters = [topic_filter] if isinstance(topic_filter, str) else topic_filter
        if not (subscriptions := [prefix + check_filter(each) for each in filters]):
            raise ValueError("work() needs at least one filter")
        if not (loop := caller_loop.get()):
            loop = self._handler_loop = self._handler_loop or start_loop("avocet-handlers")
        worker = Worker(self._settings, subscriptions, handler,
                        integer("concurrency", concurrency, 1, 1024),
                        milliseconds("time_limit", time_limit, 1, 24 * DAY_MS), loop)
        self._workers.append(worker)
        try:
            await worker.link.start()
        except (Exception, asyncio.CancelledError):
            await worker.close()
            self._workers.remove(worker)
            raise

    async def _close(self) -> None:
        await asyncio.gather(*(worker.close() for worker in self._workers))
        with self._lock:
            self._accepts_calls = False
        await asyncio.gather(*map(asyncio.wrap_future, self._calls.copy()), return_exceptions=True)
        await self._link.close()
        for loop in filter(None, (self._handler_loop, self._loop)):
            loop.call_soon_threadsafe(loop.stop)
        self.closed.set_result(None)

    def _message(self, prefix: str, topic: str, data: object, properties: Properties | None,
                 dedup_id: str | None) -> Message:
        return Message(prefix + check_topic(topic), to_payload(data, self._settings.encode),
                       check_properties(properties) | {"dedup-id": dedup_id or uuid.uuid4().hex})

    async def _read(self, message: Message, interpret: Callable[[Answer], T]) -> T:
        return interpret(await self._call(message))

    async def _call(self, message: Message) -> Answer:
        size, limit = message.size + OVERHEAD_BYTES, self._settings.max_pending_bytes
        if self._pending_bytes + size > limit:
            raise UnavailableError(f"pending calls exceed max_pending_bytes ({limit})")
        self._pending_bytes += size
        try:
            async with asyncio.timeout(self._settings.timeout_s):
                answer = await self._repeat(message)
        except TimeoutError:
            why = "the node did not answer in time" if self._link.current else self._link.problem
            if not message.open_tries:
                raise UnavailableError(f"cannot publish to {message.topic}: {why}") from None
        else:
            why = answer.reason
            if "job-required" in message.properties and _lacks_group(answer):
                raise NoGroupError(
                    f"no group stores {message.topic}; start a worker, or declare the group")
            if answer.code < FAILURE or _state(answer):
                return answer
            if not message.open_tries:
                raise answer.refusal(message.topic)
        finally:
            self._pending_bytes -= size
        raise UnknownOutcomeError(f"the message to {message.topic} may have been stored: {why}",
                                  message.properties.get("dedup-id"))

    async def _repeat(self, message: Message) -> Answer:
        while True:
            connection = await self._link.connection()
            try:
                answer = await connection.publish(message)
            except (UnavailableError, UnknownOutcomeError):
                continue
            if not answer.lacks_quorum():
                return answer
            connection.drop(ConnectionError(answer.reason))
