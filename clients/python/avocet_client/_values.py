"""Checks of arguments. A malformed packet would end the connection that other calls share."""
import json
import re
import uuid
from datetime import timedelta

# Seconds, or text such as "15m" and "1h30m" with the units w, d, h, m, s and ms.
Duration = float | timedelta | str

DAY_MS = 86_400_000
UNITS_MS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": DAY_MS, "w": 7 * DAY_MS}
LEVELS_MAX = 198  # the broker's fixed limit, less a prefix
PLANE_ENDS = "".join(chr(plane << 16 | low) for plane in range(17) for low in (0xFFFE, 0xFFFF))
NOT_IN_MQTT = re.compile(f"[\0-\x1f\x7f-\x9f\ufdd0-\ufdef{PLANE_ENDS}]")


def integer(what: str, value: int, least: int, most: int) -> int:
    if not isinstance(value, int) or not least <= value <= most:
        raise ValueError(f"{what} must be a whole number from {least} to {most}, not {value!r}")
    return value


def milliseconds(what: str, value: Duration, least: int, most: int) -> int:
    if not isinstance(value, str):
        total = round(1000 * (value.total_seconds() if isinstance(value, timedelta) else value))
    elif re.fullmatch(r"(\d+(ms|[smhdw]))+", value):
        total = sum(int(count) * UNITS_MS[unit] for count, unit in re.findall(r"(\d+)(\D+)", value))
    else:
        raise ValueError(f"{what} must be seconds or text such as '15m', not {value!r}")
    return integer(f"{what} in milliseconds", total, least, most)


def text(what: str, value: str, max_bytes: int, reserved: str | None = None) -> str:
    if not isinstance(value, str) or not 0 < len(value.encode()) <= max_bytes:
        raise ValueError(f"{what} must be a string of 1 to {max_bytes} bytes")
    if bad := NOT_IN_MQTT.search(value) or (re.search(reserved, value) if reserved else None):
        raise ValueError(f"{bad[0]!r} is not allowed in the {what} {value!r}")
    return value


def check_key(key: str) -> str:
    return text("key", key, 128)


def key_or_fresh(key: str | None) -> str:
    return uuid.uuid4().hex if key is None else check_key(key)


def check_name(name: str) -> str:
    return text("name", name, 64, r"[/;+#]")


def _levels(what: str, value: str, reserved: str) -> str:
    count = text(what, value, 65_000, reserved).count("/") + 1
    integer(f"the number of levels in the {what}", count, 1, LEVELS_MAX)
    return value


def check_topic(topic: str) -> str:
    return _levels("topic", topic, r"^\$|[+#]")


def check_filter(topic_filter: str) -> str:
    return _levels("filter", topic_filter, r"^\$(queue|share)/|#.|[^/][+#]|\+[^/]")


def encode(data: object) -> bytes:
    """Bytes stay as they are, and everything else becomes JSON."""
    if isinstance(data, (bytes, bytearray, memoryview)):
        return bytes(data)
    return json.dumps(data, separators=(",", ":"), allow_nan=False).encode()
