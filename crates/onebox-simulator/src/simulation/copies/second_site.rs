//! A second site that follows the leaders, or else the archive. Its machine loses power, too. A
//! follower compares the rows of each entry with the hashes in the log.

use onebox_copies::second_site::Follower;
use onebox_copies::second_site::promotion::{DataLoss, take_over};
use onebox_copies::survivor::Survivor;
use onebox_replica::Bootstrap;
use onebox_replica::capabilities::erasure::DECRYPT_ROWS;
use onebox_service::{Fault, Time, buggify};
use onebox_store::NodeId;

use crate::plan::capabilities::Capability;
use crate::random::Random;
use crate::report::verdict::Violation;
use crate::simulation::Simulation;
use crate::simulation::copies::leaders::Leaders;
use crate::world::keyring::Keyring;
use crate::world::machine::Machine;

/// The steps of a follower at each check of the operator.
const STEPS_MAX: usize = 8;
/// One in so many checks of the operator arranges a power loss.
const POWER_LOSS_ONE_IN: u64 = 64;

pub(crate) struct SecondSite {
    machine: Machine,
    followers: Vec<Follower>,
    last_fault: Option<Fault>,
}

impl SecondSite {
    pub(crate) fn new(seed: u64, keyring: Keyring) -> SecondSite {
        let machine = Machine { keyring, ..Machine::new(seed, 0, NodeId(2), Bootstrap::Single) };
        SecondSite { machine, followers: Vec::new(), last_fault: None }
    }

    /// Opens the followers that are missing.
    fn open(&mut self, simulation: &Simulation) -> Result<(), Fault> {
        let Simulation { archive, plan, service, .. } = simulation;
        for partition in self.followers.len()..plan.partitions {
            let archive = archive.as_ref().expect("a second site has an archive").config(partition);
            let (disk, config) =
                (self.machine.disk_of(partition, plan)?, self.machine.replica_config(plan));
            self.followers.push(Follower::open(archive, disk, service, &config, &mut |_| {})?);
        }
        Ok(())
    }

    fn step(&mut self, mut leaders: Leaders<'_>) -> Result<(), Fault> {
        self.open(leaders.simulation)?;
        for follower in &mut self.followers {
            for _ in 0..STEPS_MAX {
                if !follower.step(Time(leaders.simulation.now), &mut leaders)? {
                    break;
                }
            }
            drop(follower.publish());
        }
        Ok(())
    }

    fn lose_power(&mut self) {
        // The destructors of a killed process must not write.
        self.machine.disk.fail_after(0);
        self.followers.clear();
        self.machine.lose_power();
    }

    /// Fetches what the archive has, after the loss of the cluster. Returns the copies.
    pub(crate) fn take_over(
        mut self,
        simulation: &Simulation,
        keyring: Keyring,
    ) -> Result<Vec<Survivor>, Fault> {
        self.lose_power();
        self.machine.keyring = keyring;
        if self.open(simulation).is_err_and(|fault| fault.operation == DECRYPT_ROWS) {
            // The site has missed an erasure. As the error advises, it begins without its rows.
            self.lose_power();
            self.machine.replace();
        }
        self.open(simulation)?;
        let mut leaders = Leaders { simulation, random: Random::stream(0, "", 0), are_lost: true };
        take_over(&mut self.followers, &mut leaders, DataLoss::Allowed)?;
        Ok(self.followers.iter().map(Follower::survivor).collect())
    }
}

impl Simulation {
    pub(crate) fn tick_second_site(&mut self) {
        let has_archives = self.partitions.iter().all(|partition| partition.archived.exists());
        let Some(mut site) = self.second_site.take_if(|_| has_archives) else { return };
        match self.fails_one_in(POWER_LOSS_ONE_IN) {
            true => site.machine.lose_power_after(self.random.below(20)),
            false if site.machine.has_lost_power() => site.lose_power(),
            false => {}
        }
        let random = Random::stream(self.random.next_u64(), "second site", 0);
        match buggify::without(|| site.step(Leaders { simulation: self, random, are_lost: false }))
        {
            Ok(()) => self.tally.meet(Capability::SecondSite),
            Err(fault) => {
                site.last_fault = Some(fault);
                site.lose_power();
            }
        }
        self.second_site = Some(site);
    }

    pub(crate) fn check_second_site(&self) -> Result<(), Violation> {
        let Some(SecondSite { followers, last_fault, machine, .. }) = &self.second_site else {
            return Ok(());
        };
        for (number, partition) in self.partitions.iter().enumerate() {
            let follower = followers.get(number);
            if follower.is_none_or(|follower| follower.position().index < partition.goal) {
                let lag = follower.map(Follower::lag);
                return Err(("a second site catches up", format!("{lag:?}; last {last_fault:?}")));
            }
        }
        self.check_person_keys("the second site", &machine.keyring)
    }
}
