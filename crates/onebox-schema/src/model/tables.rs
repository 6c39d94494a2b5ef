//! Validates tables: ids and names must be unique, and keys and indexes can contain only fields
//! with a defined order.

use std::collections::BTreeMap;

use prost_reflect::{Kind, MessageDescriptor};

use super::messages::TIMESTAMP;
use super::{Index, KeyField, KeyKind, Origin, Table, is_optional, is_singular, names};
use crate::declaration::Declaration;
use crate::options::{self, TableOptions};
use crate::{SchemaError, keep, public_names};

/// The tuple encoding of keys supports at most this many fields.
const KEY_FIELDS_MAX: usize = 12;
/// Larger ids belong to the scratch tables of migrations.
const TABLE_ID_MAX: u32 = (1 << 31) - 2;
/// Methods of `Tx`, `Reader` and `Rows`. A table accessor with the same name would conflict.
const RESERVED_TABLE_NAMES: [&str; 14] = [
    "get",
    "scan",
    "now",
    "tenant",
    "version",
    "put",
    "delete",
    "apply",
    "record",
    "new_id",
    "random",
    "as_read",
    "canvas",
    "canvas_mut",
];

/// Returns all tables, sorted by id. `newest_version` is the newest version of `apply`.
pub(crate) fn read(
    messages: &[MessageDescriptor],
    newest_version: u32,
    errors: &mut Vec<SchemaError>,
) -> Vec<Table> {
    let mut tables: Vec<Table> = Vec::new();
    for message in messages {
        let Some(options) = options::table(message) else { continue };
        let fail = |problem: String| {
            message.option_error(options::TABLE, format!("table of {}: {problem}", message.name()))
        };
        let table = read_one(message, options, newest_version).map_err(fail);
        let Some(table) = keep(table, errors) else { continue };
        let mut is_unique = true;
        for other in &tables {
            if other.id == table.id {
                is_unique = false;
                errors.push(fail(format!(
                    "id {} is already used by the table of {}; choose an id that no table has ever \
                     used",
                    table.id,
                    other.row.name()
                )));
            }
            if names::accessor(&other.name) == names::accessor(&table.name) {
                is_unique = false;
                errors.push(fail(format!(
                    "the name `{}` generates the same Rust type as `{}` of {}; choose another name",
                    table.name,
                    other.name,
                    other.row.name()
                )));
            }
        }
        if is_unique {
            tables.push(table);
        }
    }
    tables.sort_by_key(|table| table.id);
    tables
}

fn read_one(
    row: &MessageDescriptor,
    mut options: TableOptions,
    newest_version: u32,
) -> Result<Table, String> {
    if options.id == 0 {
        return Err("the id is missing; add `id: N` with an N from 1 that no table has ever used"
            .to_owned());
    }
    if options.id > TABLE_ID_MAX {
        return Err(format!("the id is too large; choose an id up to {TABLE_ID_MAX}"));
    }
    if options.name.is_empty() {
        return Err("the name is missing; add the plural name of the rows, for example \
             `name: \"locations\"`"
            .to_owned());
    }
    if !names::is_snake_case(&options.name) || names::is_keyword(&options.name) {
        return Err(format!(
            "the name `{}` is not a valid Rust method name; write it in lower_snake_case, for \
             example `locations`",
            options.name
        ));
    }
    if RESERVED_TABLE_NAMES.contains(&options.name.as_str()) {
        return Err(format!(
            "the name `{}` is reserved for onebox; choose another name",
            options.name
        ));
    }
    if options.canvas {
        check_canvas(row, &options)?;
        options.key = vec!["page".to_owned()];
    }
    if options.key.is_empty() {
        return Err(
            "the primary key is missing; list its fields, for example `key: [\"id\"]`".to_owned()
        );
    }
    let key = key_fields(row, &options.key, "key")?;
    if let Some(KeyField { name, .. }) = key.iter().find(|field| field.is_optional) {
        return Err(format!(
            "the key contains `{name}`, which is optional; remove `optional`, or put the field \
             into an index"
        ));
    }
    if let Some(KeyField { name, .. }) = key.iter().find(|field| field.is_list) {
        return Err(format!("the key contains the list `{name}`; put the list into an index"));
    }
    let mut indexes: Vec<Index> = Vec::new();
    for index in options.index {
        if index.fields.is_empty() {
            return Err(
                "an index has no fields; list them, for example `index: [{ fields: [\"parent\"] }]`"
                .to_owned(),
            );
        }
        let name = if index.name.is_empty() {
            format!("by_{}", index.fields.join("_"))
        } else {
            index.name
        };
        if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            return Err(format!(
                "the index name `{name}` is invalid; use letters, digits and `_`, for example \
                 `by_parent`"
            ));
        }
        if indexes.iter().any(|other| names::field(&other.name) == names::field(&name)) {
            return Err(format!(
                "two indexes have the name `{name}`; remove one of them, or set its `name`"
            ));
        }
        let fields = key_fields(row, &index.fields, "index")?;
        let since_version = index.since_version.max(1);
        let index = Index { name, fields, unique: index.unique, since_version };
        check_since_version(&index, newest_version)?;
        list_problem(&index).map_or(Ok(()), Err)?;
        indexes.push(index);
    }
    let origin = match (options.rebuilt_in_version, options.converted_from) {
        (0, source) if source.is_empty() => Origin::Empty,
        (0, source) => Origin::Converted(source),
        (version, source) if source.is_empty() => Origin::Rebuilt(version),
        _ => return Err("it has rebuilt_in_version and converted_from; remove one".to_owned()),
    };
    let replaced_in = Some(options.replaced_in_version).filter(|version| *version > 0);
    let (id, name, is_canvas) = (options.id, options.name, options.canvas);
    let public_name = public_names::or_name(options.public_name, &name);
    Ok(Table {
        id,
        declared_id: id,
        name,
        public_name,
        row: row.clone(),
        key,
        indexes,
        origin,
        replaced_in,
        is_canvas,
        is_from_events: options.from_events,
        from_rows: Some(options.from_rows.clone()).filter(|name| !name.is_empty()),
        backfills: BTreeMap::new(),
    })
}

fn check_canvas(row: &MessageDescriptor, options: &TableOptions) -> Result<(), String> {
    let (id, name, public_name) = (options.id, options.name.clone(), options.public_name.clone());
    if *options != (TableOptions { id, name, public_name, canvas: true, ..TableOptions::default() })
    {
        return Err("a canvas has only an id and a name; remove its other options".to_owned());
    }
    let is_plain = row.fields().all(|field| is_singular(&field) && !is_optional(&field));
    let fields = row.fields().map(|field| (field.number(), field.name().to_owned(), field.kind()));
    let expected = [(1, "page".to_owned(), Kind::Uint64), (2, "data".to_owned(), Kind::Bytes)];
    if is_plain && fields.eq(expected) {
        return Ok(());
    }
    Err("a canvas has exactly the fields `uint64 page = 1;` and `bytes data = 2;`".to_owned())
}

fn check_since_version(index: &Index, newest: u32) -> Result<(), String> {
    let (name, since) = (&index.name, index.since_version);
    if since > newest {
        return Err(format!(
            "index `{name}` has since_version {since}, but the newest version of apply is \
             {newest}; set newest_version of the service to {since}"
        ));
    }
    Ok(())
}

fn list_problem(index: &Index) -> Option<String> {
    let at = index.list()?;
    let problem = if index.fields[at + 1..].iter().any(|field| field.is_list) {
        "have a second list; give each list its own index"
    } else if index.unique {
        "be unique; store the items as the rows of another table"
    } else if index.fields.iter().any(|field| field.is_personal) {
        "have a personal field; store the items as the rows of another table"
    } else {
        return None;
    };
    Some(format!(
        "index `{}` has the list `{}`, and cannot {problem}",
        index.name, index.fields[at].name
    ))
}

fn key_fields(
    row: &MessageDescriptor,
    names: &[String],
    what: &str,
) -> Result<Vec<KeyField>, String> {
    if names.len() > KEY_FIELDS_MAX {
        return Err(format!(
            "the {what} has {} fields; at most {KEY_FIELDS_MAX} are allowed",
            names.len()
        ));
    }
    let mut fields: Vec<KeyField> = Vec::new();
    for name in names {
        if fields.iter().any(|field| field.name == *name) {
            return Err(format!("the {what} contains field `{name}` twice; remove one"));
        }
        fields.push(key_field(row, name, what)?);
    }
    Ok(fields)
}

fn key_field(row: &MessageDescriptor, name: &str, what: &str) -> Result<KeyField, String> {
    let Some(field) = row.fields().find(|field| field.name() == name) else {
        let known: Vec<String> = row.fields().map(|field| format!("`{}`", field.name())).collect();
        return Err(format!(
            "the {what} contains `{name}`, but {} has no such field; its fields are {}",
            row.name(),
            known.join(", ")
        ));
    };
    if !is_singular(&field) && !field.is_list() {
        return Err(format!(
            "the {what} contains `{name}`, which is a map or in a oneof; use a field outside of a \
             oneof"
        ));
    }
    let kind = match field.kind() {
        Kind::Uint32 | Kind::Fixed32 => KeyKind::U32,
        Kind::Uint64 | Kind::Fixed64 => KeyKind::U64,
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => KeyKind::I32,
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => KeyKind::I64,
        Kind::Bool => KeyKind::Bool,
        Kind::String => KeyKind::Text,
        Kind::Bytes => KeyKind::Bytes,
        Kind::Enum(_) => KeyKind::Enumeration,
        Kind::Message(message) if message.full_name() == TIMESTAMP => KeyKind::Time,
        Kind::Double | Kind::Float | Kind::Message(_) => {
            return Err(format!(
                "the {what} contains `{name}` of type {}; use only integers, bools, strings, \
                 bytes, enums and times",
                super::type_text(row.package_name(), &field.kind())
            ));
        }
    };
    Ok(KeyField {
        name: name.to_owned(),
        number: field.number(),
        kind,
        is_optional: is_optional(&field),
        is_personal: options::field(&field).personal,
        is_list: field.is_list(),
    })
}
