//! Runs the turns and the ticks of a replica, and derives the status of its partition.

use std::sync::Arc;

use onebox_gateway::Health;
use onebox_replica::capabilities::api_keys::{self, ApiKey};
use onebox_replica::capabilities::erasure::spare_keyring::KeyringSummary;
use onebox_replica::capabilities::growth::Growth;
use onebox_replica::capabilities::timelines;
use onebox_replica::turn::take_turn;
use onebox_replica::{EndedTimelines, Input, Membership, PeerId, Readiness, Replica, Status};
use onebox_service::pushed::outdated_module;
use onebox_store::{Disk, Term};

use super::PartitionReport;
use super::effect_host::EffectHost;
use crate::directory::budget::Debt;
use crate::directory::corrupt_checkpoint;
use crate::machine::clocks::Clocks;
use crate::machine::thread_times::ThreadTimes;
use crate::partition::handle::PartitionStatus;
use crate::partition::keyring_defect::{KeyringDefect, missing_keyring, warn_of_public_keys};
use crate::partition::running_fill::RunningFill;

/// Ticks between two checks of the free disk space and the delays.
const DISK_FREE_TICKS: u64 = 4;
/// Ticks between two log messages about the progress of a node that is not ready.
const PROGRESS_TICKS: u64 = 40;

/// A replica with the host that performs its effects.
pub(crate) struct ReplicaHost {
    pub(super) replica: Replica,
    /// The inputs of the next turn.
    pub(super) batch: Vec<Input>,
    pub(super) effects: EffectHost,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) debt: Debt,
    pub(super) clocks: Clocks,
    pub(super) threads: Arc<ThreadTimes>,
    pub(super) ticks: u64,
    pub(super) tick_micros: u64,
    /// See [`Replica::ticks_per_batch`], as of the last turn.
    pub(crate) ticks_per_batch: u64,
    /// The disk has been nearly full since this replica was opened.
    pub(super) has_lacked_space: bool,
    /// The leader that accepts requests, and its term, as of the last turn.
    pub(super) serving: Option<(PeerId, Term)>,
    pub(super) span: tracing::Span,
    /// The API keys, and the number of their last change.
    pub(super) api_keys: (u64, Arc<[ApiKey]>),
}

impl ReplicaHost {
    /// Returns true after the replica has drained or stopped.
    pub(crate) fn has_stopped(&self) -> bool {
        self.effects.has_stopped
    }

    /// The inputs of the next turn.
    pub(crate) fn batch(&mut self) -> &mut Vec<Input> {
        &mut self.batch
    }

    /// Runs one turn. Returns true if another turn must follow even without inputs.
    pub(crate) fn take_turn(&mut self) -> bool {
        let _span = self.span.clone().entered();
        let clock = self.clocks.read();
        self.threads.set_current();
        let needs_turn =
            take_turn(&mut self.replica, clock, self.batch.drain(..), &mut self.effects);
        self.effects.handle.set_log_time_estimate(self.replica.log_time(clock), clock.uptime);
        self.effects.handle.queue_replies(&mut self.effects.replies);
        if !self.effects.handle.is_stopping() {
            self.effects.handle.watched.follow(&mut self.replica, clock.uptime);
        }
        self.ticks_per_batch = self.replica.ticks_per_batch(clock, self.tick_micros);
        if self.ticks_per_batch > 1 && self.effects.handle.events.awaits_tick() {
            self.ticks_per_batch = 1;
        }
        let serving = self.replica.status().serving_leader;
        if serving != self.serving {
            self.serving = serving;
            if serving.is_some() {
                // Requests wait for this leader, so the status is updated now and not at the next
                // tick.
                self.update_status(true);
            }
        }
        needs_turn
    }

    /// Reports that a turn has panicked.
    pub(crate) fn report_panic(&self) {
        (self.effects.events)(PartitionReport::Panicked { thread: "turn" });
    }

    /// Replies to the requests that were in the inbox when the replica stopped, and gives up its
    /// state.
    pub(crate) fn close(self) {
        self.effects.handle.set_not_ready("the replica is closed, as for a snapshot".to_owned());
        self.effects.handle.withdraw_view();
        self.effects.handle.reject_inbox();
    }

    /// Updates the partition's status. Returns the inputs that are due after so many ticks.
    pub(crate) fn tick(&mut self, count: u64) -> Vec<Input> {
        let _span = self.span.clone().entered();
        self.ticks += count;
        let mut inputs = Vec::from_iter((0..count).map(|_| Input::Tick));
        if self.ticks % DISK_FREE_TICKS < count {
            let owed = self.debt.update(self.replica.owed_disk_bytes());
            match self.disk.free_bytes() {
                Ok(_) if self.effects.handle.disk_faults.is_full() => {
                    inputs.push(Input::DiskFree { bytes: 0 })
                }
                Ok(bytes) => inputs.push(Input::DiskFree { bytes: bytes.saturating_sub(owed) }),
                Err(fault) => tracing::warn!(%fault, "cannot determine the free disk space"),
            }
            inputs.push(Input::Delays(self.effects.handle.delays()));
        }
        self.update_status(false);
        inputs
    }

    fn update_status(&mut self, leader_began_serving: bool) {
        let replica = self.replica.status();
        if replica.disk_low && !std::mem::replace(&mut self.has_lacked_space, true) {
            corrupt_checkpoint::discard(Arc::clone(&self.disk));
        }
        let members = self.replica.membership().clone();
        let health = self.health(&replica, &members);
        let is_reported = replica.sync_stall.is_some();
        if !health.ready && !is_reported && self.ticks.is_multiple_of(PROGRESS_TICKS) {
            let (applied, last) = (replica.applied.0, replica.last.0);
            match replica.leader {
                Some(_) => tracing::info!(applied, last, "not ready: {}", health.reason),
                None => {
                    tracing::warn!(applied, last, awaits = "leader", "not ready: {}", health.reason)
                }
            }
        }
        let digest = self.replica.applied_digest() as u64;
        // A row that cannot be read stops the replica when a request or the scrub reads it.
        let view = self.replica.view();
        let is_fenced = self.replica.readiness(&replica) == Readiness::Fenced;
        if (health.ready || is_fenced) && self.effects.handle.published_view().is_none() {
            // A follower that starts in an idle partition has no new entry to publish.
            self.effects.handle.publish(view.clone());
        }
        self.effects.handle.events.find_tenants(view);
        let is_paused =
            self.replica.has_started_paused() || timelines::is_paused(view).unwrap_or(false);
        if self.effects.handle.partition == 0 {
            self.effects.handle.learn_growth(Growth::read(view).unwrap_or_default());
        }
        let ended_timelines = EndedTimelines::read(view).unwrap_or_default();
        let version = api_keys::version(view).unwrap_or(self.api_keys.0);
        if version != self.api_keys.0
            && let Ok(keys) = api_keys::read(view)
        {
            self.api_keys = (version, keys.into());
        }
        warn_of_public_keys(&**self.effects.handle.service(), view);
        let (api_keys_version, api_keys) = self.api_keys.clone();
        let archive =
            timelines::BegunArchive { timeline: self.effects.handle.client_ids.timeline.0 };
        let status = PartitionStatus {
            is_fenced,
            is_copy: timelines::is_copy(view).unwrap_or(false),
            records_archive: archive.is_recorded(view).unwrap_or(false),
            spare_keyring: KeyringSummary::of_spare(view).unwrap_or_default(),
            keyring_defect: KeyringDefect::find(&replica, view),
            fill: RunningFill::find(view),
            unwanted_leaders: self.replica.unwanted_leaders(),
            replica,
            members,
            digest,
            is_paused,
            has_started_paused: self.replica.has_started_paused(),
            ended_timelines,
            api_keys,
            api_keys_version,
        };
        self.effects.handle.update_status(status, health, leader_began_serving);
    }

    fn health(&self, status: &Status, members: &Membership) -> Health {
        let (readiness, Status { applied, last, .. }) = (self.replica.readiness(status), status);
        if readiness != Readiness::Removed
            && let Some(reason) = missing_keyring(self.replica.view())
        {
            return Health { ready: false, reason };
        }
        let reason = match readiness {
            Readiness::Leading if status.disk_low => {
                "ready for reads; writes are refused because the disk is nearly full".to_owned()
            }
            Readiness::Leading if status.lacks_room => {
                "ready for reads; writes are refused because the disks of most nodes are nearly full".to_owned()
            }
            Readiness::Leading if outdated_module(&**self.effects.handle.service()).is_some() => {
                "ready for reads; methods are refused because this release cannot run the pushed code".to_owned()
            }
            Readiness::Leading if members.voters.len() < 2 => "ready".to_owned(),
            Readiness::Leading => "ready: this node is the leader".to_owned(),
            Readiness::Following(leader) => format!("ready: node {leader} is the leader"),
            Readiness::DiskHangs(micros) => {
                format!("the disk hangs: a sync of the log began {} s ago", micros / 1_000_000)
            }
            Readiness::Fenced => timelines::FENCED.to_owned(),
            Readiness::Removed => {
                "removed from its cluster: stop this node, or add it with cluster add".to_owned()
            }
            Readiness::Rejoining => "rejoining after an unclean stop, which needs a majority \
                                     without this node (see docs/operate/durability.md)"
                .to_owned(),
            Readiness::LoadingTokens => "loading the indexes on personal fields".to_owned(),
            Readiness::NoLeader | Readiness::Behind => match status.snapshot_progress {
                Some((_, 0)) => "waiting for a snapshot".to_owned(),
                Some((rows, of)) => format!("fetching a snapshot: {rows} of {of} rows"),
                None if status.is_joining => "waiting to be added to the cluster".to_owned(),
                None if readiness == Readiness::NoLeader && members.voters.len() > 1 => {
                    format!("no leader{}", self.effects.handle.unreachable_voters(&members.voters))
                }
                None if readiness == Readiness::Behind && status.disk_low => {
                    "behind the leader, because the disk is nearly full".to_owned()
                }
                None if readiness == Readiness::Behind && applied == last => {
                    format!("behind the leader: fetching the entries after {last}")
                }
                None => format!("applying the log: {applied} of {last} entries"),
            },
        };
        Health { ready: readiness.is_ready(), reason }
    }
}
