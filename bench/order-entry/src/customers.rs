//! Finds the customer that a request names.

use onebox::prelude::*;

use crate::{Customer, NotFound, Tables};

/// Finds a customer by id, or else the middle one of those with a last name.
pub(crate) fn find_customer(
    read: &impl Read,
    (warehouse, district): (u32, u32),
    id: u32,
    last: &str,
) -> Outcome<Customer> {
    let found = if id > 0 {
        read.customers().get((warehouse, district, id))
    } else {
        let all = read.customers().by_warehouse_district_last(warehouse, district, last);
        let namesakes = Vec::from_iter(all);
        let middle = namesakes.len().saturating_sub(1) / 2;
        namesakes.into_iter().nth(middle)
    };
    found.map_or_else(|| not_found("customer"), Ok)
}

pub(crate) fn not_found<T>(kind: &str) -> Outcome<T> {
    refuse(NotFound { kind: kind.into() })
}
