//! Generates the methods like `sum_amount()` for the scans of a table.
//!
//! Their trait is imported without a name, so it collides with no declaration of the service.

use prost_reflect::{FieldDescriptor, Kind};

use crate::model::{Model, Table, is_singular, names};

pub(super) fn text(model: &Model, table: &Table) -> String {
    let (mut declared, mut defined) = (String::new(), String::new());
    for field in table.row.fields().filter(is_singular) {
        let Some((encoding, result)) = number_type(&field) else { continue };
        let name = field.name();
        let head = format!("fn {}(self) -> {result}", names::field(&format!("sum_{name}")));
        if declared.contains(&head[..head.find("(self)").unwrap_or(0) + 1]) {
            continue;
        }
        let sum = if result == "f64" { "real" } else { "exact()" };
        declared += &format!("/// Adds up `{name}` of the remaining rows.\n{head};\n");
        defined += &format!(
            "{head} {{ self.total_of({}, onebox_private::NumberEncoding::{encoding}).{sum} }}\n",
            field.number()
        );
    }
    if declared.is_empty() {
        return declared;
    }
    format!(
        "mod onebox_sums_{id} {{\npub trait Sums {{\n{declared}}}\n}}\n\
         pub use self::onebox_sums_{id}::Sums as _;\n\
         impl onebox_sums_{id}::Sums for onebox_private::Scan<'_, {row}> {{\n{defined}}}\n",
        id = table.declared_id,
        row = model.rust_path(table.row.full_name()),
    )
}

/// Returns the variant of `NumberEncoding`, and the Rust type of the sum.
fn number_type(field: &FieldDescriptor) -> Option<(&'static str, &'static str)> {
    Some(match field.kind() {
        Kind::Uint32 | Kind::Uint64 | Kind::Fixed32 | Kind::Fixed64 => ("Unsigned", "u64"),
        Kind::Int32 | Kind::Sfixed32 => ("Signed32", "i64"),
        Kind::Int64 | Kind::Sfixed64 => ("Signed64", "i64"),
        Kind::Sint32 | Kind::Sint64 => ("Zigzag", "i64"),
        Kind::Float => ("Float", "f64"),
        Kind::Double => ("Double", "f64"),
        Kind::Bool | Kind::String | Kind::Bytes | Kind::Message(_) | Kind::Enum(_) => return None,
    })
}
