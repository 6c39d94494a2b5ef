//! Each outside call has one idempotency key, and exactly one result. The result is that of the
//! provider, unless it states that the outcome is unknown.
//!
//! The model reads only events and executed replies, and none of the rows of the calls. It compares
//! them without their personal values, which an erasure can remove at any time.

use std::collections::{BTreeMap, BTreeSet};

use onebox_replica::entry::Private;
use onebox_service::Event;
use onebox_service::journal::{EntryKind, WorkflowAdvanced};
use onebox_service::message::{MESSAGE_BYTES_MAX, Receipt};
use onebox_service::outside_call::EndpointCalled;
use onebox_service::personal::{PersonalFields, blank_envelope, is_envelope};
use onebox_service::workflow::Wake;
use prost::Message;

use super::persons::VALUES_STAY;
use crate::report::verdict::Violation;
use crate::world::provider::Provider;

const ONE_KEY: &str = "an outside call has one key";
const ONE_RESULT: &str = "an outside call has one result";
const AT_MOST_ONCE: &str = "an outside call is sent at most once";
const TRUE_RESULT: &str = "the result of an outside call is true";

/// The calls of a tenant in the committed logs.
#[derive(Debug, Default)]
pub(crate) struct OutsideCalls {
    by_key: BTreeMap<String, EndpointCalled>,
    /// By the type and the bytes of their reply without a result.
    by_reply: BTreeMap<String, BTreeMap<Vec<u8>, Group>>,
    /// The keys for each endpoint, in the order of their numbers.
    by_endpoint: BTreeMap<String, Vec<String>>,
    /// The endpoints and the numbers of the parked calls. Only the operator reads them.
    parked: BTreeSet<(String, u64)>,
    /// The entry of the last retry of a compensation, by run.
    retries: BTreeMap<u64, u64>,
    /// The number of executed replies.
    pub(crate) results: usize,
}

/// Calls whose replies differ only in their results.
#[derive(Debug, Default)]
struct Group {
    calls: Vec<EndpointCalled>,
    results: usize,
    /// The keys of the calls with personal values that certainly have their result.
    ended: BTreeSet<String>,
}

impl OutsideCalls {
    /// Adds the calls of a committed request.
    pub(crate) fn add(&mut self, private: &Private<'_>) -> Result<(), Violation> {
        for event in private.events().filter(|event| event.id == WorkflowAdvanced::ID) {
            let event = WorkflowAdvanced::decode(event.data.into_stored())
                .expect("a replica has applied it");
            let retries = event.entries.iter().filter(|entry| entry.kind() == EntryKind::Retry);
            self.retries.extend(retries.map(|entry| (event.run.id, entry.number)));
        }
        for event in private.events().filter(|event| event.id == EndpointCalled::ID) {
            let mut call = <EndpointCalled>::decode(event.data.into_stored())
                .expect("a replica has applied the event");
            call.reply.request.value = blank_envelope(&call.reply.request.value);
            self.by_endpoint.entry(call.endpoint.clone()).or_default().push(call.key.clone());
            let reply = &call.reply.request;
            let groups =
                self.by_reply.entry(type_of(reply.name(), &reply.value).to_owned()).or_default();
            groups.entry(reply.value.clone()).or_default().calls.push(call.clone());
            if let Some(other) = self.by_key.insert(call.key.clone(), call.clone())
                && !self.is_repetition(&other, &call)
            {
                return Err((ONE_KEY, format!("two calls have the key {}", other.key)));
            }
        }
        Ok(())
    }

    /// Returns true if a run repeats a call after the retry of a compensation.
    fn is_repetition(&self, earlier: &EndpointCalled, later: &EndpointCalled) -> bool {
        let wakes = [earlier, later].map(|call| Wake::of(&call.reply.request.value));
        let [Some(first), Some(second)] = wakes else { return false };
        let retry = self.retries.get(&first.run);
        let [before, after] =
            [earlier, later].map(|it| (it.request.name(), blank_envelope(&it.request.value)));
        (first.run, before) == (second.run, after)
            && retry.is_some_and(|retry| (first.step..second.step).contains(retry))
    }

    /// Checks a request that the tenant has received from itself, if it is the reply to a call.
    /// `may_withdraw` receives the key of a call.
    pub(crate) fn add_reply(
        &mut self,
        (name, body): (&str, &[u8]),
        provider: &Provider,
        fields: Option<&PersonalFields>,
        may_withdraw: &dyn Fn(&str) -> bool,
    ) -> Result<(), Violation> {
        let body = &match Wake::of(body).filter(|wake| is_envelope(&wake.response)) {
            Some(wake) => with_blank_result(wake),
            None => blank_envelope(body),
        }[..];
        let Some(groups) = self.by_reply.get_mut(type_of(name, body)) else { return Ok(()) };
        let mut prefixes = (0..body.len()).rev().map(|length| &body[..length]);
        let prefix = prefixes.find(|prefix| groups.contains_key(*prefix));
        let Some(group) = prefix.and_then(|it| groups.get_mut(it)) else { return Ok(()) };
        (self.results, group.results) = (self.results + 1, group.results + 1);
        let key = &group.calls[0].key;
        if group.results > group.calls.len() {
            return Err((ONE_RESULT, format!("{name} has executed again for the call {key}")));
        }
        let withdrawn =
            Vec::from_iter(group.calls.iter().filter(|call| {
                !group.ended.contains(&call.key) && is_withdrawn(call, body, provider)
            }));
        let mut explaining =
            group.calls.iter().rev().filter(|it| is_true(it, body, provider, fields));
        if let Some(call) = explaining.next() {
            if is_envelope(&call.request.value)
                && withdrawn.is_empty()
                && explaining.next().is_none()
            {
                group.ended.insert(call.key.clone());
            }
            return Ok(());
        }
        if withdrawn.iter().any(|call| may_withdraw(&call.key)) {
            return Ok(());
        }
        if let Some(EndpointCalled { request, key, .. }) = withdrawn.first() {
            let name = request.name();
            let what = format!("the call {name} {key} has no erased value, but is withdrawn");
            return Err((VALUES_STAY, what));
        }
        let (got, given) = (String::from_utf8_lossy(body), provider.responses.get(key));
        Err((TRUE_RESULT, format!("{key} has the reply {got:?}, but the provider has {given:?}")))
    }

    /// Checks an attempt that leaves the cluster.
    pub(crate) fn check_attempt(
        &self,
        sent: &EndpointCalled,
        provider: &Provider,
        fields: Option<&PersonalFields>,
    ) -> Result<(), Violation> {
        let (name, key) = (sent.request.name(), &sent.key);
        if provider.spent.contains(key) {
            return Err((
                AT_MOST_ONCE,
                format!("{name} has `at_most_once`, and {key} arrives again"),
            ));
        }
        match self.by_key.get(key) {
            Some(call) if (&call.request, &call.http) == (&sent.request, &sent.http) => Ok(()),
            Some(call) if fields.is_some_and(|it| is_opened(it, call, sent)) => Ok(()),
            Some(_) => Err((ONE_KEY, format!("{name} is sent with the key {key} of another call"))),
            None => {
                Err((ONE_KEY, format!("{name} is sent with {key}, which is in no committed event")))
            }
        }
    }

    pub(crate) fn set_parked(&mut self, call: (String, u64), is_parked: bool) {
        if is_parked {
            self.parked.insert(call);
        } else {
            self.parked.remove(&call);
        }
    }

    /// Returns the parked calls with their numbers.
    pub(crate) fn parked(&self) -> impl Iterator<Item = (u64, &EndpointCalled)> {
        let key = |endpoint: &String, number: u64| &self.by_endpoint[endpoint][number as usize - 1];
        self.parked
            .iter()
            .map(move |(endpoint, number)| (*number, &self.by_key[key(endpoint, *number)]))
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        self.by_key.contains_key(key)
    }

    /// Checks that each call has its result.
    pub(crate) fn check_complete(&self) -> Result<(), Violation> {
        let groups = self.by_reply.values().flat_map(BTreeMap::values);
        match groups.map(|group| group.calls.len()).sum::<usize>() - self.results {
            0 => Ok(()),
            open => Err((ONE_RESULT, format!("{open} calls have no result"))),
        }
    }
}

/// The result of a step names its run, and its record has no method.
fn type_of<'n>(name: &'n str, reply: &[u8]) -> &'n str {
    if Wake::of(reply).is_some() { "a step" } else { name }
}

/// A reply ends with its response, even if that is empty.
fn with_blank_result(wake: Wake) -> Vec<u8> {
    const RESPONSE_FIELD: u32 = 19_003;
    let response = blank_envelope(&wake.response);
    let mut reply = Wake { response: Vec::new(), ..wake }.encode_to_vec();
    prost::encoding::bytes::encode(RESPONSE_FIELD, &response, &mut reply);
    reply
}

/// Returns true if an attempt is the clear form of a sealed call.
fn is_opened(fields: &PersonalFields, stored: &EndpointCalled, sent: &EndpointCalled) -> bool {
    is_envelope(&stored.request.value)
        && !sent.http.path.is_empty()
        && *fields.blank(sent.request.name(), &sent.request.value)
            == *blank_envelope(&stored.request.value)
}

fn reply_to(call: &EndpointCalled, receipt: &Receipt) -> Vec<u8> {
    call.clone().into_reply("", receipt).request.value
}

fn has_refusal(call: &EndpointCalled, body: &[u8], name: &str) -> bool {
    let expected = reply_to(call, &Receipt { refusal: name.to_owned(), ..Receipt::default() });
    // The last byte is the length of the empty reason, if the reply has that field.
    body.starts_with(expected.strip_suffix(&[0]).unwrap_or(&expected))
}

/// Returns true if this is the reply to a call that an erasure has ended.
fn is_withdrawn(call: &EndpointCalled, body: &[u8], provider: &Provider) -> bool {
    is_envelope(&call.request.value)
        && (has_refusal(call, body, "UNKNOWN")
            || (has_refusal(call, body, "FAILED_PRECONDITION")
                && !provider.responses.contains_key(&call.key)))
}

/// Returns true if the provider's records allow this reply to a call.
fn is_true(
    call: &EndpointCalled,
    body: &[u8],
    provider: &Provider,
    fields: Option<&PersonalFields>,
) -> bool {
    let has_refusal = |name: &str| has_refusal(call, body, name);
    let is_given = provider.responses.get(&call.key).is_some_and(|given| match &given.0 {
        Ok(response) => {
            let blanked = fields.map(|it| it.blank(&call.http.returns, response).into_owned());
            body == reply_to(call, &Receipt::of(0, Ok(blanked.unwrap_or_else(|| response.clone()))))
        }
        Err((status, _)) => has_refusal(&format!("http.{status}")),
    });
    // The workload may respond with a status that the schema does not list, or with too many bytes.
    let is_unclear = call.http.at_most_once
        || provider.unclear.contains(&call.key)
        || provider.responses.get(&call.key).is_some_and(|given| match &given.0 {
            Ok(response) => response.len() > MESSAGE_BYTES_MAX,
            Err((status, _)) => !call.http.refusals.contains(&u32::from(*status)),
        });
    is_given || has_refusal("DEADLINE_EXCEEDED") || (is_unclear && has_refusal("UNKNOWN"))
}
