//! `schema.lock`: a text file that describes the shape of all stored data. The author commits it
//! together with the proto file.
//!
//! It lists events, tables and methods, and every message and enum that they store. A method that
//! writes is listed with its request, which the log stores, and its response, which replicas keep
//! to answer retries. A read-only method stores nothing and is listed by name.
//!
//! The order of lines is fixed, so that a schema change produces a small diff. Example:
//!
//! ```text
//! version 1
//! draft 1
//! newest_version 2
//! event 7 Reserved
//! event 8 Expired since 2
//! table 3 balances Balance
//!   key location product
//!   index 1 unique code
//!   index 2 since 2 many name
//!   replaced 3
//! table 4 stock Stock
//!   key location product
//!   filled 3
//! removed_table 1
//! message Reserved
//!   1 reservation uint64 single new_id
//!   3 items ReservedItem repeated
//!   reserved 2 2
//! enum Kind
//!   0 KIND_UNKNOWN
//! method Reserve ReserveRequest ReserveResponse
//! method GetStock
//! ```

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};

use crate::model::{KeyField, Method, Model, is_optional, type_text};
use crate::options;

mod text;

/// The shape of all stored data.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Lock {
    /// The number of the schema's draft. `onebox schema accept` begins the next one, which cannot
    /// read the data of earlier drafts.
    pub(crate) draft: u32,
    /// The newest version of `apply` in the last release. `None` before the first release.
    pub(crate) released: Option<u32>,
    /// The newest version of `apply`. `onebox schema release` reads it.
    pub(crate) newest_version: u32,
    pub(crate) events: BTreeMap<u32, String>,
    /// The events with a `since_version` above 1.
    pub(crate) since_versions: BTreeMap<u32, u32>,
    pub(crate) tables: BTreeMap<u32, LockedTable>,
    /// The ids of replaced tables that the schema no longer declares.
    pub(crate) removed_tables: BTreeSet<u32>,
    pub(crate) messages: BTreeMap<String, LockedMessage>,
    pub(crate) enums: BTreeMap<String, LockedEnum>,
    /// In declaration order.
    pub(crate) methods: Vec<LockedMethod>,
}

/// A table. Keys and indexes contain the names of fields of the row message.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LockedTable {
    pub(crate) name: String,
    pub(crate) row: String,
    pub(crate) key: Vec<String>,
    pub(crate) indexes: Vec<LockedIndex>,
    /// The version whose migration fills the table.
    pub(crate) filled_in: Option<u32>,
    /// The first version that does not use the table.
    pub(crate) replaced_in: Option<u32>,
    pub(crate) is_canvas: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LockedIndex {
    pub(crate) unique: bool,
    pub(crate) since_version: u32,
    pub(crate) fields: Vec<String>,
}

/// A method. Stored data refers to it by name.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LockedMethod {
    pub(crate) name: String,
    /// The stored request and response messages; `None` for a read-only method.
    pub(crate) stored: Option<StoredCall>,
}

/// The message names of a method that writes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct StoredCall {
    pub(crate) request: String,
    pub(crate) response: String,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LockedMessage {
    pub(crate) fields: BTreeMap<u32, LockedField>,
    /// The first and last number of each reserved range.
    pub(crate) reserved: BTreeSet<(u32, u32)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LockedField {
    pub(crate) name: String,
    /// A scalar type, the name of a message or enum without the package, or `map<key,value>`.
    pub(crate) kind: String,
    /// `single`, `optional`, `repeated`, `map`, or `oneof:name`.
    pub(crate) label: String,
    pub(crate) new_id: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LockedEnum {
    pub(crate) values: BTreeMap<i32, String>,
    pub(crate) reserved: BTreeSet<(i32, i32)>,
}

impl LockedMessage {
    pub(crate) fn reserves(&self, number: u32) -> bool {
        self.reserved.iter().any(|(first, last)| (*first..=*last).contains(&number))
    }
}

impl LockedEnum {
    pub(crate) fn reserves(&self, number: i32) -> bool {
        self.reserved.iter().any(|(first, last)| (*first..=*last).contains(&number))
    }
}

impl LockedMethod {
    /// Returns the line that describes this method in the file.
    pub(crate) fn line(&self) -> String {
        match &self.stored {
            Some(StoredCall { request, response }) => {
                format!("method {} {request} {response}", self.name)
            }
            None => format!("method {}", self.name),
        }
    }
}

impl Lock {
    /// Describes the data that a schema stores.
    pub(crate) fn from_model(model: &Model) -> Lock {
        let (_, newest_version) = model.versions;
        let mut lock = Lock { draft: 1, newest_version, ..Lock::default() };
        for event in &model.events {
            lock.events.insert(event.id, event.message.name().to_owned());
            if event.since_version > 1 {
                lock.since_versions.insert(event.id, event.since_version);
            }
            lock.add_message(&model.package, &event.message);
        }
        for table in &model.tables {
            let names =
                |fields: &[KeyField]| fields.iter().map(|field| field.name.clone()).collect();
            let index = |index: &crate::model::Index| LockedIndex {
                unique: index.unique,
                since_version: index.since_version,
                fields: names(&index.fields),
            };
            let indexes = table.indexes.iter().map(index).collect();
            let locked = LockedTable {
                name: table.name.clone(),
                row: table.row.name().to_owned(),
                key: names(&table.key),
                indexes,
                filled_in: model.filled_in(table),
                replaced_in: table.replaced_in,
                is_canvas: table.is_canvas,
            };
            lock.tables.insert(table.id, locked);
            lock.add_message(&model.package, &table.row);
        }
        for method in &model.methods {
            let locked = lock.locked_method(&model.package, method);
            lock.methods.push(locked);
        }
        lock
    }

    fn locked_method(&mut self, package: &str, method: &Method) -> LockedMethod {
        let mut add_and_name = |message: MessageDescriptor| {
            self.add_message(package, &message);
            relative_name(package, message.full_name())
        };
        let stored = (!method.read_only).then(|| StoredCall {
            request: add_and_name(method.descriptor.input()),
            response: add_and_name(method.descriptor.output()),
        });
        LockedMethod { name: method.descriptor.name().to_owned(), stored }
    }

    fn add_message(&mut self, package: &str, message: &MessageDescriptor) {
        let name = relative_name(package, message.full_name());
        if self.messages.contains_key(&name) {
            return;
        }
        let reserved =
            message.reserved_ranges().map(|range| (range.start, range.end - 1)).collect();
        self.messages.insert(name.clone(), LockedMessage { fields: BTreeMap::new(), reserved });
        for field in message.fields() {
            let locked = self.locked_field(package, &field);
            let message = self.messages.get_mut(&name).expect("the message was inserted above");
            message.fields.insert(field.number(), locked);
        }
    }

    fn locked_field(&mut self, package: &str, field: &FieldDescriptor) -> LockedField {
        let (kind, label) = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                let (key, value) =
                    (entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind());
                self.add_type(package, &value);
                (
                    format!("map<{},{}>", type_text(package, &key), type_text(package, &value)),
                    "map".to_owned(),
                )
            }
            kind => {
                self.add_type(package, &kind);
                (type_text(package, &kind), label(field))
            }
        };
        LockedField {
            name: field.name().to_owned(),
            kind,
            label,
            new_id: options::field(field).new_id,
        }
    }

    fn add_type(&mut self, package: &str, kind: &Kind) {
        match kind {
            Kind::Message(message) => self.add_message(package, message),
            Kind::Enum(enumeration) => self.add_enum(package, enumeration),
            _ => {}
        }
    }

    fn add_enum(&mut self, package: &str, enumeration: &EnumDescriptor) {
        let values =
            enumeration.values().map(|value| (value.number(), value.name().to_owned())).collect();
        let reserved =
            enumeration.reserved_ranges().map(|range| (*range.start(), *range.end())).collect();
        self.enums.insert(
            relative_name(package, enumeration.full_name()),
            LockedEnum { values, reserved },
        );
    }
}

fn label(field: &FieldDescriptor) -> String {
    match field.containing_oneof() {
        _ if field.is_list() => "repeated".to_owned(),
        _ if is_optional(field) => "optional".to_owned(),
        None => "single".to_owned(),
        Some(oneof) => format!("oneof:{}", oneof.name()),
    }
}

fn relative_name(package: &str, full_name: &str) -> String {
    full_name
        .strip_prefix(package)
        .and_then(|rest| rest.strip_prefix('.'))
        .unwrap_or(full_name)
        .to_owned()
}
