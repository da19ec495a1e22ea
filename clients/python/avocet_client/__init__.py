"""Jobs and time-outs on the Avocet MQTT broker."""
from ._client import AsyncClient, Client
from ._control import AsyncWorker, Worker
from ._core import Outcome, ScheduleState, SettleState, TimeoutState
from ._job import Job
from ._values import Duration
from ._worker import WorkerState, WorkerStatus
from .errors import (AvocetError, NoGroupError, PermanentError, RefusedError, RetryError,
                     UnavailableError, UnknownOutcomeError)

__all__ = [
    "AsyncClient", "AsyncWorker", "AvocetError", "Client", "Duration", "Job", "NoGroupError",
    "Outcome", "PermanentError", "RefusedError", "RetryError", "ScheduleState", "SettleState",
    "TimeoutState", "UnavailableError", "UnknownOutcomeError", "Worker", "WorkerState",
    "WorkerStatus",
]
