//! The storage interface: an ordered map from keys to values, both byte strings. All rows, index
//! entries and internal data of a partition are stored in this map.
//!
//! A key is a tuple of tenant, table, index and key fields. Encoded keys sort like their tuples.
//! Index 0 of a table contains the rows of the table. Index `n` contains the entries of its `n`-th
//! secondary index.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use foundationdb_tuple::{Element, PackResult, TupleDepth, TuplePack, TupleUnpack};

use super::amount_keys::{has_malformed, take_amount};
use super::key_fields::{KeyFields, elements, first_zero};
use super::person::token_map::TokenSource;
use crate::{Fault, PersonKeys, TenantId};

/// An immutable, shared byte string.
pub type Bytes = Arc<[u8]>;

/// Table 0 of every tenant is reserved for onebox. The tables of a schema start at 1.
pub const PLATFORM_TABLE: u32 = 0;

/// A function that a scan calls with the key and the value of each row. It returns `Break` to end
/// the scan.
pub type EachRow<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// A consistent, readable state.
pub trait Keyspace {
    /// Returns the value of `key`, or `None` if the key does not exist.
    ///
    /// # Errors
    /// Returns a fault if the row cannot be read or is corrupt.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault>;

    /// Replaces the content of `out` with the value of `key`. Returns false if the key does not
    /// exist. An implementation can avoid the allocation of [`Keyspace::get`].
    ///
    /// # Errors
    /// Returns a fault if the row cannot be read or is corrupt.
    fn copy_value(&self, key: &[u8], out: &mut Vec<u8>) -> Result<bool, Fault> {
        Ok(self.get(key)?.map(|value| value[..].clone_into(out)).is_some())
    }

    /// Calls `each` with every row whose key is in `from..to`, in ascending order.
    ///
    /// # Errors
    /// Returns a fault if a row cannot be read, after it has called `each` for all rows before.
    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault>;

    /// Like [`Keyspace::scan`], in descending order. The default reads the whole range first, so it
    /// suits only the small states of specs and tests.
    ///
    /// # Errors
    /// Returns a fault if a row cannot be read.
    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        reversed(|each| self.scan(from, to, each), each)
    }

    /// Returns the keys of persons, if the node has a keyring. A keyspace that wraps another one must
    /// forward this method.
    fn person_keys(&self) -> Option<&PersonKeys> {
        None
    }

    /// Returns the map for lookups by personal fields in the index whose keys begin with `head`.
    /// An adapter must pass this call on. Without a map, each such lookup reads the whole index.
    #[doc(hidden)]
    fn token_source(&self, _head: &[u8]) -> Option<TokenSource<'_>> {
        None
    }

    /// Runs the code of the service that a write of `key` would run, and changes nothing. A buffer
    /// of writes calls this method, so that a panic happens before its commit.
    ///
    /// # Errors
    /// Returns a fault if a row cannot be read.
    #[doc(hidden)]
    fn rehearse_write(&self, _key: &[u8]) -> Result<(), Fault> {
        Ok(())
    }

    /// Returns false if no deployment of a Rust build is running, which saves each request a read.
    /// A keyspace whose writes are logged must pass this on.
    #[doc(hidden)]
    fn may_be_deploying(&self) -> bool {
        false
    }
}

/// Collects all rows of a scan, and passes them to `each` from the last to the first.
pub(crate) fn reversed<T>(scan: impl FnOnce(&mut EachRow<'_>) -> T, each: &mut EachRow<'_>) -> T {
    let mut rows = Vec::new();
    let result = scan(&mut |key, value| {
        rows.push((key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    });
    let _ = rows.iter().rev().try_for_each(|(key, value)| each(key, value));
    result
}

/// Scans backward through the rows of `below`, as changed by `written`. `None` is a deleted row.
///
/// # Errors
/// Returns a fault if a row cannot be read.
pub fn scan_overlay_backward(
    written: &BTreeMap<Vec<u8>, Option<Bytes>>,
    below: &dyn Keyspace,
    (from, to): (&[u8], &[u8]),
    each: &mut EachRow<'_>,
) -> Result<(), Fault> {
    let mut to = to.max(from);
    for (key, value) in written.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to))).rev()
    {
        let mut flow = ControlFlow::Continue(());
        below.scan_backward(&successor(key), to, &mut |key, value| {
            flow = each(key, value);
            flow
        })?;
        if flow.is_break() || value.as_ref().is_some_and(|value| each(key, value).is_break()) {
            return Ok(());
        }
        to = key;
    }
    below.scan_backward(from, to, each)
}

/// Returns the smallest byte string after a key.
#[doc(hidden)]
#[must_use]
pub fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// The order in which a scan visits its keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Ascending.
    Forward,
    /// Descending.
    Backward,
}

impl Direction {
    /// Scans `from..to` in this direction.
    ///
    /// # Errors
    /// Returns a fault if a row cannot be read.
    pub fn scan(
        self,
        space: &(impl Keyspace + ?Sized),
        (from, to): (&[u8], &[u8]),
        each: &mut EachRow<'_>,
    ) -> Result<(), Fault> {
        match self {
            Direction::Forward => space.scan(from, to, each),
            Direction::Backward => space.scan_backward(from, to, each),
        }
    }

    /// Compares two keys by the order of their visits.
    pub(crate) fn compare(self, left: &[u8], right: &[u8]) -> Ordering {
        match self {
            Direction::Forward => left.cmp(right),
            Direction::Backward => right.cmp(left),
        }
    }
}

/// A writable state.
pub trait KeyspaceMut: Keyspace {
    /// Inserts or replaces a row.
    ///
    /// # Errors
    /// Returns a fault if the previous value cannot be read.
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault>;

    /// Deletes a row. Does nothing if the key does not exist.
    ///
    /// # Errors
    /// Returns a fault if the previous value cannot be read.
    fn delete(&mut self, key: &[u8]) -> Result<(), Fault>;

    /// Announces a key, or the prefix of keys that end with a number, which the following reads and
    /// writes will probably use. This affects only their speed.
    fn expect(&mut self, _key: &[u8]) {}
}

/// Appends the prefix that all keys of an index share.
#[inline]
pub fn pack_head(tenant: TenantId, table: u32, index: u32, out: &mut Vec<u8>) {
    match (tenant.0.try_into(), table.try_into(), index) {
        (Ok(tenant @ 1..), Ok(table @ 1..), 0) => {
            out.extend_from_slice(&[0x15, tenant, 0x15, table, 0x14])
        }
        _ => pack_long_head(tenant, table, index, out),
    }
}

fn pack_long_head(tenant: TenantId, table: u32, index: u32, out: &mut Vec<u8>) {
    match (tenant.0.try_into(), table.try_into(), index.try_into()) {
        (Ok(tenant @ 1..), Ok(0), Ok(index @ 1..)) => {
            out.extend_from_slice(&[0x15, tenant, 0x14, 0x15, index])
        }
        (Ok(tenant @ 1..), Ok(table), Ok(index @ 1..)) => {
            out.extend_from_slice(&[0x15, tenant, 0x15, table, 0x15, index])
        }
        _ => (tenant.0, table, index).append_to(out),
    }
}

/// Returns the tenant in an encoded key, or `None` if the bytes are not a key.
#[must_use]
pub fn tenant_of(mut key: &[u8]) -> Option<TenantId> {
    take_number(&mut key).map(TenantId)
}

/// An integer is encoded as 0x14 plus the number of its bytes, and these bytes, big endian.
#[inline(always)]
fn take_number(key: &mut &[u8]) -> Option<u64> {
    let (number, rest) = match *key {
        [0x15, number, rest @ ..] => ((*number).into(), rest),
        [0x14, rest @ ..] => (0, rest),
        long => split_number(long)?,
    };
    *key = rest;
    Some(number)
}

fn split_number(mut key: &[u8]) -> Option<(u64, &[u8])> {
    let length = key.split_off_first()?.checked_sub(0x14).filter(|length| *length <= 8)?;
    let bytes = key.split_off(..usize::from(length))?;
    Some((bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)), key))
}

/// Returns the first bytes of a key that decide [`is_of_platform`]: the tenant and the table, or
/// only the platform's own tenant.
#[must_use]
#[inline]
pub fn table_prefix(key: &[u8]) -> Option<&[u8]> {
    let mut rest = key;
    if take_number(&mut rest)? != TenantId::PLATFORM.0 {
        take_number(&mut rest)?;
    }
    Some(&key[..key.len() - rest.len()])
}

/// Returns true for the keys of the platform's own tenant, and of [`PLATFORM_TABLE`] in any tenant.
#[must_use]
#[inline]
pub fn is_of_platform(mut key: &[u8]) -> bool {
    take_number(&mut key).is_some_and(|tenant| {
        tenant == TenantId::PLATFORM.0 || take_number(&mut key) == Some(PLATFORM_TABLE.into())
    })
}

/// Splits a key whose last element is a `u32` into the bytes before that number, and the number.
#[must_use]
#[inline(always)]
pub fn split_last_number(key: &[u8]) -> Option<(&[u8], u32)> {
    match key {
        [.., 0x15, _]
        | [.., 0x14]
        | [.., 0x16, _, _]
        | [.., 0x17, _, _, _]
        | [.., 0x18, _, _, _, _] => parse_last_number(key),
        _ => None,
    }
}

fn parse_last_number(key: &[u8]) -> Option<(&[u8], u32)> {
    let mut element = last_element(key)?;
    let prefix = &key[..key.len() - element.len()];
    if element.get(1) == Some(&0) {
        // With a leading zero, the number would not sort like its key.
        return None;
    }
    Some((prefix, take_number(&mut element)?.try_into().ok()?))
}

#[inline]
fn last_element(key: &[u8]) -> Option<&[u8]> {
    let mut element = if let [0x15, _, 0x15, _, 0x14, _, ..] = key { &key[5..] } else { key };
    loop {
        let (code, mut rest) = element.split_first()?;
        match code {
            0x0c..=0x1c => rest = rest.get(usize::from(code.abs_diff(0x14))..)?,
            // Bytes and text end with a zero that no 0xff follows.
            0x01 | 0x02 => loop {
                rest = rest.get(first_zero(rest)? + 1..)?;
                if rest.first() != Some(&0xff) {
                    break;
                }
            },
            // False and true.
            0x26 | 0x27 => {}
            _ => return None,
        }
        if rest.is_empty() {
            return Some(element);
        }
        element = rest;
    }
}

/// The parts of an encoded key.
#[derive(Clone, Copy)]
pub struct KeyParts<'k> {
    /// The tenant.
    pub tenant: TenantId,
    /// The id of the table.
    pub table: u32,
    /// The index in the table.
    pub index: u32,
    /// The encoded fields.
    pub fields: &'k [u8],
}

/// Splits an encoded key. Returns `None` if the bytes are not a key.
#[must_use]
pub fn split(mut key: &[u8]) -> Option<KeyParts<'_>> {
    let tenant = TenantId(take_number(&mut key)?);
    let table = take_number(&mut key)?.try_into().ok()?;
    let index = take_number(&mut key)?.try_into().ok()?;
    Some(KeyParts { tenant, table, index, fields: key })
}

/// Returns the key with these encoded fields.
pub(crate) fn join(tenant: TenantId, table: u32, index: u32, fields: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(16 + fields.len());
    pack_head(tenant, table, index, &mut key);
    key.extend_from_slice(fields);
    key
}

/// Formats the encoded fields of a key for people.
pub fn describe_fields(fields: &[u8]) -> String {
    let describe = |field: &Element<'_>| match field {
        Element::Int(number) => number.to_string(),
        Element::Bool(value) => value.to_string(),
        Element::String(text) => format!("\"{text}\""),
        _ => "…".to_owned(),
    };
    let mut texts = Vec::new();
    for element in elements(fields) {
        if let Some((currency, number)) = take_amount(&mut &element[..]) {
            texts.push(format!("{} {currency}", number.to_plain_string()).trim_end().to_owned());
        } else if has_malformed(element) {
            texts.push("malformed".to_owned());
        } else if let Ok(parts) = foundationdb_tuple::unpack::<Vec<Element<'_>>>(element) {
            texts.extend(parts.iter().map(describe));
        } else {
            return fields.iter().map(|byte| format!("{byte:02x}")).collect();
        }
    }
    format!("({})", texts.join(", "))
}

/// Appends the encoding of a value or tuple. A tuple has the same encoding as its elements one
/// after another.
pub fn pack_onto<T: TuplePack>(value: &T, out: &mut Vec<u8>) {
    // Packing fails only for incomplete versionstamps, which keys never contain.
    let _ = foundationdb_tuple::pack_into(value, out);
}

/// Decodes a value or tuple at the beginning of `key`, and removes it. Returns `None` if the key
/// begins with another type.
pub fn unpack_first<'k, T: TupleUnpack<'k>>(key: &mut &'k [u8]) -> Option<T> {
    // The library decodes only complete keys, so this type consumes the rest.
    struct First<'k, T>(&'k [u8], T);
    impl<'k, T: TupleUnpack<'k>> TupleUnpack<'k> for First<'k, T> {
        fn unpack(input: &'k [u8], depth: TupleDepth) -> PackResult<(&'k [u8], Self)> {
            T::unpack(input, depth).map(|(rest, value)| (&[][..], First(rest, value)))
        }
    }
    let First(rest, value) = foundationdb_tuple::unpack(key).ok()?;
    *key = rest;
    Some(value)
}

/// Returns the encoded key of a row or an index entry.
pub fn key<T: TuplePack>(tenant: TenantId, table: u32, index: u32, fields: &T) -> Vec<u8> {
    let mut out = Vec::with_capacity(32);
    pack_head(tenant, table, index, &mut out);
    pack_onto(fields, &mut out);
    out
}

/// Returns an upper bound of all keys that start with `prefix`: the prefix and the byte 0xff. No
/// encoded element starts with this byte.
pub fn end_of_prefix(mut prefix: Vec<u8>) -> Vec<u8> {
    prefix.push(0xff);
    prefix
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_last_element_that_fits_u32_is_split_off() {
        let fields = ("a\0\x15", -300, true, &b"\0\0"[..]);
        let prefix = key(TenantId(1), 300, 0, &fields);
        let split = |last: &[u8]| {
            split_last_number(&[&prefix, last].concat()).map(|(head, n)| (head == prefix, n))
        };
        for number in [0, 1, 0x1500, u32::MAX] {
            assert_eq!(split(&foundationdb_tuple::pack(&number)), Some((true, number)));
        }
        for other in
            [&b""[..], b"\x13\xfe", b"\x19\x01\0\0\0\0", b"\x16\x01", b"\x16\0\x01", b"\x02a"]
        {
            assert_eq!(split(other), None);
        }
    }

    #[test]
    fn a_key_contains_its_tenant() {
        for tenant in [0, 1, 255, 256, 10_000, u64::from(u32::MAX), u64::MAX].map(TenantId) {
            let packed = foundationdb_tuple::pack(&(tenant.0, 300, 0, "field"));
            assert_eq!(key(tenant, 300, 0, &"field"), packed);
            assert_eq!(tenant_of(&key(tenant, 7, 0, &"field")), Some(tenant));
        }
        for no_key in [&b""[..], b"\x01", b"\x15", b"\x1d12345678"] {
            assert_eq!(tenant_of(no_key), None);
        }
    }
}
