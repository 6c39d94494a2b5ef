//! The code of the builds with the open version 2, in which a sale also records its tax.

use onebox::prelude::*;

use super::*;

impl Feature for Sell {
    fn run(tx: &mut Tx<'_>, SellRequest { size, cents }: SellRequest) -> Outcome<SellResponse> {
        let sale = tx.new_id();
        if tx.version() < 2 {
            tx.record(Sold { sale, size, cents, note: "".into() });
        } else {
            tx.record(Sold { sale, size, cents, note: "taxed".into() });
            tx.record(Taxed { sale, tax: 7 });
        }
        Ok(SellResponse { sale })
    }

    fn specs() -> Vec<Spec> {
        let sold = Sold { sale: 1, size: Size::Big.into(), cents: 250, note: "taxed".into() };
        vec![
            spec("a sale gets an id")
                .when(SellRequest { size: Size::Big.into(), cents: 250 })
                .returns(SellResponse { sale: 1 })
                .records(events![sold, Taxed { sale: 1, tax: 7 }]),
        ]
    }
}

impl Apply for Sold {
    fn apply(self, rows: &mut Rows<'_>) {
        let fee = if self.note.is_empty() { 0 } else { FEE_CENTS };
        rows.put(&Sale { id: self.sale, size: self.size, cents: self.cents + fee });
    }
}

impl Apply for Taxed {
    fn apply(self, _rows: &mut Rows<'_>) {}
}

impl Query for ListSales {
    fn run(reader: &Reader<'_>, _request: ListSalesRequest) -> Outcome<ListSalesResponse> {
        Ok(ListSalesResponse { sales: reader.sales().all().collect() })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}
