"""Finds out whether the publisher's node has a quorum. Owner: the network thread."""
import asyncio
from functools import partial

from ._connection import FAILURE, Answer, Connection, Message, Request

PROBE_INTERVAL_S = 5
# Other nodes may have the quorum. So the first refused probes, and then one a minute, cause a move.
FIRST_MOVES, PROBES_PER_MOVE = 2, 12
MOVE_MAX_S = 20  # from a probe to the next connection, past nodes that do not answer
NO_QUORUM = "the node has not confirmed a quorum, without which nothing can be stored"


class QuorumWatch:
    """A node without a quorum accepts connections and answers pings, but acknowledges no message.

    So the probe is a message: $job/extend needs no permission, and does nothing without jobs.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._latest: Connection | None = None
        # The first that began with a quorum, or the last with an acknowledgement.
        self._trusted: Connection | None = None
        self._probed: Connection | None = None  # its probe is unanswered, or has ended it
        self._probed_at = 0.0
        self._refusals = 0  # of probes, in a row

    def has_quorum(self, connection: Connection) -> bool:
        """For any thread."""
        trusted = self._trusted
        return not connection.began_without_quorum if trusted is None else trusted is connection

    def is_moving(self) -> bool:
        """Whether a probe has just cost the connection. For any thread."""
        probed = self._probed
        return (probed is not None and probed.was_redirected
                and self._loop.time() < self._probed_at + MOVE_MAX_S)

    def is_same_outage(self, ended: Connection) -> bool:
        return ended.was_redirected and not self.has_quorum(ended)

    def watch(self, connection: Connection) -> None:
        """Probes at once only after a good connection. In an outage, a probe can end one."""
        was_good = self._latest is not None and self._trusted is self._latest
        self._latest, self._probed = connection, None
        if self.has_quorum(connection):
            self._trusted = connection
        self._loop.call_later(0 if was_good else PROBE_INTERVAL_S, self._probe, connection)

    def note(self, answer: Answer) -> None:
        if answer.code < FAILURE:
            self._trusted, self._refusals = self._latest, 0

    def _probe(self, connection: Connection) -> None:
        if connection.error:
            return
        if not self._probed:
            self._probed_at, self._probed = self._loop.time(), connection
            message = Message("$job/extend", b"", {})
            connection.send(Request(message, message.size, partial(self._receive, connection),
                                    is_probe=True))
        self._loop.call_later(PROBE_INTERVAL_S, self._probe, connection)

    def _receive(self, connection: Connection, answer: Answer) -> None:
        self._refusals = self._refusals + 1 if answer.lacks_quorum() else 0
        if not self._refusals:
            self._trusted, self._probed = connection, None
        elif self._refusals <= FIRST_MOVES or self._refusals % PROBES_PER_MOVE == 0:
            connection.was_redirected = True
            connection.drop(ConnectionError(answer.reason))
        else:
            self._probed = None
