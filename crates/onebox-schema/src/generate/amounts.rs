//! Generates the calls of the macros that give `Decimal` and `Money` their functions.

use crate::model::{KeyKind, Model};

pub(super) fn text(model: &Model) -> String {
    let calls = model.messages.iter().filter_map(|message| {
        let name = match KeyKind::of_message(message)? {
            KeyKind::Decimal => "decimal_type",
            KeyKind::Money => "money_type",
            _ => return None,
        };
        Some(format!("::onebox::{name}!({});\n", model.rust_path(message.full_name())))
    });
    calls.collect()
}
