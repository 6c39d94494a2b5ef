//! Lists the schema, timers and recorded requests as JSON, one bounded page at a time.

use std::ops::ControlFlow;

use onebox_gateway::AdminRequest;
use onebox_service::service::FieldInfo;
use onebox_service::timer::{self, TimerId};
use onebox_service::workflow::Wake;
use onebox_service::{Bytes, EventId, Refusal, Schema, TableInfo, Time, Timestamp, keyspace};
use serde_json::{Value, json};

use super::limits::{PAGE_ITEMS_MAX, SEARCHED_BYTES_MAX, SEARCHED_ITEMS_MAX};
use super::overlay::RowChange;
use super::recorder::RecordedRequest;
use super::{Formats, TenantRead, invalid, unreadable};

#[derive(Default)]
pub(super) struct Page {
    pub(super) items: Vec<Value>,
    pub(super) searched: usize,
    bytes: usize,
    /// The first key that the page has not searched.
    pub(super) next: Option<String>,
}

impl Page {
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

pub(super) fn schema(schema: &Schema) -> Value {
    let names = |fields: &[FieldInfo]| Value::from_iter(fields.iter().map(|field| field.name));
    let tables = schema.tables.iter().map(|table| {
        let indexes = table.indexes.iter().map(|index| {
            json!({ "name": index.name, "fields": names(index.fields), "isUnique": index.unique })
        });
        json!({ "name": table.name, "key": names(table.key), "indexes": Value::from_iter(indexes) })
    });
    let events = Value::from_iter(schema.events.iter().map(|event| event.name));
    json!({ "service": schema.name, "tables": Value::from_iter(tables), "events": events })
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

pub(super) fn timers(read: &TenantRead) -> Result<Value, Refusal> {
    let from = parse_hex(&read.request, "from")?.try_into().map_or(0, u128::from_be_bytes);
    let mut page = Page::default();
    let listed = timer::list(&read.view, read.tenant, TimerId(from), &mut |timer| {
        let request = timer.request.unwrap_or_default();
        let id = TimerId::of(&request).0.to_be_bytes();
        page.admit(&id, request.value.len() + timer.message.len())?;
        if timer.failures > 0 || read.request.get("failed") != "true" {
            let wake = Wake::of(&request.value);
            let data = || (read.formats.message)(request.name(), &request.value);
            page.items.push(json!({
                "id": hex(&id),
                "due": (timer.due > 0).then(|| timestamp(Time(timer.due))),
                "everyMicros": timer.every_micros,
                "type": request.name(),
                "data": wake.is_none().then(data),
                "run": wake.as_ref().map(|wake| wake.run.to_string()),
                "purpose": wake.as_ref().map(Wake::purpose_of_timer),
                "failures": timer.failures,
                "error": timer.message,
            }));
        }
        ControlFlow::Continue(())
    });
    listed.map_err(unreadable)?;
    Ok(json!({ "timers": page.items, "searched": page.searched, "next": page.next }))
}

/// Returns the newest recorded requests: all, those that changed a row, or one by its id.
pub(super) fn changes(read: &TenantRead) -> Result<Value, Refusal> {
    let key = match read.request.get("table") {
        "" => None,
        _ => {
            Some([head_of(read, requested_table(read)?), parse_hex(&read.request, "key")?].concat())
        }
    };
    let (id, recording) = (read.request.get("request"), read.recorder.recording());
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
        page.items.push(describe(read, recorded, &rows));
    }
    let since = recording.map(|recording| timestamp(recording.complete_since));
    Ok(json!({ "requests": page.items, "hasMore": page.next.is_some(), "completeSince": since }))
}

fn describe(read: &TenantRead, recorded: &RecordedRequest, rows: &[&RowChange]) -> Value {
    let events = recorded.events.iter().filter_map(|(id, data)| event(&read.formats, *id, data));
    let mut changes = Vec::new();
    for table in read.schema.tables {
        let head = head_of(read, table);
        let format =
            |row: &Option<Bytes>| row.as_ref().map(|it| (read.formats.message)(table.row, it));
        for row in rows.iter().filter(|row| row.key.starts_with(&head)) {
            changes.push(json!({
                "table": table.name,
                "key": hex(&row.key[head.len()..]),
                "before": format(&row.before),
                "after": format(&row.after),
            }));
        }
    }
    json!({
        "request": recorded.request,
        "position": recorded.position,
        "time": timestamp(recorded.time),
        "method": recorded.method,
        "caller": recorded.caller,
        "events": Value::from_iter(events),
        "rows": changes,
    })
}

pub(super) fn event(formats: &Formats, id: EventId, data: &[u8]) -> Option<Value> {
    let (name, data) = (formats.event)(id, data)?;
    Some(json!({ "type": name, "data": serde_json::from_str::<Value>(&data).ok() }))
}

pub(super) fn requested_table(read: &TenantRead) -> Result<&'static TableInfo, Refusal> {
    let table = read.schema.tables.iter().find(|table| table.name == read.request.get("table"));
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

pub(super) fn parse_hex(request: &AdminRequest, name: &str) -> Result<Vec<u8>, Refusal> {
    let text = request.get(name);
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
            let mut page = Page::default();
            while page.admit(&[7], bytes).is_continue() {}
            assert_eq!((page.searched, page.next.as_deref()), (searched, Some("07")));
        }
    }
}
