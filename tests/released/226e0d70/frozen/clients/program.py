"""Uses the Python package. The arguments are the URL of a node, an empty tenant, and an API key."""

import sys

from club_client import ClubClient, GoogleTypeMoney, Offer, Refused, Result

url, tenant, api_key = sys.argv[1:]
client = ClubClient([url], tenant=tenant, token=api_key, timeout=60)

try:
    client.sign_up(email="no address")
    sys.exit("the call must be refused")
except Refused as error:
    assert error.code == "INVALID_ARGUMENT"

# An erasure updates a watch.
ann = client.sign_up(email="ann@club.example")
members = client.watch().get_member(id=ann.id)
assert next(members).email == "ann@club.example"
assert client.leave(id=ann.id).value is True
assert next(members).email == ""
members.close()

client.visit(name="pool")
assert client.get_visits(name="pool").count == 1

offer = Offer(
    name="clubs/1/offers/2",
    price=GoogleTypeMoney(currency_code="EUR", units=12),
    title="Spring",
    extra={"a": [None]},
    choices=[1, "a"],
    result=Result(type="a", self_="b", gen="c", user_id="d"),
)
updated = client.update_offer(offer=offer, update_mask="title,lastDay")
assert updated.tags == ["title", "last_day"]
for field in ["name", "price", "title", "extra", "choices", "result"]:
    assert getattr(updated, field) == getattr(offer, field), field

# This request fits no URL.
name = "clubs/1/offers/" + "x" * 40000
assert client.update_offer(offer=Offer(name=name)).name == name
