"""Uses the Python package. The arguments are the URL of a node, an empty tenant, and an API key."""

import asyncio
import sys

from rental_client import (
    AsyncRentalClient,
    CloudEvent,
    GoogleTypeMoney,
    NameTaken,
    Offer,
    Refused,
    RentalClient,
    Unavailable,
    events,
)

url, tenant, api_key = sys.argv[1:]
client = RentalClient([url], tenant=tenant, token=lambda: api_key, reads="own", timeout=60)

for name in "aabc":
    client.add_tool(name=name, shelf="a", power="POWER_HAND", key=name)
assert [it.name for it in client.items().list_tools(shelf="a", page_size=2)] == ["c", "b", "a"]
assert [len(it.tools) for it in client.pages().list_tools(shelf="a", page_size=2)] == [2, 1]

try:
    client.add_tool(name="a")
    sys.exit("the call must be refused")
except Refused as error:
    assert not isinstance(error, Unavailable)
    assert (error.code, error.refusal) == ("ALREADY_EXISTS", NameTaken(id=1))

email = "ann@rental.example"
ann = RentalClient(url, tenant=tenant, timeout=60).sign_up(email=email, password="right")
assert RentalClient(url, tenant=tenant, token=ann.token, timeout=60).get_me().email == email

# An erasure updates a watch.
customers = client.watch(timeout=60).get_customer(id=ann.id)
assert next(customers).email == email
client.leave(id=ann.id)
assert next(customers).email == ""
customers.close()

first = next(client.watch_events(events.ToolAdded))
assert isinstance(first, CloudEvent) and first.data.name == "a"

price = GoogleTypeMoney(currency_code="EUR", units=12)
offer = Offer(name="shops/1/offers/2", price=price, extra={"a": [None]}, ratings={"ann": -1}, length=1.5)
updated = client.update_offer(offer=offer, update_mask="price,isNew")
assert updated.tags == ["price", "is_new"]
for field in ["name", "price", "extra", "ratings", "length"]:
    assert getattr(updated, field) == getattr(offer, field), field


async def token() -> str:
    return api_key


async def main() -> None:
    async with AsyncRentalClient(url, tenant=tenant, token=token, timeout=60) as client:
        await asyncio.gather(*(client.count(name="a") for _ in range(5)))
        assert [it.name async for it in client.items().list_tools(shelf="a")] == ["c", "b", "a"]
        counters = client.watch().get_counter(name="a")
        assert (await anext(counters)).value == 5
        await counters.aclose()
        tools = client.watch_events(events.ToolAdded, after=first.id)
        assert (await anext(tools)).data.name == "b"
        await tools.aclose()


asyncio.run(main())
