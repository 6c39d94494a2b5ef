"""The events of payments.v1.Payments, generated from its schema. Do not edit: run the command again."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Literal

from ._calls import _BOOL, _BYTES, _ENUM, _FLOAT, _INT, _LONG, _SPAN, _STRUCT, _TEXT, _TIME
from ._calls import _Codec, _list_of, _map_of, _Message, _Struct


def _message(name: str) -> _Codec:
    return _Codec(_Message, f"a {name}", lambda v: v.encode(), lambda v: globals()[name].decode(v))


from ._calls import DisputeObject as DisputeObject


@dataclass
class BookingEnded(_Message):
    """BookingEnded"""

    reference: str = ""
    is_confirmed: bool = False

    _FIELDS = {"reference": ("reference", _TEXT), "isConfirmed": ("is_confirmed", _BOOL)}


@dataclass
class Counted(_Message):
    """Counted"""

    name: str = ""

    _FIELDS = {"name": ("name", _TEXT)}


@dataclass
class DebitSettled(_Message):
    """DebitSettled"""

    reference: str = ""

    _FIELDS = {"reference": ("reference", _TEXT)}


@dataclass
class DisputeAnnotated(_Message):
    """DisputeAnnotated"""

    id: str = ""
    metadata: _Struct | None = None

    _FIELDS = {"id": ("id", _TEXT), "metadata": ("metadata", _STRUCT)}


@dataclass
class DisputeReported(_Message):
    """DisputeReported"""

    dispute: DisputeObject | None = None
    is_closed: bool = False

    _FIELDS = {"dispute": ("dispute", _message("DisputeObject")), "isClosed": ("is_closed", _BOOL)}


@dataclass
class FreezeSet(_Message):
    """FreezeSet"""

    account: str = ""
    is_frozen: bool = False

    _FIELDS = {"account": ("account", _TEXT), "isFrozen": ("is_frozen", _BOOL)}


@dataclass
class NoteAdded(_Message):
    """NoteAdded"""

    id: int = 0
    author: str = ""
    text: str = ""

    _FIELDS = {"id": ("id", _LONG), "author": ("author", _TEXT), "text": ("text", _TEXT)}


@dataclass
class PaymentBegun(_Message):
    """PaymentBegun"""

    payment: int = 0
    amount: int = 0

    _FIELDS = {"payment": ("payment", _LONG), "amount": ("amount", _LONG)}


@dataclass
class PaymentEnded(_Message):
    """PaymentEnded"""

    payment: int = 0
    charge: str = ""
    refusal: str = ""
    reason: str = ""

    _FIELDS = {"payment": ("payment", _LONG), "charge": ("charge", _TEXT), "refusal": ("refusal", _TEXT), "reason": ("reason", _TEXT)}


@dataclass
class PayoutApproved(_Message):
    """PayoutApproved"""

    run: int = 0

    _FIELDS = {"run": ("run", _LONG)}


@dataclass
class SeatHeld(_Message):
    """SeatHeld"""

    reference: str = ""
    run: int = 0

    _FIELDS = {"reference": ("reference", _TEXT), "run": ("run", _LONG)}


_TYPES: dict[str, type[_Message]] = {
    "payments.v1.Counted": Counted,
    "payments.v1.PaymentBegun": PaymentBegun,
    "payments.v1.PaymentEnded": PaymentEnded,
    "payments.v1.DisputeReported": DisputeReported,
    "payments.v1.DisputeAnnotated": DisputeAnnotated,
    "payments.v1.PayoutApproved": PayoutApproved,
    "payments.v1.FreezeSet": FreezeSet,
    "payments.v1.SeatHeld": SeatHeld,
    "payments.v1.DebitSettled": DebitSettled,
    "payments.v1.BookingEnded": BookingEnded,
    "payments.v1.NoteAdded": NoteAdded,
}
