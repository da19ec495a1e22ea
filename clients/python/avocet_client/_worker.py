"""Runs the jobs of one group. Handlers never run on the network thread, which owns the rest."""
import asyncio
import contextlib
import contextvars
import functools
import inspect
import json
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import Any

from ._connection import FAILURE, Connection, Message
from ._link import Link, Settings, log
from ._threads import Pool
from ._values import check_topic, encode
from .errors import AvocetError, PermanentError, RetryError

EXTEND_INTERVAL_S = 0.3  # ack_timeout_s can be set to 1 s at any time
ERROR_LENGTH_MAX = 512
CAUSES_MAX = 4
QOS0_BYTES_MAX = 16 << 20  # the broker's window does not limit these messages
OVERHEAD_BYTES = 1024


def _describe(error: BaseException, causes: int = CAUSES_MAX) -> str:
    """An error and its causes. The message of an AvocetError is the whole reason."""
    text = type(error).__name__
    with contextlib.suppress(Exception):  # a faulty __str__ must not end the connection
        if message := str(error):
            text += f": {message}"
    cause = error.exceptions[0] if isinstance(error, BaseExceptionGroup) else error.__cause__
    if cause is None or causes == 0 or isinstance(error, AvocetError):
        return text
    return f"{text}; caused by {_describe(cause, causes - 1)}"


class Job:
    """One attempt at a job.

    `id` is the same in every attempt. A message at QoS 0 has none, and is never retried.
    `abandoned` is set at the time limit, or when the connection is lost: the job will run again.
    """

    def __init__(self, connection: Connection, message: Message) -> None:
        properties = message.properties if message.packet_id else {}
        self.topic = message.topic
        self.payload = message.payload
        self.id = properties.get("job-id")
        self.attempt = int(properties.get("job-attempt", 1))
        self.abandoned = threading.Event()
        self._connection = connection
        self._loop = asyncio.get_running_loop()
        self._completion: Future[bool] | None = None
        self._running = False

    def __repr__(self) -> str:
        return f"Job(id={self.id!r}, topic={self.topic!r}, attempt={self.attempt})"

    @functools.cached_property
    def data(self) -> Any:
        """The payload as JSON. Raises PermanentError if it is not JSON."""
        try:
            return json.loads(self.payload)
        except ValueError as error:
            raise PermanentError("the payload is not valid JSON") from error

    def complete(self, topic: str, data: object = None) -> bool:
        """Completes the job and publishes a result in one step. False if it was finished before."""
        return self._start_completion(topic, data).result()

    def acomplete(self, topic: str, data: object = None) -> Awaitable[bool]:
        """complete() for an async handler."""
        return asyncio.shield(asyncio.wrap_future(self._start_completion(topic, data)))

    def _start_completion(self, topic: str, data: object) -> Future[bool]:
        if not self._running or self._completion:
            raise AvocetError("complete() works only once, while the job runs")
        self._completion = asyncio.run_coroutine_threadsafe(
            self._publish_result(topic, data), self._loop)
        return self._completion

    async def _publish_result(self, topic: str, data: object) -> bool:
        answer = await self._connection.publish(
            Message(check_topic(topic), encode(data), {"job-ack": self.id} if self.id else {}))
        if answer.code > FAILURE:
            raise answer.refusal(topic)
        return answer.code != FAILURE

    async def _finish(self, error: BaseException | None) -> None:
        """Returns a failed job to the broker. Raises if a PUBACK could still complete it."""
        completed = False
        if self._completion:
            try:
                await asyncio.wrap_future(self._completion)
                completed = True
            except Exception as failure:  # even if the handler has ignored it
                error = failure if error is None else error
        if error is None:
            return
        log.error("%r failed", self, exc_info=error)
        if completed or not self.id:
            return
        topic = f"$job/{'fail' if isinstance(error, PermanentError) else 'retry'}/{self.id}"
        payload = _describe(error)[:ERROR_LENGTH_MAX].encode(errors="replace")
        properties = {"job-attempt": str(self.attempt)}
        if isinstance(error, RetryError) and error.delay_ms is not None:
            properties["job-delay-ms"] = str(error.delay_ms)
        answer = await self._connection.publish(Message(topic, payload, properties))
        if answer.code >= FAILURE:
            raise answer.refusal(topic)


Handler = Callable[[Job], object]
_calling_job: contextvars.ContextVar[Job | None] = contextvars.ContextVar("job", default=None)


# These two return the handler's exception. A future cannot carry SystemExit or StopIteration.
def _call(handler: Handler, job: Job) -> Awaitable[object] | BaseException | None:
    _calling_job.set(job)
    try:
        result = handler(job)
    except BaseException as error:
        return error
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        return TypeError("the handler must not be a generator")
    return result if inspect.isawaitable(result) else None


async def _await(start: Callable[[], Any], job: Job) -> BaseException | None:
    _calling_job.set(job)
    try:
        await start()
    except BaseException as error:
        return error
    return None


class Worker:
    """Its own connection keeps publishers from delaying acknowledgements."""

    def __init__(self, settings: Settings, subscription: str, handler: Handler, concurrency: int,
                 limit_ms: int, handler_loop: asyncio.AbstractEventLoop) -> None:
        self.link = Link(settings, self._join)
        self._subscription = subscription
        self._handler = handler
        self._concurrency = concurrency
        self._limit_ms = limit_ms
        self._handler_loop = handler_loop
        self._pool = Pool()
        # Handlers of a lost connection keep their slots until they end.
        self._slots = asyncio.Semaphore(concurrency)
        self._jobs: dict[Job, asyncio.Task[None]] = {}
        self._waiting: set[Job] = set()
        self._qos0_bytes = 0

    def is_caller(self) -> bool:
        """Whether the calling code belongs to one of this worker's jobs. Any thread may ask."""
        return _calling_job.get() in self._jobs

    async def close(self) -> None:
        self.link.stop()
        # No job follows the UNSUBACK, nor the loss of the connection.
        with contextlib.suppress(AvocetError):
            if self.link.current:
                await self.link.current.unsubscribe(self._subscription)
        while self._jobs:
            await asyncio.wait(self._jobs.values())
        await self.link.close()
        self._pool.close()

    async def _join(self, connection: Connection) -> None:
        connection.on_message = functools.partial(self._accept, connection)
        connection.on_end = self._abandon_all
        self._extend(connection)
        answer = await connection.subscribe(self._subscription, {
            "job-properties": "true", "job-concurrency": str(self._concurrency)})
        if answer.code >= FAILURE:
            raise answer.refusal(self._subscription)

    def _extend(self, connection: Connection) -> None:
        if self._handler_loop.is_closed():
            self._give_up(connection, "its event loop was closed")
        if self._jobs:
            connection.extend_jobs()
        if not connection.error:
            asyncio.get_running_loop().call_later(EXTEND_INTERVAL_S, self._extend, connection)

    def _give_up(self, connection: Connection, why: str) -> None:
        log.error("the worker of %s stops: %s", self._subscription, why)
        self.link.stop()
        connection.drop(AvocetError(why))

    def _abandon_all(self) -> None:
        for job, task in self._jobs.items():
            job.abandoned.set()
            if job in self._waiting:
                task.cancel()

    def _accept(self, connection: Connection, message: Message) -> None:
        job = Job(connection, message)
        if message.packet_id and not job.id:
            connection.drop(AvocetError("a job has no id"))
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
        self._jobs[job] = asyncio.create_task(self._process(connection, job, message.packet_id))
        self._jobs[job].add_done_callback(forget)

    async def _process(self, connection: Connection, job: Job, packet_id: int) -> None:
        try:
            async with self._slots:
                # Until the SUBACK is handled, close() would drop the connection under the job.
                await self.link.connection()
                self._waiting.remove(job)
                await job._finish(await self._run(job))
            if packet_id:
                connection.acknowledge(packet_id)
        except Exception as error:
            connection.drop(error)  # which returns the job

    async def _run(self, job: Job) -> BaseException | None:
        job._running = True
        try:
            async with asyncio.timeout(self._limit_ms / 1000):
                if inspect.iscoroutinefunction(self._handler):
                    return await self._run_async(lambda: self._handler(job), job)
                result = await self._pool.run(lambda: _call(self._handler, job))
                if result is None or isinstance(result, BaseException):
                    return result
                return await self._run_async(lambda: result, job)
        except TimeoutError:
            job.abandoned.set()
            return AvocetError(f"the job exceeded its time limit of {self._limit_ms} ms")
        except asyncio.CancelledError as error:  # by the application, before the handler began
            return error
        finally:
            job._running = False

    async def _run_async(self, start: Callable[[], object], job: Job) -> BaseException | None:
        return await asyncio.wrap_future(
            asyncio.run_coroutine_threadsafe(_await(start, job), self._handler_loop))
