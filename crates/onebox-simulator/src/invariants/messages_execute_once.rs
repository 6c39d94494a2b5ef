//! Each message, each reply and each followed event executes exactly once, in the order of its
//! outbox or its source.

use std::collections::BTreeMap;

use onebox_replica::entry::{Private, Record, RecordKind};
use onebox_service::message::{MessageSent, Receipt};
use onebox_service::timer::AnyRequest;
use onebox_service::{Address, Event, Schema, TenantId};
use prost::Message;

use super::Violation;
use crate::workload::TENANTS;

const INVARIANT: &str = "messages and followed events execute once, in order";

/// The requests that the tenants of a partition have sent and received in the committed log. A
/// tenant is a position in [`TENANTS`].
#[derive(Debug, Default)]
pub(crate) struct Messages {
    /// By tenant and destination.
    sent: BTreeMap<(usize, Address), Vec<MessageSent>>,
    /// The events that other services have, by tenant and service.
    pub(crate) sources: BTreeMap<(usize, String), Vec<AnyRequest>>,
    /// By tenant and caller.
    received: BTreeMap<(usize, String), Vec<Executed>>,
}

/// The name of a method, and the encoded request.
type Executed = (String, Vec<u8>);

/// Returns the position of a tenant in [`TENANTS`].
pub(crate) fn position_of(tenant: TenantId) -> usize {
    (tenant.0 - TenantId::DEFAULT.0) as usize
}

/// Returns the partition and the tenant that a name means for a sender. Every partition has both
/// tenants. The first tenant of each exchanges messages with the second tenant of the next one.
pub(crate) fn route(
    (partition, tenant): (usize, usize),
    name: &str,
    partitions: usize,
) -> Option<(usize, usize)> {
    let to = if name.is_empty() { tenant } else { TENANTS.iter().position(|it| *it == name)? };
    Some(((partitions + partition + to - tenant) % partitions, to))
}

impl Messages {
    /// Records a committed request.
    pub(crate) fn add(&mut self, record: &Record<'_>, private: &Private<'_>) {
        if record.kind == RecordKind::Received {
            let key = (position_of(record.tenant), record.caller.to_owned());
            let request = (record.method.to_owned(), private.request.to_vec());
            self.received.entry(key).or_default().push(request);
        }
        for event in private.events().filter(|event| event.id == MessageSent::ID) {
            let message = MessageSent::decode(event.data).expect("a replica has applied the event");
            let key = (position_of(record.tenant), message.to.clone());
            self.sent.entry(key).or_default().push(message);
        }
    }
}

/// Checks that everything that was sent has executed. `all` contains each partition.
pub(crate) fn check(all: &[&Messages], schema: &Schema) -> Result<(), Violation> {
    for ((partition, tenant, caller), sequences) in expected(all, schema.name) {
        let name = format!("tenant {} of partition {partition}", TENANTS[tenant]);
        let received = all[partition].received.get(&(tenant, caller.clone()));
        let received = received.map_or(&[][..], Vec::as_slice);
        let (count, sent) = (received.len(), sequences.iter().map(Vec::len).sum::<usize>());
        if count != sent {
            let message = format!("{name} has executed {count} requests of {caller}, not {sent}");
            return Err((INVARIANT, message));
        }
        for sequence in sequences {
            let mut rest = received.iter();
            let missing = sequence.iter().find(|request| {
                let method = schema.feature_of_request(request.name());
                let method = method.map_or("", |method| schema.info(method).name);
                // A reply continues with the result of its message.
                !rest.any(|(name, body)| name == method && body.starts_with(&request.value))
            });
            if let Some(request) = missing {
                let message = format!("{name} has not executed {request:?} of {caller} in order");
                return Err((INVARIANT, message));
            }
        }
    }
    Ok(())
}

/// For each partition, tenant and caller: sequences of requests, each of which keeps its order.
type Expected = BTreeMap<(usize, usize, String), Vec<Vec<AnyRequest>>>;

fn expected(all: &[&Messages], service: &str) -> Expected {
    let mut expected = Expected::new();
    let mut expect = |(partition, tenant), from: Address, requests| {
        expected.entry((partition, tenant, from.caller().name)).or_default().push(requests);
    };
    for (partition, messages) in all.iter().enumerate() {
        for ((tenant, source), events) in &messages.sources {
            expect((partition, *tenant), Address::new(source, TENANTS[*tenant]), events.clone());
        }
        for ((tenant, to), sent) in &messages.sent {
            let (sender, from) = ((partition, *tenant), Address::new(service, TENANTS[*tenant]));
            if to.service == service {
                // Messages to a tenant that does not exist wait.
                let Some(destination) = route(sender, &to.tenant, all.len()) else { continue };
                let requests = sent.iter().map(|message| message.request.clone());
                expect(destination, from.clone(), requests.collect());
            }
            let replies = sent.iter().filter_map(|message| message.reply.as_ref());
            expect(sender, from, replies.map(|reply| reply.request.clone()).collect());
        }
    }
    expected
}

/// The receipts of the services that a workload stands in for, by tenant, outbox and number.
pub(crate) type ForeignReceipts = BTreeMap<(usize, Address, u64), Receipt>;
