//! Finds the work that an erasure has changed although it may concern a living person.
//!
//! Invariant: such work waits for an operator. Its code could not tell it from that of the erased
//! person, and would drop it.

use std::collections::BTreeSet;

use super::envelope::{Header, SealedValue};
use super::older::Unnamed;
use super::sealer::Sealer;
use crate::person::{Persons, person_of};
use crate::{Fault, Keyspace, Sealed, TenantId};

/// Returns true if a stored message lacks a value that an older release has sealed for several
/// guessed owners. Its true owner may be alive.
///
/// # Errors
/// A row cannot be read, or the node lacks the keyring.
pub fn lacks_guessed_value(
    space: &dyn Keyspace,
    tenant: TenantId,
    stored: Sealed<&[u8]>,
) -> Result<bool, Fault> {
    for value in guessed_values(stored.into_stored()) {
        if value.open(&Persons::of(space, tenant)?, space)?.is_none() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn guessed_values(stored: &[u8]) -> impl Iterator<Item = SealedValue> + use<> {
    let values = Header::split(stored).map(|(header, _)| header.values);
    values.into_iter().flatten().filter(|value| value.layers > 1)
}

/// Returns a stored message for which [`lacks_guessed_value`] is true.
pub(crate) fn with_lost_value(stored: &[u8]) -> Vec<u8> {
    let (mut header, message) = Header::split(stored).unwrap_or((Header::default(), stored));
    // No field has this position.
    header.values.push(SealedValue { path: vec![u32::MAX], layers: 2, ..SealedValue::default() });
    header.wrap(message)
}

impl Sealer {
    /// Returns true if a stored call lacks a value, and may be for a living person.
    pub(crate) fn is_doubtful_call(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        stored: &[u8],
    ) -> Result<bool, Fault> {
        let hidden = self.hide_older(space, name, stored, Unnamed::Show)?;
        let mut is_incomplete = false;
        for value in Header::split(&hidden).into_iter().flat_map(|(header, _)| header.values) {
            is_incomplete |= value.open(self.keys(space)?, space)?.is_none();
        }
        Ok(is_incomplete
            && (lacks_guessed_value(space, self.tenant, Sealed::from_stored(stored))?
                || self.has_living_owner(space, name, stored)?))
    }

    /// Returns true if the person of a stored call is alive. Without one, all its persons own it.
    pub(crate) fn has_living_owner(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        stored: &[u8],
    ) -> Result<bool, Fault> {
        let (header, message) = Header::split(stored).unwrap_or((Header::default(), stored));
        let mut owners = BTreeSet::from_iter(self.fields.own_person(name, message));
        if owners.is_empty() {
            let certain = header.values.iter().filter(|value| value.layers <= 1);
            owners.extend(certain.filter_map(|value| person_of(&value.token)));
            owners.extend(self.fields.persons(name, message));
        }
        Ok(self.erased_among(space, &owners)?.len() < owners.len())
    }
}
