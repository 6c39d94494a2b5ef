"""Gives the Python clients responses that a healthy node does not send."""

import asyncio
import base64
import faulthandler
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from unittest import TestCase
from unittest.mock import patch

from inventory_client import AsyncInventoryClient, InventoryClient, Refused, Unavailable
from inventory_client._calls import _Attempts, _batch_answers, _RetryBudget
from inventory_client._event_stream import EventStreamParser

faulthandler.dump_traceback_later(180, exit=True)
raises = TestCase().assertRaisesRegex

for case in json.loads(Path("event_streams.json").read_bytes()):
    for size in [1, 2, 3, 1000]:
        parser, text = EventStreamParser(), case["text"].encode()
        blocks = [block for at in range(0, len(text), size) for block in parser.feed(text[at : at + size])]
        data = [json.loads(block.data) for block in blocks if block.data and block.type == "message"]
        assert (data, blocks[-1].id) == (case["data"], case["id"]), case["about"]

responses: list[tuple[int, str, str]] = []
nodes: list[str] = []


class Node(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        nodes.append(self.path[1])
        status, kind, body = responses.pop(0) if responses else (503, "text/plain", "")
        self.wfile.write(f"HTTP/1.0 {status} -\r\nContent-Type: {kind}\r\n\r\n{body}".encode())
        if kind == "text/event-stream":
            # The stream stays silent until the client closes it.
            self.rfile.read()

    do_POST = do_GET


server = ThreadingHTTPServer(("127.0.0.1", 0), Node)
threading.Thread(target=server.serve_forever, daemon=True).start()
urls = [f"http://127.0.0.1:{server.server_port}/{node}" for node in "ab"]
ONE, TWO = 'data: {"nextPageToken": "1"}\n\n', 'data: {"nextPageToken": "2"}\n\n'
OUTAGE = [(200, "text/event-stream", ONE), (500, "text/html", ""), (200, "text/html", ""), (200, "text/event-stream", ONE + TWO)]

responses += OUTAGE
causes: list[str] = []
pages = InventoryClient(urls).watch(silence=0.5, on_connection=lambda _, cause: causes.append(cause)).list_products()
assert [next(pages).next_page_token for _ in range(2)] == ["1", "2"]
assert (nodes, [cause.split(":")[0] for cause in causes]) == (list("abab"), ["", "ReadTimeout", ""])


async def main() -> None:
    async with AsyncInventoryClient(urls) as client:
        responses.extend(OUTAGE)
        pages = client.watch(silence=0.5).list_products()
        assert [(await anext(pages)).next_page_token for _ in range(2)] == ["1", "2"]
        await pages.aclose()

        responses.extend((200, "application/json", json.dumps({"cents": cents})) for cents in "12")
        prices = client.watch().quote_price()
        assert [(await anext(prices)).cents for _ in range(2)] == [1, 2]

        nodes.clear()
        with raises(Unavailable, "no node answered the watch"):
            await anext(client.watch_events(timeout=0.5))
        assert len(nodes) <= 6, "the watch backs off"
        with raises(Unavailable, "no node answered") as caught:
            await client.add_products(skus=["a"], key="mine", timeout=0.1)
        assert caught.exception.key == "mine"


asyncio.run(main())


def jwt(**claims: str) -> str:
    return f"e30.{base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip('=')}.x"


async def write_with_new_token(fresh: str, is_async: bool) -> list[int]:
    expired = json.dumps({"code": "UNAUTHENTICATED", "detail": "expired"})
    responses[:] = [(401, "application/problem+json", expired), (200, "application/json", '{"products": ["1"]}')]
    tokens = [fresh, jwt(sub="ann")]
    if not is_async:
        return InventoryClient(urls, token=tokens.pop).add_products(skus=["a"]).products
    async with AsyncInventoryClient(urls, token=tokens.pop) as client:
        return (await client.add_products(skus=["a"])).products


# A write is repeated with a new token only for the same user.
for is_async in [False, True]:
    assert asyncio.run(write_with_new_token(jwt(sub="ann", jti="2"), is_async)) == [1]
    for other in [jwt(sub="bob"), jwt(sub="ann", iss="other"), jwt(sub="ann", tenant="other"), "ob_1_2", ""]:
        with raises(Refused, "expired"):
            asyncio.run(write_with_new_token(other, is_async))


async def write(is_async: bool) -> list[int]:
    if not is_async:
        return InventoryClient(urls).add_products(skus=["a"]).products
    async with AsyncInventoryClient(urls) as client:
        return (await client.add_products(skus=["a"])).products


# A rejected retry is a refusal only if no earlier attempt can have taken effect.
JSON = "application/json"
for is_async in [False, True]:
    for code, error in [("UNKNOWN", Unavailable), ("UNAVAILABLE", Refused)]:
        responses[:] = [(503, JSON, json.dumps({"code": code})), (429, JSON, '{"detail": "limit"}')]
        with raises(error, "limit"):
            asyncio.run(write(is_async))
    responses[:] = [(429, f"{JSON}\r\nRetry-After: 0", "{}"), (200, JSON, '{"products": ["1"]}')]
    assert asyncio.run(write(is_async)) == [1]

# The calls of a shed batch wait for Retry-After with jitter, and then for the budget.
with patch("time.monotonic", return_value=0) as clock:
    budget = _RetryBudget()
    calls = [_Attempts(budget, "key", end=30, is_read=False) for _ in range(500)]
    for call, line in zip(calls, _batch_answers(429, {"Retry-After": "2"}, b"", len(calls)), strict=True):
        call.record_batch_error(line)
    pauses = [call.pauses() for call in calls]
    waits = [next(pause) for pause in pauses]
    assert 2 <= min(waits) < 2.5 < max(waits) <= 3
    clock.return_value = 3
    assert sum(next(pause, None) is None for pause in pauses) == 100
    calls[0].record_answer()
    assert [budget.try_withdraw(), budget.try_withdraw()] == [True, False]

# Only data ends the waiting of a query, and a repeated result is not yielded.
responses[:] = [(200, "text/event-stream", ONE + 'event: waiting\ndata: {"detail": "busy"}\n\n:\n\n' * 2 + ONE + TWO)]
causes.clear()
pages = InventoryClient(urls).watch(on_connection=lambda _, cause: causes.append(cause)).list_products()
assert ([next(pages).next_page_token for _ in range(2)], causes) == (["1", "2"], ["", "busy", ""])
