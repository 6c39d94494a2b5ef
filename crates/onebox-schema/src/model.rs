//! Validates a schema and converts it from descriptors to a [`Model`].
//!
//! Code generation relies on the checks made here and does not validate again.

use std::collections::BTreeMap;

use prost_reflect::{
    EnumDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor, ServiceDescriptor,
    Syntax,
};

use crate::declaration::Declaration;
use crate::options::{Code, FunctionOptions, LimitOptions, MethodOptions};
use crate::source::Sources;
use crate::{SchemaError, keep};

pub(crate) mod backfills;
pub mod calls;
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
mod migrations;
pub(crate) mod names;
pub(crate) mod owners;
mod personal;
mod prepared;
pub(crate) mod published_fields;
mod refusals;
mod replies;
mod retired;
mod routes;
mod rules;
mod rust_names;
mod secrets;
pub(crate) mod services;
mod shared_types;
pub(crate) mod tables;
mod timers;
pub mod webhooks;
pub mod well_known;
pub mod workflows;

pub use backfills::Backfill;
pub(crate) use messages::{
    inner_message, is_optional, is_scalar, is_singular, is_time, value_kind,
};
pub use migrations::{Origin, equal_indexes};
pub use onebox_contract::Edition;
pub use replies::ReplyFields;
pub(crate) use retired::Retirable;
pub(crate) use routes::shape;
pub(crate) use rules::{contains_rules, holds_rules};
pub use secrets::contains_secret;
pub(crate) use secrets::{contains_newer_field, holds_secrets};

/// A validated schema.
pub struct Model {
    pub package: String,
    pub service: ServiceDescriptor,
    pub edition: Edition,
    /// The first version of `apply` that follows the rules of edition 2027, or `u32::MAX`. It is above
    /// 1 in an upgraded project, whose earlier versions must still write the same rows.
    pub edition_since_version: u32,
    /// The oldest and the newest version of `apply` that a build supports.
    pub versions: (u32, u32),
    /// JSON responses contain 64-bit integers as numbers.
    pub json_numbers: bool,
    /// In Rust, strings have the type `Text`.
    pub has_inline_text: bool,
    /// In Rust, personal fields have the types `Personal` and `PersonalBytes`.
    pub has_personal_type: bool,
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
    /// Returns true if the schema has the option `edition`, which release 0.3.0 cannot parse.
    pub fn names_edition(&self) -> bool {
        crate::options::service(&self.service).edition != 0
    }

    /// Returns the short name of the service in Rust, for example `inventory`.
    pub fn name(&self) -> String {
        names::service(&self.service)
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

impl Table {
    /// Returns true if the key or an index has a time. Their absent values depend on the edition.
    pub fn indexes_a_time(&self) -> bool {
        let indexed = self.indexes.iter().flat_map(|index| &index.fields);
        indexed.chain(&self.key).any(|it| it.kind == KeyKind::Time)
    }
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

    pub fn has_optional_field(&self) -> bool {
        self.fields.iter().any(|field| field.is_optional)
    }

    /// Returns true if a row can lack one of the fields.
    pub fn can_be_absent(&self) -> bool {
        self.fields.iter().any(|field| field.is_optional || field.kind == KeyKind::Time)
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
    /// The field is declared `optional`. A time can be absent without that.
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
}

/// Validates the schema and the schemas that it imports. Returns all errors.
pub(crate) fn read(sources: &Sources) -> Result<Model, Vec<SchemaError>> {
    let package = sources.main.package_name();
    if package.is_empty() {
        let message = "the schema has no package; add a line like `package inventory.v1;`";
        return Err(vec![sources.main.error(message)]);
    }
    let mut model = read_package(sources, package.to_owned())?;
    for service in sources.pool.services() {
        let other = service.package_name();
        let is_known = other == package || model.imports.iter().any(|it| it.package == other);
        if is_known || other.is_empty() || services::is_shared(&sources.pool, other) {
            continue;
        }
        let mut import = read_package(sources, other.to_owned())?;
        imports::check_names(&model, &import).map_err(|error| vec![error])?;
        import.messages.retain(|it| it.package_name() == other);
        import.enums.retain(|it| it.package_name() == other);
        // All parts of a JSON response have the same format.
        model.imports.push(Model {
            json_numbers: model.json_numbers,
            has_inline_text: model.has_inline_text,
            has_personal_type: model.has_personal_type,
            ..import
        });
    }
    // The imports have reported the errors in their shared types.
    shared_types::add(&mut model, &mut Vec::new());
    rust_names::assign(&mut model);
    Ok(model)
}

/// Validates a package with a service.
fn read_package(sources: &Sources, package: String) -> Result<Model, Vec<SchemaError>> {
    let files = package_files(sources, &package).map_err(|error| vec![error])?;
    let mut errors = Vec::new();
    let messages = messages::read(&files, &mut errors);
    let Some(service) = keep(services::of_package(sources, &package), &mut errors) else {
        return Err(errors);
    };
    let versions = keep(versions(&service), &mut errors).unwrap_or((1, 1));
    let edition = keep(edition(&service), &mut errors).unwrap_or(Edition::E2026);
    let mut methods = Vec::new();
    for method in service.methods() {
        methods.extend(keep(read_method(method), &mut errors));
    }
    check_requests(&methods, &mut errors);
    routes::check_distinct(&methods, &mut errors);
    let events = events::read(&messages, versions.1, &mut errors);
    let mut refusals = Vec::new();
    for refusal in messages.iter().filter_map(refusals::read) {
        refusals.extend(keep(refusal, &mut errors));
    }
    let hooks = hooks::read(&messages, &mut errors);
    let calls = calls::read(&messages, &mut errors);
    let tables = tables::read(&messages, versions.1, &mut errors);
    let options = crate::options::service(&service);
    let enums = sources.pool.all_enums().filter(|it| it.package_name() == package).collect();
    let mut model = Model {
        package,
        service,
        edition,
        edition_since_version: if edition >= Edition::E2027 { 1 } else { u32::MAX },
        versions,
        json_numbers: options.json_numbers,
        has_inline_text: options.inline_text.unwrap_or(edition >= Edition::E2027),
        has_personal_type: edition >= Edition::E2027,
        messages,
        enums,
        methods,
        events,
        refusals,
        hooks,
        calls,
        tables,
        imports: Vec::new(),
        rust_names: rust_names::RustNames::default(),
    };
    shared_types::add(&mut model, &mut errors);
    imports::check_stored(&model, &mut errors);
    migrations::check(&model, &mut errors);
    secrets::check(&model, &mut errors);
    personal::check(&model, &mut errors);
    owners::check(&model, &mut errors);
    prepared::check(&model, &mut errors);
    functions::check(&model, &mut errors);
    retired::check(&model, &mut errors);
    rules::check(&model, &mut errors);
    timers::check(&model, &mut errors);
    dialect::check(&model, &mut errors);
    logins::check(&model, &mut errors);
    // The model lacks invalid tables.
    if errors.is_empty() {
        key_fields::check(&model, &mut errors);
    }
    if errors.is_empty() { Ok(model) } else { Err(errors) }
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

fn edition(service: &ServiceDescriptor) -> Result<Edition, SchemaError> {
    let stated = crate::options::service(service).edition;
    let edition = Edition::of(service);
    if stated == 0 || stated == edition as u32 {
        return Ok(edition);
    }
    let message = format!(
        "this release of onebox has no edition {stated}; write `edition: {}`, or install a newer \
         release",
        Edition::NEWEST as u32
    );
    Err(service.option_error(crate::options::SERVICE, message))
}

fn versions(service: &ServiceDescriptor) -> Result<(u32, u32), SchemaError> {
    let options = crate::options::service(service);
    let (oldest, newest) = (options.oldest_version.max(1), options.newest_version.max(1));
    if oldest <= newest {
        return Ok((oldest, newest));
    }
    let message = format!(
        "oldest_version {oldest} is greater than newest_version {newest}; set newest_version to \
         {oldest} or more"
    );
    Err(service.option_error(crate::options::SERVICE, message))
}

fn read_method(method: MethodDescriptor) -> Result<Method, SchemaError> {
    if method.is_client_streaming() || method.is_server_streaming() {
        return Err(method.error(format!(
            "method {}: streaming is not supported; remove `stream`, and return long results in \
             pages",
            method.name()
        )));
    }
    let follows = imports::followed_service(&method)?;
    for message in [method.input(), method.output()] {
        well_known::check_whole_message(&message)
            .map_err(|problem| method.error(format!("method {}: {problem}", method.name())))?;
    }
    let MethodOptions { read_only, allow, function, limits, public: is_public, .. } =
        crate::options::method(&method);
    let routes = routes::read(&method)?;
    let allow = match &follows {
        Some(service) => vec![format!("service:{service}")],
        None => allow,
    };
    if is_public && !allow.is_empty() {
        let message = format!(
            "method {} is public, but also requires the role {}; remove one of the two",
            method.name(),
            allow.join(" or ")
        );
        return Err(method.option_error(crate::options::METHOD, message));
    }
    let limits = limits.unwrap_or_default();
    Ok(Method {
        descriptor: method,
        read_only,
        allow,
        is_public,
        routes,
        follows,
        function,
        limits,
    })
}

/// Rejects two methods that follow the same event. The type of a request must identify its
/// method, because specs and `google.protobuf.Any` contain only the message.
fn check_requests(methods: &[Method], errors: &mut Vec<SchemaError>) {
    for (position, method) in methods.iter().enumerate() {
        let request = method.descriptor.input();
        if let Some(other) =
            methods[..position].iter().find(|other| other.descriptor.input() == request)
        {
            errors.push(method.descriptor.error(format!(
                "methods {} and {} have the same request message {}; follow each event with one \
                 method",
                other.descriptor.name(),
                method.descriptor.name(),
                request.name()
            )));
        }
    }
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
