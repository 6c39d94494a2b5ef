"""A user's program. Arguments: the URL of a node, and the keys of two tenants."""

import asyncio
import faulthandler
import sys
from unittest import TestCase

from inventory_client import (
    AsyncInventoryClient,
    InventoryClient,
    NewLocation,
    Refused,
    events,
)

faulthandler.dump_traceback_later(180, exit=True)
url, ann, bob = sys.argv[1:]
raises = TestCase().assertRaisesRegex
skus = [f"sku-{number}" for number in range(120)]
next_tokens: list[str] = []
EXPIRED = "ob_1_2"


def token() -> str:
    return next_tokens.pop(0) if next_tokens else ann


async def async_token() -> str:
    return token()


def with_threads(client: InventoryClient) -> None:
    client.add_products(skus=skus)
    next_tokens.append(EXPIRED)
    assert [product.sku for product in client.items().list_products()] == skus
    assert [len(page.products) for page in client.pages().list_products(page_size=50)] == [50, 50, 20]

    shelf = client.add_locations(locations=[NewLocation(name="shelf")]).locations[0].id
    with raises(Refused, "all"):
        next(client.watch().get_report(name="all"))
    tolerant = client.watch(on_refused=lambda _: client.define_report(name="all", locations=[shelf]))
    report = tolerant.get_report(name="all")
    assert next(report).lines[0].on_hand == 0
    added = client.watch_events(events.ProductAdded)
    assert [next(added).data.sku for _ in skus] == skus

    input("restart\n")
    [product] = client.add_products(skus=["during"]).products
    client.update_stock(location=shelf, product=product, change=2**60 + 1)
    next_tokens.append(EXPIRED)
    assert next(added).data == events.ProductAdded(product=product, sku="during")
    assert next(report).lines[0].on_hand == 2**60 + 1
    with raises(TypeError, "location"):
        client.watch().get_stock(location=1.5)  # type: ignore[arg-type]
    with raises(Refused, "no event"):
        next(client.watch_events("Nothing"))


async def with_asyncio(client: AsyncInventoryClient) -> None:
    # A batch contains the calls of one user, and each call has its own outcome.
    next_tokens.extend([ann, bob, ann, EXPIRED])
    calls = [client.add_products(skus=[sku]) for sku in ["a", "of bob", "during", "b"]]
    outcomes = await asyncio.gather(*calls, return_exceptions=True)
    assert [isinstance(outcome, Refused) for outcome in outcomes] == [False, False, True, True]
    await client.add_products(skus=["b"])
    next_tokens.append(EXPIRED)
    assert [product.sku async for product in client.items().list_products()] == [*skus, "during", "a", "b"]
    assert await client.add_products(skus=[".."], key="once") == await client.add_products(skus=[".."], key="once")
    found = await asyncio.gather(*(client.get_product(sku=sku) for sku in ["..", *skus[:40]]))
    assert [product.sku for product in found] == ["..", *skus[:40]]

    connected = asyncio.Event()
    added = client.watch_events(events.ProductAdded, after="now", on_connection=lambda *_: connected.set())
    first = asyncio.ensure_future(anext(added))
    await connected.wait()
    await client.add_products(skus=["before"])
    before = await first
    products = client.watch().list_products(page_size=1000)
    assert (await anext(products)).products[-1].sku == before.data.sku == "before"

    await asyncio.to_thread(input, "restart\n")
    await client.add_products(skus=["after"])
    next_tokens.append(EXPIRED)
    assert (await anext(added)).sequence == before.sequence + 1
    assert (await anext(products)).products[-1].sku == "after"
    with raises(asyncio.TimeoutError, "^$"):
        await asyncio.wait_for(anext(added), 0.1)
    ended, _ = await asyncio.gather(anext(products, None), client.aclose())
    assert ended is None


async def main() -> None:
    async with AsyncInventoryClient(url, token=async_token, reads="own") as client:
        await with_asyncio(client)


with_threads(InventoryClient(url, token=token))
asyncio.run(main())
print("done")
