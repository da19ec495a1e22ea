"""Generated unions, read by the Python library and by that of the last release."""
import dataclasses
import enum
import functools
import importlib.util
import json
import operator
import pathlib
import random
import subprocess
import sys
import tempfile
import unittest
from decimal import Decimal
from typing import Any, Literal

import system_modules  # noqa: F401
import tier
from testlib import libraries

LAST_RELEASE = "530b9dd3"
PACKAGE = "clients/python/avocet_client"
State = enum.Enum("State", {"OPEN": "open", "PAID": "paid"})
# For each key: its types, and its values.
FIELDS = {
    "id": ([int], [1]),
    "total": ([Decimal, Decimal | None], ["5", "5", "?"]),
    "note": ([str], ["text"]),
    "state": ([State, str], ["open", "PAID"]),
    "currency": ([str, Literal["EUR", "USD"], Literal["EUR", "GBP"] | None], ["EUR", "USD", "CHF"]),
    "kind": ([str, Literal["a"], Literal["b"], Literal["a", "b"]], ["a", "b", "c"]),
}


def load(name, folder):
    spec = importlib.util.spec_from_file_location(name, folder / PACKAGE / "__init__.py")
    sys.modules[name] = module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def draw_class(rng, depth):
    fields = []
    for key in rng.sample(list(FIELDS), rng.randint(0, 5)):
        default = [dataclasses.field(default=None)] * (rng.random() < 0.3)
        fields.append((key, rng.choice(FIELDS[key][0]), *default))
    if depth and rng.random() < 0.3:
        fields.append(("item", draw_union(rng, depth - 1, least=1)))
    return dataclasses.make_dataclass(f"C{rng.getrandbits(32)}", fields, kw_only=True)


def draw_union(rng, depth, least=2):
    members = [draw_class(rng, depth) for _ in range(rng.randint(least, 4))]
    if rng.random() < 0.1:
        members.insert(rng.randint(0, len(members)), dict[str, Any])
    return functools.reduce(operator.or_, members)


def draw_data(rng, depth):
    data = {key: rng.choice(values) for key, (_, values) in FIELDS.items() if rng.random() < 0.85}
    return data | ({"item": draw_data(rng, depth - 1)} if depth and rng.random() < 0.7 else {})


def read(library, kind, data):
    try:
        return library.Job[kind]("orders", json.dumps(data).encode()).data
    except library.PermanentError:
        return "rejected"


class GeneratedUnionTest(unittest.TestCase):
    def released(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        archive = subprocess.run(["git", "archive", LAST_RELEASE, PACKAGE], cwd=libraries.ROOT,
                                 capture_output=True)
        if archive.returncode:
            self.skipTest("the Git history lacks the last release")
        subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
        return load("avocet_released", folder)

    def test_an_answer_stays_as_it_was(self):
        released, today = self.released(), load("avocet_today", libraries.ROOT)
        rng, accepted = random.Random(tier.SEED), 0
        for _ in range(10_000 if tier.DEEP else 500):
            kind = draw_union(rng, 1)
            for _ in range(8):
                data = draw_data(rng, 1)
                answer = read(today, kind, data)
                self.assertEqual(answer, read(released, kind, data), data)
                accepted += answer != "rejected"
        self.assertGreater(accepted, 500)


if __name__ == "__main__":
    unittest.main()
