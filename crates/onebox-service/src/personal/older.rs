//! Finds the values from before a mark or a keyring in timers, messages, calls, journals and the
//! log. They stay stored as they are, so readers must hide them, and a receipt must name them.

use std::borrow::Cow;

use prost::Message;

use super::{PersonalFields, Sealer, Stored, Unnamed, is_envelope};
use crate::delivery::outside_call::EndpointCalled;
use crate::person::{Persons, is_sealed};
use crate::storage::person::envelope::Header;
use crate::timer::{AnyRequest, TimerId};
use crate::workflow::Wake;
use crate::{Event, EventId, Failure, Fault, Keyspace, Sealed, TenantId};

/// The reason why the destruction of a key leaves a stored value readable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unprotected {
    /// The value is clear, because it precedes the mark of its field.
    BeforeMark,
    /// The key of the value is public, because the value precedes the keyring.
    BeforeKeyring,
    /// The value precedes its mark, and its message names no person.
    WithoutPerson,
}

/// Removes the values of erased persons that a waiting message or call has from before their mark.
/// Returns true after a change.
///
/// # Errors
/// A row cannot be read.
pub fn hide_in_request(
    fields: Option<&'static PersonalFields>,
    space: &dyn Keyspace,
    tenant: TenantId,
    request: &mut AnyRequest<Sealed>,
) -> Result<bool, Fault> {
    let Some(fields) = fields.filter(|_| Wake::in_request(request).is_none()) else {
        return Ok(false);
    };
    let sealer = &mut Sealer::new(fields, tenant);
    let stored = request.value.as_stored();
    let hidden = sealer.hide_older(space, request.name(), stored, Unnamed::Show)?;
    let Cow::Owned(mut hidden) = hidden else { return Ok(false) };
    // The destination recognizes a repetition by this number.
    if let Some((header, message)) = Header::split(&hidden).filter(|_| !is_envelope(stored)) {
        hidden = Header { identity: TimerId::of(request).0 as u64, ..header }.wrap(message);
    }
    request.value = Sealed::from_stored(hidden);
    Ok(true)
}

impl Sealer {
    /// Like [`Sealer::hide_older`], for an event of the platform.
    pub(super) fn hide_in_event<'b>(
        &mut self,
        space: &dyn Keyspace,
        id: EventId,
        stored: &'b [u8],
        unnamed: Unnamed,
    ) -> Result<Cow<'b, [u8]>, Failure> {
        let fields = self.fields;
        let mut is_changed = false;
        let edited = fields.edit_messages(id, stored, &mut |name, message| {
            if Wake::of(message).is_none()
                && let Cow::Owned(hidden) = self.hide_older(space, name, message, unnamed)?
            {
                (*message, is_changed) = (hidden, true);
            }
            Ok(())
        })?;
        if !is_changed {
            return Ok(Cow::Borrowed(stored));
        }
        let call = (id == EndpointCalled::ID).then(|| <EndpointCalled>::decode(&edited[..]).ok());
        let Some(mut call) = call.flatten() else { return Ok(edited) };
        // The HTTP request repeats the values.
        (call.http.path, call.http.body, call.http.headers) = Default::default();
        if let Some((header, message)) = Header::split(&call.request.value) {
            call.request.value = Header { http: None, ..header }.wrap(message);
        }
        Ok(Cow::Owned(call.encode_to_vec()))
    }
}

impl PersonalFields {
    /// Returns true if an event of the schema has a personal field.
    pub fn has_event(&self, id: EventId) -> bool {
        self.event_name(id).is_some_and(|name| self.has(name))
    }

    /// See [`Opener::find_unprotected`](super::Opener::find_unprotected).
    pub(super) fn find_unprotected(
        &self,
        (persons, person): (&Persons, &str),
        kind: Stored<'_>,
        stored: &[u8],
        each: &mut dyn FnMut(&str, Unprotected),
    ) {
        let is_public = |token: &[u8]| persons.public_owners(token).iter().any(|it| it == person);
        let mut search = |name: &str, stored: &[u8]| {
            for _ in super::tokens(stored).iter().filter(|token| is_public(token)) {
                each(if name.is_empty() { "a result" } else { name }, Unprotected::BeforeKeyring);
            }
            self.visit(name, stored, &mut |it| match it.person {
                _ if is_public(it.value) => each(it.field, Unprotected::BeforeKeyring),
                _ if is_sealed(it.value) => {}
                Some(named) if named == person => each(it.field, Unprotected::BeforeMark),
                Some(_) => {}
                None => each(it.field, Unprotected::WithoutPerson),
            });
        };
        match kind {
            Stored::Row(name) | Stored::Body(name) => search(name, stored),
            Stored::Event(id) => match self.event_name(id) {
                Some(name) => search(name, stored),
                // An event that cannot be decoded has no known fields.
                None => drop(self.edit_messages(id, stored, &mut |name, message| {
                    search(name, message);
                    Ok(())
                })),
            },
        }
    }
}
