//! The simulation of a cluster. It processes one event after another until the run has a verdict.
//!
//! Machines run the production code. The heap of events alone decides what happens next, and the
//! seed decides its contents.
//!
//! This file has the state of a run, [`Simulation`]. The files of the folder add methods to it, and
//! these methods call each other in every direction, because each event can cause any other. The
//! subfolders group the methods by subject, and import types only from the subfolders before them:
//!
//! 1. `cluster`: the processes, turns and messages of machines, and the requests of clients.
//! 2. `injection`: begins and ends faults.
//! 3. `copies`: backups, mirrors, second sites, and the recovery from them.
//! 4. `operator`: the operator's commands, one file for each capability.
//!
//! The state and the `event` name the types of all subfolders. These two files therefore belong to
//! every layer of the folder.
//!
//! `run` has the loop over the events, `phases` decides when a run ends, and `summary` builds the
//! report.

pub(crate) mod cluster;
pub(crate) mod copies;
pub(crate) mod event;
pub(crate) mod injection;
pub(crate) mod operator;
pub(crate) mod phases;
pub(crate) mod run;
pub(crate) mod summary;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use onebox_replica::TimelineId;
use onebox_replica::capabilities::migrations::ListedTenant;
use onebox_service::Service;
use onebox_store::LogIndex;
use onebox_store::memory::MemoryDisk;

use crate::invariants::partition::Partition;
use crate::invariants::tenants::Tenants;
use crate::plan::faults::Counts;
use crate::plan::{Options, Plan};
use crate::random::Random;
use crate::report::MigrationCounts;
use crate::report::tally::Tally;
use crate::report::trace::{Location, Trace, TraceEventKind};
use crate::report::verdict::{FailedInvariant, Verdict, Violation};
use crate::simulation::cluster::connections::Connections;
use crate::simulation::cluster::operations::Ineffective;
use crate::simulation::cluster::surge::Surge;
use crate::simulation::copies::backups::Backup;
use crate::simulation::copies::mirror::Mirrors;
use crate::simulation::copies::second_site::SecondSite;
use crate::simulation::event::{Event, Scheduled};
use crate::simulation::operator::erasures::Erasures;
use crate::simulation::operator::growth::Additions;
use crate::simulation::operator::placement::Placement;
use crate::simulation::operator::releases::ReleaseUpgrade;
use crate::simulation::operator::second_service::SecondService;
use crate::world::cluster_archive::ClusterArchive;
use crate::world::gateway::Gateway;
use crate::world::machine::{Machine, ReplicaId};
use crate::world::network::Network;
use crate::world::own_refusals::OwnRefusals;
use crate::world::turn_effects::TurnEffects;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Faults are injected.
    Faults,
    /// A minority of the machines stays broken. The others must serve requests.
    Degraded {
        since: u64,
    },
    /// There are no more faults. Clients continue until the cluster has recovered.
    Recovering {
        since: u64,
    },
    /// There are no new requests. All replicas catch up.
    CatchingUp {
        since: u64,
    },
    Done,
}

pub(crate) struct Simulation {
    /// Virtual microseconds since the beginning of the run.
    pub(crate) now: u64,
    pub(crate) plan: Plan,
    pub(crate) machines: Vec<Machine>,
    pub(crate) network: Network,
    pub(crate) archive: Option<ClusterArchive>,
    pub(crate) erasures: Erasures,
    /// `None` while every machine holds every partition.
    pub(crate) placement: Option<Placement>,
    pub(crate) additions: Additions,
    pub(crate) connections: Connections,
    pub(crate) fault_counts: Counts,
    pub(crate) partitions: Vec<Partition>,
    pub(crate) tenants: Tenants,
    pub(crate) timeline: TimelineId,
    /// The time of the last disaster, or 0.
    pub(crate) restored_at: u64,
    /// The number of terms with a leader before that time.
    pub(crate) earlier_leaders: usize,
    pub(crate) backup: Option<Backup>,
    /// The partitions of the last complete backup.
    pub(crate) last_backup: Option<MemoryDisk>,
    pub(crate) mirrors: Option<Mirrors>,
    pub(crate) second_site: Option<SecondSite>,
    pub(crate) second_service: Option<SecondService>,
    pub(crate) tally: Tally,
    /// The time before which the run does not check again whether it is complete.
    pub(crate) next_check_at: u64,
    pub(crate) trace: Trace,
    pub(crate) options: Options,
    pub(crate) service: Arc<dyn Service>,
    pub(crate) previous_service: Option<Arc<dyn Service>>,
    pub(crate) own_refusals: OwnRefusals,
    /// True once the operator has requested the newest version of apply while all machines run the
    /// next build. Afterwards no machine returns to the previous build.
    pub(crate) activating: bool,
    pub(crate) release_upgrade: ReleaseUpgrade,
    /// True if the newest version of apply replaces tables.
    pub(crate) migrates: bool,
    /// Present if the previous build has another layout.
    pub(crate) deploying: Option<operator::deployments::Deploying>,
    pub(crate) migration_counts: MigrationCounts,
    /// The tenants of each partition, as the operator of a migration has last listed them.
    pub(crate) listed: Vec<Vec<ListedTenant>>,
    pub(crate) gateways: Vec<Gateway>,
    pub(crate) surge: Surge,
    pub(crate) lasting: injection::conditions::Lasting,
    events: BinaryHeap<Reverse<Scheduled>>,
    events_scheduled: u64,
    pub(crate) events_processed: u64,
    pub(crate) last_token: u64,
    pub(crate) phase: Phase,
    /// True once a replica has reported a divergence that an injected memory failure (`buggify`)
    /// caused.
    has_diverged: bool,
    /// Reused by all turns, to save allocations. `None` during a turn.
    effects: Option<Box<TurnEffects>>,
    pub(crate) acknowledged: u64,
    /// The time of the last acknowledged write.
    pub(crate) acknowledged_at: u64,
    pub(crate) write_pause_max: u64,
    pub(crate) repeated: u64,
    pub(crate) statuses_known: u64,
    pub(crate) verdict: Option<Verdict>,
    pub(crate) undecided: u64,
    pub(crate) needs_recovery: bool,
    /// The reason why the run has ended without a majority, if it has.
    pub(crate) unfinished: Option<&'static str>,
    /// The time until which new leaders fail.
    pub(crate) leaders_fail_until: u64,
    pub(crate) ineffective: Ineffective,
    /// The machines that stay broken after the other faults.
    pub(crate) broken: Vec<usize>,
    /// The time at which a machine last started with a clock that is months or years wrong.
    pub(crate) wrong_year_at: u64,
    /// The history file that was damaged at the end of the run.
    pub(crate) damaged_history: Option<injection::history::DamagedHistory>,
    /// The replicas of repaired machines, and the entries that they must apply.
    pub(crate) lagging: Vec<(ReplicaId, LogIndex)>,
    pub(crate) random: Random,
}

impl Simulation {
    /// Schedules an event.
    pub(crate) fn at(&mut self, when: u64, event: Event) {
        self.events_scheduled += 1;
        self.events.push(Reverse(Scheduled(when.max(self.now), self.events_scheduled, event)));
    }

    /// Cancels the events that `is_kept` rejects.
    pub(crate) fn retain_events(&mut self, is_kept: impl Fn(&Event) -> bool) {
        self.events.retain(|Reverse(Scheduled(_, _, event))| is_kept(event));
    }

    /// Returns true if the process that an event is meant for is still running.
    pub(crate) fn is_running(&self, machine: usize, incarnation: u64) -> bool {
        let machine = &self.machines[machine];
        machine.incarnation == incarnation && machine.process.is_some()
    }

    pub(crate) fn location(&self, ReplicaId { machine, partition }: ReplicaId) -> Location {
        if self.plan.partitions_max == 1 {
            Location::Machine(machine)
        } else {
            Location::Replica(machine, partition)
        }
    }

    pub(crate) fn replicas_of(&self, machine: usize) -> impl Iterator<Item = ReplicaId> + use<> {
        (0..self.partitions.len()).map(move |partition| ReplicaId { machine, partition })
    }

    /// Returns the end of the pause, if the process of a machine is paused.
    pub(crate) fn paused_until(&self, machine: usize) -> Option<u64> {
        Some(self.machines[machine].paused_until).filter(|until| *until > self.now)
    }

    /// Adds a note to the trace.
    pub(crate) fn note(&mut self, location: Location, text: String) {
        self.trace.add(self.now, location, TraceEventKind::Note(text));
    }

    /// Ends the run if a check has failed.
    pub(crate) fn require(&mut self, checked: Result<(), Violation>) {
        if let Err((invariant, message)) = checked {
            self.violated(invariant, message);
        }
    }

    /// Ends the run because an invariant was violated.
    pub(crate) fn violated(&mut self, invariant: &'static str, message: String) {
        self.end(invariant, message, Verdict::Violated);
    }

    /// Ends the run because the cluster makes no progress.
    pub(crate) fn stuck(&mut self, invariant: &'static str, message: String) {
        self.end(invariant, message, Verdict::Stuck);
    }

    fn end(
        &mut self,
        invariant: &'static str,
        message: String,
        verdict: fn(FailedInvariant) -> Verdict,
    ) {
        let message = self.mention_erasures(invariant, message);
        let text = format!("{invariant}: {message}");
        self.trace.add(self.now, Location::Cluster, TraceEventKind::InvariantViolated(text));
        if self.verdict.is_none() {
            self.verdict = Some(verdict(FailedInvariant { invariant, message, at: self.now }));
        }
    }

    /// Returns the leader of a partition. If several replicas consider themselves the leader,
    /// returns the one with the highest term.
    pub(crate) fn leader(&self, partition: usize) -> Option<ReplicaId> {
        let term = |machine: &Machine| {
            let status = machine.running(partition)?.replica.status();
            status.is_leader.then_some(status.term)
        };
        let leaders = (0..self.machines.len())
            .filter_map(|number| Some((term(&self.machines[number])?, number)));
        leaders.max().map(|(_, machine)| ReplicaId { machine, partition })
    }
}
