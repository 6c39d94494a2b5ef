//! The stored form of a request, a response or another message that no `apply` reads.
//!
//! An envelope is a header with the tokens, and then the message with empty personal values. The
//! header is a field whose number protobuf forbids in schemas. A decoder therefore sees empty
//! values and never a token, and the text of a caller is never opened.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::convert::Infallible;

use prost::Message;

use crate::person::{MARK, Opened, Persons, person_of};
use crate::values::encoding::{Edit, Value, fields, rewrite, take_field};
use crate::{Failure, Fault, Keyspace, Sealed, TenantId};

/// The key of the field 19010.
const PREFIX: [u8; 3] = [0x92, 0xA4, 0x09];

/// The replica's FORMAT.md describes the fields.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Header {
    #[prost(message, repeated, tag = "1")]
    pub(crate) values: Vec<SealedValue>,
    #[prost(fixed64, tag = "2")]
    pub(crate) identity: u64,
    #[prost(bool, tag = "3")]
    pub(crate) is_record: bool,
    #[prost(string, repeated, tag = "4")]
    pub(crate) result_owners: Vec<String>,
    #[prost(message, optional, tag = "5")]
    pub(crate) http: Option<SealedValue>,
    #[prost(uint32, repeated, tag = "6")]
    pub(crate) nested: Vec<u32>,
    #[prost(message, optional, tag = "7")]
    pub(crate) fingerprint: Option<SealedValue>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SealedValue {
    #[prost(uint32, repeated, tag = "1")]
    pub(crate) path: Vec<u32>,
    /// Empty if the value was not stored.
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) token: Vec<u8>,
    /// The number of persons. Each has sealed the token of the previous one.
    #[prost(uint32, tag = "3")]
    pub(crate) layers: u32,
    #[prost(bool, tag = "4")]
    pub(crate) has_presence: bool,
}

pub(crate) struct OpenedValue {
    pub(crate) value: Vec<u8>,
    pub(crate) owners: Vec<String>,
}

impl SealedValue {
    /// Returns `None` if the value is erased or was not stored.
    pub(crate) fn open(
        &self,
        keys: &Persons,
        space: &dyn Keyspace,
    ) -> Result<Option<OpenedValue>, Fault> {
        let mut opened = OpenedValue { value: self.token.clone(), owners: Vec::new() };
        for _ in 0..self.layers.max(1) {
            opened.owners.extend(person_of(&opened.value));
            let Opened::Value(inner) = keys.open(space, &opened.value)? else { return Ok(None) };
            opened.value = inner;
        }
        Ok(Some(opened))
    }
}

impl Header {
    /// Returns the header and the message of an envelope.
    #[inline]
    pub(crate) fn split(mut bytes: &[u8]) -> Option<(Header, &[u8])> {
        if !is_envelope(bytes) {
            return None;
        }
        let (_, Value::Delimited(header)) = take_field(&mut bytes)? else { return None };
        Some((Header::decode(header).ok()?, bytes))
    }

    pub(crate) fn wrap(&self, message: &[u8]) -> Vec<u8> {
        [&PREFIX[..], &self.encode_length_delimited_to_vec(), message].concat()
    }

    /// Inserts the values that `open` returns into the message.
    pub(crate) fn fill<E>(
        &self,
        message: &[u8],
        mut open: impl FnMut(&SealedValue) -> Result<Vec<u8>, E>,
    ) -> Result<Vec<u8>, E> {
        let mut edits = BTreeMap::new();
        for value in &self.values {
            edits.insert(value.path.clone(), Edit::canonical(open(value)?, value.has_presence));
        }
        Ok(insert(message, &mut Vec::new(), &mut edits).unwrap_or_else(|| message.to_vec()))
    }
}

fn insert(
    message: &[u8],
    path: &mut Vec<u32>,
    edits: &mut BTreeMap<Vec<u32>, Edit>,
) -> Option<Vec<u8>> {
    let Ok(filled) = rewrite::<Infallible>(message, path, |path, _, value| {
        let is_next = edits.first_key_value().is_some_and(|(next, _)| next.starts_with(path));
        Ok(match edits.remove(&path[..]) {
            Some(edit) => edit,
            None if is_next => Edit::of(insert(value, path, edits)),
            None => Edit::Keep,
        })
    });
    filled
}

/// Returns true for an envelope, and false for an ordinary message.
#[inline]
pub fn is_envelope(bytes: &[u8]) -> bool {
    bytes.starts_with(&PREFIX)
}

/// Returns false if a message of any type has no token. It may have values from before a mark.
#[must_use]
pub fn may_be_sealed(bytes: &[u8]) -> bool {
    let mark = MARK.as_bytes();
    is_envelope(bytes)
        || (bytes.contains(&mark[0]) && bytes.windows(mark.len()).any(|it| it == mark))
}

/// Returns a hash of a timer's or a message's request that no personal value affects.
#[inline]
pub fn identity(bytes: &[u8]) -> Option<u64> {
    Header::split(bytes).map(|(header, _)| header.identity)
}

/// Returns the fingerprint of the whole request in a stored response, unless it is erased.
///
/// # Errors
/// A row cannot be read, or the node lacks the keyring.
pub fn open_fingerprint(
    space: &dyn Keyspace,
    tenant: TenantId,
    response: Sealed<&[u8]>,
) -> Result<Option<u128>, Fault> {
    let Some(sealed) = Header::split(response.into_stored()).and_then(|it| it.0.fingerprint) else {
        return Ok(None);
    };
    let opened = sealed.open(&Persons::of(space, tenant)?, space)?;
    Ok(opened.and_then(|it| it.value.try_into().ok()).map(u128::from_le_bytes))
}

/// Removes all headers, whose tokens must not be opened if they come from outside.
pub fn without_header(mut bytes: &[u8]) -> &[u8] {
    while is_envelope(bytes) && take_field(&mut bytes).is_some() {}
    bytes
}

/// Returns the tokens in an envelope.
pub fn tokens(bytes: &[u8]) -> Vec<Vec<u8>> {
    let values = Header::split(bytes).into_iter().flat_map(|(header, _)| header.values);
    values.map(|value| value.token).collect()
}

/// Returns the numbers of the outermost fields that have sealed values.
pub fn sealed_field_numbers(bytes: &[u8]) -> Vec<u32> {
    let Some((header, message)) = Header::split(bytes) else { return Vec::new() };
    let numbers = Vec::from_iter(fields(message).map(|(number, _)| number));
    header.values.iter().filter_map(|it| numbers.get(*it.path.first()? as usize).copied()).collect()
}

/// Returns the message of an envelope as it opens after an erasure.
pub fn blank(bytes: &[u8]) -> Vec<u8> {
    let Some((header, message)) = Header::split(bytes) else { return bytes.to_vec() };
    let Ok(blank) = header.fill::<Infallible>(message, |_| Ok(Vec::new()));
    blank
}

/// Returns an envelope for a message that has envelopes in the fields at this path of numbers.
pub fn enclose(message: &[u8], numbers: &[u32]) -> Sealed {
    Sealed::from_stored(Header { nested: numbers.to_vec(), ..Header::default() }.wrap(message))
}

/// Like [`open_stored`], without a copy of an ordinary message.
pub(crate) fn open_envelope<'b>(
    space: &dyn Keyspace,
    tenant: TenantId,
    bytes: &'b [u8],
) -> Result<Cow<'b, [u8]>, Failure> {
    Ok(opened(space, tenant, bytes)?.map_or(Cow::Borrowed(bytes), Cow::Owned))
}

/// Returns the clear message of an envelope, or else the message itself.
#[inline]
pub(crate) fn open_stored(
    space: &dyn Keyspace,
    tenant: TenantId,
    bytes: Vec<u8>,
) -> Result<Vec<u8>, Fault> {
    Ok(opened(space, tenant, &bytes)?.unwrap_or(bytes))
}

fn opened(space: &dyn Keyspace, tenant: TenantId, bytes: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
    if !is_envelope(bytes) {
        return Ok(None);
    }
    open_with_keys(&Persons::of(space, tenant)?, space, bytes)
}

/// Opens an envelope with the keys of a checker. Returns `None` for an ordinary message.
///
/// # Errors
/// As for [`open_fingerprint`].
pub fn open_with_keys(
    keys: &Persons,
    space: &dyn Keyspace,
    bytes: &[u8],
) -> Result<Option<Vec<u8>>, Fault> {
    let Some((header, _)) = Header::split(bytes) else { return Ok(None) };
    let outer = open_at(keys, space, bytes, &[], &mut Vec::new())?.unwrap_or_default();
    let inner = open_at(keys, space, &outer, &header.nested, &mut Vec::new())?;
    Ok(Some(inner.unwrap_or(outer)))
}

/// Opens the values of the envelopes at a path of field numbers.
fn open_at(
    keys: &Persons,
    space: &dyn Keyspace,
    bytes: &[u8],
    numbers: &[u32],
    path: &mut Vec<u32>,
) -> Result<Option<Vec<u8>>, Fault> {
    let Some((first, rest)) = numbers.split_first() else {
        let Some((header, message)) = Header::split(bytes) else { return Ok(None) };
        let open = |it: &SealedValue| Ok(it.open(keys, space)?.map_or(Vec::new(), |it| it.value));
        return header.fill(message, open).map(Some);
    };
    rewrite(bytes, path, |path, number, value| match number == *first {
        true => open_at(keys, space, value, rest, path).map(Edit::of),
        false => Ok(Edit::Keep),
    })
}
