//! The phases of a run. First, faults are injected. Then the cluster must recover while clients
//! continue. Then all replicas must catch up. Finally, the whole run is checked.

use onebox_replica::Bootstrap;
use onebox_replica::capabilities::timelines;
use onebox_replica::limits::{MEMBERS_MAX, REQUEST_RESTART_AFTER};
use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::{Format, added_index, version};
use onebox_store::LogIndex;

use crate::invariants::partition::Partition;
use crate::invariants::requests::responses_are_linearizable;
use crate::invariants::tenants::NewWorkload;
use crate::plan::faults::Fault;
use crate::report::verdict::{Verdict, Violation, seconds};
use crate::simulation::operator::second_service::followed_events;
use crate::simulation::{Phase, Simulation};
use crate::world::gateway::Gateway;
use crate::world::machine::Machine;

/// The cluster must recover within this many election timeouts. Afterwards, all replicas must catch
/// up within the same number.
const RECOVERY_ELECTIONS: u64 = 10;
/// Ticks that a replica may need for several attempts to write its keyring.
const KEYRING_RETRIES_TICKS: u64 = 1_000;
/// Microseconds that the operator may need to finish a migration.
const MIGRATION_MICROS: u64 = 30_000_000;
/// Microseconds between two checks whether a phase is complete. They do not coincide with ticks.
const CHECK_INTERVAL: u64 = 23_000;
/// Microseconds that a reader of events may need to leave each node that is not ready.
const NODE_CHANGE_MICROS: u64 = 5_000_000;
/// Microseconds that each tenant of a crowd may delay the deliveries and a migration.
const CROWD_MICROS: u64 = 100_000;
/// The invariant that fails if the cluster does not recover, or replicas do not catch up.
const RECOVERS: &str = "the cluster recovers";
/// The invariant that fails if a broken minority stops the cluster.
const SERVES: &str = "a majority serves requests";

impl Simulation {
    pub(crate) fn update_phase(&mut self, new_workload: &mut NewWorkload<'_>) {
        if self.now < self.next_check_at {
            return;
        }
        self.next_check_at = self.now + CHECK_INTERVAL;
        self.recover_if_majority_is_lost(new_workload);
        match self.phase {
            Phase::Faults if self.now >= self.options.micros => {
                self.judge_latency();
                self.end_all_faults();
                let since = self.now;
                self.phase = match self.break_minority() {
                    true => Phase::Degraded { since },
                    false => Phase::Recovering { since },
                };
                self.wake_gateways(self.now);
            }
            Phase::Degraded { since } => {
                let limit = self.recovery_limit();
                if self.partitions.iter().all(|partition| partition.has_recovered) {
                    let limit = limit + self.machines.len() as u64 * NODE_CHANGE_MICROS;
                    match self.check_second_service_follows() {
                        Ok(()) => {
                            self.repair_minority();
                            self.phase = Phase::Recovering { since: self.now };
                        }
                        Err((invariant, what)) if self.now > since + limit => {
                            self.stuck(invariant, format!("{what}: {}", self.describe_state()))
                        }
                        Err(_) => {}
                    }
                } else if self.now > since + limit {
                    let message = format!(
                        "no write was acknowledged within {} although a majority of the machines \
                         works: {}",
                        seconds(limit),
                        self.describe_state()
                    );
                    self.stuck(SERVES, message);
                }
            }
            Phase::Recovering { since } => {
                let limit = self.recovery_limit();
                let recovered = self.partitions.iter().all(|partition| partition.has_recovered)
                    && self.have_lagging_caught_up()
                    && self.is_placement_settled()
                    && (self.machines.len() <= MEMBERS_MAX || self.is_placement_balanced())
                    && self.additions.open == self.partitions.len();
                if recovered && self.placement.is_some() && self.machines.len() > MEMBERS_MAX {
                    self.end_unfinished("too many machines to give each one all partitions");
                } else if recovered && self.now > since + self.plan.election_timeout() {
                    self.phase = Phase::CatchingUp { since: self.now };
                    for partition in &mut self.partitions {
                        partition.goal = partition.checker.entries.last();
                    }
                    self.begin_archive_catch_up();
                    self.placement = None;
                } else if self.now > since + limit && !self.is_placement_settling() {
                    let message = format!(
                        "no write was acknowledged within {} after the last fault, or a repaired \
                         machine did not catch up: {}",
                        seconds(limit),
                        self.describe_state()
                    );
                    self.stuck(RECOVERS, message);
                }
            }
            Phase::CatchingUp { since } => {
                let limit = self.recovery_limit() + self.plan.request_timeout + self.fetch_limit();
                if self.has_caught_up()
                    && self.check_background_work().is_ok()
                    && self.is_history_intact()
                {
                    if self.damage_history() {
                        self.phase = Phase::CatchingUp { since: self.now };
                        return;
                    }

                    self.phase = Phase::Done;
                    self.check_whole_run();
                } else if self.now > since + limit {
                    let waiting = self.check_provider().and_then(|()| self.check_workflows());
                    let is_delayed = self.has_delayed_note() || self.has_pulled_values();
                    if (waiting.is_err() || is_delayed) && self.wait_for_log_time() {
                        self.phase = Phase::CatchingUp { since: self.now };
                        return;
                    }
                    if let Err((invariant, message)) =
                        self.check_timers().and_then(|()| self.check_deliveries())
                    {
                        return self.violated(invariant, message);
                    }
                    if self.has_caught_up()
                        && let Err((invariant, message)) = self.check_background_work()
                    {
                        return self.stuck(invariant, message);
                    }
                    let message = format!(
                        "some replicas have not caught up {} after the last request: {}",
                        seconds(limit),
                        self.describe_state()
                    );
                    self.stuck(RECOVERS, message);
                }
            }
            Phase::Faults | Phase::Done => {}
        }
    }

    /// Returns the time limit for recovery in microseconds. It is long if a node has to be
    /// replaced, which takes several membership changes.
    pub(crate) fn recovery_limit(&self) -> u64 {
        let is_replacing = self.machines.iter().any(|machine| machine.bootstrap == Bootstrap::Join)
            || self.options.replicas.is_some();
        // Unlike a real node, a simulated one restarts all its replicas to install a snapshot.
        // Snapshots that other partitions were fetching there begin again.
        let replacing = 20_000_000 * self.partitions.len() as u64;
        // A pending request can still stop a node that no report about it has reached.
        let has_slow_requests = self.fault_counts.contains_key(&Fault::SlowRequest);
        RECOVERY_ELECTIONS * self.plan.election_timeout()
            + self.connections.repair_time()
            + self.network.drain_time
            + if has_slow_requests { REQUEST_RESTART_AFTER } else { 0 }
            + if is_replacing { replacing } else { 3_000_000 }
    }

    /// Returns the time in which every machine must have fetched all old entries, in microseconds.
    /// In the worst case each entry takes several ticks.
    pub(crate) fn fetch_limit(&self) -> u64 {
        let entries = self.partitions.iter().map(|partition| partition.checker.entries.last().0);
        4 * self.plan.tick * entries.sum::<u64>()
            + self.plan.crowd as u64 * CROWD_MICROS
            + if self.migrates || self.deploying.is_some() { MIGRATION_MICROS } else { 0 }
            + if self.plan.is_encrypted { KEYRING_RETRIES_TICKS * self.plan.tick } else { 0 }
    }

    fn check_background_work(&mut self) -> Result<(), Violation> {
        self.check_erasures_completed()?;
        self.check_moves_ended()?;
        self.check_persons_erased()?;
        self.check_mirrors()?;
        self.check_second_site()?;
        if let Some(second) = &self.second_service {
            second.check_reached(followed_events(&self.tenants))?;
            second.check(&self.tenants)?;
        }
        self.check_archive_caught_up()
    }

    /// Checks that the second service has the events up to the first call, without the minority.
    fn check_second_service_follows(&mut self) -> Result<(), Violation> {
        let Some(second) = &mut self.second_service else { return Ok(()) };
        let goal = *second.goal.get_or_insert_with(|| followed_events(&self.tenants));
        second.check_reached(goal)
    }

    fn has_caught_up(&self) -> bool {
        self.gateways.iter().all(|gateway| gateway.pending() == 0)
            && self.check_timers().is_ok()
            && (0..self.partitions.len()).all(|partition| self.is_fully_replicated(partition))
            && self.check_deliveries().is_ok()
    }

    /// Returns true if every machine is a voter of the partition, has applied all its entries, and
    /// has all of them from the first one on.
    fn is_fully_replicated(&self, partition: usize) -> bool {
        let Partition { checker, members: (_, members), .. } = &self.partitions[partition];
        let last = checker.entries.last();
        let newest = *self.service.versions().end();
        let is_current = |machine: &Machine| {
            machine.running(partition).is_some_and(|running| {
                let upgraded =
                    !self.plan.upgrades || version::active(running.replica.view()) == Ok(newest);
                let fill = added_index::next_fill(self.service.schema(), running.replica.view());
                let migration = PartitionProgress::read(running.replica.view());
                let status = running.replica.status();
                (status.applied, status.last) == (last, last)
                    && running.has_all_events()
                    && upgraded
                    && matches!(self.previous_build_for(running.replica.view()), Ok(None))
                    && status.format == Format::NEWEST
                    && timelines::is_paused(running.replica.view()) == Ok(false)
                    && !status.is_rejoining
                    && matches!(fill, Ok(None))
                    && migration.is_ok_and(|it| it.stage() == Stage::Idle && it.dropped.is_empty())
            })
        };
        let all_vote = self.machines.iter().all(|machine| members.voters.contains(&machine.id().0))
            && !members.is_joint();
        let digests = |machine: &Machine| Some(machine.running(partition)?.replica.digests());
        all_vote
            && members.peers().len() == self.machines.len()
            && self.machines.iter().all(is_current)
            && self.machines.windows(2).all(|pair| digests(&pair[0]) == digests(&pair[1]))
    }

    fn describe_state(&self) -> String {
        let each = (0..self.partitions.len()).map(|partition| self.describe_partition(partition));
        let pending: Vec<usize> = self.gateways.iter().map(Gateway::pending).collect();
        format!("{}; pending requests {pending:?}", each.collect::<Vec<_>>().join("; "))
    }

    fn describe_partition(&self, partition: usize) -> String {
        let describe = |machine: &Machine| match machine.running(partition) {
            Some(running) => {
                let status = running.replica.status();
                format!(
                    "{} in {:?}, applied {} of {}{}, {} old entries missing, {} queued, {} bytes \
                     dirty{}",
                    machine.id(),
                    status.term,
                    status.applied,
                    status.last,
                    if status.is_leader {
                        ", leader"
                    } else if status.is_rejoining {
                        ", rejoining"
                    } else {
                        ""
                    },
                    status.events_missing,
                    status.queued,
                    status.dirty_bytes,
                    if status.disk_low { ", disk nearly full" } else { "" }
                )
            }
            None if machine.process.is_some() => format!("{} has no replica", machine.id()),
            None => format!("{} is down", machine.id()),
        };
        let machines: Vec<String> = self.machines.iter().map(describe).collect();
        let Partition { members, checker, has_recovered, .. } = &self.partitions[partition];
        format!(
            "partition {partition} {}: {}; members {members:?}; last entry {}",
            if *has_recovered { "serves" } else { "does not serve" },
            machines.join("; "),
            checker.entries.last()
        )
    }

    /// Ends a run whose cluster needs an operator, and checks what must hold nevertheless.
    pub(crate) fn end_unfinished(&mut self, reason: &'static str) {
        (self.phase, self.unfinished) = (Phase::Done, Some(reason));
        self.tally.skip("the completion of timers, deliveries and moves", reason);
        // The last step of a migration may be missing.
        let migrations = self.partitions.iter_mut().flat_map(|it| &mut it.checker.migrating);
        migrations.for_each(|entries| entries.end = LogIndex(u64::MAX));
        self.check_whole_run();
    }

    fn check_whole_run(&mut self) {
        let running = self.machines.iter().filter_map(|machine| machine.process.as_ref());
        let views = running.flat_map(|it| {
            it.replicas.iter().map(|(number, it)| (*number, it.replica.view().clone()))
        });
        // Replicas that have caught up have equal digests.
        let views = Vec::from_iter(views.take(if self.unfinished.is_some() {
            usize::MAX
        } else {
            self.partitions.len()
        }));
        let checked = self.check_repeated_calls().and_then(|()| {
            views.iter().try_for_each(|(partition, view)| self.check_state(*partition, view, true))
        });
        match checked.and_then(|()| responses_are_linearizable::check(&self.tenants)) {
            Ok(undecided) => {
                self.undecided = undecided;
                self.verdict.get_or_insert(Verdict::Passed);
            }
            Err((invariant, message)) => self.violated(invariant, message),
        }
    }
}
