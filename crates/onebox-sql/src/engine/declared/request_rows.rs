//! The rows of a request as a keyspace, so that SQL has the budget of the request, sees its writes
//! and the values of persons, and wakes a live query.

use std::ops::RangeInclusive;

use onebox_service::keyspace::{self, EachRow};
use onebox_service::tx::ScanPage;
use onebox_service::untyped::RequestAccess;
use onebox_service::{Bytes, Fault, Keyspace, Outcome};

use crate::{Direction, Event, EventBatches, Events};

/// Has only the keys of the request's tenant. A fault unwinds, as in any request.
pub(super) struct RequestRows<'r>(pub(super) &'r dyn RequestAccess);

impl Keyspace for RequestRows<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let mut value = Vec::new();
        Ok(self.copy_value(key, &mut value)?.then(|| value.into()))
    }

    fn copy_value(&self, key: &[u8], out: &mut Vec<u8>) -> Result<bool, Fault> {
        let (key, mut is_found) = (keyspace::split(key).expect("the key has a head"), false);
        self.0.read_ahead(ScanPage::Selected, &mut || {
            let fields = |out: &mut Vec<u8>| out.extend_from_slice(key.fields);
            self.0.with_value((key.table, key.index), &fields, &mut |value| {
                value.clone_into(out);
                is_found = true;
            });
        });
        Ok(is_found)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.0.read_ahead(ScanPage::Selected, &mut || self.0.scan(from, to, each));
        Ok(())
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.0.read_ahead(ScanPage::Selected, &mut || self.0.scan_backward(from, to, each));
        Ok(())
    }
}

/// A method has no table of events.
pub(super) struct NoEvents;

impl Events for NoEvents {
    fn scan(&self, _: RangeInclusive<u64>, _: Direction) -> Outcome<EventBatches<'_>> {
        Ok(Box::new(|| Ok(None)))
    }

    fn format(&self, _: &Event) -> Option<(String, String)> {
        None
    }
}
