//! The code of `released.proto`.

use onebox::prelude::*;

include!(concat!(env!("OUT_DIR"), "/released/schema.rs"));

impl Feature for Sell {
    fn run(tx: &mut Tx<'_>, SellRequest { size, cents }: SellRequest) -> Outcome<SellResponse> {
        if cents < 10 {
            return refuse(TooCheap { cents });
        }
        let sale = tx.new_id();
        tx.record(Sold { sale, size, cents });
        Ok(SellResponse { sale })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a sale gets an id")
                .when(SellRequest { size: Size::Big.into(), cents: 250 })
                .returns(SellResponse { sale: 1 })
                .records([Sold { sale: 1, size: Size::Big.into(), cents: 250 }]),
        ]
    }
}

impl Apply for Sold {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Sale { id: self.sale, size: self.size, cents: self.cents });
    }
}

impl Query for ListSales {
    fn run(reader: &Reader<'_>, request: ListSalesRequest) -> Outcome<ListSalesResponse> {
        let sales = reader.sales().all().filter(|sale| sale.cents >= request.min_cents);
        Ok(ListSalesResponse { sales: sales.collect() })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}
