//! Gives the personal values of a row or an event the form that a new value would have.
//!
//! A mark and the activation of a keyring change that form. `apply` compares tokens, so it must not
//! meet one value in two forms.
//!
//! Invariant: only a leader respells, because it needs the keys. The log then has the written rows.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::BTreeSet;

use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use super::descriptors::Mark;
use super::fields::{Leaf, PersonalFields};
use crate::person::{self, Opened, Persons, SealError, erased_token, person_of};
use crate::storage::keyspace;
use crate::values::encoding::Edit;
use crate::{Fault, Format, Keyspace, format, version};

/// The replacement of an outdated value whose person is erased.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErasedValues {
    /// A token without the value.
    Emptied,
    /// A token with a public key, which reads as erased. A replay of old events needs it, because
    /// their equal values must stay equal.
    Comparable,
}

/// The rules of one request or step.
#[derive(Debug, Clone)]
pub struct Respelling {
    fields: &'static PersonalFields,
    /// False while a mark waits for its version of `apply`. Older builds would show the tokens.
    seals_clear_values: bool,
    erased: ErasedValues,
    is_used: Cell<bool>,
}

/// A message in the current form.
#[derive(Debug)]
pub struct Respelled<'b> {
    /// Borrowed if no value has changed.
    pub message: Cow<'b, [u8]>,
    /// A value stays clear, because its message names no person.
    pub lacks_person: bool,
}

impl Respelling {
    /// Returns `None` without personal fields, and before format 6.
    ///
    /// # Errors
    /// A row cannot be read.
    pub fn of(
        fields: Option<&'static PersonalFields>,
        space: &dyn Keyspace,
        erased: ErasedValues,
    ) -> Result<Option<Respelling>, Fault> {
        let Some(fields) = fields else { return Ok(None) };
        if format::active(space)? < Format::V6 {
            return Ok(None);
        }
        let since = fields.newest_mark;
        let seals_clear_values = since == 0 || version::active(space)? >= since;
        Ok(Some(Respelling { fields, seals_clear_values, erased, is_used: Cell::new(false) }))
    }

    /// Returns the same rules for the messages of another module with the same marks.
    pub(crate) fn with_fields(&self, fields: &'static PersonalFields) -> Respelling {
        Respelling { fields, ..self.clone() }
    }

    /// Returns true if a result has depended on the keys, so that no follower could repeat it.
    pub(crate) fn is_used(&self) -> bool {
        self.is_used.get()
    }

    /// Respells a message. `key` is that of a row, and empty for an event.
    ///
    /// # Errors
    /// A row cannot be read, or the node lacks the keyring.
    pub fn respell<'b>(
        &self,
        (persons, space): (&Persons, &dyn Keyspace),
        name: &str,
        key: &[u8],
        stored: &'b [u8],
    ) -> Result<Respelled<'b>, Fault> {
        let mut lacks_person = false;
        let mut count = 0;
        let message = self.fields.edit_personal::<Fault>(name, stored, &mut |leaf| {
            count += 1;
            if !persons.is_outdated(leaf.value) {
                return Ok(Edit::Keep);
            }
            let named = leaf.person.filter(|it| person::check_id(it).is_ok()).map(str::to_owned);
            let person = match person_of(leaf.value) {
                None if !self.seals_clear_values => return Ok(Edit::Keep),
                sealed => sealed.or(named),
            };
            let Some(person) = person else {
                lacks_person = true;
                return Ok(Edit::Keep);
            };
            // A move changes the tenant in the key.
            let place = keyspace::split(key).map_or(&[][..], |key| key.fields);
            self.token((persons, space), &person, &leaf, xxh3_64_with_seed(place, count))
        })?;
        self.is_used.set(self.is_used() || matches!(message, Cow::Owned(_)));
        Ok(Respelled { message, lacks_person })
    }

    fn token(
        &self,
        (persons, space): (&Persons, &dyn Keyspace),
        person: &str,
        leaf: &Leaf<'_>,
        place: u64,
    ) -> Result<Edit, Fault> {
        let opened = persons.open(space, leaf.value)?;
        let sealed = match &opened {
            Opened::Value(clear) => persons.seal(space, person, clear),
            Opened::NotSealed => persons.seal(space, person, leaf.value),
            Opened::Erased => Err(SealError::Erased(person.to_owned())),
            Opened::Foreign => return Ok(Edit::Keep),
        };
        let token = match (sealed, self.erased) {
            (Ok(token), _) => token,
            (Err(SealError::Fault(fault)), _) => return Err(fault),
            (Err(SealError::InvalidPerson), _) => return Ok(Edit::Keep),
            (Err(SealError::Erased(_)), ErasedValues::Emptied) => erased_token(person, place),
            (Err(SealError::Erased(_)), ErasedValues::Comparable) => match opened {
                Opened::NotSealed => persons.public_token(person, leaf.value),
                Opened::Value(_) | Opened::Erased | Opened::Foreign => return Ok(Edit::Keep),
            },
        };
        Ok(Edit::Set(token.into_bytes()))
    }

    /// Returns the earlier forms of a token.
    pub(crate) fn older_forms(
        &self,
        (persons, space): (&Persons, &dyn Keyspace),
        token: &[u8],
    ) -> Result<Vec<Vec<u8>>, Fault> {
        let (Some(person), Opened::Value(clear)) = (person_of(token), persons.open(space, token)?)
        else {
            return Ok(Vec::new());
        };
        let public = persons.public_token(&person, &clear).into_bytes();
        let public = (public != token).then_some(public);
        Ok(public.into_iter().chain(self.seals_clear_values.then_some(clear)).collect())
    }

    /// Notes that a lookup has found an entry in an earlier form.
    pub(crate) fn note_use(&self) {
        self.is_used.set(true);
    }

    /// Returns a hash that changes whenever a row that was current may have become outdated.
    pub(crate) fn goal(&self, rows: Vec<&str>, is_protected: bool) -> u64 {
        let mut hash = Xxh3::new();
        hash.update(&[u8::from(is_protected), u8::from(self.seals_clear_values)]);
        let mut pending = rows;
        let mut seen = BTreeSet::new();
        while let Some(name) = pending.pop() {
            if !self.fields.has(name) || !seen.insert(name) {
                continue;
            }
            for field in self.fields.fields(name) {
                pending.push(&field.type_name);
                if field.mark != Mark::None || self.fields.has(&field.type_name) {
                    hash.update(field.full_name.as_bytes());
                    hash.update(&[u8::from(field.mark == Mark::Personal)]);
                }
            }
        }
        hash.digest()
    }
}

impl PersonalFields {
    /// Returns true if two rows differ at most in the forms of their values, and in the values of
    /// erased persons.
    ///
    /// # Errors
    /// A row cannot be read, or the node lacks the keyring.
    pub fn have_same_values(
        &self,
        (persons, space): (&Persons, &dyn Keyspace),
        name: &str,
        rows: [&[u8]; 2],
    ) -> Result<bool, Fault> {
        if rows[0] == rows[1] {
            return Ok(true);
        }
        let [one, other] = rows.map(|row| {
            self.edit_personal::<Fault>(name, row, &mut |leaf| {
                Ok(match (persons.open(space, leaf.value)?, leaf.person) {
                    (Opened::Value(clear), _) => Edit::Set(clear),
                    (Opened::Erased, _) => Edit::Remove,
                    (Opened::NotSealed, Some(it)) if persons.is_erased(space, it)? => Edit::Remove,
                    (Opened::NotSealed | Opened::Foreign, _) => Edit::Keep,
                })
            })
        });
        Ok(one? == other?)
    }
}
