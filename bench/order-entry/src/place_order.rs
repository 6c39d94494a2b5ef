//! Places an order, and takes its items from the stock.

use std::collections::BTreeMap;

use onebox::Text;
use onebox::prelude::*;

use crate::customers::{find_customer, not_found};
use crate::{
    District, Line, NotFound, OpenOrder, Order, OrderPlaced, PlaceOrder, PlaceOrderRequest,
    PlaceOrderResponse, PlacedLine, PricedLine, Stock, Tables, UnknownItem, WantedLine,
};

impl Feature for PlaceOrder {
    fn run(tx: &mut Tx<'_>, request: PlaceOrderRequest) -> Outcome<PlaceOrderResponse> {
        let PlaceOrderRequest { warehouse, district, customer, lines } = request;
        let buyer = find_customer(tx, (warehouse, district), customer, "")?;
        let (Some(house), Some(area)) =
            (tx.warehouses().get(warehouse), tx.districts().get((warehouse, district)))
        else {
            return not_found("district");
        };
        let (placed, priced) = price(tx, lines)?;
        let sum = f64::from(placed.iter().map(|it| it.amount).sum::<u32>());
        let order_id = area.next_order;
        tx.record(OrderPlaced { warehouse, district, order_id, customer, lines: placed });
        let [discount, tax] = [buyer.discount, house.tax + area.tax].map(|it| f64::from(it) / 1e4);
        Ok(PlaceOrderResponse {
            order_id,
            last: buyer.last,
            credit: buyer.credit,
            discount: buyer.discount,
            warehouse_tax: house.tax,
            district_tax: area.tax,
            total: (sum * (1.0 - discount) * (1.0 + tax)).round() as u32,
            entered: Some(tx.now().into()),
            lines: priced,
        })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("an order needs a customer")
                .when(PlaceOrderRequest { district: 1, ..PlaceOrderRequest::default() })
                .refused(NotFound { kind: "customer".into() }),
        ]
    }
}

fn price(read: &impl Read, lines: Vec<WantedLine>) -> Outcome<(Vec<PlacedLine>, Vec<PricedLine>)> {
    // An order can name an item twice.
    let mut remaining = BTreeMap::new();
    let priced = lines.into_iter().map(|WantedLine { item, supplier, quantity }| {
        let Some(article) = read.items().get(item) else { return refuse(UnknownItem { item }) };
        let Some(stock) = read.stock().get((supplier, item)) else { return not_found("supplier") };
        let left = remaining.entry((supplier, item)).or_insert(stock.quantity);
        *left = *left + if *left < quantity + 10 { 91 } else { 0 } - quantity;
        let (left, amount) = (*left, quantity * article.price);
        let brand = article.data.contains("ORIGINAL") && stock.data.contains("ORIGINAL");
        Ok((
            PlacedLine { item, supplier, quantity, amount, left },
            PricedLine { name: article.name, left, brand, price: article.price, amount },
        ))
    });
    priced.collect()
}

impl Apply for OrderPlaced {
    fn apply(self, rows: &mut Rows<'_>) {
        let OrderPlaced { warehouse, district, order_id, customer, lines } = self;
        rows.update_row(&(warehouse, district), |it: &mut District| it.next_order = order_id + 1);
        rows.put(&Order {
            warehouse,
            district,
            id: order_id,
            customer,
            entered: Some(rows.now().into()),
            carrier: 0,
            line_count: lines.len() as u32,
            all_local: lines.iter().all(|line| line.supplier == warehouse),
        });
        rows.put(&OpenOrder { warehouse, district, id: order_id });
        for (number, PlacedLine { item, supplier, quantity, amount, left }) in (1..).zip(lines) {
            let mut info = Text::default();
            rows.update_row(&(supplier, item), |stock: &mut Stock| {
                stock.quantity = left;
                stock.ytd += quantity;
                stock.order_count += 1;
                stock.remote_count += u32::from(supplier != warehouse);
                info = info_of(stock, district).clone();
            });
            rows.put(&Line {
                warehouse,
                district,
                order_id,
                number,
                item,
                supplier,
                delivered: None,
                quantity,
                amount,
                info,
            });
        }
    }
}

fn info_of(stock: &Stock, district: u32) -> &Text {
    let Stock { info1, info2, info3, info4, info5, info6, info7, info8, info9, info10, .. } = stock;
    [info1, info2, info3, info4, info5, info6, info7, info8, info9, info10][district as usize - 1]
}
