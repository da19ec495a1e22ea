"""Loopback ports for test servers that must know theirs before they listen.

A port that is free now can be taken by a parallel test before the server starts,
or while it is down. Ports are therefore reserved in blocks, by binding an abstract
Unix socket that is named after the block. The reservation ends with the process.
tests/support/port.c uses the same names.

All ports are below the ephemeral range, so no outgoing connection takes one."""
import errno
import functools
import os
import pathlib
import random
import socket
import threading
import time

LOWEST = 10000
BLOCK_SIZE = 20
ATTEMPTS = 1000
FIXED_WAIT_S = 300

_lock = threading.Lock()
_unused = []
os.register_at_fork(after_in_child=_unused.clear)


def _ephemeral_start():
    return int(pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])


def _bind(family, address):
    """Returns the bound socket, or None if the address is in use."""
    bound = socket.socket(family)
    try:
        bound.bind(address)
    except OSError as error:
        bound.close()
        if error.errno != errno.EADDRINUSE:
            raise
        return None
    return bound


def _is_free(port):
    probe = _bind(socket.AF_INET, ("127.0.0.1", port))
    if probe is not None:
        probe.close()
    return probe is not None


def _reserve_blocks(ports):
    """Reserves the blocks of all these ports, or none of them."""
    held = [_bind(socket.AF_UNIX, f"\0avocet-test-ports-{block}")
            for block in {port // BLOCK_SIZE for port in ports}]
    if all(held):
        for reservation in held:
            reservation.detach()  # its descriptor stays open until the process ends
        return True
    for reservation in filter(None, held):
        reservation.close()
    return False


def free_ports(count):
    """Returns ports that no other test gets while this process runs."""
    with _lock:
        for _ in range(ATTEMPTS):
            _unused[:] = filter(_is_free, _unused)
            if len(_unused) >= count:
                return [_unused.pop(0) for _ in range(count)]
            first = random.SystemRandom().randrange(
                LOWEST, _ephemeral_start() - BLOCK_SIZE, BLOCK_SIZE)
            if _reserve_blocks([first]):
                _unused.extend(range(first, first + BLOCK_SIZE))
    raise AssertionError("no free ports")


def free_offset(ports):
    """Reserves a fixed pattern of ports. Returns the number to add to each."""
    for _ in range(ATTEMPTS):
        offset = random.SystemRandom().randrange(LOWEST - min(ports),
                                                 _ephemeral_start() - max(ports))
        moved = [port + offset for port in ports]
        if _reserve_blocks(moved) and all(map(_is_free, moved)):
            return offset
    raise AssertionError("no free ports")


@functools.cache
def fixed_ports():
    """The same ports in every run, for stored data that has the addresses of its nodes.

    They are the block below LOWEST. Waits while another process has reserved it."""
    ports = range(LOWEST - BLOCK_SIZE, LOWEST)
    deadline = time.monotonic() + FIXED_WAIT_S
    while not _reserve_blocks(ports):
        assert time.monotonic() < deadline, f"another test keeps the ports from {ports[0]} on"
        time.sleep(0.2)
    for port in ports:
        socket.create_server(("127.0.0.1", port)).close()  # fails if another program has it
    return ports
