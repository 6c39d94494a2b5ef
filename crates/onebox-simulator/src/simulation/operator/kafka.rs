//! Simulates Kafka. Tenants of the register service write their events to a topic, and consume that
//! topic. While faults are injected, the broker fails within batches, records are unreadable, and
//! topics grow and lose records.

use onebox_replica::capabilities::deliveries::dispatcher::{Completion, Fetch, Produce};
use onebox_service::delivery::{DeliveryCommand, Subscription, SubscriptionAction};
use onebox_service::kafka::{Consumer, ConsumerAction, TOPIC_SCHEME};

use crate::invariants::tenants::records_execute_once::TOPIC;
use crate::invariants::tenants::{Role, Tenant};
use crate::plan::capabilities::Capability;
use crate::register::notes::FOLLOWED_EVENT;
use crate::simulation::{Phase, Simulation};

/// Records that a topic receives directly after a loss.
const NEW_RECORDS_MAX: u64 = 200;

impl Simulation {
    /// Creates the subscriptions and the consumers, pauses consumers, and retries parked records.
    pub(crate) fn operate_topics(&mut self) {
        let has_notes = self.service.schema().feature_of_request(FOLLOWED_EVENT).is_some();
        if !has_notes || !self.plan.has(Capability::Webhooks) || !self.random.one_in(3) {
            return;
        }
        let creates = self.phase == Phase::Faults;
        for tenant in [Role::Other, Role::ShortLived].map(|it| self.tenants.serving(it)).concat() {
            if creates && self.tenants.all[tenant].history.producer.row.is_none() {
                let url = format!("{TOPIC_SCHEME}{TOPIC}");
                let create =
                    SubscriptionAction::Create(Subscription { url, ..Subscription::default() });
                self.command_deliveries(tenant, &DeliveryCommand::subscription(TOPIC, create));
            }
            self.change_topic(tenant);
            let pauses = self.fails_one_in(8);
            let Tenant { history, topic, .. } = &mut self.tenants.all[tenant];
            if creates {
                (0..3).for_each(|_| topic.add_other());
            }
            let action = match &history.consumer {
                None if creates => {
                    ConsumerAction::Create(Consumer { topic: TOPIC.into(), ..Consumer::default() })
                }
                Some(row) if row.is_paused || pauses => ConsumerAction::SetPaused(pauses),
                Some(row) if !row.lost_offsets.is_empty() => {
                    assert!(topic.has_lost, "an intact topic is reported: {row:?}");
                    self.tally.reach("kafka: resets of lost offsets");
                    topic.unreported.clear();
                    ConsumerAction::Reset(())
                }
                // A deleted record stays parked for ever.
                Some(_) if !creates && topic.check_complete(history).is_ok() => continue,
                // A retry precedes new records, and a refused record is parked again.
                Some(row) if !creates && row.lag > 0 => continue,
                Some(row) if row.parked > 0 && row.retrying.is_none() => {
                    self.tally.reach("kafka: retries of parked records");
                    ConsumerAction::Retry(())
                }
                None | Some(_) => continue,
            };
            self.command_deliveries(tenant, &action.command(TOPIC));
        }
    }

    pub(crate) fn receive_batch(&mut self, tenant: usize, batch: &Produce) -> Completion {
        let counts = match batch.partition_counts(self.tenants.all[tenant].topic.log.partitions()) {
            Ok(counts) => counts,
            Err(failure) => return Completion::Failed(failure),
        };
        let fails_after = self.fails_one_in(8).then(|| self.random.index(batch.records.len()));
        for (position, (_, event)) in batch.records.iter().enumerate() {
            let Tenant { history, topic, .. } = &mut self.tenants.all[tenant];
            let is_in_order = history.producer.check_finished(event.sequence - 1, &topic.written);
            topic.add_event(&batch.series, event.sequence, counts[position]);
            self.require(is_in_order);
            if fails_after == Some(position) {
                self.tally.reach("kafka: batches written in part");
                return Completion::failed("the broker has failed");
            }
        }
        Completion::Posted
    }

    pub(crate) fn serve_fetch(&mut self, tenant: usize, fetch: &Fetch) -> Completion {
        let is_damaged = self.fails_one_in(2);
        self.tenants.all[tenant].topic.log.serve(self.now, fetch, is_damaged)
    }

    /// Runs transactions, compacts the topic, and adds partitions.
    fn change_topic(&mut self, tenant: usize) {
        let change = self.fails_one_in(1).then(|| self.random.below(10));
        // A restore can return to a row without anchors and counts.
        let is_guarded = !self.plan.has(Capability::Disaster);
        let topic = &mut self.tenants.all[tenant].topic;
        let partition = self.random.below(topic.log.partitions().into());
        match change {
            Some(0 | 1) => topic.log.begin_transaction(partition),
            Some(2) => {
                let end = topic.log.partition(partition).end();
                let removed = topic.log.partition(partition).compact(end.saturating_sub(3)..end);
                topic.excuse(&removed);
            }
            Some(3) if is_guarded => topic.log.add_partition(),
            Some(4 | 5) if is_guarded => self.lose_records(tenant, partition),
            Some(_) | None => topic.log.abort_transactions(),
        }
    }

    /// Expires, truncates or replaces the records of a topic. This happens once, because a reset
    /// accepts the offsets that one loss has left.
    fn lose_records(&mut self, tenant: usize, partition: u64) {
        let Tenant { history, topic, .. } = &mut self.tenants.all[tenant];
        if topic.has_lost || history.consumer.as_ref().is_none_or(|row| row.anchors.is_empty()) {
            return;
        }
        topic.has_lost = true;
        let lost = match self.random.below(3) {
            0 => {
                self.tally.reach("kafka: expired partitions");
                topic.unreported = topic.log.partition(partition).expire_all();
                topic.unreported.clone()
            }
            1 => {
                self.tally.reach("kafka: truncated partitions");
                let partition = topic.log.partition(partition);
                partition.truncate(partition.end() / 2)
            }
            _ => {
                self.tally.reach("kafka: recreated topics");
                let partitions = 0..u64::from(topic.log.partitions());
                partitions.flat_map(|it| topic.log.partition(it).truncate(0)).collect()
            }
        };
        topic.excuse(&lost);
        // The topic may grow past the offsets before the next fetch.
        (0..self.random.below(NEW_RECORDS_MAX)).for_each(|_| topic.add_other());
    }
}
