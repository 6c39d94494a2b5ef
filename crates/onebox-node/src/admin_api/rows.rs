//! The operations `rows` and `count`: read a range of a table or an index, in bounded steps.

use std::ops::ControlFlow;

use onebox_admin::{Row, RowCount, RowPage, RowQuery, RowQueryOrder as Order};
use onebox_service::keyspace::{self, Direction, EachRow};
use onebox_service::personal::Stored;
use onebox_service::service::FieldInfo;
use onebox_service::table::inspection::scan_by_clear_values;
use onebox_service::{Code, Failure, Keyspace, Outcome, Refusal, Sealed, TableInfo, added_index};

use super::data::{Page, head_of, hex, matches, parse_hex, requested_table};
use super::limits::{COUNTED_BYTES_MAX, COUNTED_ROWS_MAX};
use super::{TenantRead, invalid, rejected, unreadable};

/// The keys that a request selects.
struct Selection {
    table: &'static TableInfo,
    /// 0 for the primary key.
    index: u32,
    /// The common beginning of the keys. The parameter `from` is the rest of a key.
    prefix: Vec<u8>,
}

pub(super) fn list(read: &TenantRead, query: RowQuery) -> Outcome<RowPage> {
    let selection = Selection::of(read, &query)?;
    let (table, head) = (selection.table, head_of(read, selection.table));
    let search = query.search.to_lowercase();
    let opener = read.opener()?;
    let (mut page, mut fault) = (Page::default(), None);
    selection.scan(read, &query, &mut |key, value| {
        // The value of an index entry is the primary key.
        let (primary, row) = match selection.index {
            0 => (&key[head.len()..], Ok(Some(value.into()))),
            _ => (value, read.view.get(&[&head[..], value].concat())),
        };
        let Ok(row) = row.map_err(|found| fault = Some(found)) else {
            return ControlFlow::Break(());
        };
        let row: onebox_service::Bytes = row.expect("each index entry has its row");
        page.admit(&key[selection.prefix.len()..], row.len())?;
        let Ok(row) = opener
            .open(Stored::Row(table.row), Sealed::from_stored(&row))
            .map_err(|it| fault = Some(it))
        else {
            return ControlFlow::Break(());
        };
        let row = (read.formats.message)(table.row, &row);
        if search.split_whitespace().all(|term| matches(&row, term)) {
            page.items.push(Row { key: hex(primary), row });
        }
        ControlFlow::Continue(())
    })?;
    fault.map_or(Ok(()), Err).map_err(unreadable)?;
    Ok(RowPage { rows: page.items, searched: page.searched as u64, next: page.next })
}

pub(super) fn count(read: &TenantRead, query: RowQuery) -> Outcome<RowCount> {
    if !query.search.is_empty() {
        return Err(invalid("parameter search: a count cannot search; use where.FIELD, or SQL"));
    }
    let selection = Selection::of(read, &query)?;
    let (mut count, mut bytes, mut next) = (0, 0, None);
    selection.scan(read, &query, &mut |key, value| {
        if count >= COUNTED_ROWS_MAX || bytes >= COUNTED_BYTES_MAX {
            next = Some(hex(&key[selection.prefix.len()..]));
            return ControlFlow::Break(());
        }
        count += 1;
        bytes += key.len() + value.len();
        ControlFlow::Continue(())
    })?;
    Ok(RowCount { count: count as u64, next, bytes: bytes as u64 })
}

impl Selection {
    fn of(read: &TenantRead, query: &RowQuery) -> Outcome<Selection> {
        let table = requested_table(read, &query.table)?;
        let (index, fields) = requested_index(read, table, &query.index)?;
        let mut prefix = keyspace::key(read.tenant, table.id, index, &());
        let values =
            Vec::from_iter(fields.iter().map_while(|it| query.r#where.get_key_value(it.name)));
        if values.len() < query.r#where.len() {
            let names = Vec::from_iter(fields.iter().map(|field| field.name)).join(", ");
            return Err(invalid(format!(
                "a lookup needs the first fields of its key, without a gap; this key has: {names}"
            )));
        }
        for (name, text) in values {
            let packed = (read.formats.key)(table.row, name, text);
            prefix.extend(packed.map_err(|valid| invalid(format!("field {name}: use {valid}")))?);
        }
        Ok(Selection { table, index, prefix })
    }

    /// Scans in the requested order, beginning with the key `from`.
    fn scan(&self, read: &TenantRead, query: &RowQuery, each: &mut EachRow<'_>) -> Outcome<()> {
        let end = keyspace::end_of_prefix(self.prefix.clone());
        let rest = parse_hex(&query.from, "from")?;
        let first = [&self.prefix[..], &rest].concat();
        let (direction, range) = match query.order.unwrap_or_default() {
            Order::Ascending => (Direction::Forward, (first.min(end.clone()), end)),
            Order::Descending if rest.is_empty() => (Direction::Backward, (first, end)),
            Order::Descending => {
                let after_first = [&first[..], &[0]].concat();
                (Direction::Backward, (self.prefix.clone(), after_first.min(end)))
            }
        };
        scan_by_clear_values(
            read.schema,
            &read.view,
            (self.table, &self.prefix),
            direction,
            range,
            each,
        )
        .map_err(refusal_of)
    }
}

pub(super) fn refusal_of(failure: Failure) -> Refusal {
    match failure {
        Failure::Refused(refusal) => refusal,
        Failure::Bug(message) => Refusal::platform(Code::Internal, message),
        Failure::Fault(fault) => unreadable(fault),
    }
}

/// Returns the number and the fields of an index, or of the primary key.
fn requested_index(
    read: &TenantRead,
    table: &TableInfo,
    name: &str,
) -> Outcome<(u32, &'static [FieldInfo])> {
    if name.is_empty() {
        return Ok((0, table.key));
    }
    let found = (1..).zip(table.indexes).find(|(_, index)| index.name == name);
    let (number, index) =
        found.ok_or_else(|| invalid("parameter index: use a name from /onebox/v1/admin/schema"))?;
    if !added_index::is_complete(table, number, &read.view, read.tenant).map_err(unreadable)? {
        return Err(rejected(format!(
            "the index {name} lacks rows until its version is active and its fill has ended; use \
             the primary key"
        )));
    }
    Ok((number, index.fields))
}
