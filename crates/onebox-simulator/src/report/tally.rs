//! Counts what a run has tested, and what it has not.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use crate::plan::capabilities::{Capability, Mix};

/// The reason to omit the checks of a replica without peers, which cannot tell that the hashes are
/// wrong.
pub(crate) const WRONG_HASHES: &str = "a leader with a memory failure has logged wrong hashes";
/// The reason to omit the checks that need a cluster which has finished its work.
pub(crate) const UNFINISHED: &str = "the majority is lost, and no recovery is possible";

/// How often something happened, by its description.
pub type Counts = BTreeMap<String, u64>;

#[derive(Default)]
pub(crate) struct Tally {
    pub(crate) met: Cell<Mix>,
    pub(crate) paths: RefCell<Counts>,
    pub(crate) skipped: RefCell<Counts>,
}

impl Tally {
    /// Records that a capability has had an effect.
    pub(crate) fn meet(&self, capability: Capability) {
        let mut met = self.met.get();
        met.set(capability, true);
        self.met.set(met);
    }

    /// Records that the run has reached a path.
    pub(crate) fn reach(&self, path: &str) {
        *self.paths.borrow_mut().entry(path.to_owned()).or_default() += 1;
    }

    /// Records that the run omits a check.
    pub(crate) fn skip(&self, check: &str, reason: &str) {
        self.skipped.borrow_mut().insert(format!("{check}: {reason}"), 1);
    }
}
