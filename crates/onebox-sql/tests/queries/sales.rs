//! Messages with each type that JSON writes as a text, both as events and as rows.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

use onebox_service::keyspace::key;
use onebox_service::{EventId, FieldInfo, Outcome, TableInfo, Time};
use onebox_sql::{Direction, Engine, Event, EventBatches, Events, Query};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, SerializeOptions};
use serde_json::Value;

use crate::things::{TENANT, THINGS, Things};

static TABLES: [TableInfo; 1] = [TableInfo {
    name: "sales",
    row: "test.Sold",
    key: &[FieldInfo { name: "id" }],
    indexes: &[],
    added_indexes: &[],
    ..THINGS
}];
static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| compile("sales.proto"));
static ENGINE: LazyLock<Engine> =
    LazyLock::new(|| Engine::new(&TABLES, POOL.encode_to_vec().leak()));

pub(crate) fn compile(file: &str) -> DescriptorPool {
    compile_in(env!("CARGO_MANIFEST_DIR"), file)
}

pub(crate) fn compile_in(folder: &str, file: &str) -> DescriptorPool {
    let folders = ["tests/queries", "../onebox-schema/proto"];
    let folders = folders.map(|it| format!("{}/{it}", env!("CARGO_MANIFEST_DIR")));
    let folders = folders.into_iter().chain([folder.to_owned()]);
    protox::Compiler::new(folders).unwrap().open_file(file).unwrap().descriptor_pool()
}

pub(crate) struct Sales {
    pub(crate) store: Things,
    events: Vec<Event>,
}

impl Sales {
    /// The ids and the sequence numbers count from 1.
    pub(crate) fn new(sales: impl IntoIterator<Item = Value>) -> Sales {
        let mut store = Things::new([]);
        let mut events = Vec::new();
        for (sequence, mut json) in (1_u64..).zip(sales) {
            json["id"] = sequence.into();
            let message = POOL.get_message_by_name(TABLES[0].row).unwrap();
            let sale = DynamicMessage::deserialize(message, json).unwrap();
            store.rows.insert(key(TENANT, 1, 0, &(sequence,)), sale.encode_to_vec());
            let mut text = serde_json::Serializer::new(Vec::new());
            let options = SerializeOptions::new().skip_default_fields(false);
            sale.serialize_with_options(&mut text, &options).unwrap();
            events.push(Event {
                sequence,
                time: Time(sequence * 500_000),
                kind: EventId(1),
                data: text.into_inner(),
                method: String::new(),
                caller: String::new(),
                request: String::new(),
            });
        }
        Sales { store, events }
    }

    pub(crate) fn run(&self, text: &str) -> Outcome<Value> {
        let result = ENGINE.run(&Query {
            text,
            rows: &self.store,
            tenant: TENANT,
            version: 1,
            events: self,
            rows_max: usize::MAX,
            memory_bytes_max: 32 << 20,
            check_interrupt: &|| Ok(()),
        })?;
        Ok(serde_json::from_slice(&result).unwrap())
    }

    #[track_caller]
    pub(crate) fn check(&self, query: &str, expected: Value) {
        assert_eq!(self.run(query).map(|mut it| it["rows"].take()), Ok(expected), "{query}");
    }
}

impl Events for Sales {
    fn scan(&self, _: RangeInclusive<u64>, direction: Direction) -> Outcome<EventBatches<'_>> {
        let mut events = self.events.clone();
        if direction == Direction::Backward {
            events.reverse();
        }
        let mut batch = Some(events);
        Ok(Box::new(move || Ok(batch.take())))
    }

    fn format(&self, event: &Event) -> Option<(String, String)> {
        Some((TABLES[0].row.to_owned(), String::from_utf8(event.data.clone()).unwrap()))
    }
}
