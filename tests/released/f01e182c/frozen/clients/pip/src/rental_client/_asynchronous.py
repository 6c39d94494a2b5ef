"""The client for asyncio. It retries, batches and watches like the client for threads."""

import asyncio
import json
import time
import uuid
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any, Literal, TypeVar

import httpx

from . import _calls, _requests
from ._calls import Refused, Unavailable
from ._requests import Method, Pager, Target
from ._watch import Watch

# Further requests wait here, because the pool of httpx is slow with a long queue.
REQUESTS_MAX = 16

Self = TypeVar("Self", bound="Client")


@dataclass
class Call:
    method: Method
    request: dict[str, Any]
    target: Target
    attempts: _calls._Attempts
    token: str = ""


class Client:
    def __init__(
        self,
        urls: str | Sequence[str] = "http://127.0.0.1:8080",
        *,
        tenant: str | None = None,
        token: str | Callable[[], str | Awaitable[str | None] | None] | None = None,
        timeout: float = 30.0,
        reads: Literal["latest", "own", "any"] = "latest",
    ) -> None:
        self._token_source = token if callable(token) else None
        fixed = None if callable(token) else token
        self._settings = _calls._Client(urls, tenant=tenant, token=fixed, timeout=timeout, reads=reads)
        self._http = httpx.AsyncClient(**_requests.transport_options())
        self._turns = asyncio.Semaphore(REQUESTS_MAX)
        self._writes = 0
        # The token and the line of each call that waits for a batch.
        self._waiting: dict[asyncio.Future[dict[str, Any]], tuple[str, str]] = {}
        self._sender: asyncio.Task[None] | None = None

    async def __aenter__(self: Self) -> Self:  # noqa: PYI019 - Python 3.10 has no typing.Self.
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Closes the connections, which also ends the watches."""
        await self._http.aclose()
        if self._sender:
            await self._sender

    async def _current_token(self) -> str:
        token = self._token_source() if self._token_source else self._settings._token
        return _requests.bearer(await token if isinstance(token, Awaitable) else token)

    async def _call(self, method: Method, values: dict[str, Any], key: str | None, timeout: float | None) -> Any:
        request = _calls._encode(method.fields, values)
        key = uuid.uuid4().hex if key in (None, "") else _calls._header("key", key)
        if not 0 < len(key) <= _calls._KEY_CHARS_MAX:
            raise ValueError(f"key: expected 1 to {_calls._KEY_CHARS_MAX} characters")
        timeout = self._settings._timeout if timeout is None else timeout
        attempts = _calls._Attempts(self._settings._budget, key, time.monotonic() + timeout, method.is_read)
        attempts.problem = "the function token did not return"
        call = Call(method, request, _requests.target_of(method, request), attempts)
        self._writes += not method.is_read
        try:
            return method.response.decode(await asyncio.wait_for(self._dispatch(call), timeout))
        except asyncio.TimeoutError:
            raise Unavailable(f"no node answered within {timeout} s: {call.attempts.problem}", key) from None
        finally:
            self._writes -= not method.is_read

    async def _dispatch(self, call: Call) -> Any:
        call.token, call.attempts.problem = await self._current_token(), "no response"
        if not call.method.is_read and self._writes > 1 and self._settings._has_streams:
            answer = await self._call_in_batch(call)
            if "response" in answer:
                self._settings._position = answer["position"]
                call.attempts.record_answer()
                return answer["response"]
            if "refusal" in answer.get("error", {}):
                raise Refused(answer["error"])
        # The key makes it safe to repeat a call that a batch did not complete.
        try:
            return await self._call_alone(call)
        except Refused as error:
            if error.code != "UNAUTHENTICATED" or error.refusal or (fresh := await self._current_token()) == call.token:
                raise
            if not (call.method.is_read or _requests.is_same_user(call.token, fresh)):
                raise
        call.token = fresh
        return await self._call_alone(call)

    async def _call_alone(self, call: Call) -> Any:
        settings, attempts = self._settings, call.attempts
        while True:
            for seconds in attempts.pauses():
                await asyncio.sleep(seconds)
            if time.monotonic() >= attempts.end:
                raise asyncio.TimeoutError
            try:
                async with self._turns:
                    node = settings._node
                    response = await self._http.send(self._request(call, node))
            except httpx.RequestError as error:
                is_sent = not isinstance(error, httpx.ConnectError)
                attempts.record_failure(str(error) or type(error).__name__, may_have_effect=is_sent)
            else:
                if response.status_code == 200:
                    settings._position = response.headers.get("Onebox-Position") or settings._position
                    attempts.record_answer()
                    return response.json()
                if response.status_code == 400 and "at-least" in response.request.headers.get("Onebox-Read", ""):
                    # After a restore of the service, positions from before it can be invalid.
                    settings._position = None
                else:
                    attempts.record_error(response.status_code, response.headers, _requests.problem_of(response))
            # Calls that fail together move on by one node, and not by one each.
            settings._node = max(settings._node, node + 1)

    def _request(self, call: Call, node: int) -> httpx.Request:
        settings = self._settings
        request = call.target.request(settings, node, call.token, call.attempts.end - time.monotonic())
        if not call.method.is_read:
            request.headers["Idempotency-Key"] = call.attempts.key
        elif settings._reads == "any":
            request.headers["Onebox-Read"] = "stale"
        elif settings._reads == "own" and settings._position:
            request.headers["Onebox-Read"] = f"at-least {settings._position}"
        return request

    async def _call_in_batch(self, call: Call) -> dict[str, Any]:
        """Returns the line of the response, or {}."""
        line = json.dumps({"method": call.method.name, "request": call.request, "idempotencyKey": call.attempts.key})
        if len(line) > _calls._BATCH_LINE_CHARS_MAX:
            return {}
        answer: asyncio.Future[dict[str, Any]] = asyncio.Future()
        self._waiting[answer] = call.token, line
        if not self._sender or self._sender.done():
            self._sender = asyncio.create_task(self._send_waiting())
        try:
            if "response" not in await answer:
                call.attempts.record_batch_error(answer.result())
            return answer.result()
        finally:
            self._waiting.pop(answer, None)

    async def _send_waiting(self) -> None:
        while self._waiting:
            token, _ = next(iter(self._waiting.values()))
            batch = [call for call, (own, _) in self._waiting.items() if own == token][: _calls._BATCH_CALLS_MAX]
            answers = await self._send_batch(token, [self._waiting.pop(call)[1] for call in batch])
            for index, call in enumerate(batch):
                if not call.done():
                    call.set_result(answers[index] if index < len(answers) else {})

    async def _send_batch(self, token: str, lines: list[str]) -> list[dict[str, Any]]:
        if self._http.is_closed:
            return []
        target = Target("POST", "/onebox/v1/calls", "\n".join(lines))
        request = target.request(self._settings, self._settings._node, token, _calls._ATTEMPT_MAX)
        request.headers["Content-Type"] = "application/x-ndjson"
        try:
            response = await self._http.send(request)
            # A proxy, or a port of several services, may not have the route.
            self._settings._has_streams = response.status_code != 404
            return _calls._batch_answers(response.status_code, response.headers, response.content, len(lines))
        except (httpx.RequestError, ValueError):
            return []

    async def _pages(self, method: Method, pager: Pager, timeout: float | None) -> AsyncGenerator[Any, None]:
        while pager.values:
            page = await self._call(method, pager.values, None, timeout)
            pager.advance(page.next_page_token)
            yield page

    async def _follow(self, watch: Watch) -> AsyncGenerator[Any, None]:
        if self._http.is_closed:
            raise RuntimeError("the client is closed; read the watch inside of `async with`")
        while not self._http.is_closed:
            if response := await self._connect(watch):
                try:
                    if watch.accept_stream(response):
                        async for chunk in response.aiter_bytes():
                            for result in watch.feed(chunk):
                                yield result
                    else:
                        await response.aread()
                        for result in watch.complete(response):
                            yield result
                except httpx.RequestError as error:
                    watch.fail(error)
                finally:
                    await response.aclose()
            await asyncio.sleep(watch.pause())

    async def _connect(self, watch: Watch) -> httpx.Response | None:
        limit = min(max(watch.left(), 0), _calls._ATTEMPT_MAX) + 0.5
        try:
            token = await asyncio.wait_for(self._current_token(), limit)
            response = await self._http.send(watch.request(token), stream=True)
            if response.status_code == 401:
                await response.aread()
                if (fresh := await asyncio.wait_for(self._current_token(), limit)) != token:
                    return await self._http.send(watch.request(fresh), stream=True)
        except Exception as error:  # noqa: BLE001 - In an outage, the token function can fail in any way.
            watch.fail(error)
            return None
        return response
