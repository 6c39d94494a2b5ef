"""Uses the Python package. The arguments are the URL of a node, an empty tenant, and an API key."""

import asyncio
import sys

from payments_client import (
    AsyncPaymentsClient,
    CloudEvent,
    PaymentsClient,
    Refused,
    Unavailable,
    UnknownDispute,
    events,
)

url, tenant, api_key = sys.argv[1:]
client = PaymentsClient([url], tenant=tenant, token=lambda: api_key, reads="own", timeout=60)

for text in "abc":
    assert client.add_note(text=text).author == "ann"
assert [it.text for it in client.items().list_notes(page_size=2)] == ["c", "b", "a"]
assert [len(it.notes) for it in client.pages().list_notes(page_size=2)] == [2, 1]

try:
    client.annotate_dispute(id="d", metadata={"a": [1]})
    sys.exit("the call must be refused")
except Refused as error:
    assert isinstance(error.refusal, UnknownDispute) and not isinstance(error, Unavailable)

connections = []
counters = client.watch(
    on_refused=lambda _: client.count(name="a"),
    on_connection=lambda is_connected, _: connections.append(is_connected),
    timeout=60,
    silence=60,
).get_counter(name="a")
assert next(counters).value == 1
client.count(name="a")
assert next(counters).value == 2 and True in connections
counters.close()

first = next(client.watch_events(events.NoteAdded))
assert isinstance(first, CloudEvent) and first.data.text == "a"


async def token() -> str:
    return api_key


async def main() -> None:
    async with AsyncPaymentsClient(url, tenant=tenant, token=token, timeout=60) as client:
        await asyncio.gather(*(client.count(name="b") for _ in range(5)))
        assert [it.text async for it in client.items().list_notes(page_size=2)] == ["c", "b", "a"]
        assert [len(it.notes) async for it in client.pages().list_notes(page_size=2)] == [2, 1]
        counters = client.watch().get_counter(name="b")
        assert (await anext(counters)).value == 5
        await counters.aclose()
        notes = client.watch_events(events.NoteAdded, after=first.id)
        assert (await anext(notes)).data.text == "b"
        await notes.aclose()


asyncio.run(main())
