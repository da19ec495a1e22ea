"""A virtual environment in build/pypi with the packages of requirements.txt."""
import functools
import pathlib
import sys

import system_modules  # noqa: F401
from jvm import ROOT, outdated, run

REQUIREMENTS = pathlib.Path(__file__).resolve().with_name("requirements.txt")


@functools.cache
def program(name):
    folder = ROOT / "build/pypi"
    with outdated(folder, REQUIREMENTS) as stale:
        if stale:
            run(sys.executable, "-m", "venv", folder)
            run(folder / "bin/pip", "install", "--use-pep517", "--requirement", REQUIREMENTS)
    return folder / "bin" / name
