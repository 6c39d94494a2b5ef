//! Reads and checks tables: ids and names must be unique, and keys and indexes can contain only
//! fields with a defined order.

use std::collections::BTreeMap;

use prost_reflect::{Kind, MessageDescriptor};

use super::{Index, KeyField, KeyKind, Model, Origin, Table, is_optional, is_singular, names};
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
const CANVAS_FIELDS: &str =
    "a canvas has exactly the fields `uint64 page = 1;` and `bytes data = 2;`";

/// Returns all tables, sorted by id.
pub(super) fn read(messages: &[MessageDescriptor], errors: &mut Vec<SchemaError>) -> Vec<Table> {
    let mut tables = Vec::from_iter(messages.iter().filter_map(|row| {
        keep(read_one(row, options::table(row)?).map_err(|it| error(row, &it)), errors)
    }));
    tables.sort_by_key(|table| table.id);
    tables
}

fn read_one(row: &MessageDescriptor, options: TableOptions) -> Result<Table, String> {
    let fields = |names: &[String], what| {
        Result::<Vec<_>, _>::from_iter(names.iter().map(|name| key_field(row, name, what)))
    };
    let key = match options.canvas {
        true => fields(&["page".to_owned()], "key").map_err(|_| CANVAS_FIELDS)?,
        false => fields(&options.key, "key")?,
    };
    let mut indexes = Vec::new();
    for index in options.index {
        indexes.push(Index {
            name: public_names::or_name(index.name, &format!("by_{}", index.fields.join("_"))),
            fields: fields(&index.fields, "index")?,
            unique: index.unique,
            since_version: index.since_version.max(1),
        });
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

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    let mut valid: Vec<&Table> = Vec::new();
    // Of two conflicting tables, the error names the one that is declared later.
    for table in model.messages.iter().filter_map(|it| model.tables.iter().find(|t| t.row == *it)) {
        let problems = match check_one(table, model.versions.1) {
            Ok(()) => Vec::from_iter(valid.iter().flat_map(|other| conflicts(table, other))),
            Err(problem) => vec![problem],
        };
        valid.extend(problems.is_empty().then_some(table));
        errors.extend(problems.iter().map(|problem| error(&table.row, problem)));
    }
}

fn error(row: &MessageDescriptor, problem: &str) -> SchemaError {
    row.option_error(options::TABLE, format!("table of {}: {problem}", row.name()))
}

fn conflicts(table: &Table, other: &Table) -> Vec<String> {
    let mut problems = Vec::new();
    if other.id == table.id {
        problems.push(format!(
            "id {} is already used by the table of {}; choose an id that no table has ever used",
            table.id,
            other.row.name()
        ));
    }
    if names::accessor(&other.name) == names::accessor(&table.name) {
        problems.push(format!(
            "the name `{}` generates the same Rust type as `{}` of {}; choose another name",
            table.name,
            other.name,
            other.row.name()
        ));
    }
    problems
}

fn check_one(table: &Table, newest_version: u32) -> Result<(), String> {
    if table.id == 0 {
        return Err("the id is missing; add `id: N` with an N from 1 that no table has ever used"
            .to_owned());
    }
    if table.id > TABLE_ID_MAX {
        return Err(format!("the id is too large; choose an id up to {TABLE_ID_MAX}"));
    }
    if table.name.is_empty() {
        return Err("the name is missing; add the plural name of the rows, for example \
             `name: \"locations\"`"
            .to_owned());
    }
    if !names::is_snake_case(&table.name) || names::is_keyword(&table.name) {
        return Err(format!(
            "the name `{}` is not a valid Rust method name; write it in lower_snake_case, for \
             example `locations`",
            table.name
        ));
    }
    if RESERVED_TABLE_NAMES.contains(&table.name.as_str()) {
        return Err(format!(
            "the name `{}` is reserved for onebox; choose another name",
            table.name
        ));
    }
    if let Some(options) = options::table(&table.row).filter(|it| it.canvas) {
        check_canvas(&table.row, &options)?;
    }
    if table.key.is_empty() {
        return Err(
            "the primary key is missing; list its fields, for example `key: [\"id\"]`".to_owned()
        );
    }
    key_problem(&table.key, "key").map_or(Ok(()), Err)?;
    if let Some(KeyField { name, .. }) = table.key.iter().find(|field| field.is_optional) {
        return Err(format!(
            "the key contains `{name}`, which is optional; remove `optional`, or put the field \
             into an index"
        ));
    }
    if let Some(KeyField { name, .. }) = table.key.iter().find(|field| field.is_list) {
        return Err(format!("the key contains the list `{name}`; put the list into an index"));
    }
    for (position, index) in table.indexes.iter().enumerate() {
        index_problem(index, &table.indexes[..position]).map_or(Ok(()), Err)?;
        check_since_version(index, newest_version)?;
        list_problem(index).map_or(Ok(()), Err)?;
    }
    Ok(())
}

fn index_problem(Index { name, fields, .. }: &Index, earlier: &[Index]) -> Option<String> {
    if fields.is_empty() {
        let example = "`index: [{ fields: [\"parent\"] }]`";
        Some(format!("an index has no fields; list them, for example {example}"))
    } else if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        Some(format!(
            "the index name `{name}` is invalid; use letters, digits and `_`, for example \
             `by_parent`"
        ))
    } else if earlier.iter().any(|other| names::field(&other.name) == names::field(name)) {
        Some(format!("two indexes have the name `{name}`; remove one of them, or set its `name`"))
    } else {
        key_problem(fields, "index")
    }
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
    Err(CANVAS_FIELDS.to_owned())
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

fn key_problem(fields: &[KeyField], what: &str) -> Option<String> {
    if fields.len() > KEY_FIELDS_MAX {
        let count = fields.len();
        return Some(format!(
            "the {what} has {count} fields; at most {KEY_FIELDS_MAX} are allowed"
        ));
    }
    fields.iter().enumerate().find_map(|(position, KeyField { name, .. })| {
        let is_repeated = fields[..position].iter().any(|other| other.name == *name);
        is_repeated.then(|| format!("the {what} contains field `{name}` twice; remove one"))
    })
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
        Kind::Message(message) if let Some(kind) = KeyKind::of_message(&message) => kind,
        Kind::Double | Kind::Float | Kind::Message(_) => {
            return Err(format!(
                "the {what} contains `{name}` of type {}; use only integers, bools, strings, \
                 bytes, enums, times, Decimal and Money",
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
