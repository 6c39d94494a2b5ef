"""The events of rental.v1.Rental, generated from its schema. Do not edit: run the command again."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Literal as _Literal

from ._calls import _BOOL, _BYTES, _ENUM, _FLOAT, _INT, _LONG, _SPAN, _STRUCT, _TEXT, _TIME
from ._calls import _VALUE, _Codec, _list_of, _map_of, _Message, _Struct


def _message(name: str) -> _Codec:
    return _Codec(_Message, f"a {name}", lambda v: v.encode(), lambda v: globals()[name].decode(v))


from ._calls import Power as Power


@dataclass
class Confirmed(_Message):
    """Confirmed"""


    _FIELDS = {}


@dataclass
class Counted(_Message):
    """Counted"""

    name: str = ""
    by: int = 0

    _FIELDS = {"name": ("name", _TEXT), "by": ("by", _INT)}


@dataclass
class CounterDropped(_Message):
    """CounterDropped"""

    name: str = ""

    _FIELDS = {"name": ("name", _TEXT)}


@dataclass
class Hired(_Message):
    """Hired"""

    id: int = 0
    name: str = ""
    photo: bytes = b""

    _FIELDS = {"id": ("id", _LONG), "name": ("name", _TEXT), "photo": ("photo", _BYTES)}


@dataclass
class NoteAdded(_Message):
    """NoteAdded"""

    text: str = ""
    author: str = ""

    _FIELDS = {"text": ("text", _TEXT), "author": ("author", _TEXT)}


@dataclass
class SignedUp(_Message):
    """SignedUp"""

    id: int = 0
    email: str = ""
    hash: str = ""

    _FIELDS = {"id": ("id", _LONG), "email": ("email", _TEXT), "hash": ("hash", _TEXT)}


@dataclass
class ToolAdded(_Message):
    """ToolAdded"""

    id: int = 0
    name: str = ""
    shelf: str = ""
    cents: int = 0
    tags: list[str] = field(default_factory=lambda: [])
    power: Power = "POWER_UNSPECIFIED"
    checked_at: datetime | None = None

    _FIELDS = {"id": ("id", _LONG), "name": ("name", _TEXT), "shelf": ("shelf", _TEXT), "cents": ("cents", _INT), "tags": ("tags", _list_of(_TEXT)), "power": ("power", _ENUM), "checkedAt": ("checked_at", _TIME)}


_TYPES: dict[str, type[_Message]] = {
    "rental.v1.SignedUp": SignedUp,
    "rental.v1.Hired": Hired,
    "rental.v1.ToolAdded": ToolAdded,
    "rental.v1.Counted": Counted,
    "rental.v1.CounterDropped": CounterDropped,
    "rental.v1.NoteAdded": NoteAdded,
    "rental.v1.Confirmed": Confirmed,
}
