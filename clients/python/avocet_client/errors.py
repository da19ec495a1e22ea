"""The errors that calls raise, and those that handlers can raise."""
from ._values import DAY_MS, Duration, milliseconds


class AvocetError(Exception):
    _is_outage = False  # further calls would fail too


class RefusedError(AvocetError):
    """The broker refused the call, which had no effect. `code` is the MQTT 5.0 reason code."""

    def __init__(self, message: str, code: int = 0x80) -> None:
        super().__init__(message)
        self.code = code


class NoGroupError(AvocetError):
    """No group stores jobs of this topic. The call had no effect."""


class UnavailableError(AvocetError):
    """The call could not be sent, and had no effect."""


class UnknownOutcomeError(AvocetError):
    """The call may have taken effect. Repeat it with `dedup_id` to find out."""

    def __init__(self, message: str, dedup_id: str | None = None) -> None:
        super().__init__(message)
        self.dedup_id = dedup_id


class JobFailedError(AvocetError):
    """The job that result() asks for has ended without a result.

    `reason` is the broker's, such as "max_deliveries". `error` is the job's last one, or "".
    """

    def __init__(self, message: str, reason: str = "", error: str = "") -> None:
        super().__init__(message)
        self.reason = reason
        self.error = error


class PermanentError(AvocetError):
    """Raised by a handler to make its job a dead letter at once."""
    _names_its_cause = False  # in its message


class RetryError(AvocetError):
    """Raised by a handler to choose the delay before the next attempt, up to a day."""
    delay_ms: int | None = None

    def __init__(self, message: str = "retry later", delay: Duration | None = None) -> None:
        super().__init__(message)
        self.delay_ms = None if delay is None else milliseconds("delay", delay, 0, DAY_MS)
