//! The read-only and the sealed regions of a canvas.
//!
//! Invariant: regions are sorted and do not overlap. Adjacent regions have different protections.

use std::ops::RangeInclusive;

use prost::{Enumeration, Message};

use crate::{Code, Outcome, Refusal};

/// The protected regions of one canvas. Each write reads all of them.
pub const REGIONS_MAX: usize = 256;

/// The changes that the bytes of a canvas allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Protection {
    /// The bytes can be written and wiped.
    Writable = 0,
    /// The bytes cannot change until they are made writable again.
    ReadOnly = 1,
    /// The bytes can never change again.
    Sealed = 2,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Regions {
    #[prost(message, repeated, tag = "1")]
    regions: Vec<Region>,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct Region {
    #[prost(uint64, tag = "1")]
    first: u64,
    #[prost(uint64, tag = "2")]
    last: u64,
    #[prost(enumeration = "Protection", tag = "3")]
    protection: i32,
}

impl Regions {
    pub(super) fn require_writable(&self, canvas: &str, range: RangeInclusive<u64>) -> Outcome<()> {
        self.overlapping(range).next().map_or(Ok(()), |region| Err(region.refusal(canvas)))
    }

    pub(super) fn check_change(
        &self,
        canvas: &str,
        range: RangeInclusive<u64>,
        protection: Protection,
    ) -> Outcome<()> {
        let is_sealed = |region: &&Region| region.protection() == Protection::Sealed;
        if protection != Protection::Sealed
            && let Some(sealed) = self.overlapping(range.clone()).find(is_sealed)
        {
            return Err(sealed.refusal(canvas));
        }
        if self.with(range, protection).regions.len() <= REGIONS_MAX {
            return Ok(());
        }
        let message = format!(
            "canvas {canvas} has the maximum of {REGIONS_MAX} protected regions; adjacent regions \
             with the same protection count as one"
        );
        Err(Refusal::platform(Code::ResourceExhausted, message))
    }

    /// Returns the regions after a change.
    pub(super) fn with(&self, range: RangeInclusive<u64>, protection: Protection) -> Regions {
        let (first, last) = range.into_inner();
        let before = self.regions.iter().filter(|region| region.first < first);
        let before = before.map(|region| Region { last: region.last.min(first - 1), ..*region });
        let new = Region { first, last, protection: protection as i32 };
        let new = (protection != Protection::Writable).then_some(new);
        let after = self.regions.iter().filter(|region| region.last > last);
        let after = after.map(|region| Region { first: region.first.max(last + 1), ..*region });
        let mut regions: Vec<Region> = before.chain(new).chain(after).collect();
        regions.dedup_by(|next, previous| {
            let joins = previous.last + 1 == next.first && previous.protection == next.protection;
            previous.last = if joins { next.last } else { previous.last };
            joins
        });
        Regions { regions }
    }

    fn overlapping(&self, range: RangeInclusive<u64>) -> impl Iterator<Item = &Region> {
        let (first, last) = range.into_inner();
        self.regions.iter().filter(move |region| region.first <= last && first <= region.last)
    }
}

impl Region {
    fn refusal(&self, canvas: &str) -> Refusal {
        let Region { first, last, .. } = self;
        let state = if self.protection() == Protection::Sealed { "sealed" } else { "read-only" };
        let message = format!("the bytes {first:#x} to {last:#x} of canvas {canvas} are {state}");
        Refusal::platform(Code::FailedPrecondition, message)
    }
}
