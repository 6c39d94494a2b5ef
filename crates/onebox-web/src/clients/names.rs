//! Converts the names of a schema for clients, and fills them into templates.

use onebox_service::Schema;

/// Names the helpers of a client, which a template writes like `watch$`. If a method of the service
/// has such a name, the method keeps it, and the helper becomes `watch_`.
pub(super) fn name_helpers(
    template: &str,
    helpers: &[&str],
    schema: &Schema,
    name_of: fn(&str) -> String,
) -> String {
    helpers.iter().fold(template.to_owned(), |text, helper| {
        let is_taken = schema.methods.iter().any(|method| name_of(method.name) == *helper);
        let suffix = if is_taken { "_" } else { "" };
        text.replace(&format!("{helper}$"), &format!("{helper}{suffix}"))
    })
}

/// Converts `UpdateStock` to `updateStock`.
pub(super) fn lower_first(name: &str) -> String {
    let mut letters = name.chars();
    letters
        .next()
        .map_or_else(String::new, |first| first.to_ascii_lowercase().to_string() + letters.as_str())
}

/// Converts `on_hand` to `onHand`, the name in JSON.
pub(super) fn camel(name: &str) -> String {
    let mut camel = String::new();
    let mut is_start = false;
    for letter in name.chars() {
        match letter {
            '_' => is_start = true,
            letter if is_start => {
                camel.push(letter.to_ascii_uppercase());
                is_start = false;
            }
            letter => camel.push(letter),
        }
    }
    camel
}

/// Converts `UpdateStock` to `update_stock`.
pub(super) fn snake(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}

/// Returns the name of the service without its package.
pub(super) fn service_class(schema: &Schema) -> &'static str {
    schema.service.rsplit('.').next().unwrap_or(schema.name)
}

/// Names the service, and the module that programs import.
pub(super) fn name_service(template: &str, schema: &Schema, module: &str) -> String {
    template
        .replace("SERVICE_NAME", schema.service)
        .replace("SERVICE_CLASS", service_class(schema))
        .replace("MODULE_NAME", module)
}
