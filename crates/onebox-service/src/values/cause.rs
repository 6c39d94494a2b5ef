//! The identity of a piece of work, which follows from the work that has caused it.
//!
//! A restore loses entries, and the restored cluster does their work again, with other ids, times and
//! random numbers. Only the cause stays the same, so it determines the keys of outside calls:
//!
//! ```text
//! request with the key `pay-7` ──► its first timer `Bill` ──► its first call `Charge` ──► a key
//! ```
//!
//! Invariant: a cause depends on no value in a request, because that could be a new id.

use prost::Message;

use crate::Time;

/// Identifies a request, a timer, a message, a run or an outside call.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Cause {
    #[prost(fixed64, tag = "1")]
    high: u64,
    #[prost(fixed64, tag = "2")]
    low: u64,
    /// The earliest log time at which any cluster can have done this work.
    #[prost(uint64, tag = "3")]
    pub due: u64,
    /// The work may repeat a lost one even if it is due after the restore, because a sender outside
    /// of the cluster can repeat its origin.
    #[prost(bool, tag = "4")]
    pub may_be_resent: bool,
    /// A hash of the request with an idempotency key. 0 for all other work.
    #[prost(fixed64, tag = "5")]
    pub fingerprint: u64,
    /// A lost cluster may have given this place, or one before it, to other work.
    #[prost(bool, tag = "6")]
    pub is_uncertain: bool,
}

impl Cause {
    /// Returns the cause that these parts identify.
    #[must_use]
    pub fn new(parts: &[&[u8]], due: Time) -> Cause {
        Cause { due: due.0, ..Cause::default() }.child(parts)
    }

    /// Like [`Cause::new`], for a request that its sender can repeat.
    #[must_use]
    pub fn resendable(parts: &[&[u8]], due: Time) -> Cause {
        Cause { may_be_resent: true, ..Cause::new(parts, due) }
    }

    /// Returns the cause of the work at a place within this work.
    #[must_use]
    pub fn child(self, place: &[&[u8]]) -> Cause {
        // A caller chooses its key, and must not find one that collides with the key of another.
        let mut hash = blake3::Hasher::new();
        hash.update(&self.id().to_be_bytes());
        for part in place {
            hash.update(&(part.len() as u32).to_le_bytes()).update(part);
        }
        let id = u128::from_be_bytes(*hash.finalize().as_bytes().first_chunk().expect("32 bytes"));
        Cause { high: (id >> 64) as u64, low: id as u64, fingerprint: 0, ..self }
    }

    /// Returns this cause for work that begins so many microseconds later.
    #[must_use]
    pub fn delayed(self, micros: u64) -> Cause {
        Cause { due: self.due.saturating_add(micros), ..self }
    }

    /// Returns the identity, without the other fields.
    #[must_use]
    pub fn id(self) -> u128 {
        u128::from(self.high) << 64 | u128::from(self.low)
    }

    /// Returns the idempotency key of an outside call. Some providers accept only a UUID of version 4.
    #[must_use]
    pub fn idempotency_key(self) -> String {
        let (first, second, third) = (self.high >> 32, self.high >> 16 & 0xffff, self.high & 0xfff);
        let (variant, last) = (0x8000 | self.low >> 50, self.low & 0xffff_ffff_ffff);
        format!("{first:08x}-{second:04x}-4{third:03x}-{variant:04x}-{last:012x}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_borders_of_parts_count_and_the_time_does_not() {
        let key = |parts: &[&[u8]], due| Cause::new(parts, Time(due)).idempotency_key();
        assert_ne!(key(&[b"ab", b"c"], 1), key(&[b"a", b"bc"], 1));
        assert_eq!(key(&[b"ab", b"c"], 1), key(&[b"ab", b"c"], 2));
    }

    /// A provider knows the keys of an earlier build.
    #[test]
    fn a_key_never_changes() {
        let key = Cause::new(&[b"request"], Time(1)).child(&[b"call"]).idempotency_key();
        assert_eq!(key, "032d246f-6056-4f03-a1bb-b0966cc683d1");
    }
}
