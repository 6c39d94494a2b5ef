//! Each entry of an index refers to a row, and only a list gives a row several entries in one index.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use onebox_service::{Keyspace, keyspace};

use super::TenantRows;
use crate::report::verdict::Violation;

/// Checks the tables of a tenant, unless an injected fault of the disk prevents it.
pub(super) fn check(checked: &TenantRows<'_>) -> Result<(), Violation> {
    let TenantRows { view: state, id, schema, is_migrating, tally, .. } = *checked;
    if is_migrating {
        tally.skip("the check of a state's indexes", "a migration runs");
        return Ok(());
    }
    for table in schema.tables.iter().filter(|table| !table.is_canvas) {
        let (mut rows, mut entries, mut wrong) = (BTreeSet::new(), BTreeSet::new(), None);
        let [from, to] = [table.id, table.id + 1].map(|table| keyspace::key(id, table, 0, &()));
        let has_list =
            |index: u32| table.indexes.get(index as usize - 1).is_some_and(|it| it.list.is_some());
        let _ = state.scan(&from, &to, &mut |key, value| {
            let parts = keyspace::split(key).expect("the key is within a table");
            if parts.index == 0 {
                rows.insert(parts.fields.to_vec());
            } else if !rows.contains(value)
                || !(entries.insert((parts.index, value.to_vec())) || has_list(parts.index))
            {
                wrong = Some(format!("{} of {id} has the stale entry {key:?}", table.name));
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        });
        wrong.map_or(Ok(()), |message| Err(("index entries have rows", message)))?;
    }
    Ok(())
}
