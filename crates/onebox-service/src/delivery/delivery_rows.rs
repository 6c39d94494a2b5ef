//! Stores the rows of messages and subscriptions in the platform table of their tenant.
//!
//! The platform also has an index of the *active* rows of all tenants: outboxes with messages, and
//! webhooks that are not paused. The leader finds its work there.

use std::ops::ControlFlow;

use prost::Message;

use crate::delivery::kafka::Consumer;
use crate::delivery::message::{MessageSent, Outbox, OutboxCount, Receipt};
use crate::delivery::ordering::OpenValue;
use crate::delivery::{Inbox, ParkedEvent, Source, Subscription};
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers;
pub use crate::storage::row_numbers::ACTIVE;
use crate::{
    Fault, FaultKind, Key, Keyspace, KeyspaceMut, Reason, Sealed, TenantId, released_texts,
};

/// A row in the platform table of a tenant. All methods return the fault of reading a row.
pub trait DeliveryRow: Message + Default {
    /// The index in the platform table.
    const INDEX: u32;

    /// Returns the row with this key.
    fn get(space: &dyn Keyspace, tenant: TenantId, key: &impl Key) -> Result<Option<Self>, Fault> {
        let row = space.get(&keyspace::key(tenant, PLATFORM_TABLE, Self::INDEX, key))?;
        row.map(|row| decode(&row)).transpose()
    }

    /// Returns at most `limit` rows whose keys are from `from` on and before `to`.
    fn range(
        space: &dyn Keyspace,
        tenant: TenantId,
        (from, to): (&impl Key, &impl Key),
        limit: usize,
    ) -> Result<Vec<Self>, Fault> {
        let from = keyspace::key(tenant, PLATFORM_TABLE, Self::INDEX, from);
        let to = keyspace::key(tenant, PLATFORM_TABLE, Self::INDEX, to);
        let mut rows = Vec::new();
        space.scan(&from, &to, &mut |_, row| {
            rows.push(decode(row));
            if rows.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        rows.into_iter().collect()
    }

    /// Returns at most `limit` rows of a type whose key is a name.
    fn all(space: &dyn Keyspace, tenant: TenantId, limit: usize) -> Result<Vec<Self>, Fault> {
        // In keys, numbers sort after all strings.
        Self::range(space, tenant, (&"", &0), limit)
    }

    /// Writes this row.
    fn put(
        &self,
        space: &mut dyn KeyspaceMut,
        tenant: TenantId,
        key: &impl Key,
    ) -> Result<(), Fault> {
        space.put(&keyspace::key(tenant, PLATFORM_TABLE, Self::INDEX, key), &self.encode_to_vec())
    }

    /// Deletes the row with this key.
    fn delete(space: &mut dyn KeyspaceMut, tenant: TenantId, key: &impl Key) -> Result<(), Fault> {
        space.delete(&keyspace::key(tenant, PLATFORM_TABLE, Self::INDEX, key))
    }
}

macro_rules! rows {
    ($($row:ty = $index:expr;)+) => {
        $(impl DeliveryRow for $row {
            const INDEX: u32 = $index;
        })+
    };
}
rows! {
    Outbox = row_numbers::OUTBOX;
    OutboxCount = row_numbers::OUTBOX_COUNT;
    MessageSent<Sealed> = row_numbers::MESSAGE;
    Receipt = row_numbers::RECEIPT;
    Inbox = row_numbers::INBOX;
    Source = row_numbers::SOURCE;
    Subscription = row_numbers::SUBSCRIPTION;
    ParkedEvent = row_numbers::PARKED_EVENT;
    OpenValue = row_numbers::OPEN_VALUE;
}

/// A row with the error of its last delivery.
pub trait LastError {
    /// Returns the reason for the error, if it has one.
    fn reason(&self) -> Option<Reason>;

    /// Replaces the error.
    fn set_error(&mut self, error: String, reason_number: u32);

    /// Returns this row as after a success.
    #[must_use]
    fn without_error(self) -> Self;

    /// Returns true if the delivery waits for an operator. Another attempt would stop another leader.
    fn is_parked(&self) -> bool {
        self.reason() == Some(Reason::DeliveryParked)
    }
}

macro_rules! last_errors {
    ($($row:ident),+) => {
        $(impl LastError for $row {
            fn reason(&self) -> Option<Reason> {
                match self.reason_number {
                    0 => released_texts::reason_of_delivery(&self.error),
                    number => Reason::from_number(number),
                }
            }

            fn set_error(&mut self, error: String, reason_number: u32) {
                (self.error, self.reason_number) = (error, reason_number);
            }

            fn without_error(self) -> Self {
                $row { error: String::new(), reason_number: 0, ..self }
            }
        })+
    };
}
last_errors!(Outbox, Source, Consumer, ParkedEvent);

/// Adds a row to the index of active rows.
///
/// # Errors
/// The fault of reading a row.
pub fn activate<R: DeliveryRow>(
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    name: &str,
) -> Result<(), Fault> {
    space.put(&active_key::<R>(tenant, name), &[])
}

/// Removes a row from the index of active rows.
///
/// # Errors
/// The fault of reading a row.
pub fn deactivate<R: DeliveryRow>(
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    name: &str,
) -> Result<(), Fault> {
    space.delete(&active_key::<R>(tenant, name))
}

fn active_key<R: DeliveryRow>(tenant: TenantId, name: &str) -> Vec<u8> {
    keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, ACTIVE, &(R::INDEX, tenant.0, name))
}

fn decode<R: DeliveryRow>(row: &[u8]) -> Result<R, Fault> {
    R::decode(row).map_err(|_| {
        let detail = "the row of a message or a subscription is invalid";
        Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
    })
}
