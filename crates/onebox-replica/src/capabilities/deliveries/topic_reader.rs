//! Serves the fetches of one Kafka consumer. The node and the simulator provide the broker.
//!
//! Invariant: a record is returned only if the anchor of its partition has held *after* the record
//! was read. An earlier check would not do, because a Kafka client continues in a new topic of the
//! same name without an error.
//!
//! The reader keeps its records until a fetch begins after them, because the leader may execute only
//! a part of a batch, and because one check then covers many batches.

mod broker;
mod continuity;

use std::collections::BTreeMap;

use onebox_service::delivery::BATCH_BYTES;
use onebox_service::kafka::{
    Consumer, FetchedRecord, FetchedRecords, RecordId, TOPIC_PARTITIONS_MAX,
};
use onebox_service::mutant::mutant;
use prost::Message;

pub use self::broker::{Backlog, Broker, ByPartition, FINGERPRINTS_MAX, Polled};
use super::dispatcher::{Failure, FailureKind, Fetch};
use crate::limits::SECOND;

/// Microseconds between two checks of all partitions. A check finds new partitions, and notices that
/// the brokers are down.
const CHECK_INTERVAL: u64 = 10 * SECOND;

/// The state between the fetches of a consumer.
#[derive(Debug)]
pub struct TopicReader {
    open_transaction_micros_max: u64,
    stream: Option<Stream>,
    /// The offset at which an open transaction holds a partition, and the time since then.
    held: ByPartition<(u64, u64)>,
}

/// The progress since the last [`Broker::assign`].
#[derive(Debug)]
struct Stream {
    /// The row of the last fetch.
    row: Consumer,
    /// All records between the offsets of `row` and `next`.
    records: Vec<FetchedRecord>,
    next: ByPartition<u64>,
    checked_at: u64,
    /// The [late offsets](continuity::find_late_offsets) of the last check, which were harmless.
    late_offsets: ByPartition<u64>,
}

impl TopicReader {
    /// Creates a reader that reports a transaction which holds a partition for longer than this.
    #[must_use]
    pub fn new(open_transaction_micros_max: u64) -> TopicReader {
        TopicReader { open_transaction_micros_max, stream: None, held: BTreeMap::new() }
    }

    /// Returns the next records, or a change that the row needs first. `now` is in microseconds.
    ///
    /// # Errors
    /// The failure of the broker.
    pub fn read(
        &mut self,
        now: u64,
        fetch: &Fetch,
        broker: &mut dyn Broker,
    ) -> Result<FetchedRecords, Failure> {
        let mut kept = self.stream.take().and_then(|stream| stream.advance(&fetch.row));
        if let Some(id) = fetch.row.retrying {
            return read_parked(fetch, id, broker);
        }
        let checked_at = kept.as_ref().map(|it| it.checked_at);
        let checked_at = checked_at.filter(|at| now < at + CHECK_INTERVAL && !needs_check(fetch));
        if checked_at.is_none() {
            let mut is_unchanged = false;
            if let Some(stream) = kept.as_mut().filter(|_| !needs_check(fetch))
                && let Some(late) = continuity::find_late_offsets(&fetch.row, broker)?
            {
                is_unchanged = late.is_empty() || late == stream.late_offsets;
                stream.late_offsets = late;
            }
            if !is_unchanged && let Some(change) = check_partitions(fetch, broker)? {
                return Ok(change);
            }
        }
        let mut stream = kept.map_or_else(|| Stream::open(&fetch.row, broker), Ok)?;
        stream.checked_at = checked_at.unwrap_or(now);
        if stream.records.is_empty()
            && let Some(change) = stream.fill(fetch, broker)?
        {
            return Ok(change);
        }
        let backlog = broker.backlog(&stream.next);
        let held = self.report_transactions(now, &backlog);
        let leaderless = require_leaders(broker, |_| true).err().map(|it| it.error);
        let fetched = FetchedRecords {
            records: stream.batch(fetch.limit),
            offsets: stream.passed_markers(),
            lag: backlog.values().map(|it| it.offsets).sum::<u64>() + stream.records.len() as u64,
            error: leaderless.or(held).unwrap_or_default(),
            ..FetchedRecords::default()
        };
        self.stream = Some(stream);
        Ok(fetched)
    }

    fn report_transactions(&mut self, now: u64, backlog: &ByPartition<Backlog>) -> Option<String> {
        let held = backlog.iter().filter_map(|(partition, backlog)| {
            let offset = backlog.held_at?;
            let earlier = self.held.get(partition).filter(|(earlier, _)| *earlier == offset);
            Some((*partition, earlier.copied().unwrap_or((offset, now))))
        });
        self.held = held.collect();
        let is_late = |since: u64| now - since > self.open_transaction_micros_max;
        let (partition, (offset, _)) = self.held.iter().find(|(_, (_, since))| is_late(*since))?;
        Some(format!(
            "an open transaction holds partition {partition} at offset {offset}; let its producer \
             end it, or run Kafka's `kafka-transactions.sh abort` with `--partition {partition} \
             --start-offset {offset}`"
        ))
    }
}

impl Stream {
    fn open(row: &Consumer, broker: &mut dyn Broker) -> Result<Stream, Failure> {
        broker.assign(&row.offsets)?;
        Ok(Stream {
            row: row.clone(),
            records: Vec::new(),
            next: row.offsets.clone(),
            checked_at: 0,
            late_offsets: ByPartition::new(),
        })
    }

    /// Drops the finished records. Returns `None` unless these records explain the new row.
    fn advance(mut self, row: &Consumer) -> Option<Stream> {
        let Consumer { methods, offsets, mut anchors, .. } = self.row;
        let is_within = methods == row.methods
            && offsets.keys().eq(row.offsets.keys())
            && row.offsets.iter().all(|(it, from)| (offsets[it]..=self.next[it]).contains(from));
        if !is_within {
            return None;
        }
        for record in self.records.extract_if(.., |it| it.id.offset < row.offsets[&it.id.partition])
        {
            anchors.entry(record.id.partition).and_modify(|it| it.pass(record.fingerprint));
        }
        self.row = row.clone();
        (anchors == row.anchors).then_some(self)
    }

    /// Reads further records. Returns the result of the fetch if the stream cannot continue.
    fn fill(
        &mut self,
        fetch: &Fetch,
        broker: &mut dyn Broker,
    ) -> Result<Option<FetchedRecords>, Failure> {
        let Some(Polled { records, next }) = broker.poll()? else {
            let rejected =
                Failure::new(FailureKind::Temporary, "the broker has rejected an offset");
            return check_partitions(fetch, broker)?.map(Some).ok_or(rejected);
        };
        let mut moved = ByPartition::new();
        for (partition, from) in &fetch.row.offsets {
            let has_moved = next.get(partition).is_some_and(|next| next > from);
            if let Some(mut anchor) =
                fetch.row.anchors.get(partition).copied().filter(|_| has_moved)
            {
                // Without an earlier record, the first new one must vouch for the others.
                if anchor.last.is_none() {
                    let first = records.iter().find(|it| it.id.partition == *partition);
                    anchor.last = first.map(|it| it.fingerprint);
                }
                moved.insert(*partition, anchor);
            }
        }
        if mutant("kafka anchor not checked after a read") {
            moved.clear();
        }
        let changed = continuity::find_changes(&moved, &fetch.row.offsets, broker)?;
        if !changed.is_empty() {
            if let Some(change) = check_partitions(fetch, broker)? {
                return Ok(Some(change));
            }
            require_leaders(broker, |it| changed.contains_key(&it))?;
            if changed.keys().any(|partition| fetch.row.anchors[partition].last.is_none()) {
                return Ok(Some(without_records(&fetch.row)));
            }
        }
        self.records = records;
        self.next.extend(next);
        Ok(None)
    }

    fn batch(&self, limit: usize) -> Vec<FetchedRecord> {
        let mut bytes = 0;
        let records = self.records.iter().take(limit).take_while(|record| {
            let has_room = bytes < BATCH_BYTES;
            bytes += record.encoded_len();
            has_room
        });
        records.cloned().collect()
    }

    /// Returns the offsets after markers and aborted records. If they were not stored, the expiry of
    /// a marker would look like the loss of a record.
    fn passed_markers(&self) -> ByPartition<u64> {
        let mut offsets = self.next.clone();
        for record in &self.records {
            offsets.remove(&record.id.partition);
        }
        offsets.retain(|partition, next| *next > self.row.offsets[partition]);
        offsets
    }
}

fn needs_check(Fetch { row, .. }: &Fetch) -> bool {
    !row.lost_offsets.is_empty() || row.anchors.len() < row.offsets.len()
}

fn without_records(row: &Consumer) -> FetchedRecords {
    FetchedRecords { lag: row.lag, ..FetchedRecords::default() }
}

/// Fails if the last check has left out a partition that the caller needs.
fn require_leaders(broker: &dyn Broker, is_needed: impl Fn(u32) -> bool) -> Result<(), Failure> {
    let Some(partition) = broker.leaderless().iter().find(|it| is_needed(**it)) else {
        return Ok(());
    };
    let error = format!("partition {partition} has no leader that responds; check its brokers");
    Err(Failure::new(FailureKind::Temporary, error))
}

/// Returns the lost offsets, or else the new partitions and anchors, if there are any.
fn check_partitions(
    fetch: &Fetch,
    broker: &mut dyn Broker,
) -> Result<Option<FetchedRecords>, Failure> {
    let row = &fetch.row;
    let bounds = broker.bounds()?;
    // Any other partition is checked when it next has records.
    require_leaders(broker, |it| {
        !row.offsets.contains_key(&it)
            || row.lost_offsets.contains_key(&it)
            || !row.anchors.contains_key(&it)
    })?;
    if bounds.len() > TOPIC_PARTITIONS_MAX {
        let error =
            format!("it has {} partitions; the limit is {TOPIC_PARTITIONS_MAX}", bounds.len());
        return Err(Failure::new(FailureKind::Temporary, error));
    }
    if let Some(report) = continuity::report_lost_offsets(fetch, &bounds, broker)? {
        return Ok(Some(report));
    }
    let mut change = without_records(row);
    for (partition, bounds) in bounds.iter().filter(|(it, _)| !row.offsets.contains_key(it)) {
        let offset = match row.offsets.is_empty() {
            true if row.starts_at_end => bounds.end,
            true => bounds.start,
            // All records of an added partition are new, so an expired one is a loss.
            false => 0,
        };
        change.offsets.insert(*partition, offset);
    }
    let offsets = row.offsets.iter().chain(&change.offsets);
    let passed = offsets
        .filter(|(partition, _)| !row.anchors.contains_key(partition))
        .map(|(partition, next)| (*partition, bounds[partition].start..*next));
    change.anchors = continuity::new_anchors(passed.collect(), broker)?;
    let is_needed = !change.offsets.is_empty() || needs_check(fetch);
    Ok(is_needed.then_some(change))
}

/// Reads a parked record, unless another record may have taken its offset.
fn read_parked(
    fetch: &Fetch,
    id: RecordId,
    broker: &mut dyn Broker,
) -> Result<FetchedRecords, Failure> {
    let records = Vec::from_iter(broker.record(id)?);
    let bounds = broker.bounds()?;
    require_leaders(broker, |it| it == id.partition)?;
    Ok(match continuity::report_lost_offsets(fetch, &bounds, broker)? {
        Some(FetchedRecords { error, .. }) => {
            FetchedRecords { error, ..without_records(&fetch.row) }
        }
        None => FetchedRecords { records, ..without_records(&fetch.row) },
    })
}
