#!/usr/bin/env python3
"""Adds logs to a release's file, with the digests that releases compute. See README.md."""
import argparse
import collections
import lzma
import os
import pathlib
import struct
import subprocess
import tempfile

import system_modules  # noqa: F401
from testlib.releases import PREVIOUS_RELEASE, RELEASES, ROOT, released_daemon

HERE = pathlib.Path(__file__).resolve().parent
HEADER = struct.Struct("<HHI32s")  # struct call in call.h
CREATE, HASH, OUTCOMES = 0, 5, 6
Call = collections.namedtuple("Call", "kind level position data")

# A hash takes time in proportion to the state. These limits keep the replay to a few seconds.
CALLS_MAX, BYTES_MAX, HASHES_MAX = 1500, 128 << 10, 24
LOGS_PER_TEST_MAX = 3

# The edits that the player needs to compile up to this level.
EDITS = [(1, '"base/', '"broker/base/'), (1, "at.level = call->level;", ""),
         (2, "state/machine/", "state/"), (2, "machine_level_raised(m, &at);", ""),
         (6, "closed(void *ctx, const struct machine_client *who,",
          "closed(void *ctx, struct bytes client_id,"),
         (6, '"client_closed", NUMBERS(reason), who->', '"client_closed", NUMBERS(reason), ')]


def decode(data):
    offset = 0
    while offset < len(data):
        kind, level, size, position = HEADER.unpack_from(data, offset)
        offset += HEADER.size + size
        yield Call(kind, level, position, data[offset - size:offset])


def encode(calls):
    return b"".join(HEADER.pack(call.kind, call.level, len(call.data), call.position) + call.data
                    for call in calls)


def source_for(release, name):
    source = (HERE / name).read_text()
    for last_level, new, old in EDITS:
        if RELEASES[release].level <= last_level:
            source = source.replace(new, old)
    return source


def build_player(release):
    build = pathlib.Path(released_daemon(release)).parents[1]
    program = build / "player"
    with tempfile.TemporaryDirectory() as overlay:  # the release has older headers of this folder
        link = overlay / HERE.relative_to(ROOT)
        link.parent.mkdir(parents=True)
        link.symlink_to(HERE)
        outcomes = pathlib.Path(overlay, "outcomes.c")
        outcomes.write_text(source_for(release, "outcomes.c"))
        subprocess.run(["cc", "-D_GNU_SOURCE", "-Werror=incompatible-pointer-types", "-I", overlay,
                        "-I", build.parent / "source", "-o", program,
                        outcomes if release == PREVIOUS_RELEASE else "-DSTATE_ONLY", "-xc", "-",
                        "-xnone", "-Wl,--start-group", *build.glob("lib*.a"), "-Wl,--end-group",
                        "-llmdb", "-lcrypto", "-levent", "-lm"],
                       input=source_for(release, "player.c"), text=True, check=True)
    return program


def prepare(data, level, whole):
    """The start of a log, held at `level`, with evenly spread places for digests."""
    calls, size = [], 0
    for call in decode(data):
        size += len(call.data)
        if not whole and (len(calls) == CALLS_MAX or size > BYTES_MAX):
            break
        calls.append(call._replace(level=max(1, min(call.level, level))))
    stride = len(calls) // HASHES_MAX + 1
    for number, call in enumerate(calls, 1):
        yield call
        if (len(calls) - number) % stride == 0:
            yield call._replace(kind=HASH, data=bytes(8))
            yield call._replace(kind=OUTCOMES, data=bytes(16))


def new_logs(paths, level, whole):
    """Leaves out repetitions, and the logs that stay below the level, which an older file has."""
    seen = set()
    for path in paths:
        if whole or int(path.suffix[1:]) <= LOGS_PER_TEST_MAX:
            calls = tuple(prepare(path.read_bytes(), level, whole))
            if any(call.level == level for call in calls) and calls not in seen:
                seen.add(calls)
                name = f"{path.parent.name}/{path.name}"
                yield name, encode([Call(CREATE, 0, b"", name.encode()), *calls])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", choices=RELEASES)
    parser.add_argument("logs", nargs="*", type=pathlib.Path,
                        help="files that recorder.c wrote; without any, print the release's player")
    parser.add_argument("--whole", action="store_true", help="do not shorten long logs")
    options = parser.parse_args()
    signed = []
    player, newest = build_player(options.release), build_player(PREVIOUS_RELEASE)
    if not options.logs:
        print(player)
        return
    paths = sorted(options.logs, key=os.path.basename)  # similar logs compress well
    for name, log in new_logs(paths, RELEASES[options.release].level, options.whole):
        done = subprocess.run([player, "--sign"], input=log, capture_output=True)
        if done.returncode == 0:
            done = subprocess.run([newest, "--sign-outcomes"], input=done.stdout,
                                  capture_output=True)
        if done.returncode == 0:
            signed.append(done.stdout)
        else:
            print(f"left out {name}: {done.stderr.decode().strip()}")
    with lzma.open(HERE / f"{options.release}.xz", "ab", preset=9) as file:
        file.write(b"".join(signed))
    print(f"added {len(signed)} logs")


if __name__ == "__main__":
    main()
