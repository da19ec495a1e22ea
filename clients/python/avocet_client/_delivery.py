"""A job that the broker has sent, and its way back. Owner: the network thread."""
import asyncio
import contextlib
import logging
from concurrent.futures import Future
from datetime import UTC, datetime, timedelta

from ._connection import (FAILURE, NO_MATCH, OVERHEAD_BYTES, QUOTA, RESULT_TOPIC, TOO_LARGE, Answer,
                          Connection, Message)
from ._failure import Failure, RetryPolicy
from ._job import Job, Result, resolved
from ._link import Settings
from ._values import BROKER_PROPERTIES, check_topic
from .errors import AvocetError, UnavailableError, UnknownOutcomeError

EPOCH = datetime.fromtimestamp(0, UTC)
RESULT_RETRY_S = 1

# The job id and a mark of the message: a restored cluster uses job ids again.
Identity = tuple[str | int, str | int]


class Delivery(Job):
    """When its connection ends, it is either rebound to the next one, or lost."""

    def __init__(self, settings: Settings, connection: Connection, message: Message,
                 reply_prefix: str) -> None:
        trusted = message.properties if message.packet_id else {}
        super().__init__(message.topic, message.payload, id=trusted.get("job-id"),
                         attempt=int(trusted.get("job-attempt", 1)),
                         encode=settings.encode, decode=settings.decode)
        self.properties = {name: value for name, value in message.properties.items()
                           if name not in BROKER_PROPERTIES}
        if due_ms := trusted.get("job-due"):
            self.due = EPOCH + timedelta(milliseconds=int(due_ms))
        if result_topic := trusted.get(RESULT_TOPIC):
            self.result_topic = result_topic.removeprefix(connection.mount_point)
        self.max_deliveries = message.max_deliveries
        if not self.id:
            self.is_last_attempt = True
        elif self.max_deliveries is not None:
            self.is_last_attempt = 0 < self.max_deliveries <= self.attempt
        self.connection = connection
        self.packet_id = message.packet_id
        self._loop = asyncio.get_running_loop()
        self.identity: Identity = (
            self.id or id(self), trusted.get("dedup-id") or hash((self.topic, self.payload)))
        self.qos0_bytes = 0 if self.id else (
            message.size + len(message.response_topic or b"") + OVERHEAD_BYTES)
        self.lost = False
        self.bound_attempt = self.attempt  # of the latest delivery, which a failure report names
        self._has_failed = False
        self._deadlines: list[asyncio.TimerHandle] = []
        self._changed = asyncio.Event()
        self._log = settings.log
        self._reply_prefix = reply_prefix
        self._response_topic, self._correlation = message.response_topic, message.correlation

    def lose_after(self, delay_s: float) -> None:
        self._deadlines.append(self._loop.call_later(delay_s, self.lose))

    def lose(self) -> None:
        """This is final: the handler may now return without having done the work."""
        self.lost = True
        self.abandoned.set()
        self._notify()

    def rebind(self, copy: Delivery) -> bool:
        """A handler also takes over a later attempt, unless a failure or an operator caused it."""
        is_retry = copy.attempt != self.bound_attempt and (
            self._has_failed or self.connection.was_kicked)
        if self.lost or is_retry:
            self.lose()
            return False
        self.connection, self.packet_id = copy.connection, copy.packet_id
        self.bound_attempt, self.is_last_attempt = copy.attempt, copy.is_last_attempt
        self.max_deliveries = copy.max_deliveries
        self._notify()
        return True

    def expire(self) -> None:
        self._running = False
        self._has_failed = True
        self.abandoned.set()

    def acknowledge(self) -> None:
        if not self.lost:
            self.connection.acknowledge(self.packet_id)

    async def hand_back(self, why: str) -> None:
        """Returns a job that has not started, without an attempt."""
        message = Message(f"$job/retry/{self.id}", why.encode(),
                          {"job-attempt": str(self.attempt), "job-started": "false"})
        with contextlib.suppress(UnavailableError, UnknownOutcomeError):
            if (answer := await self.connection.publish(message)).code < FAILURE:
                self.acknowledge()
            else:
                self.connection.drop(answer.refusal(message.topic))

    async def end(self, error: BaseException | None) -> tuple[BaseException | None, bool]:
        """Takes the handler's error. Returns the job's, and whether complete() has succeeded."""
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
        return error, completed

    async def reject(self, failure: Failure) -> None:
        """Returns a failed job to the broker. Raises if a PUBACK could still complete it."""
        if self._is_result_unstorable:
            failure = failure._replace(is_final=True)
        report = self._report(failure)
        answer = await self._send(report)
        if failure.frames and answer.code in (TOO_LARGE, QUOTA):
            answer = await self._send(self._report(failure._replace(frames="")))
        if answer.code >= FAILURE:
            raise answer.refusal(report.topic)

    async def reject_abandoned(self, failure: Failure) -> None:
        """Tries once. Otherwise the end of the connection returns the job, without an error."""
        with contextlib.suppress(UnavailableError, UnknownOutcomeError):
            await self.connection.publish(self._report(failure))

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

    def _publish(self, result: Result, payload: bytes, keep_s: int, expiry_s: int) -> Future[bool]:
        properties = result.properties | ({"job-ack": self.id} if self.id else {})
        message = Message(result.topic, payload, properties, keep_s=keep_s, expiry_s=expiry_s)
        return asyncio.run_coroutine_threadsafe(self._send_result(message), self._loop)

    async def _send_result(self, message: Message) -> bool:
        """Waits for space, because a failure would use an attempt and repeat the work."""
        answer = await self._send(message)
        if answer.lacks_space():
            self._warn("the result of %r waits for space: %s", self, answer.reason)
        while answer.lacks_space() and not self.abandoned.is_set():
            await asyncio.sleep(RESULT_RETRY_S)
            answer = await self._send(message)
        if answer.code > FAILURE:
            if answer.is_final():
                self._note_unstorable_result()
            raise answer.refusal(message.topic)
        return answer.code != FAILURE

    def _publish_progress(self, topic: str, payload: bytes, keep_s: int) -> Future[bool]:
        properties = {"if-job-unfinished": self.id} if self.id else {}
        message = Message(topic, payload, properties, keep_s=keep_s, expiry_s=keep_s)
        return asyncio.run_coroutine_threadsafe(self._send_progress(message), self._loop)

    async def _send_progress(self, message: Message) -> bool:
        """Tries once, and never ends the connection, which could cost the job."""
        try:
            if not await self.is_bound():
                return False
            if (answer := await self.connection.publish(message)).code >= FAILURE:
                raise answer.refusal(message.topic)
            return True
        except AvocetError as error:
            self._note_progress_failure(error)
            return False

    def _warn(self, text: str, *arguments: object) -> None:
        self._log.write(logging.WARNING, text, *arguments, job=self)

    def _reply(self, data: object, payload: bytes) -> Future[bool]:
        if not self._response_topic or not self._running or self.lost:
            return resolved(False)
        topic = self._response_topic.decode().removeprefix(self.connection.mount_point)
        reply = Message(topic, payload, {}, correlation=self._correlation)
        return asyncio.run_coroutine_threadsafe(self._send_reply(reply), self._loop)

    async def _send_reply(self, reply: Message) -> bool:
        """Tries once: a publisher has chosen the topic, and must not cause a loop of reconnects."""
        try:
            if not check_topic(reply.topic).startswith(self._reply_prefix):
                raise ValueError(f"its Response Topic {reply.topic!r} is not under the "
                                 f"reply_prefix {self._reply_prefix!r}")
            if not await self.is_bound():
                return False
            if (answer := await self.connection.publish(reply)).code >= FAILURE:
                raise answer.refusal(reply.topic)
            return answer.code != NO_MATCH
        except (ValueError, AvocetError) as error:
            self._log.write(logging.WARNING, "cannot reply to %r: %s", self, str(error), job=self)
            return False

    def _report(self, failure: Failure) -> Message:
        properties = {"job-attempt": str(self.bound_attempt)}
        if failure.delay_ms is not None and not failure.is_final:
            properties["job-delay-ms"] = str(failure.delay_ms)
        return Message(f"$job/{'fail' if failure.is_final else 'retry'}/{self.id}",
                       (failure.text + failure.frames).encode(errors="replace"), properties)


def jobs_to_report(interrupted: list[Delivery], retries: RetryPolicy) -> list[Delivery]:
    """Which jobs fail with a stop's deadline as their error. The DISCONNECT returns the others.

    A report in the group's last attempt makes a dead letter. The broker grants that job one more
    attempt if its connection ends instead, but only if the connection holds a second job.
    """
    spared = {job for job in interrupted
              if job.bound_attempt > 1 and job.max_deliveries in (None, job.bound_attempt)
              and not retries.is_last(job.bound_attempt)}
    others = [job for job in interrupted if job not in spared]
    if len(spared) == 1:
        if not others:
            return interrupted
        others.remove(min(others, key=lambda job: bool(job.is_last_attempt)))
    return others
