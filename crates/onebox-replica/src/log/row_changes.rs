//! Rows that a leader writes, and logs as they are.

use onebox_service::keyspace::EachRow;
use onebox_service::{Bytes, Fault, Keyspace, KeyspaceMut, PersonKeys};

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

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.space.scan_backward(from, to, each)
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.space.person_keys()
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
