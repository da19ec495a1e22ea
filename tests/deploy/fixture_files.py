"""Packs and unpacks the files in the folder fixtures, which released versions have written."""
import lzma
import pathlib
import tarfile

import system_modules  # noqa: F401
from testlib import releases, stored_state

FIXTURES = pathlib.Path(__file__).resolve().parent / "fixtures"


def path_of(release, suffix):
    return FIXTURES / f"{releases.RELEASES[release].commit}-{suffix}"


def without_owner(entry):
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    return entry


def pack(file, root, folders):
    """`folders` are relative to `root`. The dictionary spans several nodes' similar files."""
    filters = [{"id": lzma.FILTER_LZMA2, "dict_size": 64 << 20}]
    with lzma.open(file, "wb", filters=filters) as packed:
        with tarfile.open(fileobj=packed, mode="w") as archive:
            for folder in folders:
                archive.add(pathlib.Path(root, folder), folder, filter=without_owner)


def unpack(file, root):
    with tarfile.open(file) as archive:
        archive.extractall(root)


def pack_backup(file, node):
    backup = pathlib.Path(node.dir, "backup")
    stored_state.control(node, "backup", backup)
    file.write_bytes(lzma.compress(backup.read_bytes()))


def unpack_backup(file, node):
    """Returns the path of the backup."""
    backup = pathlib.Path(node.dir, "backup")
    backup.write_bytes(lzma.decompress(file.read_bytes()))
    return backup


def prepare(cluster, later_s, release=None):
    """The nodes will start so long after the fixtures' time, with that release or this build."""
    program = release and releases.released_daemon(release)
    assert program != "", f"the Git history lacks release {release}"
    for node in cluster.nodes:
        node.program = program
        stored_state.set_clock(node, stored_state.FIXTURE_TIME + later_s)
    return cluster
