"""Finds the durations in the product's source, for comparison with durations.txt."""
import collections
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
LIST = pathlib.Path(__file__).with_suffix(".txt")
FOLDERS = ("admin/avocetd", "admin/http", "base", "broker", "cluster", "plugins", "storage")
# Tests in real time cross the shorter constants.
SHORTEST_S = 60
# Longer ones only keep arithmetic from overflowing.
LONGEST_S = 20 * 366 * 86400
UNITS_S = {"MS": 0.001, "S": 1, "DAYS": 86400}
CONSTANT = re.compile(r"^#define +([A-Z]\w+) +(.+)|^(?:enum \{)? +([A-Z]\w+) = ([^,}\n]+)", re.M)
# Conversion factors, such as NS_PER_MS and UNITS_DAY_MS.
FACTOR = re.compile(r"_PER_|(^|_)(MINUTE|HOUR|DAY|WEEK|MONTH|ERA)_(MS|S|DAYS)$")

Entry = collections.namedtuple("Entry", "value test")


def evaluate(expression, constants):
    """The value of a constant C expression, or None if it is more than arithmetic."""
    text = re.sub(r"U?INT\d+_C|\(u?int\d+_t\)|(?<=\d)[uUlL]+\b", "", expression)
    text = re.sub(r"\b[A-Z]\w+",
                  lambda name: str(evaluate(constants.get(name[0], "?"), constants)), text)
    return eval(text) if re.fullmatch(r"[\d ()*+/<-]+", text) else None


def as_text(seconds):
    for unit, size in (("d", 86400), ("h", 3600), ("m", 60), ("s", 1)):
        if seconds % size == 0:
            return f"{seconds // size}{unit}"


def constants_in(path):
    text = re.sub(r"/\*.*?\*/|\\\n", "", path.read_text(), flags=re.S)
    return {found[1] or found[3]: found[2] or found[4] for found in CONSTANT.finditer(text)}


def long_constants():
    """Returns {"FILE:NAME": value} for the constants whose name ends in a unit of time."""
    files = {path: constants_in(path) for folder in FOLDERS
             for path in sorted((ROOT / folder).rglob("*.[ch]"))}
    shared = {name: value for path, own in files.items() if path.suffix == ".h"
              for name, value in own.items()}
    found = {}
    for path, own in files.items():
        for name, expression in own.items():
            unit = re.search(r"_(MS|S|DAYS)(_MAX|_MIN)?$", name)
            if unit and not FACTOR.search(name):
                value = evaluate(expression, collections.ChainMap(own, shared))
                assert value is not None, f"cannot evaluate {name} in {path}"
                seconds = round(value * UNITS_S[unit[1]])
                if SHORTEST_S <= seconds <= LONGEST_S:
                    found[f"{path.name}:{name}"] = as_text(seconds)
    return found


def options():
    """Returns {name: value in the annotated configuration} for the options that take a duration."""
    table = (ROOT / "broker/config/options.c").read_text()
    annotated = (ROOT / "deploy/avocet.conf").read_text()
    return {name: re.search(rf"^#{name} (\S+)", annotated, re.M)[1]
            for name in re.findall(r'\{"(\w+)",[^{}]*CONFIG_(?:MILLI)?SECONDS', table)}


def listed():
    """Returns {name: Entry}. `test` is None if the line gives a reason instead."""
    entries = {}
    for line in LIST.read_text().splitlines():
        if line and not line.startswith("#"):
            name, value, rest = line.split(maxsplit=2)
            entries[name] = Entry(value, rest if re.fullmatch(r"test_\w+", rest) else None)
    return entries
