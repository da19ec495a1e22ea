"""A job as its handler sees it."""
import asyncio
import functools
import json
import threading
from collections.abc import Awaitable
from concurrent.futures import Future
from typing import Any, NamedTuple

from ._values import (Decoder, Encoder, Properties, check_properties, check_topic, encode_json,
                      to_payload)
from .errors import AvocetError, PermanentError


class Result(NamedTuple):
    topic: str
    data: object
    properties: dict[str, str]


class Flag(threading.Event):
    """An event that is true only while it is set, so that `if job.abandoned:` works."""

    def __bool__(self) -> bool:
        return self.is_set()


class Job:
    """One attempt at a job. A unit test can construct one, and read `result` afterwards.

    `id` is the same in every attempt. A message at QoS 0 has none, and is never retried.
    `properties` are the publisher's, without those that control the broker.
    `abandoned` is set at the time limit, at a stop's deadline, or if a reconnect loses the job.
    `result` holds the arguments of complete(), once the handler has called it.
    """

    def __init__(self, topic: str, data: object = None, *, properties: Properties | None = None,
                 id: str | None = "1", attempt: int = 1, encode: Encoder = encode_json,
                 decode: Decoder = json.loads) -> None:
        self.topic = topic
        self.payload = to_payload(data, encode)
        self.properties = check_properties(properties)
        self.id = id
        self.attempt = attempt
        self.abandoned: threading.Event = Flag()
        self.result: Result | None = None
        self._encode = encode
        self._decode = decode
        self._completion: Future[bool] | None = None
        self._running = True

    def __repr__(self) -> str:
        return f"Job(id={self.id!r}, topic={self.topic!r}, attempt={self.attempt})"

    @functools.cached_property
    def data(self) -> Any:
        """The decoded payload. Raises PermanentError if it cannot be decoded."""
        try:
            return self._decode(self.payload)
        except Exception as error:
            raise PermanentError("the payload is not valid JSON" if self._decode is json.loads
                                 else f"the payload cannot be decoded: {error}") from error

    def complete(self, topic: str, data: object = None, *,
                 properties: Properties | None = None) -> bool:
        """Completes the job and publishes a result in one step. False if it was finished before."""
        return self._complete(topic, data, properties).result()

    def acomplete(self, topic: str, data: object = None, *,
                  properties: Properties | None = None) -> Awaitable[bool]:
        """complete() for an async handler."""
        return asyncio.shield(asyncio.wrap_future(self._complete(topic, data, properties)))

    def _complete(self, topic: str, data: object, properties: Properties | None) -> Future[bool]:
        if not self._running or self._completion:
            raise AvocetError("complete() works only once, while the job runs")
        try:
            self.result = Result(check_topic(topic), data, check_properties(properties))
            self._completion = self._publish(self.result, to_payload(data, self._encode))
        except Exception as error:  # kept, so that the job fails even if the handler ignores it
            self._completion = Future()
            self._completion.set_exception(error)
        return self._completion

    def _publish(self, result: Result, payload: bytes) -> Future[bool]:
        """A job that no broker has delivered only records its result."""
        published: Future[bool] = Future()
        published.set_result(True)
        return published
