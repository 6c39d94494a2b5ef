//! Determines whether the offsets of a consumer still follow the records that it has passed.
//!
//! Retention and compaction only remove records, so a missing record proves nothing. A partition
//! was replaced if it ends before the offset, or if it has a record before the offset that the
//! consumer cannot have passed.

use std::ops::Range;

use onebox_service::kafka::{Anchor, Consumer, FetchedRecords, LostOffset};
use onebox_service::mutant::mutant;

use super::{Broker, ByPartition, FINGERPRINTS_MAX};
use crate::capabilities::deliveries::dispatcher::{Failure, FailureKind, Fetch};
use crate::capabilities::deliveries::shortened;

/// The difference between an anchor and its partition.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Change {
    /// The last passed record is gone.
    Removed,
    /// The partition has a record that the consumer has not passed.
    Replaced,
}

/// Describes the last records of these ranges.
pub(super) fn new_anchors(
    mut passed: ByPartition<Range<u64>>,
    broker: &mut dyn Broker,
) -> Result<ByPartition<Anchor>, Failure> {
    for range in passed.values_mut() {
        range.start =
            range.start.clamp(range.end.saturating_sub(FINGERPRINTS_MAX as u64), range.end);
    }
    let anchors = broker.fingerprints(&passed)?.into_iter().map(|(partition, records)| {
        // A record at an expired offset also reveals a new topic.
        let from = passed[&partition].end.saturating_sub(FINGERPRINTS_MAX as u64);
        let mut anchor = Anchor { from, ..Anchor::default() };
        records.into_iter().for_each(|record| anchor.pass(record));
        (partition, anchor)
    });
    Ok(anchors.collect())
}

/// Reads each partition from the last record of its anchor to its offset.
pub(super) fn find_changes(
    anchors: &ByPartition<Anchor>,
    offsets: &ByPartition<u64>,
    broker: &mut dyn Broker,
) -> Result<ByPartition<Change>, Failure> {
    let ranges = anchors.iter().map(|(partition, anchor)| match anchor.last {
        Some(last) => (*partition, last.offset..offsets[partition].max(last.offset + 1)),
        None => (*partition, anchor.from..offsets[partition]),
    });
    let changes = broker
        .fingerprints(&ranges.collect())?
        .into_iter()
        .filter(|(partition, found)| found[..] != *anchors[partition].last.as_slice())
        .map(|(it, found)| (it, if found.is_empty() { Change::Removed } else { Change::Replaced }));
    Ok(changes.collect())
}

/// Returns the first passed offsets whose timestamps are later than the anchors, or `None` if the
/// topic does not fit a consumer. Such an offset has a marker, an aborted record or a new record.
///
/// This downloads no record. It misses a new topic of the same length with the same result, until
/// that topic grows.
pub(super) fn find_late_offsets(
    row: &Consumer,
    broker: &mut dyn Broker,
) -> Result<Option<ByPartition<u64>>, Failure> {
    let bounds = broker.bounds()?;
    let fits = |(partition, next): (&u32, &u64)| match bounds.get(partition) {
        Some(bounds) => (bounds.start..=bounds.end).contains(next),
        None => broker.leaderless().contains(partition),
    };
    let is_known = |partition| row.offsets.contains_key(partition);
    if !row.offsets.iter().all(fits) || !bounds.keys().chain(broker.leaderless()).all(is_known) {
        return Ok(None);
    }
    let anchors = row.anchors.iter().filter(|(partition, _)| bounds.contains_key(partition));
    // A broker that cannot search by time can still return records.
    let later = broker.first_after(&anchors.map(|(it, at)| (*it, at.time_ms_max)).collect()).ok();
    let is_passed = |(partition, offset): &(u32, u64)| *offset < row.offsets[partition];
    Ok(later.map(|it| it.into_iter().filter(is_passed).collect()))
}

/// Returns the result of a fetch whose consumer cannot continue in some partitions.
pub(super) fn report_lost_offsets(
    Fetch { row, .. }: &Fetch,
    bounds: &ByPartition<Range<u64>>,
    broker: &mut dyn Broker,
) -> Result<Option<FetchedRecords>, Failure> {
    let comparison = Comparison::read(row, bounds, broker)?;
    let mut report = FetchedRecords::default();
    let mut first_cause = None;
    let mut first_wait = None;
    let mut repeating = Vec::new();
    for (&partition, &next) in &row.offsets {
        if broker.leaderless().contains(&partition) {
            continue;
        }
        if let Some(wait) = comparison.find_wait(partition, next) {
            first_wait.get_or_insert(wait);
            continue;
        }
        let loss = comparison.find_loss(partition, next);
        let from = loss.as_ref().and_then(|(lost, _)| lost.reset_to).unwrap_or(next);
        report.lag += bounds.get(&partition).map_or(0, |it| it.end.saturating_sub(from));
        if let Some((lost, cause)) = loss {
            if from < next && !comparison.has_time(partition) {
                repeating.push(partition.to_string());
            }
            report.lost_offsets.insert(partition, lost);
            first_cause.get_or_insert_with(|| format!("partition {partition} {cause}"));
        }
    }
    if let Some(error) = first_wait.filter(|_| first_cause.is_none()) {
        // A failure delays the next fetch, but would keep outdated proposals in the row.
        return match row.lost_offsets.is_empty() {
            true => Err(Failure::new(FailureKind::Temporary, error)),
            false => Ok(Some(FetchedRecords { error, ..report })),
        };
    }
    let remedy = "`consumer reset` or `consumer seek`";
    let warning = match repeating.is_empty() {
        true => String::new(),
        false => format!("; a reset can repeat records of partition {}", repeating.join(", ")),
    };
    let error =
        first_cause.map(|cause| shortened(&format!("{cause}; continue with {remedy}{warning}")));
    Ok(error.map(|error| FetchedRecords { error, ..report }))
}

/// A consumer, and the present state of its topic.
struct Comparison<'c> {
    row: &'c Consumer,
    bounds: &'c ByPartition<Range<u64>>,
    changes: ByPartition<Change>,
    /// The first offsets with a later timestamp than all passed records, in suspect partitions.
    later: ByPartition<u64>,
}

impl<'c> Comparison<'c> {
    fn read(
        row: &'c Consumer,
        bounds: &'c ByPartition<Range<u64>>,
        broker: &mut dyn Broker,
    ) -> Result<Comparison<'c>, Failure> {
        let mut anchors = row.anchors.clone();
        let is_within = |it: &u32| bounds.get(it).map(|bounds| row.offsets[it] <= bounds.end);
        anchors.retain(|partition, _| is_within(partition) == Some(true));
        for (partition, anchor) in &mut anchors {
            anchor.from = anchor.from.max(bounds[partition].start);
            anchor.last.take_if(|last| last.offset < bounds[partition].start);
        }
        let mut changes = find_changes(&anchors, &row.offsets, broker)?;

        let is_suspect = |it: &u32| {
            is_within(it).is_some_and(|is_within| {
                !is_within || changes.contains_key(it) || row.lost_offsets.contains_key(it)
            })
        };
        let suspects = row.anchors.iter().filter(|(partition, _)| is_suspect(partition));
        let later = broker
            .first_after(&suspects.map(|(it, anchor)| (*it, anchor.time_ms_max)).collect())?;

        // A new topic can have a marker or a gap in the place of the last record.
        let removed = changes.iter().filter(|(_, change)| **change == Change::Removed);
        let earlier = removed.filter_map(|(partition, _)| {
            let from = anchors[partition].from.max(*later.get(partition)?);
            Some((*partition, from..row.offsets[partition]))
        });
        let earlier = ByPartition::from_iter(earlier);
        for (partition, records) in broker.fingerprints(&earlier)? {
            if records.iter().any(|record| record.time_ms > anchors[&partition].time_ms_max) {
                changes.insert(partition, Change::Replaced);
            }
        }
        if mutant("replaced kafka partition continued") {
            changes.clear();
        }
        Ok(Comparison { row, bounds, changes, later })
    }

    /// Returns true if a timestamp separates the passed records of a partition from new ones.
    fn has_time(&self, partition: u32) -> bool {
        self.row.anchors.get(&partition).is_some_and(|anchor| anchor.time_ms_max > 0)
    }

    /// Describes an offset beyond the end that has no anchor. An operator may have chosen it, and
    /// nothing shows which records are new, so there is no offset to propose.
    fn find_wait(&self, partition: u32, next: u64) -> Option<String> {
        let &Range { start, end } = self.bounds.get(&partition)?;
        (next > end && !self.row.anchors.contains_key(&partition)).then(|| {
            format!(
                "partition {partition} lacks offset {next}; `consumer seek` can continue at an \
                 offset from {start} to {end}; otherwise the consumer waits for offset {next}, and \
                 skips all records before it"
            )
        })
    }

    /// Returns the loss with its cause.
    fn find_loss(&self, partition: u32, next: u64) -> Option<(LostOffset, String)> {
        let Some(&Range { start, end }) = self.bounds.get(&partition) else {
            let cause = "no longer exists, so the topic was created again";
            return Some((LostOffset { reset_to: None }, cause.to_owned()));
        };
        let change = self.changes.get(&partition);
        let last = self.row.anchors.get(&partition).and_then(|anchor| anchor.last);
        // Growth does not end a loss. Only the last passed record can disprove it.
        let is_proven =
            next == 0 || (change.is_none() && last.is_some_and(|it| it.offset >= start));
        let earlier = self.row.lost_offsets.get(&partition).filter(|_| !is_proven);
        let first_new = self.later.get(&partition).copied();
        let first_new = first_new.or_else(|| earlier?.reset_to).unwrap_or(end).min(end).max(start);
        let first_new = if self.has_time(partition) { first_new } else { start };
        let (offset, cause) = if next < start {
            (start, format!("lacks offset {next}: Kafka has deleted records that were not read"))
        } else if next > end {
            (first_new, format!("lacks offset {next}: it was truncated or created again"))
        } else if change == Some(&Change::Replaced) || earlier.is_some() {
            let cause = "it was truncated or created again";
            (first_new, format!("has other records before offset {next}: {cause}"))
        } else {
            return None;
        };
        let cause = format!("{cause}; its offsets are now {start} to {end}");
        Some((LostOffset { reset_to: Some(offset) }, cause))
    }
}
