//! Lists the kinds of requests that the timers of a tenant store, in bounded pages.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use onebox_service::timer::{self, TimerId};
use onebox_service::workflow::Wake;
use onebox_service::{Fault, Keyspace, TenantId};

use super::TIMERS_READ_MAX;

/// The stored bytes after which a page ends.
const READ_BYTES_MAX: usize = 1 << 20;

/// The requests of some timers. The timers that wake runs of workflows do not count.
#[derive(Debug, Default)]
pub struct StoredRequests {
    /// The full names of the requests.
    pub names: BTreeSet<String>,
    /// The number of timers that were read.
    pub examined: usize,
    /// The first timer of the next page.
    pub next: Option<TimerId>,
}

impl StoredRequests {
    /// Reads the page that begins at `from`.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn read(space: &dyn Keyspace, tenant: TenantId, from: TimerId) -> Result<Self, Fault> {
        let (mut page, mut bytes) = (StoredRequests::default(), 0);
        timer::list(space, tenant, from, &mut |timer| {
            if page.examined == TIMERS_READ_MAX || bytes >= READ_BYTES_MAX {
                page.next = Some(timer.id());
                return ControlFlow::Break(());
            }
            let request = timer.request.unwrap_or_default();
            page.examined += 1;
            bytes += request.value.len();
            page.names
                .extend(Wake::in_request(&request).is_none().then(|| request.name().to_owned()));
            ControlFlow::Continue(())
        })?;
        Ok(page)
    }
}
