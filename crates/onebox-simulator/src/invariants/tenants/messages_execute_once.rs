//! Each message, each reply and each followed event executes exactly once, in the order of its
//! outbox or its source. Of a tenant that is erased, a part executes.

use std::collections::BTreeMap;

use onebox_replica::entry::{Private, Record, RecordKind};
use onebox_service::message::MessageSent;
use onebox_service::personal::blank_envelope;
use onebox_service::timer::AnyRequest;
use onebox_service::workflow::Wake;
use onebox_service::{Address, Event, Schema};
use prost::Message;

use crate::invariants::tenants::Tenants;
use crate::report::verdict::Violation;

const INVARIANT: &str = "messages and followed events execute once, in order";

/// The requests that a tenant has sent and received in the committed logs.
#[derive(Debug, Default)]
pub(crate) struct Messages {
    /// By destination.
    pub(crate) sent: BTreeMap<Address, Vec<MessageSent>>,
    /// The name of the method and the encoded request, by caller.
    received: BTreeMap<String, Vec<(String, Vec<u8>)>>,
}

impl Messages {
    /// Records a committed request.
    pub(crate) fn add(&mut self, record: &Record<'_>, private: &Private<'_>) {
        if record.kind == RecordKind::Received {
            let request = (record.method.to_owned(), blank_envelope(private.request.into_stored()));
            self.received.entry(record.caller.to_owned()).or_default().push(request);
        }
        for event in private.events().filter(|event| event.id == MessageSent::ID) {
            let message = MessageSent::decode(event.data.into_stored())
                .expect("a replica has applied the event");
            self.sent.entry(message.to.clone()).or_default().push(message);
        }
    }
}

/// Checks that everything that was sent has executed.
pub(crate) fn check(tenants: &Tenants, schema: &Schema) -> Result<(), Violation> {
    let fields = tenants.all[0].workload.service().personal_fields();
    for ((tenant, caller), (sequences, is_complete)) in expected(tenants, schema.name) {
        let (name, history) = (&tenants.all[tenant].name, &tenants.all[tenant].history);
        let received = history.messages.received.get(&caller).map_or(&[][..], Vec::as_slice);
        // The replies to outside calls have their own invariant.
        let is_own = caller == Address::new(schema.name, name).caller().name;
        let results = if is_own { history.outside_calls.results } else { 0 };
        let (count, sent) =
            (received.len() - results, sequences.iter().map(Vec::len).sum::<usize>());
        if count > sent || (count < sent && is_complete) {
            let outboxes = Vec::from_iter(
                tenants
                    .all
                    .iter()
                    .flat_map(|it| it.history.outboxes.values())
                    .filter(|it| !it.error.is_empty()),
            );
            let message = format!(
                "{name} has executed {count} requests of {caller}, not {sent}; errors: {outboxes:?}"
            );
            return Err((INVARIANT, message));
        }
        let checked = if is_complete || sequences.len() == 1 { count } else { 0 };
        for sequence in sequences {
            let mut rest = received.iter();
            let missing = sequence.iter().take(checked).find(|request| {
                let method = schema.feature_of_request(request.name());
                let method = method.map_or("", |method| schema.info(method).name);
                // The result of a step has no method.
                let method = if Wake::of(&request.value).is_some() { "" } else { method };
                // An erasure can empty the personal values of a message on its way.
                let sent = blank_envelope(&request.value);
                let sent = fields.map_or(sent[..].into(), |it| it.blank(request.name(), &sent));
                // A reply continues with the result of its message.
                !rest.any(|(name, body)| name == method && body.starts_with(&sent))
            });
            if let Some(request) = missing {
                let message = format!("{name} has not executed {request:?} of {caller} in order");
                return Err((INVARIANT, message));
            }
        }
    }
    Ok(())
}

/// For each tenant and caller: sequences of requests, each of which keeps its order, and whether
/// all of them must execute.
type Expected<'t> = BTreeMap<(usize, String), (Vec<Vec<&'t AnyRequest>>, bool)>;

fn expected<'t>(tenants: &'t Tenants, service: &str) -> Expected<'t> {
    let mut expected = Expected::new();
    for (number, tenant) in
        tenants.all.iter().enumerate().filter(|(_, it)| !it.history.ids.is_empty())
    {
        let mut expect = |to: usize, from: &str, requests| {
            let is_complete = !tenant.is_doomed && !tenants.all[to].is_doomed;
            let caller = Address::new(from, &tenant.name).caller().name;
            expected.entry((to, caller)).or_insert((Vec::new(), is_complete)).0.push(requests);
        };
        for (source, events) in &tenant.sources {
            expect(number, source, events.iter().collect());
        }
        for (to, sent) in &tenant.history.messages.sent {
            // The operator returns the messages to a tenant that does not exist.
            let destination =
                if to.tenant.is_empty() { Some(number) } else { tenants.named(&to.tenant) };
            let destination = destination.filter(|_| to.service == service);
            if let Some(destination) = destination.filter(|_| !to.tenant.is_empty()) {
                expect(destination, service, sent.iter().map(|it| &it.request).collect());
            }
            // Replies and the own outbox have one order for features, and one for each run.
            let mut by_run = BTreeMap::<_, Vec<_>>::new();
            for message in sent {
                let wake = message.reply.as_ref().and_then(|reply| Wake::of(&reply.request.value));
                by_run.entry(wake.map(|wake| wake.run)).or_default().push(message);
            }
            for sent in by_run.values() {
                if let Some(destination) = destination.filter(|_| to.tenant.is_empty()) {
                    expect(destination, service, sent.iter().map(|it| &it.request).collect());
                }
                let replies = sent.iter().filter_map(|message| message.reply.as_ref());
                expect(number, service, replies.map(|reply| &reply.request).collect());
            }
        }
    }
    expected
}
