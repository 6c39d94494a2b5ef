//! Lists the parts of a schema that data can contain, for the check at the start of a node.
//!
//! The build accepts any change of a part that is not released, although an earlier build may have
//! written that part to a data directory. A node therefore records the unreleased parts of each
//! build, and compares them with the parts of the next build. FORMAT.md of `onebox-node` describes
//! the list.

use std::collections::{BTreeMap, VecDeque};

use prost::Message;

use crate::lock::{Lock, LockFile, LockedField, LockedTable, map_kinds};

/// The parts below one event, table, method or refusal. Only messages that contain each other in
/// many ways reach this limit, and only their deepest parts are left out.
const NESTED_PARTS_MAX: usize = 10_000;

/// Fields that extend the `FileDescriptorSet` of a schema.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Extension {
    #[prost(string, repeated, tag = "52710")]
    pub(crate) parts: Vec<String>,
    #[prost(uint32, tag = "52711")]
    pub(crate) newest_version: u32,
}

struct Part {
    name: String,
    /// One word that changes if stored values would be misread.
    shape: String,
    /// The first version of `apply` that can write the part, unless it is released.
    version: u32,
}

/// Parts by place, for example `event/7/2` for field 2 of event 7.
type Parts = BTreeMap<String, Part>;

/// Returns the bytes to append to the descriptors of a schema that supports versions from `oldest`.
pub(crate) fn encoded(lock: &LockFile, oldest: u32) -> Vec<u8> {
    let parts = lines(lock, oldest);
    Extension { parts, newest_version: lock.built.newest_version }.encode_to_vec()
}

fn lines(LockFile { built, release }: &LockFile, oldest: u32) -> Vec<String> {
    let line = |place: &str, Part { name, shape, version }: &Part, is_released: bool| {
        let state = if is_released { "released".to_owned() } else { version.to_string() };
        format!("{place} {name} {shape} {state}")
    };
    let released_version = release.as_ref().map_or(0, |release| release.newest_version);
    let mut lines = Vec::new();
    for version in oldest + 1..=built.newest_version {
        let part =
            Part { name: version.to_string(), shape: version_shape(built, version), version };
        lines.push(line(&format!("version/{version}"), &part, version <= released_version));
    }
    // The build of a draft rejects all other changes that would misread data.
    let Some(release) = release else { return lines };
    let (released, parts) = (parts_of(release, 1), parts_of(built, open_version(built)));
    lines.extend(parts.iter().map(|(place, part)| line(place, part, released.contains_key(place))));
    lines
}

/// Returns the first version of `apply` that can write new events, tables and fields of them.
fn open_version(lock: &Lock) -> u32 {
    let next = lock.released.unwrap_or(0) + 1;
    // A migration uses its version before the activation.
    let migrates = lock.tables.values().any(|table| table.filled_in >= Some(next));
    if next <= lock.newest_version && !migrates { next } else { 1 }
}

/// Describes the work that the activation of a version does only once.
fn version_shape(lock: &Lock, version: u32) -> String {
    let mut words = Vec::new();
    for (id, table) in &lock.tables {
        let added = (1..).zip(&table.indexes).filter(|(_, index)| index.since_version == version);
        for (number, index) in added {
            words.push(format!(
                "index:{}:{number}:{}",
                table.declared_id,
                numbers(lock, table, &index.fields)
            ));
        }
        words.extend((table.filled_in == Some(version)).then(|| format!("fills:{id}")));
        words.extend((table.replaced_in == Some(version)).then(|| format!("replaces:{id}")));
    }
    // Data directories have this word for the version with which a project was upgraded.
    let changes_absent_times = lock.absent_times_since_version == Some(version);
    words.extend(changes_absent_times.then(|| "edition:2027".to_owned()));
    if words.is_empty() { "plain".to_owned() } else { words.join(",") }
}

fn table_shape(lock: &Lock, table: &LockedTable) -> String {
    let kind = if table.is_canvas { "canvas" } else { "key" };
    let mut words = vec![format!("{kind}:{}", numbers(lock, table, &table.key))];
    for (number, index) in (1..).zip(&table.indexes).filter(|(_, index)| index.since_version == 1) {
        let kind = if index.unique { "unique" } else { "index" };
        words.push(format!("{kind}:{number}:{}", numbers(lock, table, &index.fields)));
    }
    words.join(",")
}

fn numbers(lock: &Lock, table: &LockedTable, names: &[String]) -> String {
    let fields = &lock.messages[&table.row].fields;
    let number = |name: &String| fields.iter().find(|(_, field)| field.name == *name);
    let words = names.iter().filter_map(number).map(|(number, field)| {
        format!("{number}{}", if field.label == "optional" { "?" } else { "" })
    });
    Vec::from_iter(words).join("+")
}

fn parts_of(lock: &Lock, open_version: u32) -> Parts {
    let mut parts = Parts::new();
    let mut add = |place: String, name: &str, shape: &str, version, message: &str| {
        add_nested(lock, &place, message, version, &mut parts);
        parts.insert(place, Part { name: name.to_owned(), shape: shape.to_owned(), version });
    };
    for (id, name) in &lock.events {
        add(format!("event/{id}"), name, "message", open_version, name);
    }
    for (id, table) in &lock.tables {
        // Features write a canvas in each version.
        let version = if table.is_canvas { 1 } else { open_version };
        add(format!("table/{id}"), &table.name, &table_shape(lock, table), version, &table.row);
    }
    for method in &lock.methods {
        let (name, Some(call)) = (&method.name, method.stored()) else { continue };
        add(format!("request/{name}"), name, "message", 1, &call.request);
        add(format!("response/{name}"), name, "message", 1, &call.response);
    }
    for name in lock.refusals.keys() {
        add(format!("refusal/{name}"), name, "message", 1, name);
    }
    parts
}

/// Adds the fields and enum values in a message, at any depth. The fields of a message that
/// contains itself appear once.
fn add_nested(lock: &Lock, place: &str, message: &str, version: u32, parts: &mut Parts) {
    let parts_max = parts.len() + NESTED_PARTS_MAX;
    let mut pending = VecDeque::from([(place.to_owned(), message, Vec::new())]);
    while let Some((place, kind, mut outer)) = pending.pop_front() {
        if outer.contains(&kind) || parts.len() >= parts_max {
            continue;
        }
        outer.push(kind);
        for (number, field) in lock.messages.get(kind).into_iter().flat_map(|it| &it.fields) {
            let (place, name) = (format!("{place}/{number}"), field.name.clone());
            pending.push_back((place.clone(), field.value_kind(), outer.clone()));
            if field.personal && place.starts_with("event/") {
                // No field has the number 0.
                let mark = Part { name: "personal".to_owned(), shape: "mark".to_owned(), version };
                parts.insert(format!("{place}/0"), mark);
            }
            parts.insert(place, Part { name, shape: field_shape(lock, field), version });
        }
        // A new value needs no version.
        for (number, name) in lock.enums.get(kind).into_iter().flat_map(|it| &it.values) {
            let part = Part { name: name.clone(), shape: "value".to_owned(), version: 1 };
            parts.insert(format!("{place}/{number}"), part);
        }
    }
}

fn field_shape(lock: &Lock, field: &LockedField) -> String {
    let kind = match field.value_kind() {
        time if time.starts_with("google.protobuf.") => time,
        message if lock.messages.contains_key(message) => "message",
        enumeration if lock.enums.contains_key(enumeration) => "enum",
        scalar => scalar,
    };
    let label = match (&field.label[..], map_kinds(&field.kind)) {
        (_, Some((key, _))) => format!(",map:{key}"),
        ("single" | "optional", None) => String::new(),
        ("repeated", None) => ",repeated".to_owned(),
        (_, None) => ",oneof".to_owned(),
    };
    format!("{kind}{label}{}", if field.new_id { ",new_id" } else { "" })
}
