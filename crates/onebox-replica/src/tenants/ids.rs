//! The ids that a partition has given to tenants.
//!
//! Ids grow, but are not consecutive: a restore [skips](crate::capabilities::erasure::lost_ids)
//! millions of them. Code that visits all tenants must therefore use [`TenantIds`].

use onebox_service::{Fault, Keyspace, TenantId, row_numbers};
use prost::Message;

use crate::log::rows;

/// The ids `first..end`.
#[derive(Clone, Copy, PartialEq, Message)]
struct Gap {
    #[prost(uint64, tag = "1")]
    first: u64,
    #[prost(uint64, tag = "2")]
    end: u64,
}

/// The row with the ids that this partition never uses.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SkippedIds {
    /// In ascending order.
    #[prost(message, repeated, tag = "1")]
    gaps: Vec<Gap>,
}

impl SkippedIds {
    pub(crate) fn read(space: &dyn Keyspace) -> Result<SkippedIds, Fault> {
        let key = rows::key(TenantId::PLATFORM, row_numbers::SKIPPED_IDS, &());
        let row = space.get(&key)?.unwrap_or_default();
        Ok(SkippedIds::decode(&row[..]).expect("rows of the platform are valid"))
    }

    /// Skips a random share of the unused ids, between 1/1024 and 17/1024.
    ///
    /// The minimum passes the ids of the lost entries. The random part separates two restores of
    /// one backup. Encrypted data stores ids in 32 bits, and a share never exhausts them. It
    /// becomes 0 after about 2,000 calls, which bounds the row.
    pub(crate) fn add_after(&mut self, last: TenantId, random: u64) {
        let TenantId(first) = self.next(last);
        let count_min = u64::from(u32::MAX).saturating_sub(first) / 1024;
        if let Some(more) = random.checked_rem(16 * count_min) {
            self.gaps.push(Gap { first, end: first + count_min + more });
        }
    }

    /// Returns the first later id that is not skipped.
    pub(crate) fn next(&self, after: TenantId) -> TenantId {
        let mut id = after.0.saturating_add(1);
        for gap in &self.gaps {
            if (gap.first..gap.end).contains(&id) {
                id = gap.end;
            }
        }
        TenantId(id)
    }

    pub(crate) fn contains(&self, id: TenantId) -> bool {
        self.gaps.iter().any(|gap| (gap.first..gap.end).contains(&id.0))
    }

    pub(crate) fn count(&self) -> u64 {
        self.gaps.iter().map(|gap| gap.end - gap.first).sum()
    }
}

/// The ids from that of `default` to the newest one, including those of removed tenants.
pub(crate) struct TenantIds {
    pub(super) last: TenantId,
    pub(super) skipped: SkippedIds,
}

impl TenantIds {
    /// Returns the first later id.
    pub(crate) fn next(&self, after: TenantId) -> Option<TenantId> {
        let next = self.skipped.next(after);
        (next <= self.last).then_some(next)
    }

    /// Iterates over the later ids. All ids follow [`TenantId::PLATFORM`].
    pub(crate) fn after(self, id: TenantId) -> impl Iterator<Item = TenantId> {
        let first = self.next(id);
        std::iter::successors(first, move |id| self.next(*id))
    }

    pub(crate) fn contains(&self, id: TenantId) -> bool {
        (TenantId::DEFAULT..=self.last).contains(&id) && !self.skipped.contains(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_visit_of_all_tenants_omits_the_skipped_ids() {
        let mut skipped = SkippedIds::default();
        skipped.add_after(TenantId(2), 5);
        skipped.add_after(TenantId(2), 7);
        let last = skipped.next(TenantId(2));
        assert_eq!(last.0, 3 + skipped.count());
        skipped.add_after(last, 9);
        let ids = TenantIds { last, skipped };
        assert!(ids.contains(last) && !ids.contains(TenantId(3)));
        assert_eq!(Vec::from_iter(ids.after(TenantId::PLATFORM)), [TenantId(1), TenantId(2), last]);
    }

    #[test]
    fn restores_never_skip_all_ids() {
        let mut skipped = SkippedIds::default();
        for _ in 0..3_000 {
            skipped.add_after(TenantId::DEFAULT, u64::MAX);
        }
        assert!(skipped.next(TenantId::DEFAULT).0 < u64::from(u32::MAX));
    }
}
