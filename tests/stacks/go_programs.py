"""Builds a Go module that has one program, and returns the program's path."""
import os

import system_modules  # noqa: F401
from testlib import jvm


def go_program(module):
    folder = jvm.ROOT / "build/go" / module.name
    with jvm.outdated(folder, *module.glob("*.*")) as stale:
        if stale:
            env = {**os.environ, "CGO_ENABLED": "0"}
            jvm.run("go", "vet", cwd=module, env=env)
            jvm.run("go", "build", "-buildvcs=false", "-o", folder / "program", cwd=module, env=env)
    return folder / "program"
