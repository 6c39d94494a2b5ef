//! Forms the batches of a subscription that writes to a Kafka topic. The task of webhooks holds its
//! lease and stores its position.

use onebox_service::Address;
use onebox_service::delivery::{BATCH_BYTES, CommittedEvent, Subscription};

use super::value_queues::Queue;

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
}

/// Returns the next batch, if the subscription has a topic.
pub(super) fn next_batch(own: &Address, row: &Subscription, queue: &Queue) -> Option<Produce> {
    let topic = row.topic()?.to_owned();
    let record = |event: &CommittedEvent| {
        let value = row.order_by.as_ref().map(|field| field.value_of(event));
        (value.filter(|it| !it.is_empty()).unwrap_or_else(|| own.tenant.clone()), event.clone())
    };
    let records = queue.events().take(batch_length(queue)).map(record).collect();
    Some(Produce { topic, series: format!("{own}/{}/{:x}", row.name, row.series), records })
}

/// Returns the number of events in the next batch. A large event is a batch of its own, so that the
/// position reaches it although the broker may reject it.
pub(super) fn batch_length(queue: &Queue) -> usize {
    queue.events().take_while(|event| event.json.len() <= BATCH_BYTES).count().max(1)
}
