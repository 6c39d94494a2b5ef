//! The short-lived tenants of an encrypted run. They share the sessions of the gateways with the
//! other tenants, until the operator erases them and collects the confirmation of each machine.

use std::collections::BTreeSet;

use onebox_replica::dispatcher::{Action, Completion};
use onebox_replica::erasure::{ErasureCommand, ErasureStatus};
use onebox_replica::{Input, PeerId};
use onebox_service::attempt::{Command, Reply};
use onebox_service::{ANONYMOUS, TenantId};
use onebox_store::LogIndex;
use prost::Message;

use crate::deliveries::Origin;
use crate::faults::Fault;
use crate::invariants::Violation;
use crate::invariants::erased_tenants_are_gone::{self, SECRET, Stage};
use crate::keyring::Keyring;
use crate::machine::{PendingCaller, ReplicaId};
use crate::random::Random;
use crate::simulation::{Event, Phase, Simulation};
use crate::trace::{Location, TraceEventKind};
use crate::workload::{TENANTS, Workload};

/// The short-lived tenants of a partition that serve requests at the same time.
const SERVING_MAX: usize = 2;
/// One of this many checks of the operator begins an erasure.
const ERASES_ONE_IN: u64 = 16;
/// Each tenant has so few idempotency keys that it uses expired ones again.
const KEYS: u64 = 32;
/// A gateway abandons its session before one of this many requests.
const ABANDONS_ONE_IN: u64 = 64;

pub(crate) struct Erasures {
    /// The spare copy of the keyring, with all keys.
    pub(crate) keyring: Keyring,
    /// Draws the calls of all short-lived tenants. It receives no responses.
    workload: Box<dyn Workload>,
    /// The nodes that have reported a complete erasure, with the partition and the tenant.
    confirmed: BTreeSet<(PeerId, usize, TenantId)>,
    random: Random,
}

impl Erasures {
    pub(crate) fn new(seed: u64, keyring: Keyring, workload: Box<dyn Workload>) -> Erasures {
        let random = Random::stream(seed, "erasures", 0);
        Erasures { keyring, workload, confirmed: BTreeSet::new(), random }
    }
}

fn name_of(tenant: TenantId) -> String {
    format!("short-lived-{}", tenant.0)
}

impl Simulation {
    /// Sometimes creates or calls a short-lived tenant. Some calls arrive after the erasure.
    pub(crate) fn call_short_lived_tenant(&mut self, gateway: usize) {
        let partition = &self.partitions[self.gateways[gateway].partition];
        let Erasures { workload, random, .. } = &mut self.erasures;
        let is_active = self.plan.is_encrypted && self.phase == Phase::Faults;
        if !is_active || !partition.has_second_tenant || random.one_in(2) {
            return;
        }
        if random.one_in(ABANDONS_ONE_IN) {
            self.gateways[gateway].abandon_session(self.plan.machines);
        }
        let tenants = &partition.checker.short_lived;
        let mut called = tenants.select(|stage| stage == Stage::Serving);
        let command = if called.len() < SERVING_MAX && (called.is_empty() || random.one_in(8)) {
            Command::CreateTenant { name: name_of(tenants.next_id()) }
        } else {
            let call = workload.next_call(gateway, random);
            if call.read_only || self.service.preparation(call.method).is_some() {
                return;
            }
            called.extend(tenants.select(|stage| stage == Stage::Erasing));
            Command::Call {
                tenant: name_of(random.choose(&called)),
                method: call.method,
                body: call.body,
                key: random.one_in(2).then(|| format!("{SECRET} {}", random.below(KEYS))),
                caller: ANONYMOUS.clone(),
            }
        };
        let timeout = self.plan.request_timeout;
        let actions = self.gateways[gateway].send_command(self.now, command, None, timeout);
        self.begin_request(gateway, actions);
    }

    /// Delivers the messages of a short-lived tenant to itself. Its other messages stay unsent.
    pub(crate) fn deliver_for_short_lived(
        &mut self,
        partition: usize,
        origin: Origin,
        action: Action,
    ) {
        if let Action::Execute(to, command) = action
            && to.service == self.service.schema().name
            && !TENANTS.contains(&&to.tenant[..])
        {
            let command = Command::Delivery { tenant: to.tenant, body: command.encode_to_vec() };
            return self.send_command(partition, command, Some(origin));
        }
        self.schedule_completion(origin, Completion::Failed("no connection".to_owned()));
    }

    /// Requests the missing confirmations, and sometimes begins an erasure.
    pub(crate) fn operate_erasures(&mut self, partition: usize) {
        let command = |tenant, begins| ErasureCommand { tenant: name_of(tenant), begins };
        for (machine, tenant) in self.unconfirmed_erasures(partition) {
            let replica = ReplicaId { machine, partition };
            if let Some(token) = self.register(replica, PendingCaller::ErasureStatus) {
                self.give(replica, Input::Erasure(token, command(tenant, false)));
            }
        }
        let tenants = &self.partitions[partition].checker.short_lived;
        let serving = tenants.select(|stage| stage == Stage::Serving);
        if self.phase != Phase::Faults || serving.is_empty() {
            return;
        }
        let Some(leader) = self.leader(partition) else { return };
        let loses_power = self.injects(Fault::PowerLoss);
        let random = &mut self.erasures.random;
        if !random.one_in(ERASES_ONE_IN) {
            return;
        }
        let tenant = random.choose(&serving);
        // An erasure is so short that other faults hardly ever interrupt it.
        if loses_power && random.one_in(4) {
            let machine = random.index(self.machines.len());
            let when = self.now + random.below(4 * self.plan.tick);
            self.at(when, Event::PowerLoss(machine, self.machines[machine].incarnation));
        }
        let note = TraceEventKind::Note(format!("operator erases {tenant}"));
        self.trace.add(self.now, self.location(leader), note);
        self.admin_request(leader, |token| Input::Erasure(token, command(tenant, true)));
    }

    fn unconfirmed_erasures(&self, partition: usize) -> Vec<(usize, TenantId)> {
        let tenants = &self.partitions[partition].checker.short_lived;
        let erased = tenants.select(|stage| stage != Stage::Serving).into_iter();
        erased
            .flat_map(|tenant| (0..self.machines.len()).map(move |machine| (machine, tenant)))
            .filter(|&(machine, tenant)| {
                !self.erasures.confirmed.contains(&(self.machines[machine].id(), partition, tenant))
            })
            .collect()
    }

    /// Checks a replica that reports a complete erasure, because a receipt relies on that report.
    pub(crate) fn erasure_reported(&mut self, replica: ReplicaId, reply: &Reply) {
        let Reply::Done { response, .. } = reply else { return };
        let status = ErasureStatus::decode(&response[..]).expect("the response is valid");
        for tenant in status.ids.into_iter().map(TenantId).filter(|_| status.is_complete) {
            let machine = &self.machines[replica.machine];
            self.erasures.confirmed.insert((machine.id(), replica.partition, tenant));
            if let Err((invariant, message)) =
                erased_tenants_are_gone::check_machine(machine, replica.partition, tenant)
            {
                self.violated(invariant, message);
            }
        }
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
            let note = TraceEventKind::Note("operator installs a newer keyring".to_owned());
            self.trace.add(self.now, Location::Machine(machine), note);
        }
    }

    /// Returns true if the state after an entry is partial with the newest keyring.
    pub(crate) fn is_partial(&self, partition: usize, index: LogIndex) -> bool {
        let keys = self.erasures.keyring.newest().keys(partition);
        self.partitions[partition].checker.short_lived.is_partial(&keys, index)
    }

    pub(crate) fn check_erasures_completed(&self) -> Result<(), Violation> {
        for partition in 0..self.partitions.len() {
            if let Some((machine, tenant)) = self.unconfirmed_erasures(partition).first() {
                let what = format!("machine {machine} still has {tenant} of partition {partition}");
                return Err(("erasures complete on all machines", what));
            }
        }
        Ok(())
    }

    /// Searches the machines, the entries and the archive for erased tenants, at the end of a run.
    pub(crate) fn check_erased_content(&self) -> Result<(), Violation> {
        if !self.plan.is_encrypted || self.needs_recovery {
            return Ok(());
        }
        for (number, partition) in self.partitions.iter().enumerate() {
            let tenants = &partition.checker.short_lived;
            self.machines.iter().try_for_each(|machine| tenants.check_keys(machine, number))?;
            // All machines have the same keys now.
            let keys = self.machines[0].keyring.keys(number);
            tenants.check_entries(&keys)?;
            if let Some(archive) = &self.archive {
                erased_tenants_are_gone::check_archive(&archive.reliable(number), &keys)?;
            }
        }
        erased_tenants_are_gone::check_files(&self.machines[0])
    }
}
