//! Writes a new archive of a running cluster: the [intact part](onebox_copies::replacement) of the old
//! one, and a backup from the nodes with the oldest entries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use onebox_copies::pipeline::Error;
use onebox_copies::replacement::Replacement;
use onebox_node::admin::client::complete;
use onebox_node::admin::{Address, ClusterStatus, Operator};
use onebox_node::archive_store::open_store;
use onebox_store::LogIndex;

use super::fetch::{Backup, BackupProgress, MissingEvents, descriptor_of};
use super::restore::BackupSummary;
use super::session::Session;
use crate::archive::Announce;

/// The longest wait for the next uploads of the leaders.
const LEADER_TIME_MAX: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The choices of a replacement.
#[derive(Debug, Clone, Copy)]
pub struct ArchiveReplacement<'r> {
    /// The URL of the old archive, unless it is lost.
    pub from: Option<&'r str>,
    /// The URL of the new one.
    pub to: &'r str,
    /// Decides about the events that neither the old archive nor a node has.
    pub missing_events: MissingEvents,
}

impl ArchiveReplacement<'_> {
    /// Writes the new archive, or continues it. The old one stays as it is.
    ///
    /// # Errors
    /// Events would be missing, or a node or a store has failed.
    pub fn run(
        self,
        operator: &Operator<'_>,
        announce: Announce<'_>,
        progress: &mut dyn FnMut(BackupProgress),
    ) -> Result<BackupSummary, Error> {
        let (old, store) = (self.from.map(open_store).transpose()?, open_store(self.to)?);
        let (mut holders, mut statuses, mut plans) = (BTreeMap::new(), Vec::new(), Vec::new());
        for partition in 0..operator.status(0)?.partitions {
            let (at, status) = oldest_holder(operator, partition)?;
            let unopened = || format!("the node at {at} has not opened its replica yet; retry");
            let before_node = status.before_local.ok_or_else(unopened)?;
            let descriptor = descriptor_of(operator.schema, &store, (&status, partition))?;
            announce(&format!(
                "partition {partition}: the node at {at} has the entries after {}\n",
                before_node.0
            ));
            let plan = Replacement::plan(old.as_ref(), &store, descriptor, before_node)?;
            self.check(partition, &plan, announce)?;
            holders.insert(partition, at);
            statuses.push(status);
            plans.push(plan);
        }
        self.await_leaders(operator, statuses.len() as u32, announce)?;
        let copying = |partition, LogIndex(entry)| BackupProgress::OldArchive { partition, entry };
        for (partition, plan) in (0..).zip(&mut plans) {
            plan.copy_entries(&mut |entry| progress(copying(partition, entry)))?;
        }
        let session =
            Session::with_holders(operator.through(operator.at.clone()), "backup", &holders)?;
        let backup = Backup::through(session, &statuses, (self.to, self.missing_events), progress)?;
        let summary = backup.finish(false)?;
        for (partition, plan) in (0..).zip(plans) {
            for fault in plan.copy_checkpoints(&mut |entry| progress(copying(partition, entry)))? {
                announce(&format!("partition {partition}: omitted an old checkpoint: {fault}\n"));
            }
        }
        Ok(summary)
    }

    /// Waits until each leader has missed its archive, or has used one in another place. A leader that
    /// finds the new archive instead would continue at the end of the lost one, and leave a gap.
    fn await_leaders(
        self,
        operator: &Operator<'_>,
        partitions: u32,
        announce: Announce<'_>,
    ) -> Result<(), Error> {
        // The first change of the restorable time may belong to a step from before the loss.
        const CHANGES: usize = 2;
        let mut times = BTreeMap::from_iter((0..partitions).map(|it| (it, BTreeSet::new())));
        let (until, mut is_announced) = (Instant::now() + LEADER_TIME_MAX, false);
        while Instant::now() < until {
            for partition in Vec::from_iter(times.keys().copied()) {
                let leader = complete(operator.client_of(partition).leader(&operator.at));
                let status = leader.map_err(String::from)?.map(|it| it.status);
                let seen = times.entry(partition).or_default();
                seen.extend(status.as_ref().map(|it| it.restorable_until));
                if seen.len() > CHANGES || !status.is_some_and(|it| self.may_continue(&it)) {
                    times.remove(&partition);
                }
            }
            if times.is_empty() {
                return Ok(());
            }
            if !std::mem::replace(&mut is_announced, true) {
                announce("waiting for the next uploads of the leaders\n");
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Err(Error::Other(format!(
            "a leader may still continue the old archive after {} s, so nothing was written; check \
             `cluster status` and the setting archive_interval_ms, and repeat the command",
            LEADER_TIME_MAX.as_secs()
        )))
    }

    /// Returns true if a leader may take the new archive for its old one.
    fn may_continue(self, leader: &ClusterStatus) -> bool {
        let is_moved = self.from == Some(&leader.archive_url) && self.to != leader.archive_url;
        let uploads = leader.restorable_until.is_some() && !leader.is_copy && !leader.is_fenced;
        uploads && leader.archive_failures == 0 && !is_moved
    }

    fn check(
        self,
        partition: u32,
        plan: &Replacement,
        announce: Announce<'_>,
    ) -> Result<(), Error> {
        let LogIndex(last @ 1..) = plan.lost_until() else { return Ok(()) };
        let cause = plan.fault.as_ref().map(|fault| format!(": {fault}")).unwrap_or_default();
        let loss = format!(
            "the new archive lacks the events of partition {partition} up to entry {last}{cause}"
        );
        if self.missing_events == MissingEvents::Refused {
            return Err(Error::Other(format!(
                "{loss}\nName a copy of the archive with --from. To accept the loss, add \
                 --allow-missing-events"
            )));
        }
        announce(&format!("WARNING: {loss}\n"));
        Ok(())
    }
}

/// Returns the member with the oldest intact entries on its disk.
fn oldest_holder(
    operator: &Operator<'_>,
    partition: u32,
) -> Result<(Address, ClusterStatus), Error> {
    let client = operator.client_of(partition);
    let (at, first) = complete(client.holder(&operator.at)).map_err(String::from)?;
    let others = first.known.iter().filter(|it| it.is_connected && first.is_member(it.node));
    let others = others.map(|it| at.of_member(it)).filter_map(|at| {
        let status = complete(client.status(&at)).ok()?;
        (status.cluster == first.cluster && status.is_ready && !status.is_remote)
            .then_some((at, status))
    });
    let rank = |it: &ClusterStatus| {
        (it.has_damaged_entries, it.before_local.map_or(u64::MAX, |it| it.0.0))
    };
    let best = others.min_by_key(|it| rank(&it.1)).filter(|it| rank(&it.1) < rank(&first));
    Ok(best.unwrap_or((at, first)))
}
