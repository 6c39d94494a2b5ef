//! Reads the descriptors of a schema into a [`Model`]. [`checks`] judges a new schema.
//!
//! Invariant: a function named `read` fails only if the model cannot express a declaration. Nodes
//! read the schemas of stored bundles with these functions, so a new rule belongs in a check.

use std::collections::BTreeMap;

use prost_reflect::{
    EnumDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor, ServiceDescriptor,
    Syntax,
};

use crate::declaration::Declaration;
use crate::options::{Code, FunctionOptions, LimitOptions};
use crate::source::Sources;
use crate::{SchemaError, keep};

pub(crate) mod backfills;
mod callers;
pub mod calls;
pub(crate) mod checks;
pub mod contract_rules;
pub mod declared;
pub mod dialect;
mod events;
pub mod functions;
mod hooks;
mod imports;
mod key_fields;
mod logins;
mod messages;
mod methods;
mod migrations;
pub(crate) mod names;
pub(crate) mod owners;
mod personal;
mod prepared;
mod published_fields;
mod refusals;
mod replies;
mod retired;
mod routes;
mod rules;
mod rust_names;
mod secrets;
pub(crate) mod services;
mod shared_types;
mod tables;
mod timers;
pub mod webhooks;
pub mod well_known;
pub mod workflows;

pub use backfills::Backfill;
pub(crate) use messages::{
    inner_message, is_optional, is_scalar, is_singular, is_time, value_kind,
};
pub use migrations::{Origin, equal_indexes};
pub use replies::ReplyFields;
pub(crate) use retired::Retirable;
pub(crate) use routes::shape;
pub(crate) use rules::{contains_rules, holds_rules};
pub use secrets::contains_secret;
pub(crate) use secrets::{contains_newer_field, holds_secrets};

/// A schema.
pub struct Model {
    pub package: String,
    pub service: ServiceDescriptor,
    /// The first version of `apply` that stores an absent time in a key or an index as absent. It is
    /// above 1 in an upgraded project, whose earlier versions must still write 1970-01-01.
    pub absent_times_since_version: u32,
    /// The oldest and the newest version of `apply` that a build supports.
    pub versions: (u32, u32),
    /// JSON responses contain 64-bit integers as numbers.
    pub json_numbers: bool,
    /// In Rust, strings have the type `Text`.
    pub has_inline_text: bool,
    /// All messages of the package, including nested messages, without map entries. The used
    /// messages of shared packages follow, except in an imported schema.
    pub messages: Vec<MessageDescriptor>,
    /// The enums, selected like the messages.
    pub enums: Vec<EnumDescriptor>,
    pub methods: Vec<Method>,
    /// Sorted by id.
    pub events: Vec<Event>,
    /// In declaration order.
    pub refusals: Vec<Refusal>,
    /// In declaration order.
    pub hooks: Vec<Hook>,
    /// In declaration order.
    pub calls: Vec<calls::OutsideCall>,
    /// Sorted by id.
    pub tables: Vec<Table>,
    /// The schemas of other services that this schema imports, directly or indirectly. Empty in an
    /// imported schema.
    pub imports: Vec<Model>,
    rust_names: rust_names::RustNames,
}

impl Model {
    /// Returns the short name of the service in Rust, for example `inventory`.
    pub fn name(&self) -> String {
        names::service(&self.service)
    }

    /// Returns the messages without those of shared packages.
    fn own_messages(&self) -> impl Iterator<Item = &MessageDescriptor> {
        self.messages.iter().filter(|message| message.package_name() == self.package)
    }
}

/// A method.
pub struct Method {
    pub descriptor: MethodDescriptor,
    pub read_only: bool,
    /// The roles that may call the method.
    pub allow: Vec<String>,
    pub is_public: bool,
    pub routes: Vec<Route>,
    /// The public short name of the imported service, if the request is an event of that service.
    pub follows: Option<String>,
    pub function: Option<FunctionOptions>,
    pub limits: LimitOptions,
}

impl Method {
    /// Returns true if the option `sql` implements the method.
    pub fn is_sql(&self) -> bool {
        !crate::options::method(&self.descriptor).sql.is_empty()
    }
}

/// An HTTP route of a method.
pub struct Route {
    pub verb: Verb,
    pub path: String,
    /// True if the request, or one field of it, is sent as a JSON body.
    pub body: bool,
    /// The name of that field, or empty.
    pub body_field: String,
    /// The field that replaces the whole response, or empty.
    pub response_field: String,
}

impl Route {
    /// Returns the verb and the path, for example `GET /v1/items/{id}`.
    pub fn name(&self) -> String {
        format!("{} {}", format!("{:?}", self.verb).to_ascii_uppercase(), self.path)
    }
}

/// An HTTP method.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    Get,
    Post,
    Put,
    Patch,
    Delete,
}

/// An event.
pub struct Event {
    pub id: u32,
    /// The first version of `apply` with which the event can be recorded.
    pub since_version: u32,
    pub message: MessageDescriptor,
}

/// A refusal.
pub struct Refusal {
    pub message: MessageDescriptor,
    /// A gRPC code other than `OK`.
    pub code: Code,
    /// The message template, for example `only {free} left`.
    pub template: String,
    /// The parsed template.
    pub pieces: Vec<Piece>,
}

/// A hook, at which scripts of tenants can decide.
pub struct Hook {
    pub name: String,
    pub input: MessageDescriptor,
    pub output: MessageDescriptor,
}

/// A part of a refusal's message template: literal text or the name of a field.
pub enum Piece {
    Text(String),
    Field(String),
}

/// A table.
pub struct Table {
    /// The id in stored keys. The lock assigns another one whenever a push must copy the rows.
    pub id: u32,
    /// The id in the schema.
    pub declared_id: u32,
    pub name: String,
    pub public_name: String,
    pub row: MessageDescriptor,
    pub key: Vec<KeyField>,
    pub indexes: Vec<Index>,
    pub origin: Origin,
    /// The first version of `apply` that does not use the table.
    pub replaced_in: Option<u32>,
    pub is_canvas: bool,
    /// The push that adds the table applies all earlier events to it.
    pub is_from_events: bool,
    /// The name of the table whose rows that push converts.
    pub from_rows: Option<String>,
    /// By the number of the field. Empty in a model with the public names.
    pub backfills: BTreeMap<u32, Backfill>,
}

/// A secondary index. Stored keys contain the number of the index: its position in
/// [`Table::indexes`] plus 1.
pub struct Index {
    pub name: String,
    pub fields: Vec<KeyField>,
    pub unique: bool,
    /// The first version of `apply` that writes the index; at least 1.
    pub since_version: u32,
}

impl Index {
    /// Returns true if the keys of the entries lack the primary key. An added index needs it, because
    /// older rows may have equal values.
    pub fn has_unique_entries(&self) -> bool {
        self.unique && self.since_version == 1
    }

    /// Returns a bit for each element of the encoded fields, which is set if it is personal.
    pub fn personal_elements(&self) -> u32 {
        self.fields.iter().rev().fold(0, |bits, field| {
            let elements = if field.kind == KeyKind::Time { 2 } else { 1 };
            (bits << elements) | u32::from(field.is_personal)
        })
    }

    /// Returns true if a row can lack one of the fields.
    pub fn can_be_absent(&self) -> bool {
        self.fields.iter().any(|field| field.is_optional || field.kind.is_message())
    }

    /// Returns the position of the list among the fields.
    pub fn list(&self) -> Option<usize> {
        self.fields.iter().position(|field| field.is_list)
    }
}

/// A field of a key or an index.
#[derive(Clone)]
pub struct KeyField {
    pub name: String,
    pub number: u32,
    pub kind: KeyKind,
    /// The field is declared `optional`. A message can be absent without that.
    pub is_optional: bool,
    pub is_personal: bool,
    /// The field is `repeated`, and `kind` is that of its items.
    pub is_list: bool,
}

/// The Rust type of a key field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyKind {
    U32,
    U64,
    I32,
    I64,
    Bool,
    Text,
    Bytes,
    Enumeration,
    Time,
    Decimal,
    Money,
}

impl KeyKind {
    /// Returns `None` for a message that cannot be in a key.
    pub fn of_message(message: &MessageDescriptor) -> Option<KeyKind> {
        match message.full_name() {
            messages::TIMESTAMP => Some(KeyKind::Time),
            "google.type.Decimal" => Some(KeyKind::Decimal),
            "google.type.Money" => Some(KeyKind::Money),
            _ => None,
        }
    }

    /// Returns true for a decimal and for money.
    pub fn is_amount(self) -> bool {
        matches!(self, KeyKind::Decimal | KeyKind::Money)
    }

    /// Returns true if a row can lack such a field, even if that is not declared `optional`.
    pub fn is_message(self) -> bool {
        self == KeyKind::Time || self.is_amount()
    }
}

/// The packages with a service in the descriptors of a schema, each with its own model.
pub(crate) struct Packages {
    pub(crate) own: Model,
    pub(crate) imports: Vec<Model>,
}

/// Reads the schema of a stored bundle, without any check.
pub(crate) fn read(sources: &Sources) -> Result<Model, Vec<SchemaError>> {
    let mut unreadable = Vec::new();
    let packages = Packages::read(sources, &mut unreadable).map_err(|error| vec![error])?;
    if unreadable.is_empty() { Ok(packages.join()) } else { Err(unreadable) }
}

impl Packages {
    /// The models lack the declarations whose errors are added to `unreadable`.
    fn read(sources: &Sources, unreadable: &mut Vec<SchemaError>) -> Result<Packages, SchemaError> {
        let package = sources.main.package_name();
        if package.is_empty() {
            let message = "the schema has no package; add a line like `package inventory.v1;`";
            return Err(sources.main.error(message));
        }
        let own = read_package(sources, package.to_owned(), unreadable)?;
        let mut imports: Vec<Model> = Vec::new();
        for service in sources.pool.services() {
            let other = service.package_name();
            let is_known = other == package || imports.iter().any(|it| it.package == other);
            if !is_known && !other.is_empty() && !services::is_shared(&sources.pool, other) {
                imports.push(read_package(sources, other.to_owned(), unreadable)?);
            }
        }
        Ok(Packages { own, imports })
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Model> {
        std::iter::once(&self.own).chain(&self.imports)
    }

    /// Returns the model of the own package, with the imports and their shared types.
    fn join(self) -> Model {
        let Packages { own: mut model, imports } = self;
        for mut import in imports {
            import.messages.retain(|it| it.package_name() == import.package);
            import.enums.retain(|it| it.package_name() == import.package);
            // All parts of a JSON response have the same format.
            model.imports.push(Model {
                json_numbers: model.json_numbers,
                has_inline_text: model.has_inline_text,
                ..import
            });
        }
        shared_types::add(&mut model);
        rust_names::assign(&mut model);
        model
    }
}

fn read_package(
    sources: &Sources,
    package: String,
    unreadable: &mut Vec<SchemaError>,
) -> Result<Model, SchemaError> {
    let messages = messages::read(&package_files(sources, &package)?);
    let service = services::of_package(sources, &package)?;
    let options = crate::options::service(&service);
    let mut model = Model {
        absent_times_since_version: 1,
        versions: (options.oldest_version.max(1), options.newest_version.max(1)),
        json_numbers: options.json_numbers,
        has_inline_text: options.inline_text.unwrap_or(true),
        enums: sources.pool.all_enums().filter(|it| it.package_name() == package).collect(),
        methods: service.methods().filter_map(|it| keep(methods::read(it), unreadable)).collect(),
        events: events::read(&messages),
        refusals: refusals::read(&messages, unreadable),
        hooks: hooks::read(&messages, unreadable),
        calls: calls::read(&messages, unreadable),
        tables: tables::read(&messages, unreadable),
        package,
        service,
        messages,
        imports: Vec::new(),
        rust_names: rust_names::RustNames::default(),
    };
    shared_types::add(&mut model);
    Ok(model)
}

/// Returns the files of the schema's package. The generated module contains the messages of all
/// these files.
fn package_files(sources: &Sources, package: &str) -> Result<Vec<FileDescriptor>, SchemaError> {
    let own = |file: &FileDescriptor| file.package_name() == package;
    let files: Vec<FileDescriptor> = sources.pool.files().filter(own).collect();
    for file in &files {
        if file.syntax() != Syntax::Proto3 {
            return Err(
                file.error("only proto3 is supported; begin the file with `syntax = \"proto3\";`")
            );
        }
    }
    Ok(files)
}

/// Returns the type of a field as written in the proto file, without the schema's package.
pub(crate) fn type_text(package: &str, kind: &Kind) -> String {
    let named = |full: &str| names::relative_name(package, full).to_owned();
    match kind {
        Kind::Message(message) => named(message.full_name()),
        Kind::Enum(enumeration) => named(enumeration.full_name()),
        Kind::Double => "double".to_owned(),
        Kind::Float => "float".to_owned(),
        Kind::Int32 => "int32".to_owned(),
        Kind::Int64 => "int64".to_owned(),
        Kind::Uint32 => "uint32".to_owned(),
        Kind::Uint64 => "uint64".to_owned(),
        Kind::Sint32 => "sint32".to_owned(),
        Kind::Sint64 => "sint64".to_owned(),
        Kind::Fixed32 => "fixed32".to_owned(),
        Kind::Fixed64 => "fixed64".to_owned(),
        Kind::Sfixed32 => "sfixed32".to_owned(),
        Kind::Sfixed64 => "sfixed64".to_owned(),
        Kind::Bool => "bool".to_owned(),
        Kind::String => "string".to_owned(),
        Kind::Bytes => "bytes".to_owned(),
    }
}
