"""Under gevent's monkey-patching, the library's threads are greenlets of the caller's thread."""
import asyncio
import contextlib
import sys
from collections.abc import Iterator
from typing import Any

# What asyncio records for a system thread: its running loop and its task.
_Running = tuple[asyncio.AbstractEventLoop | None, object]

# For each greenlet that runs one of our loops: what to restore at its next switch.
_swapped_out: dict[object, _Running] = {}


class _Tracer:
    def __init__(self, previous: Any) -> None:
        self._previous = previous

    def __call__(self, event: str, origin_and_target: tuple[object, object]) -> None:
        for greenlet in origin_and_target:
            _swap(greenlet)
        if self._previous:
            self._previous(event, origin_and_target)


def _exchange_task(loop: asyncio.AbstractEventLoop | None, task: object) -> object:
    return getattr(asyncio.tasks, "_swap_current_task")(loop, task) if loop else None


def _exchange(running: _Running) -> _Running:
    loop = asyncio._get_running_loop()
    previous = loop, _exchange_task(loop, None)
    asyncio._set_running_loop(running[0])
    _exchange_task(*running)
    return previous


def _swap(greenlet: object) -> None:
    if greenlet in _swapped_out:
        _swapped_out[greenlet] = _exchange(_swapped_out[greenlet])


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
    _swapped_out[current] = None, None
    _swap(current)
    try:
        yield
    finally:
        _exchange(_swapped_out.pop(current))
