//! Checks the records of a tenant in the order of their commits, whatever their partitions and ids.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, KIND_DATA, RecordKind};
use onebox_replica::tenant_move::{Location, Residence, is_moving};
use onebox_service::{Keyspace, TenantId, Time, execute, keyspace};
use onebox_store::log::LogEntry;
use onebox_store::state::View;
use onebox_store::{LogIndex, Term};

use super::machines::READABLE;
use super::{TENANT, World};
use crate::invariants::events_are_numbered::EventNumbers;
use crate::invariants::messages_execute_once::{self, Messages};
use crate::invariants::replicas_agree::AppliedEntries;
use crate::invariants::timers_fire_once::Timers;
use crate::invariants::{Violation, bytes_are_counted, responses_are_linearizable};
use crate::keyring::Keyring;
use crate::machine::{ReplicaId, START};
use crate::turn_effects::TurnEffects;
use crate::workload::{Operation, Workload};

/// The first id of the tenant that moves. The invariants see all its records under this id.
const FIRST_ID: TenantId = TenantId(2);
const MOVES_END: &str = "moves end, and leave one copy";

#[derive(Default)]
pub(super) struct History {
    pub(super) operations: Vec<Operation>,
    pub(super) messages: Messages,
    /// The committed entries with requests, and their partitions.
    pub(super) entries: Vec<(usize, LogEntry)>,
    logged: BTreeMap<(usize, LogIndex, Term), Vec<u8>>,
    applied: BTreeMap<usize, AppliedEntries>,
    event_numbers: EventNumbers,
    timers: Timers,
    /// The committed writes of registers. Each write has another value.
    writes: BTreeSet<Vec<u8>>,
    /// The partition, the id and the entry of each record of the tenant that has events.
    records: Vec<(u32, TenantId, u64)>,
    time: Time,
    /// Keeps the keys of erased tenants.
    keyring: Keyring,
}

impl History {
    pub(super) fn new(keyring: Keyring) -> History {
        History { keyring, ..History::default() }
    }

    pub(super) fn observe(
        &mut self,
        id: ReplicaId,
        effects: &TurnEffects,
    ) -> Result<(), Violation> {
        let entries = effects.frame.iter().flat_map(|frame| &frame.batch.entries);
        for entry in entries.filter(|entry| entry.kind == KIND_DATA && !entry.data.is_empty()) {
            self.logged.insert((id.partition, entry.index, entry.term), entry.data.clone());
        }
        for entry in &effects.applied {
            if self.applied.entry(id.partition).or_default().add(id.machine, *entry)?
                && let Some(data) = self.logged.remove(&(id.partition, entry.index, entry.term))
            {
                self.committed(id.partition as u32, entry.index, &data)?;
                let (index, term) = (entry.index, entry.term);
                self.entries.push((id.partition, LogEntry { index, term, kind: KIND_DATA, data }));
            }
        }
        Ok(())
    }

    fn committed(&mut self, partition: u32, index: LogIndex, data: &[u8]) -> Result<(), Violation> {
        let undecodable = |message| ("entries can be decoded", message);
        let data =
            decrypt_entry(&self.keyring.keys(partition as usize), data).map_err(undecodable)?;
        let entry = Entry::decode(&data).map_err(undecodable)?;
        for record in entry.records() {
            let mut record = record.map_err(undecodable)?;
            let private = record.private().map_err(undecodable)?;
            let place = || format!("{} in entry {index} of partition {partition}", record.method);
            if record.tenant >= FIRST_ID && record.event_count > 0 {
                self.records.push((partition, record.tenant, index.0));
                if std::mem::replace(&mut self.time, entry.header.time) > entry.header.time {
                    return Err(("the time of a tenant never goes back", place()));
                }
            }
            let is_write = record.kind == RecordKind::Call && record.method.starts_with("Write");
            if is_write && !self.writes.insert(private.request.to_vec()) {
                return Err(("requests take effect once", place()));
            }
            record.tenant = record.tenant.min(FIRST_ID);
            self.event_numbers.add(index, &record)?;
            self.timers.add(entry.header.time, &record, &private)?;
            self.messages.add(&record, &private);
        }
        Ok(())
    }

    /// Returns true if an operation has written a register.
    pub(super) fn is_committed(&self, operation: usize) -> bool {
        self.writes.contains(&self.operations[operation].call.body)
    }

    /// Follows the residences as a subscriber does. Returns the last location.
    fn follow_events(&self, views: &[&View]) -> Result<Location, Violation> {
        let first = Location { tenant: FIRST_ID.0, ..Location::default() };
        let (mut at, mut records) = (first, self.records.iter().peekable());
        loop {
            let found = Residence::find(views[at.partition as usize], at.id()).expect(READABLE);
            let (_, residence) = found.unwrap_or_default();
            let entries =
                at.after_entry + 1..=residence.next.map_or(u64::MAX, |_| residence.last_entry);
            let is_read = |(partition, id, entry): &&(u32, TenantId, u64)| {
                (*partition, *id) == (at.partition, at.id()) && entries.contains(entry)
            };
            while records.next_if(is_read).is_some() {}
            match (residence.next, records.peek()) {
                (Some(next), _) => at = next,
                (None, None) if residence.origin.unwrap_or(at) == first => return Ok(at),
                (None, missed) => {
                    return Err((
                        "subscribers find all events",
                        format!("{missed:?} after {at:?}"),
                    ));
                }
            }
        }
    }
}

impl World {
    /// Checks the conditions that hold once the cluster has finished all work.
    pub(super) fn check_end(&self) -> Result<(), Violation> {
        for machine in &self.machines {
            let process =
                machine.process.as_ref().ok_or((MOVES_END, "a machine is off".to_owned()))?;
            let views = Vec::from_iter(process.replicas.iter().map(|it| it.replica.view()));
            let last = self.history.follow_events(&views)?;
            for (partition, view) in (0..).zip(views) {
                let serves = partition == last.partition && !self.erases;
                self.check_partition(view, serves.then_some(last.id()))?;
            }
        }
        if self.erases {
            return Ok(());
        }
        self.history.timers.check_overdue(Time(START + self.now))?;
        messages_execute_once::check(&[&self.history.messages], self.workload.service().schema())
    }

    fn check_partition(&self, view: &View, expected: Option<TenantId>) -> Result<(), Violation> {
        let served = onebox_replica::tenant(view, TENANT).expect(READABLE);
        let (is_moving, mut left) = (is_moving(view, TENANT).expect(READABLE), BTreeSet::new());
        let scanned = view.scan(&keyspace::key(FIRST_ID, 0, 0, &()), &[0xff], &mut |key, _| {
            let other = keyspace::tenant_of(key).filter(|id| Some(*id) != expected);
            // Retained responses come before the idempotency keys, and expire later.
            left.extend(other.filter(|id| key >= &keyspace::key(*id, 0, 3, &())[..]));
            ControlFlow::Continue(())
        });
        scanned.expect(READABLE);
        if served != expected || is_moving || !left.is_empty() {
            let message = format!(
                "serves {served:?} for {expected:?}; moving: {is_moving}; other rows: {left:?}"
            );
            return Err((MOVES_END, message));
        }
        let Some(tenant) = served else { return Ok(()) };
        bytes_are_counted::check(view, tenant)?;
        let checked = execute::with_reader(
            &*self.workload.service(),
            view,
            &self.context(view, tenant),
            |it| self.workload.check_state(it),
        );
        checked.expect(READABLE).map_err(|message| ("the workload's checks", message))
    }

    pub(super) fn check_responses(&mut self) -> Result<(), Violation> {
        if responses_are_linearizable::check((1, &self.workload), &self.history.operations)? > 0 {
            self.count("runs with too many unknown outcomes to decide their linearizability");
        }
        Ok(())
    }
}
