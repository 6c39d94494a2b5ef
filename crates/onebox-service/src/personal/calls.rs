//! Seals messages, outside calls and their results, and opens them for their destinations.
//!
//! Invariant: no token leaves its tenant. Nothing can refuse a result, so the request that makes a
//! call already determines the persons of the result. A result whose values cannot be sealed
//! becomes the outcome `UNKNOWN`.

use std::collections::BTreeSet;

use prost::Message;

use super::{OWNERS_MAX, PersonalFields, Sealer, identity, is_envelope, open_stored};
use crate::delivery::message::{MessageSent, RETURNED, Receipt, ReplyTemplate};
use crate::delivery::outside_call::{EndpointCalled, HttpCall, may_be_withdrawn};
use crate::person::Persons;
use crate::storage::person::doubts::{lacks_guessed_value, with_lost_value};
use crate::storage::person::envelope::Header;
use crate::storage::person::owners::Owners;
use crate::storage::person::sealer::{CallResult, Purpose, unnamed_person};
use crate::timer::AnyRequest;
use crate::timer::personal_timers::identity_of;
use crate::values::encoding;
use crate::workflow::Wake;
use crate::{Code, Failure, Fault, Keyspace, Sealed, TenantId};

/// An erasure has removed values of an outside call, which therefore cannot be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallErased {
    /// The erasure came first, so the endpoint has received nothing.
    BeforeCall,
    /// The endpoint may have received an attempt.
    WhileWaiting,
}

/// The personal values of an attempt. After an erasure, the stored call no longer has them.
#[derive(Default)]
pub struct CallValues(Owners);

impl CallValues {
    /// Takes an opened call.
    #[must_use]
    pub fn of(fields: Option<&PersonalFields>, call: &EndpointCalled) -> CallValues {
        let mut values = Owners::default();
        if let Some(fields) = fields {
            values.note_message(fields, call.request.name(), &call.request.value);
        }
        CallValues(values)
    }

    /// Returns the text of a provider without these values.
    #[must_use]
    pub fn scrub(&self, text: &str) -> String {
        if self.0.has_values() { self.0.scrub(text) } else { text.to_owned() }
    }
}

/// Restores the request and the HTTP request of a stored call.
pub(super) fn open_call(
    space: &dyn Keyspace,
    tenant: TenantId,
    call: &mut EndpointCalled,
) -> Result<Option<CallErased>, Fault> {
    let Some((header, _)) = Header::split(&call.request.value) else { return Ok(None) };
    call.request.value = open_stored(space, tenant, std::mem::take(&mut call.request.value))?;
    let Some(sealed) = header.http else { return Ok(None) };
    let opened = sealed.open(&Persons::of(space, tenant)?, space)?;
    match opened.and_then(|it| HttpCall::decode(&it.value[..]).ok()) {
        Some(http) => call.http = http,
        None if sealed.token.is_empty() => return Ok(Some(CallErased::BeforeCall)),
        None => return Ok(Some(CallErased::WhileWaiting)),
    }
    Ok(None)
}

/// Returns the clear request of a message. It keeps its [`identity`], so that the destination
/// recognizes a repetition after an erasure.
pub(super) fn open_for_destination(
    space: &dyn Keyspace,
    tenant: TenantId,
    request: AnyRequest,
) -> Result<AnyRequest, Fault> {
    let Some(identity) = identity(&request.value) else { return Ok(request) };
    let clear = open_stored(space, tenant, request.value)?;
    let value = Header { identity, ..Header::default() }.wrap(&clear);
    Ok(AnyRequest { type_url: request.type_url, value })
}

/// Like [`MessageSent::into_reply`], with a sealed result. `returns` is the full name of the
/// response of an outside call.
///
/// # Errors
/// A row cannot be read, or the node lacks the keyring.
pub fn seal_reply(
    fields: Option<&'static PersonalFields>,
    space: &dyn Keyspace,
    (service, tenant): (&str, TenantId),
    (sent, returns): (MessageSent<Sealed>, Option<&str>),
    receipt: &Receipt,
) -> Result<Option<MessageSent<Sealed>>, Fault> {
    let sent = sent.map(Sealed::into_stored);
    let reply = match fields {
        None => sent.into_reply(service, receipt),
        Some(fields) => {
            Sealer::new(fields, tenant).seal_reply(space, service, (sent, returns), receipt)?
        }
    };
    Ok(reply.map(|reply| reply.map(Sealed::from_stored)))
}

impl Sealer {
    fn seal_reply(
        mut self,
        space: &dyn Keyspace,
        service: &str,
        (mut sent, returns): (MessageSent, Option<&str>),
        receipt: &Receipt,
    ) -> Result<Option<MessageSent>, Fault> {
        let Some(template) = &mut sent.reply else { return Ok(None) };
        let fields = self.fields;
        let is_doubtful = lacks_guessed_value(
            space,
            self.tenant,
            Sealed::from_stored(&template.request.value[..]),
        )?;
        // The dispatcher has removed the values of an outside call from its error.
        let keeps_reason = returns.is_some()
            && self.has_living_owner(space, sent.request.name(), &sent.request.value)?;
        let returns = returns.unwrap_or(fields.response_name(sent.request.name()));
        let request = self.open(space, &sent.request.value)?;
        self.note(sent.request.name(), &request);
        template.request.value = self.open(space, &template.request.value)?.into_owned();
        self.note(template.request.name(), &template.request.value);
        let header = Header::split(&sent.request.value).map(|(header, _)| header);
        self.default_owner = fields.own_person(sent.request.name(), &request);
        let reply = &template.request;
        self.result = self.default_owner.clone().map(|owner| CallResult {
            position: encoding::fields(&reply.value).count() as u32,
            owner,
            person_of_reply: fields.own_person(reply.name(), &reply.value),
        });
        // An older release has stored the owners of a result in its call, and those of the values
        // of a reply in their tokens.
        let stored_owners = BTreeSet::from_iter(header.iter().flat_map(|it| &it.result_owners));
        let mut is_older = !stored_owners.is_empty();
        fields.visit(reply.name(), &reply.value, &mut |it| is_older |= it.person.is_none());
        self.stored_result_owners = is_older.then(|| stored_owners.into_iter().cloned().collect());
        // Like all data from before a mark, the result of such a call stays clear.
        let is_before_mark = header.is_none()
            && self.owners.persons.is_empty()
            && !fields.names_all_persons(returns);
        let receipt = Receipt {
            response: self.open(space, &receipt.response)?.into_owned(),
            reason: match keeps_reason {
                true => self.scrub(&receipt.reason),
                false => self.scrub_foreign(&receipt.reason),
            },
            ..receipt.clone()
        };
        if is_before_mark {
            return Ok(sent.into_reply(service, &receipt));
        }
        let missing = self.missing;
        let mut reply =
            self.seal_receipt(space, service, (&*template, returns), receipt.clone())?;
        if self.has_dropped_values && receipt.refusal.is_empty() {
            let reason = format!(
                "the request has taken effect, but the personal values of its result {returns} \
                 belong to no person, or are too many; name the person in the request, or ask for less"
            );
            let refusal = Code::Unknown.name().to_owned();
            let unknown = Receipt { response: Vec::new(), refusal, reason, ..receipt };
            self.missing = missing;
            reply = self.seal_receipt(space, service, (&*template, returns), unknown)?;
        }
        if let Some(reply) = &mut reply
            && is_doubtful
            && Wake::of(&template.request.value).is_none()
        {
            reply.request.value = with_lost_value(&reply.request.value);
        }
        Ok(reply)
    }

    /// Returns the reply with the sealed outcome of a receipt.
    fn seal_receipt(
        &mut self,
        space: &dyn Keyspace,
        service: &str,
        (template, returns): (&ReplyTemplate, &str),
        mut receipt: Receipt,
    ) -> Result<Option<MessageSent>, Fault> {
        let sent = MessageSent { reply: Some(template.clone()), ..MessageSent::default() };
        if Wake::of(&template.request.value).is_some() {
            self.result = None;
            let sealed = self.seal_or_omit(space, returns, &receipt.response, Purpose::Result)?;
            receipt.response = sealed.unwrap_or(receipt.response);
            return Ok(sent.into_reply(service, &receipt));
        }
        let Some(mut reply) = sent.into_reply(service, &receipt) else { return Ok(None) };
        let request = &mut reply.request;
        match self.seal_or_omit(space, request.name(), &request.value, Purpose::Result)? {
            Some(sealed) => request.value = sealed,
            // The empty value exempts the reply from the rules of its fields.
            None if self.has_missed_values() => {
                let header = Header { values: vec![Default::default()], ..Header::default() };
                request.value = header.wrap(&request.value);
            }
            None => {}
        }
        Ok(Some(reply))
    }

    /// Returns true if an erasure has withdrawn a call that may be for a living person.
    ///
    /// # Errors
    /// As for [`seal_reply`].
    pub fn is_doubtful(
        &mut self,
        space: &dyn Keyspace,
        call: &EndpointCalled<Sealed>,
        receipt: &Receipt,
    ) -> Result<bool, Fault> {
        let AnyRequest { value, .. } = &call.request;
        Ok(may_be_withdrawn(&receipt.refusal)
            && self.is_doubtful_call(space, call.request.name(), value.as_stored())?)
    }

    /// Like [`Sealer::scrub`], for the error of a destination. Such a text can quote erased values,
    /// which no search finds.
    pub fn scrub_foreign(&self, text: &str) -> String {
        match text {
            "" | RETURNED => text.to_owned(),
            // Code parses the reason of a refusal with a body in JSON.
            _ if self.has_missed_values() && text.starts_with('{') => "{}".to_owned(),
            _ if self.has_missed_values() && text.starts_with('[') => "[]".to_owned(),
            _ if self.has_missed_values() => "a person of the request is erased".to_owned(),
            _ => self.scrub(text),
        }
    }

    pub(super) fn seal_sent_message(
        &mut self,
        space: &dyn Keyspace,
        MessageSent { request, reply, .. }: &mut MessageSent,
    ) -> Result<(), Failure> {
        let fields = self.fields;
        let returns = fields.response_name(request.name());
        match reply {
            Some(reply) => self.seal_with_reply(space, request, reply, returns),
            None => self.seal_request(space, request),
        }
    }

    /// The HTTP request is text, and is sealed as a whole for all persons of the call.
    pub(super) fn seal_call(
        &mut self,
        space: &dyn Keyspace,
        EndpointCalled { request, reply, http, .. }: &mut EndpointCalled,
    ) -> Result<(), Failure> {
        self.seal_with_reply(space, request, reply, &http.returns)?;
        let split = Header::split(&request.value).filter(|it| !it.0.values.is_empty());
        let Some((mut header, message)) = split else { return Ok(()) };
        let mut owners = BTreeSet::new();
        for value in &header.values {
            let Some(opened) = value.open(self.keys(space)?, space)? else {
                owners.clear();
                break;
            };
            owners.extend(opened.owners);
        }
        if owners.len() > OWNERS_MAX {
            return Err(Failure::Bug(format!(
                "the call {} has values of {} persons, and the limit is {OWNERS_MAX}; make one call \
                 for each person",
                request.name(),
                owners.len()
            )));
        }
        header.http =
            Some(self.seal_value(space, &http.encode_to_vec(), &Vec::from_iter(owners))?);
        request.value = header.wrap(message);
        (http.path, http.body, http.headers) = Default::default();
        Ok(())
    }

    fn seal_with_reply(
        &mut self,
        space: &dyn Keyspace,
        request: &mut AnyRequest,
        reply: &mut ReplyTemplate,
        returns: &str,
    ) -> Result<(), Failure> {
        let fields = self.fields;
        let needs_result_owner = !fields.names_all_persons(returns);
        let of_reply = fields.own_person(reply.request.name(), &reply.request.value);
        let is_named = fields.own_person(request.name(), &request.value).is_some();
        if needs_result_owner && of_reply.is_none() && !is_named {
            return Err(unnamed_person(&format!("the result of {}", request.name())));
        }
        self.default_owner = self.handles.implied_owner.take().or(of_reply);
        let sealed = self.seal_request(space, request);
        self.default_owner = None;
        sealed.and_then(|()| self.seal_request(space, &mut reply.request))
    }

    pub(super) fn seal_request(
        &mut self,
        space: &dyn Keyspace,
        request: &mut AnyRequest,
    ) -> Result<(), Failure> {
        if is_envelope(&request.value) {
            return Ok(());
        }
        let sealed = self.seal_work(space, request.name(), request.value.clone())?.into_stored();
        if let Some((header, message)) = Header::split(&sealed) {
            let identity = identity_of(self.fields, request);
            request.value = Header { identity, ..header }.wrap(message);
        }
        Ok(())
    }
}
