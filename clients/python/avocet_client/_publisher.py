"""Repeats calls, in their order, until a node answers. Owner: the network thread."""
import asyncio
from collections import OrderedDict, deque
from collections.abc import Callable
from functools import partial

from ._connection import (FAILURE, NO_MATCH, OVERHEAD_BYTES, TOPIC_INVALID, Answer, Connection,
                          Message, Request)
from ._link import Link, Settings, caller_loop
from ._quorum import QuorumWatch
from ._threads import spawn
from .errors import AvocetError, NoGroupError, UnavailableError, UnknownOutcomeError

# Identifies a call, and gets its outcome. An answer is a success, or has a timeout-state.
Done = Callable[[Answer | AvocetError], None]

# The items of all calls for many that are sent at a time. Other calls wait behind no more.
WINDOW_BYTES = 2 << 20
# The window starts at this size, so that items do not time out behind each other.
WINDOW_BYTES_MIN = 128 << 10


def outage(error: AvocetError) -> AvocetError:
    error._is_outage = True
    return error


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
        self.quorum = QuorumWatch(loop)
        self.link = Link(settings, self._send_all, is_same_outage=self.quorum.is_same_outage)
        self._settings = settings
        self._loop = loop
        # With their deadlines, oldest first. All have the same time-out, so one timer serves them.
        self._calls: OrderedDict[Done, tuple[Request, float]] = OrderedDict()
        self._timer: asyncio.TimerHandle | None = None
        self._pending_bytes = 0
        # Items of calls for many wait here for room. Each such call has a bounded window.
        self._items: deque[tuple[Message, Done, asyncio.AbstractEventLoop | None]] = deque()
        self._sent_items: set[Done] = set()
        self._item_bytes = 0  # of the sent ones
        self._window_bytes = WINDOW_BYTES_MIN
        self._is_admission_due = False
        self._failure: str | None = None  # why abort() was called
        self._connecting: asyncio.Task[None] | None = None
        self._idle = asyncio.Event()

    @property
    def pending(self) -> int:
        """For any thread."""
        return len(self._calls) + len(self._items)

    def connect(self, caller: asyncio.AbstractEventLoop | None) -> None:
        if not self._failure and (not self._connecting or self._connecting.done()):
            self._connecting = spawn(self._connect(caller))

    def send(self, message: Message, done: Done, caller: asyncio.AbstractEventLoop | None) -> None:
        request = Request(message, message.size, partial(self._receive, message, done))
        limit, timeout_s = self._settings.max_pending_bytes, self._settings.timeout_s
        if self._failure:
            done(outage(UnavailableError(self._failure)))
            return
        if self._pending_bytes + request.size + OVERHEAD_BYTES > limit:
            done(UnavailableError(f"pending calls exceed max_pending_bytes ({limit})"))
            return
        self._pending_bytes += request.size + OVERHEAD_BYTES
        self._calls[done] = request, self._loop.time() + timeout_s
        self._timer = self._timer or self._loop.call_later(timeout_s, self._expire)
        if connection := self.link.current:
            connection.send(request)
        else:
            self.connect(caller)

    def send_item(self, message: Message, done: Done,
                  caller: asyncio.AbstractEventLoop | None) -> None:
        """Like send(), but waits for room, and leaves half of max_pending_bytes to other calls."""
        if self._failure:
            self.send(message, done, caller)
        else:
            self._items.append((message, done, caller))
            self._admit_soon()

    def forget(self, done: Done, is_answered: bool = False) -> bool:
        """Returns whether the call was pending."""
        if not (call := self._calls.pop(done, None)):
            return False
        request, deadline = call
        self._pending_bytes -= request.size + OVERHEAD_BYTES
        if done in self._sent_items:
            self._sent_items.remove(done)
            self._release_item(request.size + OVERHEAD_BYTES, deadline)
        if not is_answered and (connection := self.link.current):
            connection.withdraw(request)
        if self._items:
            self._admit_soon()
        elif not self._calls:
            self._idle.set()
        return True

    async def close(self) -> None:
        """Finishes the pending calls, and disconnects."""
        while self.pending:
            self._idle.clear()
            await self._idle.wait()
        await self.link.close()

    def abort(self, why: str) -> None:
        """Fails the pending calls and all later ones, and disconnects at once."""
        self._failure = why
        self._give_up_items(why)
        for done in list(self._calls):
            self._give_up(done, why)
        self.link.stop()
        if connection := self.link.current:
            connection.drop(UnavailableError(why))

    def _release_item(self, size: int, deadline: float) -> None:
        """A full window doubles in each round trip, until that takes a quarter of the time-out."""
        self._item_bytes -= size
        if deadline - self._loop.time() < 0.75 * self._settings.timeout_s:
            self._window_bytes = max(self._window_bytes - size // 2, WINDOW_BYTES_MIN)
        elif self._items:
            self._window_bytes = min(self._window_bytes + size, WINDOW_BYTES)
        elif not self._item_bytes:
            self._window_bytes = WINDOW_BYTES_MIN

    def _admit_soon(self) -> None:
        if not self._is_admission_due:
            self._is_admission_due = True
            self._loop.call_soon(self._admit)

    def _admit(self) -> None:
        self._is_admission_due = False
        limit = self._settings.max_pending_bytes
        window_bytes = min(self._window_bytes, limit // 2)
        while self._items:
            message, done, caller = self._items[0]
            size = message.size + OVERHEAD_BYTES
            if self._item_bytes and self._item_bytes + size > window_bytes or (
                    self._pending_bytes and self._pending_bytes + size > limit):
                return
            self._items.popleft()
            if size <= limit:
                self._sent_items.add(done)
                self._item_bytes += size
            self.send(message, done, caller)
        self._idle.set()

    def _give_up_items(self, why: str) -> None:
        while self._items:
            message, done, _ = self._items.popleft()
            done(outage(UnavailableError(f"cannot publish to {message.topic}: {why}")))
        self._idle.set()

    async def _connect(self, caller: asyncio.AbstractEventLoop | None) -> None:
        caller_loop.set(caller)
        try:
            await self.link.connection()
        except AvocetError as error:
            for done in list(self._calls):
                self._finish(done, outage(error))
            self._give_up_items(str(error))

    def _send_all(self, connection: Connection) -> None:
        self.quorum.watch(connection)
        for request, _ in list(self._calls.values()):
            connection.send(request)

    def _receive(self, message: Message, done: Done, answer: Answer) -> None:
        self.quorum.note(answer)
        if answer.code and "job-required" in message.properties and _lacks_group(answer):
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
            self._give_up_items(why)

    def _give_up(self, done: Done, why: str) -> None:
        message = self._calls[done][0].message
        unavailable = UnavailableError(f"cannot publish to {message.topic}: {why}")
        self._finish(done, outage(_failure(message, unavailable, why)))

    def _finish(self, done: Done, outcome: Answer | AvocetError) -> None:
        if self.forget(done, isinstance(outcome, Answer)):
            done(outcome)
