"""Calls the service with the generated Python package. The argument is the URL of a node."""

import sys
from decimal import Decimal

import foreign_client as foreign

client = foreign.ForeignClient(sys.argv[1])
assert client.import_(value=1).value == 9

price = foreign.CommonV1Price(net=foreign.GoogleTypeMoney(currency_code="EUR", units=2**60))
stored = client.store(int64=2, float=0.5, data=b"\xff", values=[None, 1], value={"a": None}, price=price)
assert (stored.int64, stored.float, stored.data, stored.text) == (2, 0.5, b"\xff", None)
assert (stored.values, stored.value, stored.price) == ([None, 1], {"a": None}, price)
assert str(client.echo_types(decimal=Decimal("-1.10")).decimal) == "-1.10"
refund = foreign.GoogleTypeMoney.of(Decimal("-10.05"), "EUR")
assert (refund.units, refund.nanos, str(refund.amount)) == (-10, -50_000_000, "-10.05")
assert price.net and str(price.net.amount) == str(2**60)
assert client.echo_types(mask="own_price").mask == "ownPrice"
assert client.echo_types(value="a").value == "a"
assert client.echo_types(values=[]).values == []

names = client.names(self_="a", proto__="b", none="c", field_1="d", method="e", list=["_2"], long_ids=[3])
assert names == foreign.Names(self_="a", proto__="b", none="c", field_1="d", method="e", list=["_2"], long_ids=[3])
try:
    client.names(constructor="refuse")
except foreign.Refused as error:
    assert error.refusal == foreign.Err(self_="row", seat_id=7, type="aisle")
else:
    sys.exit("the request has not been refused")
assert client.constructor() == foreign.GoogleProtobufEmpty()
