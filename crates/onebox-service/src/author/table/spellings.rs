//! Translates a lookup by personal fields into the keys that an index stores.
//!
//! One value has several *spellings*: a token for each person who has it, and the clear value in
//! rows from before the field was marked.
//!
//! Invariant: a token counts only if the reader's own view has it, and opens it to the value.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::panic::resume_unwind;

use super::Index;
use crate::person::{Opened, Persons};
use crate::storage::key_fields::elements;
use crate::storage::keyspace::{self, Direction, EachRow};
use crate::storage::person::token_map::token_of;
use crate::values::failure::{Abort, or_abort};
use crate::{Code, Keyspace, Read, Reason, Refusal};

/// The persons who can share the value of a lookup.
pub const PERSONS_PER_VALUE_MAX: usize = 10_000;

/// The message of a refusal with [`Reason::IndexLoading`].
pub const INDEX_LOADING: &str = "this node is still loading an index on a personal field; retry";

/// Converts the encoded fields of an index between their clear and their stored form.
pub(super) struct Speller<'s> {
    /// Reads within the budget of the request.
    read: &'s dyn Read,
    space: &'s dyn Keyspace,
    index: Index,
    persons: OnceCell<Persons>,
}

impl<'s> Speller<'s> {
    pub(super) fn new(read: &'s dyn Read, space: &'s dyn Keyspace, index: Index) -> Speller<'s> {
        Speller { read, space, index, persons: OnceCell::new() }
    }

    /// Returns the clear form, or `None` if a value is erased. Adds the tokens to the map, because
    /// the writes of a nested transaction do not reach the state at once.
    pub(super) fn open(&self, stored: &[u8]) -> Option<Vec<u8>> {
        let mut clear = Vec::with_capacity(stored.len());
        for (position, element) in elements(stored).enumerate() {
            let Some(token) = token_of(element).filter(|_| self.is_personal(position)) else {
                clear.extend_from_slice(element);
                continue;
            };
            match self.open_token(token) {
                Opened::Value(value) => {
                    if let Some(source) = self.space.token_source(&self.key(&[])) {
                        source.map.add(self.read.tenant(), token, Some(&value));
                    }
                    clear.extend(with_content(element, &value));
                }
                Opened::Erased => return None,
                Opened::NotSealed | Opened::Foreign => clear.extend_from_slice(element),
            }
        }
        Some(clear)
    }

    /// Returns the stored forms of the first fields of the index.
    pub(super) fn stored(&self, clear: &[u8]) -> Vec<Vec<u8>> {
        let mut all = vec![Vec::new()];
        for (position, element) in elements(clear).enumerate() {
            match content_of(element).filter(|it| self.is_personal(position) && !it.is_empty()) {
                Some(value) => {
                    all = all.iter().flat_map(|it| self.extend(it, element, &value)).collect();
                }
                None => all.iter_mut().for_each(|fields| fields.extend_from_slice(element)),
            }
        }
        all
    }

    /// Appends each spelling of a value with which an entry continues after `before`.
    fn extend(&self, before: &[u8], element: &[u8], value: &[u8]) -> Vec<Vec<u8>> {
        let fields_of = |spelling: &[u8]| [before, &with_content(element, spelling)].concat();
        let is_held = |fields: &Vec<u8>| {
            !self.index.holders(self.read, std::slice::from_ref(fields), 1).is_empty()
        };
        let stems = self.stems(before, value);
        let tokens = stems.iter().filter_map(|stem| self.complete(before, element, stem, value));
        // The entry of a token exists, but it can stand for an absent value.
        let sealed = tokens.map(|token| fields_of(&token));
        let mut found =
            BTreeSet::from_iter(sealed.filter(|it| !self.index.can_be_absent() || is_held(it)));
        let clear = fields_of(value);
        if is_held(&clear) && matches!(self.open_token(value), Opened::NotSealed | Opened::Foreign)
        {
            found.insert(clear);
        }
        found.into_iter().collect()
    }

    /// Returns the token with this stem and this value, if an entry continues with it after
    /// `before`.
    fn complete(
        &self,
        before: &[u8],
        element: &[u8],
        stem: &[u8],
        value: &[u8],
    ) -> Option<Vec<u8>> {
        let head = self.key(before);
        let mut from = [&head[..], &element[..1], stem].concat();
        let to = keyspace::end_of_prefix(from.clone());
        loop {
            let mut first = None;
            self.read.scan(&from, &to, &mut |key, _| {
                first = elements(&key[head.len()..]).next().map(<[u8]>::to_vec);
                ControlFlow::Break(())
            });
            let stored = first?;
            let token = content_of(&stored)?;
            if matches!(self.open_token(&token), Opened::Value(opened) if opened == value) {
                return Some(token);
            }
            from = keyspace::end_of_prefix([&head[..], &stored].concat());
        }
    }

    fn stems(&self, before: &[u8], value: &[u8]) -> BTreeSet<Box<[u8]>> {
        let Some(source) = self.space.token_source(&self.key(&[])) else {
            return self.all_tokens(before);
        };
        let tenant = self.read.tenant();
        if !or_abort(source.load(self.persons(), tenant)) {
            abort(Reason::IndexLoading.refusal(INDEX_LOADING));
        }
        let stems = source.map.stems(tenant, value, PERSONS_PER_VALUE_MAX + 1);
        if stems.len() > PERSONS_PER_VALUE_MAX {
            let Index { number, table, .. } = self.index;
            let message = format!(
                "cannot read index {number} of table {table}: more than {PERSONS_PER_VALUE_MAX} \
                 persons have this value; look up a personal field that fewer persons share"
            );
            abort(Refusal::platform(Code::ResourceExhausted, message));
        }
        stems.into_iter().collect()
    }

    /// Replaces the map in the small keyspaces of tests. A whole token is also a stem.
    fn all_tokens(&self, before: &[u8]) -> BTreeSet<Box<[u8]>> {
        let from = self.key(before);
        let mut tokens = BTreeSet::new();
        self.read.scan(&from, &keyspace::end_of_prefix(from.clone()), &mut |key, _| {
            let token = elements(&key[from.len()..]).next().and_then(token_of);
            tokens.extend(token.map(Box::<[u8]>::from));
            ControlFlow::Continue(())
        });
        tokens
    }

    fn is_personal(&self, position: usize) -> bool {
        personal_from(self.index.personal, position) & 1 == 1
    }

    fn key(&self, fields: &[u8]) -> Vec<u8> {
        keyspace::join(self.read.tenant(), self.index.table, self.index.number, fields)
    }

    fn persons(&self) -> &Persons {
        self.persons.get_or_init(|| or_abort(Persons::of(self.space, self.read.tenant())))
    }

    fn open_token(&self, stored: &[u8]) -> Opened {
        or_abort(self.persons().open(self.space, stored))
    }
}

/// The stored prefixes of a scan. Their entries appear as one range below the clear prefix.
pub(super) struct Spellings {
    clear: Vec<u8>,
    stored: Vec<Vec<u8>>,
    /// See [`IndexInfo::personal`](crate::IndexInfo::personal).
    positions: u32,
    /// The reader is `apply`, so `clear` has tokens.
    is_sealed: bool,
    /// A personal field follows the prefix, so a clear row does not give its position.
    pub(super) is_ordered_by_tokens: bool,
}

impl Spellings {
    /// Returns `None` if the entries begin with the prefix itself.
    pub(super) fn of(read: &dyn Read, index: Index, prefix: &[u8]) -> Option<Spellings> {
        let fields = keyspace::split(prefix).expect("the prefix has a head").fields;
        let (clear, positions) = (prefix.to_vec(), index.personal);
        let Some(space) = read.lend_keyspace() else {
            let mut stored = read.lend_older_entries()?.prefixes(positions, prefix);
            stored.first()?;
            stored.push(prefix.to_vec());
            let is_ordered_by_tokens = false;
            return Some(Spellings {
                clear,
                stored,
                positions,
                is_sealed: true,
                is_ordered_by_tokens,
            });
        };
        let speller = Speller::new(read, space, index);
        Some(Spellings {
            clear,
            stored: speller.stored(fields).iter().map(|it| speller.key(it)).collect(),
            positions,
            is_sealed: false,
            is_ordered_by_tokens: personal_from(positions, elements(fields).count()) != 0,
        })
    }

    /// Returns true if an entry below a stored prefix lacks the value for this reader.
    fn hides(&self, read: &dyn Read, stored: &[u8], primary: &[u8]) -> bool {
        read.lend_older_entries().is_some_and(|older| match self.is_sealed {
            true => stored != self.clear && !older.has_tokens(self.positions, &self.clear, primary),
            false => older.is_erased(self.positions, stored, primary),
        })
    }

    /// Merges the ranges by the rest of their keys. `from` and `to` begin with the clear prefix.
    pub(super) fn scan(
        &self,
        read: &dyn Read,
        direction: Direction,
        (from, to): (&[u8], &[u8]),
        each: &mut EachRow<'_>,
    ) {
        let scan = |stored: &[u8], range: [&[u8]; 2], each: &mut EachRow<'_>| {
            let [from, to] = range.map(|key| [stored, &key[self.clear.len()..]].concat());
            let each: &mut EachRow<'_> = &mut |key, value| match self.hides(read, stored, value) {
                true => ControlFlow::Continue(()),
                false => each(&[&self.clear[..], &key[stored.len()..]].concat(), value),
            };
            match direction {
                Direction::Forward => read.scan(&from, &to, each),
                Direction::Backward => read.scan_backward(&from, &to, each),
            }
        };
        if let [only] = &self.stored[..] {
            return scan(only, [from, to], each);
        }
        let first = |number: usize, range: [&[u8]; 2]| {
            let mut found = None;
            scan(&self.stored[number], range, &mut |key, value| {
                found = Some(((key.to_vec(), number), value.to_vec()));
                ControlFlow::Break(())
            });
            found
        };
        let mut next =
            BTreeMap::from_iter((0..self.stored.len()).filter_map(|it| first(it, [from, to])));
        while let Some(((key, number), value)) = match direction {
            Direction::Forward => next.pop_first(),
            Direction::Backward => next.pop_last(),
        } {
            if each(&key, &value).is_break() {
                return;
            }
            next.extend(match direction {
                Direction::Forward => first(number, [&keyspace::successor(&key)[..], to]),
                Direction::Backward => first(number, [from, &key[..]]),
            });
        }
    }
}

/// Returns the bits of the personal elements from a position on.
pub(super) fn personal_from(positions: u32, position: usize) -> u32 {
    positions.checked_shr(position as u32).unwrap_or(0)
}

/// Decodes a text or a byte string.
pub(super) fn content_of(element: &[u8]) -> Option<Vec<u8>> {
    let [0x01 | 0x02, escaped @ .., 0] = element else { return None };
    let kept = escaped.iter().zip(element).filter(|(_, before)| **before != 0);
    Some(kept.map(|(byte, _)| *byte).collect())
}

/// Encodes `content` with the type of `element`.
pub(super) fn with_content(element: &[u8], content: &[u8]) -> Vec<u8> {
    let mut encoded = foundationdb_tuple::pack(&content);
    encoded[0] = element[0];
    encoded
}

fn abort(refusal: Refusal) -> ! {
    resume_unwind(Box::new(Abort::Refused(refusal)))
}
