//! The names of fields and methods in Python.

use crate::clients::identifiers::Language;
use crate::clients::model::{Api, Field};
use crate::clients::names::snake;

pub(super) const PYTHON: Language = Language {
    allows_dots: false,
    keywords: "False None True",
    own_types: "BaseException ConnectionRefusedError OSError Refused TypeError Unavailable \
        ValueError",
    own_functions: "aclose",
    function,
};

/// Names that a field or a method cannot have in Python.
const RESERVED: [&str; 39] = [
    "False", "None", "True", "and", "as", "assert", "async", "await", "break", "class", "continue",
    "def", "del", "elif", "else", "except", "finally", "for", "from", "global", "if", "import",
    "in", "is", "lambda", "nonlocal", "not", "or", "pass", "raise", "return", "self", "try",
    "while", "with", "yield", "encode", "decode", "field",
];

/// The types in annotations that a field or a method of the same name hides.
const BUILTINS: [&str; 10] =
    ["bool", "bytes", "datetime", "dict", "float", "int", "list", "object", "str", "timedelta"];

fn function(method: &str) -> String {
    safe(&public(&snake(method), "method"))
}

/// Returns the name of a field in lower_snake_case, so that an argument never hides a class.
pub(super) fn attribute(field: &Field) -> String {
    let mut name = String::new();
    let mut previous = '_';
    for letter in field.name.chars() {
        name.extend((letter.is_uppercase() && previous.is_lowercase()).then_some('_'));
        name.push(letter.to_ascii_lowercase());
        previous = letter;
    }
    match &public(&name, "field")[..] {
        // The methods have these two arguments themselves.
        name @ ("key" | "timeout") => format!("{name}_"),
        name => safe(name),
    }
}

pub(super) fn safe(name: &str) -> String {
    if RESERVED.contains(&name) { format!("{name}_") } else { name.to_owned() }
}

/// Removes leading underscores, which mark the client's own names.
fn public(name: &str, kind: &str) -> String {
    let name = name.trim_start_matches('_');
    if name.starts_with(char::is_lowercase) { name.to_owned() } else { format!("{kind}_{name}") }
}

/// Returns the name of a built-in type for an annotation.
pub(super) fn builtin(api: &Api, name: &str) -> String {
    if is_hidden(api, name) { format!("_{name}") } else { name.to_owned() }
}

/// Returns the lines that declare the results of [`builtin`].
pub(super) fn aliases(api: &Api) -> String {
    let hidden = BUILTINS.iter().filter(|name| is_hidden(api, name));
    Vec::from_iter(hidden.map(|name| format!("_{name} = {name}\n"))).concat()
}

fn is_hidden(api: &Api, builtin: &str) -> bool {
    let messages = [&api.types.sent, &api.types.received, &api.event_types.received];
    let fields = messages.into_iter().flat_map(|it| it.values()).flat_map(|it| &it.fields);
    let mut names = fields.map(|it| &it.name[..]).chain(api.methods.iter().map(|it| it.info.name));
    names.any(|name| name.eq_ignore_ascii_case(builtin))
}
