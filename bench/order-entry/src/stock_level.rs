//! Counts the items of the last 20 orders whose stock is low.

use std::collections::BTreeSet;

use onebox::prelude::*;

use crate::customers::not_found;
use crate::{Line, NotFound, StockLevel, StockLevelRequest, StockLevelResponse, Tables};

impl Query for StockLevel {
    fn run(reader: &Reader<'_>, request: StockLevelRequest) -> Outcome<StockLevelResponse> {
        let StockLevelRequest { warehouse, district, threshold } = request;
        let Some(area) = reader.districts().get((warehouse, district)) else {
            return not_found("district");
        };
        // `range` covers only the last field of the key, so the scan begins after a line 0.
        let order_id = area.next_order.saturating_sub(20);
        let start = Line { warehouse, district, order_id, ..Line::default() };
        let lines = reader.lines().by_warehouse_district(warehouse, district).after(&start);
        let items = BTreeSet::from_iter(lines.map(|line| line.item));
        let stock = items.into_iter().filter_map(|item| reader.stock().get((warehouse, item)));
        Ok(StockLevelResponse { low: stock.filter(|it| it.quantity < threshold).count() as u32 })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("an unknown district has no level")
                .when(StockLevelRequest { district: 1, ..StockLevelRequest::default() })
                .refused(NotFound { kind: "district".into() }),
        ]
    }
}
