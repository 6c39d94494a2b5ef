//! Computes the keys of the rows in a spec. The keys equal those of the generated code.

use onebox_service::amount_keys::append_message;
use onebox_service::key_fields::{NULL, has_null};
use onebox_service::keyspace::pack_onto;
use onebox_service::spec::GivenRow;
use onebox_service::table::Absence;
use onebox_service::{FieldInfo, TableInfo};
use prost::Message;
use prost_reflect::{DynamicMessage, ReflectMessage, Value};

use crate::catalogue::{Catalogue, decode};

/// Adds the primary key and the index entries to an encoded row.
pub(crate) fn given_row(
    catalogue: &Catalogue,
    table: &TableInfo,
    bytes: Vec<u8>,
) -> Result<GivenRow, String> {
    let row = decode(catalogue.message(table.row), &bytes)?;
    let key = pack(&row, table.key, Absence::Never, None);
    let mut index_keys = Vec::new();
    for (number, index) in (1..).zip(table.indexes) {
        let list = index.list.and_then(|at| row.get_field_by_name(index.fields[at].name));
        let items = match list.as_deref().and_then(Value::as_list) {
            Some(items) => Vec::from_iter(items.iter().map(Some)),
            None => vec![None],
        };
        for item in items {
            let fields = pack(&row, index.fields, index.absence, item);
            let end = if index.unique && !has_null(&fields) { &[] } else { &key[..] };
            index_keys.push((number, [&fields[..], end].concat()));
        }
    }
    Ok(GivenRow { table: table.id, message: table.row, bytes, key, index_keys })
}

/// `item` takes the place of a list.
fn pack(
    row: &DynamicMessage,
    fields: &[FieldInfo],
    absence: Absence,
    item: Option<&Value>,
) -> Vec<u8> {
    let has_nulls =
        !matches!(absence, Absence::Never | Absence::NullSince { version: u32::MAX, .. });
    let mut key = Vec::new();
    for field in fields {
        let declared = row.descriptor().get_field_by_name(field.name);
        let declared = declared.expect("a row has the fields of its keys");
        let is_null = has_nulls && declared.supports_presence() && !row.has_field(&declared);
        match item.filter(|_| declared.is_list()).unwrap_or(&row.get_field(&declared)) {
            Value::Message(message) => {
                let bytes = (!is_null).then(|| message.encode_to_vec());
                append_message(message.descriptor().full_name(), bytes.as_deref(), &mut key);
            }
            _ if is_null => key.push(NULL),
            Value::Bool(value) => pack_onto(value, &mut key),
            Value::I32(value) | Value::EnumNumber(value) => pack_onto(value, &mut key),
            Value::I64(value) => pack_onto(value, &mut key),
            Value::U32(value) => pack_onto(value, &mut key),
            Value::U64(value) => pack_onto(value, &mut key),
            Value::String(value) => pack_onto(value, &mut key),
            Value::Bytes(value) => pack_onto(&&value[..], &mut key),
            Value::F32(_) | Value::F64(_) | Value::List(_) | Value::Map(_) => {
                unreachable!("the build rejects the key field {}", field.name)
            }
        }
    }
    key
}
