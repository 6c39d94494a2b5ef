//! Makes rare but legal behavior frequent in simulations. Examples: a queue reports that it is
//! full, a log segment ends early, a cache is empty. The technique and the name are from
//! FoundationDB.
//!
//! Production code calls [`buggify`] at each point where it can behave in such a rare way, and does
//! so if the function returns true. The function returns true only in a simulation. Each simulation
//! run enables about half of the points, selected by its seed. In a build without the cargo feature
//! `buggify`, the function always returns false.

#[cfg(feature = "buggify")]
use std::cell::RefCell;
use std::collections::BTreeMap;

/// True if this build has the cargo feature `buggify`.
pub const IS_COMPILED: bool = cfg!(feature = "buggify");

/// How often [`buggify`] returned true at each point.
pub type FireCounts = BTreeMap<&'static str, u64>;

#[cfg(feature = "buggify")]
struct Run {
    seed: u64,
    /// The number of calls of [`buggify`] so far. Each call gets another random number.
    calls: u64,
    counts: FireCounts,
    /// The points that no longer fire.
    disabled: Vec<&'static str>,
    /// The points that do not fire at present.
    suspended: &'static [&'static str],
}

#[cfg(feature = "buggify")]
std::thread_local! {
    static RUN: RefCell<Option<Run>> = const { RefCell::new(None) };
}

/// Returns true on average once in `once_in` calls, if the point `name` is enabled in the
/// simulation run on this thread.
#[cfg(feature = "buggify")]
pub fn buggify(name: &'static str, once_in: u64) -> bool {
    RUN.with_borrow_mut(|run| {
        let Some(run) = run else { return false };
        run.calls += 1;
        let is_enabled =
            xxhash_rust::xxh3::xxh3_64_with_seed(name.as_bytes(), run.seed).is_multiple_of(2);
        let fires = is_enabled
            && !run.disabled.contains(&name)
            && !run.suspended.contains(&name)
            && xxhash_rust::xxh3::xxh3_64_with_seed(&run.calls.to_le_bytes(), run.seed)
                .is_multiple_of(once_in);
        let count = run.counts.entry(name).or_default();
        *count += u64::from(fires);
        fires
    })
}

/// Always returns false, because this build does not have the feature `buggify`.
#[cfg(not(feature = "buggify"))]
#[inline(always)]
pub const fn buggify(_name: &'static str, _once_in: u64) -> bool {
    false
}

/// Returns true if [`buggify`] has returned true at the point `name` in the current simulation run.
pub fn happened(_name: &str) -> bool {
    #[cfg(feature = "buggify")]
    return RUN.with_borrow(|run| {
        run.as_ref().is_some_and(|run| run.counts.get(_name).is_some_and(|count| *count > 0))
    });
    #[cfg(not(feature = "buggify"))]
    false
}

/// Starts a simulation run on this thread.
pub fn begin(_seed: u64) {
    #[cfg(feature = "buggify")]
    RUN.set(Some(Run {
        seed: _seed,
        calls: 0,
        counts: FireCounts::new(),
        disabled: Vec::new(),
        suspended: &[],
    }));
}

/// Disables a point for the rest of the simulation run on this thread.
pub fn disable(_name: &'static str) {
    #[cfg(feature = "buggify")]
    RUN.with_borrow_mut(|run| run.iter_mut().for_each(|run| run.disabled.push(_name)));
}

/// Keeps these points from firing until the next call.
pub fn suspend(_names: &'static [&'static str]) {
    #[cfg(feature = "buggify")]
    RUN.with_borrow_mut(|run| run.iter_mut().for_each(|run| run.suspended = _names));
}

/// Runs code that [`buggify`] does not affect, in the middle of a simulation run. `work` must not
/// panic.
pub fn without<T>(work: impl FnOnce() -> T) -> T {
    #[cfg(feature = "buggify")]
    {
        let run = RUN.take();
        let result = work();
        RUN.set(run);
        result
    }
    #[cfg(not(feature = "buggify"))]
    work()
}

/// Ends the simulation run on this thread. Returns how often [`buggify`] returned true, for each
/// point that called it.
pub fn end() -> FireCounts {
    #[cfg(feature = "buggify")]
    return RUN.take().map(|run| run.counts).unwrap_or_default();
    #[cfg(not(feature = "buggify"))]
    FireCounts::new()
}
