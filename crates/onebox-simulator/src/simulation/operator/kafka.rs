//! Simulates Kafka. Tenants of the register service write their events to a topic, and consume that
//! topic. While faults are injected, the broker fails within batches, and records are unreadable.

use onebox_replica::capabilities::deliveries::dispatcher::{
    Completion, Fetch, OtherPartitions, Produce,
};
use onebox_service::delivery::{DeliveryCommand, Subscription, SubscriptionAction};
use onebox_service::kafka::{
    Consumer, ConsumerAction, FetchedRecord, FetchedRecords, RecordContent, RecordId, TOPIC_SCHEME,
};
use onebox_service::timer::AnyRequest;

use crate::invariants::tenants::records_execute_once::TOPIC;
use crate::invariants::tenants::{Role, Tenant};
use crate::plan::capabilities::Capability;
use crate::register::notes::FOLLOWED_EVENT;
use crate::simulation::{Phase, Simulation};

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
        let fails_after = self.fails_one_in(8).then(|| self.random.index(batch.records.len()));
        for (position, (_, event)) in batch.records.iter().enumerate() {
            let Tenant { history, topic, .. } = &mut self.tenants.all[tenant];
            let is_in_order = history.producer.check_finished(event.sequence - 1, &topic.written);
            topic.add_event(&batch.series, event.sequence);
            self.require(is_in_order);
            if fails_after == Some(position) {
                self.tally.reach("kafka: batches written in part");
                return Completion::failed("the broker has failed");
            }
        }
        Completion::Posted
    }

    pub(crate) fn serve_fetch(&mut self, tenant: usize, fetch: &Fetch) -> Completion {
        let (is_damaged, mut fetched) = (self.fails_one_in(2), FetchedRecords::default());
        for (partition, records) in (0..).zip(&self.tenants.all[tenant].topic.partitions) {
            let Some(from) = fetch.offsets.get(&partition).copied() else {
                let is_new = fetch.other_partitions != OtherPartitions::Ignore;
                fetched.offsets.extend(is_new.then_some((partition, 0)));
                continue;
            };
            fetched.lag += records.len() as u64 - from;
            for (offset, record) in (from..).zip(&records[from as usize..]).take(fetch.limit) {
                let content =
                    record.request().map(|body| match is_damaged && record.is_fragile() {
                        true => RecordContent::Unreadable("the record is invalid".to_owned()),
                        false => RecordContent::Request(AnyRequest::new(FOLLOWED_EVENT, body)),
                    });
                let id = RecordId { partition, offset };
                fetched.records.push(FetchedRecord { id, mark: record.mark, content });
            }
        }
        fetched.records.sort_by_key(|record| record.id.offset);
        fetched.records.truncate(fetch.limit);
        Completion::Fetched(fetched)
    }
}
