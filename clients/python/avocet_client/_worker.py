"""Runs the jobs of some groups. Handlers never run on the network thread, which owns the rest."""
import asyncio
import contextlib
import contextvars
import functools
import logging
import shlex
from collections import OrderedDict
from collections.abc import Callable, Coroutine, Iterable
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, Literal

from ._claims import Claims
from ._collector import Collector
from ._connection import FAILURE, MAX_DELIVERIES, Connection, Message
from ._delivery import Delivery, Identity, jobs_to_report
from ._failure import Backoff, Failure, RetryPolicy
from ._handler import Invocation, calling_job, for_batch
from ._inheritance import Inheritance, run_beside
from ._link import Link, Settings
from ._threads import Mailbox, Pool, resolve, spawn, uncancellable
from ._typed import handler_data_type, unreadable_fields
from ._values import (DAY_MS, Duration, check_filter, check_group, check_reply_prefix, integer,
                      matches, milliseconds)
from .errors import AvocetError, RetryError

EXTEND_INTERVAL_S = 0.3  # ack_timeout_s can be set to 1 s at any time
QOS0_BYTES_MAX = 16 << 20  # the broker's window does not limit these messages
# A handler that is overdue for this long no longer counts, or one bad job could stop all workers.
HUNG_AFTER_S = 300
# For an abandoned handler to end, and after a stop's deadline also for the DISCONNECT.
GRACE_S = 0.5
ASSESS_MAX_S = 5  # for the backoff function, and the text of an error
DEADLINE = "the worker has reached the deadline of its stop"

# Only a "working" worker takes jobs. A "refused" one keeps trying to connect.
WorkerState = Literal["connecting", "refused", "working", "paused", "stopping", "stopped"]


@dataclass(frozen=True)
class WorkerStatus:
    state: WorkerState
    running: int  # handlers, including those that were told to stop
    problem: str | None = None  # why the worker is not "working", unless it was told to stop


def seconds_or_none(what: str, value: Duration | None) -> float | None:
    return None if value is None else milliseconds(what, value, 0, 24 * DAY_MS) / 1000


class WorkOptions:
    def __init__(self, filters: str | Iterable[str], group: str | None, concurrency: int,
                 time_limit: Duration, stop_timeout: Duration | None, attempts: int | None,
                 backoff: Backoff | None, share_connections: bool, reply_prefix: str,
                 batch_wait_s: float | None = None) -> None:
        prefix = "$queue/" if group is None else f"$share/{check_group(group)}/"
        self.filters = [check_filter(each)
                        for each in ([filters] if isinstance(filters, str) else filters)]
        self.subscriptions = [prefix + each for each in self.filters]
        if not self.subscriptions:
            raise ValueError("work() needs at least one filter")
        self.concurrency = integer("concurrency", concurrency, 1, 1024)
        self.batch_wait_s = batch_wait_s  # None: the handler takes one job
        self.handlers = concurrency if batch_wait_s is None else 1  # that run at a time
        self.limit_ms = milliseconds("time_limit", time_limit, 1, 24 * DAY_MS)
        self.stop_timeout_s = seconds_or_none("stop_timeout", stop_timeout)
        self.retries = RetryPolicy(attempts, backoff)
        if not isinstance(share_connections, bool):
            raise TypeError(f"share_connections must be True or False, not {share_connections!r}")
        self.share_connections = share_connections
        self.reply_prefix = check_reply_prefix(reply_prefix)


class Consumer:
    """Its own connection keeps publishers from delaying acknowledgements.

    A handler that runs past its time limit is overdue, and gives up its slot. With more of them
    than slots, the worker leaves its groups. So at most twice `concurrency` handlers run.
    A handler whose job is lost keeps its slot, and the worker asks for that many jobs fewer.

    Any thread may call the public methods.
    """

    def __init__(self, settings: Settings, options: WorkOptions, handler: Callable[[Any], object],
                 handler_loop: asyncio.AbstractEventLoop, context: contextvars.Context,
                 background: bool) -> None:
        self.link = Link(settings, self._on_ready, self._prepare, background)
        self.started: Future[bool] = uncancellable()  # false if it stops before it has joined
        self.stopped: Future[None] = uncancellable()
        self._settings = settings
        self._options = options
        self._name = "the worker of " + ", ".join(options.subscriptions)
        self._handler = handler
        self._log = settings.log
        self._inheritance = Inheritance(
            context, options.handlers, options.share_connections, handler_loop,
            functools.partial(self._log.write, logging.WARNING, "%s %s", self._name))
        self._context = self._inheritance.context
        self._data_type: Any = Any
        try:
            self._data_type = handler_data_type(handler)
            for name, cause in unreadable_fields(self._data_type).items():
                self._log.write(logging.WARNING, "%s leaves %s as it is decoded, because its "
                                "annotation cannot be read: %s", self._name, name, cause)
        except Exception as error:
            self._log.write(logging.WARNING, "%s leaves job.data as it is decoded, because the "
                            "handler's annotation cannot be read: %s", self._name, error)
        self._loop = asyncio.get_running_loop()
        self._network, self._handlers = Mailbox(self._loop), Mailbox(handler_loop)
        self._pool = Pool()
        self._claims = Claims()
        self._collector = None if options.batch_wait_s is None else Collector(
            options.concurrency, options.batch_wait_s, self._invoke)
        self._waiting: OrderedDict[Delivery, None] = OrderedDict()
        # The jobs that have a slot. Another delivery of one of them waits for it.
        self._active: dict[Identity, Delivery] = {}
        self._idle = asyncio.Event()
        self._qos0_bytes = 0
        self._in_time: set[Invocation] = set()  # running handlers that are not overdue
        self._overdue = 0
        self._tasks: set[asyncio.Task[None]] = set()
        self._membership = asyncio.Lock()
        self._latest: Connection | None = None  # it may still be subscribing
        self._member: Connection | None = None  # the connection that has subscribed
        self._member_jobs = 0  # its job-concurrency
        self._closing = False
        self._failure: str | None = None  # why it has stopped by itself
        self._assessing = 0  # failures whose assessment runs on the pool
        self._limited: set[str] = set()  # the subscriptions whose low max_deliveries was logged
        self._interrupted: list[Delivery] = []  # by the deadline; they are still to be reported
        self._unstarted: list[Delivery] = []  # at the deadline
        self._disconnecting: asyncio.Task[None] | None = None
        self._deadline: asyncio.Future[None] = self._loop.create_future()
        if background:
            self._spawn(self._connect())

    def status(self) -> WorkerStatus:
        running, concurrency = len(self._in_time) + self._overdue, self._options.concurrency
        if self._closing:
            return WorkerStatus("stopped" if self.stopped.done() else "stopping", running,
                                self._failure)
        if not self.link.current:
            return WorkerStatus("refused" if self.link.is_refused else "connecting", running,
                                self.link.problem)
        if self._overdue <= self._options.handlers and len(self._lost_jobs()) < concurrency:
            return WorkerStatus("working", running)
        return WorkerStatus("paused", running, "handlers that were told to stop are running")

    def is_caller(self) -> bool:
        """Whether the calling code belongs to one of this worker's jobs."""
        job = calling_job.get()
        return isinstance(job, Delivery) and self._active.get(job.identity) is job

    def stop(self, timeout_s: float | None = None) -> Future[None]:
        """Of several calls, the earliest deadline counts."""
        self._network.post(None, self._start_closing,
                           self._options.stop_timeout_s if timeout_s is None else timeout_s)
        return self.stopped

    def abort(self, why: str) -> None:
        """Ends at once, without the event loop's help. Only for the network thread."""
        self._closing, self._failure = True, why
        self._end()
        self._abandon_all()
        if self._latest:
            self._latest.drop(AvocetError(why))

    def _spawn(self, coroutine: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = spawn(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _connect(self) -> None:
        with contextlib.suppress(AvocetError):  # it was stopped
            await self.link.connection()

    def _start_closing(self, timeout_s: float | None) -> None:
        if timeout_s is not None:
            self._loop.call_later(timeout_s, resolve, self._deadline, None)
        if not self._closing:
            self._closing = True
            if self._collector:
                self._collector.stop_waiting()
            self._spawn(self._close())

    async def _close(self) -> None:
        drained = self._spawn(self._drain())
        await asyncio.wait([drained, self._deadline], return_when=asyncio.FIRST_COMPLETED)
        if not drained.done():
            await self._expire(drained)
        else:
            await self._log.aflush()
        self._end()

    def _end(self) -> None:
        self._pool.close()
        if not self.started.done():
            self.started.set_result(False)
        if not self.stopped.done():
            self.stopped.set_result(None)

    async def _drain(self) -> None:
        if not self.link.current and not self._active:
            self.link.stop()
        # No job follows the UNSUBACK. After a reconnect, there is another one to wait for.
        await self._update_membership()
        while self._active or self._waiting:
            self._idle.clear()
            await self._idle.wait()
            await self._update_membership()
        await self._disconnect()

    async def _expire(self, drained: asyncio.Task[None]) -> None:
        self._interrupted = [job for job in self._active.values() if job.id and not job.lost]
        self._unstarted = [job for job in self._waiting
                           if job.id and job.identity not in self._active]
        for job in self._active.values():
            self._log.write(logging.ERROR, "abandoned %r: %s", job, DEADLINE, job=job)
        self._abandon_all()
        await asyncio.gather(asyncio.wait([drained], timeout=GRACE_S), self._log.aflush())
        await asyncio.wait([self._disconnect()], timeout=GRACE_S)
        if self._latest:
            self._latest.drop(AvocetError(DEADLINE))

    def _abandon_all(self) -> None:
        self.link.stop()
        self._forget(*self._waiting)
        for job in self._active.values():
            job.lose()
        for invocation in self._in_time:
            invocation.cancel()

    def _disconnect(self) -> asyncio.Task[None]:
        """First returns the jobs that a deadline has left. Their handlers have had time to end."""
        async def disconnect() -> None:
            is_last = self._options.retries.is_last
            await asyncio.gather(
                *(job.reject_abandoned(
                    Failure(f"AvocetError: {DEADLINE}", "", is_last(job.bound_attempt), 0))
                  for job in jobs_to_report(self._interrupted, self._options.retries)),
                *(job.hand_back(DEADLINE) for job in self._unstarted))
            await self.link.close()

        self._disconnecting = self._disconnecting or self._spawn(disconnect())
        return self._disconnecting

    async def _prepare(self, connection: Connection) -> None:
        self._latest = connection
        connection.on_message = functools.partial(self._accept, connection)
        connection.on_end = self._detach_all
        self._extend(connection)
        await self._join_or_leave(connection)

    def _on_ready(self, connection: Connection) -> None:
        if not self.started.done():
            self.started.set_result(True)
        self._claims.subscribed()
        self._spawn(self._shed_surplus(connection))
        self._dispatch()

    async def _watch_claims(self) -> None:
        for job in self._claims.awaited():
            await job.is_bound()
        await self._update_membership()

    async def _shed_surplus(self, connection: Connection) -> None:
        """Returns the jobs that come in place of lost ones, while those handlers have the slots."""
        await self._watch_claims()
        await asyncio.sleep(GRACE_S)
        while self._lost_jobs() and not connection.error:
            for job in list(self._waiting):
                if job.id and job.identity not in self._active:
                    self._forget(job)
                    self._spawn(job.hand_back("the worker has no free slot"))
            await asyncio.sleep(GRACE_S)

    def _lost_jobs(self) -> set[Identity]:
        return {identity for identity, job in self._active.copy().items() if job.lost}

    def _wanted_jobs(self, current: int) -> int:
        """The job-concurrency to subscribe with, or 0 to leave. `current` is the present one."""
        if self._closing or self._overdue > self._options.handlers:
            awaited = len(self._claims.awaited())  # it subscribes only to get these back
            return awaited and max(awaited, current)
        resent = {job.identity for job in self._waiting}
        return self._options.concurrency - len(self._lost_jobs() - resent)

    async def _join_or_leave(self, connection: Connection) -> None:
        async with self._membership:
            current = self._member_jobs if self._member is connection else 0
            while (wanted := self._wanted_jobs(current)) != current:
                properties = {"job-properties": "true", "job-token": self._claims.token,
                              "job-concurrency": str(wanted), MAX_DELIVERIES: "true"}
                for subscription in self._options.subscriptions:
                    answer = await (connection.subscribe(subscription, properties) if wanted
                                    else connection.unsubscribe(subscription))
                    if wanted and answer.code >= FAILURE:
                        raise answer.refusal(subscription)
                self._member = connection
                self._member_jobs = current = wanted

    async def _update_membership(self) -> None:
        if (connection := self._latest) and not connection.error:
            try:
                await self._join_or_leave(connection)
            except AvocetError as error:
                connection.drop(error)

    def _extend(self, connection: Connection) -> None:
        if connection.error:
            return
        if self._handlers.loop.is_closed():
            self._failure = "its event loop was closed"
            self._log.write(logging.ERROR, "%s stops: %s", self._name, self._failure)
            self._start_closing(0)
            return
        if self._active or self._waiting:
            connection.extend_jobs()
        self._loop.call_later(EXTEND_INTERVAL_S, self._extend, connection)

    def _detach_all(self) -> None:
        self._forget(*self._waiting)
        for job in self._active.values():
            if not job.id:
                job.lose()
        self._claims.disconnected([job for job in self._active.values() if not job.lost])
        self._dispatch()

    def _accept(self, connection: Connection, message: Message) -> None:
        job = Delivery(self._settings, connection, message, self._options.reply_prefix)
        job._data_type, job._context = self._data_type, self._context
        if self._options.retries.attempts:
            self._apply_attempts(job, self._options.retries.attempts)
        if message.packet_id and not job.id:
            connection.drop(AvocetError("a job has no id"))
        elif not job.id and self._qos0_bytes > QOS0_BYTES_MAX:
            self._log.write(logging.ERROR,
                            "dropped a QoS 0 message to %s: too many wait; use QoS 1", job.topic)
        elif not self._claims.recognize(job) and not self._deadline.done():
            self._qos0_bytes += job.qos0_bytes
            self._waiting[job] = None
            if job.identity in self._active:
                self._spawn(self._update_membership())
            self._dispatch()

    def _apply_attempts(self, job: Delivery, attempts: int) -> None:
        if job.attempt >= attempts:
            job.is_last_attempt = True
        if not job.max_deliveries or job.max_deliveries >= attempts:
            return
        groups = [group for group, each in zip(self._options.subscriptions, self._options.filters)
                  if matches(each, job.topic)]
        if not self._limited.issuperset(groups):
            self._limited.update(groups)
            commands = (f"avocetctl queues set {shlex.quote(group)} max_deliveries={attempts}"
                        for group in groups)
            self._log.write(logging.WARNING, "jobs on %s get %d attempts instead of %d, because of "
                            "their group's limit; raise it with: %s", job.topic,
                            job.max_deliveries, attempts, " or ".join(commands))

    def _forget(self, *jobs: Delivery) -> None:
        for job in jobs:
            self._waiting.pop(job, None)
            self._qos0_bytes -= job.qos0_bytes

    def _dispatch(self) -> None:
        # Until the SUBACK is handled, a stop would drop the connection under a running job.
        while self._waiting and len(self._active) < self._options.concurrency and self.link.current:
            job = next((job for job in self._waiting if job.identity not in self._active), None)
            if not job:
                break
            del self._waiting[job]
            self._active[job.identity] = job
            self._spawn(self._process(job))
        if not self._active:
            self._idle.set()

    async def _process(self, job: Delivery) -> None:
        try:
            if not job.lost:
                await self._finish(job, *await job.end(await self._run(job)))
        except Exception as error:
            if not job.lost:  # only the end of the connection can return the job
                job.connection.drop(error)
                self._claims.give_up()
        del self._active[job.identity]
        job._context = None  # ends a reference cycle, which would keep the payload in memory
        self._forget(job)
        self._dispatch()
        if job.lost:
            await self._update_membership()

    async def _finish(self, job: Delivery, error: BaseException | None, completed: bool) -> None:
        """Raises if a failure was not reported."""
        if error is not None:
            is_last = job.is_last_attempt and not completed
            if isinstance(error, RetryError) and not is_last:
                self._log.write(logging.INFO, "%r is postponed: %s", job, error, job=job)
            else:
                self._log.write(logging.ERROR, "%r failed", job, error=error, job=job)
                await self._log.aflush()
            if job.id and not completed and not job.lost:
                await job.reject(await self._assess(job, error))
        elif job.id:
            if not job.lost:
                self._succeed(job)
            if not completed:
                await job.is_bound()
        if job.id:
            job.acknowledge()

    async def _assess(self, job: Delivery, error: BaseException) -> Failure:
        def on_backoff_error(cause: BaseException) -> None:
            self._log.write(logging.ERROR, "the backoff function failed for %r, so the group's "
                            "delay applies", job, error=cause, job=job)

        def take(failure: Failure | Exception) -> None:
            self._assessing -= 1
            resolve(assessed, failure)

        retries, attempt = self._options.retries, job.bound_attempt
        assessed: asyncio.Future[Failure | Exception] = self._loop.create_future()
        if self._assessing < 2 * self._options.concurrency:  # the others hang
            assess = functools.partial(run_beside, job._context or self._context,
                                       retries.assess, error, attempt, on_backoff_error)
            done = functools.partial(self._network.post, None, take)
            try:
                self._pool.start(assess, done)
            except RuntimeError:  # the process cannot start another thread
                self._handlers.post(None, lambda: done(assess()))
            self._assessing += 1
            await asyncio.wait([assessed], timeout=ASSESS_MAX_S)
        if assessed.done() and isinstance(failure := assessed.result(), Failure):
            return failure
        self._log.write(logging.ERROR, "the backoff function or the error's __str__ hangs for %r, "
                        "so the group's delay applies", job, job=job)
        return retries.outline(error, attempt)

    def _succeed(self, job: Delivery) -> None:
        """A job that timed out on a stalled link may have been sent again while it ran."""
        self._claims.succeeded(job)
        for copy in [copy for copy in self._waiting if copy.identity == job.identity]:
            self._forget(copy)
            copy.acknowledge()

    async def _run(self, job: Delivery) -> BaseException | None:
        if self._options.retries.is_last(job.attempt - 1):
            return AvocetError(f"the job has used its {self._options.retries.attempts} attempts")
        return await (self._collector.add(job) if self._collector else self._invoke([job]))

    async def _invoke(self, jobs: list[Delivery]) -> BaseException | None:
        concurrency, limit_ms = self._options.handlers, self._options.limit_ms
        if len(self._in_time) + self._overdue >= 2 * concurrency:  # it came before the UNSUBACK
            for job in jobs:
                job.expire()
            await self._watch_claims()  # leave first, or each failure would bring the next job
            return AvocetError("too many handlers are running past their time limit")
        handler = for_batch(self._handler, list(jobs)) if self._collector else self._handler
        invocation = Invocation(handler, self._settings.around, jobs[0], self._network,
                                self._handlers, self._inheritance)
        invocation.start(self._pool)
        self._in_time.add(invocation)
        await asyncio.wait([invocation.ended], timeout=limit_ms / 1000)
        self._in_time.remove(invocation)
        if invocation.ended.done():
            return invocation.ended.result()
        for job in jobs:
            job.expire()
        invocation.cancel()
        self._overdue += 1
        self._spawn(self._watch_overdue(invocation))
        if self._overdue == concurrency + 1:
            self._log.write(logging.ERROR, "%s pauses: %d handlers are running past their time "
                            "limit", self._name, self._overdue)
        await self._update_membership()  # before the failure report makes room for another job
        return AvocetError(f"the job exceeded its time limit of {limit_ms} ms")

    async def _watch_overdue(self, invocation: Invocation) -> None:
        await asyncio.wait([invocation.ended], timeout=HUNG_AFTER_S)
        self._overdue -= 1
        await self._update_membership()
