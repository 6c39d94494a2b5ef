//! The writes of a request, for a service whose followers copy rows and run no `apply`.
//!
//! Invariant: the list has every write in its order, so a copy gives the leader's hash of the rows.

use std::panic::resume_unwind;

use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

use super::row_patch;
use crate::storage::keyspace::{EachRow, PLATFORM_TABLE, split};
use crate::storage::person::envelope::may_be_sealed;
use crate::storage::person::token_map::TokenSource;
use crate::values::failure::Abort;
use crate::{Bytes, Code, Fault, Keyspace, KeyspaceMut, PersonKeys, Refusal};

/// The numbers of the fields. A value or a patch follows its key.
const KEY: u32 = 1;
const VALUE: u32 = 2;
const DELETED_KEY: u32 = 3;
const PATCH: u32 = 4;

/// A patch of a shorter value would not pay for reading the old one.
const PATCHED_BYTES_MIN: usize = 64;

/// A key, and its value unless the row is deleted.
pub(crate) type Write<'r> = (&'r [u8], Option<&'r [u8]>);

/// A write, as a list has it.
#[derive(Clone, Copy)]
pub(crate) enum Change<'r> {
    Put(&'r [u8]),
    Patch(&'r [u8]),
    Delete,
}

/// Passes all writes on, and lists them.
pub(crate) struct Logging<'k> {
    pub(crate) below: &'k mut dyn KeyspaceMut,
    pub(crate) rows: Vec<u8>,
    /// A write to a table of the service unwinds if the list would exceed this size.
    pub(crate) bytes_max: usize,
    /// True after such a write.
    pub(crate) is_full: bool,
    /// Present if the list may have patches.
    buffers: Option<PatchBuffers>,
}

#[derive(Default)]
struct PatchBuffers {
    old: Vec<u8>,
    patch: Vec<u8>,
}

/// Repeats the writes of a list.
pub(crate) fn copy(
    changes: &[(&[u8], Change<'_>)],
    space: &mut dyn KeyspaceMut,
) -> Result<(), Fault> {
    let mut old = Vec::new();
    changes.iter().try_for_each(|&(key, change)| match change {
        Change::Put(value) => space.put(key, value),
        Change::Patch(patch) => {
            old.clear();
            space.copy_value(key, &mut old)?;
            space.put(key, &row_patch::apply(&old, patch).expect("the list was decoded"))
        }
        Change::Delete => space.delete(key),
    })
}

/// Decodes a list. Returns `None` if it is invalid.
pub(crate) fn decode(mut rows: &[u8]) -> Option<Vec<(&[u8], Change<'_>)>> {
    let mut writes = Vec::new();
    while !rows.is_empty() {
        writes.push(match next_field(&mut rows)? {
            (KEY, key) => match next_field(&mut rows)? {
                (VALUE, value) => (key, Change::Put(value)),
                (PATCH, patch) if row_patch::apply(&[], patch).is_some() => {
                    (key, Change::Patch(patch))
                }
                _ => return None,
            },
            (DELETED_KEY, key) => (key, Change::Delete),
            _ => return None,
        });
    }
    Some(writes)
}

/// Encodes a list.
pub(crate) fn encode(writes: &[Write<'_>]) -> Vec<u8> {
    let mut rows = Vec::new();
    for (key, value) in writes {
        add_field(if value.is_some() { KEY } else { DELETED_KEY }, key, &mut rows);
        value.iter().for_each(|value| add_field(VALUE, value, &mut rows));
    }
    rows
}

fn add_field(field: u32, bytes: &[u8], rows: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, rows);
    encode_varint(bytes.len() as u64, rows);
    rows.extend_from_slice(bytes);
}

fn next_field<'r>(rows: &mut &'r [u8]) -> Option<(u32, &'r [u8])> {
    let (number, WireType::LengthDelimited) = decode_key(rows).ok()? else { return None };
    let length = usize::try_from(decode_varint(rows).ok()?).ok()?;
    Some((number, rows.split_off(..length)?))
}

impl<'k> Logging<'k> {
    pub(crate) fn new(below: &'k mut dyn KeyspaceMut, bytes_max: usize) -> Logging<'k> {
        Logging { below, rows: Vec::with_capacity(1_024), bytes_max, is_full: false, buffers: None }
    }

    /// Lists the changes of a replaced row instead of the row.
    pub(crate) fn allow_patches(&mut self) {
        self.buffers = Some(PatchBuffers::default());
    }

    /// Lists the patch for a value. Returns false if the list needs the whole value.
    fn add_patch(&mut self, key: &[u8], value: &[u8]) -> Result<bool, Fault> {
        let Some(PatchBuffers { old, patch }) = &mut self.buffers else { return Ok(false) };
        // A replay searches the list for tokens.
        if value.len() < PATCHED_BYTES_MIN
            || !self.below.copy_value(key, old)?
            || may_be_sealed(value)
        {
            return Ok(false);
        }
        patch.clear();
        row_patch::write(old, value, patch);
        if patch.len() >= value.len() {
            return Ok(false);
        }
        add_field(PATCH, patch, &mut self.rows);
        Ok(true)
    }

    /// Rows of the platform pass, because a migration stores its failure in one.
    fn check_room(&mut self, key: &[u8], value: &[u8]) {
        if self.rows.len() + key.len() + value.len() > self.bytes_max
            && split(key).is_some_and(|key| key.table != PLATFORM_TABLE)
        {
            self.is_full = true;
            let message = format!("the written rows exceed {} bytes", self.bytes_max);
            let refusal = Refusal::platform(Code::ResourceExhausted, message);
            resume_unwind(Box::new(Abort::Refused(refusal)));
        }
    }

    fn add(&mut self, field: u32, bytes: &[u8]) {
        add_field(field, bytes, &mut self.rows);
    }
}

impl Keyspace for Logging<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.below.get(key)
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        self.below.token_source(head)
    }

    fn copy_value(&self, key: &[u8], out: &mut Vec<u8>) -> Result<bool, Fault> {
        self.below.copy_value(key, out)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.below.scan(from, to, each)
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.below.scan_backward(from, to, each)
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.below.person_keys()
    }
}

impl KeyspaceMut for Logging<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.check_room(key, value);
        self.add(KEY, key);
        if !self.add_patch(key, value)? {
            self.add(VALUE, value);
        }
        self.below.put(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.check_room(key, &[]);
        self.add(DELETED_KEY, key);
        self.below.delete(key)
    }

    fn expect(&mut self, key: &[u8]) {
        self.below.expect(key);
    }
}
