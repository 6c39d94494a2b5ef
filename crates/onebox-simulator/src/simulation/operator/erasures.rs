//! Erases short-lived tenants in all partitions, and collects the confirmation of each machine.

use std::collections::BTreeSet;

use onebox_replica::capabilities::erasure::peers::ForgetErased;
use onebox_replica::capabilities::erasure::{ErasureCommand, ErasureStatus};
use onebox_replica::{PartitionCommand, PeerId};
use onebox_service::attempt::Reply;
use onebox_store::LogIndex;
use prost::Message;

use crate::invariants::log::erased_tenants_are_gone;
use crate::invariants::tenants::Role;
use crate::plan::capabilities::Capability;
use crate::plan::faults::Fault;
use crate::random::Random;
use crate::report::trace::Location;
use crate::report::verdict::Violation;
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::world::callers::PendingCaller;
use crate::world::keyring::Keyring;
use crate::world::machine::ReplicaId;

/// One of this many checks of the operator begins an erasure.
const ERASES_ONE_IN: u64 = 16;

pub(crate) struct Erasures {
    /// The spare copy of the keyring, with all keys of the timeline.
    pub(crate) keyring: Keyring,
    /// The nodes that have reported a complete erasure, with the partition and the tenant.
    confirmed: BTreeSet<(PeerId, usize, usize)>,
    random: Random,
}

impl Erasures {
    pub(crate) fn new(seed: u64, keyring: Keyring) -> Erasures {
        Erasures {
            keyring,
            confirmed: BTreeSet::new(),
            random: Random::stream(seed, "erasures", 0),
        }
    }
}

impl Simulation {
    /// Sometimes begins an erasure. Repeats the commands that have had no effect yet.
    pub(crate) fn operate_erasures(&mut self) {
        if !self.plan.is_encrypted {
            return;
        }
        let serving = self.tenants.serving(Role::ShortLived);
        if self.phase == Phase::Faults
            && !serving.is_empty()
            && self.erasures.random.one_in(ERASES_ONE_IN)
        {
            let tenant = self.erasures.random.choose(&serving);
            self.erase_stranger(tenant, 0);
            self.begin_erasure(tenant);
        }
        self.forget_erased();
        for (replica, tenant) in self.unconfirmed_erasures() {
            let name = self.tenants.all[tenant].name.clone();
            let begins = !self.partitions[replica.partition].checker.erased.names.contains(&name);
            let caller =
                if begins { PendingCaller::Operator } else { PendingCaller::ErasureStatus(tenant) };
            if !begins || self.leader(replica.partition) == Some(replica) {
                let command = PartitionCommand::Erasure(ErasureCommand { tenant: name, begins });
                self.give_command(replica, caller, command);
            }
        }
    }

    /// Removes the rows for a tenant that all partitions have erased. This is earlier than in the
    /// command, which waits for all nodes.
    fn forget_erased(&mut self) {
        let is_erased = |name: &&String| {
            self.partitions.iter().all(|it| it.checker.erased.names.contains(*name))
        };
        let erased = Vec::from_iter(self.tenants.all.iter().map(|it| &it.name).filter(is_erased));
        if erased.is_empty() || self.placement.is_none() {
            return;
        }
        let (random, partitions) = (&mut self.erasures.random, self.partitions.len() as u32);
        let command = ForgetErased { tenant: random.choose(&erased).clone(), partitions, first: 0 };
        let partition = random.index(self.partitions.len());
        if let Some(leader) = self.leader(partition) {
            self.tally.reach("erasures: removals of outboxes and inboxes");
            self.admin_command(leader, PartitionCommand::ForgetErased(command));
        }
    }

    fn begin_erasure(&mut self, tenant: usize) {
        // An erasure is so short that other faults hardly ever interrupt it.
        if self.injects(Fault::PowerLoss) && self.erasures.random.one_in(4) {
            let machine = self.erasures.random.index(self.machines.len());
            let when = self.now + self.erasures.random.below(4 * self.plan.tick);
            self.at(when, Event::PowerLoss(machine, self.machines[machine].incarnation));
        }
        let tenant = &mut self.tenants.all[tenant];
        tenant.is_doomed = true;
        if tenant.history.ids.len() > 1 {
            self.tally.reach("moves: erased tenants with former ids");
        }
        let note = format!("operator erases {}", tenant.name);
        self.note(Location::Cluster, note);
    }

    fn unconfirmed_erasures(&self) -> Vec<(ReplicaId, usize)> {
        let doomed =
            (0..self.tenants.all.len()).filter(|tenant| self.tenants.all[*tenant].is_doomed);
        let replicas = || (0..self.machines.len()).flat_map(|machine| self.replicas_of(machine));
        let all = doomed.flat_map(|tenant| replicas().map(move |replica| (replica, tenant)));
        let is_open = |&(ReplicaId { machine, partition }, tenant): &(ReplicaId, usize)| {
            !self.erasures.confirmed.contains(&(self.machines[machine].id(), partition, tenant))
        };
        all.filter(is_open).collect()
    }

    /// Checks a replica that reports a complete erasure, because a receipt relies on that report.
    pub(crate) fn erasure_reported(&mut self, replica: ReplicaId, tenant: usize, reply: &Reply) {
        let Reply::Done { response, .. } = reply else { return };
        if !ErasureStatus::decode(&response[..]).expect("the response is valid").is_complete {
            return;
        }
        let machine = &self.machines[replica.machine];
        self.erasures.confirmed.insert((machine.id(), replica.partition, tenant));
        self.tally.meet(Capability::Erasures);
        let mut ids =
            self.tenants.all[tenant].history.ids.iter().filter(|it| it.0 == replica.partition);
        let checked = ids.try_for_each(|&(partition, id)| {
            erased_tenants_are_gone::check_machine(machine, partition, id)
        });
        self.require(checked);
    }

    /// Sometimes gives a stopped machine a keyring that lacks keys which its checkpoint needs.
    pub(crate) fn replace_keyring(&mut self, machine: usize) {
        if self.machines[machine].keyring.is_outdated()
            && self.injects(Fault::CorruptCheckpoint)
            && self.all_machines_are_intact_voters()
            && self.erasures.random.one_in(4)
        {
            self.machines[machine].keyring.update();
            self.machines[machine].has_replaced_keyring = true;
            self.note(Location::Machine(machine), "operator installs a newer keyring".to_owned());
        }
    }

    /// Returns true if the state after an entry is partial with the newest keyring.
    pub(crate) fn is_partial(&self, partition: usize, index: LogIndex) -> bool {
        let keys = self.erasures.keyring.newest().keys(partition);
        self.partitions[partition].checker.erased.is_partial(&keys, index)
    }

    pub(crate) fn check_erasures_completed(&self) -> Result<(), Violation> {
        let Some((replica, tenant)) = self.unconfirmed_erasures().pop() else { return Ok(()) };
        let what = format!("{replica:?} still has {}", self.tenants.all[tenant].name);
        Err(("erasures complete on all machines", what))
    }

    /// Searches the machines, the entries and the archive for erased tenants, at the end of a run.
    pub(crate) fn check_erased_content(&self) -> Result<(), Violation> {
        if !self.plan.is_encrypted {
            return Ok(());
        } else if let Some(reason) = self.unfinished {
            self.tally.skip("the search for erased tenants", reason);
            return Ok(());
        }
        for (number, partition) in self.partitions.iter().enumerate() {
            let tenants = &partition.checker.erased;
            self.machines.iter().try_for_each(|machine| tenants.check_keys(machine, number))?;
            // All machines have the same keys now.
            let keys = self.machines[0].keyring.keys(number);
            let mut entries = partition.checker.log.iter();
            entries
                .try_for_each(|(entry, _)| erased_tenants_are_gone::check_entry(&keys, entry))?;
            if let Some(archive) = &self.archive {
                erased_tenants_are_gone::check_archive(&archive.reliable(number), &keys)?;
            }
        }
        erased_tenants_are_gone::check_files(&self.machines[0])
    }
}
