#!/usr/bin/env python3
"""A fast HTTP service for sinks.py. It appends each request's body to a file before it responds.

  sink_http_server.py PORT FILE

A message whose topic ends with "/no" gets status 500, and is not appended.
SIGUSR1 makes it slow, and SIGUSR2 makes it fast again."""
import asyncio
import re
import signal
import sys

RESPONSE = b"HTTP/1.1 200 OK\r\nConnection: keep-alive\r\nContent-Length: 0\r\n\r\n"
FAILURE = RESPONSE.replace(b"200 OK", b"500 Internal Server Error")
LENGTH = re.compile(rb"content-length: (\d+)", re.I)
SLOW_S = 0.05


class Connection(asyncio.BufferedProtocol):
    """A plain Protocol allocates 256 KiB for each read, which can triple a request's cost."""
    delay_s = 0

    def __init__(self, log):
        self.log = log
        self.buffer = bytearray(65536)
        self.data = b""

    def connection_made(self, transport):
        self.transport = transport

    def get_buffer(self, sizehint):
        return self.buffer

    def buffer_updated(self, nbytes):
        self.data += self.buffer[:nbytes]
        head, separator, body = self.data.partition(b"\r\n\r\n")
        if separator and len(body) >= int(LENGTH.search(head)[1]):
            self.data = b""
            if b'/no"' in body:
                self.transport.write(FAILURE)
                return
            self.log.write(body + b"\n")
            if self.delay_s:
                asyncio.get_running_loop().call_later(self.delay_s, self.transport.write, RESPONSE)
            else:
                self.transport.write(RESPONSE)


async def serve(port, log):
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGUSR1, setattr, Connection, "delay_s", SLOW_S)
    loop.add_signal_handler(signal.SIGUSR2, setattr, Connection, "delay_s", 0)
    server = await loop.create_server(lambda: Connection(log), "127.0.0.1", port)
    print("ready", flush=True)
    await server.serve_forever()


if __name__ == "__main__":
    with open(sys.argv[2], "ab", buffering=0) as file:
        asyncio.run(serve(int(sys.argv[1]), file))
