//! Finds the timers of a request with personal fields.
//!
//! The stored bytes of such a request change with the marks and the keyring, and an erasure changes
//! its values. The ids of its timers therefore begin with an identity that none of these affect,
//! and a search compares the clear requests.

use std::ops::ControlFlow;

use xxhash_rust::xxh3::Xxh3;

use crate::Tx;
use crate::storage::person::fields::PersonalFields;
use crate::timer::{self, AnyRequest, TimerCancelled, TimerId};
use crate::values::budget::Resource;
use crate::values::encoding::{self, Value};

/// Hashes the type, the persons and the numbers of a clear request.
pub(crate) fn identity_of(fields: &PersonalFields, request: &AnyRequest) -> u64 {
    let mut hash = Xxh3::new();
    hash.update(request.name().as_bytes());
    fields.persons(request.name(), &request.value).iter().for_each(|it| hash.update(it.as_bytes()));
    for (_, value) in encoding::fields(&request.value) {
        if let Value::Number(number) = value {
            hash.update(&number.to_le_bytes());
        }
    }
    hash.digest()
}

/// Cancels the timers of a clear request, except the one that is stored as `kept`.
pub(crate) fn cancel_equal(tx: &mut Tx<'_>, clear: &AnyRequest, kept: &AnyRequest) {
    let equal = tx.with_sealer(|sealer, space| {
        let (fields, name) = (sealer.fields, clear.name());
        let mut equal = Vec::new();
        if !fields.has(name) {
            return Ok(equal);
        }
        sealer.forbid_handles(name, &clear.value)?;
        let identity = u128::from(identity_of(fields, clear));
        let unsealed = timer::get(space, sealer.tenant, TimerId::of(clear))?;
        let mut similar = Vec::from_iter(unsealed.map(|it| it.stored_identity()));
        timer::list(space, sealer.tenant, TimerId(identity << 64), &mut |timer| {
            let request = timer.stored_identity();
            if TimerId::of(&request).0 >> 64 != identity {
                return ControlFlow::Break(());
            }
            tx.access().charge(Resource::ScanSteps, 1);
            similar.push(request);
            ControlFlow::Continue(())
        })?;
        for stored in similar.into_iter().filter(|it| it != kept && it.name() == name) {
            let missing = sealer.missing;
            let opened = sealer.open(space, &stored.value)?.into_owned();
            let is_erased = sealer.missing > missing;
            if opened == clear.value
                || (is_erased && fields.blank(name, &opened) == fields.blank(name, &clear.value))
            {
                equal.push(stored);
            }
        }
        Ok(equal)
    });
    for request in equal.into_iter().flatten() {
        tx.record(TimerCancelled { request: Some(request) });
    }
}
