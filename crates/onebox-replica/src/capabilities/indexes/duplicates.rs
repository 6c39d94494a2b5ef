//! The metric and the problem of duplicates in unique indexes.
//!
//! No row lists the duplicates, so the [census](crate::capabilities::census) searches the indexes.

use std::collections::BTreeSet;

use onebox_service::migration::Migration;
use onebox_service::table::inspection::{UniqueIndex, find_duplicates, unenforced_unique};
use onebox_service::{Failure, Fault, FaultKind, Keyspace, Schema, TenantId};

use crate::capabilities::monitor::{Gauge, Monitor, Part, Problem};

/// Its rows are not stored. Each one names the index of a duplicate.
pub(crate) const DUPLICATES: Monitor<String> = Monitor {
    prefix: |_| Vec::new(),
    part: Part::Indexes,
    gauges: &[Gauge {
        name: "index_duplicates",
        about: "Values that several rows have in a unique index",
        value: |_| 1,
    }],
    problem: |index, tenant| {
        Some(Problem {
            kind: "duplicates",
            title: format!("The unique {index} has duplicates in the tenant {tenant}"),
            advice: "A lookup finds only one of these rows. List them, and change or delete the \
                     others:"
                .to_owned(),
            remedy: "indexes check".to_owned(),
        })
    },
};

/// A search through one tenant after the other.
#[derive(Debug, Default)]
pub(crate) struct DuplicateSearch {
    /// `None` if the schema has no [index to watch](watched).
    schema: Option<&'static Schema>,
    /// The tenants without duplicates. Only a migration can add new ones to a complete index.
    clean: BTreeSet<TenantId>,
    /// The tenant that is being searched, and the position in its indexes.
    position: Option<(TenantId, Vec<u8>)>,
    has_found: bool,
}

impl DuplicateSearch {
    pub(crate) fn set_schema(&mut self, schema: &'static Schema) {
        if !self.schema.is_some_and(|known| std::ptr::eq(known, schema)) {
            let schema = (!watched(schema).is_empty()).then_some(schema);
            *self = DuplicateSearch { schema, ..DuplicateSearch::default() };
        }
    }

    pub(crate) fn has_indexes(&self) -> bool {
        self.schema.is_some()
    }

    /// Passes the next rows of the monitor to `each`. Returns true at the end of the tenant.
    pub(crate) fn step(
        &mut self,
        space: &dyn Keyspace,
        tenant: TenantId,
        left: &mut usize,
        mut each: impl FnMut(String),
    ) -> Result<bool, Fault> {
        let Some(schema) = self.schema.filter(|_| !self.clean.contains(&tenant)) else {
            return Ok(true);
        };
        let from = self.position.take().filter(|it| it.0 == tenant).map(|it| it.1);
        self.has_found &= from.is_some();
        let position = from.unwrap_or_default();
        let search = match find_duplicates(&watched(schema), space, tenant, &position, left) {
            Ok(search) => search,
            Err(Failure::Fault(fault)) if fault.kind != FaultKind::Keyring => return Err(fault),
            // The next census tries again, and the verb reports the error.
            Err(Failure::Fault(_) | Failure::Refused(_) | Failure::Bug(_)) => return Ok(true),
        };
        for duplicate in search.duplicates {
            self.has_found = true;
            each(format!("index {} of table {}", duplicate.index, duplicate.table.name));
        }
        if search.next.is_none() && !self.has_found && !can_gain_duplicates(schema, space)? {
            self.clean.insert(tenant);
        }
        self.position = search.next.filter(|_| search.incomplete.is_none()).map(|it| (tenant, it));
        Ok(self.position.is_none())
    }
}

/// Returns the added unique indexes, and those on personal fields in replaced tables. Only a
/// migration writes the other ones unchecked, and it stops at their duplicates.
fn watched(schema: &Schema) -> Vec<UniqueIndex> {
    let mut indexes = unenforced_unique(schema);
    indexes.retain(|index| index.is_added() || index.table.lifetime.replaced_in.is_some());
    indexes
}

/// Returns true if a pending migration replaces a table with a watched index. The writes that keep
/// that table current for the way back are not checked.
fn can_gain_duplicates(schema: &'static Schema, space: &dyn Keyspace) -> Result<bool, Fault> {
    let Some(Migration { version, .. }) = Migration::pending(schema, space)? else {
        return Ok(false);
    };
    Ok(watched(schema).iter().any(|index| index.table.lifetime.replaced_in == Some(version)))
}
