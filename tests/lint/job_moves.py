#!/usr/bin/env python3
"""Prints each move of a job that only the code or only the architecture page allows."""
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]


def moves_in_code():
    source = (ROOT / "broker/state/ground/groups/life_cycle.c").read_text()
    return {(state.lower(), target.lower())
            for state, targets in re.findall(r"\[JOB_STATE_(\w+)\] += (TO[^,]+),", source)
            for target in re.findall(r"TO\((\w+)\)", targets)}


def moves_on_page():
    page = (ROOT / "docs/contributing/architecture/state.md").read_text()
    table = page.split("| May move to |\n")[1].split("\n\n")[0]
    return {(state.replace(" ", "_"), target.replace(" ", "_"))
            for state, targets in re.findall(r"^\| ([a-z ]+) \|.*\| ([a-z, ]+) \|$", table, re.M)
            for target in targets.split(", ")}


if __name__ == "__main__":
    for move in sorted(moves_in_code() ^ moves_on_page()):
        print("%s -> %s" % move)
