//! Keeps a fill or a migration away from the disk space that writes need.
//!
//! Its steps use only *spare* space: the free bytes above twice `disk_free_min`. The second minimum
//! pays for the next segments of the logs, and for a cancellation.
//!
//! No row depends on this state, so the work continues by itself once the disks have space.

use crate::capabilities::seam::{LeaderContext, SpareSpace};
use crate::limits::{MIGRATION_SMALL_DIVISOR, MIGRATION_SPARE_DIVISOR};

/// The rows that the steps of this leader have written.
#[derive(Debug, Default)]
pub(crate) struct SpaceUse {
    /// Since the migration began, or since this replica was opened.
    pub(super) total_bytes: u64,
    /// Since the `measurement` of the free space.
    unmeasured_bytes: u64,
    measurement: u64,
    /// Work is left, and has no space.
    pub(crate) is_stopped: bool,
}

/// The decision about the next steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Permit {
    Granted,
    /// The steps wait for the next measurement.
    Delayed,
    /// The steps wait for space.
    Denied,
}

/// Decides whether a running migration may write rows now.
pub(super) fn permit(leader: &mut impl LeaderContext) -> Permit {
    if leader.is_disk_low() {
        return Permit::Denied;
    }
    let spare = leader.spare_space();
    let entry = leader.entry();
    entry.memory.migrations.space.permit(spare, entry.writer.limits.disk_free_min)
}

impl SpaceUse {
    pub(super) fn add(&mut self, bytes: usize) {
        self.total_bytes += bytes as u64;
        self.unmeasured_bytes += bytes as u64;
    }

    fn permit(&mut self, spare: SpareSpace, disk_free_min: u64) -> Permit {
        if std::mem::replace(&mut self.measurement, spare.measurement) != spare.measurement {
            self.unmeasured_bytes = 0;
        }
        let is_small = self.total_bytes < disk_free_min / MIGRATION_SMALL_DIVISOR;
        if spare.bytes == 0 && !is_small {
            return Permit::Denied;
        }
        self.is_stopped = false;
        if is_small || self.unmeasured_bytes <= spare.bytes / MIGRATION_SPARE_DIVISOR {
            Permit::Granted
        } else {
            Permit::Delayed
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_work_runs_without_spare_space() {
        let mut used = SpaceUse::default();
        let mut after = |written, bytes, measurement| {
            used.add(written);
            used.permit(SpareSpace { bytes, measurement }, 100 * MIGRATION_SMALL_DIVISOR)
        };
        assert_eq!(after(99, 0, 1), Permit::Granted);
        assert_eq!(after(1, 0, 1), Permit::Denied);

        let spare = 50 * MIGRATION_SPARE_DIVISOR;
        assert_eq!(after(0, spare, 2), Permit::Granted);
        assert_eq!(after(50, spare, 2), Permit::Granted);
        assert_eq!(after(1, spare, 2), Permit::Delayed);
        assert_eq!(after(0, spare, 3), Permit::Granted);
    }
}
