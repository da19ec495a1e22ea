"""Virtual environments in build, by default with the packages of requirements.txt."""
import functools
import pathlib
import sys

import system_modules  # noqa: F401
from testlib.jvm import ROOT, outdated, run

REQUIREMENTS = pathlib.Path(__file__).resolve().with_name("requirements.txt")


@functools.cache
def program(name, requirements=REQUIREMENTS, environment="pypi"):
    folder = ROOT / "build" / environment
    with outdated(folder, requirements) as stale:
        if stale:
            run(sys.executable, "-m", "venv", folder)
            run(folder / "bin/pip", "install", "--requirement", requirements)
    return folder / "bin" / name
