"""What server processes use, as Linux counts it."""
import collections
import ctypes
import os
import pathlib
import re
import time

TICK_S = 1 / os.sysconf("SC_CLK_TCK")
SYS_PROCESS_MADVISE, MADV_PAGEOUT, ADVICE_BYTES_MAX = 440, 21, 1 << 30


def read(pid, name):
    return pathlib.Path(f"/proc/{pid}/{name}").read_text()


def number(pid, name, field):
    return int(re.search(rf"^{field}:\s*(\d+)", read(pid, name), re.M)[1])


def stat(pid, name="stat"):
    """The fields after the state, which is the third."""
    return [int(field) for field in read(pid, name).rpartition(")")[2].split()[1:]]


def cpu_s(pid):
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
        raise ProcessLookupError(pid)
    return time.clock_gettime(clock.value)


def totals(pids):
    """Counters that only rise; subtract two results. They include children that have ended."""
    ticks = [int(field) for field in pathlib.Path("/proc/stat").read_text().split()[1:9]]
    found = collections.Counter(ticks=sum(ticks), steal_ticks=ticks[7])
    for pid in pids:
        found["cpu_s"] += cpu_s(pid) + TICK_S * sum(stat(pid)[12:14])
        found["written"] += number(pid, "io", "write_bytes")
        for thread in os.listdir(f"/proc/{pid}/task"):
            if read(pid, f"task/{thread}/comm") == "cluster\n":
                found["cluster_faults"] += stat(pid, f"task/{thread}/stat")[8]
                found["cluster_cpu_s"] += TICK_S * sum(stat(pid, f"task/{thread}/stat")[10:12])
    return found


def steal_percent(used):
    """The share of time for which the hypervisor ran something else."""
    return 100 * used["steal_ticks"] / max(used["ticks"], 1)


def memory(pids):
    return 1024 * max(number(pid, "status", "RssAnon") for pid in pids)


def evict_state(pid):
    """Removes a node's LMDB files from the page cache, and no other files. Needs root."""
    libc = ctypes.CDLL(None, use_errno=True)
    process = libc.pidfd_open(pid, 0)
    for start, path in re.findall(r"^(\w+)-.* (/\S+/data\.mdb)$", read(pid, "maps"), re.M):
        size = os.path.getsize(path)
        for at in range(0, size, ADVICE_BYTES_MAX):
            span = (ctypes.c_size_t * 2)(int(start, 16) + at, min(size - at, ADVICE_BYTES_MAX))
            if libc.syscall(SYS_PROCESS_MADVISE, process, span, 1, MADV_PAGEOUT, 0) < 0:
                raise OSError(ctypes.get_errno(), "cannot evict " + path)
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    os.close(process)
