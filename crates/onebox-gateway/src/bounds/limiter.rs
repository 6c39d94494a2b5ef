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
    /// The limiter of which this one is a part. Each permit counts in both.
    whole: Option<Arc<Limiter>>,
}

/// An amount that counts towards the limit of a [`Limiter`] until the permit is dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    limiter: Arc<Limiter>,
    amount: usize,
}

impl Limiter {
    pub(crate) fn new(max: usize) -> Arc<Limiter> {
        Arc::new(Limiter { used: AtomicUsize::new(0), max, whole: None })
    }

    /// Returns a limiter for at most one half of this limit.
    pub(crate) fn half(self: &Arc<Limiter>) -> Arc<Limiter> {
        self.part(self.max.div_ceil(2))
    }

    /// Returns a limiter within this one, for at most so many eighths of the outermost limit.
    pub(crate) fn eighths(self: &Arc<Limiter>, count: usize) -> Arc<Limiter> {
        let max = self.with_whole().last().unwrap_or(self).max;
        self.part((max as u128 * count as u128).div_ceil(8) as usize)
    }

    fn part(self: &Arc<Limiter>, max: usize) -> Arc<Limiter> {
        Arc::new(Limiter { used: AtomicUsize::new(0), max, whole: Some(Arc::clone(self)) })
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

    /// Streams of calls pause while this is true, which leaves room for plain requests.
    pub(crate) fn pauses_streams(&self) -> bool {
        // One tenant can fill half of the whole, which must not pause the streams of other tenants.
        self.in_use() > self.max / 2 || self.whole.as_deref().is_some_and(Limiter::is_nearly_full)
    }

    /// Returns true if less than a quarter of this limit, or of the whole, is free.
    pub(crate) fn is_nearly_full(&self) -> bool {
        self.with_whole().any(|limiter| limiter.in_use() > limiter.max / 4 * 3)
    }

    pub(crate) fn in_use(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.with_whole().any(|limiter| limiter.in_use() >= limiter.max)
    }

    /// Returns the amount in use, including that of other halves.
    pub(crate) fn in_use_by_all(&self) -> usize {
        self.with_whole().last().unwrap_or(self).in_use()
    }

    fn with_whole(&self) -> impl Iterator<Item = &Limiter> {
        std::iter::successors(Some(self), |limiter| limiter.whole.as_deref())
    }

    fn try_add(&self, more: usize) -> bool {
        let add = |used: usize| used.checked_add(more).filter(|used| *used <= self.max);
        if self.used.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_err() {
            return false;
        }
        let is_added = self.whole.as_ref().is_none_or(|whole| whole.try_add(more));
        if !is_added {
            self.used.fetch_sub(more, Ordering::Relaxed);
        }
        is_added
    }
}

impl Permit {
    /// Adds `more` to the permit. Returns false, and changes nothing, if that would exceed the
    /// limit.
    pub(crate) fn try_grow(&mut self, more: usize) -> bool {
        let is_added = self.limiter.try_add(more);
        if is_added {
            self.amount += more;
        }
        is_added
    }

    /// Adds `more` to the permit, even if that exceeds the limit.
    pub(crate) fn grow_past_limit(&mut self, more: usize) {
        for limiter in self.limiter.with_whole() {
            limiter.used.fetch_add(more, Ordering::Relaxed);
        }
        self.amount += more;
    }

    pub(crate) fn amount(&self) -> usize {
        self.amount
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        for limiter in self.limiter.with_whole() {
            let before = limiter.used.fetch_sub(self.amount, Ordering::Relaxed);
            assert!(before >= self.amount, "released {} of {before} in use", self.amount);
        }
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
