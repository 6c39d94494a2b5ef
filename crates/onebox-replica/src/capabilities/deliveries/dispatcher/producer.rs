//! Forms the batches of a subscription that writes to a Kafka topic. The task of webhooks holds its
//! lease and stores its position.

use onebox_service::Address;
use onebox_service::delivery::{BATCH_BYTES, CommittedEvent, Subscription};
use onebox_service::kafka::Partitioning;
use onebox_service::mutant::mutant;

use super::value_queues::Queue;
use super::{Failure, FailureKind};

/// Events for a topic.
///
/// The host may fail after a part of them, but it must never write an event without the earlier
/// ones of the same partition: a consumer would later drop those as repeated.
#[derive(Debug, Clone)]
pub struct Produce {
    /// The topic.
    pub topic: String,
    /// The name of the [series](onebox_service::kafka::SeriesMark).
    pub series: String,
    /// The keys and the events, in order.
    pub records: Vec<(String, CommittedEvent)>,
    partitioning: Partitioning,
}

impl Produce {
    /// Returns for each record the number of partitions among which its key selects.
    ///
    /// # Errors
    /// The subscription must first store the number of partitions that the topic has now.
    pub fn partition_counts(&self, in_topic: u32) -> Result<Vec<u32>, Failure> {
        if mutant("kafka batch repeated in added partitions") {
            return Ok(vec![in_topic; self.records.len()]);
        }
        let Partitioning { partitions, earlier_partitions, changed_after } = self.partitioning;
        let counts = Vec::from_iter(self.records.iter().map(|(_, event)| {
            if event.sequence > changed_after { partitions } else { earlier_partitions }
        }));
        // The row has room for one change, so the next one waits for the earlier events.
        if in_topic < partitions || (in_topic > partitions && counts.first() == Some(&partitions)) {
            let error = format!("the topic has {in_topic} partitions");
            return Err(Failure::new(FailureKind::Repartitioned(in_topic), error));
        }
        Ok(counts)
    }
}

/// Returns the next batch, if the subscription has a topic.
pub(super) fn next_batch(own: &Address, row: &Subscription, queue: &Queue) -> Option<Produce> {
    let topic = row.topic()?.to_owned();
    let record = |event: &CommittedEvent| {
        let value = row.order_by.as_ref().map(|field| field.value_of(event));
        (value.filter(|it| !it.is_empty()).unwrap_or_else(|| own.tenant.clone()), event.clone())
    };
    let records = queue.events().take(batch_length(queue)).map(record).collect();
    let partitioning = row.partitioning.unwrap_or_default();
    Some(Produce {
        topic,
        series: format!("{own}/{}/{:x}", row.name, row.series),
        records,
        partitioning,
    })
}

/// Returns the number of events in the next batch. A large event is a batch of its own, so that the
/// position reaches it although the broker may reject it.
pub(super) fn batch_length(queue: &Queue) -> usize {
    queue.events().take_while(|event| event.json.len() <= BATCH_BYTES).count().max(1)
}
