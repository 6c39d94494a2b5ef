//! Executes the fetched records of a consumer into the open entry.
//!
//! Invariant: an offset passes a record in the same entry that executes, parks or drops the record.

use std::collections::BTreeMap;

use onebox_service::delivery::BATCH_MAX;
use onebox_service::delivery_rows::{DeliveryRow, LastError};
use onebox_service::kafka::{
    CONSUMER_SERIES_MAX, Consumer, FetchedRecord, FetchedRecords, PARKED_RECORDS_MAX, ParkedRecord,
    RecordContent, RecordId, SeriesMark,
};
use onebox_service::message::{Origin, Receipt};
use onebox_service::mutant::mutant;
use onebox_service::pushed::with_active;
use onebox_service::request_rules::BrokenRule;
use onebox_service::timer::AnyRequest;
use onebox_service::{Cause, Code, Refusal, Time};

use super::{parked, parked_key, store};
use crate::capabilities::deliveries::execution::{Incoming, execute_incoming, must_end_batch};
use crate::capabilities::deliveries::{Scope, shortened};
use crate::capabilities::seam::{CommandError, EntryContext, refuse};
use crate::log::row_changes::{LoggedKeyspace, RowChanges};

/// The changes of one command. They are written after the last request, because they belong to the
/// last record of the command in the log.
struct Progress<'p> {
    scope: Scope<'p>,
    row: Consumer,
    /// By partition and series.
    marks: BTreeMap<(u32, u64), SeriesMark>,
    parked: Vec<ParkedRecord>,
}

/// Executes the first records. Fails only if the first one cannot be finished.
pub(super) fn consume(
    entry: &mut EntryContext<'_>,
    scope @ Scope { tenant, name, .. }: Scope<'_>,
    (row, fetched): (Consumer, FetchedRecords),
    log: &mut RowChanges,
) -> Result<(), CommandError> {
    if fetched.epoch != row.epoch && !mutant("kafka records of an old fetch executed") {
        return Ok(());
    }
    let retried = row.retrying;
    let mut progress = Progress { scope, row, marks: BTreeMap::new(), parked: Vec::new() };
    match retried {
        Some(id) => progress.retry(entry, id, &fetched)?,
        None => progress.advance(entry, &fetched)?,
    }
    let space = &mut LoggedKeyspace { space: &mut entry.writer.state, log };
    if let Some(id) = retried {
        ParkedRecord::delete(space, tenant, &parked_key(name, id))?;
        progress.row.retrying = parked(space, scope, id, 1)?.pop().map(|next| next.id);
    }
    for record in progress.parked {
        record.put(space, tenant, &parked_key(name, record.id))?;
    }
    for ((partition, series), mark) in progress.marks {
        mark.put(space, tenant, &(name, partition, series))?;
    }
    store(space, scope, progress.row)?;
    Ok(())
}

impl Progress<'_> {
    fn advance(
        &mut self,
        entry: &mut EntryContext<'_>,
        fetched: &FetchedRecords,
    ) -> Result<(), CommandError> {
        self.row.offsets.extend(&fetched.offsets);
        self.row.anchors.extend(&fetched.anchors);
        self.row.lost_offsets.clone_from(&fetched.lost_offsets);
        self.row.lag = fetched.lag;
        self.row.set_error(shortened(&fetched.error), fetched.reason_number);
        let rows_before = entry.writer.rows_used;
        for (position, record) in fetched.records.iter().enumerate().take(BATCH_MAX) {
            let RecordId { partition, offset } = record.id;
            match self.finish_unless_repeated(entry, record) {
                Err(CommandError::Refused(_)) if position > 0 => break,
                Err(CommandError::Refused(it)) => {
                    let message =
                        format!("{} (partition {partition}, offset {offset})", it.message);
                    return Err(CommandError::Refused(Refusal { message, ..it }));
                }
                result => result?,
            }
            self.row.offsets.insert(partition, offset.saturating_add(1));
            if let Some(anchor) = self.row.anchors.get_mut(&partition) {
                anchor.pass(record.fingerprint);
            }
            self.row.lag = self.row.lag.saturating_sub(1);
            if must_end_batch(entry, rows_before) {
                break;
            }
        }
        Ok(())
    }

    /// Finishes a parked record. After a failure it stays parked, so that it blocks no other one.
    fn retry(
        &mut self,
        entry: &mut EntryContext<'_>,
        id: RecordId,
        fetched: &FetchedRecords,
    ) -> Result<(), CommandError> {
        self.row.parked -= 1;
        match fetched.records.first().filter(|record| record.id == id) {
            Some(record) => self.finish(entry, record),
            None if fetched.error.is_empty() => self.park(id, "the topic no longer has it"),
            None => self.park(id, &fetched.error),
        }
    }

    fn finish_unless_repeated(
        &mut self,
        entry: &mut EntryContext<'_>,
        record: &FetchedRecord,
    ) -> Result<(), CommandError> {
        let Some(mark) = record.mark else { return self.finish(entry, record) };
        let (Scope { tenant, name, .. }, partition) = (self.scope, record.id.partition);
        let last = match self.marks.get(&(partition, mark.series)) {
            Some(last) => Some(*last),
            None => SeriesMark::get(&entry.writer.state, tenant, &(name, partition, mark.series))?,
        };
        if last.is_some_and(|last| !follows(mark, last)) && !mutant("repeated kafka event executed")
        {
            self.row.repeated += 1;
            return Ok(());
        }
        if last.is_none() && self.row.marks as usize >= CONSUMER_SERIES_MAX {
            let message = format!(
                "the consumer has met {CONSUMER_SERIES_MAX} series; `consumer seek` to the current \
                 offset forgets those of a partition"
            );
            return refuse(Code::ResourceExhausted, message);
        }
        self.finish(entry, record)?;
        self.row.marks += u32::from(last.is_none());
        self.marks.insert((partition, mark.series), mark);
        Ok(())
    }

    fn finish(
        &mut self,
        entry: &mut EntryContext<'_>,
        record: &FetchedRecord,
    ) -> Result<(), CommandError> {
        match &record.content {
            Some(RecordContent::Request(request)) => self.execute(entry, record, request)?,
            Some(RecordContent::Unreadable(error)) => self.park(record.id, error)?,
            None => self.row.ignored += 1,
        }
        Ok(())
    }

    fn execute(
        &mut self,
        entry: &mut EntryContext<'_>,
        record: &FetchedRecord,
        request: &AnyRequest,
    ) -> Result<(), CommandError> {
        let (id, time_ms, now) = (record.id, record.fingerprint.time_ms, self.scope.now);
        // A topic that was created again has other records at the same offsets.
        let place = [id.partition.into(), id.offset, time_ms].map(u64::to_le_bytes);
        let due = if time_ms == 0 { now } else { now.min(Time(time_ms.saturating_mul(1_000))) };
        let cleared = match admit(entry, request)? {
            Ok(cleared) => cleared,
            Err(broken) => return self.park(id, &broken.message),
        };
        let incoming = Incoming {
            tenant: self.scope.tenant,
            tenant_name: self.scope.tenant_name,
            from: &self.row.sender(),
            source: "",
            number: id.offset,
            cause: Cause::resendable(&[self.scope.name.as_bytes(), place.as_flattened()], due),
            name: request.name(),
            body: cleared.as_deref().unwrap_or(&request.value),
            has_reply: false,
            origin: Origin::Sent,
            skip: None,
        };
        // The command cannot fail after it has logged a refusal.
        self.check_room()?;
        let Receipt { refusal, reason, .. } = execute_incoming(entry, &incoming)?;
        if !refusal.is_empty() {
            return self.park(id, &format!("{refusal}: {reason}"));
        }
        self.row.executed += 1;
        Ok(())
    }

    fn check_room(&self) -> Result<(), CommandError> {
        if self.row.parked as usize >= PARKED_RECORDS_MAX {
            let message = format!(
                "{PARKED_RECORDS_MAX} records are parked; use `consumer retry` or `consumer discard`"
            );
            return refuse(Code::ResourceExhausted, message);
        }
        Ok(())
    }

    fn park(&mut self, id: RecordId, error: &str) -> Result<(), CommandError> {
        self.check_room()?;
        self.row.parked += 1;
        self.parked.push(ParkedRecord { id, error: shortened(error) });
        Ok(())
    }
}

/// Returns true if an event is new in its partition, where events first appear in order.
///
/// A restored or recovered producer writes old events again, and gives the numbers of its lost
/// events to new ones. Only the new events have a later time.
fn follows(event: SeriesMark, last: SeriesMark) -> bool {
    event.sequence > last.sequence || event.time > last.time
}

/// Applies the request rules, and clears the fields that no outside sender can set.
fn admit(
    entry: &EntryContext<'_>,
    request: &AnyRequest,
) -> Result<Result<Option<Vec<u8>>, BrokenRule>, CommandError> {
    let service = &*entry.writer.service;
    let Some(method) = service.schema().feature_of_request(request.name()) else {
        return Ok(Ok(None));
    };
    let rules = with_active(service, &entry.writer.state, method, |it, id| it.request_rules(id))?;
    Ok(rules.map_or(Ok(None), |rules| rules.admit(&request.value, entry.writer.open.time)))
}
