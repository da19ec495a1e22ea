"""Runs the jobs of some groups. Handlers never run on the network thread, which owns the rest."""
import asyncio
import functools
from collections.abc import Coroutine

from ._claims import Claims
from ._connection import FAILURE, Connection, Message
from ._delivery import Delivery
from ._handler import Handler, Invocation, calling_job
from ._link import Link, Settings, log
from ._threads import Pool
from .errors import AvocetError

EXTEND_INTERVAL_S = 0.3  # ack_timeout_s can be set to 1 s at any time
QOS0_BYTES_MAX = 16 << 20  # the broker's window does not limit these messages
OVERHEAD_BYTES = 1024
# A handler that is overdue for this long no longer counts, or one bad job could stop all workers.
HUNG_AFTER_S = 300


class Worker:
    """Its own connection keeps publishers from delaying acknowledgements.

    A handler that runs past its time limit is overdue, and gives up its slot. With more of them
    than slots, the worker leaves its groups. So at most twice `concurrency` handlers run.
    """

    def __init__(self, settings: Settings, subscriptions: list[str], handler: Handler,
                 concurrency: int, limit_ms: int, handler_loop: asyncio.AbstractEventLoop) -> None:
        self.link = Link(settings, self._prepare)
        self._settings = settings
        self._subscriptions = subscriptions
        self._name = "the worker of " + ", ".join(subscriptions)
        self._handler = handler
        self._concurrency = concurrency
        self._limit_ms = limit_ms
        self._handler_loop = handler_loop
        self._pool = Pool()
        self._claims = Claims()
        # Handlers of a lost connection keep their slots until they end.
        self._slots = asyncio.Semaphore(concurrency)
        self._jobs: dict[Delivery, asyncio.Task[None]] = {}
        self._waiting: set[Delivery] = set()
        self._qos0_bytes = 0
        self._in_time = self._overdue = 0  # running handlers
        self._watchers: set[asyncio.Task[None]] = set()
        self._membership = asyncio.Lock()
        self._latest: Connection | None = None  # it may still be subscribing
        self._member: Connection | None = None  # the connection that has subscribed
        self._member_jobs = 0  # its job-concurrency
        self._closing = False

    def is_caller(self) -> bool:
        """Whether the calling code belongs to one of this worker's jobs. Any thread may ask."""
        return calling_job.get() in self._jobs

    async def close(self) -> None:
        self._closing = True
        if not self.link.current and self._waiting.issuperset(self._jobs):
            self.link.stop()
        # No job follows the UNSUBACK. After a reconnect, there is another one to wait for.
        await self._update_membership()
        while self._jobs:
            await asyncio.wait(self._jobs.values())
            await self._update_membership()
        await self.link.close()
        self._pool.close()

    async def _prepare(self, connection: Connection) -> None:
        self._latest = connection
        connection.on_message = functools.partial(self._accept, connection)
        connection.on_end = self._detach_all
        self._extend(connection)
        await self._join_or_leave(connection)
        self._claims.subscribed()
        if self._claims.awaited():
            self._watch(self._watch_claims())

    def _watch(self, coroutine: Coroutine[None, None, None]) -> None:
        watcher = asyncio.create_task(coroutine)
        self._watchers.add(watcher)
        watcher.add_done_callback(self._watchers.discard)

    async def _watch_claims(self) -> None:
        for job in self._claims.awaited():
            await job.is_bound()
        await self._update_membership()

    def _wanted_jobs(self) -> int:
        """A closing or paused worker subscribes only to get its started jobs back."""
        if self._closing or self._overdue > self._concurrency:
            return len(self._claims.awaited())
        return self._concurrency

    def _is_subscribed_for(self, connection: Connection, wanted: int) -> bool:
        return 0 < wanted <= self._member_jobs if self._member is connection else wanted == 0

    async def _join_or_leave(self, connection: Connection) -> None:
        async with self._membership:
            while not self._is_subscribed_for(connection, wanted := self._wanted_jobs()):
                join = wanted > 0
                properties = {"job-properties": "true", "job-token": self._claims.token,
                              "job-concurrency": str(wanted)}
                for subscription in self._subscriptions:
                    answer = await (connection.subscribe(subscription, properties) if join
                                    else connection.unsubscribe(subscription))
                    if join and answer.code >= FAILURE:
                        raise answer.refusal(subscription)
                self._member = connection if join else None
                self._member_jobs = wanted

    async def _update_membership(self) -> None:
        if (connection := self._latest) and not connection.error:
            try:
                await self._join_or_leave(connection)
            except AvocetError as error:
                connection.drop(error)

    def _extend(self, connection: Connection) -> None:
        if self._handler_loop.is_closed():
            self._give_up(connection, "its event loop was closed")
        if self._jobs:
            connection.extend_jobs()
        if not connection.error:
            asyncio.get_running_loop().call_later(EXTEND_INTERVAL_S, self._extend, connection)

    def _give_up(self, connection: Connection, why: str) -> None:
        log.error("%s stops: %s", self._name, why)
        self.link.stop()
        connection.drop(AvocetError(why))
        self._claims.give_up()

    def _detach_all(self) -> None:
        for job, task in self._jobs.items():
            if job in self._waiting:
                task.cancel()
            if job in self._waiting or not job.id:
                job.lose()
        self._claims.disconnected(
            [job for job, task in self._jobs.items() if not job.lost and not task.done()])

    def _accept(self, connection: Connection, message: Message) -> None:
        job = Delivery(self._settings, connection, message)
        if message.packet_id and not job.id:
            connection.drop(AvocetError("a job has no id"))
            return
        if self._claims.recognize(job):
            return
        if not job.id and self._qos0_bytes > QOS0_BYTES_MAX:
            log.error("dropped a QoS 0 message to %s: too many wait; use QoS 1", job.topic)
            return
        qos0_bytes = 0 if job.id else message.size + OVERHEAD_BYTES

        def forget(_: object) -> None:
            self._qos0_bytes -= qos0_bytes
            self._waiting.discard(job)
            del self._jobs[job]

        self._qos0_bytes += qos0_bytes
        self._waiting.add(job)
        self._jobs[job] = asyncio.create_task(self._process(job))
        self._jobs[job].add_done_callback(forget)

    async def _process(self, job: Delivery) -> None:
        try:
            async with self._slots:
                # Until the SUBACK is handled, close() would drop the connection under the job.
                await self.link.connection()
                self._waiting.remove(job)
                if await job.finish(await self._run(job)):
                    self._claims.succeeded(job)
        except Exception as error:
            if not job.lost:  # only the end of the connection can return the job
                job.connection.drop(error)
                self._claims.give_up()

    async def _run(self, job: Delivery) -> BaseException | None:
        if self._in_time + self._overdue >= 2 * self._concurrency:  # it came before the UNSUBACK
            await self._watch_claims()  # leave first, or each failure would bring the next job
            return AvocetError("too many handlers are running past their time limit")
        invocation = Invocation(self._handler, self._settings.around, job, self._handler_loop)
        running = asyncio.create_task(invocation.run(self._pool))
        self._in_time += 1
        await asyncio.wait([running], timeout=self._limit_ms / 1000)
        self._in_time -= 1
        if running.done():
            return running.result()
        job.expire()
        invocation.cancel()
        self._overdue += 1
        self._watch(self._watch_overdue(running))
        if self._overdue == self._concurrency + 1:
            log.error("%s pauses: %d handlers are running past their time limit",
                      self._name, self._overdue)
        await self._update_membership()  # before the failure report makes room for another job
        return AvocetError(f"the job exceeded its time limit of {self._limit_ms} ms")

    async def _watch_overdue(self, running: asyncio.Task[BaseException | None]) -> None:
        await asyncio.wait([running], timeout=HUNG_AFTER_S)
        running.cancel()
        self._overdue -= 1
        await self._update_membership()
