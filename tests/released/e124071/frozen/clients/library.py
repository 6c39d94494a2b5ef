"""The client of library.v1.Library, generated from its schema. Do not edit: run the command again.

    from library import LibraryClient
    client = LibraryClient("http://127.0.0.1:8080")
"""

from __future__ import annotations

import base64
import http.client
import json
import random
import re
import threading
import time
import urllib.parse
import uuid
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Any, Callable, Literal, Sequence

_BACKOFF = 0.025
_BACKOFF_MAX = 1.0
_ATTEMPT_MAX = 10.0
# Overlapping writes travel in batches. A larger call is a plain request.
_BATCH_CALLS_MAX = 1000
_BATCH_LINE_CHARS_MAX = 4096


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
    def __init__(self, encode: Callable[[Any], Any] = lambda v: v, decode: Callable[[Any], Any] = lambda v: v):
        self.encode, self.decode = encode, decode


def _parse_time(text: str) -> datetime:
    # datetime has microseconds. Python before 3.11 does not parse the letter Z.
    return datetime.fromisoformat(re.sub(r"(\.\d{1,6})\d*", lambda m: m[1].ljust(7, "0"), text).replace("Z", "+00:00"))


def _format_time(time: datetime) -> str:
    return (time if time.tzinfo else time.replace(tzinfo=timezone.utc)).isoformat()


_SAME = _Codec()
_LONG = _Codec(str, int)
_BYTES = _Codec(lambda v: base64.b64encode(v).decode(), base64.b64decode)
_TIME = _Codec(_format_time, _parse_time)
_SPAN = _Codec(lambda v: f"{v.total_seconds():.6f}s", lambda v: timedelta(seconds=float(v[:-1])))


def _list_of(item: _Codec) -> _Codec:
    return _Codec(lambda v: [item.encode(i) for i in v], lambda v: [item.decode(i) for i in v])


def _map_of(item: _Codec) -> _Codec:
    return _Codec(
        lambda v: {k: item.encode(i) for k, i in v.items()}, lambda v: {k: item.decode(i) for k, i in v.items()}
    )


def _message(name: str) -> _Codec:
    return _Codec(lambda v: v.encode(), lambda v: globals()[name].decode(v))


class _Message:
    _FIELDS: dict[str, tuple[str, _Codec]] = {}

    def encode(self) -> dict[str, Any]:
        return _encode(self._FIELDS, vars(self))

    @classmethod
    def decode(cls, value: dict[str, Any]) -> Any:
        known = ((name, value[name]) for name in cls._FIELDS if name in value)
        return cls(**{cls._FIELDS[name][0]: cls._FIELDS[name][1].decode(v) for name, v in known})


def _encode(fields: dict[str, tuple[str, _Codec]], values: dict[str, Any]) -> dict[str, Any]:
    return {
        name: codec.encode(values[attribute])
        for name, (attribute, codec) in fields.items()
        if values.get(attribute) is not None
    }


# ---- the messages of the service ----

Genre = Literal["GENRE_UNSPECIFIED", "GENRE_NOVEL", "GENRE_SCIENCE"]


@dataclass
class AddBookRequest(_Message):
    """AddBookRequest"""

    isbn: str = ""
    title: str = ""
    author: str = ""
    pages: int = 0
    tags: list[str] = field(default_factory=list)
    genre: Genre = "GENRE_UNSPECIFIED"
    details: Details | None = None

    _FIELDS = {"isbn": ("isbn", _SAME), "title": ("title", _SAME), "author": ("author", _SAME), "pages": ("pages", _SAME), "tags": ("tags", _list_of(_SAME)), "genre": ("genre", _SAME), "details": ("details", _message("Details"))}


@dataclass
class AddBookResponse(_Message):
    """AddBookResponse"""

    book: int = 0

    _FIELDS = {"book": ("book", _LONG)}


@dataclass
class AlreadyLent(_Message):
    """AlreadyLent"""

    member: str = ""

    _FIELDS = {"member": ("member", _SAME)}


@dataclass
class AuditRequest(_Message):
    """AuditRequest"""

    every: timedelta | None = None

    _FIELDS = {"every": ("every", _SPAN)}


@dataclass
class AuditResponse(_Message):
    """AuditResponse"""


    _FIELDS = {}


@dataclass
class Book(_Message):
    """Book"""

    id: int = 0
    isbn: str = ""
    title: str = ""
    author: str = ""
    genre: Genre = "GENRE_UNSPECIFIED"
    details: Details | None = None
    pages: int = 0

    _FIELDS = {"id": ("id", _LONG), "isbn": ("isbn", _SAME), "title": ("title", _SAME), "author": ("author", _SAME), "genre": ("genre", _SAME), "details": ("details", _message("Details")), "pages": ("pages", _SAME)}


@dataclass
class Card(_Message):
    """Card"""

    salt: bytes = b""
    signature: bytes = b""

    _FIELDS = {"salt": ("salt", _BYTES), "signature": ("signature", _BYTES)}


@dataclass
class CodeAborted(_Message):
    """CodeAborted"""


    _FIELDS = {}


@dataclass
class CodeDataLoss(_Message):
    """CodeDataLoss"""


    _FIELDS = {}


@dataclass
class CodeDeadlineExceeded(_Message):
    """CodeDeadlineExceeded"""


    _FIELDS = {}


@dataclass
class CodeInternal(_Message):
    """CodeInternal"""


    _FIELDS = {}


@dataclass
class CodeInvalidArgument(_Message):
    """CodeInvalidArgument"""


    _FIELDS = {}


@dataclass
class CodeOutOfRange(_Message):
    """CodeOutOfRange"""


    _FIELDS = {}


@dataclass
class CodePermissionDenied(_Message):
    """CodePermissionDenied"""


    _FIELDS = {}


@dataclass
class CodeResourceExhausted(_Message):
    """CodeResourceExhausted"""


    _FIELDS = {}


@dataclass
class CodeUnauthenticated(_Message):
    """CodeUnauthenticated"""


    _FIELDS = {}


@dataclass
class CodeUnavailable(_Message):
    """CodeUnavailable"""


    _FIELDS = {}


@dataclass
class CodeUnimplemented(_Message):
    """CodeUnimplemented"""


    _FIELDS = {}


@dataclass
class CodeUnknown(_Message):
    """No feature uses these refusals, which have the remaining codes."""


    _FIELDS = {}


@dataclass
class Details(_Message):
    """Has a field of each remaining kind."""

    size: DetailsSize | None = None
    ratings: dict[str, int] = field(default_factory=dict)
    cover: bytes = b""
    is_signed: bool | None = None
    shelf_mark: int = 0
    donor: str | None = None
    price_cents: int | None = None

    _FIELDS = {"size": ("size", _message("DetailsSize")), "ratings": ("ratings", _map_of(_LONG)), "cover": ("cover", _BYTES), "isSigned": ("is_signed", _SAME), "shelfMark": ("shelf_mark", _LONG), "donor": ("donor", _SAME), "priceCents": ("price_cents", _SAME)}


@dataclass
class DetailsSize(_Message):
    """DetailsSize"""

    width: float = 0
    height: float = 0

    _FIELDS = {"width": ("width", _SAME), "height": ("height", _SAME)}


@dataclass
class DonateRequest(_Message):
    """DonateRequest"""

    tenant: str = ""
    book: AddBookRequest | None = None

    _FIELDS = {"tenant": ("tenant", _SAME), "book": ("book", _message("AddBookRequest"))}


@dataclass
class DonateResponse(_Message):
    """DonateResponse"""


    _FIELDS = {}


@dataclass
class EngraveRequest(_Message):
    """EngraveRequest"""

    motto: str = ""

    _FIELDS = {"motto": ("motto", _SAME)}


@dataclass
class EngraveResponse(_Message):
    """EngraveResponse"""


    _FIELDS = {}


@dataclass
class EnrollRequest(_Message):
    """EnrollRequest"""

    member: str = ""
    pin: str = ""
    prepared: Card | None = None

    _FIELDS = {"member": ("member", _SAME), "pin": ("pin", _SAME), "prepared": ("prepared", _message("Card"))}


@dataclass
class EnrollResponse(_Message):
    """EnrollResponse"""

    is_new: bool = False
    signature: bytes = b""

    _FIELDS = {"isNew": ("is_new", _SAME), "signature": ("signature", _BYTES)}


@dataclass
class FineRequest(_Message):
    """FineRequest"""

    book: int = 0

    _FIELDS = {"book": ("book", _LONG)}


@dataclass
class FineResponse(_Message):
    """FineResponse"""


    _FIELDS = {}


@dataclass
class GetSummaryRequest(_Message):
    """GetSummaryRequest"""


    _FIELDS = {}


@dataclass
class GetSummaryResponse(_Message):
    """GetSummaryResponse"""

    counters: dict[str, int] = field(default_factory=dict)
    visits: int = 0
    motto: str = ""

    _FIELDS = {"counters": ("counters", _map_of(_LONG)), "visits": ("visits", _LONG), "motto": ("motto", _SAME)}


@dataclass
class GiveBackRequest(_Message):
    """GiveBackRequest"""

    book: int = 0

    _FIELDS = {"book": ("book", _LONG)}


@dataclass
class GiveBackResponse(_Message):
    """GiveBackResponse"""


    _FIELDS = {}


@dataclass
class IsbnTaken(_Message):
    """IsbnTaken"""

    isbn: str = ""

    _FIELDS = {"isbn": ("isbn", _SAME)}


@dataclass
class LendRequest(_Message):
    """LendRequest"""

    book: int = 0
    member: str = ""

    _FIELDS = {"book": ("book", _LONG), "member": ("member", _SAME)}


@dataclass
class LendResponse(_Message):
    """LendResponse"""

    due: datetime | None = None

    _FIELDS = {"due": ("due", _TIME)}


@dataclass
class ListBooksRequest(_Message):
    """ListBooksRequest"""

    author: str = ""

    _FIELDS = {"author": ("author", _SAME)}


@dataclass
class ListBooksResponse(_Message):
    """ListBooksResponse"""

    books: list[Book] = field(default_factory=list)

    _FIELDS = {"books": ("books", _list_of(_message("Book")))}


@dataclass
class ListLoansRequest(_Message):
    """ListLoansRequest"""


    _FIELDS = {}


@dataclass
class ListLoansResponse(_Message):
    """ListLoansResponse"""

    loans: list[Loan] = field(default_factory=list)

    _FIELDS = {"loans": ("loans", _list_of(_message("Loan")))}


@dataclass
class Loan(_Message):
    """Loan"""

    book: int = 0
    member: str = ""
    due: datetime | None = None

    _FIELDS = {"book": ("book", _LONG), "member": ("member", _SAME), "due": ("due", _TIME)}


@dataclass
class NoteFineRequest(_Message):
    """NoteFineRequest"""

    book: int = 0
    response: billingv1ChargeResponse | None = None
    refusal: str = ""
    reason: str = ""

    _FIELDS = {"book": ("book", _LONG), "response": ("response", _message("billingv1ChargeResponse")), "refusal": ("refusal", _SAME), "reason": ("reason", _SAME)}


@dataclass
class NoteFineResponse(_Message):
    """NoteFineResponse"""


    _FIELDS = {}


@dataclass
class NotePaymentResponse(_Message):
    """NotePaymentResponse"""


    _FIELDS = {}


@dataclass
class QuoteRequest(_Message):
    """QuoteRequest"""

    isbn: str = ""

    _FIELDS = {"isbn": ("isbn", _SAME)}


@dataclass
class QuoteResponse(_Message):
    """QuoteResponse"""

    cents: int = 0

    _FIELDS = {"cents": ("cents", _LONG)}


@dataclass
class RenameRequest(_Message):
    """RenameRequest"""

    book: int = 0
    title: str = ""

    _FIELDS = {"book": ("book", _LONG), "title": ("title", _SAME)}


@dataclass
class RenameResponse(_Message):
    """RenameResponse"""


    _FIELDS = {}


@dataclass
class SetRuleRequest(_Message):
    """SetRuleRequest"""

    script: str = ""

    _FIELDS = {"script": ("script", _SAME)}


@dataclass
class SetRuleResponse(_Message):
    """SetRuleResponse"""


    _FIELDS = {}


@dataclass
class UnknownBook(_Message):
    """UnknownBook"""

    book: int = 0

    _FIELDS = {"book": ("book", _LONG)}


@dataclass
class VisitRequest(_Message):
    """VisitRequest"""

    book: int = 0

    _FIELDS = {"book": ("book", _LONG)}


@dataclass
class VisitResponse(_Message):
    """VisitResponse"""

    visits: int = 0

    _FIELDS = {"visits": ("visits", _LONG)}


@dataclass
class billingv1ChargeResponse(_Message):
    """billingv1ChargeResponse"""

    debt: int = 0

    _FIELDS = {"debt": ("debt", _LONG)}


@dataclass
class billingv1Paid(_Message):
    """billingv1Paid"""

    member: str = ""
    cents: int = 0

    _FIELDS = {"member": ("member", _SAME), "cents": ("cents", _LONG)}

_REFUSALS: dict[str, Any] = {
    "library.v1.UnknownBook": UnknownBook,
    "library.v1.IsbnTaken": IsbnTaken,
    "library.v1.AlreadyLent": AlreadyLent,
    "library.v1.CodeUnknown": CodeUnknown,
    "library.v1.CodeInvalidArgument": CodeInvalidArgument,
    "library.v1.CodeDeadlineExceeded": CodeDeadlineExceeded,
    "library.v1.CodePermissionDenied": CodePermissionDenied,
    "library.v1.CodeResourceExhausted": CodeResourceExhausted,
    "library.v1.CodeAborted": CodeAborted,
    "library.v1.CodeOutOfRange": CodeOutOfRange,
    "library.v1.CodeUnimplemented": CodeUnimplemented,
    "library.v1.CodeInternal": CodeInternal,
    "library.v1.CodeUnavailable": CodeUnavailable,
    "library.v1.CodeDataLoss": CodeDataLoss,
    "library.v1.CodeUnauthenticated": CodeUnauthenticated,
}


class LibraryClient:
    """Library

    `urls` are the addresses of the nodes. If one does not answer, the client asks the next one.
    `timeout` is in seconds and includes all retries. `reads` is what a read must see: all earlier
    changes ("latest"), all changes that this client has seen or made ("own", which any node answers),
    or any committed state ("any"). Several threads can share a client.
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
        self._tenant, self._token = tenant, token
        self._timeout, self._reads = timeout, reads
        self._node, self._position = 0, None
        self._local = threading.local()
        # The condition guards the fields after it.
        self._changed = threading.Condition()
        self._writes, self._is_sending, self._has_streams = 0, False, True
        self._waiting: list[_Waiting] = []

    def add_book(
        self,
        *,
        isbn: str | None = None,
        title: str | None = None,
        author: str | None = None,
        pages: int | None = None,
        tags: list[str] | None = None,
        genre: Genre | None = None,
        details: Details | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> AddBookResponse:
        """Adds a book."""
        method = ("AddBook", "POST", "/v1/books", True, False, AddBookRequest._FIELDS, AddBookResponse)
        return self._call(method, {"isbn": isbn, "title": title, "author": author, "pages": pages, "tags": tags, "genre": genre, "details": details}, key, timeout)

    def rename(
        self,
        *,
        book: int | None = None,
        title: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> RenameResponse:
        """Changes the title of a book."""
        method = ("Rename", "PATCH", "/v1/books/{book}", True, False, RenameRequest._FIELDS, RenameResponse)
        return self._call(method, {"book": book, "title": title}, key, timeout)

    def list_books(
        self,
        *,
        author: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ListBooksResponse:
        """Lists all books, or those of an author."""
        method = ("ListBooks", "GET", "/v1/books", False, True, ListBooksRequest._FIELDS, ListBooksResponse)
        return self._call(method, {"author": author}, key, timeout)

    def donate(
        self,
        *,
        tenant: str | None = None,
        book: AddBookRequest | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> DonateResponse:
        """Sends a book to another tenant."""
        method = ("Donate", "POST", "/v1/donations", True, False, DonateRequest._FIELDS, DonateResponse)
        return self._call(method, {"tenant": tenant, "book": book}, key, timeout)

    def lend(
        self,
        *,
        book: int | None = None,
        member: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> LendResponse:
        """Lends a book, and sets a timer for its fine. A script of the tenant can choose the period."""
        method = ("Lend", "POST", "/v1/books/{book}:lend", True, False, LendRequest._FIELDS, LendResponse)
        return self._call(method, {"book": book, "member": member}, key, timeout)

    def give_back(
        self,
        *,
        book: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GiveBackResponse:
        """Ends a loan, and cancels its timer."""
        method = ("GiveBack", "DELETE", "/v1/loans/{book}", False, False, GiveBackRequest._FIELDS, GiveBackResponse)
        return self._call(method, {"book": book}, key, timeout)

    def list_loans(
        self,
        *,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ListLoansResponse:
        """Lists the loans."""
        method = ("ListLoans", "GET", "/v1/loans", False, True, ListLoansRequest._FIELDS, ListLoansResponse)
        return self._call(method, {}, key, timeout)

    def set_rule(
        self,
        *,
        script: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> SetRuleResponse:
        """Installs the script of the hook `lend`."""
        method = ("SetRule", "PUT", "/v1/rule", True, False, SetRuleRequest._FIELDS, SetRuleResponse)
        return self._call(method, {"script": script}, key, timeout)

    def fine(
        self,
        *,
        book: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> FineResponse:
        """Sends a fine for a loan to the service `billing`."""
        method = ("Fine", "POST", "/v1/loans/{book}:fine", False, False, FineRequest._FIELDS, FineResponse)
        return self._call(method, {"book": book}, key, timeout)

    def audit(
        self,
        *,
        every: timedelta | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> AuditResponse:
        """Counts an audit. With `every`, it schedules further audits instead."""
        method = ("Audit", "POST", "/v1/audits", True, False, AuditRequest._FIELDS, AuditResponse)
        return self._call(method, {"every": every}, key, timeout)

    def get_summary(
        self,
        *,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GetSummaryResponse:
        """Returns all counters, and the contents of the canvas."""
        method = ("GetSummary", "GET", "/v1/summary", False, True, GetSummaryRequest._FIELDS, GetSummaryResponse)
        return self._call(method, {}, key, timeout)

    def enroll(
        self,
        *,
        member: str | None = None,
        pin: str | None = None,
        prepared: Card | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> EnrollResponse:
        """Signs a card for a member. A prepared call."""
        method = ("Enroll", "POST", "/v1/members", True, False, EnrollRequest._FIELDS, EnrollResponse)
        return self._call(method, {"member": member, "pin": pin, "prepared": prepared}, key, timeout)

    def visit(
        self,
        *,
        book: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> VisitResponse:
        """Counts a visit in the canvas. Only a function implements the method."""
        method = ("Visit", "POST", "/v1/visits", True, False, VisitRequest._FIELDS, VisitResponse)
        return self._call(method, {"book": book}, key, timeout)

    def quote(
        self,
        *,
        isbn: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> QuoteResponse:
        """Returns the fee for a book. A function can replace the code in Rust."""
        method = ("Quote", "GET", "/v1/isbns/{isbn}/fee", False, True, QuoteRequest._FIELDS, QuoteResponse)
        return self._call(method, {"isbn": isbn}, key, timeout)

    def engrave(
        self,
        *,
        motto: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> EngraveResponse:
        """Replaces the motto in the canvas."""
        method = ("Engrave", "PUT", "/v1/motto", True, False, EngraveRequest._FIELDS, EngraveResponse)
        return self._call(method, {"motto": motto}, key, timeout)

    def _call(self, method: tuple, values: dict[str, Any], key: str | None, timeout: float | None) -> Any:
        name, _, _, _, is_read, fields, response_type = method
        request = _encode(fields, values)
        key = key or uuid.uuid4().hex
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

    def _call_alone(self, method: tuple, request: dict[str, Any], key: str, timeout: float, end: float) -> Any:
        _, verb, path, has_body, is_read, _, response_type = method
        path = re.sub(r"\{(\w+)\}", lambda m: urllib.parse.quote(str(request.pop(m[1], "")), safe=""), path)
        body = None
        if has_body:
            body = json.dumps(request)
        elif request:
            text = {k: str(v).lower() if isinstance(v, bool) else v for k, v in request.items()}
            path += "?" + urllib.parse.urlencode(text)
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
                    answer = {"detail": f"HTTP status {response.status}"}
                problem = answer.get("detail", "")
                if response.status == 400 and headers.get("Onebox-Read", "").startswith("at-least"):
                    # After a restore of the service, positions from before it can be invalid.
                    self._position = None
                    continue
                retry_after = response.headers.get("Retry-After")
                if response.status == 429 and retry_after:
                    wait = float(retry_after)
                elif response.status <= 501:
                    raise Refused(answer)
            self._node += 1
            time.sleep(max(min(wait, end - time.monotonic()), 0))
        raise Unavailable(f"no node answered within {timeout} s: {problem}", key)

    def _send(self, verb: str, path: str, body: str | None, headers: dict[str, str], timeout: float):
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
