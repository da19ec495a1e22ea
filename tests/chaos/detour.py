#!/usr/bin/env python3
"""A way on which packets take up to MOST ms, and overtake one another:

    detour.py DEVICE MOST LOSS

What is routed into this TUN device comes out of it again, later, but for the
share LOSS. Says "ready" when the device is there."""
import fcntl
import heapq
import os
import random
import select
import struct
import sys
import time

TUNSETIFF = 0x400454ca
IFF_TUN_NO_PI = 0x1001


def main(name, most_ms, loss):
    fd = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(fd, TUNSETIFF, struct.pack("16sH22x", name.encode(),
                                           IFF_TUN_NO_PI))
    print("ready", flush=True)
    held = []  # (when it goes on, packet)
    while True:
        wait = max(0, held[0][0] - time.monotonic()) if held else None
        if select.select([fd], [], [], wait)[0]:
            packet = os.read(fd, 65536)
            late = random.uniform(0, float(most_ms) / 1000)
            if random.random() >= float(loss):
                heapq.heappush(held, (time.monotonic() + late, packet))
        while held and held[0][0] <= time.monotonic():
            os.write(fd, heapq.heappop(held)[1])


if __name__ == "__main__":
    main(*sys.argv[1:])
