//! Encodes the tables of a build, and loads them in another one. FORMAT.md of `onebox-replica` has the
//! messages.

use std::collections::BTreeMap;

use onebox_difference::Types;
use prost::Message;
use prost::encoding::bytes;

use super::Layout;
use super::messages::Messages;
use crate::interfaces::function_runtime::ModuleId;
use crate::migration::outline::{KeyOutline, TableOutline};
use crate::personal::PersonalFields;
use crate::table::Absence;
use crate::values::encoding::{Value, fields, take_field};
use crate::{AddedIndex, EventId, EventInfo, FieldInfo, IndexInfo, Lifetime, Schema, TableInfo};

/// Numbers of fields in `descriptor.proto`, and of [`Facts::layouts`].
const SET_FILE: u32 = 1;
const FILE_COMMENTS: u32 = 9;
const LAYOUTS: u32 = 52_712;

/// The parts of `schema.lock` that the build appends to the descriptors.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Facts {
    #[prost(fixed64, repeated, packed = "false", tag = "52712")]
    pub(super) layouts: Vec<u64>,
    /// By the stored id, where the two differ.
    #[prost(btree_map = "uint32, uint32", tag = "52713")]
    declared_ids: BTreeMap<u32, u32>,
    #[prost(uint32, repeated, tag = "52714")]
    pub(super) removed_tables: Vec<u32>,
    #[prost(message, repeated, tag = "52715")]
    backfills: Vec<Backfill>,
    #[prost(bool, tag = "52716")]
    pub(super) is_unreleased: bool,
    #[prost(message, repeated, tag = "52717")]
    former_names: Vec<FormerName>,
}

#[derive(Clone, PartialEq, Message)]
struct FormerName {
    #[prost(uint32, tag = "1")]
    table: u32,
    #[prost(string, tag = "2")]
    name: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Backfill {
    #[prost(uint32, tag = "1")]
    table: u32,
    #[prost(uint32, tag = "2")]
    field: u32,
    /// `None` once the option is removed.
    #[prost(string, optional, tag = "3")]
    pub(super) text: Option<String>,
    #[prost(bytes = "vec", tag = "4")]
    pub(super) encoded: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct Description {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    service: String,
    #[prost(uint32, tag = "3")]
    draft: u32,
    #[prost(bytes = "vec", tag = "4")]
    descriptors: Vec<u8>,
    #[prost(btree_map = "uint32, string", tag = "5")]
    events: BTreeMap<u32, String>,
    /// Without canvases, and without the tables that a version of `apply` replaces.
    #[prost(message, repeated, tag = "6")]
    tables: Vec<Table>,
    #[prost(uint32, tag = "7")]
    last_migration: u32,
}

#[derive(Clone, PartialEq, Message)]
struct Table {
    #[prost(uint32, tag = "1")]
    id: u32,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, tag = "3")]
    row: String,
    #[prost(string, repeated, tag = "4")]
    key: Vec<String>,
    #[prost(message, repeated, tag = "5")]
    indexes: Vec<Index>,
}

#[derive(Clone, PartialEq, Message)]
struct Index {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, repeated, tag = "2")]
    fields: Vec<String>,
    #[prost(bool, tag = "3")]
    is_unique: bool,
    #[prost(uint32, optional, tag = "4")]
    since_version: Option<u32>,
    #[prost(uint32, tag = "5")]
    personal: u32,
    /// The first version of `apply` that writes `NULL`. 0 if no field can be absent.
    #[prost(uint32, tag = "6")]
    null_since: u32,
    /// See [`Absence::NullSince`].
    #[prost(btree_map = "uint32, uint32", tag = "7")]
    former_times: BTreeMap<u32, u32>,
}

impl Facts {
    pub(super) fn declared_id(&self, table: u32) -> u32 {
        self.declared_ids.get(&table).copied().unwrap_or(table)
    }

    pub(super) fn was_named(&self, table: u32, name: &str) -> bool {
        self.former_names.iter().any(|it| it.table == table && it.name == name)
    }

    pub(super) fn backfill(&self, table: u32, field: u32) -> Option<&Backfill> {
        self.backfills.iter().find(|it| (it.table, it.field) == (table, field))
    }
}

pub(super) fn last_layout(descriptors: &[u8]) -> u64 {
    fields(descriptors).fold(0, |last, field| match field {
        (LAYOUTS, Value::Number(id)) => id,
        _ => last,
    })
}

pub(super) fn encode(schema: &Schema) -> Vec<u8> {
    let names = |fields: &[FieldInfo]| Vec::from_iter(fields.iter().map(|it| it.name.to_owned()));
    let index = |table: &TableInfo, index: &IndexInfo| {
        let (null_since, times) = match index.absence {
            Absence::Never => (0, &[][..]),
            Absence::Null => (1, &[][..]),
            Absence::NullSince { version, times } => (version, times),
        };
        let added = table.added_indexes.iter().find(|it| it.name == index.name);
        Index {
            name: index.name.to_owned(),
            fields: names(index.fields),
            is_unique: table.is_unique(index),
            since_version: added.map(|it| it.since_version),
            personal: index.personal,
            null_since,
            former_times: times.iter().map(|(element, field)| (*element as u32, *field)).collect(),
        }
    };
    let tables =
        schema.tables.iter().filter(|it| !it.is_canvas && it.lifetime.replaced_in.is_none());
    let tables = tables.map(|table| Table {
        id: table.id,
        name: table.name.to_owned(),
        row: table.row.to_owned(),
        key: names(table.key),
        indexes: table.indexes.iter().map(|it| index(table, it)).collect(),
    });
    let migrations =
        schema.tables.iter().map(|it| it.lifetime.filled_in().max(it.lifetime.replaced_in));
    let description = Description {
        name: schema.name.to_owned(),
        service: schema.service.to_owned(),
        draft: schema.draft,
        descriptors: without_comments(schema.descriptors),
        events: schema.events.iter().map(|it| (it.id.0, it.name.to_owned())).collect(),
        tables: tables.collect(),
        last_migration: migrations.flatten().max().unwrap_or(0),
    };
    description.encode_to_vec()
}

/// Keeps the files and the facts. The types of `prost_types` would drop the options.
fn without_comments(descriptors: &[u8]) -> Vec<u8> {
    let mut set = Facts::decode(descriptors).unwrap_or_default().encode_to_vec();
    for field in fields(descriptors) {
        let (SET_FILE, Value::Delimited(mut rest)) = field else { continue };
        let (mut file, mut start) = (Vec::new(), rest);
        while let Some((number, _)) = take_field(&mut rest) {
            if number != FILE_COMMENTS {
                file.extend_from_slice(&start[..start.len() - rest.len()]);
            }
            start = rest;
        }
        bytes::encode(SET_FILE, &file, &mut set);
    }
    set
}

pub(super) fn decode(encoded: &[u8]) -> Option<Layout> {
    let described = &*Box::leak(Box::new(Description::decode(encoded).ok()?));
    let facts = Facts::decode(&described.descriptors[..]).ok()?;
    let messages = &*Box::leak(Box::new(Messages::read(&described.descriptors)?));
    let mut tables: Vec<_> =
        Option::from_iter(described.tables.iter().map(|it| outline(it, messages)))?;
    let infos =
        described.tables.iter().zip(&tables).map(|(it, outline)| info(it, outline, messages));
    let events = described.events.iter().map(|(id, name)| EventInfo { id: EventId(*id), name });
    let schema = &*Box::leak(Box::new(Schema {
        name: &described.name,
        service: &described.service,
        methods: &[],
        events: Vec::from_iter(events).leak(),
        refusals: &[],
        tables: Vec::from_iter(infos).leak(),
        draft: described.draft,
        descriptors: &described.descriptors,
    }));
    let personal = PersonalFields::of(schema);
    let mut types = Types::of_descriptors(&Message::decode(schema.descriptors).ok()?);
    types.mark_personal(|message, number| {
        personal.is_some_and(|it| it.is_personal(message, number))
    });
    for (table, info) in tables.iter_mut().zip(schema.tables) {
        for field in &mut table.fields {
            field.is_personal = personal.is_some_and(|it| it.is_personal(info.row, field.number));
            field.backfill = facts.backfill(info.id, field.number).and_then(|it| it.text.clone());
        }
    }
    Some(Layout {
        id: last_layout(schema.descriptors),
        schema,
        description: encoded.to_vec(),
        hash: ModuleId::of(encoded),
        tables,
        last_migration: described.last_migration,
        facts,
        messages,
        types,
    })
}

fn outline(table: &'static Table, messages: &Messages) -> Option<TableOutline> {
    let fields = messages.outlines(&table.row)?;
    let key = |names: &[String], is_unique| {
        let number = |name: &String| Some(fields.iter().find(|it| it.name == *name)?.number);
        Some(KeyOutline { fields: Option::from_iter(names.iter().map(number))?, is_unique })
    };
    let indexes =
        table.indexes.iter().map(|it| key(&it.fields, it.is_unique && it.since_version.is_none()));
    let keys = Option::from_iter([key(&table.key, true)].into_iter().chain(indexes))?;
    let is_own = (1..crate::migration::SCRATCH_TABLES).contains(&table.id);
    is_own.then_some(TableOutline { id: table.id, name: &table.name, fields, keys })
}

fn info(table: &'static Table, outline: &TableOutline, messages: &'static Messages) -> TableInfo {
    let fields = |names: &'static [String]| {
        &*Vec::from_iter(names.iter().map(|name| FieldInfo { name })).leak()
    };
    let indexes = table.indexes.iter().zip(&outline.keys[1..]).map(|(index, key)| {
        let times = index.former_times.iter().map(|(element, field)| (*element as usize, *field));
        IndexInfo {
            name: &index.name,
            fields: fields(&index.fields),
            unique: index.is_unique && index.since_version.is_none(),
            personal: index.personal,
            list: messages.list_in(&table.row, key),
            absence: match index.null_since {
                0 => Absence::Never,
                1 => Absence::Null,
                version => Absence::NullSince { version, times: Vec::from_iter(times).leak() },
            },
        }
    });
    let (indexes, keys) = (&*Vec::from_iter(indexes).leak(), outline.keys.clone());
    let indexed = &*Box::leak(Box::new(move |row: &[u8], index: u32| {
        Ok(messages.key(&table.row, index, &keys[index as usize], row))
    }));
    let added = (1..).zip(&table.indexes).filter_map(|(number, it)| {
        let added = AddedIndex::new(
            (table.id, &table.name),
            (number, &it.name),
            it.since_version?,
            indexed,
        );
        Some(if it.is_unique { added.unique() } else { added }.among(indexes))
    });
    TableInfo {
        id: table.id,
        name: &table.name,
        row: &table.row,
        key: fields(&table.key),
        indexes,
        added_indexes: Vec::from_iter(added).leak(),
        lifetime: Lifetime::UNLIMITED,
        is_canvas: false,
    }
}
