//! Seals and opens the messages of one request.
//!
//! Invariant: a value is sealed for the person that its message names. A value without a person is
//! never stored: work that needs it fails, and a mere record omits it.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use super::envelope::{Header, OpenedValue, SealedValue, is_envelope};
use super::fields::{Leaf, PersonalFields};
use super::handles::{Handles, PLACEHOLDER};
use super::owners::{OMITTED, OWNERS_MAX, Owners};
use super::withheld::WithheldReads;
use crate::person::{self, Opened, Persons, SealError, erased_token, person_of};
use crate::values::encoding::{Edit, Value};
use crate::{Code, Failure, Fault, Keyspace, Refusal, Sealed, TenantId, version};

/// Bytes that the sealing of personal values adds to a request, a response or a message.
pub const SEALING_BYTES_MAX: usize = 256 * 1024;

/// The reason why a message is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The log and retries.
    Record,
    /// A later request needs the values.
    Work,
    /// The result of a call, which nothing may refuse.
    Result,
}

/// The treatment of the values of erased persons.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AfterErasure {
    /// A new value in an event refuses the request.
    Refuse,
    /// Such a value is omitted, because no caller could react to a refusal.
    Omit,
    /// Only the values of these persons, for whom the caller has sent some, refuse the request.
    RefuseFor(BTreeSet<String>),
}

impl AfterErasure {
    /// Returns the treatment for the request of a caller. A sign-up can name any person.
    pub(crate) fn of_request(fields: &PersonalFields, name: &str, clear: &[u8]) -> AfterErasure {
        let mut persons = Vec::new();
        fields.visit(name, clear, &mut |it| persons.push(it.person.map(str::to_owned)));
        Option::from_iter(persons).map_or(AfterErasure::Refuse, AfterErasure::RefuseFor)
    }

    fn refuses(&self, person: &str) -> bool {
        match self {
            AfterErasure::Refuse => true,
            AfterErasure::Omit => false,
            AfterErasure::RefuseFor(persons) => persons.contains(person),
        }
    }
}

/// The response of a call within its reply, which can name another person.
pub(crate) struct CallResult {
    /// The position of the response among the encoded fields of the reply.
    pub(crate) position: u32,
    /// The person of the call.
    pub(crate) owner: String,
    pub(crate) person_of_reply: Option<String>,
}

impl CallResult {
    /// Returns true for a value of the response, unless the response names its own person.
    fn covers(&self, leaf: &Leaf<'_>) -> bool {
        leaf.path.first() == Some(&self.position) && leaf.person == self.person_of_reply.as_deref()
    }
}

/// The personal values that one request has met.
pub struct Sealer {
    pub(crate) fields: &'static PersonalFields,
    pub(crate) tenant: TenantId,
    pub(crate) owners: Owners,
    pub(crate) after_erasure: AfterErasure,
    /// The number of values that were erased or not stored.
    pub(crate) missing: usize,
    /// A value was not stored, although no erasure has removed it.
    pub(crate) has_dropped_values: bool,
    pub(crate) handles: Handles,
    /// An operator has accepted that an erasure may have withdrawn a call of the current run.
    pub(crate) has_accepted_doubts: bool,
    /// Present for the result of a call from an older release, with the persons that it names.
    pub(crate) stored_result_owners: Option<BTreeSet<String>>,
    /// The owner of the values for which the current message names none: the person of its reply,
    /// of its handles, or of the call that it answers.
    pub(crate) default_owner: Option<String>,
    pub(crate) result: Option<CallResult>,
    /// The persons for whom the request has recorded values.
    subjects: BTreeSet<String>,
    /// The personal values that `apply` has received, and may copy.
    pub(crate) copyable: BTreeSet<Vec<u8>>,
    /// Those of them whose stored message names another person than their owner, with that person.
    pub(crate) misplaced: BTreeSet<(Option<String>, Vec<u8>)>,
    withheld: WithheldReads,
    keys: Option<Persons>,
}

impl fmt::Debug for Sealer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sealer").finish_non_exhaustive()
    }
}

impl Sealer {
    /// Creates a sealer that has met no values.
    pub fn new(fields: &'static PersonalFields, tenant: TenantId) -> Sealer {
        Sealer {
            fields,
            tenant,
            owners: Owners::default(),
            after_erasure: AfterErasure::Refuse,
            missing: 0,
            has_dropped_values: false,
            handles: Handles::default(),
            has_accepted_doubts: false,
            stored_result_owners: None,
            default_owner: None,
            result: None,
            subjects: BTreeSet::new(),
            copyable: BTreeSet::new(),
            misplaced: BTreeSet::new(),
            withheld: WithheldReads::default(),
            keys: None,
        }
    }

    /// Returns true if the request has met a value that is erased or not stored.
    pub fn has_missed_values(&self) -> bool {
        self.missing > 0
    }

    /// Returns the text of an error without the personal values of the request.
    pub fn scrub(&self, text: &str) -> String {
        self.handles.scrub(self.owners.scrub(text), OMITTED)
    }

    /// Returns a request or a response as the log stores it.
    ///
    /// # Errors
    /// A row cannot be read, or the node lacks the keyring.
    pub fn seal_record<'b>(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        clear: Cow<'b, [u8]>,
    ) -> Result<Sealed<Cow<'b, [u8]>>, Fault> {
        // A sign-up has no id yet. It belongs to the person that it has created.
        self.default_owner = self.subjects.first().filter(|_| self.subjects.len() == 1).cloned();
        let envelope = self.seal_or_omit(space, name, &clear, Purpose::Record)?;
        Ok(Sealed::from_stored(envelope.map_or(clear, Cow::Owned)))
    }

    /// Adds the fingerprint of the whole request to a stored response or refusal. It is sealed,
    /// because it would confirm a guess after an erasure.
    ///
    /// # Errors
    /// As for [`Sealer::seal_record`].
    pub fn add_fingerprint(
        mut self,
        space: &dyn Keyspace,
        response: Sealed<&[u8]>,
        fingerprint: u128,
    ) -> Result<Sealed, Fault> {
        let owners = Vec::from_iter(self.owners.persons.iter().take(OWNERS_MAX).cloned());
        let sealed = unless_refused(self.seal_value(space, &fingerprint.to_le_bytes(), &owners))?;
        let Some(sealed) = sealed.filter(|it| !it.token.is_empty()) else {
            return Ok(response.to_vec());
        };
        let response = response.into_stored();
        let (header, message) = Header::split(response).unwrap_or((Header::default(), response));
        Ok(Sealed::from_stored(Header { fingerprint: Some(sealed), ..header }.wrap(message)))
    }

    /// Returns a message that a later request needs, as it is stored.
    ///
    /// # Errors
    /// The person of a value is unknown.
    pub fn seal_work(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        clear: Vec<u8>,
    ) -> Result<Sealed, Failure> {
        let envelope = self.seal_message(space, name, &clear, Purpose::Work)?;
        Ok(Sealed::from_stored(envelope.unwrap_or(clear)))
    }

    /// Like [`Sealer::seal_work`], for a message that can contain handles.
    pub(crate) fn seal_step(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        data: &[u8],
    ) -> Result<Vec<u8>, Failure> {
        let clear = self.open_handles(space, name, data)?.into_owned();
        self.default_owner = self.handles.implied_owner.take();
        self.subjects.extend(self.default_owner.clone());
        let sealed = self.seal_work(space, name, clear);
        self.default_owner = None;
        sealed.map(Sealed::into_stored)
    }

    /// Returns a refusal as it is stored for retries. `encode` puts its text and its detail into
    /// the fields with these numbers.
    ///
    /// # Errors
    /// As for [`Sealer::seal_record`].
    pub fn seal_refusal(
        &mut self,
        space: &dyn Keyspace,
        mut refusal: Refusal,
        [text_field, detail_field]: [u32; 2],
        encode: impl FnOnce(Refusal) -> Vec<u8>,
    ) -> Result<Sealed, Fault> {
        let named = self.fields.own_person(refusal.kind, &refusal.detail);
        self.subjects.clear();
        let detail = self.seal_record(space, refusal.kind, refusal.detail.into())?;
        refusal.detail = detail.into_stored().into_owned();
        let mut text = SealedValue::default();
        if self.owners.is_quoted_in(refusal.message.as_bytes()) {
            let owners = Vec::from_iter(named);
            let sealed = self.seal_value(space, refusal.message.as_bytes(), &owners);
            text = unless_refused(sealed)?.unwrap_or_default();
            refusal.message = self.scrub(&refusal.message);
        }
        if text.token.is_empty() && !is_envelope(&refusal.detail) {
            return Ok(Sealed::impersonal(encode(refusal)));
        }
        let message = encode(refusal);
        let position = crate::values::encoding::fields(&message).position(|it| it.0 == text_field);
        text.path.extend(position.map(|it| it as u32));
        let values = if text.token.is_empty() { Vec::new() } else { vec![text] };
        let header = Header { values, nested: vec![detail_field], ..Header::default() };
        Ok(Sealed::from_stored(header.wrap(&message)))
    }

    /// Lets [`Sealer::scrub`] find the values of a stored message.
    ///
    /// # Errors
    /// As for [`Sealer::seal_record`].
    pub fn note_stored(&mut self, space: &dyn Keyspace, body: Sealed<&[u8]>) -> Result<(), Fault> {
        self.open(space, body.into_stored()).map(drop)
    }

    /// Returns the clear message of an envelope, or else the message itself.
    pub(crate) fn open<'b>(
        &mut self,
        space: &dyn Keyspace,
        bytes: &'b [u8],
    ) -> Result<Cow<'b, [u8]>, Fault> {
        let Some((header, message)) = Header::split(bytes) else { return Ok(Cow::Borrowed(bytes)) };
        let clear = header.fill::<Fault>(message, |sealed| {
            let Some(OpenedValue { value, owners }) = sealed.open(self.keys(space)?, space)? else {
                self.missing += 1;
                return Ok(Vec::new());
            };
            // A logged request must run again as it ran at first, without these persons.
            if !header.is_record {
                self.owners.note(&value, owners);
            }
            Ok(value)
        })?;
        Ok(Cow::Owned(clear))
    }

    /// Replaces the tokens in an event or a row. `is_noted` keeps the values as evidence.
    pub(crate) fn open_fields<'b>(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        bytes: &'b [u8],
        is_noted: bool,
    ) -> Result<Cow<'b, [u8]>, Fault> {
        let fields = self.fields;
        fields.edit_personal(name, bytes, &mut |leaf| {
            let keys = self.keys(space)?;
            let opened = keys.open(space, leaf.value)?;
            if let Some(person) = leaf.person.filter(|_| is_noted && keys.is_staging_copy()) {
                self.withheld.note(person, leaf.field, opened != Opened::Erased);
            }
            Ok(match opened {
                Opened::Value(clear) => {
                    if is_noted {
                        self.owners.note(&clear, person_of(leaf.value));
                    }
                    leaf.set(clear)
                }
                Opened::Erased => {
                    self.missing += 1;
                    leaf.set(Vec::new())
                }
                Opened::NotSealed | Opened::Foreign if self.is_erased(space, leaf.person)? => {
                    self.missing += 1;
                    leaf.set(Vec::new())
                }
                Opened::NotSealed | Opened::Foreign => {
                    if is_noted {
                        self.owners.note(leaf.value, leaf.person.map(str::to_owned));
                    }
                    Edit::Keep
                }
            })
        })
    }

    /// Replaces the personal values of an event by tokens.
    pub(crate) fn seal_fields<'b>(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        event: &'b [u8],
    ) -> Result<Cow<'b, [u8]>, Failure> {
        let fields = self.fields;
        if !fields.has(name) {
            self.note(name, event);
            return self.open_handles(space, name, event);
        }
        let clear = self.open_handles(space, name, event)?;
        self.note(name, &clear);
        let sealed = fields.edit_personal::<Failure>(name, &clear, &mut |leaf| {
            let Some(person) = leaf.person else {
                return match is_before(space, leaf.field.personal_since)? {
                    true => Ok(Edit::Keep),
                    false => Err(unnamed_person(&leaf.field.full_name)),
                };
            };
            self.subjects.insert(person.to_owned());
            if is_before(space, leaf.field.personal_since)? {
                return Ok(Edit::Keep);
            }
            if !self.after_erasure.refuses(person) {
                return Ok(
                    leaf.set(self.seal_value(space, leaf.value, &[person.to_owned()])?.token)
                );
            }
            let sealed = self.keys(space)?.seal(space, person, leaf.value);
            Ok(leaf.set(sealed.inspect_err(|_| self.missing += 1)?.into_bytes()))
        })?;
        let sealed = self.mark_erased(space, name, &sealed)?.unwrap_or_else(|| sealed.into_owned());
        fields.visit(name, &sealed, &mut |it| {
            self.copyable.insert(it.value.to_vec());
        });
        Ok(Cow::Owned(sealed))
    }

    /// Puts an erased token into each empty field of an erased person, and into the copies of the
    /// values that a staging copy lacks. In an index, the empty value would collide with that of
    /// another person, and lookups would find it.
    fn mark_erased(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        event: &[u8],
    ) -> Result<Option<Vec<u8>>, Fault> {
        let fields = self.fields;
        let mut salt = xxh3_64(event);
        fields.fill_empty(name, event, None, &mut Vec::new(), &mut |person, field| {
            salt = salt.wrapping_add(1);
            let is_erased = fields.has_index
                && !is_before(space, field.personal_since)?
                && (self.withheld.covers(person, field) || self.is_erased(space, Some(person))?);
            Ok(is_erased.then(|| erased_token(person, salt).into_bytes()))
        })
    }

    /// Fills the empty fields of a call whose person is erased, so that the sealing reports them as
    /// omitted. The call of a living person is sent, with empty values for the erased ones.
    pub(crate) fn prepare_call(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        clear: &[u8],
    ) -> Result<Vec<u8>, Fault> {
        let fields = self.fields;
        // A call with only nested persons belongs to all of them.
        let own = fields.own_person(name, clear);
        let owners = own.map_or_else(|| fields.persons(name, clear), |own| BTreeSet::from([own]));
        if self.erased_among(space, &owners)?.len() < owners.len() {
            let blanked = fields.edit_personal::<Fault>(name, clear, &mut |leaf| {
                let is_erased = self.is_erased(space, leaf.person)?;
                Ok(if is_erased { leaf.set(Vec::new()) } else { Edit::Keep })
            })?;
            return Ok(blanked.into_owned());
        }
        let filled =
            fields.fill_empty::<Fault>(name, clear, None, &mut Vec::new(), &mut |person, _| {
                Ok(self.is_erased(space, Some(person))?.then(|| PLACEHOLDER.to_vec()))
            })?;
        Ok(filled.unwrap_or_else(|| clear.to_vec()))
    }

    pub(crate) fn is_erased(
        &mut self,
        space: &dyn Keyspace,
        person: Option<&str>,
    ) -> Result<bool, Fault> {
        let Some(person) = person.filter(|it| person::check_id(it).is_ok()) else {
            return Ok(false);
        };
        self.keys(space)?.is_erased(space, person)
    }

    pub(crate) fn erased_among(
        &mut self,
        space: &dyn Keyspace,
        persons: &BTreeSet<String>,
    ) -> Result<Vec<String>, Fault> {
        let mut erased = Vec::new();
        for person in persons {
            if self.is_erased(space, Some(person))? {
                erased.push(person.clone());
            }
        }
        Ok(erased)
    }

    /// Keeps the values and persons of a clear message as evidence.
    pub(crate) fn note(&mut self, name: &str, clear: &[u8]) {
        self.owners.note_message(self.fields, name, clear);
    }

    /// Returns the full name of the result of a transaction in Rust, or an empty name. Only a mark
    /// identifies a personal value, so the text of a type without marks is an error.
    pub(crate) fn type_of_result(
        &self,
        transaction: &str,
        type_name: &str,
        result: &[u8],
    ) -> Result<&'static str, Failure> {
        let name = self.fields.name_of_rust_type(type_name);
        if name.is_none()
            && self.owners.has_values()
            && crate::values::encoding::fields(result).any(|it| matches!(it.1, Value::Delimited(_)))
        {
            return Err(Failure::Bug(format!(
                "the transaction `{transaction}` returns {type_name} in a run with personal \
                 values, and an erasure could miss that result; return a message of the schema, \
                 and mark its personal fields (see docs/build/personal-data.md)"
            )));
        }
        Ok(name.unwrap_or_default())
    }

    /// Like [`Sealer::seal_message`], but omits the values instead of a refusal.
    pub(crate) fn seal_or_omit(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        clear: &[u8],
        purpose: Purpose,
    ) -> Result<Option<Vec<u8>>, Fault> {
        if let Some(sealed) = unless_refused(self.seal_message(space, name, clear, purpose))? {
            return Ok(sealed);
        }
        self.missing += 1;
        self.has_dropped_values = true;
        let blank = self.fields.blank(name, clear).into_owned();
        let header = Header { values: vec![SealedValue::default()], ..Header::default() };
        Ok(Some(header.wrap(&blank)))
    }

    /// Returns the envelope of a message, or `None` if it has no personal values.
    fn seal_message(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        clear: &[u8],
        purpose: Purpose,
    ) -> Result<Option<Vec<u8>>, Failure> {
        if is_envelope(clear) {
            return Ok(None);
        }
        let fields = self.fields;
        self.note(name, clear);
        let mut header = Header { is_record: purpose == Purpose::Record, ..Header::default() };
        let mut added_bytes = 0;
        let message = fields.edit::<Failure>(name, clear, &mut |leaf| {
            if !leaf.is_personal() {
                return Ok(Edit::Keep);
            }
            let owners = self.owners_of(&leaf, purpose)?;
            self.has_dropped_values |= owners.is_empty() && !leaf.value.is_empty();
            let sealed = SealedValue {
                path: leaf.path.to_vec(),
                has_presence: leaf.field.has_presence,
                ..self.seal_value(space, leaf.value, &owners)?
            };
            added_bytes += sealed.encoded_len().saturating_sub(leaf.value.len());
            header.values.push(sealed);
            if added_bytes > SEALING_BYTES_MAX {
                return Err(too_many_values(name));
            }
            Ok(Edit::Set(Vec::new()))
        })?;
        Ok((!header.values.is_empty()).then(|| header.wrap(&message)))
    }

    /// Returns no person for a value that is omitted.
    fn owners_of(&self, leaf: &Leaf<'_>, purpose: Purpose) -> Result<Vec<String>, Failure> {
        let of_result = self.result.as_ref().filter(|it| it.covers(leaf)).map(|it| &it.owner[..]);
        let named = of_result.or(leaf.person);
        if named.is_none()
            && let Some(owners) = self.stored_owners(leaf.value, purpose)
        {
            return Ok(owners);
        }
        match named.or(self.default_owner.as_deref()) {
            None if purpose == Purpose::Work => Err(unnamed_person(&leaf.field.full_name)),
            owner => Ok(Vec::from_iter(owner.map(str::to_owned))),
        }
    }

    /// Seals a value for all of its owners. Omits it if it has none, or if one is erased.
    pub(crate) fn seal_value(
        &mut self,
        space: &dyn Keyspace,
        clear: &[u8],
        owners: &[String],
    ) -> Result<SealedValue, Failure> {
        let mut token = if owners.is_empty() { Vec::new() } else { clear.to_vec() };
        for person in owners {
            token = match self.keys(space)?.seal(space, person, &token) {
                Err(SealError::Erased(_)) => Vec::new(),
                sealed => sealed?.into_bytes(),
            };
        }
        self.missing += usize::from(token.is_empty());
        Ok(SealedValue { token, layers: owners.len() as u32, ..SealedValue::default() })
    }

    pub(crate) fn keys(&mut self, space: &dyn Keyspace) -> Result<&Persons, Fault> {
        let keys = self.keys.take().map_or_else(|| Persons::of(space, self.tenant), Ok)?;
        Ok(self.keys.insert(keys))
    }
}

pub(crate) fn unnamed_person(field: &str) -> Failure {
    Failure::Bug(format!(
        "{field} has a personal value, but its message names no person; set a field with \
         `(onebox.field).person_kind` to an id that is not 0 or empty"
    ))
}

fn unless_refused<T>(result: Result<T, Failure>) -> Result<Option<T>, Fault> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(Failure::Fault(fault)) => Err(fault),
        Err(Failure::Refused(_) | Failure::Bug(_)) => Ok(None),
    }
}

/// Returns true while the active version of `apply` precedes the `personal_since` of a field.
fn is_before(space: &dyn Keyspace, since: u32) -> Result<bool, Fault> {
    Ok(since > 0 && version::active(space)? < since)
}

fn too_many_values(name: &str) -> Failure {
    let message = format!(
        "the sealed personal values add more than {SEALING_BYTES_MAX} bytes to {name}; pass fewer \
         values at once"
    );
    Failure::Refused(Refusal::platform(Code::ResourceExhausted, message))
}
