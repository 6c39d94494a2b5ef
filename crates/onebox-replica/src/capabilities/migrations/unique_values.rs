//! Stops a rebuild whose new tables have duplicates in a unique index on a personal field.
//!
//! Followers may lack the keys of persons, so only the leader compares the values, and it logs a
//! duplicate as the problem of the tenant. The search exists only in its memory. Any undo ends it.
//!
//! Invariant: before a tenant switches, this leader has searched its new indexes, and has checked
//! each entry that was written since the search began.

use std::collections::BTreeMap;

use onebox_service::keyspace;
use onebox_service::migration::progress::{Phase, TenantProgress};
use onebox_service::migration::{Migration, uniqueness};
use onebox_service::table::inspection::{LOOKUP_COST, UniqueIndex, duplicate_at, find_duplicates};
use onebox_service::{Failure, Fault, FaultKind, Reason, TenantId};
use onebox_store::state::State;

/// The searches of a leader.
#[derive(Default)]
pub(crate) struct UniqueValues {
    indexes: Vec<UniqueIndex>,
    /// The tenants whose rebuild has all events.
    searches: BTreeMap<TenantId, Search>,
    /// The number of writes in the open entry that are checked.
    checked_writes: usize,
}

enum Search {
    ContinuesAt(Vec<u8>),
    Clean,
    Failed(String),
}

/// The result of [`UniqueValues::search`].
pub(super) enum Verdict {
    /// The new tables have no duplicates.
    Clean,
    /// The search has advanced, or has found a problem.
    Advanced,
    /// The token map or the keyring is missing.
    Waits,
}

impl UniqueValues {
    /// Selects the indexes of the running migration. A push can change them.
    pub(super) fn set_migration(&mut self, running: Option<Migration>) {
        let indexes = running.map(Migration::indexes_to_search).unwrap_or_default();
        if indexes != self.indexes {
            *self = UniqueValues { indexes, ..UniqueValues::default() };
        }
    }

    /// Returns the problem that a tenant must store. Ends its search if it needs none.
    pub(super) fn problem(
        &mut self,
        tenant: TenantId,
        row: Option<&TenantProgress>,
    ) -> Option<&str> {
        let is_standby =
            |row: &TenantProgress| matches!(row.phase(), Phase::Comparing | Phase::Ready);
        if !row.is_some_and(|row| is_standby(row) && row.problem.is_none()) {
            self.searches.remove(&tenant);
        }
        match self.searches.get(&tenant)? {
            Search::Failed(problem) => Some(problem),
            Search::ContinuesAt(_) | Search::Clean => None,
        }
    }

    /// Searches about so many further entries of a tenant whose rebuild has all events.
    pub(super) fn search(
        &mut self,
        state: &State,
        tenant: TenantId,
        entries: usize,
    ) -> Result<Verdict, Fault> {
        if self.indexes.is_empty() {
            return Ok(Verdict::Clean);
        }
        self.check_writes(state)?;
        let search = self.searches.entry(tenant).or_insert(Search::ContinuesAt(Vec::new()));
        if let Search::ContinuesAt(position) = search {
            let left = &mut (entries * LOOKUP_COST);
            *search = match find_duplicates(&self.indexes, state, tenant, position, left) {
                Ok(found) => match found.duplicates.first() {
                    Some(duplicate) => Search::Failed(uniqueness::describe(duplicate)),
                    None => found.next.map_or(Search::Clean, Search::ContinuesAt),
                },
                Err(failure) => match problem_of(failure)? {
                    Some(problem) => Search::Failed(problem),
                    None => return Ok(Verdict::Waits),
                },
            };
        }
        Ok(if matches!(search, Search::Clean) { Verdict::Clean } else { Verdict::Advanced })
    }

    /// Checks the last writes of the open entry, before it is sealed.
    pub(crate) fn end_entry(&mut self, state: &State) -> Result<(), Fault> {
        if !self.searches.is_empty() {
            self.check_writes(state)?;
        }
        self.checked_writes = 0;
        Ok(())
    }

    /// The standby version applies each new event to the new tables, without a check.
    fn check_writes(&mut self, state: &State) -> Result<(), Fault> {
        for key in state.written_keys().skip(self.checked_writes) {
            self.checked_writes += 1;
            let Some(key) = keyspace::split(key) else { continue };
            let is_written = |it: &&UniqueIndex| it.table.id == key.table && it.number == key.index;
            let Some(index) = self.indexes.iter().find(is_written) else { continue };
            let Some(search) = self.searches.get_mut(&key.tenant) else { continue };
            if matches!(search, Search::Failed(_)) {
                continue;
            }
            *search = match duplicate_at(*index, state, key.tenant, key.fields) {
                Ok(None) => continue,
                Ok(Some(duplicate)) => Search::Failed(uniqueness::describe(&duplicate)),
                // A new search meets the entry later.
                Err(failure) => {
                    problem_of(failure)?.map_or(Search::ContinuesAt(Vec::new()), Search::Failed)
                }
            };
        }
        Ok(())
    }
}

/// Returns `None` if the values can be compared later.
fn problem_of(failure: Failure) -> Result<Option<String>, Fault> {
    match failure {
        Failure::Fault(fault) if fault.kind == FaultKind::Keyring => Ok(None),
        Failure::Fault(fault) => Err(fault),
        Failure::Refused(refusal) if Reason::IndexLoading.explains(&refusal) => Ok(None),
        Failure::Refused(refusal) => Ok(Some(refusal.message)),
        Failure::Bug(message) => Ok(Some(message)),
    }
}
