//! The rules for the rows of subscriptions, outboxes and inboxes.
//!
//! Only the leader runs this code. The log contains the rows that a command wrote, and the other
//! replicas write the same rows. These changes are not events: otherwise the acknowledgement of an
//! event would be the next event of its subscription.

pub(crate) mod inboxes;
pub(crate) mod outboxes;
pub(crate) mod subscriptions;

use onebox_service::keyspace::EachRow;
use onebox_service::{Bytes, Code, Fault, Keyspace, KeyspaceMut, Refusal, TenantId, Time};

use crate::limits::DELIVERY_ERROR_BYTES_MAX;

/// The reason why a command failed.
#[derive(Debug)]
pub(crate) enum CommandError {
    /// The command has written nothing.
    Refused(Refusal),
    Fault(Fault),
}

impl From<Fault> for CommandError {
    fn from(fault: Fault) -> CommandError {
        CommandError::Fault(fault)
    }
}

pub(crate) fn refuse<T>(code: Code, message: impl Into<String>) -> Result<T, CommandError> {
    Err(CommandError::Refused(Refusal::platform(code, message)))
}

/// The tenant and the log time of a command, and the name of the row that it concerns.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scope<'s> {
    pub(crate) tenant: TenantId,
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

/// The rows that a command wrote, in order.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RowChanges {
    /// The changes.
    #[prost(message, repeated, tag = "1")]
    pub changes: Vec<RowChange>,
}

/// A row that was written or deleted.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RowChange {
    /// The whole key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// `None` if the row was deleted.
    #[prost(bytes = "vec", optional, tag = "2")]
    pub value: Option<Vec<u8>>,
}

impl RowChanges {
    pub(crate) fn apply(&self, space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
        self.changes.iter().try_for_each(|RowChange { key, value }| match value {
            Some(value) => space.put(key, value),
            None => space.delete(key),
        })
    }
}

/// A keyspace that records its writes for the log.
pub(crate) struct LoggedKeyspace<'k> {
    pub(crate) space: &'k mut dyn KeyspaceMut,
    pub(crate) log: &'k mut RowChanges,
}

impl Keyspace for LoggedKeyspace<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.space.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.space.scan(from, to, each)
    }
}

impl KeyspaceMut for LoggedKeyspace<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.log.changes.push(RowChange { key: key.to_vec(), value: Some(value.to_vec()) });
        self.space.put(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.log.changes.push(RowChange { key: key.to_vec(), value: None });
        self.space.delete(key)
    }
}
