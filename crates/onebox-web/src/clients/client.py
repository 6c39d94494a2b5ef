"""The client of SERVICE_NAME, generated from its schema. Do not edit: run the command again.

    from MODULE_NAME import SERVICE_CLASSClient
    client = SERVICE_CLASSClient("http://127.0.0.1:8080")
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
from decimal import Decimal as _Decimal
from typing import Any
from typing import Literal as _Literal

_BACKOFF = 0.025
_BACKOFF_MAX = 1.0
_ATTEMPT_MAX = 10.0
# The rates are those of Finagle's RetryBudget.
_RETRY_TOKENS_MAX = 100.0
_RETRY_TOKENS_PER_SECOND = 10
_RETRY_TOKENS_PER_ANSWER = 0.2
# Overlapping writes travel in batches. A larger call is a plain request.
_BATCH_CALLS_MAX = 1000
_BATCH_LINE_CHARS_MAX = 4096
_KEY_CHARS_MAX = 128
# Common proxies refuse a longer URL.
_URL_CHARS_MAX = 8000
# With the name of a method, the path for a request that its routes cannot carry.
_DIRECT_PATH = "DIRECT_PREFIX"


class Refused(Exception):
    """The service refused the request, or the request is invalid. It had no effect."""

    def __init__(self, problem: dict[str, Any]):
        super().__init__(problem.get("detail", ""))
        #: The gRPC code, for example "NOT_FOUND".
        self.code: str = problem.get("code", "UNKNOWN")
        #: Details some errors of onebox, for example "LOGIN_ENDED". Otherwise None.
        self.reason: str | None = problem.get("reason")
        #: The invalid field, or None.
        self.field: str | None = problem.get("field")
        refusal = problem.get("refusal")
        #: The typed error: an instance of one of the refusal classes below, or None.
        self.refusal = _REFUSALS[refusal.get("@type") or refusal["type"]].decode(refusal) if refusal else None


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


# ---- retries ----


class _RetryBudget:
    """A token bucket for the retries that a client sends to overloaded nodes."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._tokens = _RETRY_TOKENS_MAX
        self._filled_at = time.monotonic()

    def deposit(self, tokens: float) -> None:
        with self._lock:
            self._tokens += tokens

    def try_withdraw(self) -> bool:
        with self._lock:
            now = time.monotonic()
            tokens = min(self._tokens + (now - self._filled_at) * _RETRY_TOKENS_PER_SECOND, _RETRY_TOKENS_MAX)
            self._filled_at = now
            self._tokens = tokens - 1 if tokens >= 1 else tokens
            return tokens >= 1


@dataclass
class _Attempts:
    """Decides when a call is sent again, and records whether an attempt may have taken effect."""

    budget: _RetryBudget
    key: str
    end: float
    is_read: bool
    #: The reason why there is no response yet.
    problem: str = "no response"
    _may_have_effect: bool = False
    _is_shed: bool = False
    _backoff: float = _BACKOFF
    _wait: float = 0

    def record_answer(self) -> None:
        # An answered retry returns its token, so that a burst drains as fast as the node permits.
        self.budget.deposit(_RETRY_TOKENS_PER_ANSWER + self._is_shed)
        self._is_shed, self._wait = False, 0

    def _record_overload(self, problem: str, retry_after: str) -> None:
        if self._may_have_effect and not self.is_read:
            problem += "; an earlier attempt may have taken effect"
        self.problem, self._is_shed = problem, True
        # A proxy may send a date.
        self._wait = (int(retry_after) if retry_after.isdecimal() else 1) + random.random()

    def record_failure(self, problem: str, *, may_have_effect: bool) -> None:
        self.problem, self._is_shed = problem, False
        self._may_have_effect |= may_have_effect
        self._wait = self._backoff * random.uniform(0.5, 1.5)
        self._backoff = min(self._backoff * 2, _BACKOFF_MAX)

    def record_batch_error(self, line: dict[str, Any]) -> None:
        error = line.get("error") or line.get("end") or {}
        code, detail = error.get("code", "UNKNOWN"), error.get("detail", "")
        reason = error.get("reason")
        # Nodes up to format 4 name no reason.
        is_load = reason in ("OVERLOADED", "RATE_EXCEEDED", "BACKLOG_FULL") if reason else "retry" in detail
        if error.get("retryAfter") or (code == "RESOURCE_EXHAUSTED" and is_load):
            self._record_overload(detail, error.get("retryAfter", ""))
        self._may_have_effect |= code in ("UNKNOWN", "DEADLINE_EXCEEDED", "DATA_LOSS")

    def record_error(self, status: int, headers: Any, problem: dict[str, Any]) -> None:
        """Raises the error of the call, unless a retry can succeed."""
        detail = problem.get("detail", "")
        if status == 429 and "Retry-After" in headers:
            return self._record_overload(detail, headers["Retry-After"])
        # A node without a free connection sends 503 without a body.
        if status == 503 and "Retry-After" in headers and headers.get("Content-Length") == "0":
            self._may_have_effect = True
            return self._record_overload(detail, headers["Retry-After"])
        if status > 501 or status == 408:
            return self.record_failure(detail, may_have_effect=problem.get("code") != "UNAVAILABLE")
        self.record_answer()
        # A node or a proxy can apply a limit before the key is looked up.
        is_limited = status == 429 and not problem.get("refusal") and "Onebox-Repeated" not in headers
        if is_limited and self._may_have_effect and not self.is_read:
            raise Unavailable(f"the call may have taken effect, and its retry was rejected: {detail}", self.key)
        raise Refused(problem)

    def pauses(self) -> _abc.Iterator[float]:
        """Yields the seconds to sleep until the next attempt, or until the call's time ends."""
        due = time.monotonic() + self._wait
        while (now := time.monotonic()) < self.end:
            if now < due:
                yield min(due, self.end) - now
            elif self._is_shed and not self.budget.try_withdraw():
                due = now + random.uniform(0, _BACKOFF_MAX)
            else:
                return


def _batch_answers(status: int, headers: Any, body: bytes, count: int) -> list[dict[str, Any]]:
    """Returns the lines of a response. An early end or a rejection applies to all further calls."""
    lines = [json.loads(line) for line in body.splitlines() if status == 200]
    if 400 <= status < 500:
        retry_after = status == 429 and headers.get("Retry-After")
        lines = [{"end": {"code": "UNAVAILABLE", "detail": f"HTTP status {status}", "retryAfter": retry_after}}]
    return lines + [line for line in lines[-1:] if "end" in line] * (count - len(lines))


# ---- conversion of values to JSON and back ----


class _Codec:
    """Converts the values of a type. It rejects other values, which the service would misread."""

    def __init__(
        self,
        types: Any,
        expected: str,
        encode: _abc.Callable[[Any], Any] = lambda v: v,
        decode: _abc.Callable[[Any], Any] = lambda v: v,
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


def _parse_decimal(message: dict[str, str]) -> _Decimal:
    try:
        return _Decimal(message.get("value") or 0)
    except ArithmeticError:
        # One malformed stored value must not hide a whole response.
        return _Decimal("NaN")


_TEXT = _Codec(str, "a str")
_BOOL = _Codec((bool, int), "a bool", lambda v: v if v not in (0, 1) else bool(v))
_ENUM = _Codec((str, int), "the name of a value")
_INT = _Codec((numbers.Number, str), "an int", lambda v: int(_format_integer(v)))
_LONG = _Codec((numbers.Number, str), "an int", _format_integer, int)
_FLOAT = _Codec((numbers.Number, str), "a float", _format_float, float)
_DECIMAL = _Codec((_Decimal, int, str), "a Decimal", lambda v: {"value": str(v)}, _parse_decimal)
_BYTES = _Codec((bytes, bytearray, memoryview), "bytes", lambda v: base64.b64encode(v).decode(), base64.b64decode)
_Struct = dict[str, Any]
_STRUCT = _Codec(_abc.Mapping, "a dict", dict)
_VALUE = _Codec(object, "a JSON value")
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


# ---- routes ----


def _parameter(value: Any) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def _path_text(variable: dict[str, Any], value: Any) -> str:
    """Returns the encoded value that a request has for a variable, or "" if it does not fit."""
    for name in variable["field"]:
        value = (value or {}).get(name, "")
    parts = variable["pattern"].split("/")
    segments = [_parameter(value)] if parts == ["*"] else _parameter(value).split("/")
    wanted = [it for part in parts for it in (["*"] * (len(segments) - len(parts) + 1) if part == "**" else [part])]
    if len(wanted) != len(segments) or not all(it and wanted[at] in (it, "*") for at, it in enumerate(segments)):
        return ""
    # Libraries and proxies would resolve dots as a relative path.
    return "/".join(urllib.parse.quote(it, safe="") if it.strip(".") else "%2E" * len(it) for it in segments)


def _choose_route(method: tuple[Any, ...], request: dict[str, Any]) -> Any:
    """Returns the first route for whose path the request has values."""
    name, routes, _, fields, _ = method
    problems = []
    for route in routes:
        unfit = [it for it in route["path"] if isinstance(it, dict) and not _path_text(it, request)]
        if not unfit:
            return route
        first, *inner = unfit[0]["field"]
        form = "" if unfit[0]["pattern"] == "*" else " like " + unfit[0]["pattern"]
        problems.append(".".join([fields[first][0], *inner]) + f": the path of {name} needs a value{form}")
    raise ValueError(", or ".join(problems))


def _target(method: tuple[Any, ...], request: dict[str, Any]) -> tuple[str, str, str | None]:
    """Returns the HTTP method, the path with its query string, and the body."""
    route = _choose_route(method, request)
    body = route.get("body")
    elsewhere = [body, *(".".join(it["field"]) for it in route["path"] if isinstance(it, dict))]
    query: list[tuple[str, str]] = []

    def add(name: str, value: Any) -> bool:
        """Returns false if a URL has no form for the value."""
        if name in elsewhere:
            return True
        if name in route.get("untyped", ()):
            return False
        if isinstance(value, dict):
            return bool(value) and all(add(f"{name}.{key}", it) for key, it in value.items())
        items = value if isinstance(value, list) else [value]
        query.extend((name, _parameter(it)) for it in items)
        return (name in request or name in route.get("nested", ())) and not any(isinstance(it, dict) for it in items)

    fits = body == "*" or all(add(name, value) for name, value in request.items())
    path = "".join(it if isinstance(it, str) else _path_text(it, request) for it in route["path"])
    path += "?" + urllib.parse.urlencode(query) if query else ""
    # A route with "response" returns only that field.
    if not fits or len(path) > _URL_CHARS_MAX or "response" in route:
        return "POST", _DIRECT_PATH + method[0], json.dumps(request)
    rest = {name: value for name, value in request.items() if name not in elsewhere}
    return route["verb"], path, body and json.dumps(rest if body == "*" else request.get(body))


# A child process must not use the connections and locks of its parent.
_CLIENTS: weakref.WeakSet[Any] = weakref.WeakSet()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: [client._forget_connections() for client in _CLIENTS])


# ---- the messages of the service ----

MESSAGE_CLASSES

_REFUSALS: dict[str, Any] = REFUSAL_TABLE


class SERVICE_CLASSClient:
    """SERVICE_ABOUT

    `urls` are the addresses of the nodes. If one does not answer, the client asks the next one.
    `timeout` is in seconds and includes all retries. `reads` is what a read must see: all earlier
    changes ("latest"), all changes that this client has seen or made ("own", which any node answers),
    or any committed state ("any"). Threads and forked processes can share a client.
    """

    def __init__(
        self,
        urls: str | _abc.Sequence[str] = "http://127.0.0.1:8080",
        *,
        tenant: str | None = None,
        token: str | None = None,
        timeout: float = 30.0,
        reads: _Literal["latest", "own", "any"] = "latest",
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
        self._budget = _RetryBudget()
        # The condition guards the fields after it.
        self._changed = threading.Condition()
        self._writes, self._is_sending, self._has_streams = 0, False, True
        self._waiting: list[_Waiting] = []

METHOD_FUNCTIONS
    def _call(self, method: tuple[Any, ...], values: dict[str, Any], key: str | None, timeout: float | None) -> Any:
        name, _, is_read, fields, response_type = method
        request = _encode(fields, values)
        key = uuid.uuid4().hex if key in (None, "") else _header("key", key)
        if not 0 < len(key) <= _KEY_CHARS_MAX:
            raise ValueError(f"key: expected 1 to {_KEY_CHARS_MAX} characters")
        # A call must fail in a batch as it does alone.
        _choose_route(method, request)
        timeout = self._timeout if timeout is None else timeout
        end = time.monotonic() + timeout
        attempts = _Attempts(self._budget, key, end, is_read)
        if is_read:
            return self._call_alone(method, request, timeout, attempts)
        with self._changed:
            self._writes += 1
            overlaps = self._writes > 1 and self._has_streams
        try:
            line = overlaps and json.dumps({"method": name, "request": request, "idempotencyKey": key})
            if line and len(line) <= _BATCH_LINE_CHARS_MAX:
                answer = self._call_in_batch(_Waiting(line), end)
                if "response" in answer:
                    self._position = answer["position"]
                    attempts.record_answer()
                    return response_type.decode(answer["response"])
                if "refusal" in answer.get("error", {}):
                    raise Refused(answer["error"])
                attempts.record_batch_error(answer)
            # The key makes it safe to repeat a call that a batch did not complete.
            return self._call_alone(method, request, timeout, attempts)
        finally:
            with self._changed:
                self._writes -= 1

    def _call_in_batch(self, own: _Waiting, end: float) -> dict[str, Any]:
        """Returns the line of the response, or {}. One waiting thread sends the calls of all."""
        with self._changed:
            if len(self._waiting) >= _BATCH_CALLS_MAX:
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
            return _batch_answers(response.status, response.headers, text, len(calls))
        except (OSError, ValueError, http.client.HTTPException):
            return []

    def _headers(self, left: float) -> dict[str, str]:
        headers = {"Onebox-Timeout": f"{max(int(min(left, _ATTEMPT_MAX) * 1000), 1)}ms"}
        # With this type, a service that imitates another API responds in the forms of onebox.
        headers["Accept"] = "application/json, application/vnd.onebox+json"
        if self._token:
            headers["Authorization"] = f"Bearer {self._token}"
        if self._tenant:
            headers["Onebox-Tenant"] = self._tenant
        return headers

    def _call_alone(self, method: tuple[Any, ...], request: dict[str, Any], timeout: float, attempts: _Attempts) -> Any:
        _, _, is_read, _, response_type = method
        verb, path, body = _target(method, request)
        while True:
            for seconds in attempts.pauses():
                time.sleep(seconds)
            if (left := attempts.end - time.monotonic()) <= 0:
                raise Unavailable(f"no node answered within {timeout} s: {attempts.problem}", attempts.key)
            headers = self._headers(left)
            if body is not None:
                headers["Content-Type"] = "application/json"
            if not is_read:
                headers["Idempotency-Key"] = attempts.key
            elif self._reads == "any":
                headers["Onebox-Read"] = "stale"
            elif self._reads == "own" and self._position:
                headers["Onebox-Read"] = f"at-least {self._position}"
            try:
                response, text = self._send(verb, path, body, headers, min(left, _ATTEMPT_MAX) + 0.5)
            except (OSError, http.client.HTTPException) as error:
                is_sent = not isinstance(error, ConnectionRefusedError)
                attempts.record_failure(str(error) or type(error).__name__, may_have_effect=is_sent)
            else:
                if response.status == 200:
                    self._position = response.headers.get("Onebox-Position") or self._position
                    attempts.record_answer()
                    return response_type.decode(json.loads(text))
                try:
                    answer = json.loads(text)
                except ValueError:
                    answer = None
                if not isinstance(answer, dict):
                    answer = {"detail": f"HTTP status {response.status}"}
                if response.status == 400 and headers.get("Onebox-Read", "").startswith("at-least"):
                    # After a restore of the service, positions from before it can be invalid.
                    self._position = None
                    continue
                attempts.record_error(response.status, response.headers, answer)
            self._node += 1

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
