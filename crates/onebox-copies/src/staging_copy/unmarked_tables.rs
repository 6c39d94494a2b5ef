//! Finds the tables whose rows can have clear personal values that no mark reveals.
//!
//! Such a value can be the key of its row, so no token can replace it. A copy without the rows would
//! contradict its events. The restore therefore fails if such a table has a row.
//!
//! `apply` cannot write a token into an unmarked field. Without an event from before the marking,
//! no table therefore has a clear personal value. With one, a replaced table is free of them only
//! if a successor continues each of its unmarked texts.

use std::collections::BTreeMap;

use onebox_service::migration::Origin;
use onebox_service::personal::PersonalFields;
use onebox_service::{Schema, TableInfo};

/// The reason why a table may have clear personal values.
pub(super) struct Doubt {
    /// The error of the restore.
    pub(super) error: String,
    /// The doubt ends if all events have had their personal values sealed from the start.
    pub(super) needs_clear_events: bool,
}

/// Returns the doubt about each such table of `data`, by its id. `newest` has the latest marks.
pub(super) fn find(data: &Schema, newest: &Schema) -> BTreeMap<u32, Doubt> {
    let doubt = |table: &TableInfo| {
        let problem = problem(table, newest);
        let needs_clear_events = problem.is_none();
        let error = format!(
            "cannot make a staging copy, because personal values could stay readable in table {}: \
             {} (see docs/operate/staging.md#old-tables)",
            table.name,
            problem.or_else(|| discontinued_text(table, newest))?
        );
        Some((table.id, Doubt { error, needs_clear_events }))
    };
    data.tables.iter().filter_map(doubt).collect()
}

fn discontinued_text(stored: &TableInfo, newest: &Schema) -> Option<String> {
    let table = newest.tables.iter().find(|it| it.id == stored.id)?;
    let replaced_in = table.lifetime.replaced_in?;
    let successors = newest.tables.iter().filter(|it| it.lifetime.filled_in() == Some(replaced_in));
    let rows = Vec::from_iter(successors.map(|it| it.row));
    let field = PersonalFields::of(newest)?.discontinued_text(table.row, &rows)?;
    Some(format!(
        "its field `{field}` may have values from before their marking, and no table that replaces \
         it has an unmarked field of that name; mark the field if it is personal, or use a backup \
         from after the migration has wiped the old rows"
    ))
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
