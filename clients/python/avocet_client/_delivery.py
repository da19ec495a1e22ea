"""A job that the broker has sent, and its way back. Owner: the network thread."""
import asyncio
import contextlib
from concurrent.futures import Future

from ._connection import FAILURE, Connection, Message
from ._job import Job, Result
from ._link import Settings, log
from ._values import BROKER_PROPERTY
from .errors import AvocetError, PermanentError, RetryError

ERROR_LENGTH_MAX = 512
CAUSES_MAX = 4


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


class Delivery(Job):
    """Only `connection` and `packet_id` tie it to a connection. They are read at each use."""

    def __init__(self, settings: Settings, connection: Connection, message: Message) -> None:
        trusted = message.properties if message.packet_id else {}
        super().__init__(message.topic, message.payload, id=trusted.get("job-id"),
                         attempt=int(trusted.get("job-attempt", 1)),
                         encode=settings.encode, decode=settings.decode)
        self.properties = {name: value for name, value in message.properties.items()
                           if not BROKER_PROPERTY.fullmatch(name)}
        self.connection = connection
        self.packet_id = message.packet_id
        self._loop = asyncio.get_running_loop()

    def expire(self) -> None:
        self._running = False
        self.abandoned.set()

    async def finish(self, error: BaseException | None) -> None:
        self._running = False
        await self._report(error)
        if self.packet_id:
            self.connection.acknowledge(self.packet_id)

    def _publish(self, result: Result, payload: bytes) -> Future[bool]:
        properties = result.properties | ({"job-ack": self.id} if self.id else {})
        return asyncio.run_coroutine_threadsafe(
            self._send_result(Message(result.topic, payload, properties)), self._loop)

    async def _send_result(self, message: Message) -> bool:
        answer = await self.connection.publish(message)
        if answer.code > FAILURE:
            raise answer.refusal(message.topic)
        return answer.code != FAILURE

    async def _report(self, error: BaseException | None) -> None:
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
        answer = await self.connection.publish(Message(topic, payload, properties))
        if answer.code >= FAILURE:
            raise answer.refusal(topic)
