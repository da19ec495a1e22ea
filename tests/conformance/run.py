#!/usr/bin/env python3
"""Runs the conformance tests, a process for each file, several at a time: most
of their time is waiting.

    run.py [-v] [WORD...]    the files whose names hold one of the words"""
import concurrent.futures
import glob
import os
import re
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
AT_A_TIME = 4
SECONDS = 300  # for one file


def run(path, options):
    began = time.monotonic()
    try:
        p = subprocess.run([sys.executable, path, *options],
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                           text=True, errors="replace", timeout=SECONDS)
        status, output = p.returncode, p.stdout
    except subprocess.TimeoutExpired as e:
        status = -1
        output = (e.stdout or b"").decode(errors="replace") + "\ntimed out\n"
    return path, status, output, time.monotonic() - began


def main():
    words = [a for a in sys.argv[1:] if not a.startswith("-")]
    options = [a for a in sys.argv[1:] if a.startswith("-")]
    paths = [p for p in sorted(glob.glob(os.path.join(HERE, "test_*.py")))
             if not words or any(w in os.path.basename(p) for w in words)]
    if not paths:
        sys.exit("no such tests")
    began = time.monotonic()
    total, bad = 0, {}
    with concurrent.futures.ThreadPoolExecutor(AT_A_TIME) as pool:
        for path, status, output, took in pool.map(
                lambda p: run(p, ["-v", *options]), paths):
            name = os.path.basename(path)[5:-3]
            ran = re.search(r"^Ran (\d+) test", output, re.M)
            number = int(ran.group(1)) if ran else 0
            total += number
            print("%-4s %-20s %4d tests %6.1f s"
                  % ("ok" if status == 0 else "BAD", name, number, took))
            if status != 0:
                bad[name] = output
            elif options:
                print(output)
            else:  # for tests/report.py
                print(*re.findall(r"^(?:Ran |OK|.* skipped ).*", output, re.M), sep="\n")
            sys.stdout.flush()
    for output in bad.values():
        print(output)
    print("%d tests in %d files, %.1f s%s"
          % (total, len(paths), time.monotonic() - began,
             "; failed: " + " ".join(bad) if bad else ""))
    return 1 if bad else 0


if __name__ == "__main__":
    sys.exit(main())
