"""A job as its handler sees it."""
import asyncio
import contextvars
import json
import logging
import threading
from collections.abc import Awaitable
from concurrent.futures import Future
from datetime import datetime
from functools import cached_property
from typing import Any, NamedTuple, cast

from ._convert import read
from ._typed import data_type_of
from ._values import (Decoder, Duration, Encoder, Properties, check_properties, check_topic,
                      encode_json, expiry_seconds, keep_seconds, to_payload)
from .errors import AvocetError, PermanentError


class Result(NamedTuple):
    topic: str
    data: object
    properties: dict[str, str]


def resolved(value: bool) -> Future[bool]:
    future: Future[bool] = Future()
    future.set_result(value)
    return future


class Flag(threading.Event):
    """An event that is true only while it is set, so that `if job.abandoned:` works."""

    def __bool__(self) -> bool:
        return self.is_set()


class Job[T = Any]:
    """One attempt at a job. A unit test can construct one, and read `result` afterwards.

    `id` is the same in every attempt. A message at QoS 0 has none, and is never retried.
    `properties` are the publisher's, without those that control the broker.
    `due` is the time for which a delayed job was scheduled, in UTC. Other jobs have None.
    `is_last_attempt` is None if the broker is too old to tell.
    `abandoned` is set at the time limit, at a stop's deadline, or if a reconnect loses the job.
    `result_topic` is where its producer reads the result, or None.
    `result` holds the arguments of complete(), once the handler has called it.
    `replies` holds the data of each reply(), if a unit test has constructed the job.
    """

    def __init__(self, topic: str, data: object = None, *, properties: Properties | None = None,
                 id: str | None = "1", attempt: int = 1, encode: Encoder = encode_json,
                 decode: Decoder = json.loads, due: datetime | None = None,
                 is_last_attempt: bool | None = None, result_topic: str | None = None) -> None:
        self.topic = topic
        self.payload = to_payload(data, encode)
        self.properties = check_properties(properties)
        self.id = id
        self.attempt = attempt
        self.due = due
        self.is_last_attempt = is_last_attempt
        self.result_topic = result_topic
        self.abandoned: threading.Event = Flag()
        self.result: Result | None = None
        self.replies: list[object] = []
        self._encode = encode
        self._decode = decode
        self._completion: Future[bool] | None = None
        self._is_result_unstorable = False  # so another attempt would only repeat the work
        self._running = True
        self._has_progress_failed = False
        self._data_type: Any = None  # of the handler's annotation
        self._context: contextvars.Context | None = None  # for log records, from inside the hook

    def __repr__(self) -> str:
        return f"Job(id={self.id!r}, topic={self.topic!r}, attempt={self.attempt})"

    @cached_property
    def data(self) -> T:
        """The decoded payload. Raises PermanentError if it cannot be decoded.

        In a `Job[Order]`, it is an Order, which can be a dataclass or a Pydantic model.
        """
        kind = self._data_type or data_type_of(getattr(self, "__orig_class__", None))
        is_json = self._decode is json.loads
        try:
            return cast(T, read(self.payload, kind, self._decode))
        except Exception as error:
            is_syntax = is_json and (kind is Any or isinstance(error, json.JSONDecodeError))
            failure = PermanentError("the payload is not valid JSON" if is_syntax
                                     else f"the payload cannot be decoded: {error}")
            failure._names_its_cause = True
            raise failure from error

    def complete(self, topic: str, data: object = None, *, properties: Properties | None = None,
                 keep: Duration | None = None, expiry: Duration | None = None) -> bool:
        """Completes the job and publishes a result in one step. False if it was finished before.

        keep: how long the client's result() can read it; at least a second.
        expiry: how long it may wait in a queue or a session; it also limits `keep`.
        """
        return self._complete(topic, data, properties, keep, expiry).result()

    def acomplete(self, topic: str, data: object = None, *, properties: Properties | None = None,
                  keep: Duration | None = None, expiry: Duration | None = None) -> Awaitable[bool]:
        """complete() for an async handler."""
        completion = self._complete(topic, data, properties, keep, expiry)
        return asyncio.shield(asyncio.wrap_future(completion))

    def keep_result(self, data: object = None, *, properties: Properties | None = None,
                    keep: Duration = "1h") -> bool:
        """complete() on `result_topic`. If the job has none, it does nothing and returns False."""
        return self._keep_result(data, properties, keep).result()

    def akeep_result(self, data: object = None, *, properties: Properties | None = None,
                     keep: Duration = "1h") -> Awaitable[bool]:
        """keep_result() for an async handler."""
        return asyncio.shield(asyncio.wrap_future(self._keep_result(data, properties, keep)))

    def progress(self, topic: str, data: object = None, *, keep: Duration = "1h") -> bool:
        """Keeps a value for the client's result(), without completing the job.

        It never raises. It returns False if the value may not be kept, and warns once for each job.
        """
        return self._progress(topic, data, keep).result()

    def aprogress(self, topic: str, data: object = None, *,
                  keep: Duration = "1h") -> Awaitable[bool]:
        """progress() for an async handler."""
        return asyncio.shield(asyncio.wrap_future(self._progress(topic, data, keep)))

    def reply(self, data: object = None) -> bool:
        """Answers the job's Response Topic, if that is under the worker's `reply_prefix`.

        Returns False if no receiver is known to get it, as when the caller has left or has asked
        for no reply. It does not complete the job, and raises only if the data cannot be encoded.
        """
        return self._reply(data, to_payload(data, self._encode)).result()

    def areply(self, data: object = None) -> Awaitable[bool]:
        """reply() for an async handler."""
        sent = self._reply(data, to_payload(data, self._encode))
        return asyncio.shield(asyncio.wrap_future(sent))

    def _reply(self, data: object, payload: bytes) -> Future[bool]:
        self.replies.append(data)
        return resolved(True)

    def _progress(self, topic: str, data: object, keep: Duration) -> Future[bool]:
        if not self._running:
            return resolved(False)
        try:
            if topic == self.result_topic:
                raise ValueError("progress needs a topic other than that of the result")
            payload = to_payload(data, self._encode)
            return self._publish_progress(check_topic(topic), payload, keep_seconds(keep, payload))
        except Exception as error:
            self._note_progress_failure(error)
            return resolved(False)

    def _publish_progress(self, topic: str, payload: bytes, keep_s: int) -> Future[bool]:
        return resolved(True)

    def _note_progress_failure(self, error: Exception) -> None:
        if not self._has_progress_failed:
            self._has_progress_failed = True
            self._warn("cannot keep the progress of %r: %s", self, error)

    def _warn(self, text: str, *arguments: object) -> None:
        logging.getLogger("avocet_client").warning(text, *arguments)

    def _keep_result(self, data: object, properties: Properties | None,
                     keep: Duration) -> Future[bool]:
        if self.result_topic is None:
            return resolved(False)
        return self._complete(self.result_topic, data, properties, keep, None)

    def _complete(self, topic: str, data: object, properties: Properties | None,
                  keep: Duration | None, expiry: Duration | None) -> Future[bool]:
        if not self._running or self._completion:
            raise AvocetError("complete() works only once, while the job runs")
        try:
            self.result = Result(check_topic(topic), data, check_properties(properties))
            payload = to_payload(data, self._encode)
            keep_s = 0 if keep is None else keep_seconds(keep, payload)
            self._completion = self._publish(self.result, payload, keep_s, expiry_seconds(expiry))
        except Exception as error:  # kept, so that the job fails even if the handler ignores it
            self._note_unstorable_result()
            self._completion = Future()
            self._completion.set_exception(error)
        return self._completion

    def _note_unstorable_result(self) -> None:
        self._is_result_unstorable = self.is_last_attempt = True

    def _publish(self, result: Result, payload: bytes, keep_s: int, expiry_s: int) -> Future[bool]:
        """A job that no broker has delivered only records its result."""
        return resolved(True)
