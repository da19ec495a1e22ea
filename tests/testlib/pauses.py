"""Loads that make a node stop reading from a client."""
import contextlib
import select
import socket
import threading
from collections.abc import Iterator

import mqtt


@contextlib.contextmanager
def flooding(client: mqtt.Client, data: bytes) -> Iterator[None]:
    """Sends `data` again and again, and reads nothing."""
    stop = threading.Event()

    def flood() -> None:
        rest = memoryview(data)
        with contextlib.suppress(OSError):
            while not stop.is_set():
                if select.select([], [client.sock], [], 0.1)[1]:
                    rest = rest[client.sock.send(rest, socket.MSG_DONTWAIT):] or memoryview(data)

    thread = threading.Thread(target=flood)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def unread_output(client: mqtt.Client) -> contextlib.AbstractContextManager[None]:
    """The answers to its pings fill `max_output_bytes`."""
    return flooding(client, mqtt.packet(mqtt.PINGREQ, 0, b"") * 65536)
