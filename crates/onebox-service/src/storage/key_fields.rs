//! Encodes the types that a schema allows in keys. The bytes are those of
//! [`pack_onto`](super::keyspace::pack_onto), which accepts more types and takes three times as long.

use crate::Timestamp;

/// The element that stands for an absent value. It sorts before all others.
pub const NULL: u8 = 0x00;
/// Begins a decimal or money: see [`amount_keys`](super::amount_keys). The tuple encoding leaves
/// the codes from 0x40 to 0x4f to its users.
pub const AMOUNT: u8 = 0x40;
/// Begins a malformed decimal or money. It sorts after all other elements.
pub const MALFORMED: u8 = 0x4f;

/// A field of a key, or a tuple of such fields.
pub trait KeyFields {
    /// The encoding of an absent field. It has as many elements as a value.
    const ABSENT: &'static [u8] = &[NULL];

    /// Appends the encoding.
    fn append_to(&self, out: &mut Vec<u8>);
}

impl KeyFields for u64 {
    #[inline]
    fn append_to(&self, out: &mut Vec<u8>) {
        let length = 8 - self.leading_zeros() / 8;
        append_integer(0x14 + length as u8, *self, length, out);
    }
}

impl KeyFields for i64 {
    #[inline]
    fn append_to(&self, out: &mut Vec<u8>) {
        let size = self.unsigned_abs();
        if *self >= 0 {
            return size.append_to(out);
        }
        let length = 8 - size.leading_zeros() / 8;
        append_integer(0x14 - length as u8, !size, length, out);
    }
}

impl KeyFields for u32 {
    #[inline]
    fn append_to(&self, out: &mut Vec<u8>) {
        u64::from(*self).append_to(out);
    }
}

impl KeyFields for i32 {
    #[inline]
    fn append_to(&self, out: &mut Vec<u8>) {
        i64::from(*self).append_to(out);
    }
}

impl KeyFields for bool {
    fn append_to(&self, out: &mut Vec<u8>) {
        out.push(0x26 + u8::from(*self));
    }
}

impl KeyFields for &[u8] {
    #[inline]
    fn append_to(&self, out: &mut Vec<u8>) {
        append_bytes(0x01, self, out);
    }
}

impl KeyFields for &str {
    #[inline]
    fn append_to(&self, out: &mut Vec<u8>) {
        append_bytes(0x02, self.as_bytes(), out);
    }
}

impl<T: KeyFields> KeyFields for Option<T> {
    #[inline]
    fn append_to(&self, out: &mut Vec<u8>) {
        match self {
            Some(value) => value.append_to(out),
            None => out.extend_from_slice(T::ABSENT),
        }
    }
}

impl KeyFields for Timestamp {
    const ABSENT: &'static [u8] = &[NULL; 2];

    fn append_to(&self, out: &mut Vec<u8>) {
        (self.seconds, self.nanos).append_to(out);
    }
}

macro_rules! tuples {
    ($last:ident) => {};
    ($first:ident $($field:ident)+) => {
        #[expect(non_snake_case, reason = "each value has the name of its type")]
        impl<$first: KeyFields, $($field: KeyFields),+> KeyFields for ($first, $($field),+) {
            #[inline]
            fn append_to(&self, out: &mut Vec<u8>) {
                let ($first, $($field),+) = self;
                $first.append_to(out);
                $($field.append_to(out);)+
            }
        }
        tuples!($($field)+);
    };
}
tuples!(A B C D E F G H I J K L);

/// Appends a code, and the last `length` bytes of a number.
#[inline]
fn append_integer(code: u8, number: u64, length: u32, out: &mut Vec<u8>) {
    let mut bytes = [code; 9];
    bytes[1..].copy_from_slice(&number.wrapping_shl(64 - 8 * length).to_be_bytes());
    let end = out.len() + 1 + length as usize;
    out.extend_from_slice(&bytes);
    out.truncate(end);
}

#[inline]
fn append_bytes(code: u8, bytes: &[u8], out: &mut Vec<u8>) {
    // Two words that overlap cover most ids.
    if let (Some(first), Some(last), ..=16) = (bytes.first_chunk(), bytes.last_chunk(), bytes.len())
        && zero_bytes(*first) | zero_bytes(*last) == 0
    {
        let start = out.len();
        out.extend_from_slice(&[0; 18]);
        let added = out.last_chunk_mut::<18>().expect("they were just added");
        added[0] = code;
        added[1..9].copy_from_slice(first);
        added[bytes.len() - 7..][..8].copy_from_slice(last);
        return out.truncate(start + bytes.len() + 2);
    }
    append_escaped(code, bytes, out);
}

fn append_escaped(code: u8, mut bytes: &[u8], out: &mut Vec<u8>) {
    out.push(code);
    while let Some(zero) = first_zero(bytes) {
        out.extend_from_slice(&bytes[..=zero]);
        out.push(0xff);
        bytes = &bytes[zero + 1..];
    }
    out.extend_from_slice(bytes);
    out.push(0);
}

/// Splits encoded fields into the elements of their tuple. Invalid bytes are the last element.
pub fn elements(mut fields: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = match *fields.first()? {
            code @ 0x0c..=0x1c => 1 + usize::from(code.abs_diff(0x14)),
            // Bytes, text and amounts end with a zero that no 0xff follows.
            0x01 | 0x02 | AMOUNT | MALFORMED => (2..fields.len())
                .find(|end| fields[end - 1] == 0 && fields[*end] != 0xff)
                .unwrap_or(fields.len()),
            // Absent, false and true.
            NULL | 0x26 | 0x27 => 1,
            _ => fields.len(),
        };
        fields.split_off(..length.min(fields.len()))
    })
}

/// Returns true if one of the encoded fields is absent.
pub fn has_null(fields: &[u8]) -> bool {
    elements(fields).any(|element| element == [NULL])
}

/// Returns the position of the first zero.
#[inline]
pub(super) fn first_zero(bytes: &[u8]) -> Option<usize> {
    let mut rest = bytes;
    while let Some((word, later)) = rest.split_first_chunk() {
        if let zeros @ 1.. = zero_bytes(*word) {
            return Some(bytes.len() - rest.len() + zeros.trailing_zeros() as usize / 8);
        }
        rest = later;
    }
    Some(bytes.len() - rest.len() + rest.iter().position(|byte| *byte == 0)?)
}

/// The lowest bit of the result is in the first byte that is zero.
#[inline]
fn zero_bytes(bytes: [u8; 8]) -> u64 {
    let word = u64::from_le_bytes(bytes);
    word.wrapping_sub(0x0101_0101_0101_0101) & !word & 0x8080_8080_8080_8080
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn check(fields: impl KeyFields + crate::Key) {
        let mut out = vec![7];
        fields.append_to(&mut out);
        assert_eq!(out[1..], foundationdb_tuple::pack(&fields));
    }

    #[test]
    fn numbers_have_the_bytes_of_the_library() {
        for power in (0..64).map(|bits| 1u64 << bits) {
            for it in [power - 1, power, power + 1].into_iter().flat_map(|it| [it, !it]) {
                let time = Timestamp { seconds: it as i64, nanos: it as i32 };
                check((it, it as i64, it as u32, it as i32, it % 2 == 0, time));
            }
        }
    }

    proptest! {
        #[test]
        fn texts_have_the_bytes_of_the_library(text in "[\\x00\\x01a-pä]{0,24}") {
            check((text.as_str(), text.as_bytes()));
        }
    }
}
