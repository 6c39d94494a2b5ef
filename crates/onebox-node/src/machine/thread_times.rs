//! The processor time of threads. It distinguishes a request that computes from one that waits for
//! the disk.

use std::sync::atomic::{AtomicI32, Ordering};

use crate::machine::held_abort;

/// The thread that runs the turn of a replica, or the thread of a reader.
#[derive(Debug, Default)]
pub(crate) struct ThreadTimes(AtomicI32);

#[cfg(target_os = "linux")]
thread_local! {
    static CURRENT: i32 = rustix::thread::gettid().as_raw_nonzero().get();
}

impl ThreadTimes {
    /// Selects the thread that calls this function.
    pub(crate) fn set_current(&self) {
        #[cfg(target_os = "linux")]
        CURRENT.with(|thread| self.0.store(*thread, Ordering::Release));
    }

    /// Returns the processor time for a watchdog. A thread that has overflowed its stack uses none,
    /// and must count as endless.
    pub(crate) fn charged(&self) -> Option<u64> {
        self.used().filter(|_| !held_abort::is_aborting())
    }

    /// Returns the processor time that the thread has used, in microseconds. `None` if the system
    /// does not report it.
    fn used(&self) -> Option<u64> {
        if !cfg!(target_os = "linux") {
            return None;
        }
        used_by(self.0.load(Ordering::Acquire))
    }
}

/// The first field of the file is the time in nanoseconds. It is always 0 if the kernel does not
/// measure it.
fn used_by(thread: i32) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/self/task/{thread}/schedstat")).ok()?;
    let nanos: u64 = text.split(' ').next()?.parse().ok()?;
    (nanos > 0).then_some(nanos / 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn computing_uses_processor_time() {
        let times = ThreadTimes::default();
        times.set_current();
        let Some(before) = times.used() else {
            return eprintln!("not tested: this system does not report the time of threads");
        };
        let hash = (0..100_000_000_u64).fold(0, |hash, number| std::hint::black_box(hash ^ number));
        assert!(times.used() > Some(before), "{hash}");
    }
}
