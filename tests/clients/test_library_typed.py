"""How the Python library reads a `Job[T]`. It needs no broker."""
import dataclasses
import enum
import functools
import sys
import typing
import unittest
from datetime import datetime, time, timezone
from decimal import Decimal
from typing import Any, Literal, NewType, TypeAliasType
from unittest import mock

import system_modules  # noqa: F401
from testlib import libraries

sys.path.insert(0, str(libraries.ROOT / "clients/python"))
from avocet_client import Job, PermanentError  # noqa: E402
from avocet_client._typed import handler_data_type, unreadable_fields  # noqa: E402

if typing.TYPE_CHECKING:
    from sqlalchemy.orm import Session

State = enum.Enum("State", {"OPEN": "open", "PAID": "paid"})


def record(name, **fields):
    return dataclasses.make_dataclass(name, fields.items())


def read(kind, data):
    """The new class evades the cache of `typing`, for which A | B and B | A are the same."""
    return Job[record("Box", value=kind)]("orders", {"value": data}).data.value


Closed = record("Closed", id=int)
Paid = record("Paid", id=int, total=Decimal)
Sum = record("Sum", term="Sum | Product | None", plus=int)
Product = record("Product", term="Sum | Product | None", times=int)
Sum.__module__ = Product.__module__ = __name__
PAID = Paid(1, Decimal("0.10"))


class UnionTest(unittest.TestCase):
    def check(self, first, second, *values):
        for kind in first | second, second | first, first | str | None | second:
            for value in values:
                self.assertEqual(read(kind, value), value)

    def test_the_class_that_leaves_the_fewest_keys_unused(self):
        self.assertEqual(Job[Closed | Paid]("orders", PAID).data, PAID)
        self.check(Closed, Paid, Closed(1), PAID)
        self.assertEqual(read(Closed | Paid, {"id": 1, "total": "0.10", "new": 1}), PAID)

    def test_a_tie_keeps_the_order(self):
        twin = record("Twin", id=int)
        self.assertEqual(read(Closed | twin, PAID), Closed(1))
        self.assertEqual(read(twin | Closed, PAID), twin(1))
        self.assertEqual(read(Closed | dict[str, Any], PAID), Closed(1))
        self.assertEqual(read(dict[str, Any] | Closed, Closed(1)), {"id": 1})

    def test_a_mapping_between_classes_keeps_its_place_in_a_tie(self):
        self.assertEqual(read(Closed | dict[str, int] | record("Ping"), {"a": 1}), {"a": 1})
        for value in Closed(1), PAID:
            self.assertEqual(read(Closed | dict[str, Any] | Paid, value), value)
        self.assertEqual(read(Closed | dict[str, Any] | Paid, {"id": 1, "total": "?"}), Closed(1))

    def test_a_mapping_of_classes_keeps_its_place_beside_a_class(self):
        envelope = record("Envelope", order=Closed)
        data = {"order": {"id": 1}, "new": {"id": 2}}
        self.assertEqual(read(envelope | dict[str, Closed], data), envelope(Closed(1)))
        self.assertEqual(read(dict[str, Closed] | envelope, data),
                         {"order": Closed(1), "new": Closed(2)})

    def test_an_error_names_the_value_and_its_type(self):
        for kind, value in (Decimal, "1,50"), (datetime, 1700000000000):
            with self.assertRaisesRegex(PermanentError, f"{value!r} .* valid {kind.__name__}"):
                read(kind | None, value)

    def test_a_class_that_rejects_the_data_is_skipped(self):
        self.assertEqual(read(record("Sent", id=int, total=str, to=str) | Closed, PAID), Closed(1))

    def test_nested_classes_break_a_tie(self):
        self.check(list[Closed], list[Paid], [PAID], [Closed(1)], [])
        self.check(dict[str, Closed], dict[str, Paid], {"a": PAID})
        self.check(tuple[int, Closed], tuple[int, Paid], (1, PAID))
        first, second = record("First", event=Closed | None), record("Second", event=Paid | None)
        self.check(first, second, first(Closed(1)), second(PAID))

    def test_extra_keys_inside_a_field_do_not_count_against_its_class(self):
        linked = record("Linked", id=int, to=Closed)
        self.assertEqual(read(Closed | linked, {"id": 1, "to": {"id": 2, "a": 0, "b": 0}}),
                         linked(1, Closed(2)))

    def test_a_literal_counts_before_unused_keys(self):
        for a, b in ("open", "paid"), (1, True), tuple(State):
            short, long = record("Short", kind=Literal[a]), record("Long", kind=Literal[b], id=int)
            self.check(short, long, short(a), long(b, 1))
            self.assertEqual(read(long | short, {"kind": a, "id": 1}), short(a))

    def test_a_literal_that_is_optional_and_not_an_argument(self):
        first, second = (dataclasses.make_dataclass(name, [
            ("kind", Literal[name] | None, dataclasses.field(default=name, init=False))])
            for name in ("First", "Second"))
        self.check(first, second, first(), second())

    def test_a_value_that_no_literal_has(self):
        known, other = record("Known", kind=Literal["a"], id=int), record("Other", kind=str)
        self.assertEqual(read(known | other, known("new", 1)), other("new"))
        priced = record("Priced", id=int, currency=Literal["EUR"])
        self.check(Closed, priced, priced(1, "USD"))

    def test_a_literal_with_several_values_loses_to_an_earlier_class_that_uses_more_keys(self):
        invoice = record("Invoice", id=int, currency=str, total=Decimal)
        reminder = record("Reminder", id=int, currency=Literal["EUR", "USD"] | None)
        large, small = invoice(1, "EUR", Decimal(5)), reminder(1, "EUR")
        for value in large, small:
            self.assertEqual(read(invoice | reminder, value), value)
            self.assertEqual(read(list[invoice] | list[reminder], [value]), [value])
            first, second = record("First", item=invoice), record("Second", item=reminder)
            self.assertEqual(read(first | second, {"item": value}).item, value)
        self.assertEqual(read(reminder | invoice, large), small)
        self.assertEqual(read(record("Plain", id=int, currency=str) | reminder, large), small)
        self.assertEqual(read(invoice | reminder, {"id": 1, "currency": "EUR", "total": "?"}),
                         small)
        tagged = record("Tagged", id=int, currency=Literal["EUR"] | None)
        self.assertEqual(read(invoice | tagged, large), tagged(1, "EUR"))

    def test_incomplete_data_does_not_become_a_class_with_another_literal(self):
        kind = record("A", kind=Literal["a"]) | record("B", kind=Literal["b"], total=int)
        with self.assertRaisesRegex(PermanentError, "missing.*total"):
            read(kind, {"kind": "b"})

    def test_a_literal_as_a_member(self):
        for value in "never", time(12):
            self.assertEqual(read(Literal["never"] | time, value), value)

    def test_a_recursive_union_does_not_take_exponential_time(self):
        term = None
        for _ in range(40):
            term = Sum(Product(term, 2), 1)
        self.check(Sum, Product, term)


class AliasTest(unittest.TestCase):
    def test_an_alias_of_classes(self):
        event, other = TypeAliasType("Event", Closed | Paid), record("Other", id=int, to=str)
        self.assertEqual(Job[event]("orders", b'{"id": 1, "total": 0.10}').data.total.as_tuple(),
                         PAID.total.as_tuple())
        for kind in (event, event | None, other | event, TypeAliasType("Same", event),
                     TypeAliasType("Noted", typing.Annotated[Closed | Paid, "a note"])):
            for value in Closed(1), PAID:
                self.assertEqual(read(kind, value), value)
                self.assertEqual(read(list[kind], [value]), [value])

    def test_an_alias_of_a_literal(self):
        first, second = (record(name, kind=TypeAliasType("Kind", Literal[name])) for name in "AB")
        self.assertEqual(read(first | second, second("B")), second("B"))

    def test_a_recursive_alias(self):
        tree = TypeAliasType("Tree", Closed | list[typing.ForwardRef("Tree")])
        with mock.patch.dict(globals(), Tree=tree):
            self.assertEqual(read(tree, [[Closed(1)], []]), [[Closed(1)], []])

    def test_other_aliases_keep_the_json_value(self):
        for kind in datetime, int | list[int], list[typing.ForwardRef("Unknown")]:
            self.assertEqual(read(TypeAliasType("Other", kind), "2027-01-02"), "2027-01-02")


class DeferredAnnotationTest(unittest.TestCase):
    """Without quotes, an annotation can name a class that only a type checker imports."""

    def test_the_other_annotations_of_a_handler_do_not_matter(self):
        def single(job: Job[Paid], session: Session | None = None) -> Session: ...
        def batch(jobs: list[Job[Paid]]) -> Session: ...

        for handler in single, batch, functools.partial(single, session=None):
            self.assertIs(handler_data_type(handler), Paid)

    def test_an_unknown_data_type_is_reported(self):
        def handle(job: Job[Session]): ...

        self.assertRaisesRegex(NameError, "Session", handler_data_type, handle)

    def test_the_other_fields_of_a_dataclass_are_converted(self):
        @dataclasses.dataclass
        class Order:
            paid: list[Paid]
            session: Session | None

        self.assertEqual(read(Order, Order([PAID], "s")), Order([PAID], "s"))
        self.assertEqual(list(unreadable_fields(Order)), ["Order.session"])

    def test_a_class_that_is_imported_lazily(self):
        scope = {"Job": Job}
        exec("lazy from uuid import UUID\ndef handle(job: Job[UUID]): ...", scope)
        self.assertEqual(handler_data_type(scope["handle"]).__name__, "UUID")


class ValueTest(unittest.TestCase):
    def test_a_time_with_any_number_of_digits(self):
        for fraction, micros in ("", 0), (".2", 200000), (".2609", 260900), (".260911902", 260911):
            expected = datetime(2027, 1, 2, 18, 20, 12, micros, timezone.utc)
            for zone in "Z", "+00:00", "-0000", "+00", "Z[Europe/London]":
                self.assertEqual(read(datetime, f"2027-01-02T18:20:12{fraction}{zone}"), expected)
            self.assertEqual(read(time, "18:20:12" + fraction), expected.time())
        self.assertEqual(read(datetime, "2027-01-02"), datetime(2027, 1, 2))
        for wrong in "soon", 5, "2027-01-02T18:20:12[Europe/Paris]":
            self.assertRaises(PermanentError, read, datetime, wrong)

    def test_a_number_keeps_its_digits_as_a_decimal(self):
        total, rate, rest = Job[tuple[Decimal, float, Any]](
            "orders", b"[12345678901234567.890, 0.10, 0.10]").data
        self.assertEqual((str(total), type(rate), type(rest)),
                         ("12345678901234567.890", float, float))

    def test_digits_are_kept_only_for_a_type_with_a_decimal(self):
        def price(kind):
            order = record("Order", lines=list[record("Line", price=kind | None)])
            return str(Job[order]("orders", b'{"lines": [{"price": 0.10}]}').data.lines[0].price)

        self.assertEqual(price(Decimal), "0.10")
        with mock.patch("avocet_client._convert._Converter.parse_float", side_effect=ValueError):
            self.assertEqual(price(float), "0.1")

    def test_an_enumeration_by_value_or_else_by_name(self):
        self.assertEqual(read(list[State], ["paid", "PAID"]), [State.PAID] * 2)
        other = enum.Enum("Other", {"DONE": "PAID", "PAID": "DONE"})
        self.assertIs(read(State | other, "PAID"), other.DONE)
        self.assertRaises(PermanentError, read, State, "lost")

    def test_a_member_that_declares_text_precedes_the_name_of_an_enumeration(self):
        for kind, value in ((State | Literal["PAID"], "PAID"),
                            (State | NewType("Code", str), "PAID"),
                            (list[State] | list[str | None], ["PAID", "open"]),
                            (dict[str, State] | dict[str, str], {"a": "PAID"})):
            self.assertEqual(read(kind, value), value)
        self.assertEqual(read(list[State] | list[str], ["paid"]), [State.PAID])
        self.assertIs(read(State | int | Literal["all"], "PAID"), State.PAID)


if __name__ == "__main__":
    unittest.main()
