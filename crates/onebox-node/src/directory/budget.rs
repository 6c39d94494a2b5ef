//! Shares the free space of the volume among the partitions of this process.
//!
//! Invariant: two jobs that hold claims never count on the same free bytes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};

use onebox_store::Claim;

use crate::machine::mutex::lock;

pub(crate) static BUDGET: Budget = Budget::new();

/// The bytes that are still free, and that already have a purpose.
pub(crate) struct Budget {
    /// By the running jobs.
    claimed: Mutex<u64>,
    released: Condvar,
    /// By the writes that the replicas have accepted.
    owed: AtomicU64,
}

/// The part of one replica in the owed bytes.
pub(crate) struct Debt {
    budget: &'static Budget,
    bytes: u64,
}

struct Claimed {
    budget: &'static Budget,
    bytes: u64,
}

impl Budget {
    const fn new() -> Budget {
        Budget { claimed: Mutex::new(0), released: Condvar::new(), owed: AtomicU64::new(0) }
    }

    /// See [`Disk::claim`](onebox_store::Disk::claim). `free` measures the volume.
    pub(crate) fn claim(&'static self, bytes: u64, free: impl Fn() -> u64) -> Claim {
        let mut claimed = lock(&self.claimed);
        loop {
            let free_bytes = free().saturating_sub(*claimed);
            if free_bytes >= bytes || *claimed == 0 {
                *claimed += bytes;
                return Claim::new(free_bytes, Claimed { budget: self, bytes });
            }
            claimed = self.released.wait(claimed).unwrap_or_else(PoisonError::into_inner);
        }
    }

    pub(crate) fn debt(&'static self) -> Debt {
        Debt { budget: self, bytes: 0 }
    }
}

impl Debt {
    /// Records the bytes that this replica owes. Returns those of all replicas.
    pub(crate) fn update(&mut self, bytes: u64) -> u64 {
        let change = bytes.wrapping_sub(std::mem::replace(&mut self.bytes, bytes));
        self.budget.owed.fetch_add(change, Ordering::Relaxed).wrapping_add(change)
    }
}

impl Drop for Debt {
    fn drop(&mut self) {
        self.update(0);
    }
}

impl Drop for Claimed {
    fn drop(&mut self) {
        *lock(&self.budget.claimed) -= self.bytes;
        self.budget.released.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_claim_that_does_not_fit_waits_for_the_others() {
        static OWN: Budget = Budget::new();
        let free = AtomicU64::new(100);
        let held = [60, 30].map(|bytes| OWN.claim(bytes, || 100));
        assert_eq!(held.each_ref().map(Claim::free_bytes), [100, 40]);
        let (measured, has_measured) = mpsc::channel();
        let measure = || {
            let bytes = free.load(Ordering::SeqCst);
            measured.send(()).unwrap();
            bytes
        };
        std::thread::scope(|scope| {
            let late = scope.spawn(|| OWN.claim(50, measure).free_bytes());
            has_measured.recv().unwrap();
            free.store(20, Ordering::SeqCst);
            drop(held);
            assert_eq!(late.join().unwrap(), 20);
        });
    }

    #[test]
    fn the_debts_of_open_replicas_add_up() {
        static OWN: Budget = Budget::new();
        let (mut first, mut second) = (OWN.debt(), OWN.debt());
        assert_eq!([first.update(70), second.update(5), first.update(10)], [70, 75, 15]);
        drop(second);
        assert_eq!(first.update(10), 10);
    }
}
