"""Starts programs that use the client libraries of this checkout."""
import functools
import os
import subprocess
import sys

from testlib import jvm
from testlib.jvm import ROOT


@functools.cache
def build_for_node():
    subprocess.run([ROOT / "tests/clients/build.sh"], check=True, timeout=300)


def command(program):
    if program.suffix == ".java":
        return jvm.command(program)
    if program.suffix == ".js":
        build_for_node()
        return ["node", program]
    return [sys.executable, program]


def start(program, *arguments, **options):
    """`program` is a path that ends in .java, .js or .py. Its input and output are pipes."""
    path = filter(None, [str(ROOT / "clients/python"), os.environ.get("PYTHONPATH")])
    return subprocess.Popen(
        [*command(program), *map(str, arguments)],
        env={**os.environ, "PYTHONPATH": ":".join(path), "PYTHONUNBUFFERED": "1"},
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1, **options)


def urls(*nodes):
    return [f"mqtt://127.0.0.1:{node.mqtt}" for node in nodes]
