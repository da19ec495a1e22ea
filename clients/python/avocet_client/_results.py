"""Reads kept results, which are retained messages. Owner: the network thread.

It has a connection of its own, because a publish waits for the SUBSCRIBE before it. Each call
subscribes with retained-lookup, so its SUBACK follows the topic's value or proves that it has none.
"""
import asyncio
import contextlib
import json
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any

from ._connection import FAILURE, SUBSCRIBE, UNSUBSCRIBE, Answer, Connection, Message, Request
from ._link import Link, Settings, caller_loop
from ._threads import spawn
from ._values import BROKER_PROPERTIES, Decoder
from .errors import AvocetError, JobFailedError, RefusedError, UnavailableError

CALLS_MAX = 50_000
STALL_CHECK_S = 10  # a node without a quorum answers pings, but no SUBSCRIBE
CLOSE_MAX_S = 0.5
UNSUPPORTED = 0x83

# Identifies a call, and gets its outcome.
Done = Callable[[Message | AvocetError | None], None]


class StoredResult:
    """What a job has kept with complete() or progress()."""

    def __init__(self, message: Message, decode: Decoder) -> None:
        self.topic = message.topic
        self.payload = message.payload
        self.properties = {name: value for name, value in message.properties.items()
                           if name not in BROKER_PROPERTIES}
        self._decode = decode

    def __repr__(self) -> str:
        return f"StoredResult(topic={self.topic!r}, payload={self.payload!r:.80})"

    @cached_property
    def data(self) -> Any:
        """The decoded payload. Raises AvocetError if it cannot be decoded."""
        try:
            return self._decode(self.payload)
        except Exception as error:
            raise AvocetError(f"the result {self.topic} cannot be decoded: {error}") from error


@dataclass(eq=False, slots=True)
class _Topic:
    name: str
    calls: dict[Done, "_Call"]
    latest: Message | None = None
    kept: Message | None = None  # the latest at QoS 0, at which a retained value is sent


@dataclass(eq=False, slots=True)
class _Call:
    topic: _Topic
    done: Done
    may_wait: bool
    before: Message | None  # the topic's latest message when the call began
    timer: asyncio.TimerHandle | None = None  # None once it has ended
    is_waiting: bool = False  # the current connection has proved "none"


class Results:
    def __init__(self, settings: Settings, loop: asyncio.AbstractEventLoop) -> None:
        self._link = Link(settings, self._on_ready, self._prepare)
        self._timeout_s = settings.timeout_s
        self._decode = settings.decode
        self._loop = loop
        self._topics: dict[str, _Topic] = {}
        self._count = 0  # of calls
        # A call subscribes, and a topic's name unsubscribes.
        self._unsent: deque[_Call | str] = deque()
        self._sent = self._answered = 0  # requests, on the current connection
        self._connecting: asyncio.Task[None] | None = None
        self._failure: str | None = None  # why it takes no further call

    def read(self, name: str, wait_s: float, done: Done,
             caller: asyncio.AbstractEventLoop | None) -> None:
        """After the wait, a call without a connection has the client's time-out to get one."""
        if self._failure or self._count >= CALLS_MAX:
            done(_unavailable(name, self._failure or f"{CALLS_MAX} calls are already pending"))
            return
        topic = self._topics.setdefault(name, _Topic(name, {}))
        call = topic.calls[done] = _Call(topic, done, wait_s > 0, topic.latest)
        call.timer = self._loop.call_later(wait_s, self._end_wait, call)
        self._count += 1
        if self._link.current:
            self._send(call)
        elif not self._connecting or self._connecting.done():
            self._connecting = spawn(self._connect(caller))

    def forget(self, name: str, done: Done) -> None:
        if (topic := self._topics.get(name)) and (call := topic.calls.get(done)):
            self._finish(call, None)

    def interpret(self, message: Message | None) -> StoredResult | None:
        """For any thread. Raises JobFailedError."""
        if message and (reason := message.properties.get("job-failure")):
            error = ""
            with contextlib.suppress(ValueError, TypeError, KeyError):  # not the broker's
                error = str(json.loads(message.payload)["error"])
            raise JobFailedError(f"the job of {message.topic} has ended without a result "
                                 f"({reason}){error and ': '}{error}", reason, error)
        return StoredResult(message, self._decode) if message else None

    async def close(self) -> None:
        """Fails the pending calls, which could wait for hours, and disconnects."""
        self._stop("the client is closed")
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._link.close(), CLOSE_MAX_S)
        self.abort("the client is closed")

    def abort(self, why: str) -> None:
        self._stop(why)
        if connection := self._link.current:
            connection.drop(UnavailableError(why))

    def _stop(self, why: str) -> None:
        self._failure = why
        self._link.stop()
        for call in self._calls():
            self._finish(call, _unavailable(call.topic.name, why))

    def _calls(self) -> list[_Call]:
        return [call for topic in self._topics.values() for call in topic.calls.values()]

    def _finish(self, call: _Call, outcome: Message | AvocetError | None) -> None:
        assert call.timer
        call.timer.cancel()
        call.timer = None
        topic = call.topic
        del topic.calls[call.done]
        self._count -= 1
        if not topic.calls:
            del self._topics[topic.name]
            self._send(topic.name)
        call.done(outcome)

    def _end_wait(self, call: _Call) -> None:
        """Asks again: the node may hang, or may have dropped the live message."""
        call.may_wait = False
        call.timer = self._loop.call_later(self._timeout_s, self._expire, call)
        if call.is_waiting:
            self._send(call)

    def _expire(self, call: _Call) -> None:
        why = "the node did not answer in time" if self._link.current else self._link.problem
        self._finish(call, _unavailable(call.topic.name, why))

    async def _connect(self, caller: asyncio.AbstractEventLoop | None) -> None:
        caller_loop.set(caller)
        try:
            await self._link.connection()
        except AvocetError as error:
            for call in self._calls():
                self._finish(call, error)

    async def _prepare(self, connection: Connection) -> None:
        if connection.began_without_quorum:
            raise ConnectionError("this node has no quorum")
        connection.on_message = partial(self._receive, connection)

    def _on_ready(self, connection: Connection) -> None:
        self._sent = self._answered = 0
        self._unsent.clear()
        self._check_progress(connection, None)
        for call in self._calls():
            call.is_waiting = False
            self._send(call)

    def _check_progress(self, connection: Connection, stalled_at: int | None) -> None:
        if self._answered == stalled_at:
            connection.drop(ConnectionError("the node does not confirm subscriptions"))
        elif not connection.error:
            self._loop.call_later(STALL_CHECK_S, self._check_progress, connection,
                                  self._answered if self._sent > self._answered else None)

    def _send(self, request: _Call | str) -> None:
        """Without a connection it does nothing, because the next one repeats all calls."""
        if not self._failure and (connection := self._link.current):
            self._unsent.append(request)
            self._send_unsent(connection)

    def _send_unsent(self, connection: Connection) -> None:
        """A request takes less memory here than in the connection."""
        while self._unsent and connection.has_room():
            request = self._unsent.popleft()
            if isinstance(request, str):
                kind, message = UNSUBSCRIBE, Message(request, b"", {})
            elif request.timer:
                kind, message = SUBSCRIBE, Message(
                    request.topic.name, b"", {"retained-lookup": "true"}, is_marked=True)
            else:
                continue
            self._sent += 1
            answered = partial(self._on_answer, connection, request)
            connection.send(Request(message, 0, answered, kind))

    def _on_answer(self, connection: Connection, request: _Call | str, answer: Answer) -> None:
        self._answered += 1
        if isinstance(request, _Call) and request.timer:
            self._on_suback(request, answer)
        self._send_unsent(connection)

    def _on_suback(self, call: _Call, answer: Answer) -> None:
        topic, sent = call.topic, answer.properties.get("retained-sent")
        if answer.code >= FAILURE:
            self._finish(call, answer.refusal(topic.name))
        elif sent == "retry":
            self._send(call)
        elif sent == "true" and topic.kept:
            self._finish(call, topic.kept)
        elif sent != "false":
            why = ("the node has sent it under another topic" if sent == "true"
                   else "the node cannot prove that there is none; upgrade it to Avocet 0.9.0")
            self._finish(call, RefusedError(f"cannot read {topic.name}: {why}", UNSUPPORTED))
        elif not call.may_wait:
            self._finish(call, None)
        elif topic.latest is not call.before:
            self._finish(call, topic.latest)
        else:
            call.is_waiting = True

    def _receive(self, connection: Connection, message: Message) -> None:
        if not message.is_marked:  # a plugin has subscribed the connection, perhaps to jobs
            return
        if message.packet_id:
            connection.acknowledge(message.packet_id)
        if message.payload and (topic := self._topics.get(message.topic)):
            topic.latest = message
            if not message.packet_id:
                topic.kept = message
            for call in [call for call in topic.calls.values() if call.is_waiting]:
                self._finish(call, message)


def _unavailable(topic: str, why: str) -> UnavailableError:
    return UnavailableError(f"cannot read {topic}: {why}")
