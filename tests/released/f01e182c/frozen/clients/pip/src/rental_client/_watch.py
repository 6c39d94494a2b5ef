"""The decisions of a watch: what to request, what to yield, when to connect again. Performs no I/O."""

import json
import math
import random
import time
import urllib.parse
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Generic, TypeVar

import httpx

from ._calls import Refused, Unavailable, _Client, _encode, _parse_time
from ._event_stream import Block, EventStreamParser
from ._requests import Method, Target, is_temporary, problem_of, retry_after, target_of
from .events import _TYPES

RECONNECT = 0.1
RECONNECT_MAX = 5.0
# A connection that ends earlier does not reset the backoff.
STABLE = 1.0
# A node sends at least one block in 15 seconds.
SILENCE = 40.0
POLL = 1.0

Data = TypeVar("Data")
Data_co = TypeVar("Data_co", covariant=True)
OnConnection = Callable[[bool, str], object]
OnRefused = Callable[[Refused], object]


@dataclass(frozen=True)
class CloudEvent(Generic[Data_co]):
    """An event of a tenant."""

    #: The value for `after` that continues after this event.
    id: str
    type: str
    #: An instance of a class in `events`. A dict if there is no such class, or no JSON form.
    data: Data_co
    #: The tenant.
    subject: str
    #: The number of the event in its tenant.
    sequence: int
    time: datetime
    method: str
    request: str


@dataclass(frozen=True)
class Options:
    timeout: float | None
    silence: float
    on_connection: OnConnection | None
    on_refused: OnRefused | None = None

    def __post_init__(self) -> None:
        if not 0 < self.silence < math.inf:
            raise ValueError("silence: expected a positive number of seconds")
        if self.timeout is not None and not self.timeout > 0:
            raise ValueError("timeout: expected a positive number of seconds")


class Watch(ABC):
    """For each connection, a client calls `request`, then `feed`, `complete` or `fail`, then `pause`."""

    def __init__(self, client: _Client, options: Options) -> None:
        self._client, self._options, self._node = client, options, client._node
        self._timeout = options.timeout or client._timeout
        self._end: float | None = None
        self._failures, self._backoff = 0, RECONNECT
        self._is_connected: bool | None = None
        self._forget_connection()

    def _forget_connection(self) -> None:
        self._parser, self._connected_at, self._wait_min = EventStreamParser(), math.inf, 0.0
        # This is empty after a complete response.
        self._cause = "the node has ended the stream"
        # The reason why the node cannot run the query for now.
        self._obstacle: str | None = None

    @abstractmethod
    def _target(self) -> Target: ...

    @abstractmethod
    def _results(self, block: Block) -> Iterator[Any]: ...

    def left(self) -> float:
        """Returns the time that remains for the first connection. It starts with the first attempt."""
        self._end = self._end or time.monotonic() + self._timeout
        return self._end - time.monotonic()

    def request(self, token: str) -> httpx.Request:
        request = self._target().request(self._client, self._node, token, self.left())
        if request.method == "GET":
            request.headers["Accept"] = "text/event-stream"
        return request

    def accept_stream(self, response: httpx.Response) -> bool:
        """Returns true if the body is for `feed`."""
        # The head had the time limit of an attempt. httpx reads the limit again before the body.
        response.request.extensions["timeout"]["read"] = self._options.silence
        return response.is_success and _media_type(response) == "text/event-stream"

    def feed(self, chunk: bytes) -> Iterator[Any]:
        for block in self._parser.feed(chunk):
            yield from self._receive(block)

    def complete(self, response: httpx.Response) -> Iterator[Any]:
        self._cause, accepted = "", response.request.headers["Accept"].split(",")[0]
        # Some proxies report a stopped node with these statuses.
        is_of_proxy = response.status_code in (404, 500) and "code" not in problem_of(response)
        if is_of_proxy or is_temporary(response):
            self._cause = problem_of(response).get("detail") or f"HTTP status {response.status_code}"
            if seconds := retry_after(response):
                self._wait_min = seconds + random.random()
        elif not response.is_success:
            yield from self._receive(Block("problem", json.dumps({**problem_of(response), "requestId": None})))
        elif _media_type(response) == accepted:
            yield from self._receive(Block(data=response.text))
        else:
            self._cause = f"the response is not {accepted}"

    def fail(self, error: Exception) -> None:
        self._cause = f"{type(error).__name__}: {error}"

    def pause(self) -> float:
        """Returns the seconds until the next connection."""
        if not self._cause or time.monotonic() - self._connected_at >= STABLE:
            self._failures = 0
        wait = POLL
        if self._cause:
            self._report(False, self._cause)
            wait = min(self._backoff * 2.0 ** min(self._failures, 16), RECONNECT_MAX) * random.uniform(0.5, 1)
            self._node, self._failures = self._node + 1, self._failures + 1
        wait = min(max(wait, self._wait_min), self.left())
        if wait <= 0:
            raise Unavailable(f"no node answered the watch within {self._timeout} s: {self._cause}", "")
        self._forget_connection()
        return wait

    def _receive(self, block: Block) -> Iterator[Any]:
        if block.data is not None:
            self._obstacle = json.loads(block.data).get("detail", "") if block.type == "waiting" else None
        if self._obstacle is not None:
            self._report(False, self._obstacle)
            if self.left() <= 0:
                raise Unavailable(f"no node answered the watch within {self._timeout} s: {self._obstacle}", "")
            return iter(())
        self._end, self._connected_at = math.inf, min(self._connected_at, time.monotonic())
        self._backoff = block.retry or self._backoff
        self._report(True, "")
        return self._results(block)

    def _report(self, is_connected: bool, cause: str) -> None:
        if self._is_connected != is_connected and self._options.on_connection:
            self._options.on_connection(is_connected, cause)
        self._is_connected = is_connected


class QueryWatch(Watch):
    """Yields the response to a query, and each response that differs from the previous one."""

    def __init__(self, client: _Client, options: Options, method: Method, values: dict[str, Any]) -> None:
        super().__init__(client, options)
        self._method, self._query = method, target_of(method, _encode(method.fields, values))
        self._last: str | None = None

    def request(self, token: str) -> httpx.Request:
        request = super().request(token)
        if self._client._reads == "any":
            request.headers["Onebox-Read"] = "stale"
        return request

    def _target(self) -> Target:
        return self._query

    def _results(self, block: Block) -> Iterator[Any]:
        if block.data is None or block.data == self._last:
            return
        self._last = block.data
        if block.type == "message":
            yield self._method.response.decode(json.loads(block.data))
        elif block.type == "problem":
            error = Refused(json.loads(block.data))
            if not self._options.on_refused:
                raise error
            self._options.on_refused(error)


class EventWatch(Watch):
    """Yields each event once. A new connection continues after the last complete block."""

    def __init__(self, client: _Client, options: Options, types: Sequence[object], after: str | None) -> None:
        super().__init__(client, options)
        if not isinstance(after, str | None):
            raise TypeError('after: expected the id of an event, or "now"')
        self._types, self._after = [_name_of(kind) for kind in types], after

    def _target(self) -> Target:
        query = urllib.parse.urlencode({"type": self._types, "after": self._after or []}, doseq=True)
        return Target("GET", f"/onebox/v1/events?{query}")

    def _results(self, block: Block) -> Iterator[Any]:
        self._after = block.id or self._after
        if block.data is not None and block.type == "problem":
            raise Refused(json.loads(block.data))
        if block.data is not None and block.type == "message":
            yield _decode_event(json.loads(block.data))


def _name_of(kind: object) -> str:
    name = next((name for name, known in _TYPES.items() if known is kind), kind)
    if not isinstance(name, str):
        raise TypeError(f"expected a class of the module events, or the name of an event, not {kind!r}")
    return name


def _decode_event(event: dict[str, Any]) -> CloudEvent[Any]:
    kind, data = _TYPES.get(event["type"]), event["data"]
    return CloudEvent(
        id=event["id"],
        type=event["type"],
        data=kind.decode(data) if kind and "@protobuf" not in data else data,
        subject=event["subject"],
        sequence=int(event["sequence"]),
        time=_parse_time(event["time"]),
        method=event.get("method", ""),
        request=event.get("request", ""),
    )


def _media_type(response: httpx.Response) -> str:
    return str(response.headers.get("Content-Type", "")).partition(";")[0].strip().lower()
