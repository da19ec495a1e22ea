"""Ranks the members of a union by how well they fit decoded data. It constructs none of them."""
import collections.abc
import dataclasses
import enum
import itertools
import typing
from collections.abc import Iterable, Iterator, Mapping
from types import NoneType
from typing import Any

from ._typed import field_types, unalias, union_members

MAPPINGS = dict, collections.abc.Mapping
SEQUENCES = list, tuple, collections.abc.Sequence


def matching_literals(value: Any, literals: Iterable[Any]) -> list[Any]:
    """Those that the value stands for. A match by an enumeration's name comes last."""
    found, named = [], []
    for literal in literals:
        is_member = isinstance(literal, enum.Enum)
        plain = literal.value if is_member else literal
        if value is literal or (type(value) is type(plain) and value == plain):  # True is not 1
            found.append(literal)
        elif is_member and value == literal.name:
            named.append(literal)
    return found + named


def _literals(kind: Any) -> list[Any]:
    """The values of a type that consists of Literal and None. Other types have none."""
    values: list[Any] = []
    for member in union_members(kind):
        if typing.get_origin(member) is typing.Literal:
            values += typing.get_args(member)
        elif member is NoneType:
            values.append(None)
        else:
            return []
    return values


def _model_keys(model: Any) -> Iterator[tuple[str, Any]]:
    """The keys that a Pydantic model reads, with their types."""
    config = getattr(model, "model_config", {})
    for name, field in model.model_fields.items():
        alias = field.validation_alias or name
        if config.get("populate_by_name") or config.get("validate_by_name"):
            yield name, field.annotation
        for choice in getattr(alias, "choices", [alias]):
            key, *deeper = getattr(choice, "path", [choice])
            yield key, Any if deeper else field.annotation


def _key_types(kind: Any) -> dict[str, Any] | None:
    """Of a dataclass or a Pydantic model."""
    if hasattr(kind, "__pydantic_root_model__"):
        return None if kind.__pydantic_root_model__ else dict(_model_keys(kind))
    if isinstance(kind, type) and dataclasses.is_dataclass(kind):
        hints = field_types(kind)
        return {field.name: hints[field.name] for field in dataclasses.fields(kind)}
    return None


@dataclasses.dataclass
class _Fit:
    """The sets have the keys of one object. `cost` also covers everything inside that object."""
    matched: set[str] = dataclasses.field(default_factory=set)  # by a Literal field
    tags: set[str] = dataclasses.field(default_factory=set)  # matched by a Literal of one value
    mismatched: set[str] = dataclasses.field(default_factory=set)
    accepted: set[str] = dataclasses.field(default_factory=set)  # by a field of any type
    unused: set[str] = dataclasses.field(default_factory=set)
    cost: tuple[int, ...] = 0, 0, 0  # matches (negated), unused keys, mismatches
    all_tags: int = 0  # also those inside the object

    def leftover(self) -> tuple[int, int]:
        return len(self.unused), self.cost[1]


class Ranking:
    """For one payload. It remembers each fit, or a recursive union would take exponential time."""

    def __init__(self) -> None:
        # An entry keeps its value and its type alive, so that their ids stay unique.
        self._known: dict[tuple[int, int], tuple[_Fit | None, Any, Any]] = {}

    def order(self, value: Any, members: list[Any]) -> list[tuple[int, list[int]]]:
        """The indexes of the members to try, best first. Each comes with those of its rivals.

        A Literal with several values, such as a currency, is weak evidence. A class that leads only
        by such matches loses to a rival: an earlier class that leaves fewer keys unused.
        A member without fields, such as dict[str, Any], follows those before it in the union.
        A class is left out if its Literal field has the value of another class.
        """
        fits: list[tuple[int, _Fit]] = []  # by the index in `members`
        unranked: list[int] = []
        has_class = any(_key_types(typing.get_origin(kind) or kind) for kind in members)
        for index, kind in enumerate(members):
            keeps_place = has_class and typing.get_origin(kind) in MAPPINGS
            if not keeps_place and (fit := self._fit(value, kind)):
                fits.append((index, fit))
            else:
                unranked.append(index)
        matched = {key for _, fit in fits for key in fit.matched}
        accepted = {key for _, fit in fits for key in fit.accepted}

        def rank(entry: tuple[int, _Fit]) -> tuple[int, ...]:
            # A value that no class accepts, such as a new currency, says nothing about the class.
            fit = entry[1]
            return len(fit.mismatched & accepted), -len(fit.matched), len(fit.unused), *fit.cost

        def rank_by_tags(fit: _Fit) -> tuple[int, ...]:
            return len(fit.mismatched & accepted), -len(fit.tags), len(fit.unused), -fit.all_tags

        fits = [(index, fit) for index, fit in fits if not fit.mismatched & matched] or fits
        fits.sort(key=rank)
        rivals = {index: [other for other, rival in fits[place + 1:]
                          if other < index and rival.leftover() < fit.leftover()
                          and rank_by_tags(rival) <= rank_by_tags(fit)]
                  for place, (index, fit) in enumerate(fits) if -fit.cost[0] > fit.all_tags}
        order = [index for index, _ in fits]
        for index in unranked:
            earlier = (place for place, other in enumerate(order) if other < index)
            order.insert(max(earlier, default=-1) + 1, index)
        return [(index, rivals.get(index, [])) for index in order]

    def _fit(self, value: Any, kind: Any) -> _Fit | None:
        """None if the type has nothing to compare with the value."""
        if isinstance(kind, enum.EnumMeta):  # a value fits better than a name
            members: Iterable[enum.Enum] = kind
            return _Fit(cost=(0, 0, all(value != member.value for member in members)))
        if not isinstance(value, (list, tuple, Mapping)):
            return None
        key = id(value), id(kind)
        if key not in self._known:
            self._known[key] = self._measure(value, kind), value, kind
        return self._known[key][0]

    def _measure(self, value: Any, kind: Any) -> _Fit | None:
        kind = unalias(kind)
        origin, arguments = typing.get_origin(kind), typing.get_args(kind)
        if origin is typing.Union:
            fits = [fit for member in union_members(kind) if (fit := self._fit(value, member))]
            return min(fits, key=lambda fit: fit.cost) if fits else None
        own = None
        parts: Iterable[tuple[Any, Any]] = ()
        if not isinstance(value, Mapping):
            if origin in SEQUENCES:
                parts = zip(value, itertools.cycle(each for each in arguments if each is not ...))
        elif origin in MAPPINGS:
            parts = itertools.product(value.values(), arguments[1:])
        elif (fields := _key_types(origin or kind)) is not None:
            own = _compare_keys(value, fields)
            parts = [(value[key], fields[key]) for key in own.accepted]
        fits = [own] if own else []
        for item, item_type in parts:
            if inner := self._fit(item, item_type):
                fits.append(inner)
        if not fits:
            return None
        total = own or _Fit()
        total.cost = tuple(sum(column) for column in zip(*(fit.cost for fit in fits)))
        total.all_tags = sum(fit.all_tags for fit in fits)
        return total


def _compare_keys(value: Mapping[str, Any], fields: dict[str, Any]) -> _Fit:
    fit = _Fit()
    for key, item in value.items():
        if key not in fields:
            fit.unused.add(key)
        elif (literals := _literals(fields[key])) and not matching_literals(item, literals):
            fit.mismatched.add(key)
        else:
            fit.accepted.add(key)
            if literals and item is not None:
                fit.matched.add(key)
                if len(literals) - literals.count(None) == 1:
                    fit.tags.add(key)
    fit.cost = -len(fit.matched), len(fit.unused), len(fit.mismatched)
    fit.all_tags = len(fit.tags)
    return fit
