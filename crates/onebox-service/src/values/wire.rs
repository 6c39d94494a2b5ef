//! The parts of generated codecs. They are a fast path beside prost, with equal results.
//!
//! A codec writes the same bytes as prost. It reads only fields that it knows, in the order of
//! their numbers, and leaves all other input and all errors to prost.

use prost::Message;

use crate::{Duration, Text, Timestamp};

const VARINT: u64 = 0;
const DELIMITED: u64 = 2;

/// A message with a codec.
pub trait Codec: Message + Default {
    /// Appends the encoding.
    fn write(&self, out: &mut Vec<u8>);
    /// Returns `None` if prost must decode these bytes.
    fn read(input: &[u8]) -> Option<Self>;
}

/// The encoding of a type of protobuf, whose type in Rust is `T`. `field` is a field's number.
pub trait Encoding<T> {
    /// The wire type.
    const WIRE: u64;
    /// Appends the tag and the value.
    fn put(field: u64, value: &T, out: &mut Vec<u8>);
    /// Removes a value without its tag.
    fn take_value(input: &mut &[u8]) -> Option<T>;

    /// Removes the field, if the input begins with it.
    #[inline(always)]
    fn take(field: u64, input: &mut &[u8]) -> Option<Option<T>> {
        if take_tag(field << 3 | Self::WIRE, input) {
            Self::take_value(input).map(Some)
        } else {
            Some(None)
        }
    }

    /// Like [`Encoding::take`], for a field without presence.
    #[inline(always)]
    fn take_plain(field: u64, input: &mut &[u8]) -> Option<T>
    where
        T: Default,
    {
        if take_tag(field << 3 | Self::WIRE, input) {
            Self::take_value(input)
        } else {
            Some(T::default())
        }
    }

    /// Removes the elements of a list that is not packed.
    #[inline]
    fn take_all(field: u64, input: &mut &[u8]) -> Option<Vec<T>> {
        let mut all = Vec::with_capacity(count_delimited(field << 3 | Self::WIRE, input));
        while take_tag(field << 3 | Self::WIRE, input) {
            all.push(Self::take_value(input)?);
        }
        Some(all)
    }
}

/// `bool`, enums, and the integers without a prefix or with `u`.
pub struct Varint;
/// `sint32` and `sint64`.
pub struct Zigzag;
/// `string` and `bytes`.
pub struct Delimited;
/// Messages.
pub struct Nested;

macro_rules! varints {
    ($($encoding:ident $type:ty: |$value:ident| $encode:expr, $decode:expr;)*) => {
        $(impl Encoding<$type> for $encoding {
            const WIRE: u64 = VARINT;

            #[inline]
            fn put(field: u64, &$value: &$type, out: &mut Vec<u8>) {
                put_pair(field << 3 | VARINT, $encode, out);
            }

            #[inline(always)]
            fn take_value(input: &mut &[u8]) -> Option<$type> {
                let $value = take_varint(input)?;
                Some($decode)
            }
        })*
    };
}
varints! {
    Varint bool: |it| it.into(), it != 0;
    Varint u32: |it| it.into(), it as u32;
    Varint u64: |it| it, it;
    Varint i32: |it| it as u64, it as i32;
    Varint i64: |it| it as u64, it as i64;
    Zigzag i32: |it| zigzag(it.into()), unzigzag(u64::from(it as u32)) as i32;
    Zigzag i64: |it| zigzag(it), unzigzag(it);
}

macro_rules! strings {
    ($($type:ty: |$bytes:ident| $decode:expr;)*) => {
        $(impl Encoding<$type> for Delimited {
            const WIRE: u64 = DELIMITED;

            #[inline]
            fn put(field: u64, value: &$type, out: &mut Vec<u8>) {
                let bytes: &[u8] = value.as_ref();
                put_pair(field << 3 | DELIMITED, bytes.len() as u64, out);
                out.extend_from_slice(bytes);
            }

            #[inline(always)]
            fn take_value(input: &mut &[u8]) -> Option<$type> {
                let $bytes = take_delimited(input)?;
                Some($decode)
            }
        })*
    };
}
strings! {
    Vec<u8>: |bytes| bytes.to_vec();
    String: |bytes| text_of(bytes)?;
    Text: |bytes| text_of(bytes)?;
}

impl<M: Codec> Encoding<M> for Nested {
    const WIRE: u64 = DELIMITED;

    /// Most lengths need one byte, so the message is written before its length is known.
    #[inline]
    fn put(field: u64, value: &M, out: &mut Vec<u8>) {
        put_pair(field << 3 | DELIMITED, 0, out);
        let start = out.len();
        value.write(out);
        match out.len() - start {
            length @ ..0x80 => out[start - 1] = length as u8,
            _ => insert_length(start, out),
        }
    }

    #[inline]
    fn take_value(input: &mut &[u8]) -> Option<M> {
        M::read(take_delimited(input)?)
    }
}

macro_rules! times {
    ($($type:ident)*) => {
        $(impl Codec for $type {
            #[inline]
            fn write(&self, out: &mut Vec<u8>) {
                if self.seconds != 0 {
                    Varint::put(1, &self.seconds, out);
                }
                if self.nanos != 0 {
                    Varint::put(2, &self.nanos, out);
                }
            }

            fn read(mut input: &[u8]) -> Option<$type> {
                let seconds = Varint::take_plain(1, &mut input)?;
                let nanos = Varint::take_plain(2, &mut input)?;
                input.is_empty().then_some($type { seconds, nanos })
            }
        })*
    };
}
times!(Timestamp Duration);

/// `from_utf8` checks 16 aligned bytes at once, and fewer one by one. Typical ids are therefore padded.
#[inline(always)]
fn text_of<T: for<'t> From<&'t str>>(bytes: &[u8]) -> Option<T> {
    #[repr(align(16))]
    struct Aligned([u8; 16]);

    let (Some(first), Some(last), ..=16) =
        (bytes.first_chunk::<8>(), bytes.last_chunk(), bytes.len())
    else {
        return Some(std::str::from_utf8(bytes).ok()?.into());
    };
    let rest = u64::from_le_bytes(*last).unbounded_shr(8 * (16 - bytes.len()) as u32);
    let mut padded = Aligned([0; 16]);
    padded.0[..8].copy_from_slice(first);
    padded.0[8..].copy_from_slice(&rest.to_le_bytes());
    Some(std::str::from_utf8(&padded.0).ok()?.get(..bytes.len())?.into())
}

/// Returns the number of leading fields with this tag, if they have a length.
#[inline(always)]
fn count_delimited(tag: u64, mut input: &[u8]) -> usize {
    let mut count = 0;
    while tag & 7 == DELIMITED && take_tag(tag, &mut input) && take_delimited(&mut input).is_some()
    {
        count += 1;
    }
    count
}

fn zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)) as u64
}

fn unzigzag(number: u64) -> i64 {
    (number >> 1) as i64 ^ -((number & 1) as i64)
}

/// Appends two varints.
#[inline(always)]
fn put_pair(tag: u64, number: u64, out: &mut Vec<u8>) {
    if tag | number < 0x80 {
        out.extend_from_slice(&[tag as u8, number as u8]);
    } else {
        put_long_pair(tag, number, out);
    }
}

/// Appends a fixed number of bytes and removes the surplus, which needs no call of `memcpy`.
fn put_long_pair(mut tag: u64, number: u64, out: &mut Vec<u8>) {
    while tag >= 0x80 {
        out.push(tag as u8 | 0x80);
        tag >>= 7;
    }
    // Each step halves the groups of bits, until each byte has seven.
    let mut spread = number & 0x0fff_ffff | (number << 4) & 0x0fff_ffff_0000_0000;
    spread = spread & 0x3fff_0000_3fff | (spread << 2) & 0x3fff_0000_3fff_0000;
    spread = spread & 0x007f_007f_007f_007f | (spread << 1) & 0x7f00_7f00_7f00_7f00;
    let continued = (number | 1).ilog2() / 7;
    let marks = 0x8080_8080_8080_8080 & !u64::MAX.unbounded_shl(8 * continued);
    let mut bytes = [tag as u8, 0, 0, 0, 0, 0, 0, 0, 0, (number >> 56) as u8, 1];
    bytes[1..9].copy_from_slice(&(spread | marks).to_le_bytes());
    let end = out.len() + 2 + continued as usize;
    out.extend_from_slice(&bytes);
    out.truncate(end);
}

/// Replaces the byte before `start` by the number of the following bytes.
#[cold]
fn insert_length(start: usize, out: &mut Vec<u8>) {
    let mut length = Vec::new();
    prost::encoding::encode_varint((out.len() - start) as u64, &mut length);
    out.splice(start - 1..start, length);
}

#[inline(always)]
fn take_tag(tag: u64, input: &mut &[u8]) -> bool {
    let mut rest = *input;
    let found = match tag {
        ..0x80 => rest.split_off_first().map(|byte| u64::from(*byte)),
        _ => take_varint(&mut rest),
    };
    if found == Some(tag) {
        *input = rest;
    }
    found == Some(tag)
}

#[inline(always)]
fn take_varint(input: &mut &[u8]) -> Option<u64> {
    let (number, length) = match **input {
        [first @ ..0x80, ..] => (first.into(), 1),
        [first, second @ ..0x80, ..] => (u64::from(first & 0x7f) | u64::from(second) << 7, 2),
        _ => long_varint(input)?,
    };
    *input = input.get(length..)?;
    Some(number)
}

/// Returns the number and its length.
fn long_varint(input: &[u8]) -> Option<(u64, usize)> {
    let mut number = 0;
    for at in 0..10 {
        let byte = *input.get(at)?;
        number |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            return (at < 9 || byte < 2).then_some((number, at + 1));
        }
    }
    None
}

#[inline(always)]
fn take_delimited<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_varint(input)?).ok()?;
    input.split_off(..length)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_padded_text_is_checked_like_any_other() {
        for length in 0..20 {
            for at in 0..=length {
                for part in [&b"\0"[..], b"\xff", b"\xc3", b"\xc3\xa4", b"\xe2\x82"] {
                    let mut bytes = Vec::from_iter((b'a'..).take(length));
                    bytes.splice(at..at, part.iter().copied());
                    assert_eq!(super::text_of::<String>(&bytes), String::from_utf8(bytes).ok());
                }
            }
        }
    }
}
