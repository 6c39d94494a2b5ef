//! Validates the option `key_of`, which names the tables whose keys begin with a field's value.

use prost_reflect::{FieldDescriptor, Kind};

use super::{KeyKind, Model, is_singular, type_text};
use crate::declaration::Declaration;
use crate::{SchemaError, keep, options};

/// Rejects each `key_of` that does not fit the key of its table.
pub(crate) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for field in model.messages.iter().flat_map(|message| Vec::from_iter(message.fields())) {
        for name in options::field(&field).key_of {
            let error = |why| field.error(format!("`key_of` of field `{}`: {why}", field.name()));
            keep(check_table(model, &field, &name).map_err(error), errors);
        }
    }
}

fn check_table(model: &Model, field: &FieldDescriptor, name: &str) -> Result<(), String> {
    let Some(table) = model.tables.iter().find(|table| table.name == name) else {
        let names = Vec::from_iter(model.tables.iter().map(|table| &table.name[..]));
        return Err(format!("there is no table `{name}`; the tables are: {}", names.join(", ")));
    };
    if !is_singular(field) && !field.is_list() {
        return Err("maps and oneofs are not supported; remove the option".to_owned());
    }
    let first = table.row.get_field_by_name(&table.key[0].name).map(|first| first.kind());
    if let Some(first) = first.filter(|first| *first != field.kind()) {
        return Err(format!(
            "the field has the type {}, and the key of `{name}` begins with `{}` ({}); put the \
             option on a field that holds this value",
            type_text(&model.package, &field.kind()),
            table.key[0].name,
            type_text(&model.package, &first),
        ));
    }
    let is_supported = match &table.key[1..] {
        [] => true,
        [second] => matches!(second.kind, KeyKind::U32 | KeyKind::U64),
        _ => false,
    };
    if !is_supported || matches!(field.kind(), Kind::Message(_)) {
        return Err(format!(
            "the key of `{name}` must be one text or number, alone or before an unsigned number; \
             remove the table from the option"
        ));
    }
    Ok(())
}
