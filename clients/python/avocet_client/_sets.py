"""Job sets. Their requests are those of schedule() and enqueue(), with further properties."""
from collections.abc import AsyncIterable, Iterable, Iterator, Mapping, Sized
from dataclasses import dataclass
from itertools import islice
from typing import Any, Literal, cast

from ._batch import Batch, _Topic
from ._connection import Answer, Message
from ._core import Call, Core, Outcome
from ._job import Job
from ._values import Duration, Properties, check_name, check_topic, integer
from .errors import AvocetError, RefusedError

SIZE_MAX = 1_000_000
NOT_OPEN = 0x83
COUNTS = ("size", "added", "done", "failed", "cancelled", "unfinished")
# A node without job sets would publish their requests as plain messages. With this, it refuses.
GUARD = {"job-required": "true"}

SetState = Literal["running", "finished", "cancelled", "deadline"]
SetOutcome = Literal["pending", "finished", "cancelled", "deadline"]


class FollowUp(_Topic, total=False):
    """The job that is stored when a set has ended."""
    data: object
    properties: Properties | None


class SetItem(FollowUp, total=False):
    """The arguments of enqueue(), except `delay`. In a set, `dedup_id` only labels the job."""
    dedup_id: str | None
    result: str | None
    expiry: Duration | None


@dataclass(frozen=True)
class JobSet:
    """`size` is the sum of `done`, `failed`, `cancelled` and `unfinished`."""
    name: str
    state: SetState
    size: int
    added: int  # how many jobs the producer has stored
    done: int
    failed: int
    cancelled: int
    unfinished: int

    @staticmethod
    def of(job: Job) -> JobSet:
        """The final counts in a follow-up job. Raises ValueError for any other job."""
        if "set-name" not in job.properties:
            raise ValueError(f"the job of {job.topic} is not the follow-up of a job set")
        return _parse(job.properties["set-name"], job.properties)


def _parse(name: str, properties: Mapping[str, str]) -> JobSet:
    return JobSet(name, cast(SetState, properties["set-state"]),
                  *(int(properties[f"set-{count}"]) for count in COUNTS))


def job_set(core: Core, /, name: str, topic: str) -> Call[JobSet | None]:
    """The counts of a set, also after its end; None if unknown. `topic` is the follow-up's."""
    message = Message(check_topic(topic), b"", {"job-set": check_name(name), **GUARD})
    return Call(message, lambda answer: (
        _parse(name, answer.properties) if "set-state" in answer.properties else None))


def _size_of(items: object, size: int | None) -> int:
    if isinstance(items, Sized):
        if size not in (None, len(items)):
            raise ValueError(f"size is {size}, but there are {len(items)} items")
        size = len(items)
    if size is None:
        raise TypeError("enqueue_set() needs size, or items with a length")
    return integer("the size of a set", size, 0, SIZE_MAX)


class Producer:
    """One call of enqueue_set(). The network thread writes only `_has_ended`."""

    def __init__(self, core: Core, name: str, items: object, then: FollowUp, deadline: Duration,
                 size: int | None) -> None:
        if not isinstance(then, Mapping) or not then.keys() <= {"topic", "data", "properties"}:
            raise TypeError("then must be a dict with topic, and optionally data and properties")
        self._core, self._name, self._size = core, name, _size_of(items, size)
        self._opening = core.try_schedule(name, delay=deadline, **then)
        self._opening.message.properties.update({"job-set-size": str(self._size), **GUARD})
        self._reading = job_set(core, name, then["topic"])
        self._count = 0
        self._has_ended = False
        if isinstance(items, Sized) and not isinstance(items, Iterator | AsyncIterable):
            for item in islice(cast(Iterable[Any], items), 1):
                self._encode(**item)  # a mistake that all items share opens no set
        self._batch = Batch(core, self.enqueue, stops_at_error=True)

    def run(self, items: Iterable[SetItem]) -> SetOutcome:
        if self._core.run(self._opening) == "pending" and self._is_stored(self._batch.run(items)):
            return "pending"
        return self._core.run(self._reading_end())

    async def arun(self, items: Iterable[SetItem] | AsyncIterable[SetItem]) -> SetOutcome:
        if (await self._core.arun(self._opening) == "pending"
                and self._is_stored(await self._batch.arun(items))):
            return "pending"
        return await self._core.arun(self._reading_end())

    def enqueue(self, **item: Any) -> Call[Outcome]:
        if self._has_ended:
            raise AvocetError("the set has ended")
        if self._count == self._size:
            raise ValueError(f"size is {self._size}, but there are more items")
        message = self._encode(**item)
        message.properties.update({"job-set": self._name, "job-set-index": str(self._count)})
        self._count += 1
        return Call(message, self._note)

    def _encode(self, **item: Any) -> Message:
        if "delay" in item:
            raise TypeError("a job of a set cannot have a delay")
        message = self._core.enqueue(**item).message
        if not item.get("dedup_id"):
            del message.properties["dedup-id"]  # the index recognises a repeat
        return message

    def _note(self, answer: Answer) -> Outcome:
        self._has_ended |= "timeout-state" in answer.properties
        return "accepted"

    def _is_stored(self, results: list[Outcome | Exception]) -> bool:
        if self._has_ended:
            return False
        for result in results:
            if isinstance(result, Exception):
                raise result
        if self._count < self._size:
            raise ValueError(f"size is {self._size}, but there are {self._count} items")
        return True

    def _reading_end(self) -> Call[SetOutcome]:
        return Call(self._reading.message, self._end, lambda answer: (
            f"the job set {self._name} has already ended ({self._end(answer)}), and stores no "
            "more jobs; give new jobs a new name"))

    def _end(self, answer: Answer) -> SetOutcome:
        end = self._reading.interpret(answer)
        if end is None or end.state == "running" or end.size != self._size:
            raise RefusedError(f"the name {self._name} has been used for another job set or a "
                               "time-out; use a new name", NOT_OPEN)
        if end.state == "deadline" and end.added < end.size:
            raise RefusedError(f"the job set {self._name} has reached its deadline with only "
                               f"{end.added} of {end.size} jobs stored; put the rest into a set "
                               "with a new name", NOT_OPEN)
        return end.state
