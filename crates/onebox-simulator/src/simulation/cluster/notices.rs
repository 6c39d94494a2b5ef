//! Checks the notices of replicas to their operator, and adds them to the trace.

use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_replica::{LEADER_DECIDES_WRONGLY, Notice};
use onebox_service::{FaultKind, buggify};
use onebox_store::Term;

use crate::plan::faults::Fault;
use crate::report::trace::TraceEventKind;
use crate::simulation::Simulation;
use crate::simulation::event::Event;
use crate::world::machine::ReplicaId;

impl Simulation {
    /// Processes a replica's notice to its operator.
    pub(crate) fn notice(&mut self, replica: ReplicaId, notice: Notice) {
        let ReplicaId { machine, partition } = replica;
        let location = self.location(replica);
        match notice {
            Notice::BecameLeader { term, at } => {
                let event = TraceEventKind::BecameLeader(Term(term), at);
                self.trace.add(self.now, location, event);
                let id = self.machines[machine].id();
                if let Err((invariant, message)) =
                    self.partitions[partition].checker.leaders.add(term, id)
                {
                    return self.violated(invariant, message);
                }
                self.check_election_has_cause(partition);
                self.judge_new_leader(partition);
                self.announce_leader(replica);
                if self.now < self.leaders_fail_until && !self.omits(Fault::FailingLeaders) {
                    let operations = self.machines[machine].random.below(12);
                    self.machines[machine].lose_power_after(operations);
                }
            }
            Notice::MembershipChanged { at, members } => {
                self.note(location, format!("members at entry {at}: {members:?}"));
                if at > self.partitions[partition].members.0 {
                    self.check_placement(partition, &members);
                    let known = &mut self.partitions[partition];
                    known.checker.memberships.add(at, &members);
                    known.checker.positions.set_membership(members.clone());
                    known.members = (at, members);
                }
            }
            // An injected memory failure (`buggify`) causes one divergence if it is in a follower.
            // With fewer than three voters, a learner follows the wrong voter.
            Notice::Diverged { .. }
                if buggify::happened(LEADER_MEMORY_FAILS)
                    || (buggify::happened("memory fails")
                        && (!self.has_diverged
                            || self.partitions[partition].members.1.voters.len() < 3)) =>
            {
                self.has_diverged = true;
                self.note(location, format!("{notice:?}"));
            }
            Notice::Diverged { at, what } => {
                let message = format!("machine {machine} diverged at entry {at}: {what}");
                self.violated("replicas agree", message);
            }
            Notice::EntryDisputed { at, method, what }
                if !buggify::happened(LEADER_DECIDES_WRONGLY) =>
            {
                let message = format!("machine {machine} ran {method} of entry {at} again: {what}");
                self.violated("features are deterministic", message);
            }
            Notice::LogScrubFailed(fault)
                if fault.kind == FaultKind::Corruption && !self.machines[machine].corrupted =>
            {
                self.violated("corruption has a cause", fault.to_string());
            }
            Notice::HistoryDamaged(fault)
                if fault.kind == FaultKind::Corruption
                    && fault.operation == "read"
                    && !self.machines[machine].corrupted
                    && self.damaged_history.is_none() =>
            {
                self.violated("corruption has a cause", fault.to_string());
            }
            Notice::SnapshotCorrupt(fault) if !self.may_have_wrong_rows() => {
                self.violated("corruption has a cause", fault.to_string());
            }
            Notice::InvalidPeerMessage { from, what } => {
                self.violated("peer messages are valid", format!("from {from}: {what}"))
            }
            Notice::HistoryBlockInvalid { from, fault }
                if !buggify::happened("a peer sends a wrong block") =>
            {
                self.violated("peer messages are valid", format!("from {from}: {fault}"))
            }
            // A fill is so short that other faults hardly ever interrupt it.
            Notice::IndexFill { next_tenant: Some(_), .. } if self.injects(Fault::PowerLoss) => {
                self.note(location, format!("{notice:?}"));
                let when = self.now + self.random.below(self.plan.tick);
                self.at(when, Event::PowerLoss(machine, self.machines[machine].incarnation));
            }
            Notice::ServicePanicked { method, what } => {
                self.violated("the service has no bugs", format!("{method}: {what}"))
            }
            other => self.note(location, format!("{other:?}")),
        }
    }

    /// Returns true if a fault may have changed rows on a disk or in memory.
    pub(crate) fn may_have_wrong_rows(&self) -> bool {
        self.fault_counts.contains_key(&Fault::CorruptCheckpoint)
            || self.fault_counts.contains_key(&Fault::CorruptCluster)
            || buggify::happened("memory fails")
            || buggify::happened(LEADER_MEMORY_FAILS)
    }
}
