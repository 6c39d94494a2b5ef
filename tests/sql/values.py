"""The types of expressions, samples of their values, and the spellings of a value."""

import base64
import json
import math
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from random import Random
from typing import Any

from texts import Sql, quoted


@dataclass(frozen=True, slots=True)
class Type:
    """The last fields do not make another type.

    The bounds of an integer let the generator avoid overflows. A value that `is_stored` is no
    result of `date` or `datetime`, so it belongs to no zone.
    """

    kind: str
    postgres: str
    item: Type | None = None
    members: tuple[tuple[str, Type], ...] = ()
    low: int = field(default=0, compare=False)
    high: int = field(default=0, compare=False)
    is_stored: bool = field(default=False, compare=False)

    @property
    def is_json(self) -> bool:
        return self.postgres == "jsonb"


def integer(*bounds: int) -> Type:
    return Type("integer", "numeric", low=min(bounds), high=max(bounds))


def list_of(item: Type) -> Type:
    return Type("list", "jsonb", item)


def message_of(members: dict[str, Type]) -> Type:
    return Type("message", "jsonb", members=tuple(members.items()))


INTEGER = integer(0)
BOOL = Type("bool", "boolean")
FLOAT = Type("float", "float8")
DECIMAL = Type("decimal", "numeric")
MONEY = Type("money", "cash")
# Money that is known to be in one currency, so that sums cannot fail.
EUROS = Type("euros", "cash")
TEXT = Type("text", "text")
BYTES = Type("bytes", "bytea")
ENUM = Type("enum", "state")
TIME = Type("time", "timestamptz")
DATE = Type("date", "date")
DURATION = Type("duration", "numeric")
NUMBERS = [INTEGER, DECIMAL, FLOAT]

INTEGER_MIN, INTEGER_MAX = -(2**63), 2**127 - 1
SMALL = [0, 1, 2, 3, 5, 7, 10, 50, -1, -2, -7]
LARGE = [2**31 - 1, -(2**31), 2**32 - 1, 2**53 + 1, -(2**53) - 1, 2**63 - 1, -(2**63), 2**63]
LARGE += [2**63 + 1, 10**19, 2**64 - 2, 2**64 - 1]
AMOUNTS = ["0", "1", "9.50", "10", "1.15", "-0.75", "-2.5", "0.000000001", "123456789012.34"]
STATES = ["STATE_UNSPECIFIED", "STATE_DRAFT", "STATE_OPEN", "STATE_PAID", "STATE_CLOSED"]
MAP_KEYS = ["a", "b", "Zz"]

SAMPLES: dict[Type, list[Any]] = {
    INTEGER: SMALL * 3 + LARGE,
    BOOL: [False, True],
    # Large floats are positive, so that the order of a sum changes only its last digits.
    FLOAT: [0.0, -0.0, 1.0, 2.0, 0.5, 2.5, -2.5, 0.1, 1.15, -7.25, 1000.0, 2.0**53, 2.0**63]
    + [math.nan, math.inf, -math.inf],
    DECIMAL: [
        Decimal(it)
        for it in [*AMOUNTS, "1.0", "1.00", "0.1", "2", "2.5", "-1.005", "9.5", "1E+3", "0.00"]
        + ["18446744073709551615", "12345678901234567890.123456789", "0.1000000000000000000001"]
    ],
    MONEY: [(currency, Decimal(it)) for currency in ["EUR", "USD", "CHF"] for it in AMOUNTS],
    EUROS: [("EUR", Decimal(it)) for it in AMOUNTS],
    TEXT: ["", "a", "A", "b", "ab", "aB", "apfel", "Äpfel", "äpfel", "ÄPFEL", "Aerger", "Ärger"]
    + ["Zebra", "zebra", "Öl", "Ångström", "école", "École", "Straße", "Привет", "привет", "ёж"]
    + ["Ωμέγα", "ΟΔΟΣ", "οδος", "İstanbul", "東京", "שלום", "😀", "ｚ", "12", "007", "5", "1.0"]
    + ["50%", "a_b", "it's", 'a"b', "a\\b", " a b ", "2026-03-01", "STATE_OPEN", "[1]", "null"],
    BYTES: [b"", b"\0", b"\0\0", b"\0\xff", b"a", b"ab", b"12", b"\x7f", b"\x80", b"\xff\xfe\xfd"],
    ENUM: STATES,
    # PostgreSQL has microseconds. Several of the times are near a change of the clocks.
    TIME: [
        datetime.fromisoformat(it + "Z")
        for it in ["1970-01-01T00:00:00", "1969-12-31T23:59:59.5", "2024-02-29T12:00:00"]
        + ["2025-12-31T23:30:00", "2026-01-31T10:00:00", "2026-02-28T23:00:00"]
        + ["2026-03-01T00:00:00", "2026-03-01T09:30:00", "2026-03-01T09:30:00.000001"]
        + ["2026-03-01T23:59:59.999999", "2026-03-08T07:00:00", "2026-03-28T12:00:00.25"]
        + ["2026-03-29T00:59:59", "2026-03-29T01:00:00", "2026-10-25T00:30:00"]
        + ["2026-10-25T01:30:00", "2040-07-01T22:15:00"]
    ],
    DATE: [
        date.fromisoformat(it)
        for it in ["1969-12-31", "1970-01-01", "2024-02-29", "2025-12-31", "2026-01-31"]
        + ["2026-03-01", "2026-03-02", "2026-03-29", "2026-10-25", "2026-11-01"]
    ],
    DURATION: [
        Decimal(it) for it in ["0", "1", "1.5", "-1.5", "-0.25", "0.000001", "9", "10", "86400"]
    ],
}


def as_json(type: Type, value: Any) -> Any:
    """The value in a request to onebox."""
    if value is None:
        return None
    match type.kind:
        case "list" | "map" | "message":
            return map_parts(type, value, as_json)
        case "bool":
            return value
        case "decimal":
            return {"value": str(value)}
        case "money" | "euros":
            currency, amount = value
            nanos = int(amount % 1 * 10**9)
            return {"currencyCode": currency, "units": str(int(amount)), "nanos": nanos}
        case "bytes":
            return base64.b64encode(value).decode()
        case "date":
            return {"year": value.year, "month": value.month, "day": value.day}
        case "duration":
            return f"{value:f}s"
        case _:
            return _as_text(type, value)


def map_parts(type: Type, value: Any, convert: Any) -> Any:
    """Converts the parts of a list, a map or a message. Absent members are left out."""
    if type.kind == "list":
        return [convert(type.item, it) for it in value]
    if type.kind == "map":
        return {key: convert(type.item, it) for key, it in value.items()}
    members = dict(type.members)
    return {name: convert(members[name], it) for name, it in value.items() if it is not None}


def for_postgres(type: Type, value: Any) -> str:
    if value is None:
        return f"null::{type.postgres}"
    stored = _as_stored(type, value)
    return f"{quoted(json.dumps(stored) if type.is_json else stored)}::{type.postgres}"


def _as_stored(type: Type, value: Any) -> Any:
    """Each scalar in a `jsonb` is a text that PostgreSQL can cast to the scalar's type."""
    return map_parts(type, value, _as_stored) if type.is_json else _as_text(type, value)


def _as_text(type: Type, value: Any) -> str:
    match type.kind:
        case "float" | "bool":
            return json.dumps(value)
        case "money" | "euros":
            return f"({value[0]},{value[1]})"
        case "bytes":
            return f"\\x{value.hex()}"
        case "time" | "date":
            return str(value.isoformat())
        case "decimal" | "duration":
            return f"{value:f}"
        case _:
            return str(value)


def typed_literal(type: Type, value: Any) -> Sql | None:
    """A literal that has its type without another operand. Some types have none."""
    text = _as_text(type, value)
    match type.kind:
        case "integer" | "bool":
            spelling = text
        case "decimal":
            spelling = text if "." in text else f"{text}.0"
        case "float" if math.isfinite(value):
            spelling = text if "e" in text else f"{text}e0"
        case "float":
            spelling = f"cast('{text}' as real)"
        case "text":
            spelling = quoted(text)
        case "bytes":
            spelling = f"x'{value.hex()}'"
        case "time" | "date":
            spelling = f"cast('{text}' as {'date' if type == DATE else 'timestamp'})"
        case _:
            return None
    return Sql(spelling, for_postgres(type, value))


def quoted_literal(random: Random, type: Type, value: Any) -> Sql | None:
    """A literal that takes the type of the other operand. Some types have none."""
    match type.kind:
        case "bool" | "bytes":
            return None
        case "money" | "euros":
            text = f"{value[1]:f} {value[0]}"
        case "duration":
            text = f"{value:f}s"
        case "time":
            zone = timezone(timedelta(minutes=random.choice([60, -300, 330])))
            plain = value.replace(tzinfo=None)
            spellings = [value.astimezone(zone).isoformat(), f"{plain.isoformat()}Z"]
            # Beside a result of `datetime`, a literal without a zone is a time of its clock.
            spellings += [str(plain)] if type.is_stored else []
            text = random.choice(spellings)
        case _:
            text = _as_text(type, value)
    return Sql(quoted(text), for_postgres(type, value))
