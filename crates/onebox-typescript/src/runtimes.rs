//! The versions of the runtime: the globals and the conversions that a script can observe.
//!
//! Invariant: a version of `apply` keeps its runtime, because even an added global changes the
//! result of code that tests for it. All other code of a bundle has its newest runtime.

use std::collections::BTreeMap;

/// The runtime of a bundle that names none.
pub(crate) const FIRST_RUNTIME: u32 = 1;
/// The runtime of release 0.3.0. It is closed: a new global or conversion needs the next runtime.
pub(crate) const NEWEST_RUNTIME: u32 = 2;

/// The first version of `apply` in each runtime after the first one.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Runtimes(pub(crate) BTreeMap<u32, u32>);

impl Runtimes {
    /// Returns the newest runtime for all versions of `apply`.
    pub(crate) fn newest() -> Runtimes {
        Runtimes([(NEWEST_RUNTIME, 1)].into())
    }

    pub(crate) fn of_version(&self, version: u32) -> u32 {
        let begun = self.0.iter().rfind(|(_, since)| **since <= version);
        begun.map_or(FIRST_RUNTIME, |(runtime, _)| *runtime)
    }

    pub(crate) fn check_is_known(&self) -> Result<(), String> {
        match self.0.keys().find(|it| !(FIRST_RUNTIME..=NEWEST_RUNTIME).contains(it)) {
            Some(runtime) => Err(format!(
                "the code needs runtime {runtime}, and this release of onebox has runtimes \
                 {FIRST_RUNTIME} to {NEWEST_RUNTIME}; install a newer release"
            )),
            None => Ok(()),
        }
    }

    /// Describes the change of runtime that `new` would bring to a running version of `apply`.
    pub(crate) fn change(&self, new: &Runtimes, version: u32) -> Option<String> {
        let (was, now) = (self.of_version(version), new.of_version(version));
        (was != now).then(|| {
            format!(
                "version {version} of apply has runtime {was}, and would get runtime {now}; take \
                 the locks from the deployed commit, and delete runtime.lock if that commit has \
                 none; to upgrade, then run `onebox upgrade`"
            )
        })
    }
}
