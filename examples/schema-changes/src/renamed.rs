//! The code of `renamed.proto`, which uses only the new names.

use onebox::prelude::*;

include!(concat!(env!("OUT_DIR"), "/renamed/schema.rs"));

impl Feature for Order {
    fn run(tx: &mut Tx<'_>, request: OrderRequest) -> Outcome<SellResponse> {
        let OrderRequest { format, price_cents } = request;
        if price_cents < 10 {
            return refuse(PriceTooLow { price_cents });
        }
        let order = tx.new_id();
        tx.record(Ordered { order, format, price_cents });
        Ok(SellResponse { order })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a sale gets an id")
                .when(OrderRequest { format: Format::Large.into(), price_cents: 250 })
                .returns(SellResponse { order: 1 })
                .records([Ordered { order: 1, format: Format::Large.into(), price_cents: 250 }]),
        ]
    }
}

impl Apply for Ordered {
    fn apply(self, rows: &mut Rows<'_>) {
        let Ordered { order, format, price_cents } = self;
        rows.put(&Purchase { number: order, format, price_cents });
    }
}

impl Query for ListOrders {
    fn run(reader: &Reader<'_>, request: ListSalesRequest) -> Outcome<ListSalesResponse> {
        let purchases = reader.purchases().all().filter(|row| row.price_cents >= request.floor);
        Ok(ListSalesResponse { purchases: purchases.collect() })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}
