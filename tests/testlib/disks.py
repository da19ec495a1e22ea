"""The part of a power cut that neither kill -9 nor a copy of the disk image simulates.

The journals use direct I/O, so their writes reach the image without a sync. A real drive would
hold them in its cache. The node must run with tests/chaos/faulty_disk.c."""
import io
import os
import pathlib
import struct

HEADER = struct.Struct("qq")


def record_unsynced_writes(node):
    """Call it before the node starts."""
    node.env["FAULTY_DISK_UNDO"] = os.path.join(node.dir, "undo")
    os.mkdir(node.env["FAULTY_DISK_UNDO"])


def read_records(undo_log):
    """A kill can cut the last record short. Its write had not begun then."""
    stream = io.BytesIO(undo_log.read_bytes())
    while len(header := stream.read(HEADER.size)) == HEADER.size:
        offset, length = HEADER.unpack(header)
        yield offset, stream.read(length)


def discard_unsynced_writes(node):
    """Returns each journal of a killed node to its last sync."""
    assert not node.alive()
    for undo_log in pathlib.Path(node.env["FAULTY_DISK_UNDO"]).iterdir():
        for offset, old in reversed(list(read_records(undo_log))):
            with pathlib.Path(node.dir, "data/log", undo_log.name).open("r+b") as journal:
                os.pwrite(journal.fileno(), old, offset)
