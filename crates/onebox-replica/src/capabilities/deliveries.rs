//! The rules for the rows of subscriptions, outboxes and inboxes.
//!
//! Only the leader runs this code. The log contains the rows that a command wrote, and the other
//! replicas write the same rows. These changes are not events: otherwise the acknowledgement of an
//! event would be the next event of its subscription.

pub mod backlog;
pub mod calls;
mod consumers;
pub mod dispatcher;
mod doubts;
pub(crate) mod execution;
pub(crate) mod inboxes;
pub(super) mod monitors;
mod open_values;
pub(crate) mod outboxes;
mod parking;
mod refused;
mod repetition;
mod replies;
pub(crate) mod subscriptions;
pub mod topic_reader;
mod value_leases;

use onebox_service::timer::{AnyRequest, TimerId};
use onebox_service::{Payload, TenantId, Time, personal};

use crate::limits::DELIVERY_ERROR_BYTES_MAX;

/// The tenant and the log time of a command, and the name of the row that it concerns.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scope<'s> {
    pub(crate) tenant: TenantId,
    pub(crate) tenant_name: &'s str,
    pub(crate) name: &'s str,
    pub(crate) now: Time,
}

impl Scope<'_> {
    /// Returns the epoch after this one. It grows with log time, so that a row that was created
    /// again, or restored from a backup, does not repeat an epoch.
    fn next_epoch(self, epoch: u64) -> u64 {
        (epoch + 1).max(self.now.0)
    }
}

/// Returns the beginning of an error, for a row.
pub(crate) fn shortened(error: &str) -> String {
    error[..error.floor_char_boundary(DELIVERY_ERROR_BYTES_MAX)].to_owned()
}

/// Returns the [`request_hash`](onebox_service::message::Receipt::request_hash) of a message.
pub fn request_hash(request: &AnyRequest<impl Payload>, sent_at: u64) -> u64 {
    personal::identity(request.value.content()).unwrap_or_else(|| TimerId::of(request).0 as u64)
        ^ sent_at
}
