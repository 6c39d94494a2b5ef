//! Finds the tables whose rows can have clear personal values that no mark reveals.
//!
//! Such a value can be the key of its row, so no token can replace it. A copy without the rows would
//! contradict its events. The restore therefore fails at the first such row.

use std::collections::BTreeMap;

use onebox_service::migration::Origin;
use onebox_service::personal::PersonalFields;
use onebox_service::{Schema, TableInfo};

/// Returns the error for each such table of `data`, by its id. `newest` has the latest marks.
pub(super) fn find(data: &Schema, newest: &Schema) -> BTreeMap<u32, String> {
    let error = |table: &TableInfo| {
        let error = format!(
            "cannot make a staging copy, because personal values could stay readable in table {}: \
             {} (see docs/operate/staging.md#old-tables)",
            table.name,
            problem(table, newest)?
        );
        Some((table.id, error))
    };
    data.tables.iter().filter_map(error).collect()
}

fn problem(stored: &TableInfo, newest: &Schema) -> Option<String> {
    let marks = PersonalFields::of(newest)?;
    let covers = |it: &&TableInfo| it.id == stored.id && it.indexes.len() >= stored.indexes.len();
    let Some(table) = newest.tables.iter().find(covers) else {
        return Some(
            "the project marks more fields than the backup, but lacks this table or one of its \
             indexes; use a later backup, or a version of the project that has the table and marks \
             its fields"
                .to_owned(),
        );
    };
    // The build compares the marks of a conversion, but not those of a rebuild.
    let replaced_in = table.lifetime.replaced_in?;
    let is_successor =
        |it: &&TableInfo| matches!(it.lifetime.origin, Origin::Rebuilt(at) if at == replaced_in);
    newest.tables.iter().filter(is_successor).find_map(|successor| {
        Some(format!(
            "its field `{}` is personal only in table {}, which replaces it; mark the field in both \
             tables, or use a backup from after the migration has wiped the old rows",
            marks.unmarked_namesake(successor.row, table.row)?,
            successor.name
        ))
    })
}
