//! Seals the personal values of all that a request stores, and opens them for their readers. See
//! docs/internals/personal-data.md.
//!
//! `events` seals and opens the events of the platform, and `calls` the messages and outside calls
//! with their results. `opener` serves the readers outside of requests. `older` hides the values
//! from before a mark, and `row_sealing` seals those in rows.

mod calls;
mod events;
mod older;
mod opener;
pub(crate) mod person_erasure;
mod row_sealing;

use std::borrow::Cow;
use std::cell::RefCell;
use std::rc::Rc;

pub use self::calls::{CallErased, CallValues, seal_reply};
pub use self::older::{Unprotected, hide_in_request};
pub use self::opener::{Opener, Stored};
pub use self::row_sealing::{
    RowSealing, SEALING_REPEAT_MICROS, SealingLimits, SealingProgress, SealingStep,
};
use crate::author::personal_access::PersonalAccess;
pub use crate::author::personal_access::active_fields;
pub use crate::storage::person::comparisons::{are_equal, hashed_part};
pub use crate::storage::person::doubts::lacks_guessed_value;
pub use crate::storage::person::envelope::{
    blank as blank_envelope, enclose, identity, is_envelope, may_be_sealed, open_fingerprint,
    open_with_keys, sealed_field_numbers, tokens, without_header,
};
use crate::storage::person::envelope::{open_envelope, open_stored};
pub use crate::storage::person::fields::{PersonalFields, PersonalValue};
pub use crate::storage::person::older::Unnamed;
pub use crate::storage::person::owners::OWNERS_MAX;
pub use crate::storage::person::respelling::{ErasedValues, Respelled, Respelling};
use crate::storage::person::sealer::AfterErasure;
pub use crate::storage::person::sealer::{SEALING_BYTES_MAX, Sealer};
use crate::{BadRequest, Failure, Fault, Keyspace, MethodId, Read, Service, TenantId, Time, Tx};

/// Like [`Service::request_from_binary`], for a stored request. An envelope stays sealed. No rule
/// applies after an erasure, because a result must not be lost over an empty field.
///
/// # Errors
/// A row cannot be read, or the node lacks the keyring. The inner result is the broken rule.
pub fn check_rules(
    service: &dyn Service,
    method: MethodId,
    (space, tenant): (&dyn Keyspace, TenantId),
    request: &[u8],
    now: Time,
) -> Result<Result<Vec<u8>, BadRequest>, Fault> {
    let check = |clear: &[u8]| {
        let request = service.request_from_binary(method, clear)?;
        let admitted = service.request_rules(method).map(|rules| rules.admit(&request, now));
        match admitted.transpose() {
            Err(broken) => {
                Err(BadRequest { field: String::new(), problem: broken.message, at: None })
            }
            // The service itself may set the fields that a client cannot.
            Ok(_) => Ok(request),
        }
    };
    let Some(fields) = service.personal_fields().filter(|_| is_envelope(request)) else {
        let clear = is_envelope(request).then(|| open_stored(space, tenant, request.to_vec()));
        return Ok(check(clear.transpose()?.as_deref().unwrap_or(request)));
    };
    let mut sealer = Sealer::new(fields, tenant);
    let clear = sealer.open(space, request)?;
    Ok(match check(&clear) {
        Err(bad) if !sealer.has_missed_values() => {
            Err(BadRequest { problem: sealer.scrub(&bad.problem), ..bad })
        }
        Ok(_) | Err(_) => Ok(request.to_vec()),
    })
}

impl PersonalFields {
    /// Returns an event, a row or an envelope in clear text. Erased values are empty.
    fn open<'b>(
        &'static self,
        space: &dyn Keyspace,
        tenant: TenantId,
        name: &str,
        bytes: &'b [u8],
    ) -> Result<Cow<'b, [u8]>, Failure> {
        if is_envelope(bytes) {
            return open_envelope(space, tenant, bytes);
        }
        Ok(Sealer::new(self, tenant).open_fields(space, name, bytes, false)?)
    }

    /// Replaces the personal values of an event by tokens.
    ///
    /// # Errors
    /// The person of a value is not set, or is erased.
    pub fn seal<'b>(
        &'static self,
        space: &dyn Keyspace,
        tenant: TenantId,
        name: &str,
        clear: &'b [u8],
    ) -> Result<Cow<'b, [u8]>, Failure> {
        Sealer::new(self, tenant).seal_fields(space, name, clear)
    }
}

pub(super) fn access(fields: &'static PersonalFields, tenant: TenantId) -> PersonalAccess {
    let sealer = Rc::new(RefCell::new(Sealer::new(fields, tenant)));
    let seal_event = events::seal_recorded;
    PersonalAccess { sealer, seal_event, allows_clear_values: false, respelling: None }
}

/// Returns a request as its feature receives it.
#[inline]
pub(super) fn open_request<'r>(
    tx: &Tx<'_>,
    name: &str,
    request: &'r [u8],
) -> Result<Cow<'r, [u8]>, Failure> {
    let opened = tx.with_sealer(|sealer, space| {
        let is_timer = tx.planned.is_some();
        let hidden = is_timer.then(|| sealer.hide_older(space, name, request, Unnamed::Show));
        let clear = match hidden.transpose()? {
            Some(Cow::Owned(hidden)) => Cow::Owned(sealer.open(space, &hidden)?.into_owned()),
            Some(Cow::Borrowed(_)) | None => sealer.open(space, request)?,
        };
        sealer.note(name, &clear);
        // A refusal over a value that the caller has not sent would stop the work for everybody.
        if sealer.after_erasure == AfterErasure::Refuse {
            sealer.after_erasure = AfterErasure::of_request(sealer.fields, name, &clear);
        }
        Ok(clear)
    });
    match opened {
        Some(clear) => Ok(clear),
        // A newer build has stored the request.
        None if is_envelope(request) => open_envelope(tx.keyspace(), tx.tenant(), request),
        None => Ok(Cow::Borrowed(request)),
    }
}

/// Leaves the sealer of a request with its events, and removes personal values from a panic's text.
#[inline]
pub(super) fn finish<T>(tx: &mut Tx<'_>, result: &mut Result<T, Failure>) {
    let sealer = tx.with_sealer(|sealer, _| {
        if let Err(Failure::Bug(bug)) = result {
            *bug = sealer.scrub(bug);
        }
        let unused = Sealer::new(sealer.fields, sealer.tenant);
        Ok(Box::new(std::mem::replace(sealer, unused)))
    });
    tx.recorded.sealer = sealer;
}
