//! Reads and checks the options `get` and `list`, with which a method needs no code.
//!
//! Invariant: each field of the request and of the response has a meaning. A filter that a list
//! ignored would return too many rows. The options use the names in the schema, not public names.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::{KeyField, Method, Model, Table, is_optional, is_singular, published_fields};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::options::{self, MethodOptions, ReadOptions};

/// A method that onebox implements.
pub struct Declared<'m> {
    pub is_list: bool,
    pub options: ReadOptions,
    pub table: &'m Table,
    /// 0 for the primary key.
    pub index: usize,
    /// The first fields of the index, whose values the request and the caller provide.
    pub selected: &'m [KeyField],
    /// The selecting fields that a request can omit. An absent value would select no row.
    pub required: Vec<FieldDescriptor>,
    /// The remaining fields of the index.
    others: &'m [KeyField],
    /// The row, or a message with some of its fields.
    pub item: MessageDescriptor,
    /// The field of the response with the items. `None` if the response is the item.
    pub item_field: Option<FieldDescriptor>,
}

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    errors.extend(model.methods.iter().filter_map(|method| {
        let problem = check_one(model, method).err()?;
        let message = format!("method {}: {problem}", method.descriptor.name());
        Some(method.descriptor.option_error(options::METHOD, message))
    }));
}

/// Returns `None` for a method without the options.
pub fn read<'m>(model: &'m Model, method: &Method) -> Result<Option<Declared<'m>>, String> {
    let MethodOptions { get, list, .. } = options::method(&method.descriptor);
    let is_list = get.is_none();
    let Some(options) = get.or(list) else { return Ok(None) };
    let table = find_table(model, &options.table)?;
    let (index, fields) = find_index(table, &options.index)?;
    let (request, response) = (method.descriptor.input(), method.descriptor.output());
    let is_given =
        |it: &&KeyField| it.name == options.owner || request.get_field_by_name(&it.name).is_some();
    let (selected, others) = fields.split_at(fields.iter().take_while(is_given).count());
    let mut messages = response.fields().filter(|it| it.kind().as_message().is_some());
    let item_field = match is_list {
        true => messages.find(FieldDescriptor::is_list),
        false => messages
            .find(|it| is_singular(it) && !is_like_row(it, table))
            .filter(|_| response.fields().len() == 1),
    };
    let item = item_field.as_ref().and_then(|it| it.kind().as_message().cloned());
    let item = item.unwrap_or_else(|| response.clone());
    let filters = selected.iter().filter_map(|it| request.get_field_by_name(&it.name));
    let required = filters.filter(FieldDescriptor::supports_presence).collect();
    Ok(Some(Declared {
        is_list,
        options,
        table,
        index,
        selected,
        required,
        others,
        item,
        item_field,
    }))
}

fn check_one(model: &Model, method: &Method) -> Result<(), String> {
    let MethodOptions { get, list, function, sql, get_run, .. } =
        options::method(&method.descriptor);
    let bodies = [get.is_some(), list.is_some(), function.is_some()];
    if (bodies.contains(&true) || !get_run.is_empty()) && !sql.is_empty() {
        return Err("keep only one of `sql`, `get`, `list`, `get_run` and `function`".to_owned());
    }
    if bodies.into_iter().filter(|is_set| *is_set).count() > 1 {
        return Err("keep only one of `get`, `list` and `function`".to_owned());
    }
    let Some(declared) = read(model, method)? else { return Ok(()) };
    let Declared { table, item, .. } = &declared;
    if table.replaced_in.is_some() || model.filled_in(table).is_some() {
        return Err(format!(
            "`{}` is part of a migration; until oldest_version is raised, write a query that \
             chooses its table by `reader.version()`",
            table.name
        ));
    }
    check_owner(method, table, &declared.options.owner)?;
    check_selection(method, &declared)?;
    if *item != table.row {
        item.fields().try_for_each(|field| check_like_row(&field, table))?;
    }
    published_fields::problem(&declared).map_or(Ok(()), Err)
}

/// Checks that the request selects one row, or one page of rows.
fn check_selection(method: &Method, declared: &Declared<'_>) -> Result<(), String> {
    let &Declared { is_list, ref options, table, index, selected, others, .. } = declared;
    let request = method.descriptor.input();
    if let Some(list) = others.iter().find(|field| field.is_list && is_list) {
        return Err(format!(
            "the index has a row once for each item of `{}`; select one item in the request",
            list.name
        ));
    }
    let is_selected = |name: &str| selected.iter().any(|field| field.name == name);
    let listed = Vec::from_iter(selected.iter().chain(others).map(|it| &it.name[..])).join(", ");
    for field in request.fields() {
        match field.name() {
            "page_size" | "page_token" if is_list => check_omissible(&field)?,
            name if name == options.owner => {
                return Err(format!("`{name}` is the caller's name; remove it from the request"));
            }
            name if selected.iter().any(|it| it.is_list && it.name == name) => {
                // The request has one item of the list.
                let kind = table.row.get_field_by_name(field.name()).expect("it is indexed").kind();
                let written = super::type_text(table.row.package_name(), &kind);
                require(field.parent_message(), field.name(), (&written, &[kind]))?;
            }
            name if is_selected(name) => check_like_row(&field, table)?,
            name => {
                return Err(format!(
                    "the request's field `{name}` would have no effect; a request can select only \
                     by the first fields of the index ({listed}), without a gap"
                ));
            }
        }
    }
    if is_list {
        if !options.owner.is_empty() && !is_selected(&options.owner) {
            let owner = &options.owner;
            return Err(format!(
                "name an `index` that begins with `{owner}`; this one has: {listed}"
            ));
        }
        check_page(&request, &method.descriptor.output(), declared.item_field.as_ref())
    } else if options.descending || (index > 0 && !table.indexes[index - 1].unique) {
        Err("`get` needs a unique index, and has no order; use `list`".to_owned())
    } else if let Some(missing) = others.first() {
        Err(format!("add the key's field `{}` to the request", missing.name))
    } else {
        Ok(())
    }
}

fn find_table<'m>(model: &'m Model, name: &str) -> Result<&'m Table, String> {
    let tables = || model.tables.iter().filter(|table| !table.is_canvas);
    let Some(table) = tables().find(|table| table.name == name) else {
        let names = Vec::from_iter(tables().map(|table| &table.name[..])).join(", ");
        return Err(format!("there is no table `{name}`; the tables are: {names}"));
    };
    Ok(table)
}

fn find_index<'m>(table: &'m Table, name: &str) -> Result<(usize, &'m [KeyField]), String> {
    match table.indexes.iter().position(|index| index.name == name) {
        Some(position) => Ok((position + 1, &table.indexes[position].fields)),
        None if name.is_empty() => Ok((0, &table.key)),
        None => {
            let names = Vec::from_iter(table.indexes.iter().map(|index| &index.name));
            Err(format!("there is no index `{name}`; use one of {names:?}, or none for the key"))
        }
    }
}

fn check_owner(method: &Method, table: &Table, owner: &str) -> Result<(), String> {
    if owner.is_empty() {
        return Ok(());
    }
    if method.is_public {
        return Err("a caller without a token owns no rows; remove `public` or `owner`".to_owned());
    }
    require(&table.row, owner, ("string", &[Kind::String]))
}

/// Checks the fields of AIP-158.
fn check_page(
    request: &MessageDescriptor,
    response: &MessageDescriptor,
    items: Option<&FieldDescriptor>,
) -> Result<(), String> {
    require(request, "page_size", ("int32", &[Kind::Int32, Kind::Uint32]))?;
    require(request, "page_token", ("string", &[Kind::String]))?;
    require(response, "next_page_token", ("string", &[Kind::String]))?;
    if items.is_some() && response.fields().len() == 2 {
        return Ok(());
    }
    let name = response.name();
    Err(format!("{name} needs exactly two fields: the repeated rows, and next_page_token"))
}

/// Clients request the first page without a size and without a token.
fn check_omissible(field: &FieldDescriptor) -> Result<(), String> {
    if options::field(field).required {
        return Err(format!("a caller can omit `{}`; remove `required`", field.name()));
    }
    Ok(())
}

fn require(
    message: &MessageDescriptor,
    name: &str,
    (written, kinds): (&str, &[Kind]),
) -> Result<(), String> {
    match message.get_field_by_name(name) {
        Some(it) if is_singular(&it) && !is_optional(&it) && kinds.contains(&it.kind()) => Ok(()),
        Some(_) | None => Err(format!("{} needs the field `{written} {name}`", message.name())),
    }
}

/// Returns true if the row has a field with the same name and the same Rust type.
fn is_like_row(field: &FieldDescriptor, table: &Table) -> bool {
    let shape = |it: &FieldDescriptor| {
        let kinds = match it.kind() {
            Kind::Message(entry) if it.is_map() => entry.fields().map(|it| it.kind()).collect(),
            kind => vec![kind],
        };
        let is_in_oneof = it.containing_oneof().is_some() && !is_optional(it);
        (!is_in_oneof).then(|| (kinds, it.is_list(), it.supports_presence()))
    };
    let stored = table.row.get_field_by_name(field.name()).and_then(|it| shape(&it));
    stored.is_some() && stored == shape(field)
}

fn check_like_row(field: &FieldDescriptor, table: &Table) -> Result<(), String> {
    if is_like_row(field, table) {
        return Ok(());
    }
    Err(format!(
        "the field `{}` of {} needs the name and the type of a field of {}, outside of a oneof",
        field.name(),
        field.parent_message().name(),
        table.row.name()
    ))
}
