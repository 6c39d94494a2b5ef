//! Specs of Reserve.

use onebox::{ScriptInstalled, Spec, spec};

use crate::given::{
    cancelled, fulfilled, location, moved, product, reserve, reserved, stock, warehouse,
};
use crate::{
    CodeTaken, EmptyField, NotEnoughAvailable, OutOfRange, QuantityBelowOne, RefusedByScript,
    ReserveHook, ReserveRequest, ReserveResponse, ScriptFailed, UnknownLocation, UnknownSku,
};

pub(crate) fn all() -> Vec<Spec> {
    let accepted = [places(), lines(), ids(), spare_stock(), freed_stock(), scripts()];
    let refused = [
        empty_fields(),
        quantities(),
        unknowns(),
        codes(),
        least_available(),
        too_little(),
        range(),
    ];
    [accepted.concat(), refused.concat()].concat()
}

fn reserved_with_id(reservation: u64) -> ReserveResponse {
    ReserveResponse { reservation }
}

fn empty(field: &str) -> EmptyField {
    EmptyField { field: field.to_owned() }
}

fn quantity_below_one(field: &str, quantity: i64) -> QuantityBelowOne {
    QuantityBelowOne { field: field.to_owned(), quantity }
}

fn taken(code: &str) -> CodeTaken {
    CodeTaken { code: code.to_owned() }
}

fn not_enough_available(
    location: u64,
    product: u64,
    available: i64,
    wanted: u64,
) -> NotEnoughAvailable {
    NotEnoughAvailable { location, product, available, wanted }
}

/// Reserves in the oldest lot that has everything. The names of lots begin with their date.
const OLDEST_LOT: &str = "
local oldest
for _, lot in input.lots do
  if lot.has_all and (not oldest or lot.name < oldest.name) then
    oldest = lot
  end
end
return oldest and { location = oldest.location }
";

/// Refuses large orders.
const LIMIT: &str = "
for _, line in input.request.lines do
  if line.quantity > 3 then
    refuse(`at most 3 of {line.sku} per order`)
  end
end
";

fn scripts() -> Vec<Spec> {
    if !cfg!(feature = "scripts") {
        return Vec::new();
    }
    let lots = || {
        [
            location(1, "2026-03 Hamburg", 0),
            location(2, "2026-01 Berlin", 0),
            location(3, "2026-02 Munich", 0),
            product(4, "GPU"),
            stock(1, 4, 9, 9),
            stock(2, 4, 1, 1),
            stock(3, 4, 5, 5),
        ]
    };
    let script = |source: &str| [ScriptInstalled::new::<ReserveHook>(source)];
    let failed = |reason: &str| ScriptFailed { reason: reason.to_owned() };
    vec![
        spec("a script takes the oldest lot that has everything")
            .given(lots())
            .given(script(OLDEST_LOT))
            .when(reserve("R", 0, &[("GPU", 2)]))
            .returns(reserved_with_id(5))
            .records([reserved(5, "R", 3, &[(4, 2)])]),
        spec("without a choice of the script, the request decides")
            .given(lots())
            .given(script(OLDEST_LOT))
            .when(reserve("R", 0, &[("GPU", 12)]))
            .returns(reserved_with_id(5))
            .records([reserved(5, "R", 0, &[(4, 12)])]),
        spec("a script refuses an order above its limit")
            .given(lots())
            .given(script(LIMIT))
            .when(reserve("R", 0, &[("GPU", 2), ("GPU", 2)]))
            .refused(RefusedByScript { reason: "at most 3 of GPU per order".to_owned() }),
        spec("a script accepts an order within its limit")
            .given(lots())
            .given(script(LIMIT))
            .when(reserve("R", 0, &[("GPU", 3)]))
            .returns(reserved_with_id(5))
            .records([reserved(5, "R", 0, &[(4, 3)])]),
        spec("a removed script decides nothing")
            .given(lots())
            .given(script(LIMIT))
            .given(script(""))
            .when(reserve("R", 0, &[("GPU", 4)]))
            .returns(reserved_with_id(5))
            .records([reserved(5, "R", 0, &[(4, 4)])]),
        spec("a script that fails refuses the order")
            .about("The message names the line.")
            .given(lots())
            .given(script("return input.order.customer"))
            .when(reserve("R", 0, &[("GPU", 1)]))
            .refused(failed("the script failed in line 1: attempt to index nil with 'customer'")),
        spec("a script that never ends refuses the order")
            .given(lots())
            .given(script("while true do end"))
            .when(reserve("R", 0, &[("GPU", 1)]))
            .refused(failed("the script failed: it took more than 20000 steps")),
        spec("a script cannot choose an unknown location")
            .given(lots())
            .given(script("return { location = 9 }"))
            .when(reserve("R", 0, &[("GPU", 1)]))
            .refused(failed("the script chose location 9, which does not exist")),
    ]
}

fn places() -> Vec<Spec> {
    vec![
        spec("stock can be reserved in its location")
            .given(warehouse())
            .when(reserve("R", 2, &[("GPU", 5)]))
            .returns(reserved_with_id(6))
            .records([reserved(6, "R", 2, &[(4, 5)])]),
        spec("stock can be reserved in the hall above its shelf")
            .given(warehouse())
            .when(reserve("R", 1, &[("GPU", 7)]))
            .returns(reserved_with_id(6))
            .records([reserved(6, "R", 1, &[(4, 7)])]),
        spec("stock of several locations can be reserved in the root")
            .about("There are seven on the shelf and four in the yard. The picks decide where they come from.")
            .given(warehouse())
            .when(reserve("R", 0, &[("GPU", 11)]))
            .returns(reserved_with_id(6))
            .records([reserved(6, "R", 0, &[(4, 11)])]),
        spec("stock can be reserved after its location moved")
            .given(warehouse())
            .given([moved(2, 1, 3)])
            .when(reserve("R", 3, &[("GPU", 11)]))
            .returns(reserved_with_id(6))
            .records([reserved(6, "R", 3, &[(4, 11)])]),
    ]
}

fn lines() -> Vec<Spec> {
    vec![
        spec("several products can be reserved together")
            .given(warehouse())
            .when(reserve("R", 1, &[("CPU", 3), ("GPU", 2)]))
            .returns(reserved_with_id(6))
            .records([reserved(6, "R", 1, &[(5, 3), (4, 2)])]),
        spec("lines with the same sku are added up")
            .given(warehouse())
            .when(reserve("R", 1, &[("CPU", 1), ("GPU", 2), ("CPU", 2), ("GPU", 5)]))
            .returns(reserved_with_id(6))
            .records([reserved(6, "R", 1, &[(5, 3), (4, 7)])]),
        spec("tags are not stored")
            .given(warehouse())
            .when(ReserveRequest {
                tags: [("colour".to_owned(), "red".to_owned())].into(),
                ..reserve("R", 1, &[("GPU", 1)])
            })
            .returns(reserved_with_id(6))
            .records([reserved(6, "R", 1, &[(4, 1)])]),
    ]
}

fn ids() -> Vec<Spec> {
    vec![
        spec("reservation ids continue after the ids of locations and products")
            .given(warehouse())
            .given([reserved(6, "A", 1, &[(4, 1)]), location(7, "Dock", 0), product(8, "RAM")])
            .when(reserve("R", 1, &[("GPU", 1)]))
            .returns(reserved_with_id(9))
            .records([reserved(9, "R", 1, &[(4, 1)])]),
        spec("the id of a closed reservation is not reused")
            .given(warehouse())
            .given([reserved(6, "A", 1, &[(4, 1)]), cancelled(6, &[(4, 1, 1)])])
            .when(reserve("R", 1, &[("GPU", 1)]))
            .returns(reserved_with_id(7))
            .records([reserved(7, "R", 1, &[(4, 1)])]),
        spec("reservation ids continue from the tenant's counter")
            .tenant("acme")
            .given(warehouse())
            .next_id(1_000_000)
            .when(reserve("R", 1, &[("GPU", 1)]))
            .returns(reserved_with_id(1_000_000))
            .records([reserved(1_000_000, "R", 1, &[(4, 1)])]),
    ]
}

fn spare_stock() -> Vec<Spec> {
    vec![
        spec("all remaining stock can be reserved")
            .given(warehouse())
            .given([reserved(6, "A", 0, &[(4, 6)])])
            .when(reserve("R", 1, &[("GPU", 5)]))
            .returns(reserved_with_id(7))
            .records([reserved(7, "R", 1, &[(4, 5)])]),
        spec("a reservation in the yard keeps the hall available")
            .given(warehouse())
            .given([reserved(6, "A", 3, &[(4, 4)])])
            .when(reserve("R", 2, &[("GPU", 7)]))
            .returns(reserved_with_id(7))
            .records([reserved(7, "R", 2, &[(4, 7)])]),
        spec("a product can be reserved where another is fully reserved")
            .given(warehouse())
            .given([reserved(6, "A", 0, &[(4, 6)]), reserved(7, "B", 1, &[(4, 5)])])
            .when(reserve("R", 0, &[("CPU", 3)]))
            .returns(reserved_with_id(8))
            .records([reserved(8, "R", 0, &[(5, 3)])]),
        spec("codes are case-sensitive")
            .given(warehouse())
            .given([reserved(6, "r", 1, &[(4, 1)])])
            .when(reserve("R", 1, &[("GPU", 1)]))
            .returns(reserved_with_id(7))
            .records([reserved(7, "R", 1, &[(4, 1)])]),
    ]
}

fn freed_stock() -> Vec<Spec> {
    vec![
        spec("stock of a cancelled reservation can be reserved again")
            .given(warehouse())
            .given([reserved(6, "A", 1, &[(4, 7)]), cancelled(6, &[(4, 1, 7)])])
            .when(reserve("R", 1, &[("GPU", 7)]))
            .returns(reserved_with_id(7))
            .records([reserved(7, "R", 1, &[(4, 7)])]),
        spec("reserved stock that was not picked can be reserved again")
            .given(warehouse())
            .given([reserved(6, "A", 1, &[(4, 7)]), fulfilled(6, &[(4, 2, 2, 5)])])
            .when(reserve("R", 1, &[("GPU", 5)]))
            .returns(reserved_with_id(7))
            .records([reserved(7, "R", 1, &[(4, 5)])]),
        spec("added stock can be reserved")
            .given(warehouse())
            .given([reserved(6, "A", 0, &[(4, 11)]), stock(2, 4, 2, 9)])
            .when(reserve("R", 1, &[("GPU", 2)]))
            .returns(reserved_with_id(7))
            .records([reserved(7, "R", 1, &[(4, 2)])]),
    ]
}

fn empty_fields() -> Vec<Spec> {
    vec![
        spec("an empty code is reported first, then missing lines")
            .given(warehouse())
            .when(reserve("", 9, &[]))
            .refused(empty("code")),
        spec("missing lines are reported first, then an unknown location")
            .given(warehouse())
            .when(reserve("R", 9, &[]))
            .refused(empty("lines")),
        spec("an empty sku is reported first, then an invalid quantity")
            .given(warehouse())
            .when(reserve("R", 9, &[("X", 1), ("", 0)]))
            .refused(empty("lines[1].sku")),
    ]
}

fn quantities() -> Vec<Spec> {
    vec![
        spec("a quantity of 0 is reported first, then an unknown location")
            .given(warehouse())
            .when(reserve("R", 9, &[("X", 1), ("X", 0)]))
            .refused(quantity_below_one("lines[1].quantity", 0)),
        spec("a negative quantity is refused")
            .given(warehouse())
            .when(reserve("R", 1, &[("GPU", 5), ("GPU", -1)]))
            .refused(quantity_below_one("lines[1].quantity", -1)),
        spec("the smallest integer is refused as a quantity")
            .given(warehouse())
            .when(reserve("R", 1, &[("GPU", i64::MIN)]))
            .refused(quantity_below_one("lines[0].quantity", i64::MIN)),
        spec("the first invalid line is reported")
            .given(warehouse())
            .when(reserve("R", 1, &[("GPU", 0), ("", 1)]))
            .refused(quantity_below_one("lines[0].quantity", 0)),
        spec("a quantity of 0 is reported first, then a taken code")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(4, 1)])])
            .when(reserve("R", 1, &[("GPU", 0)]))
            .refused(quantity_below_one("lines[0].quantity", 0)),
    ]
}

fn unknowns() -> Vec<Spec> {
    vec![
        spec("an unknown location is reported first, then an unknown sku")
            .given(warehouse())
            .when(reserve("R", 9, &[("X", 99)]))
            .refused(UnknownLocation { location: 9 }),
        spec("a product id is refused as a location to reserve in")
            .given(warehouse())
            .when(reserve("R", 4, &[("GPU", 1)]))
            .refused(UnknownLocation { location: 4 }),
        spec("an unknown sku is reported first, then a lack of stock")
            .given(warehouse())
            .when(reserve("R", 1, &[("GPU", 99), ("X", 1)]))
            .refused(UnknownSku { sku: "X".into() }),
        spec("the first unknown sku is reported")
            .given(warehouse())
            .when(reserve("R", 1, &[("GPU", 1), ("Y", 1), ("X", 1)]))
            .refused(UnknownSku { sku: "Y".into() }),
        spec("skus of reservations are case-sensitive")
            .given(warehouse())
            .when(reserve("R", 1, &[("gpu", 1)]))
            .refused(UnknownSku { sku: "gpu".into() }),
        spec("an unknown location is reported first, then a taken code")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(4, 1)])])
            .when(reserve("R", 9, &[("GPU", 1)]))
            .refused(UnknownLocation { location: 9 }),
        spec("an unknown sku is reported first, then a taken code")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(4, 1)])])
            .when(reserve("R", 1, &[("X", 1)]))
            .refused(UnknownSku { sku: "X".into() }),
    ]
}

fn codes() -> Vec<Spec> {
    vec![
        spec("a taken code is reported first, then a lack of stock")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(4, 1)])])
            .when(reserve("R", 1, &[("GPU", 99)]))
            .refused(taken("R")),
        spec("codes are unique across locations")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(4, 1)])])
            .when(reserve("R", 3, &[("GPU", 1)]))
            .refused(taken("R")),
        spec("the code of a cancelled reservation cannot be reused")
            .about("People write codes on parcels, so a code always means the same reservation.")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(4, 5)]), cancelled(6, &[(4, 1, 5)])])
            .when(reserve("R", 1, &[("GPU", 1)]))
            .refused(taken("R")),
        spec("the code of a fulfilled reservation cannot be reused")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(4, 5)]), fulfilled(6, &[(4, 2, 5, 2)])])
            .when(reserve("R", 1, &[("GPU", 1)]))
            .refused(taken("R")),
        spec("a code is taken right after its reservation was made")
            .given(warehouse())
            .given_requests([reserve("R", 1, &[("GPU", 1)])])
            .when(reserve("R", 1, &[("GPU", 1)]))
            .refused(taken("R")),
    ]
}

fn least_available() -> Vec<Spec> {
    vec![
        spec("the smallest availability on the path to the root limits a reservation")
            .about(concat!(
                "The root has 11 on hand and 6 reserved. Another 6 in the hall would leave 5 for them.\n",
                "\n",
                "```\n",
                "0 the root       11 on hand, 6 reserved, 5 available   ◄ smallest\n",
                "├── 1 Hall        7 on hand, 0 reserved, 7 available   ◄ 6 wanted\n",
                "│   └── 2 Shelf   7 on hand\n",
                "└── 3 Yard        4 on hand\n",
                "```\n",
            ))
            .given(warehouse())
            .given([reserved(6, "A", 0, &[(4, 6)])])
            .when(reserve("R", 1, &[("GPU", 6)]))
            .refused(not_enough_available(0, 4, 5, 6)),
        spec("stock reserved in a hall cannot be reserved on its shelf")
            .given(warehouse())
            .given([reserved(6, "A", 1, &[(4, 5)])])
            .when(reserve("R", 2, &[("GPU", 3)]))
            .refused(not_enough_available(1, 4, 2, 3)),
        spec("stock reserved on a shelf cannot be reserved in its hall")
            .given(warehouse())
            .given([reserved(6, "A", 2, &[(4, 5)])])
            .when(reserve("R", 1, &[("GPU", 3)]))
            .refused(not_enough_available(1, 4, 2, 3)),
        spec("a second reservation can only use what the first left")
            .given(warehouse())
            .given_requests([reserve("A", 1, &[("GPU", 2)]), reserve("B", 2, &[("GPU", 2)])])
            .when(reserve("R", 1, &[("GPU", 4)]))
            .refused(not_enough_available(1, 4, 3, 4)),
        spec("one line without stock refuses the whole reservation")
            .given(warehouse())
            .given([reserved(6, "A", 0, &[(4, 6)]), reserved(7, "B", 1, &[(4, 5)])])
            .when(reserve("R", 2, &[("CPU", 1), ("GPU", 1)]))
            .refused(not_enough_available(0, 4, 0, 1)),
    ]
}

fn too_little() -> Vec<Spec> {
    vec![
        spec("more than the stock of a location cannot be reserved")
            .given(warehouse())
            .when(reserve("R", 1, &[("GPU", 8)]))
            .refused(not_enough_available(1, 4, 7, 8)),
        spec("a product without stock cannot be reserved")
            .given([location(1, "Hall", 0), product(2, "GPU")])
            .when(reserve("R", 1, &[("GPU", 1)]))
            .refused(not_enough_available(1, 2, 0, 1)),
        spec("stock that moved away cannot be reserved in its old place")
            .given(warehouse())
            .given([moved(2, 1, 3)])
            .when(reserve("R", 1, &[("GPU", 1)]))
            .refused(not_enough_available(1, 4, 0, 1)),
        spec("the sum of lines with the same sku must be available")
            .given(warehouse())
            .when(reserve("R", 2, &[("CPU", 2), ("CPU", 2)]))
            .refused(not_enough_available(2, 5, 3, 4)),
        spec("the first product without enough stock is reported")
            .given(warehouse())
            .when(reserve("R", 1, &[("CPU", 4), ("GPU", 8)]))
            .refused(not_enough_available(1, 5, 3, 4)),
        spec("a product is reported at the position of its first line")
            .given(warehouse())
            .when(reserve("R", 1, &[("GPU", 4), ("CPU", 4), ("GPU", 4)]))
            .refused(not_enough_available(1, 4, 7, 8)),
    ]
}

fn range() -> Vec<Spec> {
    vec![
        spec("a sum of lines that exceeds the largest integer is refused")
            .given(warehouse())
            .when(reserve("R", 1, &[("GPU", i64::MAX), ("GPU", 1)]))
            .refused(OutOfRange { total: "the total quantity of product 4".into() }),
        spec("a sum of lines can reach the largest integer")
            .given(warehouse())
            .when(reserve("R", 1, &[("GPU", i64::MAX - 1), ("GPU", 1)]))
            .refused(not_enough_available(1, 4, 7, i64::MAX.unsigned_abs())),
    ]
}
