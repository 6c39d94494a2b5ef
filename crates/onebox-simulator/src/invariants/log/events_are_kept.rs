//! The invariant "a node keeps its events": no committed entry disappears from an intact disk, also
//! not when a process starts and installs a snapshot.

use onebox_store::LogIndex;
use onebox_store::history::ArchivedRange;

use crate::report::verdict::Violation;
use crate::world::machine::Machine;

/// Compares the entries that a started process found with those that were on the disk before.
/// The entries up to `archived` count as found.
pub(crate) fn check(
    started: &mut Machine,
    partition: usize,
    archived: LogIndex,
) -> Result<(), Violation> {
    let is_intact = !started.corrupted;
    let Some(running) = started.running_mut(partition).filter(|_| is_intact) else {
        return Ok(());
    };
    let mut log = running.replica.entries();
    log.history_mut().set_archived(ArchivedRange { last: archived, ..ArchivedRange::default() });
    let found = running.replica.status().last.0 - log.history().missing();
    let before = started.events.get(partition).copied().unwrap_or(0);
    if found >= before {
        return Ok(());
    }
    let message = format!(
        "node {} had {before} committed entries, but found {found} when it started",
        started.id()
    );
    Err(("a node keeps its events", message))
}
