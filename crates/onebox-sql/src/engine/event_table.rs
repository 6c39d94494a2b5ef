//! The events of a tenant as a virtual table, with the sequence number as its key.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use onebox_service::{EventId, Outcome};
use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::Timestamp;

use super::reads::Reads;
use crate::columns::write_sortable;
use crate::personal_parts::PersonalParts;
use crate::plan::{Index, IndexColumn, Operator, Plan};
use crate::sqlite::memory::Reservation;
use crate::table::{Cursor, Definition, Table, TypedColumn};
use crate::types::{Shape, Type};
use crate::value::Value;
use crate::{Direction, Event, EventBatches};

/// The second name serves a service that has a table `events` of its own.
pub(super) const NAMES: [&str; 2] = ["events", "onebox_events"];
/// A seek is a binary search in the log. With this cost, a join reads the events only once.
const SEEK_COST: f64 = 100_000.0;
const EVENT_COST: f64 = 10.0;

#[derive(Clone, Copy)]
enum Column {
    Sequence,
    Time,
    Type,
    Method,
    Caller,
    Request,
    Data,
}

const COLUMNS: [(Column, &str); 7] = [
    (Column::Sequence, "sequence"),
    (Column::Time, "time"),
    (Column::Type, "type"),
    (Column::Method, "method"),
    (Column::Caller, "caller"),
    (Column::Request, "request"),
    (Column::Data, "data"),
];

pub(super) fn definition(pool: &DescriptorPool, name: &'static str) -> Definition {
    let option = pool.get_extension_by_name("onebox.event");
    let columns = COLUMNS.map(|(column, name)| {
        let kind = match column {
            Column::Sequence => Type::Integer,
            Column::Time => Type::Time,
            Column::Type | Column::Method | Column::Request => Type::TEXT,
            Column::Caller => Type::Caller,
            Column::Data => {
                let events = (pool.all_messages()).filter(|it| {
                    option.as_ref().is_some_and(|event| it.options().has_extension(event))
                });
                Type::Json(Shape::OneOf(events.map(Shape::Message).collect()))
            }
        };
        TypedColumn { name: name.to_owned(), kind, personal: PersonalParts::default() }
    });
    Definition { name, columns: columns.into(), key: vec![0] }
}

pub(super) struct EventTable<'t> {
    pub(super) definition: &'t Definition,
    pub(super) reads: &'t Reads<'t>,
}

impl Table for EventTable<'_> {
    fn definition(&self) -> &Definition {
        self.definition
    }

    fn indexes(&self) -> Outcome<Vec<Index>> {
        let columns = vec![IndexColumn {
            column: 0,
            has_equality: true,
            is_exact: false,
            is_list: false,
            has_order: true,
            has_ties: false,
        }];
        Ok(vec![Index {
            number: 0,
            name: "key",
            columns,
            seek_cost: SEEK_COST,
            row_cost: EVENT_COST,
            serves_counts: false,
        }])
    }

    fn open(&self) -> Box<dyn Cursor + '_> {
        Box::new(EventCursor {
            reads: self.reads,
            sequences: 0..=0,
            batches: None,
            batch: Vec::new(),
            names: BTreeMap::new(),
            text: String::new(),
            memory: Reservation::default(),
        })
    }
}

struct EventCursor<'c> {
    reads: &'c Reads<'c>,
    sequences: RangeInclusive<u64>,
    batches: Option<EventBatches<'c>>,
    /// The last event is the current one.
    batch: Vec<Event>,
    /// The names of the types so far. A query without `data` then formats no further event.
    names: BTreeMap<EventId, String>,
    text: String,
    memory: Reservation,
}

impl Cursor for EventCursor<'_> {
    fn start(&mut self, plan: &Plan, arguments: &[Value<'_>]) -> Outcome<()> {
        (self.sequences, self.batches) = (sequences(plan, arguments), None);
        self.batch.clear();
        if !self.sequences.is_empty() && !arguments.contains(&Value::Null) {
            let direction = plan.order.unwrap_or(Direction::Forward);
            self.batches = Some(self.reads.query.events.scan(self.sequences.clone(), direction)?);
        }
        Ok(())
    }

    fn advance(&mut self) -> Outcome<bool> {
        self.batch.pop();
        while self.batch.is_empty() {
            let Some(batch) = self.batches.as_mut().map_or(Ok(None), |next| next())? else {
                return Ok(false);
            };
            self.memory.resize(batch.iter().map(memory_bytes).sum())?;
            self.batch = batch;
            self.batch.retain(|event| self.sequences.contains(&event.sequence));
            self.batch.reverse();
        }
        self.reads.rows.update(|rows| rows + 1);
        Ok(true)
    }

    fn value(&mut self, column: usize) -> Outcome<Value<'_>> {
        let event = self.batch.last().expect("the cursor has a row");
        let format = || self.reads.query.events.format(event).unwrap_or_default();
        let text: &str = match COLUMNS[column].0 {
            Column::Sequence => return Ok(Value::unsigned(event.sequence.into())),
            Column::Time => {
                let time = onebox_service::Timestamp::from(event.time);
                write_sortable(
                    Timestamp { seconds: time.seconds, nanos: time.nanos },
                    &mut self.text,
                )
            }
            Column::Type => self.names.entry(event.kind).or_insert_with(|| format().0),
            Column::Method => &event.method,
            Column::Caller => &event.caller,
            Column::Request => &event.request,
            Column::Data => {
                self.text = format().1;
                &self.text
            }
        };
        Ok(if text.is_empty() { Value::Null } else { Value::Text(text.as_bytes()) })
    }
}

fn memory_bytes(Event { data, method, caller, request, .. }: &Event) -> usize {
    size_of::<Event>() + data.len() + method.len() + caller.len() + request.len()
}

fn sequences(plan: &Plan, arguments: &[Value<'_>]) -> RangeInclusive<u64> {
    let (mut first, mut last) = (1, u64::MAX);
    for (condition, value) in plan.conditions.iter().zip(arguments) {
        let number = match *value {
            Value::Integer(number) => Some(number),
            Value::Null | Value::Large(_) | Value::Real(_) | Value::Text(_) | Value::Blob(_) => {
                None
            }
        };
        let Some(number) = number.map(|number| number.max(0).unsigned_abs()) else { continue };
        match condition.operator {
            Operator::Equal => (first, last) = (number, number),
            Operator::Above => first = first.max(number + 1),
            Operator::AtLeast => first = first.max(number),
            Operator::Below => last = last.min(number.saturating_sub(1)),
            Operator::AtMost => last = last.min(number),
            Operator::IsNull | Operator::Contains => {}
        }
    }
    first.max(1)..=last
}
