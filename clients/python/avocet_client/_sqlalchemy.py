"""Cleans up Flask-SQLAlchemy's session after a job that has borrowed the app context of work().

No teardown runs there. Without a rollback, the next job would commit the writes of a failed one,
and one database error would fail all later jobs.
"""
import contextlib
import sys
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any

_current_job: ContextVar[object] = ContextVar("avocet_session_job", default=None)


class _Usage:
    """Tracks whose writes a rollback would undo. The application may use the session too."""

    def __init__(self, session: Any) -> None:
        self._job = object()
        self.job_has_used = self._job_has_written = False
        self.has_other_writes: bool = session.in_transaction()  # its past is unknown
        listen = sys.modules["sqlalchemy.event"].listen
        listen(session, "after_transaction_create", lambda *_: self._note(is_write=False))
        listen(session, "before_attach", lambda *_: self._note(is_write=True))
        listen(session, "before_flush", lambda *_: self._note(is_write=True))
        listen(session, "after_transaction_end", self._on_end)
        # A session asks this method where each statement goes. A listener of do_orm_execute would
        # break yield_per with selectinload, in SQLAlchemy 2.0.23 to 2.0.49.
        self._get_bind = session.get_bind
        session.get_bind = self._on_get_bind

    def start_job(self, session: Any) -> None:
        if self._job_has_written or session.new or session.dirty or session.deleted:
            self.has_other_writes = True
        self.job_has_used = self._job_has_written = False
        self._job = object()
        _current_job.set(self._job)

    def _note(self, is_write: bool) -> None:
        if _current_job.get() is self._job:
            self.job_has_used = True
            self._job_has_written |= is_write
        elif is_write:
            self.has_other_writes = True

    def _on_get_bind(self, *arguments: Any, **options: Any) -> Any:
        if (statement := options.get("clause")) is not None:
            is_select = getattr(statement, "is_select", False)
            text = getattr(statement, "text", "").lstrip()
            self._note(is_write=not is_select and text[:6].lower() != "select")
        return self._get_bind(*arguments, **options)

    def _on_end(self, session: Any, transaction: Any) -> None:
        if transaction.parent is None:
            self.has_other_writes = self._job_has_written = False
        else:  # a savepoint, a flush or a bulk method, which has no event of its own
            self._note(is_write=True)


def _is_usable(session: Any) -> bool:
    """SQLAlchemy does not know that PostgreSQL has aborted a transaction."""
    try:
        session.connection().scalar(sys.modules["sqlalchemy"].select(1))
    except Exception:
        return False
    return True


@contextlib.contextmanager
def borrowed_session(app: Any, on_kept: Callable[[], None]) -> Iterator[None]:
    """Calls `on_kept` instead of a rollback that would also undo the writes of others."""
    extension = app.extensions.get("sqlalchemy")
    usage = None
    with contextlib.suppress(Exception):  # no such extension, or its scope needs a request
        session = vars(extension)["session"]()
        usage = session.info[__name__] = session.info.get(__name__) or _Usage(session)
        usage.start_job(session)
    has_failed = True
    try:
        yield
        has_failed = False
    finally:
        if usage and usage.job_has_used and (has_failed or not session.is_active):
            if usage.has_other_writes and _is_usable(session):
                on_kept()
            else:
                with contextlib.suppress(Exception):  # a lost connection is discarded anyway
                    session.rollback()
