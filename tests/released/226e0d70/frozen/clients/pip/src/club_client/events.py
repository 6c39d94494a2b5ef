"""The events of club.v1.Club, generated from its schema. Do not edit: run the command again."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Literal as _Literal

from ._calls import _BOOL, _BYTES, _ENUM, _FLOAT, _INT, _LONG, _SPAN, _STRUCT, _TEXT, _TIME
from ._calls import _VALUE, _Codec, _list_of, _map_of, _Message, _Struct


def _message(name: str) -> _Codec:
    return _Codec(_Message, f"a {name}", lambda v: v.encode(), lambda v: globals()[name].decode(v))


from ._calls import Details as Details


@dataclass
class Billed(_Message):
    """Billed"""

    id: int = 0
    period: str = ""
    email: str = ""

    _FIELDS = {"id": ("id", _LONG), "period": ("period", _TEXT), "email": ("email", _TEXT)}


@dataclass
class Confirmed(_Message):
    """Confirmed"""


    _FIELDS = {}


@dataclass
class SignedUp(_Message):
    """SignedUp"""

    id: int = 0
    email: str = ""
    details: Details | None = None
    locker: str = ""
    nickname: str = ""

    _FIELDS = {"id": ("id", _LONG), "email": ("email", _TEXT), "details": ("details", _message("Details")), "locker": ("locker", _TEXT), "nickname": ("nickname", _TEXT)}


@dataclass
class Visited(_Message):
    """Visited"""

    name: str = ""
    count: int = 0

    _FIELDS = {"name": ("name", _TEXT), "count": ("count", _INT)}


_TYPES: dict[str, type[_Message]] = {
    "club.v1.SignedUp": SignedUp,
    "club.v1.Confirmed": Confirmed,
    "club.v1.Billed": Billed,
    "club.v1.Visited": Visited,
}
