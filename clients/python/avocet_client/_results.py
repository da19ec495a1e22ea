"""Reads kept results, which are retained messages. Owner: the network thread.

It has a connection of its own, because a publish waits for the SUBSCRIBE before it. Each call
subscribes with retained-lookup, so its SUBACK follows the topic's value or proves that it has none.
"""
import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from ._connection import FAILURE, SUBSCRIBE, UNSUBSCRIBE, Answer, Connection, Message, Request
from ._link import Link, Settings
from ._threads import resolve, spawn, within
from ._values import BROKER_PROPERTIES, Decoder
from .errors import AvocetError, RefusedError, UnavailableError

CALLS_MAX = 50_000
STALL_CHECK_S = 10  # a node without a quorum answers pings, but no SUBSCRIBE
CLOSE_MAX_S = 0.5
UNSUPPORTED = 0x83


class StoredResult:
    """What a job has kept with complete() or progress()."""

    def __init__(self, message: Message, decode: Decoder) -> None:
        self.topic = message.topic
        self.payload = message.payload
        self.properties = {name: value for name, value in message.properties.items()
                           if name not in BROKER_PROPERTIES}
        self._decode = decode
        self._data: list[Any] = []  # has the data once it is decoded

    def __repr__(self) -> str:
        return f"StoredResult(topic={self.topic!r}, payload={self.payload!r:.80})"

    @property
    def data(self) -> Any:
        """The decoded payload. Raises AvocetError if it cannot be decoded."""
        if not self._data:
            try:
                self._data.append(self._decode(self.payload))
            except Exception as error:
                raise AvocetError(f"the result {self.topic} cannot be decoded: {error}") from error
        return self._data[0]


@dataclass(eq=False)
class _Topic:
    name: str
    calls: set["_Call"] = field(default_factory=set)
    waiting: set["_Call"] = field(default_factory=set)  # the current connection has proved "none"
    latest: Message | None = None
    kept: Message | None = None  # the latest at QoS 0, at which a retained value is sent


@dataclass(eq=False)
class _Call:
    topic: _Topic
    outcome: asyncio.Future[Message | AvocetError | None]
    may_wait: bool
    before: Message | None  # the topic's latest message when the call began


class Results:
    def __init__(self, settings: Settings, loop: asyncio.AbstractEventLoop) -> None:
        self._link = Link(settings, self._on_ready, self._prepare)
        self._timeout_s = settings.timeout_s
        self._loop = loop
        self._topics: dict[str, _Topic] = {}
        self._count = 0  # of calls
        self._sent = self._answered = 0  # requests, on the current connection
        self._connecting: asyncio.Task[None] | None = None
        self._failure: str | None = None  # why it takes no further call

    async def read(self, name: str, wait_s: float) -> Message | None:
        """After the wait, a call without a connection has the client's time-out to get one."""
        if self._failure or self._count >= CALLS_MAX:
            raise _unavailable(name, self._failure or f"{CALLS_MAX} calls are already pending")
        topic = self._topics.setdefault(name, _Topic(name))
        call = _Call(topic, self._loop.create_future(), wait_s > 0, topic.latest)
        timers = (self._loop.call_later(wait_s, self._end_wait, call),
                  self._loop.call_later(wait_s + self._timeout_s, self._expire, call))
        topic.calls.add(call)
        self._count += 1
        try:
            if connection := self._link.current:
                self._subscribe(connection, call)
            elif not self._connecting or self._connecting.done():
                self._connecting = spawn(self._connect())
            if isinstance(outcome := await call.outcome, AvocetError):
                raise outcome
            return outcome
        finally:
            for timer in timers:
                timer.cancel()
            self._forget(call)

    async def close(self) -> None:
        """Fails the pending calls, which could wait for hours, and disconnects."""
        self._stop("the client is closed")
        with contextlib.suppress(TimeoutError):
            await within(CLOSE_MAX_S, self._link.close())
        self.abort("the client is closed")

    def abort(self, why: str) -> None:
        self._stop(why)
        if connection := self._link.current:
            connection.drop(UnavailableError(why))

    def _stop(self, why: str) -> None:
        self._failure = why
        self._link.stop()
        for call in self._calls():
            resolve(call.outcome, _unavailable(call.topic.name, why))

    def _calls(self) -> list[_Call]:
        return [call for topic in self._topics.values() for call in topic.calls]

    def _forget(self, call: _Call) -> None:
        topic = call.topic
        topic.calls.remove(call)
        topic.waiting.discard(call)
        self._count -= 1
        if not topic.calls:
            del self._topics[topic.name]
            if not self._failure and (connection := self._link.current):
                self._send(connection, UNSUBSCRIBE, Message(topic.name, b"", {}), lambda _: None)

    def _end_wait(self, call: _Call) -> None:
        """Asks again: the node may hang, or may have dropped the live message."""
        call.may_wait = False
        if call in call.topic.waiting and (connection := self._link.current):
            self._subscribe(connection, call)

    def _expire(self, call: _Call) -> None:
        why = "the node did not answer in time" if self._link.current else self._link.problem
        resolve(call.outcome, _unavailable(call.topic.name, why))

    async def _connect(self) -> None:
        try:
            await self._link.connection()
        except AvocetError as error:
            for call in self._calls():
                resolve(call.outcome, error)

    async def _prepare(self, connection: Connection) -> None:
        if connection.began_without_quorum:
            raise ConnectionError("this node has no quorum")
        connection.on_message = partial(self._receive, connection)
        connection.on_end = self._on_end

    def _on_ready(self, connection: Connection) -> None:
        self._sent = self._answered = 0
        self._check_progress(connection, None)
        for call in self._calls():
            self._subscribe(connection, call)

    def _on_end(self) -> None:
        for topic in self._topics.values():
            topic.waiting.clear()

    def _check_progress(self, connection: Connection, stalled_at: int | None) -> None:
        if self._answered == stalled_at:
            connection.drop(ConnectionError("the node does not confirm subscriptions"))
        elif not connection.error:
            self._loop.call_later(STALL_CHECK_S, self._check_progress, connection,
                                  self._answered if self._sent > self._answered else None)

    def _send(self, connection: Connection, kind: int, message: Message,
              then: Callable[[Answer], None]) -> None:
        def answered(answer: Answer) -> None:
            self._answered += 1
            then(answer)

        self._sent += 1
        connection.send(Request(message, 0, answered, kind))

    def _subscribe(self, connection: Connection, call: _Call) -> None:
        message = Message(call.topic.name, b"", {"retained-lookup": "true"}, is_marked=True)
        self._send(connection, SUBSCRIBE, message, partial(self._on_suback, connection, call))

    def _on_suback(self, connection: Connection, call: _Call, answer: Answer) -> None:
        topic, sent = call.topic, answer.properties.get("retained-sent")
        if call.outcome.done():
            return
        if answer.code >= FAILURE:
            resolve(call.outcome, answer.refusal(topic.name))
        elif sent == "retry":
            self._subscribe(connection, call)
        elif sent == "true" and topic.kept:
            resolve(call.outcome, topic.kept)
        elif sent != "false":
            why = ("the node has sent it under another topic" if sent == "true"
                   else "the node cannot prove that there is none; upgrade it to Avocet 0.9.0")
            resolve(call.outcome, RefusedError(f"cannot read {topic.name}: {why}", UNSUPPORTED))
        elif not call.may_wait:
            resolve(call.outcome, None)
        elif topic.latest is not call.before:
            resolve(call.outcome, topic.latest)
        else:
            topic.waiting.add(call)

    def _receive(self, connection: Connection, message: Message) -> None:
        if not message.is_marked:  # a plugin has subscribed the connection, perhaps to jobs
            return
        if message.packet_id:
            connection.acknowledge(message.packet_id)
        if message.payload and (topic := self._topics.get(message.topic)):
            topic.latest = message
            if not message.packet_id:
                topic.kept = message
            while topic.waiting:
                resolve(topic.waiting.pop().outcome, message)


def _unavailable(topic: str, why: str) -> UnavailableError:
    return UnavailableError(f"cannot read {topic}: {why}")
