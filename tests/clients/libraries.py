"""Starts programs that use the client libraries of this checkout."""
import functools
import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]


@functools.cache
def build_for_node():
    subprocess.run([ROOT / "tests/clients/build.sh"], check=True, timeout=300)


def start(program, *arguments, **options):
    """`program` is a path that ends in .js or .py. Its input and output are pipes."""
    if program.suffix == ".js":
        build_for_node()
    path = filter(None, [str(ROOT / "clients/python"), os.environ.get("PYTHONPATH")])
    return subprocess.Popen(
        ["node" if program.suffix == ".js" else sys.executable, program, *map(str, arguments)],
        env={**os.environ, "PYTHONPATH": ":".join(path), "PYTHONUNBUFFERED": "1"},
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1, **options)


def urls(*nodes):
    return [f"mqtt://127.0.0.1:{node.mqtt}" for node in nodes]
