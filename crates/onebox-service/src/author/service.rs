//! The interface between onebox and a service. Generated code implements [`Service`].
//!
//! Requests, responses and events are passed as encoded messages, because onebox does not know the
//! message types of a service. [`Schema`] describes these messages.

use std::borrow::Cow;
use std::fmt;
use std::ops::RangeInclusive;

use prost::DecodeError;

use crate::author::added_index::AddedIndex;
use crate::author::compaction::CompactionRule;
use crate::author::lifetime::Lifetime;
use crate::author::prepare::{LoadedStep, Preparation};
use crate::author::pushed::Pushed;
use crate::interfaces::function_runtime::Runtime;
use crate::interfaces::request_rules::RequestRules;
use crate::interfaces::webhook::WebhookInfo;
use crate::storage::person::fields::PersonalFields;
use crate::storage::version::FIRST_VERSION;
use crate::values::budget::MethodLimits;
use crate::values::failure::Failure;
use crate::{
    Caller, Code, EventId, Fault, Keyspace, MethodId, Outcome, Reader, Refusal, Rows, Spec,
    TableScript, TenantId, Tx,
};

/// A service with its features, queries and `apply` functions. Implemented by generated code.
pub trait Service: Send + Sync + 'static {
    /// Returns the description of the schema.
    fn schema(&self) -> &'static Schema;

    /// Returns the range of versions of `apply` that this build supports. All replicas of a
    /// partition use the same active version, which [`Read::version`](crate::Read::version)
    /// returns. The command `cluster activate` activates the newest version once all nodes support
    /// it.
    fn versions(&self) -> RangeInclusive<u32> {
        FIRST_VERSION..=FIRST_VERSION
    }

    /// Returns the events of other services that are requests of this one: the short name of the
    /// service, and the full name of the event.
    fn followed_events(&self) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// Returns the method with the option `get_run` that reads the run in a response of `method`.
    fn query_of_runs(&self, _method: MethodId) -> Option<MethodId> {
        None
    }

    /// Returns the steps around the feature of `method`, if its request has a `prepared` field.
    fn preparation(&self, _method: MethodId) -> Option<Preparation> {
        None
    }

    /// Returns the prepared request, or the finished response.
    #[doc(hidden)]
    fn run_loaded_step(&self, _step: LoadedStep<'_>) -> Outcome<Vec<u8>> {
        unreachable!("the steps of this service are compiled")
    }

    /// Returns the option `webhook` of a method. Only signed requests may reach such a method.
    fn webhook(&self, _method: MethodId) -> Option<&'static WebhookInfo> {
        None
    }

    /// Returns the rules for new requests, if the option `validate` gives the method some.
    #[doc(hidden)]
    fn request_rules(&self, _method: MethodId) -> Option<&'static dyn RequestRules> {
        None
    }

    /// Returns the personal fields of the schema, if it has some.
    #[doc(hidden)]
    fn personal_fields(&self) -> Option<&'static PersonalFields> {
        None
    }

    /// Returns the compaction rule of an event, if it has one.
    fn compaction_rule(&self, _event: EventId) -> Option<CompactionRule> {
        None
    }

    /// Returns true if the [`TableScript`] may have a compaction rule for an event.
    #[doc(hidden)]
    fn compacts_by_script(&self, _event: EventId) -> bool {
        false
    }

    /// Returns the script that serves a tenant, or `None` for a service in Rust.
    #[doc(hidden)]
    fn table_script(
        &self,
        _space: &dyn Keyspace,
        _tenant: TenantId,
    ) -> Result<Option<Box<dyn TableScript>>, Fault> {
        Ok(None)
    }

    /// Returns the indexed tables of a service in Rust that has personal fields.
    #[doc(hidden)]
    fn row_entries(&self) -> &'static [crate::table::RowEntries] {
        &[]
    }

    /// Returns true if the log also stores the rows of each request, and followers run no `apply`.
    #[doc(hidden)]
    fn logs_rows(&self) -> bool {
        false
    }

    /// Returns the loader of modules, if the schema and the code of this service are pushed.
    #[doc(hidden)]
    fn pushed(&self) -> Option<&dyn Pushed> {
        None
    }

    /// Refuses if this is a pushed module of which this release can read only the schema. The
    /// message names the remedy.
    #[doc(hidden)]
    fn check_is_runnable(&self) -> Outcome<()> {
        Ok(())
    }

    /// Returns the tables that a push of this bundle would have to fill in a state. Returns `None` if
    /// the service changes its tables with versions of `apply`.
    #[doc(hidden)]
    fn unfilled_tables(&self, _space: &dyn Keyspace) -> Result<Option<Vec<u32>>, Fault> {
        Ok(None)
    }

    /// Returns false if a result of the outside call with the full name `call` was decoded without
    /// a field that this schema requires.
    #[doc(hidden)]
    fn can_read_result(&self, _call: &str, _result: &[u8]) -> bool {
        true
    }

    /// Runs the feature of `method` with an encoded request and returns the encoded response.
    ///
    /// # Errors
    /// Returns the refusal.
    fn execute(&self, method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>>;

    /// Runs the query of the read-only `method` with an encoded request and returns the encoded
    /// response. For a feature with a preparation, runs [`Prepare::read`](crate::Prepare::read).
    ///
    /// # Errors
    /// Returns the refusal.
    fn query(&self, method: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>>;

    /// Applies an encoded event.
    ///
    /// # Errors
    /// Returns a description if the event id is unknown or the bytes cannot be decoded.
    fn apply(&self, event: EventId, bytes: &[u8], rows: &mut Rows<'_>) -> Result<(), String>;

    /// Converts a JSON request to its canonical protobuf encoding, in which equal requests have
    /// equal bytes. `variables` are the names and values of fields from the URL path and query
    /// string.
    ///
    /// # Errors
    /// Returns the position and the reason if the request is invalid.
    fn request_from_json(
        &self,
        method: MethodId,
        body: &[u8],
        variables: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest>;

    /// Converts a protobuf request to its canonical encoding, in which equal requests have equal
    /// bytes.
    ///
    /// # Errors
    /// Returns the reason if the request cannot be decoded.
    fn request_from_binary(&self, method: MethodId, body: &[u8]) -> Result<Vec<u8>, BadRequest>;

    /// Checks that JSON has a form for each time and duration in an encoded request. Only requests
    /// of clients need this. A stored message must be delivered whatever it contains.
    ///
    /// # Errors
    /// Returns the field with the invalid value.
    fn check_times(&self, _method: MethodId, _request: &[u8]) -> Result<(), BadRequest> {
        Ok(())
    }

    /// Returns an encoded request without its secret fields. The log stores this redacted request.
    /// Both redactions return `Cow::Borrowed` only if the type of the message has no secret fields.
    fn redact_request<'r>(&self, method: MethodId, request: &'r [u8]) -> Cow<'r, [u8]>;

    /// Returns an encoded response without its secret fields. The log stores this redacted
    /// response, and a client that retries the request receives it.
    fn redact_response<'r>(&self, method: MethodId, response: &'r [u8]) -> Cow<'r, [u8]>;

    /// Converts an encoded response to canonical proto3 JSON.
    ///
    /// # Errors
    /// Returns a description if the bytes are not a response of `method`.
    fn response_to_json(&self, method: MethodId, response: &[u8]) -> Result<Vec<u8>, String>;

    /// Returns the specs of all methods, in the order of the schema.
    fn specs(&self) -> Vec<Spec>;

    /// Converts an encoded refusal message to canonical proto3 JSON. Returns `None` if the schema
    /// has no refusal with the full name `kind`.
    fn refusal_to_json(&self, kind: &str, detail: &[u8]) -> Option<Vec<u8>>;
}

/// Implements the methods of [`Service`] by calling those of the field `service`. The caller
/// implements `versions`, `execute` and `query`.
#[macro_export]
macro_rules! forward_to_service {
    () => {
        fn schema(&self) -> &'static $crate::Schema {
            self.service.schema()
        }
        fn followed_events(&self) -> &'static [(&'static str, &'static str)] {
            self.service.followed_events()
        }
        fn request_rules(
            &self,
            method: $crate::MethodId,
        ) -> Option<&'static dyn $crate::request_rules::RequestRules> {
            self.service.request_rules(method)
        }
        fn personal_fields(&self) -> Option<&'static $crate::personal::PersonalFields> {
            self.service.personal_fields()
        }
        fn row_entries(&self) -> &'static [$crate::table::RowEntries] {
            self.service.row_entries()
        }
        fn logs_rows(&self) -> bool {
            self.service.logs_rows()
        }
        fn query_of_runs(&self, method: $crate::MethodId) -> Option<$crate::MethodId> {
            self.service.query_of_runs(method)
        }
        fn compaction_rule(&self, event: $crate::EventId) -> Option<$crate::CompactionRule> {
            self.service.compaction_rule(event)
        }
        fn compacts_by_script(&self, event: $crate::EventId) -> bool {
            self.service.compacts_by_script(event)
        }
        fn table_script(
            &self,
            space: &dyn $crate::Keyspace,
            tenant: $crate::TenantId,
        ) -> Result<Option<Box<dyn $crate::TableScript>>, $crate::Fault> {
            self.service.table_script(space, tenant)
        }
        fn webhook(
            &self,
            method: $crate::MethodId,
        ) -> Option<&'static $crate::webhook::WebhookInfo> {
            self.service.webhook(method)
        }
        fn preparation(&self, method: $crate::MethodId) -> Option<$crate::Preparation> {
            self.service.preparation(method)
        }
        fn run_loaded_step(
            &self,
            step: $crate::prepare::LoadedStep<'_>,
        ) -> $crate::Outcome<Vec<u8>> {
            self.service.run_loaded_step(step)
        }
        fn apply(
            &self,
            event: $crate::EventId,
            bytes: &[u8],
            rows: &mut $crate::Rows<'_>,
        ) -> Result<(), String> {
            self.service.apply(event, bytes, rows)
        }
        fn request_from_json(
            &self,
            method: $crate::MethodId,
            body: &[u8],
            variables: &[(&str, &str)],
        ) -> Result<Vec<u8>, $crate::BadRequest> {
            self.service.request_from_json(method, body, variables)
        }
        fn request_from_binary(
            &self,
            method: $crate::MethodId,
            body: &[u8],
        ) -> Result<Vec<u8>, $crate::BadRequest> {
            self.service.request_from_binary(method, body)
        }
        fn redact_request<'r>(
            &self,
            method: $crate::MethodId,
            request: &'r [u8],
        ) -> ::std::borrow::Cow<'r, [u8]> {
            self.service.redact_request(method, request)
        }
        fn redact_response<'r>(
            &self,
            method: $crate::MethodId,
            response: &'r [u8],
        ) -> ::std::borrow::Cow<'r, [u8]> {
            self.service.redact_response(method, response)
        }
        fn response_to_json(
            &self,
            method: $crate::MethodId,
            response: &[u8],
        ) -> Result<Vec<u8>, String> {
            self.service.response_to_json(method, response)
        }
        fn specs(&self) -> Vec<$crate::Spec> {
            self.service.specs()
        }
        fn refusal_to_json(&self, kind: &str, detail: &[u8]) -> Option<Vec<u8>> {
            self.service.refusal_to_json(kind, detail)
        }
    };
}

/// The error for a request that cannot be decoded. The caller receives INVALID_ARGUMENT.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BadRequest {
    /// The problem, and how to fix it.
    pub problem: String,
    /// The path of the invalid field, for example `locations[1].name`. Empty if the error does not
    /// concern a field.
    pub field: String,
    /// The line and the column in a JSON body, both starting at 1.
    pub at: Option<(usize, usize)>,
}

impl fmt::Display for BadRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((line, column)) = self.at {
            write!(f, "line {line}, column {column}: ")?;
        }
        if !self.field.is_empty() {
            write!(f, "field {}: ", self.field)?;
        }
        f.write_str(&self.problem)
    }
}

/// The description of a schema, generated at build time.
#[derive(Debug)]
pub struct Schema {
    /// The service's short name in lower case, for example `inventory`.
    pub name: &'static str,
    /// Full name of the gRPC service, for example `inventory.v1.Inventory`.
    pub service: &'static str,
    /// Methods. The [`MethodId`] of a method is its position in this list.
    pub methods: &'static [MethodInfo],
    /// Events, ascending by id.
    pub events: &'static [EventInfo],
    /// Refusals, in the order of the proto file.
    pub refusals: &'static [RefusalInfo],
    /// Tables, ascending by id.
    pub tables: &'static [TableInfo],
    /// The number of the schema's draft. A service cannot read data of another draft.
    pub draft: u32,
    /// The encoded protobuf `FileDescriptorSet` of the schema, with imports and custom options. It
    /// has the public names of the declarations.
    pub descriptors: &'static [u8],
}

impl Schema {
    /// Returns the id of the method with this name, or `None`.
    pub fn method(&self, name: &str) -> Option<MethodId> {
        let position = self.methods.iter().position(|method| method.name == name)?;
        u16::try_from(position).ok().map(MethodId)
    }

    /// Returns the method whose request has this full name, unless the method is read-only.
    pub fn feature_of_request(&self, name: &str) -> Option<MethodId> {
        let method = self.methods.iter().find(|method| method.request == name)?;
        self.method(method.name).filter(|_| !method.read_only)
    }

    /// Returns the name of an event, for messages.
    pub fn event_name(&self, id: EventId) -> &'static str {
        self.events.iter().find(|event| event.id == id).map_or("unknown", |event| event.name)
    }

    /// Returns the description of a method.
    ///
    /// # Panics
    /// Panics if the schema has no method with this id.
    pub fn info(&self, id: MethodId) -> &'static MethodInfo {
        let (service, count) = (self.service, self.methods.len());
        let method = self.methods.get(usize::from(id.0));
        method.unwrap_or_else(|| panic!("{service} has {count} methods, but none with id {}", id.0))
    }
}

/// A method of the schema.
#[derive(Debug, Clone)]
pub struct MethodInfo {
    /// The name, for example `UpdateStock`.
    pub name: &'static str,
    /// True for a query, false for a feature.
    pub read_only: bool,
    /// The roles that may call the method, or only [`Self::ANY_TOKEN`]. Empty for all callers.
    pub allow: &'static [&'static str],
    /// True if callers need no token.
    pub is_public: bool,
    /// The HTTP routes.
    pub routes: &'static [Route],
    /// Full name of the request message.
    pub request: &'static str,
    /// Full name of the response message.
    pub response: &'static str,
    /// The limits of one request.
    pub limits: &'static MethodLimits,
    /// `None` unless a pushed function can implement the method.
    pub function: Option<&'static FunctionInfo>,
}

impl MethodInfo {
    /// Stands for every caller with a token, in a method whose schema has decided so.
    pub const ANY_TOKEN: &str = "(token)";
    /// Begins the roles of a method for timers. Those of its other senders follow.
    pub const NO_CLIENT: &str = "(platform)";

    /// Checks that a caller may call the method.
    ///
    /// # Errors
    /// The refusal, which names the roles.
    pub fn check_caller(&self, caller: &Caller) -> Result<(), Refusal> {
        let problem = match self.allow {
            [] | [Self::ANY_TOKEN] => return Ok(()),
            [Self::NO_CLIENT, senders @ ..] if senders.iter().any(|it| caller.has_role(it)) => {
                return Ok(());
            }
            [Self::NO_CLIENT, ..] => {
                "executes timers, and accepts no client unless it has the option `allow`".to_owned()
            }
            roles if roles.iter().any(|role| caller.has_role(role)) => return Ok(()),
            roles => format!("requires the role {}", roles.join(" or ")),
        };
        Err(Refusal::platform(Code::PermissionDenied, format!("{} {problem}", self.name)))
    }

    /// Returns the roles of which a caller with a token needs one.
    pub fn required_roles(&self) -> &'static [&'static str] {
        if self.allow == [Self::ANY_TOKEN] { &[] } else { self.allow }
    }

    /// Returns true if the schema does not state who may call the method. That includes webhooks.
    pub fn lacks_decision(&self) -> bool {
        self.allow.is_empty() && !self.is_public
    }
}

/// The HTTP method of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// GET
    Get,
    /// POST
    Post,
    /// PUT
    Put,
    /// PATCH
    Patch,
    /// DELETE
    Delete,
}

impl Verb {
    /// Returns the name in a request, for example `GET`.
    pub fn name(self) -> &'static str {
        match self {
            Verb::Get => "GET",
            Verb::Post => "POST",
            Verb::Put => "PUT",
            Verb::Patch => "PATCH",
            Verb::Delete => "DELETE",
        }
    }
}

/// One HTTP route of a method.
#[derive(Debug)]
pub struct Route {
    /// The HTTP method.
    pub verb: Verb,
    /// The path, for example `/v1/locations/{location}:move`.
    pub path: &'static str,
    /// True if the request, or one field of it, is sent as a JSON body.
    pub body: bool,
}

/// An event of the schema.
#[derive(Debug)]
pub struct EventInfo {
    /// The id in the log.
    pub id: EventId,
    /// The name of the message.
    pub name: &'static str,
}

/// A refusal of the schema.
#[derive(Debug, Clone)]
pub struct RefusalInfo {
    /// The full name of the message.
    pub name: &'static str,
    /// The status code.
    pub code: Code,
    /// The error text, with `{field}` as a placeholder for a field.
    pub message: &'static str,
}

/// A table of the schema.
#[derive(Debug)]
pub struct TableInfo {
    /// The id in stored keys.
    pub id: u32,
    /// The name, for example `locations`.
    pub name: &'static str,
    /// Full name of the row message.
    pub row: &'static str,
    /// The fields of the primary key.
    pub key: &'static [FieldInfo],
    /// The indexes. The index at position `n` has the number `n + 1` in stored keys.
    pub indexes: &'static [IndexInfo],
    /// The indexes that have a `since_version`.
    pub added_indexes: &'static [AddedIndex],
    /// The migrations that fill and replace the table.
    pub lifetime: Lifetime,
    /// True if the rows are the pages of a [canvas](crate::canvas).
    pub is_canvas: bool,
}

impl TableInfo {
    /// Returns true if the schema declares one of the table's indexes as unique.
    pub fn is_unique(&self, index: &IndexInfo) -> bool {
        index.unique || self.added_indexes.iter().any(|it| it.is_unique && it.name == index.name)
    }
}

/// An index of a table.
#[derive(Debug)]
pub struct IndexInfo {
    /// The name of the lookup method, for example `by_parent`.
    pub name: &'static str,
    /// The indexed fields.
    pub fields: &'static [FieldInfo],
    /// True if no two rows can have the same values in these fields. False for each
    /// [`AddedIndex`], which may have duplicates from before.
    pub unique: bool,
    /// Bit `n` is set if element `n` of the encoded fields is personal. A time has two elements.
    pub personal: u32,
    /// The stored form of absent values.
    pub absence: crate::table::Absence,
    /// The position among `fields` of a list, each of whose items has an entry.
    pub list: Option<usize>,
}

/// A field of a key or an index.
#[derive(Debug)]
pub struct FieldInfo {
    /// The name in the schema.
    pub name: &'static str,
}

pub(crate) fn with_event_name(service: &dyn Service, event: EventId, failure: Failure) -> Failure {
    let name = service.schema().event_name(event);
    match failure {
        Failure::Bug(bug) => Failure::Bug(format!("event {name} (id {}): {bug}", event.0)),
        Failure::Refused(_) | Failure::Fault(_) => failure,
    }
}

/// The part of a method's description that concerns its function.
#[derive(Debug)]
pub struct FunctionInfo {
    /// True if the service also implements the method in Rust.
    pub has_builtin: bool,
    /// The events that the function may record.
    pub records: &'static [(EventId, Recorder)],
    /// The ids of the canvases that the function may change.
    pub writes: &'static [u32],
    /// Converts a response to its canonical encoding.
    pub response: fn(&[u8]) -> Result<Vec<u8>, String>,
    /// Returns the decoder of the refusal with this full name.
    pub refusal: fn(&str) -> Option<RefusalDecoder>,
    /// `None` in a build without the cargo feature `functions`.
    pub runtime: Option<fn() -> &'static dyn Runtime>,
}

/// The type of [`record`](crate::function::record).
pub type Recorder = fn(&mut Tx<'_>, &[u8]) -> Result<(), String>;

/// The type of [`decode_refusal`](crate::function::decode_refusal).
pub type RefusalDecoder = fn(&[u8]) -> Result<Refusal, DecodeError>;
