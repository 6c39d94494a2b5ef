//! Assigns free names to the types and the methods of a client. docs/reference/contracts.md has the
//! rules.
//!
//! Invariant: a name that the language can use stays, because released programs contain it.

use std::collections::{BTreeMap, BTreeSet};

use onebox_spec::Catalogue;

use super::model::Types;
use super::names::{camel, service_class};

/// The rules of a generator for names. Lists of names have spaces between them.
pub(super) struct Language {
    pub(super) allows_dots: bool,
    /// The names that no type can have.
    pub(super) keywords: &'static str,
    /// The types that the client declares. Events have a scope of their own.
    pub(super) own_types: &'static str,
    pub(super) own_functions: &'static str,
    /// Converts the name of a method.
    pub(super) function: fn(&str) -> String,
}

/// The names in one language, by the names in the model.
pub(super) struct Identifiers {
    types: BTreeMap<String, String>,
    /// The sent form of each message that is also received.
    inputs: BTreeMap<String, String>,
    functions: BTreeMap<String, String>,
}

/// A declaration with its preferred name, and the suffix for a name that is taken.
struct Wish<'k> {
    key: &'k str,
    name: String,
    suffix: &'static str,
}

impl Identifiers {
    pub(super) fn of(
        catalogue: &Catalogue,
        language: &Language,
        calls: &Types,
        events: &Types,
    ) -> Identifiers {
        let wish = |key| {
            let is_enum = calls.enums.contains_key::<str>(key) || events.enums.contains_key(key);
            let name =
                if language.allows_dots { String::from(key) } else { joined(catalogue, key) };
            Wish { key, name, suffix: if is_enum { "Enum" } else { "Message" } }
        };
        let mut taken = &words(language.keywords) | &words(language.own_types);
        if !language.allows_dots {
            let class = service_class(catalogue.schema);
            taken.extend([format!("{class}Client"), format!("Async{class}Client")]);
        }
        let mut types = assign(calls.names().into_iter().map(wish), &mut taken);
        let both = calls.sent.keys().filter(|key| calls.received.contains_key(*key));
        let both =
            both.map(|key| Wish { key, name: format!("{}Input", types[key]), suffix: "Input" });
        let inputs = assign(both, &mut taken);

        let mut taken = words(language.keywords);
        taken.extend(events.names().into_iter().filter_map(|key| types.get(key).cloned()));
        types.extend(assign((&events.names() - &calls.names()).into_iter().map(wish), &mut taken));

        let methods = catalogue.schema.methods.iter();
        let methods = methods.map(|it| Wish {
            key: it.name,
            name: (language.function)(it.name),
            suffix: "_",
        });
        Identifiers {
            types,
            inputs,
            functions: assign(methods, &mut words(language.own_functions)),
        }
    }

    /// Returns the name of an enum, or of the only or the received form of a message.
    pub(super) fn of_type(&self, name: &str) -> &str {
        &self.types[name]
    }

    pub(super) fn of_form(&self, message: &str, is_sent: bool) -> &str {
        self.inputs.get(message).filter(|_| is_sent).unwrap_or(&self.types[message])
    }

    pub(super) fn of_method(&self, name: &str) -> &str {
        &self.functions[name]
    }
}

/// Gives all free names away before it adds suffixes, first to the declarations of that very name.
fn assign<'k>(
    wishes: impl Iterator<Item = Wish<'k>>,
    taken: &mut BTreeSet<String>,
) -> BTreeMap<String, String> {
    let mut left = Vec::from_iter(wishes);
    left.sort_by_key(|wish| (!wish.key.starts_with(char::is_uppercase), wish.key != wish.name));
    let mut names = BTreeMap::new();
    while !left.is_empty() {
        left.retain_mut(|wish| {
            names.insert(wish.key.to_owned(), wish.name.clone());
            let is_free = taken.insert(wish.name.clone());
            wish.name += wish.suffix;
            !is_free
        });
    }
    names
}

/// Converts `google.type.Money` to `GoogleTypeMoney`. The capital letter separates a type from
/// keywords and variables. A type of an imported service only loses its dots.
fn joined(catalogue: &Catalogue, name: &str) -> String {
    let is_imported = |package: &str| name.starts_with(&format!("{package}."));
    if !is_imported("google")
        && catalogue.pool().services().any(|it| is_imported(it.package_name()))
    {
        return name.replace('.', "");
    }
    let joined = camel(&format!("_{}", name.replace('.', "_")));
    if joined.starts_with(char::is_uppercase) { joined } else { format!("Type{joined}") }
}

fn words(list: &str) -> BTreeSet<String> {
    list.split_whitespace().map(str::to_owned).collect()
}
