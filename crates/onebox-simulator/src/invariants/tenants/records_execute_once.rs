//! A topic receives all events of its subscription, each for the first time in order. Its consumer
//! executes each event and each other record once, in the order of its partition unless it was
//! parked. A record that Kafka deletes need not execute, but an expiry must be reported.

use std::collections::{BTreeMap, BTreeSet};

use onebox_replica::entry::{Private, Record};
use onebox_service::Event;
use onebox_service::kafka::SeriesMark;
use onebox_service::message::DeliveryRefused;

use crate::invariants::tenants::history::History;
use crate::register::notes;
use crate::report::verdict::Violation;
use crate::world::kafka::TopicLog;

const INVARIANT: &str = "records of a topic execute once, in order";
/// The name of each topic, of its subscription and of its consumer.
pub(crate) const TOPIC: &str = "topic";

/// The requests that a consumer has executed in the committed logs, each with its position.
#[derive(Debug, Default)]
pub(crate) struct Consumed {
    positions: BTreeMap<Vec<u8>, usize>,
    /// A refused record is parked, so an operator can repeat it until it succeeds.
    succeeded: BTreeSet<Vec<u8>>,
}

impl Consumed {
    /// Checks a committed request.
    pub(crate) fn add(
        &mut self,
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), Violation> {
        let is_consumed = record.caller.strip_prefix("service:kafka/") == Some(TOPIC);
        if !is_consumed {
            return Ok(());
        }
        let (request, position) = (private.request.as_stored().to_vec(), self.positions.len());
        if self.succeeded.contains(&request) {
            return Err((INVARIANT, format!("offset {} repeats a request", record.sequence)));
        }
        if private.events().all(|event| event.id != DeliveryRefused::ID) {
            self.succeeded.insert(request.clone());
        }
        self.positions.entry(request).or_insert(position);
        Ok(())
    }
}

/// The topic of one tenant. It survives a disaster.
#[derive(Debug, Default)]
pub(crate) struct Topic {
    pub(crate) log: TopicLog,
    /// The numbers of the records that Kafka has deleted.
    deleted: BTreeSet<u64>,
    /// The records that have expired since the consumer has last reported a loss.
    pub(crate) unreported: Vec<TopicRecord>,
    /// Kafka has expired or replaced records.
    pub(crate) has_lost: bool,
    /// The events of the current timeline that the topic has.
    pub(crate) written: BTreeSet<u64>,
    /// The number of each event, by its series, sequence and time.
    numbers: BTreeMap<(u64, u64, u64), u64>,
    last_number: u64,
    /// The number of events that each disaster has left.
    kept: Vec<u64>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct TopicRecord {
    /// Only the records of the same event have the same number.
    number: u64,
    pub(crate) mark: Option<SeriesMark>,
}

impl TopicRecord {
    /// Most events have no method, because each execution records a further event.
    pub(crate) fn request(self) -> Option<Vec<u8>> {
        let has_method = self.mark.is_none_or(|mark| mark.sequence.is_multiple_of(4));
        has_method.then(|| notes::of_hash(self.number << 16))
    }

    /// Returns true if the record is unreadable in some fetches.
    pub(crate) fn is_fragile(self) -> bool {
        self.number.is_multiple_of(23)
    }
}

impl Topic {
    pub(crate) fn add_event(&mut self, series: &str, sequence: u64, partitions: u32) {
        // The number of disasters before the event stands for its time.
        let time =
            self.kept.iter().rposition(|kept| sequence > *kept).map_or(0, |it| it as u64 + 1);
        let (series, timeline) = (SeriesMark::hash(series.as_bytes()), self.kept.len() as u32);
        self.last_number += 1;
        let number = *self.numbers.entry((series, sequence, time)).or_insert(self.last_number);
        let mark = Some(SeriesMark { series, sequence, timeline, time });
        self.log.append(sequence % u64::from(partitions), Some(TopicRecord { number, mark }));
        self.written.insert(sequence);
    }

    /// Adds a record of another producer.
    pub(crate) fn add_other(&mut self) {
        self.last_number += 1;
        let number = self.last_number;
        let partition = number % u64::from(self.log.partitions());
        self.log.append(partition, Some(TopicRecord { number, mark: None }));
    }

    /// Notes records that Kafka has deleted.
    pub(crate) fn excuse(&mut self, records: &[TopicRecord]) {
        self.deleted.extend(records.iter().map(|record| record.number));
    }

    /// Records that a disaster has left only so many events.
    pub(crate) fn rewind(&mut self, events: u64) {
        self.kept.push(events);
        self.written.retain(|event| *event <= events);
    }

    /// Checks that everything is written and executed, at the end of a run.
    pub(crate) fn check_complete(&self, history: &History) -> Result<(), Violation> {
        history.producer.check_complete(self.written.len(), history.events.len())?;
        let Some(consumer) = &history.consumer else { return Ok(()) };
        let failed = |problem: String| Err((INVARIANT, format!("{problem}: {consumer:?}")));
        let is_missing = |it: &&TopicRecord| {
            // Compaction can remove the first copy of an event, and the consumer drops a later one.
            it.mark.is_none()
                && !it.is_fragile()
                && it.request().is_some_and(|it| !history.consumed.positions.contains_key(&it))
        };
        if let Some(record) = self.unreported.iter().find(is_missing) {
            return failed(format!("{record:?} has expired in silence"));
        }
        for partition in self.log.records() {
            let (mut seen, mut last) = (self.deleted.clone(), 0);
            for record in partition.iter().filter(|record| seen.insert(record.number)) {
                let Some(request) = record.request() else { continue };
                match history.consumed.positions.get(&request) {
                    None => return failed(format!("{record:?} has not executed")),
                    Some(_) if record.is_fragile() => {}
                    Some(position) if *position >= last => last = *position,
                    Some(_) => return failed(format!("{record:?} has executed too early")),
                }
            }
        }
        Ok(())
    }
}
