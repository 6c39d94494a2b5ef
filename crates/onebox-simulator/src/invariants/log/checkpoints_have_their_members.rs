//! A checkpoint or snapshot has the members that the log has at its entry.
//!
//! A replica that rebuilds its checkpoint from the history knows no members before the restart of its
//! log. Until that entry, the checkpoint has the members of the restart, and is never sent.

use std::collections::BTreeMap;
use std::sync::Arc;

use onebox_replica::Membership;
use onebox_store::log::{self, LogOptions};
use onebox_store::state::SnapshotSource;
use onebox_store::{Disk, LogIndex};

use crate::report::verdict::Violation;

const INVARIANT: &str = "checkpoints have the members of their entry";

/// The members from each entry on, as the first replica has applied them.
#[derive(Debug, Default)]
pub(crate) struct Memberships(BTreeMap<LogIndex, Membership>);

impl Memberships {
    pub(crate) fn add(&mut self, at: LogIndex, members: &Membership) {
        self.0.entry(at).or_insert_with(|| members.clone());
    }

    /// Checks the encoded members as of an entry. The first members may be in the log alone.
    pub(crate) fn check(&self, at: LogIndex, encoded: &[u8]) -> Result<(), Violation> {
        let mut earlier = self.0.range(..=at).rev().map(|(_, members)| members);
        let (expected, are_first) = (earlier.next(), earlier.next().is_none());
        let found = Membership::decode(encoded).filter(|members| !members.is_empty());
        if found.as_ref() == expected || (found.is_none() && are_first) {
            return Ok(());
        }
        Err((INVARIANT, format!("entry {at} has {found:?} instead of {expected:?}")))
    }

    /// Checks the checkpoint on a disk, if it has one.
    pub(crate) fn check_disk(
        &self,
        disk: &Arc<dyn Disk>,
        options: LogOptions,
    ) -> Result<(), Violation> {
        let Ok(Some(rows)) = SnapshotSource::open(&**disk) else { return Ok(()) };
        let metadata = rows.metadata();
        let members = metadata.membership.unwrap_or_default();
        self.check(metadata.applied.index, &members).or_else(|violation| {
            let restart =
                log::open_offline(disk, options).ok().flatten().map(|it| it.restarted_after);
            match restart.filter(|restart| *restart > metadata.applied.index) {
                Some(restart) => self.check(restart, &members),
                None => Err(violation),
            }
        })
    }
}
