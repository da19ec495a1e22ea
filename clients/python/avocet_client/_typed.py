"""Finds the type of `Job[T]`, and the types of its fields, in annotations."""
import annotationlib
import contextlib
import dataclasses
import functools
import inspect
import sys
import types
import typing
from collections.abc import Callable, Iterable, Iterator, Sequence
from decimal import Decimal
from typing import Any, TypeAliasType


def _resolve(annotation: Any, scope: dict[str, Any]) -> Any:
    """Reads one annotation, so that its neighbours need not be resolvable."""
    alone = types.SimpleNamespace(__annotations__={"value": annotation})
    return typing.get_type_hints(alone, scope)["value"]


def _field_types(kind: Any) -> dict[str, Any]:
    """Of a dataclass. An annotation that cannot be read gives its error."""
    with contextlib.suppress(Exception):
        return typing.get_type_hints(kind)
    found: dict[str, Any] = {}
    for field in dataclasses.fields(kind):
        owner = next(base for base in reversed(kind.__mro__)
                     if getattr(base, "__dataclass_fields__", {}).get(field.name) is field)
        module = getattr(sys.modules.get(owner.__module__), "__dict__", {})
        try:
            found[field.name] = _resolve(
                field.type, {**vars(owner), **module, owner.__name__: owner})
        except Exception as error:
            found[field.name] = error
    return found


field_types = functools.lru_cache(maxsize=256)(_field_types)


def _alias_value(alias: TypeAliasType) -> Any:
    try:
        return _resolve(alias.__value__, vars(sys.modules[str(alias.__module__)]))
    except Exception:  # it may name a class that only a type checker imports
        return Any


def _classes(kind: Any) -> Iterator[type]:
    """At any depth of generic types, aliases and dataclasses."""
    seen, unvisited = set(), [kind]
    while unvisited:
        kind = unvisited.pop()
        unvisited += typing.get_args(kind)
        kind = typing.get_origin(kind) or kind
        if not isinstance(kind, type | TypeAliasType) or kind in seen:
            continue
        seen.add(kind)
        if isinstance(kind, TypeAliasType):
            unvisited.append(_alias_value(kind))
            continue
        yield kind
        if dataclasses.is_dataclass(kind):
            unvisited += _field_types(kind).values()


@functools.lru_cache(maxsize=256)
def _follow(alias: TypeAliasType) -> Any:
    value = _alias_value(alias)
    is_wanted = typing.get_origin(value) is typing.Literal or any(
        dataclasses.is_dataclass(each) or hasattr(each, "model_validate")
        for each in _classes(value))
    return unalias(value) if is_wanted else alias


def unalias(kind: Any) -> Any:
    """Follows an alias of classes or of a Literal. With another, programs expect the JSON value."""
    return _follow(kind) if isinstance(kind, TypeAliasType) else kind


def union_members(kind: Any) -> list[Any]:
    """In their order, with those of its aliases. Any other type is its own only member."""
    members, unions, unvisited = [], [], [kind]
    while unvisited:
        kind = unalias(unvisited.pop())
        if typing.get_origin(kind) is not typing.Union:
            members.append(kind)
        elif kind not in unions:
            unions.append(kind)
            unvisited += reversed(typing.get_args(kind))
    return members


def unreadable_fields(kind: Any) -> dict[str, Exception]:
    """The fields of all dataclasses in this type that stay as they are decoded."""
    return {f"{each.__name__}.{name}": hint
            for each in _classes(kind) if dataclasses.is_dataclass(each)
            for name, hint in _field_types(each).items() if isinstance(hint, Exception)}


def _has_decimal(kind: Any) -> bool:
    return any(issubclass(each, Decimal) for each in _classes(kind))


_cached_has_decimal = functools.lru_cache(maxsize=256)(_has_decimal)


def has_decimal(kind: Any) -> bool:
    try:
        return _cached_has_decimal(kind)
    except TypeError:  # the metadata of Annotated need not be hashable
        return _has_decimal(kind)


def handler_data_type(handler: Callable[..., object]) -> Any:
    """The T of a handler whose parameter is a `Job[T]`, or else Any. Raises NameError."""
    try:
        # The other annotations may name classes that only a type checker imports.
        signature = inspect.signature(handler, annotation_format=annotationlib.Format.FORWARDREF)
        parameter = next(iter(signature.parameters.values()))
    except StopIteration, TypeError, ValueError:
        return Any
    annotation = parameter.annotation
    if "Job[" not in str(annotation):
        return Any
    function: Any = inspect.unwrap(getattr(handler, "func", handler))  # also of a partial
    scope = getattr(function if hasattr(function, "__globals__") else function.__call__,
                    "__globals__", {})
    kind = _resolve(annotation, scope)
    if data_type_of(kind) is Any and typing.get_origin(kind) in (list, Sequence, Iterable):
        kind, = typing.get_args(kind)  # of a batch
    return data_type_of(kind)


def data_type_of(job_type: Any) -> Any:
    is_job = hasattr(typing.get_origin(job_type), "acomplete")
    return typing.get_args(job_type)[0] if is_job else Any
