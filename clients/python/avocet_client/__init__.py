"""Jobs and time-outs on the Avocet MQTT broker."""
from ._client import AsyncClient, Client
from ._core import Outcome, TimeoutState
from ._job import Job
from ._values import Duration
from .errors import (AvocetError, NoGroupError, PermanentError, RefusedError, RetryError,
                     UnavailableError, UnknownOutcomeError)

__all__ = [
    "AsyncClient", "AvocetError", "Client", "Duration", "Job", "NoGroupError", "Outcome",
    "PermanentError", "RefusedError", "RetryError", "TimeoutState", "UnavailableError",
    "UnknownOutcomeError",
]
