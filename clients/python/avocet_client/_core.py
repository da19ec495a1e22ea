"""The calls of a client in one process.

A call checks and encodes its arguments on the caller's thread. It returns an Operation,
which runs on the network thread.
"""
import asyncio
import contextlib
import contextvars
import itertools
import logging
import math
import queue
import secrets
import threading
from collections.abc import Callable, Coroutine, Iterable, Iterator, Sized
from concurrent.futures import CancelledError, Future
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import Any, Literal, cast

from ._connection import NO_MATCH, RESULT_TOPIC, Answer, Message
from ._failure import Backoff
from ._handler import BatchHandler, Handler
from ._link import Settings, caller_context, caller_loop
from ._log import Log
from ._publisher import Done, Publisher, outage
from ._quorum import NO_QUORUM
from ._results import Results, StoredResult
from ._threads import LoopThread, Mailbox, resolve, spawn, uncancellable
from ._values import (DAY_MS, Duration, Properties, check_dedup_id, check_name, check_properties,
                      check_result_topic, check_topic, expiry_seconds, integer, milliseconds, text,
                      to_payload)
from ._worker import GRACE_S, Consumer, WorkOptions
from .errors import AvocetError, UnavailableError

# "duplicate" is a success too: an earlier call, or an earlier try of this one, took effect.
Outcome = Literal["accepted", "duplicate"]
# No session, queue or subscriber has got an "unmatched" message.
PublishOutcome = Literal[Outcome, "unmatched"]
TimeoutState = Literal["fired", "cancelled", "settled", "unknown"]
ScheduleState = Literal["pending", TimeoutState]
SettleState = Literal[Outcome, ScheduleState]
# Calls are sent at once only while it is "connected". A "failed" client has had an internal error.
ClientState = Literal["connecting", "refused", "connected", "closing", "closed", "failed"]

UNIX_TIME_MIN = 42_949_670  # the broker reads a smaller number as a delay
COLLECTIONS_CHECK_S = 0.02
CLOSED = "the client is closed; connect() opens it again"


@dataclass(frozen=True)
class ClientStatus:
    state: ClientState
    pending: int  # calls that wait for an answer
    problem: str | None = None  # why `has_quorum` is false, unless the client was closed
    # Whether it is connected to a node with a quorum. Otherwise nothing can be stored.
    has_quorum: bool = field(default=False, compare=False)


@dataclass
class Call[T]:
    """A publishing call: what it sends, and how it reads the answer."""
    message: Message
    interpret: Callable[[Answer], T]
    warning: Callable[[Answer], str | None] = lambda answer: None


@dataclass(slots=True)
class Lookup[T]:
    """A call of result(). It needs no task, because very many of them can wait."""
    topic: str
    wait_s: float
    interpret: Callable[[Message | None], T]


type Operation[T] = Call[T] | Lookup[T] | Coroutine[Any, Any, T]


def _accepted(answer: Answer) -> Outcome:
    return "accepted"


def _outcome(answer: Answer) -> Outcome:
    return "duplicate" if "duplicate" in answer.properties else "accepted"


def _state(answer: Answer) -> TimeoutState | None:
    return cast("TimeoutState | None", answer.properties.get("timeout-state"))


def _schedule_state(answer: Answer) -> ScheduleState:
    if "duplicate" not in answer.properties:
        return "pending"
    return cast(ScheduleState, answer.properties.get("schedule-state", "unknown"))


def _schedule_warning(name: str, dedup_id: str | None, answer: Answer) -> str | None:
    match answer.properties.get("schedule-state"):
        case "fired" | "cancelled" | "settled" as state:
            return (f"the time-out {name} was not set, because it has already ended ({state}); "
                    "use a new name or reuse, and no earlier dedup_id, "
                    "or check with try_schedule()")
        case "unknown" if dedup_id:
            return (f"the time-out {name} was not set, because another message to its topic has "
                    f"used the dedup_id {dedup_id}; give each time-out its own dedup_id, or none")
    return None


def _settle_state(answer: Answer) -> SettleState:
    if "timeout-pending" in answer.properties:
        return "pending"
    return _state(answer) or _outcome(answer)


def _settle_outcome(answer: Answer) -> Outcome | TimeoutState:
    state = _settle_state(answer)
    return "duplicate" if state == "pending" else state


def _settle_warning(name: str, answer: Answer) -> str | None:
    if _settle_state(answer) != "pending":
        return None
    return (f"the time-out {name} is still pending, because settle() has repeated an earlier "
            "payment; give each payment its own dedup_id, or check with try_settle()")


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
        self.failure: AvocetError | None = None  # if the library has ended the client
        self.log = Log()
        self._settings = settings = replace(settings, log=self.log)
        self._network = LoopThread("avocet-network", self._fail)
        self._loop = self._network.loop
        self._loop.set_exception_handler(self._on_loop_error)
        self._handlers: LoopThread | None = None
        self._mailbox = Mailbox(self._loop)
        self._replies = threading.local()  # has a Mailbox of each calling thread's event loop
        self._publisher = Publisher(settings, self._loop)
        self._results = Results(settings, self._loop)
        self._workers: list[Consumer] = []
        self._stop_timeout_s: float | None = None  # the longest, also of stopped workers
        self._id_prefix, self._id_numbers = secrets.token_hex(12), itertools.count()
        self._lock = threading.RLock()  # for the rest; reentrant for signal handlers
        self._calls: set[Future[Any]] = set()
        self._closing = False
        self._accepts_calls = True
        # The batches whose unread items close() waits for, with the thread that each one blocks.
        self._collections: dict[object, int | None] = {}
        self._has_published = False  # since close() last checked
        self.closed_from: asyncio.AbstractEventLoop | None = None  # the loop that called close()

    def run[T](self, call: Operation[T]) -> T:
        """Runs one of the calls below, for any thread."""
        if not isinstance(call, (Call, Lookup)):
            with self._reporting_failure():
                return self._submit(call, None).result()
        outcome: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self._start(call, outcome.put, None)
        if isinstance(answer := outcome.get(), AvocetError):
            raise answer
        if isinstance(call, Call) and self._warn(call.warning(answer)):
            self.log.flush()
        return call.interpret(answer)

    async def arun[T](self, call: Operation[T]) -> T:
        loop = asyncio.get_running_loop()
        if not isinstance(call, (Call, Lookup)):
            with self._reporting_failure():
                return await asyncio.wrap_future(self._submit(call, loop))
        replies = getattr(self._replies, "mailbox", None)
        if not replies or replies.loop is not loop:
            replies = self._replies.mailbox = Mailbox(loop)
        outcome: asyncio.Future[Any] = loop.create_future()
        done = partial(self._reply, replies, outcome)
        self._start(call, done, loop)
        try:
            answer = await outcome
        except asyncio.CancelledError:
            if isinstance(call, Call):
                self._mailbox.post(None, self._publisher.forget, done)
            else:
                self._mailbox.post(None, self._results.forget, call.topic, done)
            raise
        if isinstance(answer, AvocetError):
            raise answer
        if isinstance(call, Call) and self._warn(call.warning(answer)):
            await self.log.aflush()
        return call.interpret(answer)

    def _start[T](self, call: Call[T] | Lookup[T], done: Callable[[Any], None],
                  loop: asyncio.AbstractEventLoop | None) -> None:
        if isinstance(call, Call):
            self.send(call.message, done, loop)
            return
        with self._lock:
            if not self._accepts_calls:
                raise self._unavailable()
            self._mailbox.post(loop, self._results.read, call.topic, call.wait_s, done, loop)

    def send(self, message: Message, done: Done, loop: asyncio.AbstractEventLoop | None,
             batch: object = None) -> None:
        """`loop` is the caller's. `done` runs on the network thread."""
        send = self._publisher.send_item if batch else self._publisher.send
        with self._lock:
            if not self._accepts_calls:
                if self.failure or batch not in self._collections:
                    raise self._unavailable()
                self._has_published = True
            self._mailbox.post(loop, send, message, done, loop)

    @contextlib.contextmanager
    def reading(self, batch: object, items: object, thread: int | None) -> Iterator[None]:
        """Makes close() wait if the items are a collection. Another iterable may never end."""
        try:
            with self._lock:
                if self._accepts_calls and isinstance(items, Sized):
                    self._collections[batch] = thread
            yield
        finally:
            with self._lock:
                self._collections.pop(batch, None)

    def status(self, loop: asyncio.AbstractEventLoop | None) -> ClientStatus:
        link, pending = self._publisher.link, self._publisher.pending
        if self.failure:
            return ClientStatus("failed", pending, str(self.failure))
        if self._closing:
            return ClientStatus("closed" if self.closed.done() else "closing", pending)
        quorum = self._publisher.quorum
        is_moving = quorum.is_moving()  # the next connection resets it, perhaps during this call
        if (connection := link.current) and quorum.has_quorum(connection):
            return ClientStatus("connected", pending, has_quorum=True)
        if connection or (is_moving or quorum.is_moving()) and not pending and not link.is_refused:
            return ClientStatus("connected", pending, NO_QUORUM)
        self._mailbox.post(None, self._publisher.connect, loop)
        return ClientStatus("refused" if link.is_refused else "connecting", pending, link.problem)

    def start_closing(self) -> bool:
        """For any thread. Returns False in a handler, which must not wait for `closed`."""
        with self._lock:
            for batch, thread in self._collections.copy().items():
                if thread == threading.get_ident():  # a signal handler has interrupted it
                    self._collections.pop(batch, None)
            if not self._closing and not self.failure:
                self._closing = True
                self._loop.call_soon_threadsafe(self._begin_close)
        return not any(worker.is_caller() for worker in self._workers.copy())

    def _begin_close(self) -> None:
        self._close_task = spawn(self._close())

    def _reply[T](self, replies: Mailbox, outcome: asyncio.Future[T], value: T) -> None:
        replies.post(None if self.failure else self._loop, resolve, outcome, value)

    def _warn(self, warning: str | None) -> bool:
        if warning:
            self.log.write(logging.WARNING, "%s", warning, context=contextvars.copy_context())
        return bool(warning)

    def _unavailable(self) -> AvocetError:
        return outage(UnavailableError(str(self.failure or CLOSED)))

    @contextlib.contextmanager
    def _reporting_failure(self) -> Iterator[None]:
        """_fail() cancels the coroutines that callers wait for."""
        try:
            yield
        except (CancelledError, asyncio.CancelledError):
            if self.failure:
                raise self._unavailable() from None
            raise

    def _submit[T](self, call: Coroutine[Any, Any, T],
                   loop: asyncio.AbstractEventLoop | None) -> Future[T]:
        context = contextvars.Context()
        context.run(caller_loop.set, loop)
        context.run(caller_context.set, contextvars.copy_context())
        with self._lock:
            if not self._accepts_calls:
                call.close()
                raise self._unavailable()
            future = context.run(lambda: asyncio.run_coroutine_threadsafe(call, self._loop))
            self._calls.add(future)
        future.add_done_callback(self._calls.discard)
        return future

    async def connect(self) -> None:
        """Connects now, also after close(). Otherwise the first call does."""
        await self._publisher.link.start()

    def enqueue(self, topic: str, data: object = None, *, delay: Duration | None = None,
                properties: Properties | None = None, dedup_id: str | None = None,
                result: str | None = None, expiry: Duration | None = None) -> Call[Outcome]:
        """Stores a job in every group whose filter matches the topic, now or after `delay`.

        properties: such as `traceparent`, or the key of a fair or ordered group.
        dedup_id: a second job with this id is dropped as a duplicate.
        result: the topic on which result() gets its result or its failure. The old value goes.
        expiry: it is dropped if it has to wait for longer; at least a second.
        """
        dedup_id = check_dedup_id(dedup_id)
        due = "0ms" if delay is None else _due_time(delay, None, None)
        prefix = "" if due == "0ms" else f"$delayed/{due}/"
        message = self._message(prefix, topic, data, properties, dedup_id)
        if not prefix:
            message.properties["job-required"] = "true"
        if result is not None:
            message.properties[RESULT_TOPIC] = check_result_topic(result)
        message.expiry_s = expiry_seconds(expiry)
        return Call(message, _outcome if dedup_id else _accepted)

    def publish(self, topic: str, data: object = None, *, expiry: Duration | None = None,
                properties: Properties | None = None,
                dedup_id: str | None = None) -> Call[PublishOutcome]:
        """Sends a message to all subscribers, such as a device's session. It needs no group.

        expiry: no delivery begins later than this after the cluster has accepted the message.
        """
        message = self._message("", topic, data, properties, check_dedup_id(dedup_id))
        message.expiry_s = expiry_seconds(expiry)
        outcome = _outcome if dedup_id else _accepted
        return Call(message,
                    lambda answer: "unmatched" if answer.code == NO_MATCH else outcome(answer))

    def schedule(self, name: str, topic: str, data: object = None, *,
                 delay: Duration | None = None, at: datetime | None = None,
                 cron: str | None = None, timezone: str | None = None, reuse: bool = False,
                 properties: Properties | None = None,
                 dedup_id: str | None = None) -> Call[Outcome]:
        """Sets a time-out, or replaces a pending one. Give one of `delay`, `at` and `cron`.

        Without `reuse` or `cron`, a name that has ended gives "duplicate", and logs a warning. So
        does a `dedup_id` that another message to the topic has used.
        """
        once = "" if cron else ";once=false" if reuse else ";once"
        prefix = f"$delayed/{_due_time(delay, at, cron)};id={check_name(name)}{once}/"
        dedup_id = check_dedup_id(dedup_id)
        message = self._message(prefix, topic, data, properties, dedup_id)
        if cron is not None:
            message.properties["delayed-cron"] = text("cron", cron, 512)
        if timezone is not None:
            if cron is None:
                raise ValueError("timezone requires cron")
            message.properties["delayed-timezone"] = text("timezone", timezone, 512)
        if not message.payload:
            raise ValueError("the payload of a time-out must not be empty")
        return Call(message, _outcome, partial(_schedule_warning, name, dedup_id))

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
               properties: Properties | None = None,
               dedup_id: str | None = None) -> Call[Outcome | TimeoutState]:
        """Cancels a pending time-out and publishes a job in one step, or returns why it cannot.

        `dedup_id` is required, and identifies the payment. A repeat is recognised for seven days;
        a later one can settle a name that was set again with `reuse`.
        """
        if not (dedup_id := check_dedup_id(dedup_id)):
            raise TypeError("settle() needs dedup_id, the payment's idempotency key")
        message = self._message("", topic, data, properties, dedup_id)
        message.properties["delayed-cancel"] = check_name(name)
        return Call(message, _settle_outcome, partial(_settle_warning, name))

    def try_settle(self, name: str, topic: str, data: object = None, *,
                   properties: Properties | None = None, dedup_id: str) -> Call[SettleState]:
        """Like settle(), but returns "pending" if a repeat leaves a reused name pending."""
        call = self.settle(name, topic, data, properties=properties, dedup_id=dedup_id)
        return Call(call.message, _settle_state)

    def cancel(self, name: str, topic: str) -> Call[TimeoutState]:
        """Cancels a time-out, and returns how it has ended. `topic` is the time-out's.

        For a job set, it ends the waiting jobs, and the follow-up still comes.
        """
        # With a key, a repeat would be answered as a duplicate, without the state.
        message = Message(f"$delayed/0;id={check_name(name)}/{check_topic(topic)}", b"", {})
        return Call(message, lambda answer: (
            _state(answer) or ("unknown" if answer.code == NO_MATCH else "cancelled")))

    def result(self, topic: str, *, wait: Duration | None = None) -> Lookup[StoredResult | None]:
        """Returns what a job has kept on this topic, or waits for it, or returns None.

        It never returns None for a value that was kept before the call, and has not expired.
        Raises JobFailedError if the job that names this topic has ended without a result.
        """
        wait_ms = 0 if wait is None else milliseconds("wait", wait, 0, DAY_MS)
        return Lookup(check_topic(topic), wait_ms / 1000, self._results.interpret)

    async def work(self, topic_filter: str | Iterable[str], handler: Handler, *,
                   concurrency: int = 1, time_limit: Duration = "30m",
                   group: str | None = None, stop_timeout: Duration | None = None,
                   attempts: int | None = None, backoff: Backoff | None = None,
                   share_connections: bool = False, reply_prefix: str = "replies/") -> None:
        """Runs the handler for each job until close(). Returns when it has joined the group.

        That is `$queue/FILTER`, or `$share/GROUP/FILTER`. A job is retried after `time_limit`.
        Several filters share `concurrency`, and are served by the `priority` of their groups.
        `stop_timeout` limits how long close() waits for the running jobs. If every worker has
        one, the longest also limits the wait for the pending calls.
        A job becomes a dead letter after `attempts`, or after its group's limit if that is lower.
        `backoff` replaces the group's delay before a retry: a duration, a list whose last entry
        repeats, or a function of the attempt and its error. Up to 20 % is added at random.
        Each job starts with a copy of the context variables of this call, but without Django's
        connections. Concurrent jobs get their own app context of Flask or Quart, with the plain
        values of `g`. With `share_connections`, all jobs share those of this call instead.
        job.reply() answers only a Response Topic that starts with `reply_prefix`.
        """
        options = WorkOptions(topic_filter, group, concurrency, time_limit, stop_timeout, attempts,
                              backoff, share_connections, reply_prefix)
        await self._join(handler, options)

    async def work_batch(self, topic_filter: str | Iterable[str], handler: BatchHandler, *,
                         size: int = 100, wait: Duration = "1s", time_limit: Duration = "30m",
                         group: str | None = None, stop_timeout: Duration | None = None,
                         attempts: int | None = None, backoff: Backoff | None = None,
                         share_connections: bool = False, reply_prefix: str = "replies/") -> None:
        """Like work(), but the handler gets a list of up to `size` jobs, one list at a time.

        It starts when the list is full, or its first job has waited for `wait`. If it raises an
        error, it runs again for each half, so only a job that fails alone uses an attempt.
        RetryError and `time_limit` fail the whole list.
        """
        options = WorkOptions(topic_filter, group, integer("size", size, 1, 1024), time_limit,
                              stop_timeout, attempts, backoff, share_connections, reply_prefix,
                              milliseconds("wait", wait, 0, DAY_MS) / 1000)
        await self._join(handler, options)

    async def _join(self, handler: Handler | BatchHandler, options: WorkOptions) -> None:
        worker = self._add_worker(handler, options, background=False)
        try:
            await worker.link.start()
        except (Exception, asyncio.CancelledError):
            await asyncio.wrap_future(worker.stop())
            raise

    async def worker(self, topic_filter: str | Iterable[str], handler: Handler, *,
                     concurrency: int = 1, time_limit: Duration = "30m",
                     group: str | None = None, stop_timeout: Duration | None = None,
                     attempts: int | None = None, backoff: Backoff | None = None,
                     share_connections: bool = False, reply_prefix: str = "replies/") -> Consumer:
        """Like work(), but returns the worker at once. It tries to connect until it is stopped."""
        options = WorkOptions(topic_filter, group, concurrency, time_limit, stop_timeout, attempts,
                              backoff, share_connections, reply_prefix)
        return self._add_worker(handler, options, background=True)

    def _add_worker(self, handler: Handler | BatchHandler, options: WorkOptions,
                    background: bool) -> Consumer:
        with self._lock:
            if self._closing or self.failure:
                raise self._unavailable()
        if not callable(handler):
            raise TypeError("the handler must be a function")
        if not (loop := caller_loop.get()):
            # A SystemExit in a task is also the outcome of that task, so it fails a job.
            self._handlers = self._handlers or LoopThread("avocet-handlers", lambda error: None)
            loop = self._handlers.loop
        worker = Consumer(self._settings, options, handler, loop, caller_context.get(), background)
        self._workers.append(worker)
        limit_s = math.inf if options.stop_timeout_s is None else options.stop_timeout_s
        self._stop_timeout_s = max(limit_s, self._stop_timeout_s or 0)
        worker.stopped.add_done_callback(lambda _: self._workers.remove(worker))
        return worker

    async def _close(self) -> None:
        began = self._loop.time()
        await asyncio.gather(*(asyncio.wrap_future(worker.stop()) for worker in self._workers))
        if self._stop_timeout_s is not None:  # a log handler may enqueue alerts about the last jobs
            await self.log.adrain(began + self._stop_timeout_s - self._loop.time())
        with self._lock:
            self._accepts_calls = False
        if self._stop_timeout_s is not None and self._stop_timeout_s < math.inf:
            deadline = max(began + self._stop_timeout_s, self._loop.time())
            self._loop.call_at(deadline + GRACE_S, self._abort_calls)
        await self._results.close()
        await asyncio.gather(*map(asyncio.wrap_future, self._calls.copy()), return_exceptions=True)
        await self._finish_collections()
        self._mailbox.drain()
        await self._publisher.close()
        self._end()

    async def _finish_collections(self) -> None:
        """Gives up after a time-out without progress: a caller's event loop may have stopped."""
        progressed = self._loop.time()
        while self._collections and self._loop.time() - progressed < self._settings.timeout_s:
            await asyncio.sleep(COLLECTIONS_CHECK_S)
            if self._has_published or self._publisher.pending:
                self._has_published, progressed = False, self._loop.time()
        with self._lock:
            self._collections.clear()

    def _abort_calls(self) -> None:
        with self._lock:
            self._collections.clear()
        self._publisher.abort("close() has reached its deadline")

    def _end(self) -> None:
        for thread in filter(None, (self._handlers, self._network)):
            thread.stop()
        if not self.closed.done():
            self.closed.set_result(None)

    def _on_loop_error(self, loop: asyncio.AbstractEventLoop, details: dict[str, Any]) -> None:
        """asyncio would log on the network thread. A `handle` shows that a callback has failed."""
        if "handle" in details:
            self._fail(details["exception"])
        elif not self.failure:
            self.log.write(logging.ERROR, "%s", details["message"], error=details.get("exception"))

    def _fail(self, cause: BaseException) -> None:
        """Ends the client after an error in the library, without the event loop's help."""
        why = f"the client has failed: {cause!r}"
        with self._lock:
            if self.failure:
                return
            self.failure = AvocetError(why)
            self.failure.__cause__ = cause
            self._accepts_calls = False
        self.log.write(logging.CRITICAL, "%s", why, error=cause)
        steps: list[Callable[[], object]] = [
            *(partial(worker.abort, why) for worker in self._workers),
            partial(self._publisher.abort, why), partial(self._results.abort, why),
            self._mailbox.drain,
            *(call.cancel for call in self._calls.copy()), self._end]
        for step in steps:
            with contextlib.suppress(Exception):
                step()

    def _message(self, prefix: str, topic: str, data: object, properties: Properties | None,
                 dedup_id: str | None) -> Message:
        checked = check_properties(properties)
        checked["dedup-id"] = dedup_id or f"{self._id_prefix}{next(self._id_numbers):x}"
        return Message(prefix + check_topic(topic), to_payload(data, self._settings.encode),
                       checked)
