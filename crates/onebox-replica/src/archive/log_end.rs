//! The end of a log, in the order by which Raft compares logs.

use onebox_service::Fault;
use onebox_store::{LogIndex, Term};

use super::Archive;

/// The end of a surviving replica's log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    /// The term of the last entry.
    pub term: Term,
    /// The last entry.
    pub index: LogIndex,
}

impl LogEnd {
    /// Returns the last archived entry. Its term is 0 if the archive does not contain it.
    ///
    /// # Errors
    /// The store failed.
    pub fn of_archive(archive: &mut Archive) -> Result<LogEnd, Fault> {
        let index = archive.end()?.index;
        let last = if index > archive.given_up() { archive.entries(index, 0)?.pop() } else { None };
        Ok(LogEnd { term: last.map(|it| it.term).unwrap_or_default(), index })
    }
}
