"""Jobs and time-outs on the Avocet MQTT broker."""
from ._batch import EnqueueItem, ScheduleItem
from ._client import AsyncClient, Client
from ._control import AsyncWorker, Worker
from ._core import (ClientState, ClientStatus, Outcome, PublishOutcome, ScheduleState, SettleState,
                    TimeoutState)
from ._failure import Backoff
from ._job import Job
from ._results import StoredResult
from ._sets import FollowUp, JobSet, SetItem, SetOutcome, SetState
from ._values import Duration
from ._worker import WorkerState, WorkerStatus
from .errors import (AvocetError, JobFailedError, NoGroupError, PermanentError, RefusedError,
                     RetryError, UnavailableError, UnknownOutcomeError)

__all__ = [
    "AsyncClient", "AsyncWorker", "AvocetError", "Backoff", "Client", "ClientState", "ClientStatus",
    "Duration", "EnqueueItem", "Job", "JobFailedError", "NoGroupError", "Outcome",
    "PermanentError", "PublishOutcome", "RefusedError",
    "RetryError", "ScheduleItem", "ScheduleState", "SettleState", "StoredResult", "TimeoutState",
    "UnavailableError", "UnknownOutcomeError", "Worker", "WorkerState", "WorkerStatus",
    "FollowUp", "JobSet", "SetItem", "SetOutcome", "SetState",
]
