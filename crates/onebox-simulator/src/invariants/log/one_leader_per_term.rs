//! A term has at most one leader.

use std::collections::BTreeMap;

use onebox_replica::PeerId;

use crate::report::verdict::Violation;

/// The leader of each term.
#[derive(Debug, Default)]
pub(crate) struct Leaders(BTreeMap<u64, PeerId>);

impl Leaders {
    pub(crate) fn add(&mut self, term: u64, leader: PeerId) -> Result<(), Violation> {
        match self.0.insert(term, leader) {
            Some(other) if other != leader => Err((
                "one leader per term",
                format!("both {other} and {leader} are leaders in term {term}"),
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the number of terms with a leader that served requests.
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }
}
