"""Adds token functions, pages and watches to the client for threads."""

import time
from collections.abc import Callable, Generator, Sequence
from typing import Any, Literal

import httpx

from ._calls import Refused, _Attempts, _Client
from ._requests import Method, Pager, bearer, is_same_user, transport_options
from ._watch import Watch


class Client(_Client):
    def __init__(
        self,
        urls: str | Sequence[str] = "http://127.0.0.1:8080",
        *,
        tenant: str | None = None,
        token: str | Callable[[], str | None] | None = None,
        timeout: float = 30.0,
        reads: Literal["latest", "own", "any"] = "latest",
    ) -> None:
        self._token_source = token if callable(token) else None
        super().__init__(urls, tenant=tenant, token=None if callable(token) else token, timeout=timeout, reads=reads)

    @property
    def _settings(self) -> _Client:
        return self

    def _forget_connections(self) -> None:
        super()._forget_connections()
        # A batch has one token, but the function may return another user for each thread.
        self._has_streams = self._token_source is None

    def _current_token(self) -> str:
        return bearer(self._token_source()) if self._token_source else self._token

    def _headers(self, left: float) -> dict[str, str]:
        token = getattr(self._local, "token", "")
        return super()._headers(left) | ({"Authorization": f"Bearer {token}"} if token else {})

    def _call_alone(self, method: tuple[Any, ...], request: dict[str, Any], timeout: float, attempts: _Attempts) -> Any:
        token = self._local.token = self._current_token()
        try:
            return super()._call_alone(method, dict(request), timeout, attempts)
        except Refused as error:
            if error.code == "UNAUTHENTICATED" and not error.refusal:
                self._local.token = self._current_token()
            if self._local.token == token or not (Method(*method).is_read or is_same_user(token, self._local.token)):
                raise
        return super()._call_alone(method, request, timeout, attempts)

    def _pages(self, method: Method, pager: Pager, timeout: float | None) -> Generator[Any, None, None]:
        while pager.values:
            page = self._call(method, pager.values, None, timeout)
            pager.advance(page.next_page_token)
            yield page

    def _follow(self, watch: Watch) -> Generator[Any, None, None]:
        with httpx.Client(**transport_options()) as http:
            while True:
                if response := self._connect(http, watch):
                    try:
                        if watch.accept_stream(response):
                            for chunk in response.iter_bytes():
                                yield from watch.feed(chunk)
                        else:
                            response.read()
                            yield from watch.complete(response)
                    except httpx.RequestError as error:
                        watch.fail(error)
                    finally:
                        response.close()
                time.sleep(watch.pause())

    def _connect(self, http: httpx.Client, watch: Watch) -> httpx.Response | None:
        try:
            token = self._current_token()
            response = http.send(watch.request(token), stream=True)
            if response.status_code == 401:
                response.read()
                if (fresh := self._current_token()) != token:
                    return http.send(watch.request(fresh), stream=True)
        except Exception as error:  # noqa: BLE001 - In an outage, the token function can fail in any way.
            watch.fail(error)
            return None
        return response
