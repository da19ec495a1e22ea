"""A job that the broker has sent, and its way back. Owner: the network thread."""
import asyncio
import builtins
import contextlib
import traceback
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from ._connection import FAILURE, OVERHEAD_BYTES, QUOTA, TOO_LARGE, Answer, Connection, Message
from ._job import Job, Result
from ._link import Settings, log
from ._values import BROKER_PROPERTIES
from .errors import AvocetError, PermanentError, RetryError, UnavailableError, UnknownOutcomeError

ERROR_LENGTH_MAX = 512
CAUSES_MAX = 4
FRAMES_MAX = 40
FRAMES_MARK = "\n--- stack trace ---\n"
EXCEPTION_GROUP: Any = getattr(builtins, "BaseExceptionGroup", ())  # from Python 3.11 on

# The job id and a mark of the message: a restored cluster uses job ids again.
Identity = tuple[str | int, str | int]


def _describe(error: BaseException, causes: int = CAUSES_MAX) -> str:
    """An error and its causes. The message of an AvocetError is the whole reason."""
    text = type(error).__name__
    with contextlib.suppress(Exception):  # a faulty __str__ must not end the connection
        if message := str(error):
            text += f": {message}"
    cause = error.exceptions[0] if isinstance(error, EXCEPTION_GROUP) else error.__cause__
    if cause is None or causes == 0 or isinstance(error, AvocetError):
        return text
    return f"{text}; caused by {_describe(cause, causes - 1)}"


def _frames(error: BaseException) -> str:
    """Where the error was raised. It reads no source file, because that could block."""
    lines = [f'  File "{frame.f_code.co_filename}", line {line}, in {frame.f_code.co_name}'
             for frame, line in traceback.walk_tb(error.__traceback__)]
    if len(lines) > FRAMES_MAX:
        lines[FRAMES_MAX // 2:-FRAMES_MAX // 2] = ["[...]"]
    return FRAMES_MARK + "\n".join(lines) if lines else ""


class Delivery(Job):
    """When its connection ends, it is either rebound to the next one, or lost."""

    def __init__(self, settings: Settings, connection: Connection, message: Message) -> None:
        trusted = message.properties if message.packet_id else {}
        super().__init__(message.topic, message.payload, id=trusted.get("job-id"),
                         attempt=int(trusted.get("job-attempt", 1)),
                         encode=settings.encode, decode=settings.decode)
        self.properties = {name: value for name, value in message.properties.items()
                           if name not in BROKER_PROPERTIES}
        self.connection = connection
        self.packet_id = message.packet_id
        self._loop = asyncio.get_running_loop()
        self.identity: Identity = (
            self.id or id(self), trusted.get("dedup-id") or hash((self.topic, self.payload)))
        self.qos0_bytes = 0 if self.id else message.size + OVERHEAD_BYTES
        self.lost = False
        self._bound_attempt = self.attempt  # of the latest delivery, which a failure report names
        self._has_failed = False
        self._deadlines: list[asyncio.TimerHandle] = []
        self._changed = asyncio.Event()

    def lose_after(self, delay_s: float) -> None:
        self._deadlines.append(self._loop.call_later(delay_s, self.lose))

    def lose(self) -> None:
        """This is final: the handler may now return without having done the work."""
        self.lost = True
        self.abandoned.set()
        self._notify()

    def rebind(self, copy: "Delivery") -> bool:
        """A handler also takes over a later attempt, unless a failure or an operator caused it."""
        is_retry = copy.attempt != self._bound_attempt and (
            self._has_failed or self.connection.was_kicked)
        if self.lost or is_retry:
            self.lose()
            return False
        self.connection, self.packet_id = copy.connection, copy.packet_id
        self._bound_attempt = copy.attempt
        self._notify()
        return True

    def expire(self) -> None:
        self._running = False
        self._has_failed = True
        self.abandoned.set()

    def acknowledge(self) -> None:
        if not self.lost:
            self.connection.acknowledge(self.packet_id)

    async def hand_back(self) -> None:
        """Returns a job that has not started, without an attempt."""
        message = Message(f"$job/retry/{self.id}", b"the worker has no free slot",
                          {"job-attempt": str(self.attempt), "job-started": "false"})
        with contextlib.suppress(UnavailableError, UnknownOutcomeError):
            if (answer := await self.connection.publish(message)).code < FAILURE:
                self.acknowledge()
            else:
                self.connection.drop(answer.refusal(message.topic))

    async def finish(self, error: BaseException | None,
                     on_success: Callable[["Delivery"], None]) -> None:
        """Takes the handler's error. Raises if a failure was not reported."""
        self._running = False
        completed = False
        if self._completion:
            try:
                await asyncio.wrap_future(self._completion)
                completed = True
            except Exception as failure:  # even if the handler has ignored it
                error = failure if error is None else error
        if error is not None:
            self._has_failed = True
            log.error("%r failed", self, exc_info=error)
        if not self.id:
            return
        if error is None and not self.lost:
            on_success(self)
        if not completed:
            await (self.is_bound() if error is None else self._reject(error))
        self.acknowledge()

    def _notify(self) -> None:
        while self._deadlines:
            self._deadlines.pop().cancel()
        self._changed.set()
        self._changed.clear()

    async def is_bound(self) -> bool:
        while self.connection.error and not self.lost:
            await self._changed.wait()
        return not self.lost

    async def _send(self, message: Message) -> Answer:
        while await self.is_bound():
            connection = self.connection
            with contextlib.suppress(UnavailableError, UnknownOutcomeError):
                answer = await connection.publish(message)
                if not answer.lacks_quorum():
                    return answer
                connection.drop(ConnectionError(answer.reason))
        raise (UnknownOutcomeError if message.open_tries else UnavailableError)(
            f"the job's connection has ended: {self.connection.error or 'stopped'}")

    def _publish(self, result: Result, payload: bytes) -> Future[bool]:
        properties = result.properties | ({"job-ack": self.id} if self.id else {})
        return asyncio.run_coroutine_threadsafe(
            self._send_result(Message(result.topic, payload, properties)), self._loop)

    async def _send_result(self, message: Message) -> bool:
        answer = await self._send(message)
        if answer.code > FAILURE:
            raise answer.refusal(message.topic)
        return answer.code != FAILURE

    async def _reject(self, error: BaseException) -> None:
        """Returns a failed job to the broker. Raises if a PUBACK could still complete it."""
        topic = f"$job/{'fail' if isinstance(error, PermanentError) else 'retry'}/{self.id}"
        payload = _describe(error)[:ERROR_LENGTH_MAX].encode(errors="replace")
        properties = {"job-attempt": str(self._bound_attempt)}
        if isinstance(error, RetryError) and error.delay_ms is not None:
            properties["job-delay-ms"] = str(error.delay_ms)
        frames = b"" if isinstance(error, RetryError) else _frames(error).encode(errors="replace")
        answer = await self._send(Message(topic, payload + frames, properties))
        if frames and answer.code in (TOO_LARGE, QUOTA):
            answer = await self._send(Message(topic, payload, properties))
        if answer.code >= FAILURE:
            raise answer.refusal(topic)
