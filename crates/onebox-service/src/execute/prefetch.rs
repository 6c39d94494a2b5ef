//! Loads the rows of a waiting request into memory, so that its execution does not wait for the
//! disk.
//!
//! The prefetch runs the feature and discards the result. An overlay in memory receives the writes,
//! so that the keyspace does not change.

use crate::author::context::{Context, RecordedEvents};
use crate::execute::execute;
use crate::storage::overlay::Overlay;
use crate::{Keyspace, MethodId, Service};

/// Runs a request to read its rows. Discards the result and does not change `keyspace`.
pub fn prefetch(
    service: &dyn Service,
    method: MethodId,
    request: &[u8],
    keyspace: &dyn Keyspace,
    context: &Context<'_>,
) {
    let mut overlay = Overlay::new(keyspace);
    // Even a refused or failed request has read its rows.
    let _ =
        execute(service, method, request, &mut overlay, context, &mut RecordedEvents::default());
}
