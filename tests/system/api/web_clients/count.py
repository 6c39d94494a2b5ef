"""Adds 1 to the stock of a product WRITES times while the test kills the leader. Exits with an error
if a request fails that a retry could have saved, or if the service counts differently.

    python3 count.py URLS LOCATION PRODUCT WRITES
"""

import sys
from concurrent.futures import ThreadPoolExecutor
from itertools import count

from inventory import InventoryClient, NotEnoughOnHand, Refused, Unavailable

urls, location, product, writes = sys.argv[1].split(","), *map(int, sys.argv[2:])
client = InventoryClient(urls, reads="own")
numbers = count(1)


def write(_):
    while (number := next(numbers)) <= writes:
        if number == writes // 3:
            print("a third is written", flush=True)
        client.update_stock(location=location, product=product, change=1)
        # A read must see the write before it.
        assert client.get_stock(location=location).items[0].on_hand > 0


with ThreadPoolExecutor(8) as threads:
    list(threads.map(write, range(8)))
assert client.get_stock(location=location).items[0].on_hand == writes

# The same key takes effect once.
first = client.update_stock(location=location, product=product, change=5, key="once")
assert first == client.update_stock(location=location, product=product, change=5, key="once")

try:
    client.update_stock(location=location, product=product, change=-1_000_000)
except Refused as error:
    assert error.code == "FAILED_PRECONDITION", error.code
    assert isinstance(error.refusal, NotEnoughOnHand) and error.refusal.product == product
else:
    raise AssertionError("the removal was accepted")

try:
    InventoryClient("http://127.0.0.1:1", timeout=0.2).get_stock(location=location)
except Unavailable as error:
    assert error.key
else:
    raise AssertionError("a request without a server succeeded")
print("done")
