"""The client of SERVICE_NAME, generated from its schema. Do not edit: run the command again.

    from MODULE_NAME import SERVICE_CLASSClient
    client = SERVICE_CLASSClient("http://127.0.0.1:8080")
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

MESSAGE_CLASSES

_REFUSALS: dict[str, Any] = REFUSAL_TABLE


class SERVICE_CLASSClient:
    """SERVICE_ABOUT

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

METHOD_FUNCTIONS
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
