"""Reads the answers of both systems as values, and compares them."""

import base64
import decimal
import json
import math
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from typing import Any

from values import Type, map_parts

type Row = list[Any]

# Reading and rounding a decimal must not lose digits.
decimal.getcontext().prec = 2000
NANO = Decimal("1e-9")
BOOLS = {0: False, "f": False, "false": False, 1: True, "t": True, "true": True}


@dataclass(frozen=True)
class Failure:
    """`code` is onebox's code or PostgreSQL's SQLSTATE."""

    code: str
    message: str
    status: int = 0


type Answer = list[Row] | Failure


@dataclass(frozen=True, eq=False)
class Malformed:
    """A cell that is no value of its type. It equals nothing."""

    cell: Any


def parse_json(text: str | bytes) -> Any:
    return json.loads(text, parse_float=Decimal)


def unmatched(types: list[Type], ours: list[Row], theirs: list[Row], *, is_ordered: bool) -> str:
    """Describes the first difference between the rows of onebox and PostgreSQL, or is empty."""
    a, b = _read_rows(types, ours), _read_rows(types, theirs)
    if a == b:
        return ""
    missing = dict(enumerate(b))
    extra = []
    for raw, row in zip(ours, a, strict=True):
        place = next((n for n, it in missing.items() if _equal(row, it)), None)
        if place is None:
            extra.append(raw)
        else:
            del missing[place]
    if extra or missing:
        lacking = [theirs[it] for it in missing]
        return f"only onebox has {show(extra[:2])}, only PostgreSQL has {show(lacking[:2])}"
    return "the order differs" if is_ordered and not _equal(a, b) else ""


def show(answer: Answer) -> str:
    if isinstance(answer, Failure):
        return f"{answer.code}: {answer.message}"
    return json.dumps(answer, ensure_ascii=False, default=float)


def _read_rows(types: list[Type], rows: list[Row]) -> list[Any]:
    return [
        [_read(*it) for it in zip(types, row, strict=True)]
        if len(row) == len(types)
        else Malformed(row)
        for row in rows
    ]


def _read(type: Type, cell: Any) -> Any:
    try:
        return None if cell is None else _read_present(type, cell)
    except ArithmeticError, AttributeError, LookupError, TypeError, ValueError:
        return Malformed(cell)


def _read_present(type: Type, cell: Any) -> Any:
    # JSON, and the messages in it or in a response, have the forms of protobuf.
    if type.is_json:
        return map_parts(type, parse_json(cell) if isinstance(cell, str) else cell, _read)
    match type.kind, cell:
        case "bool", _:
            return BOOLS[cell]
        case "float", _:
            return float(cell)
        case "decimal", {"value": text}:
            return Decimal(text)
        case "integer" | "decimal", _:
            return Decimal(cell)
        case "duration", _:
            return Decimal(str(cell).removesuffix("s"))
        case "money" | "euros", str() if cell.startswith("("):
            currency, amount = cell.strip("()").split(",")
            return currency, Decimal(amount).quantize(NANO, decimal.ROUND_HALF_UP)
        case "money" | "euros", _:
            money = parse_json(cell) if isinstance(cell, str) else cell
            return money["currencyCode"], Decimal(money["units"]) + money["nanos"] * NANO
        case "bytes", str() if cell.startswith("\\x"):
            return bytes.fromhex(cell[2:])
        case "bytes", _:
            return base64.b64decode(cell, validate=True)
        case "time", _:
            moment = datetime.fromisoformat(cell)
            return moment if moment.tzinfo else datetime.fromisoformat(cell + "Z")
        case "date", dict():
            return date(**cell)
        case "date", _:
            return date.fromisoformat(cell)
        case _:
            return cell if isinstance(cell, str) else Malformed(cell)


def _equal(a: Any, b: Any) -> bool:
    match a, b:
        case float(), float():
            return math.isclose(a, b, rel_tol=1e-12, abs_tol=1e-12) or (
                math.isnan(a) and math.isnan(b)
            )
        case list(), list():
            return len(a) == len(b) and all(map(_equal, a, b))
        case dict(), dict():
            return a.keys() == b.keys() and all(_equal(a[it], b[it]) for it in a)
        case _:
            return bool(a == b)
