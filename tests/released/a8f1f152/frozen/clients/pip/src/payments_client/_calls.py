"""The client of payments.v1.Payments, generated from its schema. Do not edit: run the command again.

    from payments_client import PaymentsClient
    client = PaymentsClient("http://127.0.0.1:8080")
"""

from __future__ import annotations

import base64
import http.client
import json
import math
import numbers
import os
import random
import re
import threading
import time
import urllib.parse
import uuid
import weakref
from collections import abc as _abc
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Any, Callable, Literal, Sequence

_BACKOFF = 0.025
_BACKOFF_MAX = 1.0
_ATTEMPT_MAX = 10.0
# Overlapping writes travel in batches. A larger call is a plain request.
_BATCH_CALLS_MAX = 1000
_BATCH_LINE_CHARS_MAX = 4096
_KEY_CHARS_MAX = 128


class Refused(Exception):
    """The service refused the request, or the request is invalid. It had no effect."""

    def __init__(self, problem: dict[str, Any]):
        super().__init__(problem.get("detail", ""))
        #: The gRPC code, for example "NOT_FOUND".
        self.code: str = problem.get("code", "UNKNOWN")
        #: The invalid field, or None.
        self.field: str | None = problem.get("field")
        refusal = problem.get("refusal")
        #: The typed error: an instance of one of the refusal classes below, or None.
        self.refusal = _REFUSALS[refusal["type"]].decode(refusal) if refusal else None


class Unavailable(Exception):
    """No node answered in time. A change may have taken effect: repeat it with the same key."""

    def __init__(self, message: str, key: str):
        super().__init__(message)
        self.key = key


@dataclass(eq=False)
class _Waiting:
    """A call in a batch. Its answer is empty if the batch has failed."""

    line: str
    answer: dict[str, Any] | None = None


# ---- conversion of values to JSON and back ----


class _Codec:
    """Converts the values of a type. It rejects other values, which the service would misread."""

    def __init__(
        self,
        types: Any,
        expected: str,
        encode: Callable[[Any], Any] = lambda v: v,
        decode: Callable[[Any], Any] = lambda v: v,
    ):
        self._types, self._expected, self._encode, self.decode = types, expected, encode, decode

    def encode(self, value: Any) -> Any:
        if not isinstance(value, self._types):
            raise TypeError(f"expected {self._expected}, not {type(value).__name__}")
        return self._encode(value)


def _format_integer(number: Any) -> str:
    # A float from 2**53 on may have lost digits.
    is_rounded = isinstance(number, float) and not abs(number) < 2**53
    if isinstance(number, bool) or is_rounded or (not isinstance(number, str) and number != int(number)):
        raise TypeError(f"expected an int, not {number!r}")
    return str(int(number))


def _format_float(number: Any) -> float | str:
    number = float(number)
    return number if math.isfinite(number) else json.dumps(number)


def _parse_time(text: str) -> datetime:
    # datetime has microseconds. Python before 3.11 does not parse the letter Z.
    return datetime.fromisoformat(re.sub(r"(\.\d{1,6})\d*", lambda m: m[1].ljust(7, "0"), text).replace("Z", "+00:00"))


def _format_time(time: datetime) -> str:
    # A datetime without a zone may be local or UTC. On most servers, these are the same.
    if time.utcoffset() is None and time.astimezone().utcoffset():
        raise ValueError("the datetime has no zone; add tzinfo=timezone.utc, or call astimezone()")
    return time.astimezone(timezone.utc).isoformat()


_TEXT = _Codec(str, "a str")
_BOOL = _Codec((bool, int), "a bool", lambda v: v if v not in (0, 1) else bool(v))
_ENUM = _Codec((str, int), "the name of a value")
_INT = _Codec((numbers.Number, str), "an int", lambda v: int(_format_integer(v)))
_LONG = _Codec((numbers.Number, str), "an int", _format_integer, int)
_FLOAT = _Codec((numbers.Number, str), "a float", _format_float, float)
_BYTES = _Codec((bytes, bytearray, memoryview), "bytes", lambda v: base64.b64encode(v).decode(), base64.b64decode)
_Struct = dict[str, Any]
_STRUCT = _Codec(_abc.Mapping, "a dict", dict)
_TIME = _Codec(datetime, "a datetime", _format_time, _parse_time)
_SPAN = _Codec(
    timedelta, "a timedelta", lambda v: f"{v.total_seconds():.6f}s", lambda v: timedelta(seconds=float(v[:-1]))
)


def _list_of(item: _Codec) -> _Codec:
    def encode(items: Any) -> list[Any]:
        # These can be iterated, too, but are one value.
        if isinstance(items, (str, bytes, bytearray, _abc.Mapping)):
            raise TypeError(f"expected a list, not {type(items).__name__}")
        return [item.encode(i) for i in items]

    return _Codec(_abc.Iterable, "a list", encode, lambda v: [item.decode(i) for i in v])


def _map_of(item: _Codec) -> _Codec:
    return _Codec(
        _abc.Mapping,
        "a dict",
        lambda v: {k: item.encode(i) for k, i in v.items()},
        lambda v: {k: item.decode(i) for k, i in v.items()},
    )


def _message(name: str) -> _Codec:
    return _Codec(_Message, f"a {name}", lambda v: v.encode(), lambda v: globals()[name].decode(v))


class _Message:
    _FIELDS: dict[str, tuple[str, _Codec]] = {}

    def encode(self) -> dict[str, Any]:
        return _encode(self._FIELDS, vars(self))

    @classmethod
    def decode(cls, value: dict[str, Any]) -> Any:
        known = ((name, value[name]) for name in cls._FIELDS if name in value)
        return cls(**{cls._FIELDS[name][0]: cls._FIELDS[name][1].decode(v) for name, v in known})


def _encode(fields: dict[str, tuple[str, _Codec]], values: dict[str, Any]) -> dict[str, Any]:
    encoded = {}
    for name, (attribute, codec) in fields.items():
        try:
            if values.get(attribute) is not None:
                encoded[name] = codec.encode(values[attribute])
        except (TypeError, ValueError) as error:
            raise (TypeError if isinstance(error, TypeError) else ValueError)(f"{attribute}: {error}") from None
    return encoded


def _header(name: str, value: Any) -> str:
    """Returns the value of a header. The error omits the value, which may be a secret."""
    if isinstance(value, bool) or not isinstance(value, (str, int)):
        raise TypeError(f"{name}: expected a str, not {type(value).__name__}")
    if not re.fullmatch("[ -~]*", str(value).strip()):
        raise ValueError(f"{name}: only printable ASCII can be sent")
    return str(value).strip()


def _parameter(value: Any) -> Any:
    if isinstance(value, list):
        return [_parameter(item) for item in value]
    return str(value).lower() if isinstance(value, bool) else value


# A child process must not use the connections and locks of its parent.
_CLIENTS: weakref.WeakSet[Any] = weakref.WeakSet()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: [client._forget_connections() for client in _CLIENTS])


# ---- the messages of the service ----

NoticeType = Literal["OTHER_NOTICE", "CHARGE_DISPUTE_CREATED", "CHARGE_DISPUTE_CLOSED"]
Priority = Literal["NORMAL"]


@dataclass
class AccountIsFrozen(_Message):
    """AccountIsFrozen"""

    account: str = ""

    _FIELDS = {"account": ("account", _TEXT)}


@dataclass
class AddMemoRequest(_Message):
    """AddMemoRequest"""

    text: str = ""

    _FIELDS = {"text": ("text", _TEXT)}


@dataclass
class AnnotateDisputeRequest(_Message):
    """AnnotateDisputeRequest"""

    id: str = ""
    metadata: _Struct | None = None

    _FIELDS = {"id": ("id", _TEXT), "metadata": ("metadata", _STRUCT)}


@dataclass
class ApprovePayoutRequest(_Message):
    """ApprovePayoutRequest"""

    run: int = 0

    _FIELDS = {"run": ("run", _LONG)}


@dataclass
class ApprovePayoutResponse(_Message):
    """ApprovePayoutResponse"""

    was_open: bool = False

    _FIELDS = {"wasOpen": ("was_open", _BOOL)}


@dataclass
class BookRequest(_Message):
    """BookRequest"""

    reference: str = ""
    patience: timedelta | None = None

    _FIELDS = {"reference": ("reference", _TEXT), "patience": ("patience", _SPAN)}


@dataclass
class BookingRun(_Message):
    """BookingRun"""

    run: int = 0
    done: bool = False
    response: Debit | None = None
    refusal: str = ""

    _FIELDS = {"run": ("run", _LONG), "done": ("done", _BOOL), "response": ("response", _message("Debit")), "refusal": ("refusal", _TEXT)}


@dataclass
class CardCheck(_Message):
    """CardCheck"""

    is_valid: bool = False

    _FIELDS = {"isValid": ("is_valid", _BOOL)}


@dataclass
class CardCheckRun(_Message):
    """CardCheckRun"""

    run: int = 0
    done: bool = False
    response: CardCheck | None = None
    refusal: str = ""
    reason: str = ""

    _FIELDS = {"run": ("run", _LONG), "done": ("done", _BOOL), "response": ("response", _message("CardCheck")), "refusal": ("refusal", _TEXT), "reason": ("reason", _TEXT)}


@dataclass
class Charge(_Message):
    """Charge"""

    id: str = ""

    _FIELDS = {"id": ("id", _TEXT)}


@dataclass
class ChargeRepliedRequest(_Message):
    """ChargeRepliedRequest"""

    payment: int = 0
    response: Charge | None = None
    refusal: str = ""
    reason: str = ""

    _FIELDS = {"payment": ("payment", _LONG), "response": ("response", _message("Charge")), "refusal": ("refusal", _TEXT), "reason": ("reason", _TEXT)}


@dataclass
class ChargeRepliedResponse(_Message):
    """ChargeRepliedResponse"""


    _FIELDS = {}


@dataclass
class CheckCardRequest(_Message):
    """CheckCardRequest"""

    card: str = ""

    _FIELDS = {"card": ("card", _TEXT)}


@dataclass
class CountRequest(_Message):
    """CountRequest"""

    name: str = ""

    _FIELDS = {"name": ("name", _TEXT)}


@dataclass
class Counter(_Message):
    """Counter"""

    name: str = ""
    value: int = 0

    _FIELDS = {"name": ("name", _TEXT), "value": ("value", _LONG)}


@dataclass
class CounterRun(_Message):
    """CounterRun"""

    run: int = 0
    done: bool = False
    response: Counter | None = None
    refusal: str = ""
    reason: str = ""

    _FIELDS = {"run": ("run", _LONG), "done": ("done", _BOOL), "response": ("response", _message("Counter")), "refusal": ("refusal", _TEXT), "reason": ("reason", _TEXT)}


@dataclass
class Debit(_Message):
    """Debit"""

    id: str = ""

    _FIELDS = {"id": ("id", _TEXT)}


@dataclass
class Dispute(_Message):
    """Dispute"""

    id: str = ""
    charge: str = ""
    amount: int = 0
    created: datetime | None = None
    metadata: _Struct | None = None
    is_closed: bool = False
    notices: int = 0

    _FIELDS = {"id": ("id", _TEXT), "charge": ("charge", _TEXT), "amount": ("amount", _LONG), "created": ("created", _TIME), "metadata": ("metadata", _STRUCT), "isClosed": ("is_closed", _BOOL), "notices": ("notices", _INT)}


@dataclass
class DisputeData(_Message):
    """DisputeData"""

    object: DisputeObject | None = None

    _FIELDS = {"object": ("object", _message("DisputeObject"))}


@dataclass
class DisputeNotice(_Message):
    """The part of the provider's JSON that the service needs."""

    type: NoticeType = "OTHER_NOTICE"
    data: DisputeData | None = None

    _FIELDS = {"type": ("type", _ENUM), "data": ("data", _message("DisputeData"))}


@dataclass
class DisputeObject(_Message):
    """DisputeObject"""

    id: str = ""
    charge: str = ""
    amount: int = 0
    created: datetime | None = None
    metadata: _Struct | None = None

    _FIELDS = {"id": ("id", _TEXT), "charge": ("charge", _TEXT), "amount": ("amount", _LONG), "created": ("created", _TIME), "metadata": ("metadata", _STRUCT)}


@dataclass
class Freeze(_Message):
    """Freeze"""

    account: str = ""
    is_frozen: bool = False

    _FIELDS = {"account": ("account", _TEXT), "isFrozen": ("is_frozen", _BOOL)}


@dataclass
class GetCardCheckRequest(_Message):
    """GetCardCheckRequest"""

    run: int = 0

    _FIELDS = {"run": ("run", _LONG)}


@dataclass
class GetCounterRequest(_Message):
    """GetCounterRequest"""

    name: str = ""

    _FIELDS = {"name": ("name", _TEXT)}


@dataclass
class GetDisputeRequest(_Message):
    """GetDisputeRequest"""

    id: str = ""

    _FIELDS = {"id": ("id", _TEXT)}


@dataclass
class GetPaymentRequest(_Message):
    """GetPaymentRequest"""

    id: int = 0

    _FIELDS = {"id": ("id", _LONG)}


@dataclass
class GetPayoutRequest(_Message):
    """GetPayoutRequest"""

    run: int = 0

    _FIELDS = {"run": ("run", _LONG)}


@dataclass
class GetReleaseRequest(_Message):
    """GetReleaseRequest"""

    run: int = 0

    _FIELDS = {"run": ("run", _LONG)}


@dataclass
class GetTallyRequest(_Message):
    """GetTallyRequest"""

    run: int = 0

    _FIELDS = {"run": ("run", _LONG)}


@dataclass
class Hold(_Message):
    """Hold"""

    id: str = ""
    notes: list[_Struct] = field(default_factory=list)

    _FIELDS = {"id": ("id", _TEXT), "notes": ("notes", _list_of(_STRUCT))}


@dataclass
class Holds(_Message):
    """The provider responds with a JSON array."""

    holds: list[Hold] = field(default_factory=list)

    _FIELDS = {"holds": ("holds", _list_of(_message("Hold")))}


@dataclass
class ListNotesRequest(_Message):
    """ListNotesRequest"""

    page_size: int = 0
    page_token: str = ""

    _FIELDS = {"pageSize": ("page_size", _INT), "pageToken": ("page_token", _TEXT)}


@dataclass
class ListNotesResponse(_Message):
    """ListNotesResponse"""

    notes: list[Note] = field(default_factory=list)
    next_page_token: str = ""

    _FIELDS = {"notes": ("notes", _list_of(_message("Note"))), "nextPageToken": ("next_page_token", _TEXT)}


@dataclass
class Note(_Message):
    """Note"""

    id: int = 0
    author: str = ""
    text: str = ""
    priority: Priority = "NORMAL"

    _FIELDS = {"id": ("id", _LONG), "author": ("author", _TEXT), "text": ("text", _TEXT), "priority": ("priority", _ENUM)}


@dataclass
class PayRequest(_Message):
    """PayRequest"""

    amount: int = 0
    card: str = ""

    _FIELDS = {"amount": ("amount", _LONG), "card": ("card", _TEXT)}


@dataclass
class PayResponse(_Message):
    """PayResponse"""

    payment: int = 0

    _FIELDS = {"payment": ("payment", _LONG)}


@dataclass
class Payment(_Message):
    """Payment"""

    id: int = 0
    amount: int = 0
    done: bool = False
    charge: str = ""
    refusal: str = ""
    reason: str = ""

    _FIELDS = {"id": ("id", _LONG), "amount": ("amount", _LONG), "done": ("done", _BOOL), "charge": ("charge", _TEXT), "refusal": ("refusal", _TEXT), "reason": ("reason", _TEXT)}


@dataclass
class PayoutNotice(_Message):
    """PayoutNotice"""

    type: str = ""

    _FIELDS = {"type": ("type", _TEXT)}


@dataclass
class PayoutRequest(_Message):
    """PayoutRequest"""

    account: str = ""

    _FIELDS = {"account": ("account", _TEXT)}


@dataclass
class Received(_Message):
    """Received"""


    _FIELDS = {}


@dataclass
class ReferenceIsTaken(_Message):
    """ReferenceIsTaken"""


    _FIELDS = {}


@dataclass
class ReleaseHoldsRequest(_Message):
    """ReleaseHoldsRequest"""

    card: str = ""

    _FIELDS = {"card": ("card", _TEXT)}


@dataclass
class ReleaseRun(_Message):
    """ReleaseRun"""

    run: int = 0
    done: bool = False
    response: Holds | None = None
    refusal: str = ""
    reason: str = ""

    _FIELDS = {"run": ("run", _LONG), "done": ("done", _BOOL), "response": ("response", _message("Holds")), "refusal": ("refusal", _TEXT), "reason": ("reason", _TEXT)}


@dataclass
class RemindRequest(_Message):
    """RemindRequest"""

    after: timedelta | None = None

    _FIELDS = {"after": ("after", _SPAN)}


@dataclass
class SetFreezeRequest(_Message):
    """SetFreezeRequest"""

    account: str = ""
    is_frozen: bool = False

    _FIELDS = {"account": ("account", _TEXT), "isFrozen": ("is_frozen", _BOOL)}


@dataclass
class SettlementNotice(_Message):
    """SettlementNotice"""

    reference: str = ""

    _FIELDS = {"reference": ("reference", _TEXT)}


@dataclass
class SponsorshipNotice(_Message):
    """SponsorshipNotice"""

    event: str = ""

    _FIELDS = {"event": ("event", _TEXT)}


@dataclass
class TallyRequest(_Message):
    """TallyRequest"""

    account: str = ""
    by_calls: bool = False

    _FIELDS = {"account": ("account", _TEXT), "byCalls": ("by_calls", _BOOL)}


@dataclass
class UnknownDispute(_Message):
    """UnknownDispute"""

    id: str = ""

    _FIELDS = {"id": ("id", _TEXT)}

_REFUSALS: dict[str, Any] = {
    "payments.v1.AccountIsFrozen": AccountIsFrozen,
    "payments.v1.UnknownDispute": UnknownDispute,
    "payments.v1.ReferenceIsTaken": ReferenceIsTaken,
}


class PaymentsClient:
    """Payments

    `urls` are the addresses of the nodes. If one does not answer, the client asks the next one.
    `timeout` is in seconds and includes all retries. `reads` is what a read must see: all earlier
    changes ("latest"), all changes that this client has seen or made ("own", which any node answers),
    or any committed state ("any"). Threads and forked processes can share a client.
    """

    def __init__(
        self,
        urls: str | Sequence[str] = "http://127.0.0.1:8080",
        *,
        tenant: str | None = None,
        token: str | None = None,
        timeout: float = 30.0,
        reads: Literal["latest", "own", "any"] = "latest",
    ):
        self._urls = [urllib.parse.urlsplit(url) for url in ([urls] if isinstance(urls, str) else urls)]
        if not self._urls or not all(url.scheme in ("http", "https") and url.netloc for url in self._urls):
            raise ValueError("urls: expected URLs like http://127.0.0.1:8080")
        if reads not in ("latest", "own", "any"):
            raise ValueError('reads: expected "latest", "own" or "any"')
        self._tenant = _header("tenant", tenant or "")
        self._token = re.sub("(?i)^bearer +", "", _header("token", token or ""))
        self._timeout, self._reads = timeout, reads
        self._node = 0
        self._position: str | None = None
        self._forget_connections()
        _CLIENTS.add(self)

    def _forget_connections(self) -> None:
        self._local = threading.local()
        # The condition guards the fields after it.
        self._changed = threading.Condition()
        self._writes, self._is_sending, self._has_streams = 0, False, True
        self._waiting: list[_Waiting] = []

    def add_note(
        self,
        *,
        text: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Note:
        """Adds a note of the caller."""
        _method = ("AddNote", "POST", "/v1/notes", True, False, AddMemoRequest._FIELDS, Note)
        _response: Note = self._call(_method, {"text": text}, key, timeout)
        return _response

    def list_notes(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ListNotesResponse:
        """Lists the notes of the caller, newest first."""
        _method = ("ListNotes", "GET", "/v1/notes", False, True, ListNotesRequest._FIELDS, ListNotesResponse)
        _response: ListNotesResponse = self._call(_method, {"page_size": page_size, "page_token": page_token}, key, timeout)
        return _response

    def pay(
        self,
        *,
        amount: int | None = None,
        card: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> PayResponse:
        """Begins a payment."""
        _method = ("Pay", "POST", "/v1/payments", True, False, PayRequest._FIELDS, PayResponse)
        _response: PayResponse = self._call(_method, {"amount": amount, "card": card}, key, timeout)
        return _response

    def get_payment(
        self,
        *,
        id: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Payment:
        """Returns a payment."""
        _method = ("GetPayment", "GET", "/v1/payments/{id}", False, True, GetPaymentRequest._FIELDS, Payment)
        _response: Payment = self._call(_method, {"id": id}, key, timeout)
        return _response

    def check_card(
        self,
        *,
        card: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CardCheckRun:
        """Lets the provider check a card."""
        _method = ("CheckCard", "POST", "/v1/card-checks", True, False, CheckCardRequest._FIELDS, CardCheckRun)
        _response: CardCheckRun = self._call(_method, {"card": card}, key, timeout)
        return _response

    def get_card_check(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CardCheckRun:
        """Returns a run of CheckCard."""
        _method = ("GetCardCheck", "GET", "/v1/card-checks/{run}", False, True, GetCardCheckRequest._FIELDS, CardCheckRun)
        _response: CardCheckRun = self._call(_method, {"run": run}, key, timeout)
        return _response

    def count(
        self,
        *,
        name: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Counter:
        """Adds 1 to a counter."""
        _method = ("Count", "POST", "/v1/counters/{name}:count", True, False, CountRequest._FIELDS, Counter)
        _response: Counter = self._call(_method, {"name": name}, key, timeout)
        return _response

    def get_counter(
        self,
        *,
        name: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Counter:
        """Returns a counter."""
        _method = ("GetCounter", "GET", "/v1/counters/{name}", False, True, GetCounterRequest._FIELDS, Counter)
        _response: Counter = self._call(_method, {"name": name}, key, timeout)
        return _response

    def tally(
        self,
        *,
        account: str | None = None,
        by_calls: bool | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CounterRun:
        """Counts an account three times, and then the counter `done`."""
        _method = ("Tally", "POST", "/v1/tallies", True, False, TallyRequest._FIELDS, CounterRun)
        _response: CounterRun = self._call(_method, {"account": account, "by_calls": by_calls}, key, timeout)
        return _response

    def get_tally(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CounterRun:
        """Returns a run of Tally."""
        _method = ("GetTally", "GET", "/v1/tallies/{run}", False, True, GetTallyRequest._FIELDS, CounterRun)
        _response: CounterRun = self._call(_method, {"run": run}, key, timeout)
        return _response

    def payout(
        self,
        *,
        account: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CounterRun:
        """Holds a payout until its approval, for at most two days."""
        _method = ("Payout", "POST", "/v1/payouts", True, False, PayoutRequest._FIELDS, CounterRun)
        _response: CounterRun = self._call(_method, {"account": account}, key, timeout)
        return _response

    def get_payout(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CounterRun:
        """Returns a run of Payout."""
        _method = ("GetPayout", "GET", "/v1/payouts/{run}", False, True, GetPayoutRequest._FIELDS, CounterRun)
        _response: CounterRun = self._call(_method, {"run": run}, key, timeout)
        return _response

    def approve_payout(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ApprovePayoutResponse:
        """Lets a payout continue."""
        _method = ("ApprovePayout", "POST", "/v1/payouts/{run}:approve", True, False, ApprovePayoutRequest._FIELDS, ApprovePayoutResponse)
        _response: ApprovePayoutResponse = self._call(_method, {"run": run}, key, timeout)
        return _response

    def set_freeze(
        self,
        *,
        account: str | None = None,
        is_frozen: bool | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Freeze:
        """Freezes or thaws an account. A frozen account can neither hold nor release a payout."""
        _method = ("SetFreeze", "POST", "/v1/freezes", True, False, SetFreezeRequest._FIELDS, Freeze)
        _response: Freeze = self._call(_method, {"account": account, "is_frozen": is_frozen}, key, timeout)
        return _response

    def remind(
        self,
        *,
        after: timedelta | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CounterRun:
        """Sleeps, and then counts the counter `reminded`."""
        _method = ("Remind", "POST", "/v1/reminders", True, False, RemindRequest._FIELDS, CounterRun)
        _response: CounterRun = self._call(_method, {"after": after}, key, timeout)
        return _response

    def get_dispute(
        self,
        *,
        id: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Dispute:
        """Returns a dispute."""
        _method = ("GetDispute", "GET", "/v1/disputes/{id}", False, True, GetDisputeRequest._FIELDS, Dispute)
        _response: Dispute = self._call(_method, {"id": id}, key, timeout)
        return _response

    def annotate_dispute(
        self,
        *,
        id: str | None = None,
        metadata: _Struct | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Dispute:
        """Replaces the metadata of a dispute."""
        _method = ("AnnotateDispute", "POST", "/v1/disputes/{id}:annotate", True, False, AnnotateDisputeRequest._FIELDS, Dispute)
        _response: Dispute = self._call(_method, {"id": id, "metadata": metadata}, key, timeout)
        return _response

    def release_holds(
        self,
        *,
        card: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ReleaseRun:
        """Releases the amounts that the provider holds on a card."""
        _method = ("ReleaseHolds", "POST", "/v1/releases", True, False, ReleaseHoldsRequest._FIELDS, ReleaseRun)
        _response: ReleaseRun = self._call(_method, {"card": card}, key, timeout)
        return _response

    def get_release(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ReleaseRun:
        """Returns a run of ReleaseHolds."""
        _method = ("GetRelease", "GET", "/v1/releases/{run}", False, True, GetReleaseRequest._FIELDS, ReleaseRun)
        _response: ReleaseRun = self._call(_method, {"run": run}, key, timeout)
        return _response

    def _call(self, method: tuple[Any, ...], values: dict[str, Any], key: str | None, timeout: float | None) -> Any:
        name, _, _, _, is_read, fields, response_type = method
        request = _encode(fields, values)
        key = uuid.uuid4().hex if key in (None, "") else _header("key", key)
        if not 0 < len(key) <= _KEY_CHARS_MAX:
            raise ValueError(f"key: expected 1 to {_KEY_CHARS_MAX} characters")
        for variable in re.findall(r"\{(\w+)\}", method[2]):
            if request.get(variable, "") == "":
                raise ValueError(f"{fields[variable][0]}: the path of {name} needs a value")
        timeout = self._timeout if timeout is None else timeout
        end = time.monotonic() + timeout
        if is_read:
            return self._call_alone(method, request, key, timeout, end)
        with self._changed:
            self._writes += 1
            overlaps = self._writes > 1 and self._has_streams
        try:
            if overlaps:
                line = json.dumps({"method": name, "request": request, "idempotencyKey": key})
                answer = self._call_in_batch(_Waiting(line), end)
                if "response" in answer:
                    self._position = answer["position"]
                    return response_type.decode(answer["response"])
                if "refusal" in answer.get("error", {}):
                    raise Refused(answer["error"])
            # The key makes it safe to repeat a call that a batch did not complete.
            return self._call_alone(method, request, key, timeout, end)
        finally:
            with self._changed:
                self._writes -= 1

    def _call_in_batch(self, own: _Waiting, end: float) -> dict[str, Any]:
        """Returns the line of the response, or {}. One waiting thread sends the calls of all."""
        with self._changed:
            if len(own.line) > _BATCH_LINE_CHARS_MAX or len(self._waiting) >= _BATCH_CALLS_MAX:
                return {}
            self._waiting.append(own)
            self._changed.wait_for(lambda: own.answer is not None or not self._is_sending, end - time.monotonic())
            if own.answer is not None:
                return own.answer
            if self._is_sending:
                self._waiting = [call for call in self._waiting if call is not own]
                return {}
            calls, self._waiting, self._is_sending = self._waiting, [], True
        answers = []
        try:
            answers = self._send_batch(calls, min(end - time.monotonic(), _ATTEMPT_MAX))
        finally:
            with self._changed:
                for index, call in enumerate(calls):
                    call.answer = answers[index] if index < len(answers) else {}
                self._is_sending = False
                self._changed.notify_all()
        return own.answer or {}

    def _send_batch(self, calls: list[_Waiting], left: float) -> list[dict[str, Any]]:
        headers = {**self._headers(left), "Content-Type": "application/x-ndjson"}
        body = "\n".join(call.line for call in calls)
        try:
            response, text = self._send("POST", "/onebox/v1/calls", body, headers, left + 0.5)
            # A proxy, or a port of several services, may not have the route.
            self._has_streams = response.status != 404
            return [json.loads(line) for line in text.splitlines() if response.status == 200]
        except (OSError, ValueError, http.client.HTTPException):
            return []

    def _headers(self, left: float) -> dict[str, str]:
        headers = {"Onebox-Timeout": f"{max(int(min(left, _ATTEMPT_MAX) * 1000), 1)}ms"}
        if self._token:
            headers["Authorization"] = f"Bearer {self._token}"
        if self._tenant:
            headers["Onebox-Tenant"] = self._tenant
        return headers

    def _call_alone(self, method: tuple[Any, ...], request: dict[str, Any], key: str, timeout: float, end: float) -> Any:
        _, verb, path, has_body, is_read, _, response_type = method
        path = re.sub(r"\{(\w+)\}", lambda m: urllib.parse.quote(str(_parameter(request.pop(m[1]))), safe=""), path)
        body = None
        if has_body:
            body = json.dumps(request)
        elif request:
            path += "?" + urllib.parse.urlencode({k: _parameter(v) for k, v in request.items()}, doseq=True)
        attempt, problem = 0, ""
        while (left := end - time.monotonic()) > 0:
            headers = self._headers(left)
            if has_body:
                headers["Content-Type"] = "application/json"
            if not is_read:
                headers["Idempotency-Key"] = key
            elif self._reads == "any":
                headers["Onebox-Read"] = "stale"
            elif self._reads == "own" and self._position:
                headers["Onebox-Read"] = f"at-least {self._position}"
            wait = min(_BACKOFF * 2**attempt, _BACKOFF_MAX) * random.uniform(0.5, 1.5)
            attempt += 1
            try:
                response, text = self._send(verb, path, body, headers, min(left, _ATTEMPT_MAX) + 0.5)
            except (OSError, http.client.HTTPException) as error:
                problem = str(error) or type(error).__name__
            else:
                if response.status == 200:
                    self._position = response.headers.get("Onebox-Position") or self._position
                    return response_type.decode(json.loads(text))
                try:
                    answer = json.loads(text)
                except ValueError:
                    answer = None
                if not isinstance(answer, dict):
                    answer = {"detail": f"HTTP status {response.status}"}
                problem = answer.get("detail", "")
                if response.status == 400 and headers.get("Onebox-Read", "").startswith("at-least"):
                    # After a restore of the service, positions from before it can be invalid.
                    self._position = None
                    continue
                retry_after = response.headers.get("Retry-After")
                if response.status == 429 and retry_after:
                    # A proxy may send a date.
                    wait = float(retry_after) if retry_after.isdigit() else wait
                elif response.status <= 501:
                    raise Refused(answer)
            self._node += 1
            time.sleep(max(min(wait, end - time.monotonic()), 0))
        raise Unavailable(f"no node answered within {timeout} s: {problem}", key)

    def _send(self, verb: str, path: str, body: str | None, headers: dict[str, str], timeout: float) -> tuple[Any, bytes]:
        url = self._urls[self._node % len(self._urls)]
        connections = self._local.__dict__.setdefault("connections", {})
        connection = connections.pop(url, None)
        if connection is None:
            kind = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
            connection = kind(url.netloc, timeout=timeout)
        elif connection.sock:
            connection.sock.settimeout(timeout)
        try:
            connection.request(verb, url.path.rstrip("/") + path, body, headers)
            response = connection.getresponse()
            text = response.read()
        except BaseException:
            connection.close()
            raise
        connections[url] = connection
        return response, text


_Client = PaymentsClient
