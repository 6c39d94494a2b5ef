//! Hides the clear values from before their mark, once the person that their message names is
//! erased. These values have no key that an erasure could destroy.

use std::borrow::Cow;

use super::envelope::{Header, SealedValue};
use super::sealer::Sealer;
use crate::values::encoding::Edit;
use crate::{Fault, Keyspace};

/// The treatment of a clear value whose message names no person.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unnamed {
    /// For the code of the service, and for the caller who has sent the value.
    Show,
    /// For operators, because the value may belong to an erased person.
    Hide,
}

impl Sealer {
    /// Returns a stored request, response or other body in the form that it would have if it had
    /// been sealed: as an envelope that lacks the values of erased persons. Borrows `stored` if it
    /// has no such values.
    pub(crate) fn hide_older<'b>(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        stored: &'b [u8],
        unnamed: Unnamed,
    ) -> Result<Cow<'b, [u8]>, Fault> {
        let fields = self.fields;
        if !fields.has(name) {
            return Ok(Cow::Borrowed(stored));
        }
        let (mut header, message) = Header::split(stored).unwrap_or((Header::default(), stored));
        let edited = fields.edit_personal::<Fault>(name, message, &mut |leaf| {
            let is_hidden = match leaf.person {
                None => unnamed == Unnamed::Hide,
                named => self.is_erased(space, named)?,
            };
            if !is_hidden {
                return Ok(Edit::Keep);
            }
            let (path, has_presence) = (leaf.path.to_vec(), leaf.field.has_presence);
            header.values.push(SealedValue { path, has_presence, ..SealedValue::default() });
            // The field stays, because the paths count it.
            Ok(Edit::Set(Vec::new()))
        })?;
        Ok(match edited {
            Cow::Borrowed(_) => Cow::Borrowed(stored),
            Cow::Owned(message) => Cow::Owned(header.wrap(&message)),
        })
    }
}
