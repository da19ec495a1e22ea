"""What a worker tells the broker about a failed job, by the error and the worker's retry policy."""
import contextlib
import inspect
import random
import traceback
from collections.abc import Callable, Sequence
from typing import NamedTuple

from ._values import DAY_MS, Duration, integer, milliseconds, unbounded_milliseconds
from .errors import PermanentError, RetryError

# One delay, a delay for each retry, or a function of the failed attempt's number and its error.
Backoff = Duration | Sequence[Duration] | Callable[[int, BaseException], Duration]

ATTEMPTS_MAX = 65_535  # the broker counts no further
JITTER = 0.2  # a delay of `backoff` grows by a random part of up to this
ERROR_LENGTH_MAX = 512
CAUSES_MAX = 4
FRAMES_MAX = 40
FRAMES_MARK = "\n--- stack trace ---\n"


class Failure(NamedTuple):
    text: str
    frames: str = ""
    is_final: bool = False  # the job becomes a dead letter
    delay_ms: int | None = None  # None: the group's back-off


def _cause(error: BaseException) -> BaseException | None:
    if isinstance(error, BaseExceptionGroup):
        first: BaseException = error.exceptions[0]
        return first
    if not isinstance(error, PermanentError):
        return error.__cause__
    if error._names_its_cause:
        return None
    return error.__cause__ if error.__suppress_context__ else error.__context__


def _describe(error: BaseException, causes: int = CAUSES_MAX) -> str:
    text = type(error).__name__
    with contextlib.suppress(BaseException):  # a faulty __str__
        if message := str(error):
            text += f": {message}"
    cause = _cause(error)
    if cause is None or causes == 0:
        return text
    return f"{text}; caused by {_describe(cause, causes - 1)}"


def _frames(error: BaseException) -> str:
    """Where the error was raised. It reads no source file."""
    lines = [f'  File "{frame.f_code.co_filename}", line {line}, in {frame.f_code.co_name}'
             for frame, line in traceback.walk_tb(error.__traceback__)]
    if len(lines) > FRAMES_MAX:
        lines[FRAMES_MAX // 2:-FRAMES_MAX // 2] = ["[...]"]
    return FRAMES_MARK + "\n".join(lines) if lines else ""


def _delay_ms(delay: Duration) -> int:
    return milliseconds("backoff", delay, 0, DAY_MS)


def _capped_ms(delay: Duration) -> int:
    """For the result of a backoff function, which may grow without a limit."""
    if isinstance(delay, float):
        delay = min(delay, DAY_MS / 1000)  # round() refuses infinity
    delay_ms = min(unbounded_milliseconds("backoff", delay), DAY_MS)
    return integer("backoff in milliseconds", delay_ms, 0, DAY_MS)


class RetryPolicy:
    def __init__(self, attempts: int | None, backoff: Backoff | None) -> None:
        self.attempts = None if attempts is None else integer("attempts", attempts, 1, ATTEMPTS_MAX)
        self._function: Callable[[int, BaseException], Duration] | None = None
        self._delays_ms: list[int] = []
        if inspect.iscoroutinefunction(backoff):
            raise TypeError("the backoff function must not be async")
        if callable(backoff):
            self._function = backoff
        elif isinstance(backoff, Sequence) and not isinstance(backoff, str):
            if not backoff:
                raise ValueError("backoff needs at least one duration")
            self._delays_ms = [_delay_ms(delay) for delay in backoff]
        elif backoff is not None:
            self._delays_ms = [_delay_ms(backoff)]

    def is_last(self, attempt: int) -> bool:
        return self.attempts is not None and attempt >= self.attempts

    def outline(self, error: BaseException, attempt: int) -> Failure:
        """The part of assess() that runs none of the application's code."""
        is_final = isinstance(error, PermanentError) or self.is_last(attempt)
        return Failure(type(error).__name__, "", is_final)

    def assess(self, error: BaseException, attempt: int,
               on_backoff_error: Callable[[BaseException], None]) -> Failure:
        """Calls the error's __str__ and the backoff function, so not for the network thread."""
        is_final, delay_ms = self.outline(error, attempt).is_final, None
        if isinstance(error, RetryError):
            delay_ms = error.delay_ms
        if delay_ms is None and not is_final:
            try:
                delay_ms = self._backoff_ms(error, attempt)
            except BaseException as backoff_error:
                on_backoff_error(backoff_error)
        return Failure(_describe(error)[:ERROR_LENGTH_MAX],
                       "" if isinstance(error, RetryError) else _frames(error), is_final, delay_ms)

    def _backoff_ms(self, error: BaseException, attempt: int) -> int | None:
        if self._function:
            delay_ms = _capped_ms(self._function(attempt, error))
        elif self._delays_ms:
            delay_ms = self._delays_ms[min(attempt, len(self._delays_ms)) - 1]
        else:
            return None
        return min(round(delay_ms * random.uniform(1, 1 + JITTER)), DAY_MS)
