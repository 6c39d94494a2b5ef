//! Injects the faults that change the leader or the members of a partition.

use onebox_replica::{Input, MembershipChange};

use crate::plan::Plan;
use crate::simulation::Simulation;
use crate::simulation::event::Event;
use crate::world::machine::ReplicaId;

impl Simulation {
    /// Makes most new leaders stop sending after a few messages, and lose power soon after. This
    /// produces many combinations of what a leader has sent, what is on its disk and what is
    /// committed.
    pub(crate) fn fail_new_leader(&mut self, ReplicaId { machine, partition }: ReplicaId) {
        let incarnation = self.machines[machine].incarnation;
        let leader = &mut self.machines[machine];
        let Some(status) = leader.running(partition).map(|running| running.replica.status()) else {
            return;
        };
        if status.leader != Some(leader.id())
            || leader.last_led_term.get(&partition).is_some_and(|term| status.term <= *term)
        {
            return;
        }
        leader.last_led_term.insert(partition, status.term);
        if leader.random.one_in(4) {
            return;
        }
        let Plan { link_delay: link, sync_delay: sync, machines, .. } = self.plan;
        // The leader sends either no messages, or enough messages to replicate the first entry of
        // its term to all followers. With more messages, it also replicates entries of earlier
        // leaders to some followers.
        leader.messages_left = Some(if leader.random.one_in(2) {
            0
        } else {
            machines as u64 - 1 + leader.random.below(machines as u64)
        });
        let when = self.now + leader.random.below(8 * (link.0 + link.1 + sync.0 + sync.1));
        self.at(when, Event::PowerLoss(machine, incarnation));
    }

    pub(crate) fn transfer(&mut self, partition: usize, to: usize) -> bool {
        let to = self.machines[to].id();
        let leader =
            self.leader(partition).filter(|leader| self.machines[leader.machine].id() != to);
        let Some(leader) = leader else { return false };
        self.admin_request(leader, |token| Input::TransferLeadership(token, to));
        true
    }

    /// Requests the removal of a node, which the operator adds again after `until`. While
    /// the node is removed, no other node may lose its disk.
    pub(crate) fn remove_until(&mut self, partition: usize, machine: usize, until: u64) -> bool {
        let Some(leader) = self.leader(partition).filter(|_| self.may_lose_disk(machine)) else {
            return false;
        };
        let removed = &mut self.machines[machine];
        let id = removed.id();
        (removed.removed_until, removed.removal_requested_at) = (until, Some(self.now));
        self.admin_request(leader, |token| {
            Input::ChangeMembership(token, MembershipChange::Remove(id))
        });
        true
    }
}
