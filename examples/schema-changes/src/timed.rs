//! The code of the builds in which each sale repeats on the next day.

use onebox::prelude::*;

use super::*;

impl Feature for Sell {
    fn run(tx: &mut Tx<'_>, request: SellRequest) -> Outcome<SellResponse> {
        let sale = tx.new_id();
        tx.record(Sold { sale, size: request.size, cents: request.cents });
        tx.schedule(tx.now() + onebox::Duration::from_days(1), &request);
        Ok(SellResponse { sale })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Sold {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Sale { id: self.sale, size: self.size, cents: self.cents });
    }
}

impl Query for ListSales {
    fn run(reader: &Reader<'_>, _request: ListSalesRequest) -> Outcome<ListSalesResponse> {
        Ok(ListSalesResponse { sales: reader.sales().all().collect() })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}
