#!/usr/bin/env python3
"""changed.py COMMIT: prints the C files on standard input that clang-tidy must check again.

Those are the files that have changed since COMMIT. clang-tidy sees a header only through a file
that includes it, so each changed header adds one: the file that implements it, or else the nearest.
All files are selected if the checks have changed, or if the history lacks the commit."""
import collections
import os
import subprocess
import sys

EXEMPT = "tests/lint/exempt.txt"


def git(*arguments):
    return set(subprocess.run(["git", *arguments], check=True, text=True,
                              capture_output=True).stdout.splitlines())


def changed_since(commit):
    with open(EXEMPT) as exempt:
        no_longer_exempt = git("show", f"{commit}:{EXEMPT}") - set(exempt.read().splitlines())
    return (git("diff", "--name-only", "--no-renames", commit, "--") |
            git("ls-files", "--others", "--exclude-standard") | no_longer_exempt)


def read_includers():
    includers = collections.defaultdict(set)
    for line in git("grep", "--untracked", "-oE", '^#include "[^"]+', "--", "*.[ch]"):
        file, header = line.split(":")[0], line.split('"')[1]
        includers[header].add(file)
        includers[os.path.normpath(os.path.join(os.path.dirname(file), header))].add(file)
    return includers


def nearest_sources(file, sources, includers):
    found, layer = set(), {file}
    while layer and not layer & sources:
        found |= layer
        layer = set().union(*(includers[header] for header in layer)) - found
    return layer & sources


def select(sources, commit):
    try:
        changed = changed_since(commit)
    except subprocess.CalledProcessError:
        return sources
    if any(file.endswith(".clang-tidy") for file in changed):
        return sources
    includers = read_includers()
    selected = changed & sources
    for header in sorted(file for file in changed if file.endswith(".h")):
        nearest = nearest_sources(header, sources, includers)
        own = header[:-1] + "c"
        if own in nearest:
            selected.add(own)
        elif nearest and not nearest & selected:
            selected.add(min(nearest))
    return selected


if __name__ == "__main__":
    print(*sorted(select(set(sys.stdin.read().split()), sys.argv[1])), sep="\n")
