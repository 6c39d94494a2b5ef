//! Runs a spec across the migration of its service: the given part with the old version of `apply`,
//! and the request with the new one. The result and the rows must equal those of a run that has
//! used one version throughout.

use std::ops::ControlFlow;

use onebox_service::execute::{self, Context, RecordedEvents};
use onebox_service::migration::progress::{PartitionProgress, Stage, TenantProgress};
use onebox_service::migration::step::{self, Action, PastEvent, Quantum, Replay, Work};
use onebox_service::migration::{Kind, Migration, Origin, serving_versions};
use onebox_service::spec::Given;
use onebox_service::{
    Budget, Caller, EventId, Failure, Fault, Format, Keyspace, MethodId, Service, Spec, TableInfo,
    TenantId, format, keyspace, version,
};

use crate::fingerprint::Rows;
use crate::sandbox::TenantRows;

const TENANT: TenantId = TenantId::DEFAULT;
const IN_MEMORY: &str = "rows in memory can be read and written";

/// Checks a spec. Skips it if the service has no migration, or if the given part cannot run with
/// the old version. `later` has the requests of its dialogue.
pub(crate) fn check(
    service: &dyn Service,
    spec: &Spec,
    later: &[(Caller, MethodId, Vec<u8>)],
    budget: Budget,
) -> Result<(), String> {
    let schema = service.schema();
    let Some(migration) = Migration::after(schema, *serving_versions(service).start()) else {
        return Ok(());
    };
    let new = |version| {
        Run { service, spec, budget, rows: Rows::default(), events: Vec::new() }.given(version)
    };
    let (Some(mut old), Some(mut direct)) = (new(migration.version - 1), new(migration.version))
    else {
        return Ok(());
    };
    // A given request may record other events in the new version.
    if old.events != direct.events || service.preparation(spec.method).is_some() {
        return Ok(());
    }
    let (mut lazy, mut complete) = (old.clone(), old.clone());
    let expected = direct.call_all(later);
    lazy.switch(migration, Some(Work::Convert))?;
    complete.switch(migration, None)?;
    for run in [&mut lazy, &mut complete] {
        if run.call_all(later) != expected || run.events != direct.events {
            return Err("the request has another result after the switch".to_owned());
        }
        let mut back = run.clone();
        run.advance(migration, None)?;
        run.compare(&direct, migration.new_tables(), "after the switch")?;
        if back.progress().no_way_back.is_none() && old.apply_missing(&direct.events) {
            back.step(TENANT, &Action::Choose(false))?;
            back.advance(migration, None)?;
            back.compare(&old, migration.old_tables(), "after `migrate back`")?;
        }
    }
    Ok(())
}

#[derive(Clone)]
struct Run<'s> {
    service: &'s dyn Service,
    spec: &'s Spec,
    budget: Budget,
    rows: Rows,
    /// All events so far.
    events: Vec<PastEvent>,
}

impl Run<'_> {
    /// Runs the given part with a version. Returns `None` if that fails, or needs timers or rows.
    fn given(mut self, version: u32) -> Option<Self> {
        format::set_active(&mut self.rows, Format::NEWEST).expect(IN_MEMORY);
        version::set_active(&mut self.rows, version).expect(IN_MEMORY);
        for (position, given) in self.spec.given.iter().enumerate() {
            match given {
                Given::Event(event) => {
                    let event = (event.event, event.bytes[..].into());
                    let (id, bytes) =
                        crate::personal::sealed(self.service, &self.rows, TENANT, event).ok()?;
                    self.apply(id, &bytes).ok()?;
                }
                Given::Request(method, request) => {
                    drop(self.call_as(&self.spec.sender_at(position), *method, request).ok()?)
                }
                Given::Wait(_) => return None,
            }
        }
        self.spec.rows.is_empty().then_some(self)
    }

    fn apply(&mut self, id: EventId, data: &[u8]) -> Result<(), Failure> {
        self.events.push(PastEvent { time: self.spec.at.0, id: id.0, data: data.to_vec() });
        execute::apply(self.service, [(id, data)].into_iter(), &mut self.rows, TENANT, self.spec.at)
    }

    /// Applies the events that another run has in addition. Returns false after a failure.
    fn apply_missing(&mut self, all: &[PastEvent]) -> bool {
        all[self.events.len()..]
            .iter()
            .all(|event| self.apply(EventId(event.id), &event.data).is_ok())
    }

    fn call_all(&mut self, later: &[(Caller, MethodId, Vec<u8>)]) -> Vec<Result<Vec<u8>, Failure>> {
        let first = [(self.spec.sender(), self.spec.method, self.spec.request.clone())];
        let all = first.iter().chain(later);
        all.map(|(caller, method, request)| self.call_as(caller, *method, request)).collect()
    }

    fn call_as(
        &mut self,
        caller: &Caller,
        method: MethodId,
        request: &[u8],
    ) -> Result<Vec<u8>, Failure> {
        let now = self.spec.at;
        let context = Context {
            tenant: TENANT,
            now,
            seed: 1,
            budget: self.budget,
            caller,
            trigger: onebox_service::Trigger::None,
        };
        if self.service.schema().info(method).read_only {
            return execute::query(self.service, method, request, &self.rows, &context);
        }
        let (mut rows, mut recorded) = (self.rows.clone(), RecordedEvents::default());
        let response =
            execute::execute(self.service, method, request, &mut rows, &context, &mut recorded)?;
        let event =
            |(id, data): (EventId, &[u8])| PastEvent { time: now.0, id: id.0, data: data.into() };
        self.events.extend(recorded.iter().map(event));
        self.rows = rows;
        Ok(response)
    }

    fn progress(&self) -> TenantProgress {
        TenantProgress::read(&self.rows, TENANT).expect(IN_MEMORY).unwrap_or_default()
    }

    fn step(&mut self, tenant: TenantId, action: &Action) -> Result<(), String> {
        match step::execute(self.service, &mut self.rows, tenant, action) {
            Ok(_) => {}
            Err(Failure::Bug(message)) => return Err(message),
            Err(other) => return Err(format!("{other:?}")),
        }
        self.progress().problem.map_or(Ok(()), |it| Err(it.describe(self.service.schema())))
    }

    /// Starts the migration, and advances towards the new tables.
    fn switch(&mut self, migration: Migration, until: Option<Work>) -> Result<(), String> {
        let (stage, version) = (Stage::Running as i32, migration.version);
        let row =
            PartitionProgress { stage, version, wants_new: true, epoch: 1, ..Default::default() };
        self.step(TenantId::PLATFORM, &Action::Partition(row))?;
        if migration.kind == Kind::Rebuild {
            let replay = Replay { events: self.events.clone(), is_last: true, ..Replay::default() };
            self.step(TENANT, &Action::Replay(replay))?;
        }
        self.advance(migration, until)
    }

    /// Executes steps until this work is next, or until no work is left.
    fn advance(&mut self, migration: Migration, until: Option<Work>) -> Result<(), String> {
        let partition = PartitionProgress::read(&self.rows).expect(IN_MEMORY);
        while step::next_work(Some(migration.kind), &partition, Some(&self.progress()))
            .is_some_and(|work| Some(work) != until)
        {
            self.step(TENANT, &Action::Advance(Quantum { rows_max: 64, bytes_max: u32::MAX }))?;
        }
        Ok(())
    }

    fn compare(
        &self,
        expected: &Run<'_>,
        mut tables: impl Iterator<Item = &'static TableInfo>,
        when: &str,
    ) -> Result<(), String> {
        match tables.find(|table| self.table(table) != expected.table(table)) {
            None => Ok(()),
            Some(table) => Err(format!(
                "{when}, table {} has other rows than `apply` writes for the same events{}",
                table.name,
                match (table.lifetime.conversion, table.lifetime.origin) {
                    (Some(_), _) => "; check `restore`",
                    (None, Origin::Converted(_)) => "; check `convert`",
                    (None, Origin::Empty | Origin::Rebuilt(_)) => "",
                }
            )),
        }
    }

    fn table(&self, table: &TableInfo) -> Result<TenantRows, Fault> {
        let [from, to] = [table.id, table.id + 1].map(|id| keyspace::key(TENANT, id, 0, &()));
        let mut rows = Vec::new();
        self.rows.scan(&from, &to, &mut |key, value| {
            rows.push((key.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        })?;
        Ok(rows)
    }
}
