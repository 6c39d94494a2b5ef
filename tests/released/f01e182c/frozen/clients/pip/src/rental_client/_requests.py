"""Builds requests and interprets responses, for both clients. Sends nothing itself."""

import base64
import functools
import json
import re
import ssl
from dataclasses import dataclass
from typing import Any, NamedTuple

import httpx

from ._calls import _ATTEMPT_MAX, _Client, _Codec, _encode, _header, _target


class Method(NamedTuple):
    name: str
    routes: list[dict[str, Any]]
    is_read: bool
    fields: dict[str, tuple[str, _Codec]]
    response: Any


@dataclass
class Target:
    """A request without its node and its headers."""

    verb: str
    path: str
    body: str | None = None

    def request(self, client: _Client, node: int, token: str, left: float) -> httpx.Request:
        headers = client._headers(left)
        headers.pop("Authorization", None)
        if token:
            headers["Authorization"] = f"Bearer {token}"
        if self.body is not None:
            headers["Content-Type"] = "application/json"
        url = client._urls[node % len(client._urls)].geturl().rstrip("/") + self.path
        timeout = httpx.Timeout(max(min(left, _ATTEMPT_MAX), 0) + 0.5).as_dict()
        return httpx.Request(self.verb, url, headers=headers, content=self.body, extensions={"timeout": timeout})


def target_of(method: Method, request: dict[str, Any]) -> Target:
    return Target(*_target(method, request))


class Pager:
    """The arguments for the next page of a list. `values` is empty after the last page."""

    def __init__(self, method: Method, values: dict[str, Any], size: int) -> None:
        # This copies lists, and the items of an iterator, which only the first page would get.
        request = _encode(method.fields, {**values, "page_size": values["page_size"] or size})
        self.values = {method.fields[name][0]: method.fields[name][1].decode(it) for name, it in request.items()}

    def advance(self, token: str | None) -> None:
        if token and token == self.values.get("page_token"):
            raise RuntimeError("the service returned the same page again; its query must use page_token")
        self.values = {**self.values, "page_token": token} if token else {}


def is_same_user(token: str, other: str) -> bool:
    """Only a JWT shows its user."""
    try:
        before, after = (dict(json.loads(base64.urlsafe_b64decode(it.split(".")[1] + "=="))) for it in (token, other))
    except (IndexError, TypeError, ValueError):
        return False
    return bool(before.get("sub")) and all(before.get(claim) == after.get(claim) for claim in ("iss", "sub", "tenant", "tenants"))


def bearer(token: str | None) -> str:
    return re.sub("(?i)^bearer +", "", _header("token", token or ""))


def problem_of(response: httpx.Response) -> dict[str, Any]:
    try:
        problem = response.json()
    except ValueError:
        problem = None
    return problem if isinstance(problem, dict) else {"detail": f"HTTP status {response.status_code}"}


def is_temporary(response: httpx.Response) -> bool:
    status = response.status_code
    return status > 501 or status == 408 or (status == 429 and "Retry-After" in response.headers)


def retry_after(response: httpx.Response) -> float:
    # A proxy may send a date.
    text = response.headers.get("Retry-After", "")
    return float(text) if text.isdecimal() else 0


@functools.cache
def transport_options() -> dict[str, Any]:
    """As with plain calls, the authorities are those of the system, and there is no proxy."""
    limits = httpx.Limits(max_connections=None)
    return {"verify": ssl.create_default_context(), "trust_env": False, "limits": limits}
