"""Runs the jobs of some groups. Handlers never run on the network thread, which owns the rest."""
import asyncio
import contextlib
import functools
from collections import OrderedDict
from collections.abc import Coroutine, Iterable
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Literal

from ._claims import Claims
from ._connection import FAILURE, Connection, Message
from ._delivery import Delivery, Identity
from ._handler import Handler, Invocation, calling_job
from ._link import Link, Settings, log
from ._threads import Mailbox, Pool, resolve, uncancellable
from ._values import DAY_MS, Duration, check_filter, check_group, integer, milliseconds
from .errors import AvocetError

EXTEND_INTERVAL_S = 0.3  # ack_timeout_s can be set to 1 s at any time
QOS0_BYTES_MAX = 16 << 20  # the broker's window does not limit these messages
# A handler that is overdue for this long no longer counts, or one bad job could stop all workers.
HUNG_AFTER_S = 300
# For an abandoned handler to end, and after a stop's deadline also for the DISCONNECT.
GRACE_S = 0.5

# Only a "working" worker takes jobs. A "refused" one keeps trying to connect.
WorkerState = Literal["connecting", "refused", "working", "paused", "stopping", "stopped"]


@dataclass(frozen=True)
class WorkerStatus:
    state: WorkerState
    running: int  # handlers, including those that were told to stop
    problem: str | None = None  # why the worker is "connecting", "refused" or "paused"


def seconds_or_none(what: str, value: Duration | None) -> float | None:
    return None if value is None else milliseconds(what, value, 0, 24 * DAY_MS) / 1000


class WorkOptions:
    def __init__(self, filters: str | Iterable[str], group: str | None, concurrency: int,
                 time_limit: Duration, stop_timeout: Duration | None) -> None:
        prefix = "$queue/" if group is None else f"$share/{check_group(group)}/"
        self.subscriptions = [prefix + check_filter(each)
                              for each in ([filters] if isinstance(filters, str) else filters)]
        if not self.subscriptions:
            raise ValueError("work() needs at least one filter")
        self.concurrency = integer("concurrency", concurrency, 1, 1024)
        self.limit_ms = milliseconds("time_limit", time_limit, 1, 24 * DAY_MS)
        self.stop_timeout_s = seconds_or_none("stop_timeout", stop_timeout)


class Consumer:
    """Its own connection keeps publishers from delaying acknowledgements.

    A handler that runs past its time limit is overdue, and gives up its slot. With more of them
    than slots, the worker leaves its groups. So at most twice `concurrency` handlers run.
    A handler whose job is lost keeps its slot, and the worker asks for that many jobs fewer.

    Any thread may call the public methods.
    """

    def __init__(self, settings: Settings, options: WorkOptions, handler: Handler,
                 handler_loop: asyncio.AbstractEventLoop, background: bool) -> None:
        self.link = Link(settings, self._on_ready, self._prepare, background)
        self.started: Future[bool] = uncancellable()  # false if it stops before it has joined
        self.stopped: Future[None] = uncancellable()
        self._settings = settings
        self._options = options
        self._name = "the worker of " + ", ".join(options.subscriptions)
        self._handler = handler
        self._loop = asyncio.get_running_loop()
        self._network, self._handlers = Mailbox(self._loop), Mailbox(handler_loop)
        self._pool = Pool()
        self._claims = Claims()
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
        self._deadline: asyncio.Future[None] = self._loop.create_future()
        if background:
            self._spawn(self._connect())

    def status(self) -> WorkerStatus:
        running, concurrency = len(self._in_time) + self._overdue, self._options.concurrency
        if self._closing:
            return WorkerStatus("stopped" if self.stopped.done() else "stopping", running)
        if not self.link.current:
            return WorkerStatus("refused" if self.link.is_refused else "connecting", running,
                                self.link.problem)
        if self._overdue <= concurrency and len(self._lost_jobs()) < concurrency:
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

    def _spawn(self, coroutine: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = self._loop.create_task(coroutine)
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
            self._spawn(self._close())

    async def _close(self) -> None:
        drained = self._spawn(self._drain())
        await asyncio.wait([drained, self._deadline], return_when=asyncio.FIRST_COMPLETED)
        if not drained.done():
            await self._expire(drained)
        self._pool.close()
        if not self.started.done():
            self.started.set_result(False)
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
        await self.link.close()

    async def _expire(self, drained: asyncio.Task[None]) -> None:
        """The end of the connection returns the unfinished jobs."""
        reason = AvocetError("the worker has reached the deadline of its stop")
        self.link.stop()
        self._forget(*self._waiting)
        for job in self._active.values():
            log.error("abandoned %r: %s", job, reason)
            job.lose()
        for invocation in self._in_time:
            invocation.cancel()
        await asyncio.wait([drained], timeout=GRACE_S)
        await asyncio.wait([self._spawn(self.link.close())], timeout=GRACE_S)
        if self._latest:
            self._latest.drop(reason)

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
                    self._spawn(job.hand_back())
            await asyncio.sleep(GRACE_S)

    def _lost_jobs(self) -> set[Identity]:
        return {identity for identity, job in self._active.copy().items() if job.lost}

    def _wanted_jobs(self, current: int) -> int:
        """The job-concurrency to subscribe with, or 0 to leave. `current` is the present one."""
        if self._closing or self._overdue > self._options.concurrency:
            awaited = len(self._claims.awaited())  # it subscribes only to get these back
            return awaited and max(awaited, current)
        resent = {job.identity for job in self._waiting}
        return self._options.concurrency - len(self._lost_jobs() - resent)

    async def _join_or_leave(self, connection: Connection) -> None:
        async with self._membership:
            current = self._member_jobs if self._member is connection else 0
            while (wanted := self._wanted_jobs(current)) != current:
                properties = {"job-properties": "true", "job-token": self._claims.token,
                              "job-concurrency": str(wanted)}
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
            log.error("%s stops: its event loop was closed", self._name)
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
        job = Delivery(self._settings, connection, message)
        if message.packet_id and not job.id:
            connection.drop(AvocetError("a job has no id"))
        elif not job.id and self._qos0_bytes > QOS0_BYTES_MAX:
            log.error("dropped a QoS 0 message to %s: too many wait; use QoS 1", job.topic)
        elif not self._claims.recognize(job) and not self._deadline.done():
            self._qos0_bytes += job.qos0_bytes
            self._waiting[job] = None
            if job.identity in self._active:
                self._spawn(self._update_membership())
            self._dispatch()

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
                await job.finish(await self._run(job), self._succeed)
        except Exception as error:
            if not job.lost:  # only the end of the connection can return the job
                job.connection.drop(error)
                self._claims.give_up()
        del self._active[job.identity]
        self._forget(job)
        self._dispatch()
        if job.lost:
            await self._update_membership()

    def _succeed(self, job: Delivery) -> None:
        """A job that timed out on a stalled link may have been sent again while it ran."""
        self._claims.succeeded(job)
        for copy in [copy for copy in self._waiting if copy.identity == job.identity]:
            self._forget(copy)
            copy.acknowledge()

    async def _run(self, job: Delivery) -> BaseException | None:
        concurrency, limit_ms = self._options.concurrency, self._options.limit_ms
        if len(self._in_time) + self._overdue >= 2 * concurrency:  # it came before the UNSUBACK
            await self._watch_claims()  # leave first, or each failure would bring the next job
            return AvocetError("too many handlers are running past their time limit")
        invocation = Invocation(self._handler, self._settings.around, job, self._network,
                                self._handlers)
        invocation.start(self._pool)
        self._in_time.add(invocation)
        await asyncio.wait([invocation.ended], timeout=limit_ms / 1000)
        self._in_time.remove(invocation)
        if invocation.ended.done():
            return invocation.ended.result()
        job.expire()
        invocation.cancel()
        self._overdue += 1
        self._spawn(self._watch_overdue(invocation))
        if self._overdue == concurrency + 1:
            log.error("%s pauses: %d handlers are running past their time limit",
                      self._name, self._overdue)
        await self._update_membership()  # before the failure report makes room for another job
        return AvocetError(f"the job exceeded its time limit of {limit_ms} ms")

    async def _watch_overdue(self, invocation: Invocation) -> None:
        await asyncio.wait([invocation.ended], timeout=HUNG_AFTER_S)
        self._overdue -= 1
        await self._update_membership()
