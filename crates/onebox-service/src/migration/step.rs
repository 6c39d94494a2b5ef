//! The logged steps of a migration. The leader selects them, and every replica executes them.
//!
//! Invariant: the rows that a step writes depend only on the step and on the state. A step of a
//! tenant writes only rows of that tenant. A step of the partition reads no rows of tenants, so it
//! has the same result after an erasure.

use std::borrow::Cow;
use std::ops::{ControlFlow, Range};
use std::rc::Rc;

use prost::{Message, Oneof};

use super::code::MigrationCode;
use super::conversion::Converting;
use super::fill::{self, Fill};
use super::progress::{EventPosition, PartitionProgress, Phase, Stage, TenantProgress};
use super::rebuild::{self, Comparison, SCRATCH_TABLES};
use super::{Kind, Migration, Obstacle};
use crate::author::logged_rows::{self, Logging};
use crate::author::pushed::active_schema;
use crate::keyspace::Direction;
use crate::person::Persons;
use crate::personal::{ErasedValues, Respelling, SealingProgress, active_fields};
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::OUTDATED_ROW;
use crate::values::budget::UNLIMITED;
use crate::values::failure::guarded;
use crate::{EventId, Failure, Fault, Keyspace, KeyspaceMut, Refusal, Service, TenantId, Time};

/// A step, as the log stores it.
#[derive(Clone, PartialEq, Message)]
pub struct Step {
    /// The work of the step.
    #[prost(oneof = "Action", tags = "1, 2, 3, 4, 5, 6, 7")]
    pub action: Option<Action>,
}

/// The kinds of steps. All but the first belong to a tenant.
#[derive(Clone, PartialEq, Oneof)]
#[expect(clippy::large_enum_variant, reason = "only one step exists at a time")]
pub enum Action {
    /// Replaces the row of the partition.
    #[prost(message, tag = "1")]
    Partition(PartitionProgress),
    /// Sets the tenant's own choice: true for the new tables. A failed tenant tries again.
    #[prost(bool, tag = "2")]
    Choose(bool),
    /// Does the next background work.
    #[prost(message, tag = "3")]
    Advance(Quantum),
    /// Applies earlier events to the new tables of a rebuild.
    #[prost(message, tag = "4")]
    Replay(Replay),
    /// Stores the problem at which a step has failed on the leader.
    #[prost(string, tag = "5")]
    Fail(String),
    /// Repeats the writes of a step that only the leader has executed.
    #[prost(bytes, tag = "6")]
    Copy(Vec<u8>),
    /// Deletes rows and entries of a dropped table.
    #[prost(message, tag = "7")]
    Wipe(KeyRange),
}

/// Keys of one tenant.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct KeyRange {
    /// The first key.
    #[prost(bytes = "vec", tag = "1")]
    pub from: Vec<u8>,
    /// The key after the last one.
    #[prost(bytes = "vec", tag = "2")]
    pub to: Vec<u8>,
}

impl KeyRange {
    /// Returns the keys of a [dropped table](super::fill::DroppedTable).
    pub fn of_dropped(tenant: TenantId, table: u32) -> KeyRange {
        let key = |table, index| keyspace::key(tenant, table, index, &());
        let to = if table == SCRATCH_TABLES { key(u32::MAX, u32::MAX) } else { key(table + 1, 0) };
        KeyRange { from: key(table, 0), to }
    }

    /// Returns the beginning that has the rows of one step, or `None` if the range has no rows.
    ///
    /// # Errors
    /// Returns a fault if a row cannot be read.
    pub fn first_step(self, space: &dyn Keyspace, quantum: Quantum) -> Result<Option<Self>, Fault> {
        let Page { rows, next } = Page::read(space, &self.from, &self.to, quantum)?;
        Ok(rows.into_iter().next().map(|(from, _)| KeyRange { from, to: next.unwrap_or(self.to) }))
    }

    fn delete(&self, space: &mut dyn KeyspaceMut) -> Result<usize, Fault> {
        let all = Quantum { rows_max: u32::MAX, bytes_max: u32::MAX };
        let rows = Page::read(&*space, &self.from, &self.to, all)?.rows;
        rows.iter().try_for_each(|(key, _)| space.delete(key)).map(|()| rows.len())
    }
}

/// The size of a step. The log stores it, so that a changed setting does not change a replay.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Quantum {
    /// The step ends after this number of rows; at least 1.
    #[prost(uint32, tag = "1")]
    pub rows_max: u32,
    /// The step ends when its rows have at least this size together; at least 1.
    #[prost(uint32, tag = "2")]
    pub bytes_max: u32,
}

/// Earlier events of a tenant.
#[derive(Clone, PartialEq, Message)]
pub struct Replay {
    /// The position that the tenant must have.
    #[prost(message, required, tag = "1")]
    pub from: EventPosition,
    /// The position after the events.
    #[prost(message, required, tag = "2")]
    pub to: EventPosition,
    /// The events.
    #[prost(message, repeated, tag = "3")]
    pub events: Vec<PastEvent>,
    /// The tenant has no further events. The leader sets this field.
    #[prost(bool, tag = "4")]
    pub is_last: bool,
}

/// An event with its log time.
#[derive(Clone, PartialEq, Message)]
pub struct PastEvent {
    /// The log time.
    #[prost(fixed64, tag = "1")]
    pub time: u64,
    /// The id in the schema.
    #[prost(uint32, tag = "2")]
    pub id: u32,
    /// The encoded event.
    #[prost(bytes = "vec", tag = "3")]
    pub data: Vec<u8>,
}

/// The background work that a tenant needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// Waits for [`Action::Replay`].
    AwaitEvents,
    /// Changes only the phase.
    Enter(Phase),
    /// Compares rows with their scratch copies.
    Compare,
    /// Converts old rows.
    Convert,
    /// Fills new tables, fields and indexes from the rows.
    Fill,
    /// Restores outdated old rows.
    Restore,
    /// Deletes new rows.
    Discard,
    /// Deletes old rows.
    Wipe,
}

/// Returns the next work of a tenant, or `None` if it has reached its goal or has a problem. `kind`
/// is `None` if the migration is finished.
pub fn next_work(
    kind: Option<Kind>,
    partition: &PartitionProgress,
    row: Option<&TenantProgress>,
) -> Option<Work> {
    let (kind, is_cancelling) = match partition.stage() {
        Stage::Idle => return None,
        Stage::Finished => return row.map(|_| Work::Wipe),
        Stage::Cancelling if row.is_none() => return None,
        Stage::Running | Stage::Cancelling if partition.fill.is_some() => {
            return next_work_of_fill(partition.running_fill(), &row.cloned().unwrap_or_default());
        }
        Stage::Cancelling => (kind?, true),
        Stage::Running => (kind?, false),
    };
    let tenant = row.cloned().unwrap_or_default();
    let unless_failed = |work| tenant.problem.is_none().then_some(work);
    match (tenant.phase(), partition.wants_new(&tenant)) {
        (Phase::Discarding, _) => Some(Work::Discard),
        (Phase::Old | Phase::Comparing | Phase::Ready, _) if is_cancelling => {
            Some(Work::Enter(Phase::Discarding))
        }
        (Phase::Old, _) if kind == Kind::Rebuild => unless_failed(Work::AwaitEvents),
        (Phase::Old | Phase::Restoring, true) => Some(Work::Enter(Phase::Converting)),
        (Phase::Comparing, _) => unless_failed(Work::Compare),
        (Phase::Ready, true) => unless_failed(Work::Enter(Phase::Switched)),
        (Phase::Converting, true) => unless_failed(Work::Convert),
        (Phase::Switched, false) if kind == Kind::Rebuild => Some(Work::Enter(Phase::Ready)),
        (Phase::Converting | Phase::Switched, false) => Some(Work::Enter(Phase::Restoring)),
        (Phase::Restoring, false) => unless_failed(Work::Restore),
        (Phase::Old | Phase::Ready, false) | (Phase::Switched, true) | (Phase::Filling, _) => None,
    }
}

/// `running` is `None` if the fill is being cancelled.
fn next_work_of_fill(running: Option<&Fill>, tenant: &TenantProgress) -> Option<Work> {
    match (tenant.phase(), running) {
        (Phase::Discarding, _) => Some(Work::Discard),
        (_, None) => Some(Work::Enter(Phase::Discarding)),
        _ if tenant.problem.is_some() => None,
        (Phase::Old, Some(fill)) if !fill.replays => Some(Work::Enter(Phase::Filling)),
        (Phase::Old, Some(_)) => Some(Work::AwaitEvents),
        (Phase::Filling, Some(_)) => Some(Work::Fill),
        (_, Some(_)) => None,
    }
}

/// Returns true if a step would run code of the service.
///
/// # Errors
/// Returns a fault if a row cannot be read.
pub fn runs_code(
    service: &dyn Service,
    space: &dyn Keyspace,
    tenant: TenantId,
    action: &Action,
) -> Result<bool, Fault> {
    if !matches!(action, Action::Advance(_)) {
        return Ok(matches!(action, Action::Replay(_)));
    }
    let kind =
        Migration::pending(active_schema(service, space)?, space)?.map(|migration| migration.kind);
    let (partition, row) = (PartitionProgress::read(space)?, TenantProgress::read(space, tenant)?);
    Ok(matches!(next_work(kind, &partition, row.as_ref()), Some(Work::Convert | Work::Restore)))
}

/// Executes a step. Returns the number of rows or events that it has processed.
///
/// # Errors
/// Code of the service has panicked, or a row cannot be read. The caller must undo the step.
pub fn execute(
    service: &dyn Service,
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    action: &Action,
) -> Result<usize, Failure> {
    execute_with(service, space, tenant, action, None)
}

fn execute_with(
    service: &dyn Service,
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    action: &Action,
    respelling: Option<Respelling>,
) -> Result<usize, Failure> {
    if let Action::Partition(row) = action {
        return row.write(space).map(|()| 0).map_err(Failure::Fault);
    }
    if let Action::Wipe(range) = action {
        return range.delete(space).map_err(Failure::Fault);
    }
    if let Action::Copy(rows) = action {
        let invalid = || Failure::Bug("the logged rows are invalid".to_owned());
        let writes = logged_rows::decode(rows).ok_or_else(invalid)?;
        return logged_rows::copy(&writes, space).map(|()| writes.len()).map_err(Failure::Fault);
    }
    guarded(|| {
        let mut step = TenantStep::begin(service, space, tenant).map_err(Failure::Fault)?;
        step.respelling = respelling;
        let phase = step.progress.phase();
        let rows = step.execute(action)?;
        // The migration may have written outdated values behind the position of the sealing.
        if step.respelling.is_some() && step.progress.phase() != phase {
            SealingProgress::restart(step.space, tenant)?;
        }
        step.end().map_err(Failure::Fault)?;
        Ok(rows)
    })
}

/// Like [`execute`], and also returns the step that copies the writes. Returns `None` if these
/// exceed `bytes_max`. The caller must undo the step then.
///
/// No follower repeats the step, so it can use keys: old events reach `apply` sealed.
///
/// # Errors
/// As for [`execute`].
pub fn execute_for_copy(
    service: &dyn Service,
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    action: &Action,
    bytes_max: usize,
) -> Result<Option<(usize, Action)>, Failure> {
    let respelling =
        Respelling::of(active_fields(service, space)?, space, ErasedValues::Comparable)?;
    let mut logging = Logging::new(space, bytes_max);
    let result = execute_with(service, &mut logging, tenant, action, respelling);
    if logging.is_full {
        return Ok(None);
    }
    Ok(Some((result?, Action::Copy(logging.rows))))
}

struct TenantStep<'s> {
    service: &'s dyn Service,
    space: &'s mut dyn KeyspaceMut,
    tenant: TenantId,
    migration: Option<Migration>,
    partition: PartitionProgress,
    progress: TenantProgress,
    /// The tenant has no rows of the migration anymore.
    has_ended: bool,
    respelling: Option<Respelling>,
}

impl<'s> TenantStep<'s> {
    fn begin(
        service: &'s dyn Service,
        space: &'s mut dyn KeyspaceMut,
        tenant: TenantId,
    ) -> Result<TenantStep<'s>, Fault> {
        let migration = Migration::pending(active_schema(service, space)?, space)?;
        let partition = PartitionProgress::read(space)?;
        let progress = partition.stored_row(space, tenant)?.unwrap_or_default();
        Ok(TenantStep {
            service,
            space,
            tenant,
            migration,
            partition,
            progress,
            has_ended: false,
            respelling: None,
        })
    }

    fn end(mut self) -> Result<(), Fault> {
        if !self.partition.is_abandoned(&self.progress) {
            self.progress.version = self.partition.version;
        }
        match self.has_ended {
            true => TenantProgress::delete(self.space, self.tenant),
            false => self.progress.write(self.space, self.tenant),
        }
    }

    fn migration(&self) -> Migration {
        self.migration.expect("the schema of this build has the migration")
    }

    fn execute(&mut self, action: &Action) -> Result<usize, Failure> {
        match action {
            Action::Partition(_) | Action::Copy(_) | Action::Wipe(_) => {
                unreachable!("the step needs no progress")
            }
            Action::Advance(quantum) => return self.advance(*quantum),
            Action::Replay(replay) => return self.replay(replay),
            Action::Fail(problem) => self.progress.problem = Some(Obstacle::step_failed(problem)),
            Action::Choose(wants_new) => {
                (self.progress.wants_new, self.progress.epoch) = (*wants_new, self.partition.epoch);
                // The new rows of a failed rebuild lack events.
                if self.progress.problem.take().is_some() && self.migration().kind == Kind::Rebuild
                {
                    self.progress.enter(Phase::Discarding);
                }
            }
        }
        Ok(0)
    }

    fn replay(&mut self, replay: &Replay) -> Result<usize, Failure> {
        let code = self.code()?;
        let (migration, respelling) = (code.migration, code.respelling(self.respelling.as_ref()));
        let sealed = self.sealed_events(&code, respelling.as_ref(), &replay.events)?;
        let events = replay.events.iter().zip(&sealed);
        let events = events.map(|(it, data)| (Time(it.time), EventId(it.id), &data[..]));
        let standby = (self.tenant, migration.version);
        match rebuild::apply(&code, self.space, standby, events, respelling.map(Rc::new)) {
            Ok(()) => {}
            Err((id, Failure::Bug(message) | Failure::Refused(Refusal { message, .. }))) => {
                let name = migration.schema.event_name(id);
                let (version, after) = (migration.version, replay.from.last_event);
                let code = match self.partition.fill {
                    Some(_) => "the new apply".to_owned(),
                    None => format!("version {version} of apply"),
                };
                return Err(Failure::Bug(format!(
                    "{code} fails on {name} after event {after}: {message}"
                )));
            }
            Err((_, failure)) => return Err(failure),
        }
        self.progress.events = replay.to;
        if replay.is_last {
            let is_fill = self.partition.fill.is_some();
            self.progress.enter(if is_fill { Phase::Filling } else { Phase::Comparing });
        }
        Ok(replay.events.len())
    }

    fn sealed_events<'e>(
        &self,
        code: &MigrationCode<'_>,
        respelling: Option<&Respelling>,
        events: &'e [PastEvent],
    ) -> Result<Vec<Cow<'e, [u8]>>, Fault> {
        let Some((fields, respelling)) = code.personal.zip(respelling) else {
            return Ok(events.iter().map(|it| Cow::Borrowed(&it.data[..])).collect());
        };
        let space: &dyn Keyspace = &*self.space;
        let persons = Persons::of(space, self.tenant)?;
        let seal = |event: &'e PastEvent| {
            let name = fields.event_name(EventId(event.id)).unwrap_or_default();
            Ok(respelling.respell((&persons, space), name, &[], &event.data)?.message)
        };
        events.iter().map(seal).collect()
    }

    fn advance(&mut self, quantum: Quantum) -> Result<usize, Failure> {
        let kind = self.migration.map(|migration| migration.kind);
        Ok(match next_work(kind, &self.partition, Some(&self.progress)) {
            None | Some(Work::AwaitEvents) => 0,
            Some(Work::Enter(phase)) => {
                self.progress.enter(phase);
                0
            }
            Some(Work::Compare) => self.compare(quantum)?,
            Some(Work::Convert) => self.convert(quantum)?,
            Some(Work::Fill) => {
                let (fill, code) = (self.partition.running_fill(), self.code()?);
                let work = (fill.expect("only a fill has this work"), &code, self.tenant);
                fill::fill_next(work, self.space, &mut self.progress, quantum)?
            }
            Some(Work::Restore) => self.restore(quantum)?,
            Some(Work::Discard) => self.discard(quantum)?,
            Some(Work::Wipe) => {
                let rows = match &self.partition.fill {
                    Some(it) => {
                        fill::wipe_next((it, self.tenant), self.space, &mut self.progress, quantum)?
                    }
                    None => self.delete(self.partition.old_tables.clone(), quantum)?,
                };
                self.has_ended = rows == 0;
                rows
            }
        })
    }

    fn compare(&mut self, quantum: Quantum) -> Result<usize, Fault> {
        let position = &self.progress.position;
        let fields = active_fields(self.service, self.space)?.filter(|_| self.respelling.is_some());
        match rebuild::compare(
            self.migration(),
            self.space,
            self.tenant,
            position,
            quantum,
            fields,
        )? {
            Comparison::Equal(rows, next) => {
                self.progress.position = next;
                return Ok(rows);
            }
            Comparison::Complete => self.progress.enter(Phase::Ready),
            Comparison::Different(problem) => self.progress.problem = Some(problem),
        }
        Ok(0)
    }

    fn code(&self) -> Result<MigrationCode<'s>, Fault> {
        match &self.partition.fill {
            Some(fill) => MigrationCode::of_fill(self.service, fill, &*self.space, self.tenant),
            None => MigrationCode::of(self.service, self.migration(), &*self.space, self.tenant),
        }
    }

    fn converting<'c>(
        &'c mut self,
        code: &'c MigrationCode<'c>,
    ) -> Converting<'c, &'c mut (dyn KeyspaceMut + 's)> {
        Converting::new(&mut *self.space, code, self.tenant, &self.progress, &UNLIMITED)
    }

    fn convert(&mut self, quantum: Quantum) -> Result<usize, Fault> {
        let code = self.code()?;
        let Some((rows, next)) = self.converting(&code).convert_next(quantum)? else {
            // The position passes the keys of rows that requests insert later, too.
            self.progress.position = keyspace::key(self.tenant, SCRATCH_TABLES, 0, &());
            self.progress.enter(Phase::Switched);
            return Ok(0);
        };
        self.progress.position = next;
        self.progress.converted += rows as u64;
        Ok(rows)
    }

    fn restore(&mut self, quantum: Quantum) -> Result<usize, Fault> {
        let code = self.code()?;
        let (rows, is_complete) = self.converting(&code).restore_next(quantum)?;
        if is_complete {
            self.progress.enter(Phase::Discarding);
        }
        Ok(rows)
    }

    fn discard(&mut self, quantum: Quantum) -> Result<usize, Fault> {
        let rows = match &self.partition.fill {
            // The old and the new tables stay until the switch.
            _ if self.partition.is_abandoned(&self.progress) => self.delete(Vec::new(), quantum)?,
            Some(it) => {
                fill::discard_next((it, self.tenant), self.space, &mut self.progress, quantum)?
            }
            None => {
                self.delete(self.migration().new_tables().map(|it| it.id).collect(), quantum)?
            }
        };
        if rows == 0 {
            let TenantProgress { wants_new, epoch, .. } = self.progress;
            self.progress = TenantProgress { wants_new, epoch, ..TenantProgress::default() };
            self.has_ended = self.partition.stage() == Stage::Cancelling;
        }
        Ok(rows)
    }

    /// Deletes the next rows of these tables, of the scratch tables, and the marks of outdated rows.
    /// Returns 0 if none are left.
    fn delete(&mut self, tables: Vec<u32>, quantum: Quantum) -> Result<usize, Fault> {
        let key = |table, index| keyspace::key(self.tenant, table, index, &());
        let marks = key(PLATFORM_TABLE, OUTDATED_ROW)..key(PLATFORM_TABLE, OUTDATED_ROW + 1);
        let tables = tables.into_iter().map(|table| key(table, 0)..key(table + 1, 0));
        let scratch = key(SCRATCH_TABLES, 0)..key(u32::MAX, u32::MAX);
        let mut ranges: Vec<Range<Vec<u8>>> = tables.chain([marks, scratch]).collect();
        ranges.sort_by(|one, other| one.start.cmp(&other.start));
        for Range { start, end } in ranges {
            // A scan from the start would pass all rows that the earlier steps have deleted.
            let from = start.max(self.progress.deleted_until.clone());
            let page = Page::read(&*self.space, &from, &end, quantum)?;
            if !page.rows.is_empty() {
                page.rows.iter().try_for_each(|(key, _)| self.space.delete(key))?;
                self.progress.deleted_until = page.next.unwrap_or(end);
                return Ok(page.rows.len());
            }
        }
        Ok(0)
    }
}

/// The first rows of a range.
#[derive(Default)]
pub(super) struct Page {
    pub(super) rows: Vec<(Vec<u8>, Vec<u8>)>,
    /// The key of the next row in the range.
    pub(super) next: Option<Vec<u8>>,
}

impl Page {
    pub(super) fn read(
        space: &(impl Keyspace + ?Sized),
        from: &[u8],
        to: &[u8],
        quantum: Quantum,
    ) -> Result<Page, Fault> {
        Page::read_in(Direction::Forward, space, (from, to), quantum)
    }

    pub(super) fn read_in(
        direction: Direction,
        space: &(impl Keyspace + ?Sized),
        (from, to): (&[u8], &[u8]),
        quantum: Quantum,
    ) -> Result<Page, Fault> {
        let (mut page, mut bytes) = (Page::default(), 0);
        if from >= to {
            return Ok(page);
        }
        direction.scan(space, (from, to), &mut |key, value| {
            if page.rows.len() >= quantum.rows_max as usize || bytes >= quantum.bytes_max as usize {
                page.next = Some(key.to_vec());
                return ControlFlow::Break(());
            }
            bytes += value.len();
            page.rows.push((key.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        })?;
        Ok(page)
    }
}
