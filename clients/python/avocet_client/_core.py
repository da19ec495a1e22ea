"""The calls of a client in one process.

A call checks and encodes its arguments on the caller's thread. It returns a Call or a coroutine,
which runs on the network thread.
"""
import asyncio
import contextvars
import itertools
import math
import queue
import secrets
import threading
from collections.abc import Callable, Coroutine, Iterable
from concurrent.futures import Future
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any, Generic, Literal, TypeVar, cast

from ._connection import NO_MATCH, Answer, Message
from ._handler import Handler
from ._link import Settings, caller_loop, log
from ._publisher import Done, Publisher
from ._threads import Mailbox, resolve, start_loop, uncancellable
from ._values import (DAY_MS, Duration, Properties, check_dedup_id, check_name, check_properties,
                      check_topic, integer, milliseconds, text, to_payload)
from ._worker import GRACE_S, Consumer, WorkOptions
from .errors import AvocetError, UnavailableError

# "duplicate" is a success too: an earlier call, or an earlier try of this one, took effect.
Outcome = Literal["accepted", "duplicate"]
TimeoutState = Literal["fired", "cancelled", "settled", "unknown"]
ScheduleState = Literal["pending", TimeoutState]
SettleState = Literal[Outcome, ScheduleState]
T = TypeVar("T")

UNIX_TIME_MIN = 42_949_670  # the broker reads a smaller number as a delay
CLOSED = "the client is closed; connect() opens it again"


@dataclass
class Call(Generic[T]):
    """A publishing call: what it sends, and how it reads the answer."""
    message: Message
    interpret: Callable[[Answer], T]

    def result(self, outcome: Answer | AvocetError) -> T:
        if isinstance(outcome, AvocetError):
            raise outcome
        return self.interpret(outcome)


def _outcome(answer: Answer) -> Outcome:
    return "duplicate" if "duplicate" in answer.properties else "accepted"


def _state(answer: Answer) -> TimeoutState | None:
    return cast("TimeoutState | None", answer.properties.get("timeout-state"))


def _schedule_state(answer: Answer) -> ScheduleState:
    if "duplicate" not in answer.properties:
        return "pending"
    return cast(ScheduleState, answer.properties.get("schedule-state", "unknown"))


def _schedule_outcome(name: str, answer: Answer) -> Outcome:
    if (state := _schedule_state(answer)) not in ("pending", "unknown"):
        log.warning("the time-out %s was not set, because it has already ended (%s); "
                    "use a new name or reuse, and no earlier dedup_id, "
                    "or check with try_schedule()", name, state)
    return _outcome(answer)


def _settle_state(answer: Answer) -> SettleState:
    if "timeout-pending" in answer.properties:
        return "pending"
    return _state(answer) or _outcome(answer)


def _settle_outcome(name: str, answer: Answer) -> Outcome | TimeoutState:
    state = _settle_state(answer)
    if state != "pending":
        return state
    log.warning("the time-out %s is still pending, because settle() has repeated an earlier "
                "payment; give each payment its own dedup_id, or check with try_settle()", name)
    return "duplicate"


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
        self.closed: Future[None] = uncancellable()
        self._settings = settings
        self._loop = start_loop("avocet-network")
        self._handler_loop: asyncio.AbstractEventLoop | None = None
        self._mailbox = Mailbox(self._loop)
        self._replies = threading.local()  # has a Mailbox of each calling thread's event loop
        self._publisher = Publisher(settings, self._loop)
        self._workers: list[Consumer] = []
        self._stop_timeout_s: float | None = None  # the longest, also of stopped workers
        self._id_prefix, self._id_numbers = secrets.token_hex(12), itertools.count()
        self._lock = threading.RLock()  # for the rest; reentrant for signal handlers
        self._calls: set[Future[Any]] = set()
        self._closing: Future[None] | None = None
        self._accepts_calls = True
        self.closed_from: asyncio.AbstractEventLoop | None = None  # the loop that called close()

    def run(self, call: Call[T] | Coroutine[Any, Any, T]) -> T:
        """Runs one of the calls below, for any thread."""
        if not isinstance(call, Call):
            return self._submit(call, None).result()
        outcome: queue.SimpleQueue[Answer | AvocetError] = queue.SimpleQueue()
        self._publish(call.message, outcome.put, None)
        return call.result(outcome.get())

    async def arun(self, call: Call[T] | Coroutine[Any, Any, T]) -> T:
        loop = asyncio.get_running_loop()
        if not isinstance(call, Call):
            return await asyncio.wrap_future(self._submit(call, loop))
        replies = getattr(self._replies, "mailbox", None)
        if not replies or replies.loop is not loop:
            replies = self._replies.mailbox = Mailbox(loop)
        outcome: asyncio.Future[Answer | AvocetError] = loop.create_future()
        done = partial(replies.post, self._loop, resolve, outcome)
        self._publish(call.message, done, loop)
        try:
            return call.result(await outcome)
        except asyncio.CancelledError:
            self._mailbox.post(None, self._publisher.forget, done)
            raise

    def _publish(self, message: Message, done: Done,
                 loop: asyncio.AbstractEventLoop | None) -> None:
        with self._lock:
            if not self._accepts_calls:
                raise UnavailableError(CLOSED)
            self._mailbox.post(loop, self._publisher.send, message, done, loop)

    def _submit(self, call: Coroutine[Any, Any, T],
                loop: asyncio.AbstractEventLoop | None) -> Future[T]:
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
        await self._publisher.link.start()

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
        return Call(message, lambda answer: _outcome(answer) if dedup_id else "accepted")

    def schedule(self, name: str, topic: str, data: object = None, *,
                 delay: Duration | None = None, at: datetime | None = None,
                 cron: str | None = None, timezone: str | None = None, reuse: bool = False,
                 properties: Properties | None = None, dedup_id: str | None = None,
                 key: str | None = None) -> Call[Outcome]:
        """Sets a time-out, or replaces a pending one. Give one of `delay`, `at` and `cron`.

        Without `reuse` or `cron`, a name that has ended gives "duplicate", and logs a warning.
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
        return Call(message, partial(_schedule_outcome, name))

    def try_schedule(self, name: str, topic: str, data: object = None, *,
                     delay: Duration | None = None, at: datetime | None = None,
                     cron: str | None = None, timezone: str | None = None, reuse: bool = False,
                     properties: Properties | None = None,
                     dedup_id: str | None = None) -> Call[ScheduleState]:
        """Like schedule(), but returns "pending" if the time-out is set, or else how it ended."""
        call = self.schedule(name, topic, data, delay=delay, at=at, cron=cron, timezone=timezone,
                             reuse=reuse, properties=properties, dedup_id=dedup_id)
        return Call(call.message, _schedule_state)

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
        return Call(message, partial(_settle_outcome, name))

    def try_settle(self, name: str, topic: str, data: object = None, *,
                   properties: Properties | None = None, dedup_id: str) -> Call[SettleState]:
        """Like settle(), but returns "pending" if a repeat leaves a reused name pending."""
        call = self.settle(name, topic, data, properties=properties, dedup_id=dedup_id)
        return Call(call.message, _settle_state)

    def cancel(self, name: str, topic: str) -> Call[TimeoutState]:
        """Cancels a time-out, and returns how it has ended. `topic` is the time-out's."""
        # With a key, a repeat would be answered as a duplicate, without the state.
        message = Message(f"$delayed/0;id={check_name(name)}/{check_topic(topic)}", b"", {})
        return Call(message, lambda answer: (
            _state(answer) or ("unknown" if answer.code == NO_MATCH else "cancelled")))

    async def work(self, topic_filter: str | Iterable[str], handler: Handler, *,
                   concurrency: int = 1, time_limit: Duration = "30m",
                   group: str | None = None, stop_timeout: Duration | None = None) -> None:
        """Runs the handler for each job until close(). Returns when it has joined the group.

        That is `$queue/FILTER`, or `$share/GROUP/FILTER`. A job is retried after `time_limit`.
        Several filters share `concurrency`, and are served by the `priority` of their groups.
        `stop_timeout` limits how long close() waits for the running jobs. If every worker has
        one, the longest also limits the wait for the pending calls.
        """
        options = WorkOptions(topic_filter, group, concurrency, time_limit, stop_timeout)
        worker = self._add_worker(handler, options, background=False)
        try:
            await worker.link.start()
        except (Exception, asyncio.CancelledError):
            await asyncio.wrap_future(worker.stop())
            raise

    async def worker(self, topic_filter: str | Iterable[str], handler: Handler, *,
                     concurrency: int = 1, time_limit: Duration = "30m",
                     group: str | None = None, stop_timeout: Duration | None = None) -> Consumer:
        """Like work(), but returns the worker at once. It tries to connect until it is stopped."""
        options = WorkOptions(topic_filter, group, concurrency, time_limit, stop_timeout)
        return self._add_worker(handler, options, background=True)

    def _add_worker(self, handler: Handler, options: WorkOptions, background: bool) -> Consumer:
        with self._lock:
            if self._closing:
                raise UnavailableError(CLOSED)
        if not callable(handler):
            raise TypeError("the handler must be a function")
        if not (loop := caller_loop.get()):
            loop = self._handler_loop = self._handler_loop or start_loop("avocet-handlers")
        worker = Consumer(self._settings, options, handler, loop, background)
        self._workers.append(worker)
        limit_s = math.inf if options.stop_timeout_s is None else options.stop_timeout_s
        self._stop_timeout_s = max(limit_s, self._stop_timeout_s or 0)
        worker.stopped.add_done_callback(lambda _: self._workers.remove(worker))
        return worker

    async def _close(self) -> None:
        began = self._loop.time()
        await asyncio.gather(*(asyncio.wrap_future(worker.stop()) for worker in self._workers))
        with self._lock:
            self._accepts_calls = False
        if self._stop_timeout_s is not None and self._stop_timeout_s < math.inf:
            deadline = max(began + self._stop_timeout_s, self._loop.time())
            self._loop.call_at(deadline + GRACE_S, self._publisher.abort)
        await asyncio.gather(*map(asyncio.wrap_future, self._calls.copy()), return_exceptions=True)
        self._mailbox.drain()
        await self._publisher.close()
        for loop in filter(None, (self._handler_loop, self._loop)):
            loop.call_soon_threadsafe(loop.stop)
        self.closed.set_result(None)

    def _message(self, prefix: str, topic: str, data: object, properties: Properties | None,
                 dedup_id: str | None) -> Message:
        checked = check_properties(properties)
        checked["dedup-id"] = dedup_id or f"{self._id_prefix}{next(self._id_numbers):x}"
        return Message(prefix + check_topic(topic), to_payload(data, self._settings.encode),
                       checked)
