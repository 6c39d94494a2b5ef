//! The delays between the attempts of an operation that fails.
//!
//! Invariant: the results never change, because the log has the delays of timers.

/// A delay that doubles after each failure. The caller selects the unit of time.
#[derive(Debug, Clone, Copy)]
pub struct Backoff {
    /// The delay after the first failure.
    pub first: u64,
    /// The longest delay.
    pub max: u64,
}

impl Backoff {
    /// Returns the delay after a failure that follows so many others.
    pub fn delay(self, earlier_failures: u32) -> u64 {
        self.first.saturating_mul(1 << earlier_failures.min(32)).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_its_limit() {
        let backoff = Backoff { first: 10, max: 50 };
        assert_eq!([0, 1, 2, 3, u32::MAX].map(|it| backoff.delay(it)), [10, 20, 40, 50, 50]);
    }
}
