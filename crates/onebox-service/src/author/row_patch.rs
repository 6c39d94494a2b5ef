//! Describes a row by its difference from the row that it replaces.
//!
//! A patch is a list of parts. Each part has new bytes, a number of old bytes to skip, and a number
//! of old bytes to copy. [`write`] compares whole fields of protobuf.
//!
//! Invariant: a patch restores any value from the old value, even if neither is protobuf.

use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_varint, skip_field,
};

/// Appends the patch that turns `old` into `new`.
pub(super) fn write(old: &[u8], new: &[u8], patch: &mut Vec<u8>) {
    // The open part copies `old[copied]`, and has `new[added]` before that.
    let (mut added, mut skipped, mut copied) = (0..0, 0, 0..0);
    let (mut in_old, mut in_new) = (0, 0);
    while let Some((number, field)) = first_field(&new[in_new..]) {
        let is_at = |in_old: usize| old[in_old..].starts_with(field);
        while !is_at(in_old)
            && let Some((_, passed)) = first_field(&old[in_old..]).filter(|it| it.0 <= number)
        {
            in_old += passed.len();
        }
        if is_at(in_old) {
            if in_old != copied.end || in_new != added.end + copied.len() {
                write_part(&new[added.clone()], [skipped, copied.len()], patch);
                (added, skipped) = (added.end + copied.len()..in_new, in_old - copied.end);
                copied = in_old..in_old;
            }
            in_old += field.len();
            copied.end = in_old;
        }
        in_new += field.len();
    }
    write_part(&new[added.clone()], [skipped, copied.len()], patch);
    write_part(&new[added.end + copied.len()..], [0, 0], patch);
}

/// Returns the new value, or `None` if the patch is invalid.
///
/// An old value that is too short gives a wrong result and no failure. The hash of the rows then
/// shows that the replica has diverged, and the replica fetches the leader's rows.
pub(super) fn apply(mut old: &[u8], mut patch: &[u8]) -> Option<Vec<u8>> {
    let mut new = Vec::with_capacity(old.len() + patch.len());
    let length = |patch: &mut &[u8]| usize::try_from(decode_varint(patch).ok()?).ok();
    while !patch.is_empty() {
        let added = length(&mut patch)?;
        new.extend_from_slice(patch.split_off(..added)?);
        old = &old[length(&mut patch)?.min(old.len())..];
        new.extend_from_slice(old.split_off(..length(&mut patch)?.min(old.len()))?);
    }
    Some(new)
}

fn write_part(added: &[u8], skipped_and_copied: [usize; 2], patch: &mut Vec<u8>) {
    if !added.is_empty() || skipped_and_copied != [0, 0] {
        encode_varint(added.len() as u64, patch);
        patch.extend_from_slice(added);
        skipped_and_copied.iter().for_each(|length| encode_varint(*length as u64, patch));
    }
}

/// Returns the number of the first field, and the field with its tag.
#[inline(always)]
fn first_field(message: &[u8]) -> Option<(u32, &[u8])> {
    // Most fields have a short tag, and are a small number or a short text.
    let bytes = match *message {
        [tag @ 8..0x80, ..0x80, ..] if tag & 7 == WireType::Varint as u8 => 2,
        [tag @ 8..0x80, length @ ..0x80, ..] if tag & 7 == WireType::LengthDelimited as u8 => {
            2 + usize::from(length)
        }
        _ => return any_first_field(message),
    };
    Some((u32::from(message[0] >> 3), message.get(..bytes)?))
}

fn any_first_field(message: &[u8]) -> Option<(u32, &[u8])> {
    let mut rest = Some(message).filter(|it| !it.is_empty())?;
    let (number, kind) = decode_key(&mut rest).ok()?;
    skip_field(kind, number, &mut rest, DecodeContext::default()).ok()?;
    Some((number, &message[..message.len() - rest.len()]))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn patch_of(old: &[u8], new: &[u8]) -> Vec<u8> {
        let mut patch = Vec::new();
        write(old, new, &mut patch);
        assert_eq!(apply(old, &patch).as_deref(), Some(new));
        patch
    }

    fn message(fields: &[(u32, &str)]) -> Vec<u8> {
        let mut out = Vec::new();
        for (number, text) in fields {
            prost::encoding::string::encode(*number, &(*text).to_owned(), &mut out);
        }
        out
    }

    #[test]
    fn a_patch_has_only_the_changed_fields() {
        let long = &"x".repeat(100)[..];
        let old = message(&[(1, "id"), (2, "5"), (3, long), (4, "gone"), (5, long), (5, long)]);
        let new = message(&[(1, "id"), (2, "10"), (3, long), (5, long), (5, long), (6, "new")]);
        assert_eq!(patch_of(&old, &new).len(), 3 + (4 + 3) + 4 + (5 + 3));
        assert_eq!(patch_of(&old, &old).len(), 4);
    }

    #[test]
    fn a_patch_restores_any_value_and_tolerates_another_old_one() {
        let value = || {
            let fields = vec((1..5_u32, prop_oneof![Just(""), Just("a"), Just("long text")]), 0..8);
            (fields, vec(any::<u8>(), 0..3)).prop_map(|(it, rest)| [message(&it), rest].concat())
        };
        crate::property_checks::check(2_000, (value(), value(), value()), |(old, new, other)| {
            assert!(apply(&other, &patch_of(&old, &new)).is_some());
        });
    }
}
