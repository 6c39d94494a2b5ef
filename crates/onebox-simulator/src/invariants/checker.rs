//! Checks the invariants of one partition. The checker receives the entries of all replicas and the
//! responses to all clients. It passes the records of each tenant to its
//! [`history`](crate::invariants::tenants::history).

use std::collections::BTreeMap;
use std::ops::Range;

use onebox_replica::capabilities::events::EventPosition;
use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, KIND_DATA, Private, Record, RecordKind};
use onebox_replica::{AppliedEntry, RowChanges};
use onebox_service::attempt::{RequestId, RequestStatus};
use onebox_service::message::DeliveryRefused;
use onebox_service::timer::TimerFailed;
use onebox_service::workflow::Wake;
use onebox_service::{Address, Event, TenantId, Time, keyspace};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;
use prost::Message;

use crate::invariants::log::applied_by_a_majority::AppliedPositions;
use crate::invariants::log::checkpoints_have_their_members::Memberships;
use crate::invariants::log::erased_persons_are_gone::{ErasedPersons, erased_by};
use crate::invariants::log::erased_tenants_are_gone::ErasedIds;
use crate::invariants::log::formats_wait_for_activation::Formats;
use crate::invariants::log::functions_switch_in_the_log::ActiveModules;
use crate::invariants::log::one_leader_per_term::Leaders;
use crate::invariants::log::replicas_agree::AppliedEntries;
use crate::invariants::requests::acknowledged_writes_survive;
use crate::invariants::requests::refusals_change_nothing::RefusedRequests;
use crate::invariants::requests::requests_take_effect_once::CommittedRequests;
use crate::invariants::tenants::history::Commit;
use crate::invariants::tenants::persons::values::Unsealer;
use crate::invariants::tenants::{Role, Tenant, Tenants};
use crate::report::verdict::Violation;
use crate::workload::Call;

/// The platform's rows from a name to its serving id, and from each id to its name; see FORMAT.md.
const SERVED_ROW: u32 = 16;
const NAME_ROW: u32 = 33;
/// Microseconds after a leap of log time in which timers may still be late. A smaller step is no
/// leap.
const LEAP: u64 = 10_000_000;

#[derive(Default)]
pub(crate) struct Checker {
    pub(crate) partition: usize,
    pub(crate) entries: AppliedEntries,
    /// All committed entries, with the virtual times at which the first replica applied them.
    pub(crate) log: Vec<(LogEntry, u64)>,
    /// The events of all tenants in these entries.
    pub(crate) events: Vec<(TenantId, EventPosition)>,
    /// The tenant of each id.
    pub(crate) ids: BTreeMap<TenantId, usize>,
    pub(crate) leaders: Leaders,
    pub(crate) committed: CommittedRequests,
    pub(crate) positions: AppliedPositions,
    pub(crate) refused: RefusedRequests,
    /// Entries that a replica wrote to its log and that no replica has applied yet, by index and
    /// term.
    logged: BTreeMap<(u64, u64), LogEntry>,
    pub(crate) memberships: Memberships,
    pub(crate) functions: ActiveModules,
    pub(crate) formats: Formats,
    /// All keys, including those that the machines have destroyed.
    pub(crate) keys: Keys,
    pub(crate) erased: ErasedIds,
    pub(crate) persons: ErasedPersons,
    /// The entries from the first step of a migration to before its last one.
    pub(crate) migrating: Option<Range<LogIndex>>,
    timeline_begins: LogIndex,
    /// The log has the mark of a copy, and no later `resume`.
    pub(crate) is_copy: bool,
    time: Time,
    /// The log times at which many timers were overdue at once.
    leaps: Vec<Time>,
}

impl Checker {
    /// Checks entries that a replica writes to its log.
    pub(crate) fn entries_logged(&mut self, entries: &[LogEntry]) -> Result<(), Violation> {
        let applied = self.entries.last();
        for entry in entries.iter().filter(|entry| entry.index > applied) {
            let (index, term) = (entry.index.0, entry.term.0);
            if self.logged.entry((index, term)).or_insert_with(|| entry.clone()).data != entry.data
            {
                let message = format!(
                    "two replicas have different entries with index {index} and term {term}"
                );
                return Err(("logs match", message));
            }
        }
        Ok(())
    }

    /// Returns true if the state after an entry may have a migration in progress.
    pub(crate) fn is_migrating_at(&self, index: LogIndex) -> bool {
        self.migrating.as_ref().is_some_and(|entries| entries.contains(&index))
    }

    /// Returns true if a log that ends at an entry lacks the beginning of the timeline. Its node is
    /// still joining, and no survivor of this cluster.
    pub(crate) fn is_before_timeline(&self, last: LogIndex) -> bool {
        last < self.timeline_begins
    }

    /// Returns true if the timers of a state may not have caught up with its time.
    pub(crate) fn is_after_leap(&self, time: Time) -> bool {
        self.leaps.iter().any(|leap| (leap.0..leap.0 + LEAP).contains(&time.0))
    }

    /// Replaces the digest of a partial state by that of the whole state. After the last erasure,
    /// no state may be partial, so the entry stays unchanged.
    pub(crate) fn with_whole_digest(&self, entry: AppliedEntry) -> AppliedEntry {
        let may_differ = entry.is_partial && self.erased.ends_after(entry.index);
        let known = may_differ.then(|| self.entries.get(entry.index)).flatten();
        known.map_or(entry, |known| AppliedEntry {
            digest: known.digest,
            is_partial: known.is_partial,
            ..entry
        })
    }

    /// Checks an entry that a replica applied at the virtual time `at`.
    pub(crate) fn entry_applied(
        &mut self,
        (machine, at): (usize, u64),
        applied: AppliedEntry,
        tenants: &mut Tenants,
    ) -> Result<(), Violation> {
        let index = applied.index;
        if !self.entries.add(machine, self.with_whole_digest(applied))? {
            // The requests of this entry were checked when the first replica applied it.
            return Ok(());
        }
        let entry = self.logged.remove(&(index.0, applied.term.0));
        let entry = entry.filter(|_| index.0 == self.log.len() as u64 + 1).ok_or_else(|| {
            ("logs match", format!("machine {machine} applied entry {index}, which is in no log"))
        })?;
        self.logged = self.logged.split_off(&(index.0 + 1, 0));
        // Other entries begin a term or change the membership.
        let has_requests = entry.kind == KIND_DATA && !entry.data.is_empty();
        let checked = has_requests.then(|| self.add_requests((index, at), &entry.data, tenants));
        self.log.push((entry, at));
        checked.unwrap_or(Ok(()))
    }

    fn add_requests(
        &mut self,
        (index, at): (LogIndex, u64),
        data: &[u8],
        tenants: &mut Tenants,
    ) -> Result<(), Violation> {
        let undecodable = |message| ("entries can be decoded", message);
        let decrypted = decrypt_entry(&self.keys, data).map_err(undecodable)?;
        let decoded = Entry::decode(&decrypted).map_err(undecodable)?;
        let time = decoded.header.time;
        self.formats.add(index, &decoded)?;
        if is_leap(std::mem::replace(&mut self.time, time), time) {
            self.leaps.push(time);
        }
        let commit = Commit { partition: self.partition, index, time, at };
        for record in decoded.records() {
            let record = record.map_err(undecodable)?;
            let private = record.private().map_err(undecodable)?;
            self.add_platform_record(commit, (&record, &private), tenants)?;
            self.erased.check(index, &record)?;
            let Some(tenant) = self.ids.get(&record.tenant) else { continue };
            let (retention, tenant) = (tenants.key_retention, &mut tenants.all[*tenant]);
            self.persons.add(&tenant.name, &record, &private);
            self.add_tenant_record((commit, retention), (&record, &private), tenant)
                .map_err(|(invariant, what)| (invariant, format!("{}: {what}", tenant.name)))?;
            let erased = erased_by(&record, &private);
            tenant.history.persons.owners.erased.extend(erased.iter().cloned());
            tenant.history.clear_values.erased.extend(erased);
        }
        Ok(())
    }

    fn add_platform_record(
        &mut self,
        commit: Commit,
        (record, private): (&Record<'_>, &Private<'_>),
        tenants: &mut Tenants,
    ) -> Result<(), Violation> {
        let (index, request) = (commit.index, private.request);
        if record.kind == RecordKind::Migrate {
            self.migrating.get_or_insert(index..index).end = index;
        } else if record.kind == RecordKind::Function {
            self.functions.add(request.into_stored(), &*tenants.all[0].workload)?;
        } else if record.kind == RecordKind::BeginTimeline {
            self.timeline_begins = index;
            self.erased.begin_timeline(index);
        } else if record.kind == RecordKind::MarkCopy {
            self.is_copy = !request.into_stored().is_empty();
        } else if record.kind == RecordKind::ResumeOutgoing {
            self.is_copy = false;
        } else if record.kind == RecordKind::PlaceTenant {
            touch(tenants, request.into_stored(), commit).1.history.is_placed = true;
        } else if record.kind == RecordKind::CreateTenant {
            let id = id_in(private.response.into_stored()).expect("the response is an id");
            self.add_id(commit, (id, request.into_stored()), tenants);
            touch(tenants, request.into_stored(), commit)
                .1
                .history
                .serve(self.partition, Some(id))?;
        } else if record.kind == RecordKind::Removal {
            if let Some(name) = self.erased.add_removal(index, request.into_stored()) {
                let (number, tenant) = touch(tenants, &name, commit);
                tenant.history.serve(self.partition, None)?;
                let ids = self.ids.iter().filter(|(_, of)| **of == number);
                self.erased.begin(&tenant.name, ids.map(|(id, _)| *id));
            }
        } else if record.kind == RecordKind::MoveTenant {
            self.add_move(
                commit,
                RowChanges::decode(request.into_stored()).expect("it was applied"),
                tenants,
            )?;
        }
        Ok(())
    }

    fn add_move(
        &mut self,
        commit: Commit,
        rows: RowChanges,
        tenants: &mut Tenants,
    ) -> Result<(), Violation> {
        // Only the last change of a row counts.
        for (key, value) in
            BTreeMap::from_iter(rows.changes.into_iter().map(|it| (it.key, it.value)))
        {
            let parts = keyspace::split(&key).filter(|it| it.tenant == TenantId::PLATFORM);
            let Some((row, mut fields)) = parts.map(|it| (it.index, it.fields)) else { continue };
            if let (NAME_ROW, Some(name)) = (row, &value) {
                let id = keyspace::unpack_first(&mut fields).expect("the key has an id");
                self.add_id(commit, (TenantId(id), name), tenants);
            } else if row == SERVED_ROW {
                let name: String = keyspace::unpack_first(&mut fields).expect("the key has a name");
                let history = &mut touch(tenants, name.as_bytes(), commit).1.history;
                history.serve(self.partition, value.as_deref().and_then(id_in))?;
                self.leaps.extend(is_leap(history.time, commit.time).then_some(commit.time));
            }
        }
        Ok(())
    }

    fn add_id(&mut self, commit: Commit, (id, name): (TenantId, &[u8]), tenants: &mut Tenants) {
        let (number, tenant) = touch(tenants, name, commit);
        if self.ids.insert(id, number).is_none() {
            tenant.history.ids.push((self.partition, id));
        }
    }

    fn add_tenant_record(
        &mut self,
        (commit, retention): (Commit, u64),
        (record, private): (&Record<'_>, &Private<'_>),
        tenant: &mut Tenant,
    ) -> Result<(), Violation> {
        add_reply((record, private), tenant)?;
        if let Some(fields) = tenant.workload.service().personal_fields() {
            let unsealer = Unsealer::new(fields, &self.keys, &tenant.name);
            let checked = tenant.history.persons.add(&unsealer, record.method, private);
            checked.or_else(|it| if tenant.checks_persons { Err(it) } else { Ok(()) })?;
        }
        let Tenant { history, accepted, topic, role, .. } = tenant;
        history.commits.push(commit);
        history.calls.extend((record.kind == RecordKind::Call).then_some(commit));
        history.add((commit, retention), record, private)?;
        let position = |number| EventPosition { entry: commit.index, number };
        self.events.extend(private.events().map(|event| (record.tenant, position(event.number))));
        if record.kind == RecordKind::Delivery {
            let rows = RowChanges::decode(private.request.into_stored())
                .expect("a replica has applied it");
            history.add_delivery(record.tenant, &rows, (accepted, &topic.written))?;
        }
        if record.kind == RecordKind::Call {
            self.committed.add(commit.index, record, private)?;
            self.committed.erasable.extend(
                (*role == Role::ShortLived)
                    .then_some(((record.session, record.sequence), record.tenant)),
            );
            self.refused.check_committed(record)?;
        }
        self.compare_with_model(commit.time, (record, private), tenant).map_err(|message| {
            let place = format!("{} in entry {}", record.method, commit.index);
            ("the workload's checks", format!("{place}: {message}"))
        })
    }

    /// Passes a record to the workload of its tenant, if the record is that of a successful
    /// feature.
    fn compare_with_model(
        &self,
        time: Time,
        (record, private): (&Record<'_>, &Private<'_>),
        Tenant { workload, modules, history, name, .. }: &mut Tenant,
    ) -> Result<(), String> {
        if !matches!(record.kind, RecordKind::Call | RecordKind::Timer | RecordKind::Received)
            || Wake::of(private.request.into_stored()).is_some()
            || private.events().any(|it| [TimerFailed::ID, DeliveryRefused::ID].contains(&it.id))
        {
            return Ok(());
        }
        let Some(method) = workload.service().schema().method(record.method) else { return Ok(()) };
        let [body, response] = [private.request, private.response]
            .map(|it| history.clear_values.open(&self.keys, name, it.into_stored()));
        let call = Call { method, body, read_only: false, always_writes: false };
        self.functions.tell(modules, &mut **workload);
        workload.set_time(time);
        workload.set_caller(&private.caller(record.caller));
        workload.committed(&call, &response)
    }

    /// Checks the status that a replica reported for a request. `Pending` proves nothing, because
    /// the request may still take effect. `Forgotten` proves nothing, because the replica no longer
    /// stores the outcome.
    pub(crate) fn status_reported(
        &mut self,
        id: RequestId,
        status: &RequestStatus,
    ) -> Result<(), Violation> {
        match status {
            RequestStatus::TookEffect { response, .. } => {
                acknowledged_writes_survive::check(id, self.committed.find(id), response, true)
            }
            RequestStatus::NoEffect => self.refused.add(id, &self.committed),
            RequestStatus::Pending | RequestStatus::Forgotten => Ok(()),
        }
    }
}

/// Passes a request that a tenant has received from itself to the model of its outside calls.
fn add_reply(
    (record, private): (&Record<'_>, &Private<'_>),
    tenant: &mut Tenant,
) -> Result<(), Violation> {
    if record.kind != RecordKind::Received {
        return Ok(());
    }
    let schema = tenant.workload.service().schema();
    let is_own = record.caller == Address::new(schema.name, &tenant.name).caller().name;
    if !is_own {
        return Ok(());
    }
    let request = (
        schema.method(record.method).map_or("", |it| schema.info(it).request),
        private.request.into_stored(),
    );
    let fields = tenant.workload.service().personal_fields();
    let Tenant { history, provider, checks_persons, .. } = tenant;
    let may_withdraw = |key: &str| !*checks_persons || history.persons.may_withdraw(key);
    history.outside_calls.add_reply(request, provider, fields, &may_withdraw)
}

/// Returns the tenant that an entry names, and its position.
fn touch<'t>(tenants: &'t mut Tenants, name: &[u8], commit: Commit) -> (usize, &'t mut Tenant) {
    let number = tenants.named(&String::from_utf8_lossy(name)).expect("the operator has named it");
    tenants.all[number].history.commits.push(commit);
    (number, &mut tenants.all[number])
}

fn id_in(bytes: &[u8]) -> Option<TenantId> {
    bytes.try_into().ok().map(u64::from_be_bytes).map(TenantId)
}

/// Returns true if timers may be overdue after this step of log time. There are none at the time 0.
fn is_leap(before: Time, after: Time) -> bool {
    before > Time(0) && after.0 > before.0 + LEAP
}
