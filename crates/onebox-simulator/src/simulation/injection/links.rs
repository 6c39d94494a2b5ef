//! Injects the faults of the network: cuts, losses, duplicates and delays.

use crate::plan::faults::{Fault, Injection};
use crate::random::Random;
use crate::simulation::Simulation;
use crate::simulation::cluster::operations::Ineffective;
use crate::simulation::event::Event;
use crate::world::network::Disturbance;

impl Simulation {
    pub(crate) fn disturb_network(&mut self, injection: &Injection, index: usize) -> bool {
        let Injection { fault, machine, other, random, .. } = *injection;
        let none = Disturbance::default();
        match fault {
            Fault::Isolate => self.cut(machine, index, random, true),
            Fault::CutOneWay => self.cut(machine, index, random, false),
            Fault::StaleLeader => self.cut_stale_leader(injection, index),
            Fault::CutPair if self.machines.len() > 1 => {
                let cut = Disturbance { cut: true, ..none };
                self.network.disturb(machine, other, index, cut);
                self.network.disturb(other, machine, index, cut);
                true
            }
            Fault::Lossy => {
                self.disturb_all_links(index, Disturbance { lost: random % 700, ..none })
            }
            Fault::Duplicated => self.disturb_all_links(
                index,
                Disturbance { duplicated: random % 500, delay: 200_000, ..none },
            ),
            Fault::Slow => {
                let delay = 1_000 + random % 300_000;
                self.disturb_all_links(index, Disturbance { delay, ..none })
            }
            Fault::Congested => {
                let slow = Disturbance { delay: 2_000_000 + random % 6_000_000, ..none };
                for from in 0..self.endpoint_count() {
                    self.network.disturb(from, machine, index, slow);
                }
                true
            }
            _ => false,
        }
    }

    /// Cuts the leader off from everything but one gateway, which then only sends requests that
    /// change nothing. When the other machines have a new leader, the old one must not respond to
    /// them, because its state is out of date.
    fn cut_stale_leader(&mut self, injection: &Injection, index: usize) -> bool {
        let partition = injection.number % self.partitions.len();
        let Some(leader) = self.leader(partition).filter(|_| self.machines.len() > 2) else {
            return false;
        };
        let mut random = Random::stream(injection.random, "stale leader", 0);
        let resident = &mut self.tenants.all[self.tenants.residents[partition]];
        if !resident.is_serving() || resident.workload.ineffective_call(&mut random).is_none() {
            return false;
        }
        let gateway = random.index(self.gateways.len());
        let inside = [leader.machine, self.machines.len() + gateway];
        let cut = Disturbance { cut: true, ..Disturbance::default() };
        for outside in (0..self.endpoint_count()).filter(|other| !inside.contains(other)) {
            for inside in inside {
                self.network.disturb(inside, outside, index, cut);
                self.network.disturb(outside, inside, index, cut);
            }
        }
        self.ineffective = Ineffective { gateway, partition, until: self.now + injection.lasts };
        // The client is silent until there may be a new leader. The first request then reaches a
        // leader that has not asked the others for a while whether it still leads.
        let timeout = self.plan.election_timeout();
        let first = self.now + random.between(timeout / 2, timeout);
        self.gateways[gateway].next_operation_at = first;
        self.at(first, Event::BeginOperation(gateway));
        true
    }

    fn endpoint_count(&self) -> usize {
        self.machines.len() + self.plan.gateways
    }

    fn disturb_all_links(&mut self, index: usize, disturbance: Disturbance) -> bool {
        for from in 0..self.endpoint_count() {
            for to in 0..self.endpoint_count() {
                if from != to && (from < self.machines.len() || to < self.machines.len()) {
                    // Gateways use connections that never duplicate messages.
                    let between_machines = from < self.machines.len() && to < self.machines.len();
                    let duplicated = if between_machines { disturbance.duplicated } else { 0 };
                    let disturbance = Disturbance { duplicated, ..disturbance };
                    self.network.disturb(from, to, index, disturbance);
                }
            }
        }
        true
    }

    /// Cuts a machine off from the others, in both directions or only the messages that it sends.
    /// The gateways reach both sides, or only the other machines, or each gateway reaches a random
    /// side.
    pub(crate) fn cut(
        &mut self,
        machine: usize,
        index: usize,
        random: u64,
        both_ways: bool,
    ) -> bool {
        let machines = self.machines.len();
        let (mut inside, mut outside) =
            (vec![machine], (0..machines).filter(|other| *other != machine).collect::<Vec<_>>());
        match random % 3 {
            0 => {}
            1 => outside.extend(machines..self.endpoint_count()),
            _ => (machines..self.endpoint_count()).for_each(|gateway| {
                let side = if random >> (gateway - machines + 8) & 1 == 0 {
                    &mut inside
                } else {
                    &mut outside
                };
                side.push(gateway);
            }),
        }
        let cut = Disturbance { cut: true, ..Disturbance::default() };
        for (from, to) in inside.iter().flat_map(|from| outside.iter().map(move |to| (*from, *to)))
        {
            self.network.disturb(from, to, index, cut);
            if both_ways {
                self.network.disturb(to, from, index, cut);
            }
        }
        !outside.is_empty()
    }
}
