//! All replicas apply the same entries in the same order, and have the same state after each entry.

use std::collections::BTreeMap;

use onebox_replica::AppliedEntry;
use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_service::buggify;
use onebox_store::LogIndex;

use crate::report::verdict::Violation;

/// Each entry as the first replica applied it, with the digests of the state after it.
#[derive(Debug, Default)]
pub(crate) struct AppliedEntries(BTreeMap<LogIndex, AppliedEntry>);

impl AppliedEntries {
    /// Checks an entry that a machine applied. Returns true if no other machine applied it before.
    pub(crate) fn add(&mut self, machine: usize, entry: AppliedEntry) -> Result<bool, Violation> {
        match self.0.get(&entry.index) {
            None => {
                self.0.insert(entry.index, entry);
                Ok(true)
            }
            Some(first) if *first == entry => Ok(false),
            // The majority decides whose state is correct. At the end of the run, all are equal.
            Some(first)
                if (first.term, first.chain) == (entry.term, entry.chain)
                    && buggify::happened(LEADER_MEMORY_FAILS) =>
            {
                Ok(false)
            }
            Some(first) if first.term != entry.term => {
                let message = format!(
                    "entry {} was committed in term {}, but machine {machine} applied an entry of \
                     term {} at this index",
                    entry.index, first.term.0, entry.term.0
                );
                Err(("committed entries never change", message))
            }
            Some(first) => {
                let message = format!(
                    "the state after entry {} has chain {:032x} and digest {:032x}, on machine \
                     {machine} chain {:032x} and digest {:032x}",
                    entry.index, first.chain, first.digest, entry.chain, entry.digest
                );
                Err(("replicas agree", message))
            }
        }
    }

    /// Returns an entry that a replica applied.
    pub(crate) fn get(&self, index: LogIndex) -> Option<&AppliedEntry> {
        self.0.get(&index)
    }

    /// Returns the index of the last entry that any replica applied.
    pub(crate) fn last(&self) -> LogIndex {
        self.0.keys().next_back().copied().unwrap_or_default()
    }
}
