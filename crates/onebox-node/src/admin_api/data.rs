//! Lists the schema, timers and recorded requests as JSON, one bounded page at a time.

use std::ops::ControlFlow;

use onebox_admin::{
    ChangePage, ChangeQuery, Event, Index, SchemaSummary, Table, Timer, TimerPage, TimerQuery,
};
use onebox_service::personal::{Opener, Stored};
use onebox_service::service::FieldInfo;
use onebox_service::timer::{self, TimerId};
use onebox_service::workflow::Wake;
use onebox_service::{
    Bytes, EventId, Refusal, Schema, Sealed, TableInfo, Time, Timestamp, keyspace,
};
use serde_json::Value;

use super::limits::{PAGE_ITEMS_MAX, SEARCHED_BYTES_MAX, SEARCHED_ITEMS_MAX};
use super::overlay::RowChange;
use super::recorder::RecordedRequest;
use super::{Formats, TenantRead, invalid, unreadable};

#[derive(Default)]
pub(super) struct Page<T> {
    pub(super) items: Vec<T>,
    pub(super) searched: usize,
    bytes: usize,
    /// The first key that the page has not searched.
    pub(super) next: Option<String>,
}

impl<T> Page<T> {
    /// Counts an item as searched, or ends the page before it.
    pub(super) fn admit(&mut self, key: &[u8], bytes: usize) -> ControlFlow<()> {
        if self.items.len() >= PAGE_ITEMS_MAX
            || self.searched >= SEARCHED_ITEMS_MAX
            || self.bytes >= SEARCHED_BYTES_MAX
        {
            self.next = Some(hex(key));
            return ControlFlow::Break(());
        }
        self.searched += 1;
        self.bytes += bytes;
        ControlFlow::Continue(())
    }
}

pub(super) fn schema(schema: &Schema) -> SchemaSummary {
    let names = |fields: &[FieldInfo]| fields.iter().map(|field| field.name.into()).collect();
    let tables = schema.tables.iter().map(|table| {
        let indexes = table.indexes.iter().map(|index| Index {
            name: index.name.into(),
            fields: names(index.fields),
            is_unique: table.is_unique(index),
        });
        Table { name: table.name.into(), key: names(table.key), indexes: Vec::from_iter(indexes) }
    });
    let events = schema.events.iter().map(|event| event.name.into()).collect();
    SchemaSummary { service: schema.name.into(), tables: Vec::from_iter(tables), events }
}

/// Returns true if a row matches a term in lower case: `field=value`, or a part of any value.
pub(super) fn matches(row: &Value, term: &str) -> bool {
    row.as_object().into_iter().flatten().any(|(name, value)| {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned).to_lowercase();
        match term.split_once('=') {
            Some((field, wanted)) if name.eq_ignore_ascii_case(field) => text == wanted,
            Some(_) | None => text.contains(term),
        }
    })
}

pub(super) fn timers(read: &TenantRead, query: TimerQuery) -> Result<TimerPage, Refusal> {
    let from = parse_hex(&query.from, "from")?.try_into().map_or(0, u128::from_be_bytes);
    let mut page = Page::default();
    let opener = read.opener()?;
    let mut opened = Ok(());
    let listed = timer::list(&read.view, read.tenant, TimerId(from), &mut |timer| {
        let id = timer.id().0.to_be_bytes();
        let request = timer.request.unwrap_or_default();
        page.admit(&id, request.value.len() + timer.message.len())?;
        if timer.failures > 0 || !query.failed {
            let wake = Wake::in_request(&request);
            let clear = opener.open(Stored::Body(request.name()), request.value.borrowed());
            let Ok(clear) = clear.map_err(|fault| opened = Err(fault)) else {
                return ControlFlow::Break(());
            };
            let data = || (read.formats.message)(request.name(), &clear);
            page.items.push(Timer {
                id: hex(&id),
                due: (timer.due > 0).then(|| timestamp(Time(timer.due))),
                every_micros: timer.every_micros,
                calendar: timer.calendar.map(|calendar| calendar.to_string()),
                r#type: request.name().into(),
                data: wake.is_none().then(data).into(),
                run: wake.as_ref().map(|wake| wake.run.to_string()),
                purpose: wake.as_ref().map(|wake| wake.purpose_of_timer().into()),
                failures: timer.failures,
                error: timer.message,
            });
        }
        ControlFlow::Continue(())
    });
    listed.and(opened).map_err(unreadable)?;
    Ok(TimerPage { timers: page.items, searched: page.searched as u64, next: page.next })
}

/// Returns the newest recorded requests: all, those that changed a row, or one by its id.
pub(super) fn changes(read: &TenantRead, query: ChangeQuery) -> Result<ChangePage, Refusal> {
    let key = match &query.table[..] {
        "" if !query.key.is_empty() => return Err(invalid("parameter key: also name its table")),
        "" => None,
        table => Some(
            [head_of(read, requested_table(read, table)?), parse_hex(&query.key, "key")?].concat(),
        ),
    };
    let (id, recording) = (&query.request[..], read.recorder.recording());
    let mut page = Page::default();
    let requests = recording.iter().flat_map(|recording| &recording.requests);
    for recorded in
        requests.filter(|it| it.tenant == read.tenant && (id.is_empty() || it.request == id))
    {
        let rows =
            recorded.rows.iter().filter(|row| key.as_ref().is_none_or(|key| row.key == *key));
        let rows: Vec<&RowChange> = rows.collect();
        if key.is_some() && rows.is_empty() {
            continue;
        }
        if page.admit(&[], recorded.bytes()).is_break() {
            break;
        }
        page.items.push(describe(read, recorded, &rows)?);
    }
    let since = recording.map(|recording| timestamp(recording.complete_since));
    Ok(ChangePage { requests: page.items, has_more: page.next.is_some(), complete_since: since })
}

fn describe(
    read: &TenantRead,
    recorded: &RecordedRequest,
    rows: &[&RowChange],
) -> Result<onebox_admin::RecordedRequest, Refusal> {
    let opener = read.opener()?;
    let events = events(
        &read.formats,
        &opener,
        recorded.events.iter().map(|(id, data)| (*id, data.borrowed())),
    )?;
    let mut changes = Vec::new();
    for table in read.schema.tables {
        let head = head_of(read, table);
        let format = |row: &Option<Bytes>| {
            let Some(row) = row else { return Ok(Value::Null) };
            let clear =
                opener.open(Stored::Row(table.row), Sealed::from_stored(row)).map_err(unreadable);
            clear.map(|clear| (read.formats.message)(table.row, &clear))
        };
        for row in rows.iter().filter(|row| row.key.starts_with(&head)) {
            changes.push(onebox_admin::RowChange {
                table: table.name.into(),
                key: hex(&row.key[head.len()..]),
                before: format(&row.before)?,
                after: format(&row.after)?,
            });
        }
    }
    Ok(onebox_admin::RecordedRequest {
        request: recorded.request.clone(),
        position: recorded.position.clone(),
        time: timestamp(recorded.time),
        method: recorded.method.clone(),
        caller: recorded.caller.clone(),
        events,
        rows: changes,
    })
}

/// Opens and converts the events that have a public form.
pub(super) fn events<'e>(
    formats: &Formats,
    opener: &Opener<'_>,
    stored: impl Iterator<Item = (EventId, Sealed<&'e [u8]>)>,
) -> Result<Vec<Event>, Refusal> {
    let mut events = Vec::new();
    for (id, data) in stored {
        events.extend(event(
            formats,
            id,
            &opener.open(Stored::Event(id), data).map_err(unreadable)?,
        ));
    }
    Ok(events)
}

pub(super) fn event(formats: &Formats, id: EventId, data: &[u8]) -> Option<Event> {
    let (name, data) = (formats.event)(id, data)?;
    Some(Event { r#type: name, data: serde_json::from_str(&data).unwrap_or_default() })
}

pub(super) fn requested_table(
    read: &TenantRead,
    name: &str,
) -> Result<&'static TableInfo, Refusal> {
    let table = read.schema.tables.iter().find(|table| table.name == name);
    table.ok_or_else(|| invalid("parameter table: use a name from /onebox/v1/admin/schema"))
}

/// Returns the beginning of the keys of a table's rows.
pub(super) fn head_of(read: &TenantRead, table: &TableInfo) -> Vec<u8> {
    let mut head = Vec::new();
    keyspace::pack_head(read.tenant, table.id, 0, &mut head);
    head
}

pub(super) fn timestamp(time: Time) -> String {
    Timestamp::from(time).to_string()
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(super) fn parse_hex(text: &str, name: &str) -> Result<Vec<u8>, Refusal> {
    let byte = |at: usize| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
    let bytes: Option<Vec<u8>> = (0..text.len()).step_by(2).map(byte).collect();
    bytes.ok_or_else(|| invalid(format!("parameter {name}: use the value from a response")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_without_results_is_bounded() {
        for (bytes, searched) in [(1, SEARCHED_ITEMS_MAX), (SEARCHED_BYTES_MAX / 2, 2)] {
            let mut page = Page::<Value>::default();
            while page.admit(&[7], bytes).is_continue() {}
            assert_eq!((page.searched, page.next.as_deref()), (searched, Some("07")));
        }
    }
}
