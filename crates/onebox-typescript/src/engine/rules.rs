//! Runs the conversions, the `apply` of a replay and the compaction rules of a script.
//!
//! Invariant: each call has an engine of its own. A request that writes an old row therefore gives the
//! same new rows as a background step, whichever variables the request has changed.

use std::rc::Rc;
use std::sync::Arc;

use onebox_quickjs::{Kind as JsKind, Stopped, Value as Js};
use onebox_service::migration::fill::FilledTable;
use onebox_service::{Code, Compactor, EventId, Refusal, Rows, TableScript, untyped};
use serde_json::json;

use super::host::{Arguments, Scope};
use super::operation::Entry;
use super::program::Program;
use super::session::Session;
use crate::limits::{GROUP_KEY_BYTES_MAX, REQUEST};
use crate::message::shape::{Integer, Kind};
use crate::schema::LoadedSchema;

pub(crate) struct Rules(pub(crate) Arc<Program>);

/// Returns the items of `Description.rules` in `runtime/host.d.ts`.
pub(super) fn described(schema: &LoadedSchema) -> Vec<serde_json::Value> {
    // A project can still register the functions of a finished conversion, which never run.
    let conversions = schema
        .tables
        .iter()
        .filter(|it| it.info.lifetime.conversion.is_some() || it.from_rows.is_some())
        .map(|table| json!([table.row_name, table.layout.row.name, "convert"]));
    let events = schema.events.iter().filter(|it| it.is_compacted);
    conversions.chain(events.map(|it| json!([it.name, it.shape.name, "compact"]))).collect()
}

impl Rules {
    fn run<T>(&self, work: impl FnOnce(&Rc<Session>) -> Result<T, Stopped>) -> T {
        let session = self.0.session(REQUEST);
        let session =
            session.unwrap_or_else(|why| untyped::abort(Refusal::platform(Code::Unavailable, why)));
        work(&session).unwrap_or_else(|stopped| session.unwind(stopped))
    }

    /// Returns the rows of the table `target` for a row that the `running` schema has stored.
    pub(crate) fn convert_row(
        &self,
        running: &'static LoadedSchema,
        table: &FilledTable,
        row: &[u8],
    ) -> Vec<Vec<u8>> {
        let (source, target) = (running.table(table.source), self.0.schema.table(table.target));
        self.run(|session| {
            session.shows_handles.set(session.schema.has_handles());
            session.other_schema.set(Some(running));
            let old = session.decode(&source.layout.row, row);
            session.other_schema.set(None);
            let arguments = [&session.machine().string(&target.row_name)?, &old?];
            let rows = session.enter(Entry::ConvertRow, arguments, &mut Scope::Conversion)?;
            let encode = |row| Ok(session.whole_row(target, &row?)?.bytes);
            rows.items()?.map(encode).collect()
        })
    }

    fn position(&self, event: EventId) -> usize {
        self.0.schema.event_position(event).expect("the schema has the event")
    }
}

impl TableScript for Rules {
    fn keys(&self, table: u32, row: &[u8]) -> Vec<Vec<u8>> {
        untyped::Table::keys(self.0.schema.table(table), row)
    }

    fn apply(&self, event: EventId, bytes: &[u8], rows: &mut Rows<'_>) {
        let position = self.position(event);
        self.run(|session| session.apply(position, bytes, rows));
    }

    fn compact(&self, event: EventId, bytes: &[u8], stream: &mut Compactor<'_>) -> bool {
        let event = &self.0.schema.events[self.position(event)];
        self.run(|session| {
            session.shows_handles.set(session.schema.has_handles());
            let arguments = [
                &session.machine().string(&event.name)?,
                &session.decode(&event.shape, bytes)?,
                &session.number(stream.version() as usize),
            ];
            let has_rule =
                session.enter(Entry::Compact, arguments, &mut Scope::Compaction(stream))?;
            Ok(has_rule.kind() == JsKind::Boolean(true))
        })
    }
}

impl Session {
    pub(super) fn use_group<'m>(
        &'m self,
        stream: &mut Compactor<'_>,
        [action, stage, key, name, event, ..]: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let stage = u8::try_from(self.unsigned(stage)?)
            .or_else(|_| self.fail("the stage of a group must be from 0 to 255"))?;
        let mut group = stream.group_encoded(stage, &self.group_key(key)?);
        let (action, nothing) = (self.text(action)?, self.machine().undefined());
        if action == "clear" {
            group.clear();
            return Ok(nothing);
        }
        let position = self.event_position(name)?;
        let (id, shape) =
            (self.schema.info.events[position].id, &self.schema.events[position].shape);
        if action == "last" {
            return group.last_encoded(id).map_or(Ok(nothing), |last| self.decode(shape, &last));
        }
        group.push_encoded((id, self.encode(shape, event)?));
        Ok(nothing)
    }

    /// Encodes the parts of a key as a rule in Rust does.
    fn group_key<'m>(&'m self, parts: &Js<'m>) -> Result<Vec<u8>, Stopped> {
        let mut key = Vec::new();
        for part in parts.items()? {
            let part = part?;
            let kind = match part.kind() {
                JsKind::String => Kind::Text,
                JsKind::Uint8Array => Kind::Bytes,
                JsKind::Boolean(_) => Kind::Bool,
                JsKind::BigInt if part.to_integer()? > Some(0) => Kind::Integer(Integer::U64),
                _ => Kind::Integer(Integer { bits: 64, ..Integer::I32 }),
            };
            self.item("the key of a group", &kind, &part)?.pack(&kind, &mut key);
            if key.len() > GROUP_KEY_BYTES_MAX {
                return self
                    .fail(format!("the key of a group exceeds {GROUP_KEY_BYTES_MAX} bytes"));
            }
        }
        Ok(key)
    }
}
