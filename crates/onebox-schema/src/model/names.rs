//! Converts proto names to Rust names and rejects names that would collide in the generated module.

use std::collections::BTreeMap;

use prost_reflect::{FileDescriptor, ServiceDescriptor};

use super::{Method, Model};
use crate::declaration::Declaration;
use crate::{SchemaError, keep};

/// Rust keywords that are allowed as raw identifiers (`r#name`).
const KEYWORDS: [&str; 46] = [
    "as", "break", "const", "continue", "else", "enum", "false", "fn", "for", "if", "impl", "in",
    "let", "loop", "match", "mod", "move", "mut", "pub", "ref", "return", "static", "struct",
    "trait", "true", "type", "unsafe", "use", "where", "while", "dyn", "abstract", "become", "box",
    "do", "final", "macro", "override", "priv", "typeof", "unsized", "virtual", "yield", "async",
    "await", "try",
];

/// Type names that the generated module uses itself.
const RESERVED_TYPE_NAMES: [&str; 14] = [
    "Tables", "SCHEMA", "Self", "Some", "None", "Ok", "Err", "Option", "Result", "Vec", "String",
    "Box", "ToString", "Iterator",
];

/// Modules that the generated module uses itself. A message with nested messages generates a
/// module.
const RESERVED_MODULE_NAMES: [&str; 3] = ["prost", "pbjson", "serde"];

/// Returns true if a name is in lower_snake_case, without empty words.
pub(crate) fn is_snake_case(name: &str) -> bool {
    let word = |word: &str| {
        !word.is_empty()
            && word.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
    };
    name.starts_with(|first: char| first.is_ascii_lowercase()) && name.split('_').all(word)
}

/// Returns true if a name is a Rust keyword.
pub(crate) fn is_keyword(name: &str) -> bool {
    KEYWORDS.contains(&name) || ["self", "super", "crate", "extern", "gen"].contains(&name)
}

/// Returns true if the generated module cannot contain a module with this name.
pub(crate) fn is_reserved_module(name: &str) -> bool {
    is_keyword(name)
        || RESERVED_MODULE_NAMES.contains(&name)
        || ["std", "onebox", "schema"].contains(&name)
}

/// Returns the short name of a service.
pub(crate) fn service(service: &ServiceDescriptor) -> String {
    service.name().to_ascii_lowercase()
}

/// Returns true if the full name of a type or a package begins with `package`.
pub(crate) fn is_inside(package: &str, full_name: &str) -> bool {
    full_name.strip_prefix(package).is_some_and(|rest| rest.starts_with('.'))
}

/// Returns the name of a type without `package`. A type of another package keeps its full name.
pub(crate) fn relative_name<'n>(package: &str, full_name: &'n str) -> &'n str {
    full_name.strip_prefix(package).and_then(|rest| rest.strip_prefix('.')).unwrap_or(full_name)
}

/// Returns the Rust name of a field.
pub(crate) fn field(name: &str) -> String {
    if KEYWORDS.contains(&name) { format!("r#{name}") } else { name.to_owned() }
}

/// Converts `two_words` to `TwoWords`.
pub(crate) fn upper_camel(name: &str) -> String {
    let mut camel = String::new();
    for word in name.split('_') {
        let mut letters = word.chars();
        camel.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        camel.push_str(letters.as_str());
    }
    camel
}

/// Converts `two_words` to `twoWords`.
pub(crate) fn lower_camel(name: &str) -> String {
    let (first, rest) = name.split_once('_').unwrap_or((name, ""));
    format!("{first}{}", upper_camel(rest))
}

/// Converts `TwoWords` to `two_words`.
pub(crate) fn snake(name: &str) -> String {
    let mut snake = String::new();
    for character in name.chars() {
        if character.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(character.to_ascii_lowercase());
    }
    snake
}

/// Returns the Rust path of a message or enum, relative to the generated module.
pub(crate) fn rust_path(package: &str, full_name: &str) -> String {
    let mut parts: Vec<&str> = relative_name(package, full_name).split('.').collect();
    let last = parts.pop().unwrap_or_default().to_owned();
    parts.iter().map(|outer| format!("{}::", field(&snake(outer)))).chain([last]).collect()
}

/// Returns true if prost keeps the name of a message or enum unchanged. Each capital letter must
/// start a word: a lowercase letter comes before or after it.
fn is_upper_camel(name: &str) -> bool {
    let bytes = name.as_bytes();
    let after_lowercase = |at: usize| {
        bytes[..at]
            .iter()
            .rev()
            .find(|byte| byte.is_ascii_alphabetic())
            .is_some_and(u8::is_ascii_lowercase)
    };
    let before_lowercase = |at: usize| bytes.get(at + 1).is_some_and(u8::is_ascii_lowercase);
    bytes[0].is_ascii_uppercase()
        && bytes.iter().all(u8::is_ascii_alphanumeric)
        && (1..bytes.len()).all(|at| {
            !bytes[at].is_ascii_uppercase() || after_lowercase(at) || before_lowercase(at)
        })
}

/// Rejects names that prost would change, and duplicate Rust type names.
pub(crate) fn check(model: &Model, files: &[FileDescriptor], errors: &mut Vec<SchemaError>) {
    let enums = files
        .iter()
        .flat_map(FileDescriptor::enums)
        .chain(model.messages.iter().flat_map(|message| message.child_enums().collect::<Vec<_>>()));
    let mut type_names = TypeNames::default();
    for message in &model.messages {
        let is_top = message.parent_message().is_none();
        let has_module = RESERVED_MODULE_NAMES.contains(&snake(message.name()).as_str());
        let checked = check_type("message", message.name(), has_module, message);
        let checked = checked.and_then(|()| match is_top {
            true => type_names.add(message.name().to_owned(), "message", message),
            false => Ok(()),
        });
        keep(checked, errors);
    }
    for enumeration in enums {
        let is_top = enumeration.parent_message().is_none();
        let checked = check_type("enum", enumeration.name(), false, &enumeration);
        let checked = checked.and_then(|()| match is_top {
            true => type_names.add(enumeration.name().to_owned(), "enum", &enumeration),
            false => Ok(()),
        });
        keep(checked, errors);
    }
    keep(type_names.add(model.service.name().to_owned(), "service", &model.service), errors);
    for Method { descriptor, .. } in &model.methods {
        keep(type_names.add(descriptor.name().to_owned(), "method", descriptor), errors);
    }
    for table in &model.tables {
        keep(type_names.add(accessor(&table.name), "table accessor", &table.row), errors);
    }
}

fn check_type(
    kind: &str,
    name: &str,
    is_reserved: bool,
    declaration: &impl Declaration,
) -> Result<(), SchemaError> {
    if !is_upper_camel(name) {
        return Err(declaration.error(format!(
            "{kind} `{name}`: write the name in UpperCamelCase with one capital letter per word, for \
             example `GpuRack`"
        )));
    }
    if is_reserved || RESERVED_TYPE_NAMES.contains(&name) {
        return Err(declaration.error(format!(
            "{kind} `{name}`: the generated code uses this name; choose another name"
        )));
    }
    Ok(())
}

/// Returns the name of a table's accessor struct.
pub(crate) fn accessor(table: &str) -> String {
    format!("{}Table", upper_camel(table))
}

/// The type names of the generated module, each with the kind of declaration that generates it.
#[derive(Default)]
struct TypeNames {
    kinds: BTreeMap<String, &'static str>,
}

impl TypeNames {
    fn add(
        &mut self,
        name: String,
        kind: &'static str,
        declaration: &impl Declaration,
    ) -> Result<(), SchemaError> {
        if !name.starts_with(|first: char| first.is_ascii_uppercase())
            || !name.bytes().all(|byte| byte.is_ascii_alphanumeric())
        {
            return Err(declaration.error(format!(
                "{kind} `{name}`: write the name in UpperCamelCase, for example `GpuRack`"
            )));
        }
        if RESERVED_TYPE_NAMES.contains(&name.as_str()) {
            return Err(declaration.error(format!(
                "{kind} `{name}`: the generated code uses this name; choose another name"
            )));
        }
        match self.kinds.insert(name.clone(), kind) {
            None => Ok(()),
            Some(other) => Err(declaration.error(format!(
                "{kind} `{name}` and {other} `{name}` would generate \
                the same Rust type; rename one of them"
            ))),
        }
    }
}
