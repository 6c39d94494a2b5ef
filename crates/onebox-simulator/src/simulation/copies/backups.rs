//! Takes backups of the running cluster from a random machine, with the decisions of `backup`.
//!
//! Invariant: the consistent cut of a backup has every write that was acknowledged before it began.

use onebox_copies::backup::{BackupFetch, OldEntries, Part};
use onebox_copies::consistent_cut;
use onebox_copies::restore::RestoredPartition;
use onebox_copies::survivor::Survivor;
use onebox_replica::peer::{EntriesChunk, PeerBody};
use onebox_replica::{Bootstrap, Input, PartitionCommand, PeerMessage};
use onebox_service::attempt::Reply;
use onebox_service::{Fault, buggify};
use onebox_store::LogIndex;
use onebox_store::memory::MemoryDisk;

use crate::plan::capabilities::Capability;
use crate::report::verdict::Violation;
use crate::simulation::copies::recovery::NODE;
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::world::callers::PendingCaller;
use crate::world::keyring::Keyring;
use crate::world::machine::{Machine, ReplicaId};

const INVARIANT: &str = "a backup is one moment, and has all acknowledged writes";
/// The id of the command. No machine has it.
const CLIENT: u64 = u64::MAX - 1;
/// One in so many checks of the operator begins a backup.
const BEGINS_ONE_IN: u64 = 32;
/// Microseconds without a response after which a backup fails.
const SILENCE_MAX: u64 = 3_000_000;

/// A backup in progress.
pub(crate) struct Backup {
    /// The machine that sends each partition.
    machines: Vec<usize>,
    /// For each partition, the highest position of a response before the backup began.
    acknowledged: Vec<LogIndex>,
    /// The time at which the present confirmation began, and its results so far.
    confirming: Option<(u64, Vec<Option<LogIndex>>)>,
    fetch: Option<BackupFetch>,
    is_confirmed_twice: bool,
    parts: Vec<Vec<Part>>,
    heard_at: u64,
}

impl Simulation {
    /// Begins a backup, repeats its last request, or gives it up.
    pub(crate) fn operate_backup(&mut self) {
        if self.backup.take_if(|backup| self.now > backup.heard_at + SILENCE_MAX).is_some() {
            self.tally.reach("backups: without a response");
        }
        let is_due = self.plan.has(Capability::Backups) && self.phase == Phase::Faults;
        if is_due && self.backup.is_none() && self.random.one_in(BEGINS_ONE_IN) {
            let machine = self.random.index(self.machines.len());
            self.backup = Some(Backup {
                machines: (0..self.partitions.len())
                    .map(|it| self.holder_for(machine, it))
                    .collect(),
                acknowledged: self.partitions.iter().map(|it| it.last_response).collect(),
                confirming: Some((self.now, vec![None; self.partitions.len()])),
                fetch: None,
                is_confirmed_twice: false,
                parts: vec![Vec::new(); self.partitions.len()],
                heard_at: self.now,
            });
        }
        self.continue_backup();
    }

    /// Sends the next request.
    pub(crate) fn continue_backup(&mut self) {
        let Some(backup) = &mut self.backup else { return };
        if let Some((round, confirmed)) = backup.confirming.clone() {
            let Some(confirmed) = Option::<Vec<_>>::from_iter(confirmed.iter().copied()) else {
                let partition = confirmed.iter().take_while(|it| it.is_some()).count();
                return self.request_confirmation(partition, round);
            };
            (backup.confirming, backup.is_confirmed_twice) = (None, backup.fetch.is_some());
            match &mut backup.fetch {
                Some(fetch) => fetch.continue_until(&confirmed),
                None => backup.fetch = Some(BackupFetch::new(&confirmed, OldEntries::Included)),
            }
        }
        if let Some((partition, body)) = backup.fetch.as_ref().and_then(BackupFetch::request) {
            let replica = ReplicaId {
                machine: backup.machines[partition as usize],
                partition: partition as usize,
            };
            let (to, body) = (self.machines[replica.machine].id().0, Some(body));
            let request = PeerMessage { from: CLIENT, to, body, ..PeerMessage::default() };
            self.give(replica, Input::Peer(Box::new(request)));
        } else if !backup.is_confirmed_twice {
            backup.confirming = Some((self.now, vec![None; self.partitions.len()]));
            self.continue_backup();
        } else if let Some(backup) = self.backup.take() {
            let checked = buggify::without(|| self.finish_backup(backup));
            self.require(checked);
        }
    }

    /// Asks each replica that considers itself the leader.
    fn request_confirmation(&mut self, partition: usize, round: u64) {
        for machine in 0..self.machines.len() {
            let replica = ReplicaId { machine, partition };
            if self.machines[machine]
                .running(partition)
                .is_some_and(|it| it.replica.status().is_leader)
            {
                let command =
                    PartitionCommand::Usage(onebox_replica::capabilities::quotas::confirmation());
                self.give_command(replica, PendingCaller::Backup(round), command);
            }
        }
    }

    pub(crate) fn backup_confirmed(
        &mut self,
        (partition, round): (usize, u64),
        reply: &Reply,
        at: LogIndex,
    ) {
        if let (Some(backup), Reply::Done { .. }) = (&mut self.backup, reply)
            && let Some((_, confirmed)) = backup.confirming.as_mut().filter(|it| it.0 == round)
            && confirmed[partition].is_none()
        {
            (confirmed[partition], backup.heard_at) = (Some(at), self.now);
            self.at(self.now + self.plan.link_delay.0, Event::Backup);
        }
    }

    /// Stores the part in a message, if it is for the backup.
    pub(crate) fn receive_backup_part(&mut self, partition: usize, message: PeerMessage) {
        let backup = self
            .backup
            .as_mut()
            .filter(|it| self.machines[it.machines[partition]].id().0 == message.from);
        let (Some(backup), CLIENT, Some(body)) = (backup, message.to, message.body) else { return };
        let has_gap = matches!(&body, PeerBody::EntriesChunk(chunk) if chunk.missing.is_some());
        let Some(fetch) = &mut backup.fetch else { return };
        let rows = fetch.partitions()[partition].snapshot;
        let is_incomplete =
            matches!(&body, PeerBody::EntriesChunk(chunk) if lacks_entries(chunk, rows));
        match fetch.receive(partition as u32, body) {
            Ok(None) => {}
            Ok(Some(part)) if !has_gap => {
                backup.parts[partition].push(part);
                backup.heard_at = self.now;
                self.at(self.now + self.plan.link_delay.0, Event::Backup);
            }
            Err(what) if !is_incomplete && !self.may_have_wrong_rows() => {
                self.violated(INVARIANT, what)
            }
            // A machine that has replaced another one lacks the old entries for a while.
            Ok(Some(_)) | Err(_) => {
                self.tally.reach("backups: from a machine that lacks entries");
                self.backup = None;
            }
        }
    }

    fn finish_backup(
        &mut self,
        Backup { parts, acknowledged, .. }: Backup,
    ) -> Result<(), Violation> {
        let failed = |fault: Fault| (INVARIANT, fault.to_string());
        let mut machine = Machine::new(0, 0, NODE, Bootstrap::Single);
        machine.keyring = self.erasures.keyring.original();
        for (partition, parts) in parts.into_iter().enumerate() {
            let disk = machine.disk_of(partition, &self.plan).map_err(failed)?;
            let mut restored = RestoredPartition::new(disk, self.plan.log_options(NODE));
            let add = |part| match part {
                Part::Rows(chunk) => restored.add_rows(*chunk),
                Part::OldEntries(chunk) | Part::LaterEntries(chunk) => restored.add_chunk(chunk),
            };
            parts.into_iter().try_for_each(add).and_then(|()| restored.finish()).map_err(failed)?;
        }
        let mut copies = self.open_backup(&machine.disk, &machine.keyring).map_err(failed)?;
        let cut = consistent_cut::find(&[self.cluster()], &mut copies, &mut |_, _, _| {})
            .map_err(failed)?;
        let ends = cut.ends.iter().zip(&copies).zip(&acknowledged);
        if !cut.misfits.is_empty()
            || ends.into_iter().any(|((end, copy), at)| end.last < copy.checkpoint().max(*at))
        {
            let rows = Vec::from_iter(copies.iter().map(Survivor::checkpoint));
            return Err((
                INVARIANT,
                format!("{acknowledged:?} were acknowledged, the rows are of {rows:?}: {cut:?}"),
            ));
        }
        self.tally.meet(Capability::Backups);
        self.tally.reach("backups: complete");
        self.last_backup = Some(machine.disk);
        Ok(())
    }

    /// Opens a copy of each partition of a backup.
    pub(crate) fn open_backup(
        &self,
        disk: &MemoryDisk,
        keyring: &Keyring,
    ) -> Result<Vec<Survivor>, Fault> {
        let open = |partition| self.plan.open_survivor((disk, NODE), keyring, partition);
        (0..self.partitions.len()).map(open).collect()
    }
}

/// Returns true if a chunk lacks the requested entry. Only the start of the log may be missing,
/// up to the entry of the rows.
fn lacks_entries(chunk: &EntriesChunk, rows: LogIndex) -> bool {
    match &chunk.missing {
        Some(missing) => chunk.from > 1 || missing.last > rows.0,
        None => chunk.entries.first().is_none_or(|entry| entry.index != chunk.from),
    }
}
