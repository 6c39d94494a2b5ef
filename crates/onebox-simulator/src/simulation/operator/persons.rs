//! Erases persons in any tenant, also while that tenant moves or is being erased.

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::persons::{PersonAction, PersonCommand};

use crate::invariants::log::erased_persons_are_gone;
use crate::random::Random;
use crate::report::verdict::Violation;
use crate::simulation::{Phase, Simulation};
use crate::world::keyring::Keyring;
use crate::world::machine::ReplicaId;

/// On average, one check of the operator in this many erases a person.
const ERASES_ONE_IN: u64 = 2;
/// The number of ids in each tenant. Some erasures are therefore repetitions.
const PERSONS: u64 = 32;

impl Simulation {
    pub(crate) fn operate_persons(&mut self) {
        if !self.plan.is_encrypted {
            return;
        }
        let erased = self.partitions.iter().map(|partition| &partition.checker.persons);
        let checked = erased_persons_are_gone::check_destroyed(&self.erasures.keyring, erased);
        self.require(checked);
        let mut random = Random::stream(self.options.seed, "persons", self.now);
        if self.phase == Phase::Faults && random.one_in(ERASES_ONE_IN) {
            self.erase_stranger(random.index(self.tenants.all.len()), random.below(PERSONS));
        }
    }

    /// Erases a person that no workload has, so that no model of a service changes.
    pub(crate) fn erase_stranger(&mut self, tenant: usize, number: u64) {
        self.erase_person(tenant, format!("simulated person {number}"));
    }

    /// Sends the command to all replicas, so that a replaced leader executes it, too.
    pub(crate) fn erase_person(&mut self, tenant: usize, person: String) {
        let tenant = &self.tenants.all[tenant];
        let Some((partition, _)) = tenant.history.served else { return };
        let command = PersonCommand {
            action: PersonAction::Erase as i32,
            tenant: tenant.name.clone(),
            person,
            keyring: self.erasures.keyring.persons().map_or(0, |persons| persons.keys.id()),
            ..PersonCommand::default()
        };
        for machine in 0..self.machines.len() {
            let command = PartitionCommand::Person(command.clone());
            self.admin_command(ReplicaId { machine, partition }, command);
        }
    }

    /// Checks the keyrings of all machines, and the rows of all tenants.
    pub(crate) fn check_persons_erased(&self) -> Result<(), Violation> {
        for machine in &self.machines {
            self.check_person_keys(&format!("node {}", machine.id()), &machine.keyring)?;
            for tenant in &self.tenants.all {
                let Some((partition, id)) = tenant.history.served else { continue };
                let Some(running) = machine.running(partition) else { continue };
                for former in &self.partitions {
                    former.checker.persons.check_rows(&tenant.name, id, running.replica.view())?;
                }
            }
        }
        Ok(())
    }

    /// Checks the keyring of a holder that follows all partitions.
    pub(crate) fn check_person_keys(&self, holder: &str, of: &Keyring) -> Result<(), Violation> {
        self.partitions.iter().map(|partition| &partition.checker).try_for_each(|checker| {
            let unreadable = Vec::from_iter(checker.erased.restores.values().flatten().copied());
            checker.persons.check_holder(holder, of, &unreadable)
        })
    }
}
