"""The delay and bandwidth of the links between the nodes; delay_line.c applies them."""
import os
import struct
import subprocess

DEVICE = "links"
NODES = 64  # as in delay_line.c
GIGABIT_BYTES_PER_S = 125_000_000


def command(*words):
    done = subprocess.run(words, capture_output=True, text=True)
    if done.returncode != 0:
        raise RuntimeError("%s: %s" % (" ".join(words), done.stderr.strip()))
    return done.stdout


class Links:
    """`round_trip_ms` is the distance between any two healthy nodes."""

    def __init__(self, program, path, round_trip_ms):
        self.path, self.round_trip_ms = path, round_trip_ms
        self.restore()
        self.process = subprocess.Popen([program, DEVICE, path], stdout=subprocess.PIPE)
        if self.process.stdout.readline() != b"ready\n":
            raise RuntimeError("%s did not start" % program)

    def shape(self, round_trip_ms, bytes_per_s=GIGABIT_BYTES_PER_S, node=None):
        """Changes all links, or those of the node with this number. The others are healthy."""
        healthy = struct.pack("II", int(self.round_trip_ms * 500), GIGABIT_BYTES_PER_S)
        shaped = struct.pack("II", int(round_trip_ms * 500), bytes_per_s)
        fd = os.open(self.path, os.O_WRONLY | os.O_CREAT, 0o600)  # in place: it is mapped
        os.write(fd, b"".join(shaped if node in (None, a, b) else healthy
                              for a in range(NODES) for b in range(NODES)))
        os.close(fd)

    def restore(self):
        self.shape(self.round_trip_ms)
