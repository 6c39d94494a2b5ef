//! Creates and changes Kafka consumers. The module `records` executes their records.
//!
//! Invariant: each write of a consumer's row raises its epoch. Records that were fetched before a
//! change therefore never execute after it.

mod records;

use onebox_service::delivery::DeliveryResponse;
use onebox_service::delivery_rows::{DeliveryRow, LastError, activate, deactivate};
use onebox_service::kafka::{
    CONSUMER_SERIES_MAX, CONSUMERS_MAX, Consumer, ConsumerAction, PARKED_RECORDS_MAX, ParkedRecord,
    RecordId, SeriesMark,
};
use onebox_service::{Code, Fault, Keyspace, KeyspaceMut};

use super::Scope;
use crate::capabilities::seam::{CommandError, EntryContext, refuse};
use crate::log::row_changes::{LoggedKeyspace, RowChanges};

/// Executes an action on the consumer of `scope`.
pub(super) fn execute(
    entry: &mut EntryContext<'_>,
    scope @ Scope { tenant, name, .. }: Scope<'_>,
    action: ConsumerAction,
    log: &mut RowChanges,
) -> Result<DeliveryResponse, CommandError> {
    let space = &mut LoggedKeyspace { space: &mut entry.writer.state, log };
    let mut parked_records = Vec::new();
    let row = match (action, Consumer::get(space, tenant, &name)?) {
        (ConsumerAction::List(()), _) => {
            let consumers = Consumer::all(space, tenant, CONSUMERS_MAX)?;
            return Ok(DeliveryResponse { consumers, ..DeliveryResponse::default() });
        }
        (ConsumerAction::Create(new), None) => create(space, scope, new)?,
        (_, None) => return refuse(Code::NotFound, format!("the tenant has no consumer {name:?}")),
        (ConsumerAction::Create(new), Some(row)) if new.topic != row.topic => {
            let message = format!("the consumer {name:?} reads {}; use another name", row.topic);
            return refuse(Code::AlreadyExists, message);
        }
        (ConsumerAction::Create(new), Some(row)) => {
            store(space, scope, Consumer { methods: new.methods, ..row })?
        }
        (ConsumerAction::Get(()), Some(row)) => {
            parked_records = parked(space, scope, RecordId::default(), PARKED_RECORDS_MAX)?;
            row
        }
        (ConsumerAction::Delete(()), Some(row)) => delete(space, scope, &row).map(|()| row)?,
        (ConsumerAction::SetPaused(is_paused), Some(row)) => {
            match is_paused {
                true => deactivate::<Consumer>(space, tenant, name)?,
                false => activate::<Consumer>(space, tenant, name)?,
            }
            store(space, scope, Consumer { is_paused, ..row.without_error() })?
        }
        (ConsumerAction::Seek(to), Some(row)) => seek(space, scope, row, to)?,
        (ConsumerAction::Reset(()), Some(row)) => reset(space, scope, row)?,
        (ConsumerAction::Retry(()), Some(row)) => {
            let retrying = parked(space, scope, RecordId::default(), 1)?.pop().map(|it| it.id);
            store(space, scope, Consumer { retrying, ..row })?
        }
        (ConsumerAction::Discard(()), Some(row)) => {
            delete_parked(space, scope, |_| true)?;
            store(space, scope, Consumer { parked: 0, retrying: None, ..row })?
        }
        (ConsumerAction::Consume(fetched), Some(row)) => {
            records::consume(entry, scope, (row, fetched), log)?;
            return Ok(DeliveryResponse::default());
        }
    };
    entry.writer.rows_used += parked_records.len() as u64;
    Ok(DeliveryResponse { consumers: vec![row], parked_records, ..DeliveryResponse::default() })
}

fn create(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    new: Consumer,
) -> Result<Consumer, CommandError> {
    if Consumer::all(space, scope.tenant, CONSUMERS_MAX)?.len() == CONSUMERS_MAX {
        let message = format!("the tenant has {CONSUMERS_MAX} consumers already; delete one");
        return refuse(Code::ResourceExhausted, message);
    }
    activate::<Consumer>(space, scope.tenant, scope.name)?;
    Ok(store(space, scope, Consumer { name: scope.name.to_owned(), ..new })?)
}

fn delete(space: &mut dyn KeyspaceMut, scope: Scope<'_>, row: &Consumer) -> Result<(), Fault> {
    delete_parked(space, scope, |_| true)?;
    for partition in row.offsets.keys() {
        delete_marks(space, scope, *partition)?;
    }
    deactivate::<Consumer>(space, scope.tenant, scope.name)?;
    Consumer::delete(space, scope.tenant, &scope.name)
}

fn seek(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    mut row: Consumer,
    RecordId { partition, offset }: RecordId,
) -> Result<Consumer, CommandError> {
    let Some(old) = row.offsets.insert(partition, offset) else {
        let message = format!("{:?} has no partition {partition}; see `consumer list`", row.name);
        return refuse(Code::NotFound, message);
    };
    row.anchors.remove(&partition);
    row.lost_offsets.remove(&partition);
    if offset <= old {
        // The operator wants these records again, so they must not count as repeated or parked.
        row.marks -= delete_marks(space, scope, partition)?;
        row.parked -=
            delete_parked(space, scope, |id| id.partition == partition && id.offset >= offset)?;
    }
    Ok(store(space, scope, Consumer { retrying: None, ..row.without_error() })?)
}

/// Replaces the lost offsets. The marks of series stay, because a subscription may have repeated its
/// last batch in the new topic.
fn reset(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    mut row: Consumer,
) -> Result<Consumer, CommandError> {
    let lost = std::mem::take(&mut row.lost_offsets);
    if lost.is_empty() {
        let message = format!("{:?} has lost no offset; `consumer seek` changes one", row.name);
        return refuse(Code::FailedPrecondition, message);
    }
    for (&partition, lost) in &lost {
        row.anchors.remove(&partition);
        if let Some(offset) = lost.reset_to {
            row.offsets.insert(partition, offset);
        } else {
            row.offsets.remove(&partition);
            row.marks -= delete_marks(space, scope, partition)?;
        }
    }
    // Other records have these offsets now, and a retry would execute them a second time.
    row.parked -= delete_parked(space, scope, |id| {
        lost.get(&id.partition).is_some_and(|it| id.offset >= it.reset_to.unwrap_or(0))
    })?;
    Ok(store(space, scope, Consumer { retrying: None, ..row.without_error() })?)
}

fn store(space: &mut dyn KeyspaceMut, scope: Scope<'_>, row: Consumer) -> Result<Consumer, Fault> {
    let row = Consumer { epoch: scope.next_epoch(row.epoch), ..row };
    row.put(space, scope.tenant, &scope.name).map(|()| row)
}

fn parked_key(name: &str, id: RecordId) -> (&str, u32, u64) {
    (name, id.partition, id.offset)
}

/// Returns the parked records from an id on.
fn parked(
    space: &dyn Keyspace,
    Scope { tenant, name, .. }: Scope<'_>,
    from: RecordId,
    limit: usize,
) -> Result<Vec<ParkedRecord>, Fault> {
    ParkedRecord::range(space, tenant, (&parked_key(name, from), &(name, u64::MAX)), limit)
}

/// Returns the number of deleted rows.
fn delete_parked(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    is_selected: impl Fn(RecordId) -> bool,
) -> Result<u32, Fault> {
    let mut records = parked(space, scope, RecordId::default(), PARKED_RECORDS_MAX)?;
    records.retain(|record| is_selected(record.id));
    for record in &records {
        ParkedRecord::delete(space, scope.tenant, &parked_key(scope.name, record.id))?;
    }
    Ok(records.len() as u32)
}

/// Returns the number of deleted rows.
fn delete_marks(
    space: &mut dyn KeyspaceMut,
    Scope { tenant, name, .. }: Scope<'_>,
    partition: u32,
) -> Result<u32, Fault> {
    let keys = (&(name, partition), &(name, u64::from(partition) + 1));
    let marks = SeriesMark::range(space, tenant, keys, CONSUMER_SERIES_MAX)?;
    for mark in &marks {
        SeriesMark::delete(space, tenant, &(name, partition, mark.series))?;
    }
    Ok(marks.len() as u32)
}
