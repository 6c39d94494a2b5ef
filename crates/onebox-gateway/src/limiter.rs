//! Limits how much is in use at once, for example calls or bytes. A [`Permit`] counts towards the
//! limit until it is dropped.
//!
//! Unlike a semaphore, a limiter can be exceeded on purpose: the response to a write that took
//! effect is always sent, even if too many response bytes are in flight.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A limit, and the amount in use.
#[derive(Debug)]
pub(crate) struct Limiter {
    used: AtomicUsize,
    max: usize,
}

/// An amount that counts towards the limit of a [`Limiter`] until the permit is dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    limiter: Arc<Limiter>,
    amount: usize,
}

impl Limiter {
    pub(crate) fn new(max: usize) -> Arc<Limiter> {
        Arc::new(Limiter { used: AtomicUsize::new(0), max })
    }

    /// Returns a permit for `amount`, or `None` if that would exceed the limit.
    pub(crate) fn try_acquire(self: &Arc<Limiter>, amount: usize) -> Option<Permit> {
        let mut permit = self.empty_permit();
        permit.try_grow(amount).then_some(permit)
    }

    /// Returns a permit for the amount 0. The caller can grow the permit later.
    pub(crate) fn empty_permit(self: &Arc<Limiter>) -> Permit {
        Permit { limiter: self.clone(), amount: 0 }
    }

    pub(crate) fn in_use(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.in_use() >= self.max
    }
}

impl Permit {
    /// Adds `more` to the permit. Returns false, and changes nothing, if that would exceed the
    /// limit.
    pub(crate) fn try_grow(&mut self, more: usize) -> bool {
        let limiter = &self.limiter;
        let before = limiter.used.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |used| {
            used.checked_add(more).filter(|used| *used <= limiter.max)
        });
        if before.is_ok() {
            self.amount += more;
        }
        before.is_ok()
    }

    /// Adds `more` to the permit, even if that exceeds the limit.
    pub(crate) fn grow_past_limit(&mut self, more: usize) {
        self.limiter.used.fetch_add(more, Ordering::Relaxed);
        self.amount += more;
    }

    pub(crate) fn amount(&self) -> usize {
        self.amount
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let before = self.limiter.used.fetch_sub(self.amount, Ordering::Relaxed);
        assert!(before >= self.amount, "released {} of {before} in use", self.amount);
    }
}

#[cfg(test)]
mod tests {
    use super::Limiter;

    #[test]
    fn permits_stay_within_the_limit_until_dropped() {
        let limiter = Limiter::new(10);
        let mut permit = limiter.try_acquire(6).expect("6 of 10 are free");
        assert!(limiter.try_acquire(5).is_none());
        assert!(permit.try_grow(4));
        assert!(!permit.try_grow(1));
        drop(permit);
        assert!(limiter.try_acquire(10).is_some());
        assert!(limiter.try_acquire(usize::MAX).is_none());
    }

    #[test]
    fn a_permit_beyond_the_limit_blocks_others_until_dropped() {
        let limiter = Limiter::new(10);
        let mut permit = limiter.empty_permit();
        assert!(!limiter.is_exhausted());
        permit.grow_past_limit(12);
        assert!(limiter.is_exhausted());
        assert!(limiter.try_acquire(1).is_none());
        drop(permit);
        assert!(!limiter.is_exhausted());
        assert!(limiter.try_acquire(10).is_some());
    }
}
