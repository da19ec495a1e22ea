"""Job sets. Their requests are those of schedule() and enqueue(), with further properties."""
from collections.abc import AsyncIterable, Iterable, Mapping, Sized
from dataclasses import dataclass
from typing import Any, Literal, cast

from ._batch import Batch, _Topic
from ._connection import Answer, Message
from ._core import Call, Core, Outcome, ScheduleState
from ._job import Job
from ._values import Duration, Properties, check_name, check_topic, integer
from .errors import AvocetError

SIZE_MAX = 1_000_000
COUNTS = ("size", "added", "done", "failed", "cancelled", "unfinished")

SetState = Literal["running", "finished", "cancelled", "deadline"]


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
    def of(job: Job) -> "JobSet":
        """The final counts in a follow-up job. Raises ValueError for any other job."""
        if "set-name" not in job.properties:
            raise ValueError(f"the job of {job.topic} is not the follow-up of a job set")
        return _parse(job.properties["set-name"], job.properties)


def _parse(name: str, properties: Mapping[str, str]) -> JobSet:
    return JobSet(name, cast(SetState, properties["set-state"]),
                  *(int(properties[f"set-{count}"]) for count in COUNTS))


def job_set(core: Core, /, name: str, topic: str) -> Call[JobSet | None]:
    """The counts of a set, or None once its follow-up is stored. `topic` is the follow-up's."""
    return Call(Message(check_topic(topic), b"", {"job-set": check_name(name)}), lambda answer: (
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
    """One call of enqueue_set(). The network thread writes only `_state`."""

    def __init__(self, core: Core, name: str, items: object, then: FollowUp, deadline: Duration,
                 size: int | None) -> None:
        if not isinstance(then, Mapping) or not then.keys() <= {"topic", "data", "properties"}:
            raise TypeError("then must be a dict with topic, and optionally data and properties")
        self._core, self._name, self._size = core, name, _size_of(items, size)
        self._opening = core.try_schedule(name, delay=deadline, **then)
        self._opening.message.properties["job-set-size"] = str(self._size)
        self._count = 0
        self._state: ScheduleState = "pending"
        self._batch = Batch(core, self.enqueue, stops_at_error=True)

    def run(self, items: Iterable[SetItem]) -> ScheduleState:
        if (state := self._core.run(self._opening)) != "pending":
            return state
        return self._outcome(self._batch.run(items))

    async def arun(self, items: Iterable[SetItem] | AsyncIterable[SetItem]) -> ScheduleState:
        if (state := await self._core.arun(self._opening)) != "pending":
            return state
        return self._outcome(await self._batch.arun(items))

    def enqueue(self, **item: Any) -> Call[Outcome]:
        if self._state != "pending":
            raise AvocetError("the set has ended")
        if self._count == self._size:
            raise ValueError(f"size is {self._size}, but there are more items")
        if "delay" in item:
            raise TypeError("a job of a set cannot have a delay")
        message = self._core.enqueue(**item).message
        if not item.get("dedup_id"):
            del message.properties["dedup-id"]  # the index recognises a repeat
        message.properties.update({"job-set": self._name, "job-set-index": str(self._count)})
        self._count += 1
        return Call(message, self._note)

    def _note(self, answer: Answer) -> Outcome:
        self._state = cast(ScheduleState, answer.properties.get("timeout-state", self._state))
        return "accepted"

    def _outcome(self, results: list[Outcome | Exception]) -> ScheduleState:
        if self._state == "pending":
            for result in results:
                if isinstance(result, Exception):
                    raise result
            if self._count < self._size:
                raise ValueError(f"size is {self._size}, but there are {self._count} items")
        return self._state
