//! Mutants: deliberate bugs that test whether the simulator finds them.
//!
//! Without the cargo feature `mutants`, [`mutant`] is the constant `false` and the compiler removes
//! the faulty code. Only tests enable the feature, and the build that they share with `cargo run`.

#[cfg(feature = "mutants")]
std::thread_local! {
    static ENABLED: std::cell::Cell<&'static str> = const { std::cell::Cell::new("") };
}

/// Returns true if the mutant `name` is enabled on this thread.
#[cfg(feature = "mutants")]
pub fn mutant(name: &str) -> bool {
    ENABLED.with(|enabled| enabled.get() == name)
}

/// Always returns false, because this build has no mutants.
#[cfg(not(feature = "mutants"))]
#[inline(always)]
pub const fn mutant(_name: &str) -> bool {
    false
}

/// Enables the mutant `name` on this thread and disables the previous one. An empty name disables
/// all.
#[cfg(feature = "mutants")]
pub fn enable_mutant(name: &'static str) {
    ENABLED.with(|enabled| enabled.set(name));
}
