"""Uses the Python client. The arguments are the URL of a node, and the name of an empty tenant."""

import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone

from library import AlreadyLent, Details, LibraryClient, Refused, Unavailable

url, tenant = sys.argv[1:]
client = LibraryClient([url], tenant=tenant, reads="own", timeout=60)

details = Details(ratings={"ann": -1}, cover=b"\0\1", shelf_mark=2**64 - 1)
emma = dict(isbn="11", title="Ema", pages=400, genre="GENRE_NOVEL", details=details)
book = client.add_book(**emma, key="emma").book
assert client.add_book(**emma, key="emma").book == book
client.rename(book=book, title="Emma")
(stored,) = client.list_books().books
assert (stored.title, stored.genre, stored.details) == ("Emma", "GENRE_NOVEL", details), stored

assert client.lend(book=book, member="ann").due > datetime.now(timezone.utc)
try:
    client.lend(book=book, member="bob")
    raise AssertionError("the second loan is not refused")
except Refused as error:
    assert (error.code, error.refusal) == ("FAILED_PRECONDITION", AlreadyLent(member="ann")), error
client.give_back(book=book)
try:
    client.add_book(isbn="x", pages=1)
    raise AssertionError("the ISBN is not refused")
except Refused as error:
    assert (error.code, error.field) == ("INVALID_ARGUMENT", "isbn"), error

with ThreadPoolExecutor(10) as threads:
    list(threads.map(lambda _: client.audit(), range(20)))
for reads in ["latest", "own", "any"]:
    assert LibraryClient(url, tenant=tenant, reads=reads).get_summary().counters == {"audits": 20}
