"""Turns a payload into the type of `Job[T]`. It reverses the default encoders of all libraries."""
import dataclasses
import enum
import json
import re
import typing
from datetime import date, time
from decimal import Decimal
from types import NoneType
from typing import Any, NamedTuple
from uuid import UUID

from ._typed import field_types, has_decimal, unalias, union_members
from ._unions import MAPPINGS, SEQUENCES, Ranking, matching_literals
from ._values import Decoder

# Java appends the name of the time zone to the offset: 19:20:12+01:00[Europe/Paris].
_ZONE_NAME = re.compile(r"(:[\d:.,]+[Z+-][\d:]*)\[[^]]+]$")


def read(payload: bytes, kind: Any, decode: Decoder) -> Any:
    """Raises if the data does not fit. Types that JSON has, such as int, are not checked."""
    if (kind := unalias(kind)) is Any:
        return decode(payload)
    if decode is not json.loads:
        return _Converter(is_json=False).convert(decode(payload), kind)
    if hasattr(kind, "model_validate_json"):  # Pydantic
        return kind.model_validate_json(payload)
    converter = _Converter(is_json=True)
    parse_float = converter.parse_float if has_decimal(kind) else None
    return converter.convert(json.loads(payload, parse_float=parse_float), kind)


def _declares_text(kind: Any, value: Any) -> bool:
    """Whether the value consists of strings, and the type asks for them as they are."""
    origin, arguments = typing.get_origin(kind), typing.get_args(kind)
    if origin is typing.Union:
        return any(_declares_text(member, value) for member in arguments)
    if origin in MAPPINGS and arguments and isinstance(value, dict):
        return all(_declares_text(arguments[-1], item) for item in value.values())
    if origin in SEQUENCES and arguments and isinstance(value, list):
        return all(_declares_text(arguments[0], item) for item in value)
    if origin is typing.Literal:
        return value in arguments
    return isinstance(value, str) and getattr(kind, "__supertype__", kind) is str  # of a NewType


class _Reading(NamedTuple):
    """What one member of a union makes of a value."""
    converted: Any
    error: Exception | None
    names_read: int
    models_retried: int

    @property
    def is_exact(self) -> bool:
        """Only such a rival wins, so that data keeps the class that all releases have given it."""
        return self.error is None and not self.names_read and not self.models_retried


class _Converter:
    """For one payload."""

    def __init__(self, is_json: bool) -> None:
        self._is_json = is_json
        self._ranking = Ranking()
        self._names_read = 0  # of enumerations, in place of their values
        self._models_retried = 0
        self._digits: dict[int, tuple[str, float]] = {}  # by the id of the float, which it keeps

    def parse_float(self, text: str) -> float:
        """Remembers the digits for a Decimal, because Java writes a BigDecimal as a number."""
        number = float(text)
        self._digits[id(number)] = text, number
        return number

    def convert(self, value: Any, kind: Any) -> Any:
        if (kind := unalias(kind)) is Any:
            return value
        if origin := typing.get_origin(kind):
            if origin is typing.Union:
                return self._union(value, union_members(kind))
            return self._generic(value, origin, typing.get_args(kind))
        if not isinstance(kind, type) or kind in type(value).__mro__:
            return value
        if hasattr(kind, "model_validate"):
            return self._model(value, kind)
        if dataclasses.is_dataclass(kind):
            hints = field_types(kind)
            return kind(**{field.name: self.convert(value[field.name], hints[field.name])
                           for field in dataclasses.fields(kind)
                           if field.init and field.name in value.keys()})
        try:
            if issubclass(kind, (date, time)):
                return kind.fromisoformat(_ZONE_NAME.sub(r"\1", value))
            if issubclass(kind, (Decimal, UUID)):
                return kind(self._digits[id(value)][0] if id(value) in self._digits else str(value))
        except (ArithmeticError, TypeError) as error:  # these name neither type nor value
            raise ValueError(f"{value!r:.40} is not a valid {kind.__name__}") from error
        return self._enum_member(value, kind) if issubclass(kind, enum.Enum) else value

    def _enum_member(self, value: Any, kind: type[enum.Enum]) -> enum.Enum:
        try:
            return kind(value)
        except ValueError:
            if isinstance(value, str) and value in kind.__members__:  # Java writes the name
                self._names_read += 1
                return kind[value]
            raise

    def _model(self, value: Any, kind: Any) -> Any:
        try:
            return kind.model_validate(value)
        except ValueError as error:
            if not self._is_json:
                raise
            self._models_retried += 1
            try:  # a strict Pydantic model reads a string as a time or a Decimal only from JSON
                return kind.model_validate_json(json.dumps(value))
            except (AttributeError, TypeError):
                raise error from None

    def _union(self, value: Any, arguments: list[Any]) -> Any:
        if type(value) in arguments:
            return value
        members = [each for each in arguments if each is not NoneType]
        if len(members) == 1:
            return self.convert(value, members[0])
        readings: dict[int, _Reading] = {}

        def reading(index: int) -> _Reading:
            if index not in readings:
                readings[index] = self._read_member(value, members[index])
            return readings[index]

        errors = []
        for index, rivals in self._ranking.order(value, members):
            kind = members[index]
            if typing.get_origin(kind) is typing.Literal:
                if found := matching_literals(value, typing.get_args(kind)):
                    return found[0]
            if any(reading(rival).is_exact for rival in rivals):
                continue
            converted, error, names, retries = reading(index)
            texts = [each for each in members if _declares_text(each, value)] if names else []
            if texts:
                converted, error, names, retries = self._read_member(value, texts[0])
            if error is not None:
                errors.append(error)
            # A type that is not checked accepts anything, so it counts only as the last.
            elif texts or converted is not value or kind is members[-1]:
                self._names_read += names
                self._models_retried += retries
                return converted
        if errors:
            raise errors[0]
        return value

    def _read_member(self, value: Any, kind: Any) -> _Reading:
        """Leaves the counters as they were, because the union may choose another member."""
        names, retries = self._names_read, self._models_retried
        try:
            return _Reading(self.convert(value, kind), None, self._names_read - names,
                            self._models_retried - retries)
        except Exception as error:
            return _Reading(None, error, 0, 0)
        finally:
            self._names_read, self._models_retried = names, retries

    def _generic(self, value: Any, origin: Any, arguments: tuple[Any, ...]) -> Any:
        if not arguments:
            return value
        if origin is typing.Literal:
            return next(iter(matching_literals(value, arguments)), value)
        if origin in MAPPINGS:
            return {int(key) if arguments[0] is int else key: self.convert(item, arguments[1])
                    for key, item in value.items()}
        if origin not in SEQUENCES:
            return self.convert(value, origin)
        if not isinstance(value, (list, tuple)):
            raise TypeError(f"expected a list, not {type(value).__name__}")
        if origin is tuple and arguments[-1] is not ...:
            return tuple(self.convert(*pair) for pair in zip(value, arguments, strict=True))
        items = [self.convert(item, arguments[0]) for item in value]
        return tuple(items) if origin is tuple else items
