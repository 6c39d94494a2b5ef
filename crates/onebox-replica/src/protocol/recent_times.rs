//! Tells a lasting delay from a spike: only a delay counts that all or most recent samples have had.

/// The last `N` measured times. Missing ones count as 0.
#[derive(Debug, Clone, Copy)]
pub struct RecentTimes<const N: usize>([u64; N]);

impl<const N: usize> Default for RecentTimes<N> {
    fn default() -> RecentTimes<N> {
        RecentTimes([0; N])
    }
}

impl<const N: usize> RecentTimes<N> {
    /// Begins as if all samples were this one.
    #[must_use]
    pub fn of(first: u64) -> RecentTimes<N> {
        RecentTimes([first; N])
    }

    /// Replaces the oldest sample.
    pub fn add(&mut self, micros: u64) {
        self.0.rotate_right(1);
        self.0[0] = micros;
    }

    /// Returns the shortest time.
    #[must_use]
    pub fn least(&self) -> u64 {
        self.0.into_iter().min().unwrap_or(0)
    }

    pub(crate) fn most(&self) -> u64 {
        self.0.into_iter().max().unwrap_or(0)
    }

    pub(crate) fn median(&self) -> u64 {
        *{ self.0 }.select_nth_unstable(N / 2).1
    }
}
