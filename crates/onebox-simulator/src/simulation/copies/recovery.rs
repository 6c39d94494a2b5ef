//! Rehearses the permanent loss of a majority in the middle of a run: recovers every partition from
//! copies of the surviving disks, as `cluster recover` does, and checks the recovered partition.
//! The run itself continues undisturbed.
//!
//! The invariant is weaker than for a cluster with a majority: only entries that no survivor has
//! may be lost.

mod in_place;

use std::sync::Arc;

use onebox_copies::restore::RestoredPartition;
use onebox_copies::survivor::{Survivor, most_complete};
use onebox_replica::archive::LogEnd;
use onebox_replica::capabilities::timelines::{self, ResetTime};
use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_replica::{
    Bootstrap, EndedTimeline, EndedTimelines, Input, PartitionCommand, TimelineId,
};
use onebox_service::attempt::{Attempt, Command, Reply, RequestId, Sequence, SessionId};
use onebox_service::{Service, Time, buggify};
use onebox_store::memory::{CrashKind, MemoryDisk};
use onebox_store::{Disk, LogIndex, NodeId};

use crate::invariants::checker::Checker;
use crate::plan::Plan;
use crate::plan::capabilities::Capability;
use crate::random::Random;
use crate::report::panics::catch;
use crate::report::tally::WRONG_HASHES;
use crate::report::verdict::Violation;
use crate::simulation::Simulation;
use crate::simulation::operator::deployments::TWO_LAYOUTS;
use crate::world::keyring::Keyring;
use crate::world::lone_replica::LoneReplica;
use crate::world::machine::Machine;

const LOSS: &str = "a recovery loses only entries that no survivor has";
const ONCE: &str = "requests take effect once, also after a recovery";
const TIMELINE: &str = "positions of lost entries are invalid after a recovery";
const RESET: &str = "a reset of log time revives no request";

/// Microseconds by which a rehearsal sets log time back: three years.
const TIME_RESET: i64 = 3 * 365 * 24 * 3_600_000_000;
/// One in so many checks of the operator is a rehearsal.
const REHEARSALS_ONE_IN: u64 = 48;
/// One in so many recovered partitions continues the archive. The check replays all entries.
const ARCHIVED_ONE_IN: u64 = 3;
/// Requests that a rehearsal sends again.
const REPEATED_MAX: usize = 8;
/// The node of the recovered cluster.
pub(crate) const NODE: NodeId = NodeId(0x7ec0_7e7e_d000_0000);
/// The timeline that a rehearsal begins.
pub(crate) const NEW_TIMELINE: TimelineId = TimelineId(1_000);

impl Simulation {
    pub(crate) fn rehearse_recovery(&mut self) {
        let mut random = Random::stream(self.options.seed, "recovery", self.now);
        if random.one_in(REHEARSALS_ONE_IN) {
            self.rehearse_recovery_now(&mut random);
        }
    }

    pub(crate) fn rehearse_recovery_now(&mut self, random: &mut Random) {
        if buggify::happened(LEADER_MEMORY_FAILS) {
            return self.tally.skip("rehearsals of a recovery", WRONG_HASHES);
        } else if self.deploying.is_some() {
            return self.tally.skip("rehearsals of a recovery", TWO_LAYOUTS);
        }
        match buggify::without(|| catch(|| self.check_recovery(random))) {
            Ok(Ok(())) => {}
            Ok(Err((invariant, message))) => self.violated(invariant, message),
            Err(message) => self.violated("nothing panics", message),
        }
    }

    fn check_recovery(&self, random: &mut Random) -> Result<(), Violation> {
        // At least one machine is lost. The real command refuses to recover from a majority. Here
        // it is allowed, because the invariant holds for any number of survivors.
        let mut survivors: Vec<&Machine> = self.machines.iter().collect();
        let damaged = self.machines.iter().filter(|it| it.corrupted || it.checkpoint_corrupted);
        let damaged: Vec<NodeId> = damaged.map(|it| it.node).collect();
        let count = 1 + random.index((self.machines.len() - 1).max(1));
        while survivors.len() > count {
            survivors.remove(random.index(survivors.len()));
        }
        for (number, partition) in self.partitions.iter().enumerate() {
            let images = survivors.iter().map(|machine| {
                let kind =
                    random.choose(&[CrashKind::DropAll, CrashKind::KeepAll, CrashKind::Random]);
                let disk = machine.disk.crash_image(random.next_u64(), kind);
                (disk, machine.node)
            });
            let images: Vec<(MemoryDisk, NodeId)> = images.collect();
            let lost = Lost {
                plan: &self.plan,
                timeline: self.timeline,
                skipped: self.machines[0].skipped,
                keyring: &self.erasures.keyring,
                partition: number,
                checker: &partition.checker,
                damaged: &damaged,
                rebuilds: random.one_in(2),
            };
            if self.plan.has(Capability::Disaster) {
                self.rehearse_in_place(&lost, &images)?;
            }
            if let Some(mut recovered) = lost.recover(&images, &self.service, self.now)? {
                if self.archive.is_some() && random.one_in(ARCHIVED_ONE_IN) {
                    self.check_new_timeline(&mut recovered)?;
                }
                recovered.machine.kill();
            }
        }
        Ok(())
    }
}

/// A partition that has lost its majority.
struct Lost<'s> {
    plan: &'s Plan,
    timeline: TimelineId,
    /// Microseconds that the clocks have skipped.
    skipped: u64,
    keyring: &'s Keyring,
    partition: usize,
    checker: &'s Checker,
    /// The nodes on whose disks a fault has damaged a file.
    damaged: &'s [NodeId],
    /// Discard the recovered checkpoint, so that the recovered log must rebuild the state.
    rebuilds: bool,
}

impl Lost<'_> {
    fn recover(
        &self,
        images: &[(MemoryDisk, NodeId)],
        service: &Arc<dyn Service>,
        now: u64,
    ) -> Result<Option<LoneReplica>, Violation> {
        let fault = |fault: onebox_service::Fault| (LOSS, fault.to_string());
        // A replica without a state, which waits for its first snapshot, cannot be recovered from.
        let (keyring, mut survivors) = (self.keyring.newest(), Vec::new());
        for (disk, node) in images {
            let mut machine = Machine::new(0, 0, *node, Bootstrap::Join);
            (machine.disk, machine.keyring) = (disk.clone(), keyring.clone());
            let Ok(disk) = machine.disk_of(self.partition, self.plan) else { continue };
            if !self.damaged.contains(node) {
                self.checker.memberships.check_disk(&disk, self.plan.log_options(*node))?;
            }
            let survivor = Survivor::open(&disk, self.plan.log_options(*node));
            survivors.extend(survivor.ok().and_then(|it| self.verified(it, *node)));
        }
        let held = survivors.iter().map(|survivor| self.last_held(survivor)).max();
        let logs: Vec<LogEnd> = survivors.iter().map(Survivor::log_end).collect();
        let (Some(held), Some(selected)) = (held, most_complete(&logs)) else { return Ok(None) };
        if self.checker.is_before_timeline(held) {
            return Ok(None);
        }

        let mut machine = Machine::new(0, 0, NODE, Bootstrap::Single);
        machine.keyring = self.keyring.newest();
        let disk = machine.disk_of(self.partition, self.plan).map_err(fault)?;
        let restored = RestoredPartition::new(disk, self.plan.log_options(NODE));
        let survivor = survivors.swap_remove(selected);
        let rebuilds = self.rebuilds && survivor.first_entry() == LogIndex(1);
        let last = survivor.copy_to(restored, &mut |_, _| {}).map_err(fault)?;
        let is_discarded = |file: &&String| rebuilds && file.ends_with("checkpoint.redb");
        for file in machine.disk.files().iter().filter(is_discarded) {
            machine.disk.remove(file).map_err(fault)?;
        }
        if last < held {
            return Err((LOSS, format!("a survivor has entry {held}, the new log ends at {last}")));
        }
        machine.skipped = self.skipped;
        machine.start(now, service, self.plan).map_err(|(_, error)| fault(error))?;
        let mut recovered = LoneReplica::new(machine, self.partition, now);
        recovered.take_turns().map_err(|what| (LOSS, what))?;
        self.check_entries(&recovered, held)?;
        let ended = EndedTimeline { id: self.timeline, last };
        recovered
            .send(|token| Input::command(token, PartitionCommand::BeginTimeline(ended)))
            .map_err(|what| (LOSS, what))?;
        self.check_positions(&recovered, last)?;
        self.check_requests(&mut recovered, held)?;
        self.check_time_reset(&mut recovered, held).map_err(|what| (RESET, what))?;
        Ok(Some(recovered))
    }

    /// Returns `None` if the verification finds the damage of a node. Damage that it misses must not
    /// change the result.
    fn verified(&self, mut survivor: Survivor, node: NodeId) -> Option<Survivor> {
        (!self.damaged.contains(&node) || survivor.verify().is_ok()).then_some(survivor)
    }

    /// Returns the last committed entry that a survivor has.
    fn last_held(&self, survivor: &Survivor) -> LogIndex {
        let mut index = survivor.log_end().index.min(self.checker.entries.last());
        // The terms of entries in the checkpoint are unknown. All of them are committed.
        while index > survivor.checkpoint()
            && self.checker.entries.get(index).map(|entry| entry.term) != survivor.term(index)
        {
            index.0 -= 1;
        }
        index
    }

    /// Checks that the recovered state is the one that the cluster had.
    fn check_entries(&self, recovered: &LoneReplica, held: LogIndex) -> Result<(), Violation> {
        for entry in recovered.applied.iter().filter(|entry| entry.index <= held) {
            let entry = &self.checker.with_whole_digest(*entry);
            if self.checker.entries.get(entry.index).is_some_and(|known| known != entry) {
                let message = format!("entry {} has another result than before", entry.index);
                return Err((LOSS, message));
            }
        }
        let applied = recovered.running().replica.status().applied;
        if applied < held {
            return Err((LOSS, format!("a survivor has entry {held}, {applied} is applied")));
        }
        Ok(())
    }

    fn check_positions(&self, recovered: &LoneReplica, last: LogIndex) -> Result<(), Violation> {
        let ended = EndedTimelines::read(recovered.running().replica.view())
            .map_err(|fault| (TIMELINE, fault.to_string()))?;
        let is_valid = |index| ended.has_position(NEW_TIMELINE, self.timeline, index);
        if is_valid(last) && !is_valid(last.next()) {
            return Ok(());
        }
        Err((TIMELINE, format!("the last common entry is {last}, but {ended:?}")))
    }

    /// Sets log time back, and sends new requests of old sessions whose deadline had passed.
    fn check_time_reset(&self, recovered: &mut LoneReplica, held: LogIndex) -> Result<(), String> {
        let not_after = Time(recovered.running().replica.status().time.0 - 1);
        recovered.machine.clock_ahead = -TIME_RESET;
        timelines::reset_time(|tenant| {
            recovered
                .send(|token| Input::command(token, PartitionCommand::ResetTime(ResetTime(tenant))))
        })?;
        let time = recovered.running().replica.status().time.0;
        if time > recovered.machine.wall_time(recovered.now) {
            return Err(format!("log time {time} is still ahead of the clock"));
        }
        for ((session, sequence), _) in self.checker.committed.newest_until(held).take(REPEATED_MAX)
        {
            let id = RequestId {
                session: SessionId(session),
                sequence: Sequence(sequence + 1),
                not_after,
            };
            let late =
                Attempt { id, acknowledged_below: Sequence(0), command: Command::TouchSession };
            if let Reply::Done { repeated: false, .. } =
                recovered.send(|token| Input::Attempt(token, late))?
            {
                return Err(format!("request {id} took effect after its deadline"));
            }
        }
        Ok(())
    }

    /// Sends old requests again, and opens a session.
    fn check_requests(&self, recovered: &mut LoneReplica, held: LogIndex) -> Result<(), Violation> {
        let not_after = Time(u64::MAX);
        let sent = self.checker.committed.newest_until(held).take(REPEATED_MAX);
        for ((session, sequence), response) in sent.collect::<Vec<_>>() {
            let id =
                RequestId { session: SessionId(session), sequence: Sequence(sequence), not_after };
            // The replica compares only the id.
            let command = Command::TouchSession;
            let attempt = Attempt { id, acknowledged_below: Sequence(0), command };
            let reply = recovered.send(|token| Input::Attempt(token, attempt));
            match reply.map_err(|what| (ONCE, what))? {
                Reply::Done { response: repeated, repeated: true }
                    if response.matches(&repeated) => {}
                // The client has acknowledged the response, or the session has expired.
                Reply::Refused(_) | Reply::SessionGone => {}
                other => return Err((ONCE, format!("request {id} was repeated: {other:?}"))),
            }
        }
        let id = RequestId { session: SessionId(0), sequence: Sequence(0), not_after };
        let open = Attempt { id, acknowledged_below: Sequence(0), command: Command::OpenSession };
        let opened = recovered.send(|token| Input::Attempt(token, open));
        match opened.map_err(|what| (ONCE, what))? {
            Reply::Opened(session) if self.checker.committed.has_session(session) => {
                let what = format!("a new client gets the session {}, which exists", session.0);
                Err((ONCE, what))
            }
            _ => Ok(()),
        }
    }
}

impl Plan {
    /// Opens a partition on a copy of the disk of a node.
    pub(crate) fn open_survivor(
        &self,
        (disk, node): (&MemoryDisk, NodeId),
        keyring: &Keyring,
        partition: usize,
    ) -> Result<Survivor, onebox_service::Fault> {
        let mut machine = Machine::new(0, 0, node, Bootstrap::Join);
        (machine.disk, machine.keyring) =
            (disk.crash_image(0, CrashKind::KeepAll), keyring.clone());
        Survivor::open(&machine.disk_of(partition, self)?, self.log_options(node))
    }
}
