//! Gives the body of a workflow a *handle* in place of each personal value, and takes it back.
//!
//! A handle is the token of the value. An erasure changes no token, so each replay of the body sees
//! the same bytes, and takes the same steps.
//!
//! Invariant: only a token that this request has handed out counts as a handle, because the text of
//! a caller can look like one. A handle can only return in a personal field of its own person.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::convert::Infallible;

use super::envelope::Header;
use super::fields::Leaf;
use super::sealer::Sealer;
use crate::person::{self, MARK, Opened, erased_token, owner_of_value};
use crate::values::encoding::Edit;
use crate::{Failure, Fault, Keyspace};

/// Stands for a value of an erased person until the sealing, which omits it. An empty value would
/// look like one that the person has never had.
pub(crate) const PLACEHOLDER: &[u8] = b"-";

/// The handles of one request.
#[derive(Default)]
pub(crate) struct Handles {
    tokens: BTreeSet<Vec<u8>>,
    /// The owner of the handles in the last opened message, if that message names no person.
    pub(crate) implied_owner: Option<String>,
}

impl Handles {
    /// Returns the message of an envelope with a handle for each value, or else the message itself.
    pub(crate) fn hand_out(&mut self, stored: Vec<u8>) -> Vec<u8> {
        let Some((header, message)) = Header::split(&stored) else { return stored };
        let Ok(with_handles) = header.fill::<Infallible>(message, |value| {
            let token = match value.token.is_empty() {
                true => erased_token("-", 0).into_bytes(),
                false => value.token.clone(),
            };
            self.tokens.insert(token.clone());
            Ok(token)
        });
        with_handles
    }

    /// Returns true if a handle stands anywhere in these bytes, also in another case of letters.
    pub(crate) fn occur_in(&self, bytes: &[u8]) -> bool {
        let is_at = |start: usize| {
            let mut tokens = self.tokens.iter();
            tokens.any(|it| {
                bytes[start..].get(..it.len()).is_some_and(|own| own.eq_ignore_ascii_case(it))
            })
        };
        !self.tokens.is_empty()
            && bytes
                .windows(MARK.len())
                .enumerate()
                .any(|(at, it)| it == MARK.as_bytes() && is_at(at))
    }

    /// Returns a text with `replacement` in place of each handle.
    pub(crate) fn scrub(&self, text: String, replacement: &str) -> String {
        if !text.contains(MARK) {
            return text;
        }
        let tokens = self.tokens.iter().filter_map(|token| str::from_utf8(token).ok());
        tokens.fold(text, |text, token| text.replace(token, replacement))
    }
}

impl Sealer {
    /// Replaces the handles in a message of the code by their values, before it is sealed.
    ///
    /// # Errors
    /// A handle is changed, stands in a field without the mark, or belongs to another person.
    pub(crate) fn open_handles<'b>(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        bytes: &'b [u8],
    ) -> Result<Cow<'b, [u8]>, Failure> {
        self.handles.implied_owner = None;
        if self.handles.tokens.is_empty() {
            return Ok(Cow::Borrowed(bytes));
        }
        let fields = self.fields;
        fields.edit(name, bytes, &mut |leaf| {
            if !leaf.is_personal() || !self.handles.tokens.contains(leaf.value) {
                let is_misused = self.handles.occur_in(leaf.value);
                return if is_misused { Err(misused(&leaf)) } else { Ok(Edit::Keep) };
            }
            let owner = owner_of_value(leaf.value);
            let implied = &mut self.handles.implied_owner;
            let expected = match (leaf.person, &owner) {
                (None, Some(owner)) => Some(&implied.get_or_insert_with(|| owner.clone())[..]),
                (person, _) => person,
            };
            if let Some((expected, owner)) = expected.zip(owner.as_deref())
                && expected != owner
            {
                return Err(other_owner(
                    "the workflow",
                    &leaf.field.full_name,
                    owner,
                    Some(expected),
                ));
            }
            let person = expected.map(str::to_owned);
            let clear = match self.open_handle(space, leaf.value)? {
                Some(clear) => clear,
                None if self.is_erased(space, person.as_deref())? => PLACEHOLDER.to_vec(),
                None => Vec::new(),
            };
            Ok(leaf.set(clear))
        })
    }

    /// Returns a message with handles as a feature would read it now: clear, without erased values.
    pub(crate) fn readable(
        &mut self,
        space: &dyn Keyspace,
        name: &str,
        bytes: &[u8],
    ) -> Result<Vec<u8>, Fault> {
        let fields = self.fields;
        let readable = fields.edit_personal::<Fault>(name, bytes, &mut |leaf| {
            let clear = match self.is_erased(space, leaf.person)? {
                true => None,
                false => self.open_handle(space, leaf.value)?,
            };
            Ok(leaf.set(clear.unwrap_or_default()))
        })?;
        Ok(readable.into_owned())
    }

    /// Fails if the request of a timer to cancel contains a handle.
    pub(crate) fn forbid_handles(&self, name: &str, bytes: &[u8]) -> Result<(), Failure> {
        if !self.handles.occur_in(bytes) {
            return Ok(());
        }
        Err(Failure::Bug(format!(
            "{name} contains the handle of a personal value; in a transaction, pass \
             `tx.openPersonal(handle)` (`open_personal` in Rust)"
        )))
    }

    /// Returns `None` for an erased value. Any text that is no handle is its own value.
    pub(crate) fn open_handle(
        &mut self,
        space: &dyn Keyspace,
        text: &[u8],
    ) -> Result<Option<Vec<u8>>, Fault> {
        if !self.handles.tokens.contains(text) {
            return Ok(Some(text.to_vec()));
        }
        let Opened::Value(clear) = self.keys(space)?.open(space, text)? else {
            self.missing += 1;
            return Ok(None);
        };
        self.owners.note(&clear, owner_of_value(text));
        Ok(Some(clear))
    }
}

fn misused(leaf: &Leaf<'_>) -> Failure {
    let field = &leaf.field.full_name;
    Failure::Bug(match leaf.is_personal() {
        true => format!(
            "the workflow has built {field} from the handle of a personal value; compute the value \
             in `flow.transact`, with `tx.openPersonal(handle)` (`open_personal` in Rust)"
        ),
        false => format!(
            "the workflow has copied a personal value into {field}; mark that field \
             `(onebox.field).personal`"
        ),
    })
}

/// Returns the error of code that can only pass a value on, and has given it to another person.
pub(crate) fn other_owner(writer: &str, field: &str, owner: &str, named: Option<&str>) -> Failure {
    let named =
        named.map_or("no person".into(), |it| format!("the person {}", person::display(it)));
    Failure::Bug(format!(
        "{writer} has copied a value of the person {} into {field}, whose message names {named}; \
         name the owner of the value there, or let a feature record it for its new owner",
        person::display(owner)
    ))
}
