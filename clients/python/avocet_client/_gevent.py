"""Under gevent's monkey-patching, the library's threads are greenlets of the caller's thread."""
import asyncio
import contextlib
import sys
from collections.abc import Iterator
from typing import Any

# For each greenlet that runs one of our loops: the running loop to restore at its next switch.
_swapped_out: dict[object, asyncio.AbstractEventLoop | None] = {}


class _Tracer:
    def __init__(self, previous: Any) -> None:
        self._previous = previous

    def __call__(self, event: str, origin_and_target: tuple[object, object]) -> None:
        for greenlet in origin_and_target:
            _swap(greenlet)
        if self._previous:
            self._previous(event, origin_and_target)


def _swap(greenlet: object) -> None:
    if greenlet in _swapped_out:
        running = asyncio._get_running_loop()
        asyncio._set_running_loop(_swapped_out[greenlet])
        _swapped_out[greenlet] = running


@contextlib.contextmanager
def private_running_loop() -> Iterator[None]:
    """Hides the event loop that this greenlet runs from all other greenlets.

    asyncio records one running loop for each system thread. Other greenlets would appear to be
    async code, in which Django refuses queries and no second loop can start.
    """
    monkey = sys.modules.get("gevent.monkey")
    if not monkey or not monkey.is_module_patched("threading"):
        yield
        return
    greenlet, hub = sys.modules["greenlet"], sys.modules["gevent"].get_hub()
    if not hasattr(hub, "avocet_tracer"):  # a system thread has one hub, and one chain of tracers
        hub.avocet_tracer = _Tracer(greenlet.gettrace())
        greenlet.settrace(hub.avocet_tracer)
    current = greenlet.getcurrent()
    _swapped_out[current] = None
    _swap(current)
    try:
        yield
    finally:
        asyncio._set_running_loop(_swapped_out.pop(current))
