//! `schema.lock`: a text file that describes the stored data and the public names of a schema. The
//! author commits it together with the proto file.
//!
//! It lists events, tables, methods, routes, refusals and hooks, and every message and enum that
//! they contain. The order of lines is fixed, so that a schema change produces a small diff:
//!
//! ```text
//! version 2
//! draft 1
//! released 1
//! edition 2027 since_version 1
//! newest_version 2
//! service inventory.v1.Inventory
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
//! table 255 lines Line
//!   key order product
//!   declared 5
//!   from_events 255
//!   source 254 0
//!   backfilled 4
//!   renamed 3 amount
//! removed_table 1
//! layout 5f0c2a91b7de03c4
//! message Reserved
//!   1 reservation uint64 single new_id
//!   3 items ReservedItem repeated json=lines
//!   reserved 2 2
//! enum Kind
//!   0 KIND_UNKNOWN
//! method Reserve ReserveRequest ReserveResponse
//! method GetStock GetStockRequest GetStockResponse read_only
//! route POST /v1/reservations Reserve body
//! refusal CodeTaken ALREADY_EXISTS
//! hook reserve ReserveHook ReserveChoice
//! call CreateCharge Charge
//! retired method Cancel
//! removed_name Reserved price
//! ```
//!
//! The last lines describe the last release, if it differs from the schema: see [`file`]. Only the
//! fingerprints of `apply` follow them, which `onebox_input::schema_lock` reads.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};

use crate::model::owners::FIRST_KIND;
use crate::model::{KeyField, Method, Model, Retirable, is_optional, names, shape, type_text};
use crate::options;

pub(crate) mod file;
pub(crate) mod layouts;
pub(crate) mod storage;
mod text;
mod types;
pub(crate) mod witness;

pub(crate) use file::LockFile;
pub use storage::TablePast;

/// The stored data and the public names of a schema.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Lock {
    /// The number of the schema's draft. `onebox schema accept` begins the next one, which cannot
    /// read the data of earlier drafts.
    pub(crate) draft: u32,
    /// The newest version of `apply` in the last release. `None` before the first release.
    pub(crate) released: Option<u32>,
    /// The number in the line `edition`: see [`Model::absent_times_since_version`].
    pub(crate) absent_times_since_version: Option<u32>,
    /// The number in the line `runtime` of an upgraded project. It has no effect, and the build keeps
    /// it so that the file stays unchanged.
    pub(crate) runtime_since_version: Option<u32>,
    /// The newest version of `apply`. `onebox schema release` reads it.
    pub(crate) newest_version: u32,
    /// The full name of the service.
    pub(crate) service: String,
    pub(crate) json_numbers: bool,
    pub(crate) events: BTreeMap<u32, String>,
    /// The events with a `since_version` above 1.
    pub(crate) since_versions: BTreeMap<u32, u32>,
    pub(crate) tables: BTreeMap<u32, LockedTable>,
    /// The ids of tables that the schema no longer has.
    pub(crate) removed_tables: BTreeSet<u32>,
    /// True if a pushed schema has changed its tables since the release, whose fingerprints of `apply`
    /// then do not hold.
    pub(crate) has_changed_tables: bool,
    /// The [`layouts`] of the Rust builds after the first one, which is 0. The last one is current.
    pub(crate) layouts: Vec<u64>,
    pub(crate) messages: BTreeMap<String, LockedMessage>,
    pub(crate) enums: BTreeMap<String, LockedEnum>,
    /// In declaration order.
    pub(crate) methods: Vec<LockedMethod>,
    /// By verb and path, for example `GET /v1/items`.
    pub(crate) routes: BTreeMap<String, LockedRoute>,
    /// The name of the code, by the name of the message.
    pub(crate) refusals: BTreeMap<String, String>,
    /// By the name of the hook.
    pub(crate) hooks: BTreeMap<String, Call>,
    /// The response of each outside call, by the name of its request.
    pub(crate) calls: BTreeMap<String, String>,
    pub(crate) retired: BTreeSet<(Retirable, String)>,
    /// The names that a release has had and the schema lacks. Each is a type with the name of a
    /// field or a value, or a verb with the shape of a path.
    pub(crate) removed_names: BTreeSet<(String, String)>,
}

/// A table. Keys and indexes contain the names of fields of the row message.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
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
    /// The id in the schema. See [`storage`].
    pub(crate) declared_id: u32,
    pub(crate) past: TablePast,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LockedIndex {
    pub(crate) unique: bool,
    pub(crate) since_version: u32,
    pub(crate) fields: Vec<String>,
}

/// A method. Stored data refers to it by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LockedMethod {
    pub(crate) name: String,
    /// The log stores the requests of other methods, and replicas keep their responses for retries.
    pub(crate) read_only: bool,
    pub(crate) call: Call,
}

/// The message names of a method or a hook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) request: String,
    pub(crate) response: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LockedRoute {
    pub(crate) method: String,
    pub(crate) body: bool,
    /// The words `body=FIELD` and `response_body=FIELD`, if the route has such options.
    pub(crate) fields: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct LockedMessage {
    pub(crate) fields: BTreeMap<u32, LockedField>,
    /// The first and last number of each reserved range.
    pub(crate) reserved: BTreeSet<(u32, u32)>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct LockedField {
    pub(crate) name: String,
    /// A scalar type, the name of a message or enum without the package, or `map<key,value>`.
    pub(crate) kind: String,
    /// `single`, `optional`, `repeated`, `map`, or `oneof:name`.
    pub(crate) label: String,
    pub(crate) new_id: bool,
    pub(crate) personal: bool,
    /// The option `person_kind`. Empty for [`FIRST_KIND`], which no lock lists.
    pub(crate) person_kind: String,
    pub(crate) api: FieldApi,
}

/// The options of a field that concern clients, and not the stored data.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct FieldApi {
    /// `None` if the name in JSON is the name in lowerCamelCase.
    pub(crate) json_name: Option<String>,
    pub(crate) secret: bool,
    pub(crate) prepared: bool,
    pub(crate) required: bool,
    pub(crate) min: Option<f64>,
    pub(crate) max: Option<f64>,
    pub(crate) max_length: Option<u32>,
    pub(crate) max_items: Option<u32>,
    pub(crate) pattern: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LockedEnum {
    /// The last name of each number.
    pub(crate) values: BTreeMap<i32, String>,
    /// The earlier names of a number, in an enum with `allow_alias`.
    pub(crate) aliases: BTreeMap<i32, Vec<String>>,
    pub(crate) reserved: BTreeSet<(i32, i32)>,
}

impl LockedMethod {
    /// Returns the messages of a method that writes.
    pub(crate) fn stored(&self) -> Option<&Call> {
        (!self.read_only).then_some(&self.call)
    }
}

impl Call {
    pub(crate) fn messages(&self) -> [&String; 2] {
        [&self.request, &self.response]
    }
}

impl LockedField {
    /// Returns the type of the field, of its elements or of its map values.
    pub(crate) fn value_kind(&self) -> &str {
        map_kinds(&self.kind).map_or(&self.kind, |(_, value)| value)
    }

    pub(crate) fn json_name(&self) -> String {
        self.api.json_name.clone().unwrap_or_else(|| names::lower_camel(&self.name))
    }

    /// Returns the names under which JSON can contain the field.
    pub(crate) fn spellings(&self) -> [String; 2] {
        [self.name.clone(), self.json_name()]
    }
}

/// Returns the verb of a route, and its path without the names of variables.
pub(crate) fn route_shape(route: &str) -> (String, String) {
    let (verb, path) = route.split_once(' ').unwrap_or_default();
    (verb.to_owned(), shape(path))
}

/// Returns the types of the keys and of the values, if `kind` is a map.
pub(crate) fn map_kinds(kind: &str) -> Option<(&str, &str)> {
    kind.strip_prefix("map<")?.strip_suffix('>')?.split_once(',')
}

impl Lock {
    /// Describes a schema. `model` has the public names.
    pub(crate) fn from_model(model: &Model) -> Lock {
        let mut lock = Lock {
            draft: 1,
            absent_times_since_version: Some(1),
            newest_version: model.versions.1,
            service: model.service.full_name().to_owned(),
            json_numbers: model.json_numbers,
            retired: model.retired().collect(),
            ..Lock::default()
        };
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
                declared_id: table.declared_id,
                past: TablePast {
                    replayed_as: table.is_from_events.then_some(table.id),
                    converted_as: table.from_rows.is_some().then_some(table.id),
                    source_lineage: None,
                    backfilled: backfilled_fields(&table.row),
                    former_names: BTreeSet::new(),
                },
            };
            lock.tables.insert(table.id, locked);
            lock.add_message(&model.package, &table.row);
        }
        for method in &model.methods {
            lock.add_method(&model.package, method);
        }
        for refusal in &model.refusals {
            let name = refusal.message.name().to_owned();
            lock.refusals.insert(name, refusal.code.as_str_name().to_owned());
            lock.add_message(&model.package, &refusal.message);
        }
        for call in &model.calls {
            let names = lock.add_call(&model.package, [&call.request, &call.response]);
            lock.calls.insert(names.request, names.response);
        }
        for hook in &model.hooks {
            let call = lock.add_call(&model.package, [&hook.input, &hook.output]);
            lock.hooks.insert(hook.name.clone(), call);
        }
        lock
    }

    pub(crate) fn method(&self, name: &str) -> Option<&LockedMethod> {
        self.methods.iter().find(|method| method.name == name)
    }

    pub(crate) fn retires(&self, kind: Retirable, name: &str) -> bool {
        self.retired.contains(&(kind, name.to_owned()))
    }

    /// Returns the names that [`Lock::removed_names`] keeps after their removal.
    pub(crate) fn names(&self) -> BTreeSet<(String, String)> {
        let mut names: BTreeSet<_> = self.routes.keys().map(|it| route_shape(it)).collect();
        for (name, message) in &self.messages {
            let spellings = message.fields.values().flat_map(LockedField::spellings);
            names.extend(spellings.map(|spelling| (name.clone(), spelling)));
        }
        for (name, LockedEnum { values, aliases, .. }) in &self.enums {
            let all = values.values().chain(aliases.values().flatten());
            names.extend(all.map(|value| (name.clone(), value.clone())));
        }
        names
    }

    /// Returns the messages that are stored as a whole: events, rows, and the requests and
    /// responses of methods that write and of outside calls.
    pub(crate) fn stored_messages(&self) -> impl Iterator<Item = &String> {
        let calls = self.methods.iter().filter_map(LockedMethod::stored).flat_map(Call::messages);
        let calls = calls.chain(self.calls.keys()).chain(self.calls.values());
        self.events.values().chain(self.tables.values().map(|table| &table.row)).chain(calls)
    }

    /// Returns the names of `messages` and of the types of their fields, at any depth.
    pub(crate) fn types_in<'l>(
        &'l self,
        messages: impl IntoIterator<Item = &'l String>,
    ) -> BTreeSet<&'l str> {
        let mut pending: Vec<&str> = messages.into_iter().map(String::as_str).collect();
        let mut types = BTreeSet::new();
        while let Some(name) = pending.pop() {
            if let (true, Some(message)) = (types.insert(name), self.messages.get(name)) {
                pending.extend(message.fields.values().map(LockedField::value_kind));
            }
        }
        types
    }

    fn add_method(&mut self, package: &str, method: &Method) {
        let Method { descriptor, read_only, routes, .. } = method;
        let name = descriptor.name().to_owned();
        for route in routes {
            let options = [("body", &route.body_field), ("response_body", &route.response_field)];
            let named = options.iter().filter(|(_, field)| !field.is_empty());
            let fields = named.map(|(option, field)| format!("{option}={field}")).collect();
            let locked = LockedRoute { method: name.clone(), body: route.body, fields };
            self.routes.insert(route.name(), locked);
        }
        let call = self.add_call(package, [&descriptor.input(), &descriptor.output()]);
        self.methods.push(LockedMethod { name, read_only: *read_only, call });
    }

    fn add_call(&mut self, package: &str, messages: [&MessageDescriptor; 2]) -> Call {
        let [request, response] = messages.map(|message| {
            self.add_message(package, message);
            names::relative_name(package, message.full_name()).to_owned()
        });
        Call { request, response }
    }

    fn add_message(&mut self, package: &str, message: &MessageDescriptor) {
        let name = names::relative_name(package, message.full_name()).to_owned();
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
            personal: options::field(field).personal,
            person_kind: Some(options::field(field).person_kind)
                .filter(|it| it != FIRST_KIND)
                .unwrap_or_default(),
            api: field_api(field),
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
        let (mut values, mut aliases) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for value in enumeration.values() {
            if let Some(earlier) = values.insert(value.number(), value.name().to_owned()) {
                aliases.entry(value.number()).or_default().push(earlier);
            }
        }
        let reserved =
            enumeration.reserved_ranges().map(|range| (*range.start(), *range.end())).collect();
        self.enums.insert(
            names::relative_name(package, enumeration.full_name()).to_owned(),
            LockedEnum { values, aliases, reserved },
        );
    }
}

fn backfilled_fields(row: &MessageDescriptor) -> BTreeSet<u32> {
    let fields = row.fields().filter(|field| options::field(field).backfill.is_some());
    fields.map(|field| field.number()).collect()
}

fn field_api(field: &FieldDescriptor) -> FieldApi {
    let (options, json_name) = (options::field(field), field.json_name());
    FieldApi {
        json_name: (json_name != names::lower_camel(field.name())).then(|| json_name.to_owned()),
        secret: options.secret,
        prepared: options.prepared,
        required: options.required,
        min: options.min,
        max: options.max,
        max_length: Some(options.max_length).filter(|length| *length > 0),
        max_items: Some(options.max_items).filter(|items| *items > 0),
        pattern: Some(options.pattern).filter(|pattern| !pattern.is_empty()),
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
