//! Writes the notices of a replica to the log of the node.

use std::sync::Arc;

use onebox_replica::{Notice, SlowRequest};
use onebox_service::FaultKind;

use crate::partition::handle::PartitionHandle;
use crate::partition::slow_request_file::SlowRequestFile;

/// Logs a notice. A refused slow request also goes into the file of such requests.
pub(super) fn log(
    notice: Notice,
    handle: &PartitionHandle,
    slow_request_file: &Arc<SlowRequestFile>,
) {
    match notice {
        Notice::ServicePanicked { method, what } => tracing::error!(
            method,
            what,
            "a request failed because of a bug in the service; it had no effect"
        ),
        Notice::SlowRequestRefused(request) => {
            let SlowRequest { tenant, method, .. } = &request;
            tracing::warn!(
                tenant,
                method,
                request = handle.describe_id(&request),
                "refusing a request for ten minutes, because a node did not finish it"
            );
            slow_request_file.add(request);
        }
        Notice::BecameLeader { term, at } => {
            tracing::info!(
                term,
                entry = at.0,
                "this node is the leader: all log entries are applied"
            )
        }
        Notice::Flushed { at, rows } => {
            crate::machine::huge_pages::permit_for(rows);
            tracing::debug!(entry = at.0, rows, "flushed rows to the checkpoint")
        }
        Notice::FlushPostponed(fault) => tracing::warn!(
            %fault,
            "cannot flush rows to the checkpoint because the disk is full; writes are refused; \
             retrying every second"
        ),
        Notice::DiskLow { free, min } => {
            tracing::warn!(
                free,
                min,
                "the disk is nearly full: writes are refused unless a majority has space"
            )
        }
        Notice::DiskSpaceRecovered { free } => {
            tracing::info!(free, "the disk has enough free space again: writes are accepted")
        }
        Notice::LeaderSlow { to, own, other } => tracing::warn!(
            node = %to,
            write_ms = own / 1_000,
            write_ms_there = other / 1_000,
            "transferring leadership: the disk, the links or the processor of this node are slow"
        ),
        Notice::LeaderOutsideZone { to } => {
            tracing::info!(node = %to, "transferring leadership into the leader_zone")
        }
        Notice::SyncStalled { micros } => {
            let seconds = micros as f64 / 1e6;
            tracing::error!(
                seconds,
                "the disk hangs: a sync of the log has not returned; another node leads if a \
                 majority is reachable, and this node follows when the disk returns"
            );
        }
        Notice::SyncStallEnded { micros } => {
            let seconds = micros as f64 / 1e6;
            tracing::info!(seconds, "the disk works again: the sync of the log has returned");
        }
        Notice::ClockJumped { micros } => {
            let seconds = micros as f64 / 1e6;
            tracing::warn!(
                seconds,
                "the clock jumped forward, or is far ahead of the last write; log time ignores \
                 the jump until the clocks of other nodes agree; if the clock is right, restart \
                 this node, after a long time off with a larger `clock_leap_days_max`"
            );
        }
        Notice::LogTimeAhead { micros } => {
            let seconds = micros as f64 / 1e6;
            tracing::error!(
                seconds,
                "log time is ahead of this machine's clock, and stands still until the clock \
                 reaches it: sessions and idempotency keys do not expire, and `now()` is wrong; \
                 correct the clock; if the clock is right, run `cluster reset-time` (see \
                 docs/reference/disasters.md#set-log-time-back)"
            );
        }
        Notice::ClockSkewed { ahead } => {
            let others_ahead_seconds = ahead as f64 / 1e6;
            tracing::warn!(
                others_ahead_seconds,
                "this machine's clock differs from those of the other nodes: this node does \
                 not lead until the clock is corrected"
            );
        }
        Notice::ClockSkewEnded => tracing::info!(
            "this machine's clock agrees with those of the other nodes again: this node may \
             lead"
        ),
        Notice::MembershipChanged { at, members } => {
            let voters = format_nodes(&members.voters);
            let learners = format_nodes(&members.learners);
            let in_progress = members.is_joint();
            tracing::info!(entry = at.0, voters, learners, in_progress, "membership changed");
        }
        Notice::SnapshotRequired { at_least } => {
            tracing::info!(at_least = at_least.0, "fetching a snapshot from the leader")
        }
        Notice::Diverged { at, what } => tracing::error!(
            entry = at.0,
            what,
            "the state diverged from the log: fetching a snapshot from the leader"
        ),
        Notice::StateConfirmed { at } => tracing::error!(
            entry = at.0,
            "most voters have the same state as this node: its leader wrote wrong hashes into \
             the log, test the memory of that machine; this node continues"
        ),
        Notice::EntryDisputed { at, method, what } => tracing::error!(
            entry = at.0,
            method,
            what,
            "this node computed another result than the leader: check that the feature is \
             deterministic, and test the memory of both machines"
        ),
        Notice::EntryUnconfirmed { at } => tracing::error!(
            entry = at.0,
            "no majority confirmed the results of a committed entry: its events may be wrong \
             (see docs/operate/durability.md#confirm-results)"
        ),
        Notice::TimerFailed { tenant, method, refusal } => tracing::warn!(
            %tenant,
            method,
            code = refusal.code.name(),
            // The message of a schema's refusal may quote the request.
            reason = if refusal.kind.is_empty() { &refusal.message } else { refusal.kind },
            "the request of a timer was refused or has failed; see the command `timers`"
        ),
        Notice::IndexFill { index, rows, next_tenant } => match next_tenant {
            Some(tenant) => tracing::info!(rows, tenant = tenant.0, "filling {index}"),
            None => tracing::info!(rows, "filled {index}"),
        },
        Notice::MigrationEnded => tracing::info!("a migration has deleted its obsolete rows"),
        Notice::EntriesUnreadable(fault) => tracing::error!(
            %fault,
            "cannot read old entries for a backup; back up another node, and replace this one"
        ),
        Notice::SnapshotCorrupt(fault) => {
            tracing::warn!(%fault, "a fetched snapshot is invalid; fetching it again")
        }
        Notice::HistoryBlockInvalid { from, fault } => tracing::warn!(
            %from,
            %fault,
            "a peer sent wrong old entries; fetching them from another node"
        ),
        Notice::ArchiveFailed { fault, failures } => tracing::error!(
            %fault,
            failures,
            "the archive fails: retrying; entries stay on this disk, and writes continue while \
             it has room (see docs/operate/recovery.md#when-the-store-fails)"
        ),
        Notice::ArchiveIncomplete { end, last } => tracing::warn!(
            archived = end.0,
            last = last.0,
            "stopping before the last entries are archived; keep this data directory"
        ),
        Notice::ArchiveAwaitsEntries => tracing::info!("the archive waits for entries from a peer"),
        Notice::ArchiveRecovered => tracing::info!("the archive works again"),
        Notice::ArchiveUnreadable(fault) => {
            tracing::warn!(%fault, "cannot read old events from the archive")
        }
        Notice::CheckpointArchived { at } => {
            tracing::info!(entry = at.0, "the archive has a checkpoint")
        }
        Notice::KeyringNotWritten(fault) => {
            tracing::error!(%fault, "an erasure is incomplete; retrying")
        }
        Notice::Rejoined => tracing::info!("this node has rejoined after an unclean stop"),
        Notice::FormatActivated(format) => tracing::info!(%format, "the format is active"),
        Notice::HistoryDamaged(fault) => tracing::error!(
            %fault,
            "a history file is damaged; its repair needs a peer or an archive with the entries"
        ),
        Notice::HistoryMissing(fault) => tracing::warn!(
            %fault,
            "old events are missing, and this node has neither a peer nor an archive"
        ),
        Notice::HistoryRepaired { file } => {
            tracing::warn!(%file, "a history file is repaired; check this machine's disk")
        }
        Notice::HistoryComplete => {
            tracing::info!("this node has all events: the missing ones were fetched from peers")
        }
        Notice::InvalidPeerMessage { from, what } => {
            tracing::warn!(%from, what, "ignored an invalid message from a peer")
        }
        Notice::LogScrubFailed(fault) if fault.kind == FaultKind::Corruption => {
            tracing::error!(
                %fault,
                "the log is corrupt: another node takes over as leader; this node may be unable to restart; \
                 add a new node, then remove this one"
            )
        }
        Notice::LogScrubFailed(fault) => {
            tracing::warn!(%fault, "cannot scrub the log; retrying in some minutes")
        }
        Notice::Scrubbed { rows } => tracing::debug!(rows, "scrubbed the checkpoint"),
    }
}

/// Formats nodes as admin commands name them.
fn format_nodes(nodes: &[u64]) -> String {
    nodes.iter().map(|node| format!("{node:x}")).collect::<Vec<_>>().join(" ")
}
