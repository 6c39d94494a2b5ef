//! Specs of GetStock.

use onebox::{Code, Spec, spec};

use super::get_stock::tokens;
use crate::given::{
    cancelled, fulfilled, location, moved, product, reserve, reserved, stock, warehouse,
};
use crate::{GetStockRequest, GetStockResponse, StockItem, UnknownLocation};

pub(crate) fn all() -> Vec<Spec> {
    [
        totals(),
        products(),
        available(),
        after_reservations(),
        after_moves(),
        unknown_locations(),
        pages(),
    ]
    .concat()
}

fn get(location: u64) -> GetStockRequest {
    GetStockRequest { location, ..GetStockRequest::default() }
}

/// Each item is (product, on hand, available).
fn items(items: &[(u64, i64, i64)]) -> GetStockResponse {
    let item = |&(product, on_hand, available): &(u64, i64, i64)| StockItem {
        product,
        on_hand,
        available,
    };
    GetStockResponse { items: items.iter().map(item).collect(), next_page_token: None }
}

fn totals() -> Vec<Spec> {
    vec![
        spec("the stock of a location includes its subtree")
            .given(warehouse())
            .when(get(1))
            .returns(items(&[(4, 7, 7), (5, 3, 3)])),
        spec("the stock of a location and its children is added up")
            .given(warehouse())
            .given([stock(1, 4, 2, 2)])
            .when(get(1))
            .returns(items(&[(4, 9, 9), (5, 3, 3)])),
        spec("the stock of a child excludes its parent")
            .given(warehouse())
            .given([stock(1, 4, 2, 2)])
            .when(get(2))
            .returns(items(&[(4, 7, 7), (5, 3, 3)])),
        spec("the stock of the root includes all locations")
            .given(warehouse())
            .when(get(0))
            .returns(items(&[(4, 11, 11), (5, 3, 3)])),
        spec("a reservation immediately reduces what is available")
            .given(warehouse())
            .given_requests([reserve("R", 1, &[("GPU", 2)])])
            .when(get(1))
            .returns(items(&[(4, 7, 5), (5, 3, 3)])),
    ]
}

fn products() -> Vec<Spec> {
    vec![
        spec("only products in stock are listed")
            .given(warehouse())
            .when(get(3))
            .returns(items(&[(4, 4, 4)])),
        spec("a location without stock returns an empty list")
            .given([location(1, "Hall", 0), product(2, "GPU")])
            .when(get(1))
            .returns(items(&[])),
        spec("a new tenant has no stock").tenant("acme").when(get(0)).returns(items(&[])),
        spec("a product is not listed after its last piece was removed")
            .given(warehouse())
            .given([stock(3, 4, -4, 0)])
            .when(get(3))
            .returns(items(&[])),
        spec("products are sorted by id")
            .given([
                location(1, "Hall", 0),
                product(2, "Z"),
                product(3, "A"),
                stock(1, 3, 5, 5),
                stock(1, 2, 6, 6),
            ])
            .when(get(1))
            .returns(items(&[(2, 6, 6), (3, 5, 5)])),
        spec("product ids are sorted as numbers, not as text")
            .given([location(1, "Hall", 0), product(9, "A"), product(10, "B"), product(300, "C")])
            .given([stock(1, 300, 1, 1), stock(1, 10, 1, 1), stock(1, 9, 1, 1)])
            .when(get(1))
            .returns(items(&[(9, 1, 1), (10, 1, 1), (300, 1, 1)])),
    ]
}

fn available() -> Vec<Spec> {
    vec![
        spec("reserved stock is on hand but not available")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(5, 2)])])
            .when(get(1))
            .returns(items(&[(4, 7, 7), (5, 3, 1)])),
        spec("stock reserved in a hall is not available in the root")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(5, 2)])])
            .when(get(0))
            .returns(items(&[(4, 11, 11), (5, 3, 1)])),
        spec("stock reserved on a shelf is not available in its hall")
            .given(warehouse())
            .given([reserved(6, "R", 2, &[(4, 5)])])
            .when(get(1))
            .returns(items(&[(4, 7, 2), (5, 3, 3)])),
        spec("a reservation in a hall does not reduce the availability of its shelves")
            .about(concat!(
                "`available` ignores reservations of ancestors. Only 1 of the 3 on the shelf can be reserved:\n",
                "the smallest `available` on the path to the root.\n",
                "\n",
                "```\n",
                "0 the root       3 CPU on hand, 2 reserved, 1 available\n",
                "└── 1 Hall       3 CPU on hand, 2 reserved, 1 available\n",
                "    └── 2 Shelf  3 CPU on hand, 0 reserved, 3 available\n",
                "```\n",
            ))
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(5, 2)])])
            .when(get(2))
            .returns(items(&[(4, 7, 7), (5, 3, 3)])),
        spec("a reservation in the root reduces the availability of the root")
            .given(warehouse())
            .given([reserved(6, "R", 0, &[(4, 6)])])
            .when(get(0))
            .returns(items(&[(4, 11, 5), (5, 3, 3)])),
        spec("a reservation in the root does not reduce the availability of a hall")
            .given(warehouse())
            .given([reserved(6, "R", 0, &[(4, 6)])])
            .when(get(1))
            .returns(items(&[(4, 7, 7), (5, 3, 3)])),
        spec("a fully reserved product is listed")
            .given(warehouse())
            .given([reserved(6, "R", 0, &[(5, 3)])])
            .when(get(0))
            .returns(items(&[(4, 11, 11), (5, 3, 0)])),
    ]
}

fn after_reservations() -> Vec<Spec> {
    vec![
        spec("a cancellation makes stock available again")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(5, 3), (4, 7)]), cancelled(6, &[(5, 1, 3), (4, 1, 7)])])
            .when(get(1))
            .returns(items(&[(4, 7, 7), (5, 3, 3)])),
        spec("a fulfillment removes stock and the reservation")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(4, 5)]), fulfilled(6, &[(4, 2, 4, 3)])])
            .when(get(1))
            .returns(items(&[(4, 3, 3), (5, 3, 3)])),
        spec("a fulfillment without picks only releases stock")
            .given(warehouse())
            .given([reserved(6, "R", 1, &[(4, 5)]), fulfilled(6, &[])])
            .when(get(1))
            .returns(items(&[(4, 7, 7), (5, 3, 3)])),
        spec("a fulfillment keeps other reservations in the hall")
            .given(warehouse())
            .given([
                reserved(6, "R", 1, &[(4, 3)]),
                reserved(7, "S", 1, &[(4, 2)]),
                reserved(8, "T", 0, &[(4, 4)]),
            ])
            .given([fulfilled(6, &[(4, 2, 3, 4)])])
            .when(get(1))
            .returns(items(&[(4, 4, 2), (5, 3, 3)])),
        spec("a fulfillment keeps other reservations in the root")
            .given(warehouse())
            .given([
                reserved(6, "R", 1, &[(4, 3)]),
                reserved(7, "S", 1, &[(4, 2)]),
                reserved(8, "T", 0, &[(4, 4)]),
            ])
            .given([fulfilled(6, &[(4, 2, 3, 4)])])
            .when(get(0))
            .returns(items(&[(4, 8, 2), (5, 3, 3)])),
        spec("nothing is listed after everything was picked")
            .given(warehouse())
            .given([
                reserved(6, "R", 1, &[(4, 5)]),
                fulfilled(6, &[(4, 2, 7, 0), (4, 3, 4, 0), (5, 2, 3, 0)]),
            ])
            .when(get(0))
            .returns(items(&[])),
    ]
}

fn after_moves() -> Vec<Spec> {
    let moved_with_a_reservation = || [reserved(6, "R", 2, &[(4, 3)]), moved(2, 1, 3)];
    vec![
        spec("stock leaves a hall with the shelf that moves out")
            .given(warehouse())
            .given(moved_with_a_reservation())
            .when(get(1))
            .returns(items(&[])),
        spec("stock and reservations arrive with the shelf that moves in")
            .given(warehouse())
            .given(moved_with_a_reservation())
            .when(get(3))
            .returns(items(&[(4, 11, 8), (5, 3, 3)])),
        spec("a move does not change the totals of the root")
            .given(warehouse())
            .given(moved_with_a_reservation())
            .when(get(0))
            .returns(items(&[(4, 11, 8), (5, 3, 3)])),
        spec("a reservation that moved is released in its new place")
            .given(warehouse())
            .given(moved_with_a_reservation())
            .given([cancelled(6, &[(4, 2, 3)])])
            .when(get(3))
            .returns(items(&[(4, 11, 11), (5, 3, 3)])),
    ]
}

fn unknown_locations() -> Vec<Spec> {
    vec![
        spec("an unknown location has no stock")
            .given(warehouse())
            .when(get(9))
            .refused(UnknownLocation { location: 9 }),
        spec("a product id is refused as a location with stock")
            .given(warehouse())
            .when(get(4))
            .refused(UnknownLocation { location: 4 }),
    ]
}

fn pages() -> Vec<Spec> {
    let ask = |token: &str| GetStockRequest { location: 1, page_size: 1, page_token: token.into() };
    let page = |item, token: &str| GetStockResponse {
        next_page_token: Some(token.into()),
        ..items(&[item])
    };
    vec![
        spec("stock is listed in pages")
            .given(warehouse())
            .when(ask(""))
            .returns(page((4, 7, 7), &tokens(1).encode(&[4]))),
        spec("a page of stock can follow a product that is sold out")
            .given(warehouse())
            .given([stock(2, 4, -7, 0)])
            .when(ask(&tokens(1).encode(&[4])))
            .returns(page((5, 3, 3), "")),
        spec("a page token belongs to its location")
            .given(warehouse())
            .when(ask(&tokens(3).encode(&[4])))
            .refused(Code::InvalidArgument),
    ]
}
