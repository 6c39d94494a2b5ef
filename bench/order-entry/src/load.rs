//! Loads the rows with which the benchmark begins.

use onebox::prelude::*;

use crate::{Item, Load, LoadRequest, LoadResponse, Loaded, Receipt};

impl Feature for Load {
    fn run(tx: &mut Tx<'_>, request: LoadRequest) -> Outcome<LoadResponse> {
        let receipt_ids = request.receipts.iter().map(|_| tx.new_id()).collect();
        tx.record(Loaded {
            warehouses: request.warehouses,
            districts: request.districts,
            customers: request.customers,
            receipts: request.receipts,
            orders: request.orders,
            open_orders: request.open_orders,
            lines: request.lines,
            items: request.items,
            stock: request.stock,
            receipt_ids,
        });
        Ok(LoadResponse {})
    }

    fn specs() -> Vec<Spec> {
        let items = vec![Item { id: 1, ..Item::default() }];
        vec![
            spec("the event has the rows")
                .when(LoadRequest { items: items.clone(), ..LoadRequest::default() })
                .returns(LoadResponse {})
                .records([Loaded { items, ..Loaded::default() }]),
        ]
    }
}

impl Apply for Loaded {
    fn apply(self, rows: &mut Rows<'_>) {
        self.warehouses.iter().for_each(|row| rows.put(row));
        self.districts.iter().for_each(|row| rows.put(row));
        self.customers.iter().for_each(|row| rows.put(row));
        for (row, id) in self.receipts.into_iter().zip(self.receipt_ids) {
            rows.put(&Receipt { id, ..row });
        }
        self.orders.iter().for_each(|row| rows.put(row));
        self.open_orders.iter().for_each(|row| rows.put(row));
        self.lines.iter().for_each(|row| rows.put(row));
        self.items.iter().for_each(|row| rows.put(row));
        self.stock.iter().for_each(|row| rows.put(row));
    }
}
