"""Repeats calls, in their order, until a node answers. Owner: the network thread."""
import asyncio
from collections import OrderedDict
from collections.abc import Callable
from functools import partial

from ._connection import (FAILURE, NO_MATCH, OVERHEAD_BYTES, TOPIC_INVALID, Answer, Connection,
                          Message, Request)
from ._link import Link, Settings, caller_loop
from .errors import AvocetError, NoGroupError, UnavailableError, UnknownOutcomeError

# Identifies a call, and gets its outcome. An answer is a success, or has a timeout-state.
Done = Callable[[Answer | AvocetError], None]


def _lacks_group(answer: Answer) -> bool:
    return answer.code == NO_MATCH or (
        answer.code == TOPIC_INVALID and answer.reason.startswith("job-required: no group"))


def _failure(message: Message, if_not_stored: AvocetError, why: str) -> AvocetError:
    if not message.open_tries:
        return if_not_stored
    return UnknownOutcomeError(f"the message to {message.topic} may have been stored: {why}",
                               message.properties.get("dedup-id"))


class Publisher:
    def __init__(self, settings: Settings, loop: asyncio.AbstractEventLoop) -> None:
        self.link = Link(settings, self._send_all)
        self._settings = settings
        self._loop = loop
        # With their deadlines, oldest first. All have the same time-out, so one timer serves them.
        self._calls: OrderedDict[Done, tuple[Request, float]] = OrderedDict()
        self._timer: asyncio.TimerHandle | None = None
        self._pending_bytes = 0
        self._connecting: asyncio.Task[None] | None = None
        self._idle = asyncio.Event()

    def send(self, message: Message, done: Done, caller: asyncio.AbstractEventLoop | None) -> None:
        request = Request(message, message.size, partial(self._receive, message, done))
        limit, timeout_s = self._settings.max_pending_bytes, self._settings.timeout_s
        if self._pending_bytes + request.size + OVERHEAD_BYTES > limit:
            done(UnavailableError(f"pending calls exceed max_pending_bytes ({limit})"))
            return
        self._pending_bytes += request.size + OVERHEAD_BYTES
        self._calls[done] = request, self._loop.time() + timeout_s
        self._timer = self._timer or self._loop.call_later(timeout_s, self._expire)
        if connection := self.link.current:
            connection.send(request)
        elif not self._connecting or self._connecting.done():
            self._connecting = asyncio.create_task(self._connect(caller))

    def forget(self, done: Done) -> bool:
        """Returns whether the call was pending."""
        if done not in self._calls:
            return False
        request, _ = self._calls.pop(done)
        self._pending_bytes -= request.size + OVERHEAD_BYTES
        if connection := self.link.current:
            connection.withdraw(request)
        if not self._calls:
            self._idle.set()
        return True

    async def close(self) -> None:
        """Finishes the pending calls, and disconnects."""
        while self._calls:
            self._idle.clear()
            await self._idle.wait()
        await self.link.close()

    def abort(self) -> None:
        """Ends the wait of close(): disconnects at once, and fails the pending calls."""
        why = "close() has reached its deadline"
        self.link.stop()
        if connection := self.link.current:
            connection.drop(UnavailableError(why))
        for done in list(self._calls):
            self._give_up(done, why)

    async def _connect(self, caller: asyncio.AbstractEventLoop | None) -> None:
        caller_loop.set(caller)
        try:
            await self.link.connection()
        except AvocetError as error:
            for done in list(self._calls):
                self._finish(done, error)

    def _send_all(self, connection: Connection) -> None:
        for request, _ in list(self._calls.values()):
            connection.send(request)

    def _receive(self, message: Message, done: Done, answer: Answer) -> None:
        if "job-required" in message.properties and _lacks_group(answer):
            self._finish(done, NoGroupError(
                f"no group stores {message.topic}; start a worker, or declare the group"))
        elif answer.code < FAILURE or "timeout-state" in answer.properties:
            self._finish(done, answer)
        elif not answer.lacks_quorum():
            self._finish(done, _failure(message, answer.refusal(message.topic), answer.reason))
        elif connection := self.link.current:
            connection.drop(ConnectionError(answer.reason))

    def _expire(self) -> None:
        why = "the node did not answer in time" if self.link.current else self.link.problem
        self._timer = None
        while self._calls:
            done, (_, deadline) = next(iter(self._calls.items()))
            if deadline > self._loop.time():
                self._timer = self._loop.call_at(deadline, self._expire)
                return
            self._give_up(done, why)

    def _give_up(self, done: Done, why: str) -> None:
        message = self._calls[done][0].message
        unavailable = UnavailableError(f"cannot publish to {message.topic}: {why}")
        self._finish(done, _failure(message, unavailable, why))

    def _finish(self, done: Done, outcome: Answer | AvocetError) -> None:
        if self.forget(done):
            done(outcome)
