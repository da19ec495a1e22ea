"""Checks of arguments. A malformed packet would end the connection that other calls share."""
import contextlib
import dataclasses
import enum
import functools
import json
import math
import re
from collections.abc import Callable, Mapping
from datetime import date, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

# Seconds, or text such as "15m" and "1h30m" with the units w, d, h, m, s and ms.
Duration = float | timedelta | str
Properties = Mapping[str, str | int]
Encoder = Callable[[Any], bytes | str]
Decoder = Callable[[bytes], Any]

DAY_MS = 86_400_000
UNITS_MS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": DAY_MS, "w": 7 * DAY_MS}
LEVELS_MAX = 198  # the broker's fixed limit, less a prefix
PLANE_ENDS = "".join(chr(plane << 16 | low) for plane in range(17) for low in (0xFFFE, 0xFFFF))
NOT_IN_MQTT = re.compile(f"[\0-\x1f\x7f-\x9f\ufdd0-\ufdef{PLANE_ENDS}]")
NOT_IN_NAME, NOT_IN_GROUP = re.compile("[/;+#]"), re.compile("[/+#]")
NOT_IN_TOPIC = re.compile(r"^\$|[+#]")
NOT_IN_FILTER = re.compile(r"^\$(queue|share)/|#.|[^/][+#]|\+[^/]")
BROKER_PROPERTIES = frozenset((
    "dedup-id", "job-id", "job-attempt", "job-due", "job-timeout-ms", "job-delay-ms", "job-ack",
    "job-required", "delayed-id", "delayed-once", "delayed-every", "delayed-times", "delayed-until",
    "delayed-cron", "delayed-timezone", "delayed-cancel", "if-job-unfinished",
    "job-result-topic", "job-failure", "retained-expiry", "job-set", "job-set-index",
    "job-set-size"))


def integer(what: str, value: int, least: int, most: int) -> int:
    if not isinstance(value, int) or not least <= value <= most:
        raise ValueError(f"{what} must be a whole number from {least} to {most}, not {value!r}")
    return value


def unbounded_milliseconds(what: str, value: Duration) -> int:
    if not isinstance(value, str):
        with contextlib.suppress(TypeError):
            return round(1000 * (value.total_seconds() if isinstance(value, timedelta) else value))
    elif re.fullmatch(r"(\d+(ms|[smhdw]))+", value):
        return sum(int(count) * UNITS_MS[unit] for count, unit in re.findall(r"(\d+)(\D+)", value))
    error = ValueError if isinstance(value, str) else TypeError
    raise error(f"{what} must be seconds or text such as '15m', not {value!r}")


@functools.lru_cache(maxsize=64)
def milliseconds(what: str, value: Duration, least: int, most: int) -> int:
    return integer(f"{what} in milliseconds", unbounded_milliseconds(what, value), least, most)


def text(what: str, value: str, max_bytes: int, reserved: re.Pattern[str] | None = None) -> str:
    if not isinstance(value, str) or not 0 < len(value.encode()) <= max_bytes:
        raise ValueError(f"{what} must be a string of 1 to {max_bytes} bytes")
    bad = None if value.isprintable() else NOT_IN_MQTT.search(value)
    if bad := bad or (reserved.search(value) if reserved else None):
        raise ValueError(f"{bad[0]!r} is not allowed in the {what} {value!r}")
    return value


def check_dedup_id(dedup_id: str | None) -> str | None:
    return None if dedup_id is None else text("dedup_id", dedup_id, 128)


def _seconds(what: str, value: Duration) -> int:
    return math.ceil(milliseconds(what, value, 1000, 3650 * DAY_MS) / 1000)


def keep_seconds(keep: Duration, payload: bytes) -> int:
    """The broker counts whole seconds, and takes an empty payload for a deletion."""
    if not payload:
        raise ValueError("with keep, the payload must not be empty")
    return _seconds("keep", keep)


def expiry_seconds(expiry: Duration | None) -> int:
    """0 is no expiry."""
    return 0 if expiry is None else _seconds("expiry", expiry)


def check_properties(properties: Properties | None) -> dict[str, str]:
    checked: dict[str, str] = {}
    for name, value in dict(properties).items() if properties else ():
        if text("property name", name, 65_535) in BROKER_PROPERTIES:
            raise ValueError(f"the property {name} is reserved for the broker")
        if isinstance(value, int):
            value = json.dumps(value)
        checked[name] = "" if value == "" else text(f"property {name}", value, 65_535)
    return checked


def check_name(name: str) -> str:
    return text("name", name, 64, NOT_IN_NAME)


def check_group(group: str) -> str:
    return text("group", group, 256, NOT_IN_GROUP)


def _levels(what: str, value: str, reserved: re.Pattern[str]) -> str:
    count = text(what, value, 65_000, reserved).count("/") + 1
    if count > LEVELS_MAX:
        integer(f"the number of levels in the {what}", count, 1, LEVELS_MAX)
    return value


def check_topic(topic: str) -> str:
    if (isinstance(topic, str) and 0 < len(topic) < LEVELS_MAX and topic.isprintable()
            and topic[0] != "$" and "+" not in topic and "#" not in topic):
        return topic  # the usual case, at a third of the cost
    return _levels("topic", topic, NOT_IN_TOPIC)


def check_result_topic(topic: str) -> str:
    return check_topic(text("result topic", topic, 1024))


def check_reply_prefix(prefix: str) -> str:
    return "" if prefix == "" else _levels("reply_prefix", prefix, NOT_IN_TOPIC)


def check_filter(topic_filter: str) -> str:
    return _levels("filter", topic_filter, NOT_IN_FILTER)


def matches(topic_filter: str, topic: str) -> bool:
    wanted, levels = topic_filter.split("/"), topic.split("/")
    if wanted[-1] == "#":
        wanted.pop()
        del levels[len(wanted):]
    return len(wanted) == len(levels) and all(a in ("+", b) for a, b in zip(wanted, levels))


def _json_value(value: object) -> object:
    """A Decimal becomes a string, because most readers would round a number."""
    if isinstance(value, (Decimal, UUID)):
        return str(value)
    if isinstance(value, (date, time)):
        return value.isoformat()
    if isinstance(value, enum.Enum):
        return value.value
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if hasattr(type(value), "model_dump"):  # Pydantic, which reads a field by its alias
        return getattr(value, "model_dump")(mode="json", by_alias=True)
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")


encode_json = json.JSONEncoder(separators=(",", ":"), allow_nan=False, default=_json_value).encode


def to_payload(data: object, encode: Encoder) -> bytes:
    """Bytes stay as they are, and everything else is encoded."""
    binary = (bytes, bytearray, memoryview)
    encoded = data if isinstance(data, binary) else encode(data)
    if isinstance(encoded, str):
        return encoded.encode()
    if not isinstance(encoded, binary):
        raise TypeError(f"encode must return bytes or a string, not {type(encoded).__name__}")
    return bytes(encoded)
