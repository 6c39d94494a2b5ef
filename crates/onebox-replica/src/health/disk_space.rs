//! Detects that the disk is nearly full. Writes resume only when more space than the minimum is
//! free. Otherwise they could be rejected and accepted in turn.

use crate::protocol::notice::Notice;

/// After a rejection, writes resume when the free space is at least the minimum plus the minimum
/// divided by this number. Otherwise leadership would go back and forth between two nodes with
/// nearly full disks.
const RESUME_MARGIN_DIVISOR: u64 = 8;

/// The result of the last check of the free disk space.
#[derive(Debug, Default)]
pub struct DiskSpace {
    low: bool,
    free: u64,
    measurements: u64,
}

impl DiskSpace {
    pub fn is_low(&self) -> bool {
        self.low
    }

    /// Returns true if the disk is nearly full, and has fewer free bytes than these.
    pub(crate) fn is_below(&self, bytes: u64) -> bool {
        self.low && self.free < bytes
    }

    /// Returns the free bytes above twice the minimum for writes, once they are measured.
    pub(crate) fn spare_bytes(&self, min: u64) -> Option<u64> {
        (self.measurements > 0).then(|| self.free.saturating_sub(min.saturating_mul(2)))
    }

    pub(crate) fn measurements(&self) -> u64 {
        self.measurements
    }

    /// Records the free bytes, given the minimum for writes. Returns a notice on a change.
    pub fn update(&mut self, free: u64, min: u64) -> Option<Notice> {
        let was_low = self.is_low();
        let margin = if was_low { min / RESUME_MARGIN_DIVISOR } else { 0 };
        let low = free < min.saturating_add(margin);
        (self.low, self.free) = (low, free);
        self.measurements += 1;
        (was_low != low).then_some(if low {
            Notice::DiskLow { free, min }
        } else {
            Notice::DiskSpaceRecovered { free }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_resume_only_above_the_margin() {
        let mut space = DiskSpace::default();
        assert_eq!(space.update(800, 800), None);
        assert_eq!(space.update(799, 800), Some(Notice::DiskLow { free: 799, min: 800 }));
        assert_eq!(space.update(899, 800), None);
        assert_eq!(space.update(900, 800), Some(Notice::DiskSpaceRecovered { free: 900 }));
        assert!(!space.is_low());
    }
}
