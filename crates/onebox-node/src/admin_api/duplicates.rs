//! The operation `duplicates`: searches the unique indexes of a tenant, in bounded steps.

use onebox_admin::{Duplicate, DuplicatePage, DuplicateQuery};
use onebox_service::migration::uniqueness::searchable_indexes;
use onebox_service::personal::Stored;
use onebox_service::table::inspection::{self, find_duplicates};
use onebox_service::{Failure, Keyspace, Outcome, Reason, Sealed, version};

use super::data::{head_of, hex, parse_hex};
use super::limits::SEARCHED_ITEMS_MAX;
use super::rows::refusal_of;
use super::{TenantRead, unreadable};

pub(super) fn list(read: &TenantRead, query: DuplicateQuery) -> Outcome<DuplicatePage> {
    let from = parse_hex(&query.from, "from")?;
    let mut left = SEARCHED_ITEMS_MAX;
    let indexes = searchable_indexes(read.schema, &read.view, read.tenant).map_err(unreadable)?;
    let search = match find_duplicates(&indexes, &read.view, read.tenant, &from, &mut left) {
        Err(Failure::Refused(refusal)) if Reason::IndexLoading.explains(&refusal) => {
            let waits_for = Some("an index on a personal field".to_owned());
            return Ok(DuplicatePage { next: Some(query.from), waits_for, ..Default::default() });
        }
        result => result.map_err(refusal_of)?,
    };
    let active = version::active(&read.view).map_err(unreadable)?;
    Ok(DuplicatePage {
        duplicates: search
            .duplicates
            .iter()
            .map(|it| describe(read, it))
            .collect::<Outcome<_>>()?,
        next: search.next.as_deref().map(hex),
        waits_for: search.incomplete.map(ToString::to_string),
        is_inactive: search.incomplete.is_some_and(|index| index.since_version > active),
    })
}

fn describe(read: &TenantRead, found: &inspection::Duplicate) -> Outcome<Duplicate> {
    let head = head_of(read, found.table);
    let opener = read.opener()?;
    let mut rows = Vec::new();
    for key in &found.keys {
        let row = read.view.get(&[&head[..], &key[..]].concat()).map_err(unreadable)?;
        let row = row.expect("each index entry has its row");
        let row = opener
            .open(Stored::Row(found.table.row), Sealed::from_stored(&row))
            .map_err(unreadable)?;
        rows.push((read.formats.message)(found.table.row, &row));
    }
    Ok(Duplicate {
        table: found.table.name.into(),
        index: found.index.into(),
        rows,
        has_more: found.has_more,
    })
}
