//! Rehearses `cluster recover-in-place` for one partition, on a copy of one survivor and of the store.
//! The survivor can lose power at any step, and the operator then repeats the command.

use onebox_copies::in_place::{Recovery, Replicas};
use onebox_copies::pipeline::Error;
use onebox_copies::survivor::Survivor;
use onebox_replica::capabilities::erasure::erased_key;
use onebox_replica::capabilities::recovery::{Inspection, RecoveryCommand};
use onebox_replica::loss::Objection;
use onebox_replica::{Bootstrap, Generation, Input, PartitionCommand, PeerId};
use onebox_service::attempt::Reply;
use onebox_store::NodeId;
use onebox_store::memory::{CrashKind, MemoryDisk};
use prost::Message;

use super::{LOSS, Lost};
use crate::report::verdict::Violation;
use crate::simulation::Simulation;
use crate::simulation::copies::restore::open;
use crate::world::lone_replica::LoneReplica;
use crate::world::machine::Machine;

const CHECK: &str = "rehearsals of a recovery in place";
const SKIPPED_ENTRIES: u64 = 20;
/// The power fails during one of so many disk operations of the first attempt.
const POWER_LOSS_OPERATIONS_MAX: u64 = 24;

impl Replicas for LoneReplica {
    fn send(&mut self, _: PeerId, command: RecoveryCommand) -> Result<Inspection, Error> {
        match self.send(|token| Input::command(token, PartitionCommand::Recovery(command)))? {
            Reply::Done { response, .. } => {
                Ok(Inspection::decode(&response[..]).expect("it is valid"))
            }
            other => Err(format!("the replica replies {other:?}").into()),
        }
    }

    fn pause(&mut self) {
        self.running_mut().inbox.push(Input::Tick);
    }
}

/// Returns true if the checkpoint lacks the erasure of a tenant whose key is destroyed.
fn precedes_an_erasure(survivor: &Survivor) -> bool {
    let rows = survivor.rows();
    rows.keys().destroyed().any(|tenant| matches!(rows.contains(&erased_key(tenant)), Ok(false)))
}

impl Simulation {
    pub(super) fn rehearse_in_place(
        &self,
        lost: &Lost<'_>,
        images: &[(MemoryDisk, NodeId)],
    ) -> Result<(), Violation> {
        let Some((disk, node)) = images.first() else { return Ok(()) };
        if self
            .machines
            .iter()
            .any(|it| it.node == *node && (it.keyring.is_outdated() || it.has_replaced_keyring))
        {
            self.tally.skip(CHECK, "the survivor has missed an erasure");
            return Ok(());
        }
        let keyring = lost.keyring.newest();
        let survivor = self.plan.open_survivor((disk, *node), &keyring, lost.partition);
        let Some(survivor) = survivor.ok().and_then(|it| lost.verified(it, *node)) else {
            return Ok(());
        };
        // Such a node refuses to start, so only `cluster recover` can use its data.
        if lost.damaged.contains(node) && precedes_an_erasure(&survivor) {
            self.tally.skip(CHECK, "the survivor is an old copy from before an erasure");
            return Ok(());
        }
        let held = lost.last_held(&survivor);
        let mut machine = Machine::new(self.now, 0, *node, Bootstrap::Join);
        machine.disk = disk.crash_image(0, CrashKind::KeepAll);
        // The command reports a full disk, and the operator frees space.
        machine.disk.set_capacity(u64::MAX);
        machine.keyring = keyring;
        machine.skipped = lost.skipped;
        machine.closed = (0..self.plan.partitions)
            .filter(|it| *it != lost.partition)
            .map(|it| (it, false))
            .collect();
        let mut replica = LoneReplica::new(machine, lost.partition, self.now);
        let failed = |error: Error| (LOSS, format!("in place: {error}"));
        let Some(first) = self.plan_in_place(&mut replica).map_err(failed)? else {
            self.tally.skip(CHECK, "the survivor has a majority, no state or an old format");
            return Ok(());
        };
        let held = held.max(self.partitions[lost.partition].archived.last());

        let operations = replica.machine.random.below(POWER_LOSS_OPERATIONS_MAX);
        replica.machine.lose_power_after(operations);
        let result = first.run(&mut replica, SKIPPED_ENTRIES);
        if !replica.machine.has_lost_power() {
            result.map_err(failed)?;
        }
        replica.machine.lose_power();
        if let Some(second) = self.plan_in_place(&mut replica).map_err(failed)? {
            self.tally.reach("recoveries in place: repeated");
            second.run(&mut replica, SKIPPED_ENTRIES).map_err(failed)?;
        }
        let status = replica.running().replica.status();
        if !status.is_leader {
            return Err((LOSS, format!("the survivor does not lead: {status:?}")));
        }
        lost.check_entries(&replica, held)?;
        lost.check_requests(&mut replica, held)?;
        replica.machine.kill();
        self.tally.reach("recoveries in place: complete");
        self.check_left_behind(lost.partition, Generation::of(status.term))
    }

    /// Starts the survivor. Returns `None` if the command refuses to recover it.
    fn plan_in_place(&self, replica: &mut LoneReplica) -> Result<Option<Recovery>, Error> {
        replica.machine.start(self.now, &self.service, &self.plan).map_err(|(_, fault)| fault)?;
        replica.take_turns()?;
        let (node, partition) = (replica.machine.id(), replica.partition);
        let archive =
            self.archive.as_ref().filter(|_| self.partitions[partition].archived.exists());
        let archive = archive.map(|it| open(&it.copy(self.timeline), partition)).transpose()?;
        let seen = Replicas::send(replica, node, RecoveryCommand::default())?;
        match Recovery::plan(partition as u32, vec![(node, seen)], archive) {
            Err(Error::Objection(Objection::ArchiveUnreadable(fault))) => Err(fault.into()),
            Err(Error::Objection(_) | Error::Other(_)) => Ok(None),
            planned => planned.map(Some),
        }
    }

    fn check_left_behind(&self, partition: usize, generation: Generation) -> Result<(), Violation> {
        let mut replicas =
            self.machines.iter().filter_map(|it| Some(&it.running(partition)?.replica));
        match replicas
            .find(|it| it.membership().is_voter(it.id()) && !it.is_left_behind(generation))
        {
            Some(it) => Err((LOSS, format!("the lost voter {} could rejoin", it.id()))),
            None => Ok(()),
        }
    }
}
