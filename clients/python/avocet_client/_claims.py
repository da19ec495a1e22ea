"""Keeps a worker's jobs across a reconnect. Owner: the network thread.

The broker holds the jobs of a lost connection for some seconds, and sends them again to the
connection that subscribes with the same token.
"""
import collections
import secrets
import time

from ._delivery import Delivery, Identity

AWAY_MAX_S = 15  # the broker holds no job for longer
RESEND_WAIT_S = 5  # after the SUBACK
# The PUBACKs of the latest jobs may have been lost with the connection.
SUCCESSES_MAX = 4096
SUCCESS_AGE_MAX_S = 300  # a cluster that is restored later uses job ids again


class Claims:
    def __init__(self) -> None:
        self.token = secrets.token_hex(16)
        self._detached: dict[Identity, Delivery] = {}
        self._successes: collections.deque[tuple[Identity, float]]
        self._successes = collections.deque(maxlen=SUCCESSES_MAX)
        self._unconfirmed: dict[Identity, float] = {}

    def succeeded(self, job: Delivery) -> None:
        self._successes.append((job.identity, time.monotonic()))
        if job.connection.error:
            self._unconfirmed[job.identity] = time.monotonic()

    def disconnected(self, started: list[Delivery]) -> None:
        self._unconfirmed = dict(self._successes)
        self._detached = {job.identity: job for job in started}
        for job in self._detached.values():
            job.lose_after(AWAY_MAX_S)

    def subscribed(self) -> None:
        for job in self._detached.values():
            job.lose_after(RESEND_WAIT_S)

    def awaited(self) -> list[Delivery]:
        """The started jobs that the broker may still send again."""
        return [job for job in self._detached.values() if not job.lost]

    def recognize(self, copy: Delivery) -> bool:
        """Whether this is a job that has already begun or succeeded, and so must not run."""
        if (job := self._detached.pop(copy.identity, None)) and job.rebind(copy):
            return True
        succeeded_at = self._unconfirmed.pop(copy.identity, None)
        if succeeded_at is None or time.monotonic() - succeeded_at > SUCCESS_AGE_MAX_S:
            return False
        copy.acknowledge()
        return True

    def give_up(self) -> None:
        """Lets the jobs of lost connections return to their groups."""
        self.token = secrets.token_hex(16)
        while self._detached:
            self._detached.popitem()[1].lose()
