//! Assigns a free Rust name to each declaration. docs/reference/contracts.md has the rules.
//!
//! Invariant: a name that Rust can use stays, because the code of released services contains it.
//! Another name gets the kind of its declaration as a suffix, as in `ResultMessage`.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{MessageDescriptor, OneofDescriptor};

use super::{Model, Table, names};

/// The package under which prost and pbjson get the schema. All other packages are inside of it,
/// so that the generators write relative paths.
const ROOT: &str = "schema";
/// The names that the generated code uses in the module of a package.
const TYPES: &str = "Tables SCHEMA Self Some None Ok Err Option Result Vec String Box ToString \
    Iterator";
const MODULES: &str = "prost pbjson serde std onebox onebox_private";
/// The names that the functions of pbjson hide.
const HIDDEN_MESSAGES: &str = "D V GeneratedField GeneratedVisitor";
const HIDDEN_ENUMS: &str = "D E S V GeneratedField GeneratedVisitor SerializeStruct";

#[derive(Clone, Default)]
pub(super) struct RustNames {
    /// The full names for prost and pbjson, by the full name in the schema.
    renamed: BTreeMap<String, String>,
    /// The paths from the generated module, by the full name in the schema.
    paths: BTreeMap<String, String>,
    taken: BTreeSet<String>,
}

impl Model {
    /// Returns the Rust path of a message, an enum, a oneof, a method or the service, for code in
    /// the module of this schema.
    pub(crate) fn rust_path(&self, full_name: &str) -> String {
        if let Some((_, name)) = super::well_known::BUILT_IN.iter().find(|it| it.0 == full_name) {
            return format!("::onebox::{name}");
        }
        let path = &self.rust_names.paths[full_name];
        let inside = path.strip_prefix(&self.rust_names.module(&self.package));
        inside.map_or_else(|| format!("super::{path}"), str::to_owned)
    }

    pub(crate) fn rust_accessor(&self, table: &Table) -> String {
        self.rust_path(&accessor_key(table))
    }

    /// Returns the Rust name of the field that holds a oneof.
    pub(crate) fn rust_member(&self, oneof: &OneofDescriptor) -> String {
        names::field(split(&self.rust_names.renamed[oneof.full_name()]).1)
    }

    /// Returns the full name under which prost and pbjson get a package, a type or a oneof, or
    /// `None` if it has no generated code.
    pub(crate) fn generator_name(&self, full_name: &str) -> Option<&str> {
        self.rust_names.renamed.get(full_name).map(String::as_str)
    }
}

/// A declaration that becomes a Rust type.
struct Type {
    key: String,
    /// The full name of its package or message.
    scope: String,
    wanted: String,
    is_respelled: bool,
    suffix: &'static str,
    has_module: bool,
}

pub(super) fn assign(model: &mut Model) {
    let mut all = RustNames::default();
    all.renamed.insert(model.package.clone(), ROOT.to_owned());
    let owners = || std::iter::once(&*model).chain(&model.imports);
    let mut types = Vec::from_iter(owners().flat_map(types_of).chain(markers_of(model)));
    // The modules of the own messages get their names before those of packages.
    types.sort_by_key(|it| (it.scope != model.package, it.is_respelled));
    let (own, others) = types.split_at(types.partition_point(|it| it.scope == model.package));
    all.add_types(own, true);
    for import in &model.imports {
        all.add_package(&import.package, &import.name());
    }
    let packages = model.messages.iter().map(|it| it.package_name());
    let packages = packages.chain(model.enums.iter().map(|it| it.package_name()));
    for package in BTreeSet::from_iter(packages).into_iter().filter(|it| *it != model.package) {
        all.add_package(package, package);
    }
    let pool = model.service.parent_pool();
    // In this order, a message has its name before its nested types.
    let scopes = BTreeSet::from_iter(others.iter().map(|it| &it.scope));
    for scope in scopes {
        let is_package = pool.get_message_by_name(scope).is_none();
        all.add_types(others.iter().filter(|it| it.scope == *scope), is_package);
    }
    owners().flat_map(|it| &it.messages).for_each(|message| all.add_oneofs(message));
    model.imports.iter_mut().for_each(|import| import.rust_names = all.clone());
    model.rust_names = all;
}

fn types_of(model: &Model) -> impl Iterator<Item = Type> {
    let new = |full_name: &str, suffix, has_module| {
        let (scope, name) = split(full_name);
        let wanted = names::type_name(name);
        let is_respelled = wanted != name;
        Type {
            key: full_name.into(),
            scope: scope.into(),
            wanted,
            is_respelled,
            suffix,
            has_module,
        }
    };
    let messages = model.messages.iter().map(move |message| {
        let has_module = message.child_messages().any(|child| !child.is_map_entry())
            || message.child_enums().len() > 0
            || message.oneofs().any(|oneof| !oneof.is_synthetic());
        new(message.full_name(), "Message", has_module)
    });
    messages.chain(model.enums.iter().map(move |it| new(it.full_name(), "Enum", false)))
}

/// Returns the types that onebox generates itself. They can have several capitals in a row.
fn markers_of(model: &Model) -> Vec<Type> {
    let new = |key: &str, name: &str, suffix| {
        let is_respelled = name.contains('_') || !name.starts_with(char::is_uppercase);
        let wanted = if is_respelled { names::type_name(name) } else { name.to_owned() };
        let scope = model.package.clone();
        Type { key: key.into(), scope, wanted, is_respelled, suffix, has_module: false }
    };
    let mut all = vec![new(model.service.full_name(), model.service.name(), "Service")];
    all.extend(model.service.methods().map(|it| new(it.full_name(), it.name(), "Method")));
    let tables = model.tables.iter();
    all.extend(tables.map(|it| new(&accessor_key(it), &names::accessor(&it.name), "Accessor")));
    all
}

impl RustNames {
    /// Names the types of one scope. A name with a suffix must not displace a declared one.
    fn add_types<'t>(&mut self, types: impl IntoIterator<Item = &'t Type>, is_package: bool) {
        let mut left = Vec::from_iter(types);
        let mut suffixes = 0;
        while !left.is_empty() {
            left.retain(|it| {
                let name = it.wanted.clone() + &it.suffix.repeat(suffixes);
                it.is_reserved(&name, is_package) || !self.try_add(it, &name)
            });
            suffixes += 1;
        }
    }

    fn try_add(&mut self, declared: &Type, name: &str) -> bool {
        let module = self.module(&declared.scope);
        if !self.taken.insert(format!("{module}{name}")) {
            return false;
        }
        self.taken.extend(declared.has_module.then(|| format!("{module}{}", names::field(name))));
        self.paths.insert(declared.key.clone(), module + name);
        let renamed = format!("{}.{name}", self.renamed[&declared.scope]);
        self.renamed.insert(declared.key.clone(), renamed);
        true
    }

    fn add_package(&mut self, package: &str, wanted: &str) {
        let mut name = names::snake(&names::spellable(wanted));
        while names::is_keyword(&name)
            || is_among(MODULES, &name)
            || name == ROOT
            || !self.taken.insert(name.clone())
        {
            name += "_package";
        }
        self.renamed.insert(package.to_owned(), format!("{ROOT}.{name}"));
    }

    /// A oneof is a field of its message, and an enum beside the nested types.
    fn add_oneofs(&mut self, message: &MessageDescriptor) {
        let module = self.module(message.full_name());
        let members =
            message.fields().filter(|it| super::is_singular(it) || !it.supports_presence());
        let members = Vec::from_iter(members.map(|field| names::field(field.name())));
        for oneof in message.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            let path = |name: &str| format!("{module}{}", names::variant(name));
            let mut name = names::spellable(oneof.name());
            while members.contains(&names::field(&name)) || !self.taken.insert(path(&name)) {
                name += "_oneof";
            }
            self.paths.insert(oneof.full_name().to_owned(), path(&name));
            let renamed = format!("{}.{name}", self.renamed[message.full_name()]);
            self.renamed.insert(oneof.full_name().to_owned(), renamed);
        }
    }

    /// Returns the path of the module of a package or a message, like `common_v1::price::`.
    fn module(&self, scope: &str) -> String {
        self.renamed[scope].split('.').skip(1).map(|name| names::field(name) + "::").collect()
    }
}

impl Type {
    fn is_reserved(&self, name: &str, is_in_package: bool) -> bool {
        let module = if self.has_module { names::snake(name) } else { String::new() };
        let is_hidden = match self.suffix {
            "Message" => is_among(HIDDEN_MESSAGES, name),
            "Enum" => is_among(HIDDEN_ENUMS, name),
            _ => false,
        };
        let is_used = is_hidden || is_among(TYPES, name) || is_among(MODULES, &module);
        name == "Self" || module == "gen" || (is_in_package && is_used)
    }
}

fn is_among(words: &str, name: &str) -> bool {
    words.split(' ').any(|word| word == name)
}

fn accessor_key(table: &Table) -> String {
    format!("table {}", table.declared_id)
}

fn split(full_name: &str) -> (&str, &str) {
    full_name.rsplit_once('.').unwrap_or(("", full_name))
}
