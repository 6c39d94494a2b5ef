//! Reads and replaces fields in the protobuf encoding. All other bytes stay as they are.

use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

/// No decoder accepts a message with more levels.
pub(crate) const NESTING_MAX: usize = 128;

#[derive(Clone, Copy)]
pub(crate) enum Value<'b> {
    Number(u64),
    Delimited(&'b [u8]),
}

/// The change of a string, of bytes or of a nested message.
pub(crate) enum Edit {
    Keep,
    Set(Vec<u8>),
    Remove,
}

impl Edit {
    /// The canonical encoding omits the empty value of a field without presence.
    pub(crate) fn canonical(value: Vec<u8>, has_presence: bool) -> Edit {
        if value.is_empty() && !has_presence { Edit::Remove } else { Edit::Set(value) }
    }

    pub(crate) fn of(changed: Option<Vec<u8>>) -> Edit {
        changed.map_or(Edit::Keep, Edit::Set)
    }
}

/// Iterates over the numbers and values of the fields, up to the first invalid one.
pub(crate) fn fields(mut bytes: &[u8]) -> impl Iterator<Item = (u32, Value<'_>)> {
    std::iter::from_fn(move || take_field(&mut bytes))
}

/// Returns a message with only the fields that have these numbers.
pub(crate) fn select(mut bytes: &[u8], numbers: &[u32]) -> Vec<u8> {
    let mut selected = Vec::new();
    loop {
        let start = bytes;
        let Some((number, _)) = take_field(&mut bytes) else { return selected };
        if numbers.contains(&number) {
            selected.extend_from_slice(&start[..start.len() - bytes.len()]);
        }
    }
}

pub(crate) fn is_message(mut bytes: &[u8]) -> bool {
    while take_field(&mut bytes).is_some() {}
    bytes.is_empty()
}

/// Passes the path, the number and the value of each delimited field to `edit`. A path has the
/// position of a field at each level. Returns `None` without a change.
pub(crate) fn rewrite<E>(
    bytes: &[u8],
    path: &mut Vec<u32>,
    mut edit: impl FnMut(&mut Vec<u32>, u32, &[u8]) -> Result<Edit, E>,
) -> Result<Option<Vec<u8>>, E> {
    if path.len() >= NESTING_MAX {
        return Ok(None);
    }
    let mut out = Vec::new();
    let mut rest = bytes;
    let mut copied = 0;
    for position in 0.. {
        let start = bytes.len() - rest.len();
        let Some((number, value)) = take_field(&mut rest) else { break };
        let Value::Delimited(value) = value else { continue };
        path.push(position);
        let edited = edit(path, number, value)?;
        path.pop();
        if matches!(edited, Edit::Keep) {
            continue;
        }
        out.extend_from_slice(&bytes[copied..start]);
        copied = bytes.len() - rest.len();
        if let Edit::Set(value) = edited {
            encode_key(number, WireType::LengthDelimited, &mut out);
            encode_varint(value.len() as u64, &mut out);
            out.extend(value);
        }
    }
    Ok((copied > 0).then(|| {
        out.extend_from_slice(&bytes[copied..]);
        out
    }))
}

/// Leaves `bytes` unchanged if they do not begin with a field.
pub(crate) fn take_field<'b>(bytes: &mut &'b [u8]) -> Option<(u32, Value<'b>)> {
    let mut rest = Some(*bytes).filter(|rest| !rest.is_empty())?;
    let (number, wire) = decode_key(&mut rest).ok()?;
    let fixed = |bytes: &[u8]| bytes.iter().rev().fold(0, |sum, it| sum << 8 | u64::from(*it));
    let value = match wire {
        WireType::Varint => Value::Number(decode_varint(&mut rest).ok()?),
        WireType::ThirtyTwoBit => Value::Number(fixed(rest.split_off(..4)?)),
        WireType::SixtyFourBit => Value::Number(fixed(rest.split_off(..8)?)),
        WireType::LengthDelimited => {
            let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
            Value::Delimited(rest.split_off(..length)?)
        }
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    *bytes = rest;
    Some((number, value))
}
