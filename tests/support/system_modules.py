"""Importing this module makes the harness in tests/system and the suites' helpers importable.

Each suite has a symbolic link to this file, so its tests run directly, without PYTHONPATH.
"""
import pathlib
import sys

TESTS = pathlib.Path(__file__).resolve().parents[1]
FOLDERS = ("system", "sinks", "jobs", "operations", "tenants", "deploy", "clients", "conformance",
           "chaos", "bench", "month", "shop", "mix", "bridges")

# After the running script's own folder, and before the installed packages.
sys.path[1:1] = [str(TESTS / folder) for folder in FOLDERS]
