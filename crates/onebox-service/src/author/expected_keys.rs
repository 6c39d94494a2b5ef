//! Announces the keys in the fields marked `key_of` to the keyspace, before a feature or an `apply`
//! runs. This counts towards no budget, so the option never changes a result.

pub use crate::author::feature::EachKey;
use crate::{Event, Method, Rows, Tx};

/// Announces the keys of a request.
pub fn of_request<M: Method>(tx: &mut Tx<'_>, request: &M::Request) {
    M::request_keys(request, &mut |table, field| tx.rows().expect(table, field));
}

/// Announces the keys of an event.
pub fn of_event<E: Event>(rows: &mut Rows<'_>, event: &E) {
    E::event_keys(event, &mut |table, field| rows.expect(table, field));
}
