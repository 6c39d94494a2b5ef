//! Opens [`Sealed`] data on its way out of onebox: to callers, destinations, subscribers,
//! administrators, mirrors and exports.
//!
//! Invariant: the keyspace is that of the partition that serves the tenant now. Only this partition
//! has all erasures, also for the events from before a move.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

use super::calls::{self, CallErased};
use super::{
    PersonalFields, Sealer, Unnamed, Unprotected, active_fields, hide_in_request, open_envelope,
    open_stored,
};
use crate::delivery::outside_call::EndpointCalled;
use crate::keyspace::{self, EachRow};
use crate::person::{PersonKeys, erased_by_key, is_sealed};
use crate::timer::AnyRequest;
use crate::workflow::journal::{Entry, Run};
use crate::workflow::opening::open_run;
use crate::{Bytes, EventId, Failure, Fault, FaultKind, Keyspace, Sealed, Service, TenantId};

/// Opens the data of one tenant. Erased values are empty. As a [`Keyspace`], it has the rows of the
/// tenant's tables in clear text; the keys of indexes keep their tokens.
pub struct Opener<'s> {
    space: &'s dyn Keyspace,
    tenant: TenantId,
    /// `None` for a service without personal fields.
    sealer: Option<RefCell<Sealer>>,
    unnamed: Unnamed,
}

/// The type of a stored message.
#[derive(Debug, Clone, Copy)]
pub enum Stored<'n> {
    /// An event of the schema or of the platform.
    Event(EventId),
    /// A row, with the full name of its message.
    Row(&'n str),
    /// A request, a response or the data of a journal, with its full name if that is known. A
    /// value from before its mark is empty unless the message names its person.
    Body(&'n str),
}

#[expect(clippy::missing_errors_doc, reason = "a row is unreadable, or the keyring is missing")]
impl<'s> Opener<'s> {
    /// Uses the marks of the version that is active in `space`.
    pub fn new(
        service: &dyn Service,
        space: &'s dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Opener<'s>, Fault> {
        Ok(Opener::with_fields(active_fields(service, space)?, space, tenant))
    }

    /// Like [`Opener::new`], with the result of [`active_fields`].
    pub fn with_fields(
        fields: Option<&'static PersonalFields>,
        space: &'s dyn Keyspace,
        tenant: TenantId,
    ) -> Opener<'s> {
        let sealer = fields.map(|it| RefCell::new(Sealer::new(it, tenant)));
        Opener { space, tenant, sealer, unnamed: Unnamed::Hide }
    }

    /// Opens a response without a schema, so it hides no value from before a mark.
    #[inline]
    pub fn open_response(
        space: &dyn Keyspace,
        tenant: TenantId,
        response: Sealed,
    ) -> Result<Vec<u8>, Fault> {
        open_stored(space, tenant, response.into_stored())
    }

    /// Opens for the code of the service or for a caller. These keep a value from before its mark
    /// whose message names no person.
    #[must_use]
    pub fn for_service(self) -> Opener<'s> {
        Opener { unnamed: Unnamed::Show, ..self }
    }

    /// Returns true if a body lacks a value, because it is erased or was not stored.
    pub fn lacks_values(&self, name: &str, body: Sealed<&[u8]>) -> Result<bool, Fault> {
        let Some(fields) = self.fields() else { return Ok(false) };
        let mut sealer = Sealer::new(fields, self.tenant);
        let hidden = sealer.hide_older(self.space, name, body.into_stored(), self.unnamed)?;
        sealer.open(self.space, &hidden)?;
        Ok(sealer.has_missed_values())
    }

    /// Returns `None` for a service without personal fields.
    pub fn fields(&self) -> Option<&'static PersonalFields> {
        self.sealer.as_ref().map(|sealer| sealer.borrow().fields)
    }

    /// Returns a message in clear text.
    pub fn open<'b>(
        &self,
        kind: Stored<'_>,
        sealed: Sealed<&'b [u8]>,
    ) -> Result<Cow<'b, [u8]>, Fault> {
        self.open_in(self.space, kind, sealed.into_stored())
    }

    /// Returns the request of a message for its destination.
    pub fn open_message(&self, mut request: AnyRequest<Sealed>) -> Result<AnyRequest, Fault> {
        hide_in_request(self.fields(), self.space, self.tenant, &mut request)?;
        calls::open_for_destination(self.space, self.tenant, request.map(Sealed::into_stored))
    }

    /// Returns a call with its HTTP request, unless an erasure has removed one of its values.
    pub fn open_call(
        &self,
        mut call: EndpointCalled<Sealed>,
    ) -> Result<Result<EndpointCalled, CallErased>, Fault> {
        let is_hidden = hide_in_request(self.fields(), self.space, self.tenant, &mut call.request)?;
        let mut call = call.map(Sealed::into_stored);
        let erased = calls::open_call(self.space, self.tenant, &mut call)?;
        let reply = &mut call.reply.request.value;
        *reply = open_stored(self.space, self.tenant, std::mem::take(reply))?;
        Ok(erased.or(is_hidden.then_some(CallErased::WhileWaiting)).map_or(Ok(call), Err))
    }

    /// Returns a run and its journal in clear text.
    pub fn open_run(
        &self,
        run: Run<Sealed>,
        journal: Vec<Entry<Sealed>>,
    ) -> Result<(Run, Vec<Entry>), Fault> {
        let mut sealer = self.sealer.as_ref().map(RefCell::borrow_mut);
        open_run(sealer.as_deref_mut(), (self.space, self.tenant), self.unnamed, (run, journal))
    }

    /// Like [`Opener::open`]. Also returns the persons whose erasure would change the result.
    pub fn open_with_persons(
        &self,
        kind: Stored<'_>,
        sealed: Sealed<&[u8]>,
    ) -> Result<(Vec<u8>, Vec<String>), Fault> {
        let erasures = Erasures::new(self.space, &|_| false);
        let clear = self.open_in(&erasures, kind, sealed.into_stored())?.into_owned();
        let shown = erasures.checked.into_inner().into_iter().filter(|(_, is_erased)| !is_erased);
        Ok((clear, shown.map(|(person, _)| person).collect()))
    }

    /// Returns a message as if all persons were erased.
    pub fn blank<'b>(
        &self,
        kind: Stored<'_>,
        sealed: Sealed<&'b [u8]>,
    ) -> Result<Cow<'b, [u8]>, Fault> {
        self.open_in(&Erasures::new(self.space, &|_| true), kind, sealed.into_stored())
    }

    /// Returns a message without the personal values of other persons, if it names this person or
    /// has one of its values.
    pub fn open_for(
        &self,
        person: &str,
        kind: Stored<'_>,
        sealed: Sealed<&[u8]>,
    ) -> Result<Option<Vec<u8>>, Fault> {
        let bytes = sealed.into_stored();
        let Some(fields) = self.fields() else { return Ok(None) };
        let name = match kind {
            Stored::Event(id) => fields.event_name(id).unwrap_or_default(),
            Stored::Row(name) | Stored::Body(name) => name,
        };
        // Values from before their mark are clear. The opening of a body hides them by itself.
        let typed = if matches!(kind, Stored::Body(_)) { "" } else { name };
        let own = fields.replace(typed, bytes, &mut |it| {
            let is_kept = it.person == Some(person) || is_sealed(it.value);
            Ok(if is_kept { it.value.to_vec() } else { Vec::new() })
        });
        let own = own.map_err(fault_of)?;
        let is_other = |other: &str| other != person;
        let erasures = Erasures::new(self.space, &is_other);
        let clear = self.open_in(&erasures, kind, &own)?;
        let has_value = erasures.checked.borrow().contains_key(person);
        Ok((has_value || fields.persons(name, bytes).contains(person)).then(|| clear.into_owned()))
    }

    /// Passes the field or the message of each value that is, or may be, one of this person, and
    /// that the destruction of the key leaves readable in files.
    pub fn find_unprotected(
        &self,
        person: &str,
        kind: Stored<'_>,
        sealed: Sealed<&[u8]>,
        each: &mut dyn FnMut(&str, Unprotected),
    ) -> Result<(), Fault> {
        let Some(sealer) = &self.sealer else { return Ok(()) };
        let sealer = &mut *sealer.borrow_mut();
        let fields = sealer.fields;
        fields.find_unprotected(
            (sealer.keys(self.space)?, person),
            kind,
            sealed.into_stored(),
            each,
        );
        Ok(())
    }

    fn open_in<'b>(
        &self,
        space: &dyn Keyspace,
        kind: Stored<'_>,
        bytes: &'b [u8],
    ) -> Result<Cow<'b, [u8]>, Fault> {
        let Some(sealer) = &self.sealer else {
            // A version with marks may have stored an envelope.
            return match kind {
                Stored::Body(_) => open_envelope(space, self.tenant, bytes).map_err(fault_of),
                Stored::Event(_) | Stored::Row(_) => Ok(Cow::Borrowed(bytes)),
            };
        };
        let sealer = &mut *sealer.borrow_mut();
        let fields = sealer.fields;
        let hidden = match kind {
            Stored::Row(name) => return sealer.open_fields(space, name, bytes, false),
            Stored::Event(id) => match fields.event_name(id) {
                Some(name) => return sealer.open_fields(space, name, bytes, false),
                None => sealer.hide_in_event(space, id, bytes, self.unnamed).map_err(fault_of)?,
            },
            Stored::Body(name) => sealer.hide_older(space, name, bytes, self.unnamed)?,
        };
        let opened = match kind {
            // A staging copy has such events, to which an encoding would add the required fields.
            Stored::Event(_) if hidden.is_empty() => return Ok(hidden),
            // The envelope inside an event of the platform need not have a token.
            Stored::Event(id) => fields.open_event(space, self.tenant, id, &hidden),
            Stored::Row(_) | Stored::Body(_) => open_envelope(space, self.tenant, &hidden),
        };
        let changed = match opened.map_err(fault_of)? {
            Cow::Owned(clear) => Some(clear),
            Cow::Borrowed(_) => None,
        };
        Ok(changed.map_or(hidden, Cow::Owned))
    }

    fn open_value<'v>(&self, key: &[u8], value: &'v [u8]) -> Result<Cow<'v, [u8]>, Fault> {
        let key = keyspace::split(key).filter(|key| key.tenant == self.tenant && key.index == 0);
        match key.and_then(|key| self.fields()?.row_name(key.table)) {
            Some(name) => self.open_in(self.space, Stored::Row(name), value),
            None => Ok(Cow::Borrowed(value)),
        }
    }

    fn open_scan(
        &self,
        each: &mut EachRow<'_>,
        scan: impl FnOnce(&mut EachRow<'_>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        if self.sealer.is_none() {
            return scan(each);
        }
        let mut result = Ok(());
        scan(&mut |key, value| match self.open_value(key, value) {
            Ok(clear) => each(key, &clear),
            Err(fault) => {
                result = Err(fault);
                ControlFlow::Break(())
            }
        })?;
        result
    }
}

impl Keyspace for Opener<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let mut value = Vec::new();
        Ok(self.copy_value(key, &mut value)?.then(|| value[..].into()))
    }

    fn copy_value(&self, key: &[u8], out: &mut Vec<u8>) -> Result<bool, Fault> {
        let exists = self.space.copy_value(key, out)?;
        if exists && self.sealer.is_some() {
            *out = self.open_value(key, out)?.into_owned();
        }
        Ok(exists)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.open_scan(each, |each| self.space.scan(from, to, each))
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.open_scan(each, |each| self.space.scan_backward(from, to, each))
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.space.person_keys()
    }
}

/// Notes the rows of erasures that an opening reads, and adds some. Each token causes such a read,
/// however deep it is in a message.
struct Erasures<'e> {
    space: &'e dyn Keyspace,
    is_hidden: &'e dyn Fn(&str) -> bool,
    /// Each person, and whether it counts as erased.
    checked: RefCell<BTreeMap<String, bool>>,
}

impl<'e> Erasures<'e> {
    fn new(space: &'e dyn Keyspace, is_hidden: &'e dyn Fn(&str) -> bool) -> Erasures<'e> {
        Erasures { space, is_hidden, checked: RefCell::default() }
    }
}

impl Keyspace for Erasures<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let Some((_, person)) = erased_by_key(key) else { return self.space.get(key) };
        let row: Option<Bytes> = match (self.is_hidden)(&person) {
            true => Some(0_u64.to_be_bytes()[..].into()),
            false => self.space.get(key)?,
        };
        self.checked.borrow_mut().insert(person, row.is_some());
        Ok(row)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.space.scan(from, to, each)
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.space.person_keys()
    }
}

fn fault_of(failure: Failure) -> Fault {
    let detail = match failure {
        Failure::Fault(fault) => return fault,
        Failure::Refused(refusal) => refusal.message,
        Failure::Bug(bug) => bug,
    };
    Fault::new(FaultKind::Corruption, "open", "personal fields", detail)
}
