//! The replay of a project that changes its tables without versions of `apply`.
//!
//! The project lacks the code of earlier pushes, so the state follows the rows that this code has
//! logged. A request on a table that has had another form then is skipped.

use onebox_replica::Executor;
use onebox_replica::log::entry::{EntryHeader, Private, Record};
use onebox_service::function::ModuleId;
use onebox_service::function::services::Serving;
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::{Fault, execute, keyspace};

use super::traced::{Trace, trace};

/// The tables of the project that the state has in another form.
#[derive(Default)]
pub(super) struct UnfilledTables {
    /// The serving module at the last update. `None` before the first update.
    module: Option<Option<ModuleId>>,
    /// `None` for a service with versions of `apply`.
    ids: Option<Vec<u32>>,
}

impl UnfilledTables {
    /// Follows the pushes in the log.
    pub(super) fn update(&mut self, executor: &Executor) -> Result<(), Fault> {
        let (service, state) = (&executor.writer.service, &executor.writer.state);
        let module = Some(Serving::read(state)?.map(|serving| serving.module().0));
        if module != self.module {
            *self = UnfilledTables { module, ids: service.unfilled_tables(state)? };
        }
        Ok(())
    }

    pub(super) fn follow_logged_rows(&self) -> bool {
        self.ids.is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ids.as_ref().is_none_or(Vec::is_empty)
    }

    pub(super) fn are_used_by(&self, trace: &Trace) -> bool {
        self.ids.iter().flatten().any(|id| trace.tables.contains(id))
    }

    /// Describes the first row that the project's `apply` writes in another way than the log has it.
    pub(super) fn other_row(
        &self,
        executor: &mut Executor,
        (header, record): (EntryHeader, &Record<'_>),
        private: &Private<'_>,
    ) -> Result<Option<String>, Fault> {
        let (service, state) = (&*executor.writer.service, &mut executor.writer.state);
        // During a fill, the logged rows also have the values of the next module.
        let is_filling = PartitionProgress::read(&*state)?.running_fill().is_some();
        let Some(rows) = private.rows.filter(|_| !is_filling) else { return Ok(None) };
        let events = private.events().map(|event| (event.id, event.data.into_stored()));
        let (applied, own) = trace(state, |space| {
            execute::apply(service, events, space, record.tenant, header.time)
        });
        if self.are_used_by(&own) {
            return Ok(None);
        } else if applied.is_err() {
            return Ok(Some("apply fails on the recorded events".to_owned()));
        }
        let (_, logged) =
            trace(state, |space| execute::copy_rows(service, std::iter::empty(), rows, space));
        let keys = own.writes.keys().chain(logged.writes.keys());
        let mut different = keys.filter(|key| own.writes.get(*key) != logged.writes.get(*key));
        Ok(different.find_map(|key| {
            let key = keyspace::split(key).filter(|key| key.index == 0)?;
            let is_filled = |id: &u32| self.ids.iter().flatten().all(|it| it != id);
            let table = service
                .schema()
                .tables
                .iter()
                .find(|it| it.id == key.table && is_filled(&it.id))?;
            Some(format!(
                "the row {} of table {} differs",
                keyspace::describe_fields(key.fields),
                table.name
            ))
        }))
    }
}
