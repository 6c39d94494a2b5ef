//! The index entries of rows from before a mark or a keyring, until the leader has sealed them.
//!
//! Invariant: a lookup has the same result before and after the sealing of a row.

use std::ops::ControlFlow;

use super::spellings::{content_of, personal_from, with_content};
use crate::Keyspace;
use crate::author::personal_access::PersonalAccess;
use crate::storage::key_fields::elements;
use crate::storage::keyspace;
use crate::storage::person::token_map::token_of;
use crate::values::failure::or_abort;

/// The entries of an index, as one reader may find them.
pub struct OlderEntries<'o> {
    pub(crate) personal: &'o PersonalAccess,
    pub(crate) space: &'o dyn Keyspace,
}

impl OlderEntries<'_> {
    /// Returns true if an entry that begins with `prefix` has a clear value of an erased person.
    /// `positions` is [`IndexInfo::personal`](crate::IndexInfo::personal).
    pub(super) fn is_erased(&self, positions: u32, prefix: &[u8], primary: &[u8]) -> bool {
        let clear = personal_elements(positions, prefix).filter(|it| token_of(it).is_none());
        let values = Vec::from_iter(clear.filter_map(content_of).filter(|it| !it.is_empty()));
        !values.is_empty()
            && or_abort(self.personal.has_erased_value(
                self.space,
                &row_key(prefix, primary),
                &values,
            ))
    }

    /// Returns the earlier forms of a prefix with tokens, if entries begin with them.
    pub(super) fn prefixes(&self, positions: u32, prefix: &[u8]) -> Vec<Vec<u8>> {
        let Some(respelling) = &self.personal.respelling else { return Vec::new() };
        let fields = super::fields_of(prefix);
        let mut all = vec![prefix[..prefix.len() - fields.len()].to_vec()];
        for (position, element) in elements(fields).enumerate() {
            let mut forms = vec![element.to_vec()];
            if let Some(token) = token_of(element).filter(|_| is_personal(positions, position)) {
                let sealer = &mut *self.personal.sealer.borrow_mut();
                let persons = or_abort(sealer.keys(self.space));
                let older = or_abort(respelling.older_forms((persons, self.space), token));
                forms.extend(older.iter().map(|it| with_content(element, it)));
            }
            let longer =
                all.iter().flat_map(|it| forms.iter().map(|form| [&it[..], form].concat()));
            all = longer.collect();
        }
        all.retain(|it| it != prefix && self.has_entry(it));
        if !all.is_empty() {
            respelling.note_use();
        }
        all
    }

    /// Returns true if a row has the tokens of a prefix once it is sealed. Another person can have
    /// an equal clear value.
    pub(super) fn has_tokens(&self, positions: u32, prefix: &[u8], primary: &[u8]) -> bool {
        let key = row_key(prefix, primary);
        let stored = or_abort(self.space.get(&key)).unwrap_or_default();
        let row = self.personal.respelled_row(self.space, &key, &stored);
        let mut tokens = personal_elements(positions, prefix).filter_map(token_of);
        tokens.all(|token| row.windows(token.len()).any(|it| it == token))
    }

    fn has_entry(&self, prefix: &[u8]) -> bool {
        let mut is_found = false;
        or_abort(self.space.scan(
            prefix,
            &keyspace::end_of_prefix(prefix.to_vec()),
            &mut |_, _| {
                is_found = true;
                ControlFlow::Break(())
            },
        ));
        is_found
    }
}

fn is_personal(positions: u32, position: usize) -> bool {
    personal_from(positions, position) & 1 == 1
}

fn personal_elements(positions: u32, prefix: &[u8]) -> impl Iterator<Item = &[u8]> {
    let all = elements(super::fields_of(prefix)).enumerate();
    all.filter(move |(position, _)| is_personal(positions, *position)).map(|(_, it)| it)
}

fn row_key(prefix: &[u8], primary: &[u8]) -> Vec<u8> {
    let key = keyspace::split(prefix).expect("the prefix has a head");
    keyspace::join(key.tenant, key.table, 0, primary)
}
