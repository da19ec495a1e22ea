"""Importing this module makes the harness in tests/system and the package testlib importable.

Each suite has a symbolic link to this file, so its tests run directly, without PYTHONPATH.
"""
import pathlib
import sys

TESTS = pathlib.Path(__file__).resolve().parents[1]

# After the running script's own folder, and before the installed packages.
sys.path[1:1] = [str(TESTS / "system"), str(TESTS)]
