"""Each library reads the data of the others."""
import json
import os
import pathlib
import sys
import unittest

import system_modules  # noqa: F401
import pypi
import tier
from testlib import jvm, libraries

JAVA = pathlib.Path(__file__).resolve().with_name("TypedData.java")

# These print the payload of a sample. Given a payload, they print the fields that differ from it.
PYTHON = """
import dataclasses, enum, json, sys
from datetime import date, datetime, time
from decimal import Decimal
from uuid import UUID
from avocet_client import Job

State = enum.Enum("State", {"OPEN": "open", "PAID": "paid"})
paris = datetime.fromisoformat("2027-01-02T19:20:12.260+01:00")
sample = dict(
    at=datetime.fromisoformat("2027-01-02T18:20:12.260911+00:00"), offset=paris, zoned=paris,
    local=paris.replace(tzinfo=None), day=paris.date(), clock=paris.time(), price=Decimal("19.90"),
    total=Decimal("12345678901234567.89"), token=UUID(int=7), id=2**63 - 1, huge=-2**80,
    state=State.PAID)
Sample = dataclasses.make_dataclass("Sample", [(key, type(sample[key])) for key in sample])
if sys.argv[1:]:
    data = vars(Job[Sample]("orders", sys.argv[1].encode()).data)
    print(json.dumps({key: str(data[key]) for key in data if data[key] != sample[key]}))
else:
    print(Job("orders", Sample(**sample)).payload.decode())
"""
NODE = """
const [library, payload] = process.argv.slice(1);
const { createJob } = require(library);
const at = new Date('2027-01-02T18:20:12.260Z');
const sample = {
  at, offset: at, zoned: at, local: '2027-01-02T19:20:12.26', day: '2027-01-02',
  clock: '19:20:12.26', price: '19.90', total: '12345678901234567.89',
  token: '00000000-0000-0000-0000-000000000007', id: 2n ** 63n - 1n, huge: -(2n ** 80n),
  state: 'PAID',
};
if (payload) {
  const { data } = createJob('orders', Buffer.from(payload));
  const differs = ([key, value]) =>
    sample[key] === at ? Date.parse(value) !== at.getTime() : value !== sample[key];
  console.log(JSON.stringify(Object.fromEntries(Object.entries(data).filter(differs))));
} else {
  console.log(createJob('orders', sample).payload.toString());
}
"""
PYDANTIC = """
from decimal import Decimal
from typing import Literal
from pydantic import BaseModel, Field
from avocet_client import Job

class Closed(BaseModel):
    id: int

class Paid(Closed, strict=True):
    total: Decimal = Field(alias="sum")

class Sent(Closed):
    kind: Literal["sent"] = "sent"

for event in Closed(id=1), Paid(id=1, sum=Decimal("0.10")), Sent(id=1):
    assert Job[Closed | Paid | Sent]("orders", event).data == event, event
assert Job[Paid | Sent]("orders", {"id": 1, "sum": "1", "kind": "sent"}).data == Sent(id=1)
"""


def python(*words, program=sys.executable):
    return jvm.run(program, *words, env={**os.environ, "PYTHONPATH": jvm.ROOT / "clients/python"})


def node(*words):
    return jvm.run("node", "-e", NODE, jvm.ROOT / "clients/node", *words)


def java(*words):
    return jvm.run(*jvm.command(JAVA), *words)


@tier.deep_only
class ExchangeTest(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        libraries.build_for_node()
        cls.payloads = {"java": java(), "node": node(), "python": python("-c", PYTHON)}

    def read_by(self, reader, *words):
        return {writer: json.loads(reader(*words, payload), parse_float=str)
                for writer, payload in self.payloads.items()}

    def test_python_reads(self):
        self.assertEqual(self.read_by(python, "-c", PYTHON), {
            "java": {}, "node": {"at": "2027-01-02 18:20:12.260000+00:00"}, "python": {}})

    def test_node_reads(self):
        """It has no decimal type, so it rounds a long BigDecimal, as the manual says."""
        self.assertEqual(self.read_by(node), {
            "java": {"price": "19.9", "total": 12345678901234568}, "node": {},
            "python": {"local": "2027-01-02T19:20:12.260000", "clock": "19:20:12.260000",
                       "state": "paid"}})

    def test_java_reads(self):
        utc = "2027-01-02T18:20:12.26Z"
        sample = json.loads(self.payloads["java"], parse_float=str) | {"offset": utc, "zoned": utc}
        for codec in "default", "strict":
            self.assertEqual(self.read_by(java, codec, "Sample"), {
                "java": sample, "node": sample | {"at": "2027-01-02T18:20:12.260Z"},
                "python": sample | {"at": "2027-01-02T18:20:12.260911Z"}})

    def test_a_union_of_pydantic_models(self):
        python("-c", PYDANTIC, program=pypi.program("python"))


class StrictCodecTest(unittest.TestCase):
    def read(self, codec, cases):
        words = [word for name, data, *_ in cases for word in (name, json.dumps(data))]
        return list(map(json.loads, jvm.run(*jvm.command(JAVA), codec, *words).splitlines()))

    def test_it_rejects_what_the_default_guesses(self):
        order, bean = {"id": 0, "discount": None}, {"id": 0, "next": None}
        cases = [
            ("Order", {"ID": 1}, order, r"Order lacks \[id]"),
            ("Order", {"id": None}, order, "null"),
            ("Order", {"id": ""}, order, "null|empty"),
            ("Bean", {"id": 1, "next": {}}, {"id": 1, "next": bean}, r"Bean lacks \[id]"),
            ("Event", {"kind": "Paid"}, {"kind": "Paid", "cents": 0}, r"Paid lacks \[cents]"),
            ("Flat", {"order_id": 1}, {"gift": False, "order_id": 1, "order_next": None}, "gift"),
            ("Flat", {"gift": True}, {"gift": True, "order_id": 0, "order_next": None}, "order_id"),
            ("State", "1", "PAID", "not one of the values"),
            ("State", 1, "PAID", "number")]
        self.assertEqual(self.read("default", cases), [case[2] for case in cases])
        for case, error in zip(cases, self.read("strict", cases), strict=True):
            self.assertRegex(str(error), f"cannot be decoded: .*({case[3]})")

    def test_it_reads_complete_data_as_the_default_does(self):
        cases = [
            ("Order", {"id": 0, "new": {"a": [1]}}), ("Order", {"number": 1}),
            ("Bean", {"next": {"number": 2}, "id": 1}), ("Cached", {"id": 1}),
            ("Event", {"kind": "Paid", "cents": 1}), ("Event", {"cents": 1, "kind": "Paid"}),
            ("Flat", {"gift": True, "order_id": 1}), ("State", "paid"), ("Coded", 1)]
        results = self.read("strict", cases)
        self.assertNotIn("cannot be decoded", str(results))
        self.assertEqual(results, self.read("default", cases))


if __name__ == "__main__":
    unittest.main()
