//! Keeps the owners of values whose message names no person, as release 0.3.0 has stored them.
//!
//! Invariant: such a value is sealed again only for persons that a token or a stored call names.

use super::owners::{OWNERS_MAX, normalized};
use super::sealer::{Purpose, Sealer};

impl Sealer {
    /// Returns the owners of a value whose message names no person.
    pub(super) fn stored_owners(&self, value: &[u8], purpose: Purpose) -> Option<Vec<String>> {
        let of_token = self.owners.values.get(&normalized(value)).filter(|it| !it.is_empty());
        let owners = match purpose {
            Purpose::Record => return None,
            // The rows of an upgraded service need not name their person.
            Purpose::Work => of_token
                .filter(|it| it.len() == 1 && self.default_owner.is_none())
                .filter(|_| self.fields.is_upgraded())?,
            Purpose::Result => {
                let of_call = self.stored_result_owners.as_ref()?;
                of_token.filter(|it| it.len() <= OWNERS_MAX).unwrap_or(of_call)
            }
        };
        (!owners.is_empty()).then(|| Vec::from_iter(owners.iter().cloned()))
    }
}
