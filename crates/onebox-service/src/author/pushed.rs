//! The interface of a service whose schema and code are modules in its own log.
//!
//! Each partition executes requests with its *active* module. A node takes its routes and pages
//! from the *published* module, which is the committed one of partition 0.
//!
//! Invariant: [`Service::schema`] of such a service has the methods and refusals of all modules
//! that the process has loaded, and the id of a method never changes. Code that writes rows must
//! use [`active_schema`] instead, because the loaded modules differ between nodes.

use std::sync::Arc;

use onebox_difference::Loss;
use prost::{Enumeration, Message};

use crate::author::fill::{Fill, RowConverter};
use crate::interfaces::function_runtime::ModuleId;
use crate::interfaces::webhook;
use crate::storage::row_treatment::Push;
use crate::values::caller::needs_caller;
use crate::{
    Caller, Code, Failure, Fault, Keyspace, MethodId, MethodInfo, Outcome, Refusal, Schema,
    Service, Time,
};

/// Loads the modules of a pushed service. The errors of its methods describe an unusable module.
#[expect(clippy::missing_errors_doc, reason = "the trait describes the errors")]
pub trait Pushed: Send + Sync {
    /// Returns the module with which the process has started. It serves until one is active.
    fn first_module(&self) -> &[u8];

    /// Loads a module, and runs the top level of its code.
    fn prepare(&self, code: &[u8]) -> Result<(), String>;

    /// Checks that a module can replace another one. `old` is empty for the first module.
    fn change(&self, old: &[u8], new: &[u8]) -> Result<ServiceChange, String>;

    /// Judges the schema of a push. A stored module is never judged again, so that a fill which an
    /// earlier release has begun still ends.
    fn judge(&self, old: &[u8], new: &[u8]) -> Outcome<()>;

    /// Lists the losses of a push that follow from the two modules alone.
    fn losses(&self, old: &[u8], new: &[u8]) -> Result<Vec<Loss>, String>;
    /// Returns the holders of the messages that the new module may read differently, and the tables
    /// whose rows its fill converts or checks.
    fn stored_to_check(&self, old: &[u8], new: &[u8]) -> Result<(Vec<Push>, Vec<u32>), String>;
    /// Lists the losses in such messages. Fails if the fill would fail on a row.
    fn check_stored(
        &self,
        modules: [&[u8]; 2],
        stored: &[StoredMessage],
    ) -> Result<Vec<Loss>, String>;
    /// Returns true if a module declares a workflow.
    fn has_workflows(&self, code: &[u8]) -> Result<bool, String>;

    /// Returns a module as a service that runs its own code on any data.
    fn service_of(&self, code: &[u8]) -> Result<Arc<dyn Service>, String>;

    /// Like [`Pushed::service_of`], for a module that a state has.
    fn stored_service(&self, space: &dyn Keyspace, id: ModuleId)
    -> Result<Arc<dyn Service>, Fault>;

    /// Returns the work that must precede the activation of a module in a state, if there is any.
    fn fill(&self, space: &dyn Keyspace, code: &[u8]) -> Result<Option<Fill>, Failure>;

    /// Like [`Pushed::fill`], for a rollback of the active module to its base.
    fn fill_back(&self, space: &dyn Keyspace, base: ModuleId) -> Result<Fill, Failure>;

    /// Returns true if the nodes of format 6 cannot load a stored module, or cannot derive the fill
    /// between the active module and that one.
    fn needs_format_7(&self, space: &dyn Keyspace, id: ModuleId) -> Result<bool, Fault>;

    /// Returns the functions with which a stored module converts the rows of the active one.
    fn converter(&self, space: &dyn Keyspace, id: ModuleId) -> Result<RowConverter, Fault>;

    /// Forgets the activations before a log time, at which all partitions have the module of a state.
    fn confirm(&self, space: &dyn Keyspace, time: Time) -> Result<(), Fault>;

    /// Returns the active module of a state.
    fn active(&self, space: &dyn Keyspace) -> Result<Arc<dyn Service>, Fault>;

    /// Replaces the published module by one that was activated at this time.
    fn publish(&self, code: &[u8], activated_at: Time) -> Result<(), String>;

    /// Runs the function of a repair like a feature, beside the code that serves the tenant.
    fn run_once(&self, _function: Script<'_>, _tx: &mut crate::Tx<'_>) -> Outcome<()> {
        Err(Refusal::platform(Code::Unimplemented, "this service runs no functions"))
    }

    /// Returns the published module.
    fn published(&self) -> Arc<Published>;

    /// Returns the schema of the latest activation in any partition. It describes all stored data.
    fn latest_schema(&self) -> &'static Schema;
}

/// A message of the service that a partition stores.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct StoredMessage {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// A [`StoredAs`].
    #[prost(enumeration = "StoredAs", tag = "2")]
    pub role: i32,
    /// The full name of a request.
    #[prost(string, tag = "3")]
    pub request: String,
    /// The id of a table or of an event.
    #[prost(uint32, tag = "4")]
    pub id: u32,
    /// The encoded message. Only a row is still sealed.
    #[prost(bytes = "vec", tag = "5")]
    pub bytes: Vec<u8>,
    /// The full name of the request of the workflow, for a part of a run.
    #[prost(string, tag = "6")]
    pub workflow: String,
    /// The primary key of a row.
    #[prost(bytes = "vec", tag = "7")]
    pub key: Vec<u8>,
}

/// The role of a [`StoredMessage`], which determines its type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum StoredAs {
    /// A row of the table `id`.
    Row = 0,
    /// The `request` of a timer.
    Timer = 1,
    /// A `request` in an outbox.
    Message = 2,
    /// A `request` that waits for the result of a message or of an outside call.
    Reply = 3,
    /// The response of an unknown method.
    Response = 4,
    /// The `request` of a run.
    Start = 5,
    /// The response to a `request` of a run.
    CallResult = 6,
    /// The event `id` in a journal.
    Signal = 7,
    /// The result of a transaction of a run, whose type only the code knows.
    StepResult = 8,
    /// The result of a completed run.
    Output = 9,
    /// An idempotency key, which has only the hash of a request of an unknown method.
    KeyedRequest = 10,
    /// An import, whose marks have such hashes.
    ImportedRequests = 11,
}

/// The bundled function of a repair.
#[derive(Debug, Clone, Copy)]
pub struct Script<'s> {
    /// JavaScript without imports.
    pub text: &'s str,
    /// Can be empty.
    pub source_map: &'s str,
}

/// The module whose routes and pages a node serves.
pub struct Published {
    /// `None` until the node has read the active module from the log.
    pub id: Option<ModuleId>,
    /// The module alone, with its own ids of methods.
    pub service: Arc<dyn Service>,
    /// The path, the media type and the content of each file below `/web/`.
    pub files: Vec<(&'static str, &'static str, Vec<u8>)>,
}

/// The difference between a module of a service and the module that it replaces.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ServiceChange {
    /// The hash of the replaced module. Empty for the first one.
    #[prost(bytes = "vec", tag = "1")]
    pub base: Vec<u8>,
    /// The newest version of `apply`, which the activation also activates. The top module has the
    /// highest version of all pushes, including the undone ones.
    #[prost(uint32, tag = "2")]
    pub version: u32,
    /// The lowest `since_version` of the added indexes.
    #[prost(uint32, optional, tag = "3")]
    pub index_version: Option<u32>,
    /// The data that the replaced module would not understand.
    #[prost(message, required, tag = "4")]
    pub new_data: NewData,
    /// True if the two schemas differ.
    #[prost(bool, tag = "5")]
    pub changes_schema: bool,
    /// The names of the tenants that the module serves, or shares like `10%`. Empty for all.
    #[prost(string, repeated, tag = "6")]
    pub tenants: Vec<String>,
    /// Describes the first stored data that depends on the module.
    #[prost(string, tag = "7")]
    pub dependent_data: String,
    /// True if a [`Fill`] must precede the activation.
    #[prost(bool, tag = "8")]
    pub needs_fill: bool,
    /// The events and tables with added fields, whose values a rollback can leave behind.
    #[prost(message, optional, tag = "9")]
    pub extended: Option<NewData>,
    /// True once such an event or row is stored.
    #[prost(bool, tag = "10")]
    pub has_added_values: bool,
    /// The fields that the module adds to the events of its base.
    #[prost(message, repeated, tag = "11")]
    pub event_fields: Vec<EventField>,
    /// The `event_fields` that rollbacks have left in the log. The top module has all of them.
    #[prost(message, repeated, tag = "12")]
    pub abandoned_fields: Vec<EventField>,
    /// The ids of the tables that the fill copies or drops.
    #[prost(uint32, repeated, tag = "13")]
    pub replaced_tables: Vec<u32>,
    /// The changes of the tables and the losses, as text. Needs format 7.
    #[prost(string, tag = "14")]
    pub plan: String,
}

impl ServiceChange {
    /// Returns true if a [`Fill`] must precede the deactivation.
    pub fn needs_fill_back(&self) -> bool {
        self.needs_fill || self.has_added_values
    }
}

/// A field of an event.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct EventField {
    /// The id of the event.
    #[prost(uint32, tag = "1")]
    pub event: u32,
    /// The number of the field.
    #[prost(uint32, tag = "2")]
    pub number: u32,
    /// The type and the public name, like `string language`.
    #[prost(string, tag = "3")]
    pub declaration: String,
}

/// Kinds of stored data that a module has added or changed.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct NewData {
    /// The ids of events.
    #[prost(uint32, repeated, tag = "1")]
    pub events: Vec<u32>,
    /// The ids of tables.
    #[prost(uint32, repeated, tag = "2")]
    pub tables: Vec<u32>,
    /// The full names of requests. Timers, messages and runs of workflows store requests.
    #[prost(string, repeated, tag = "3")]
    pub requests: Vec<String>,
    /// The rows of an `apply` that reads the active version.
    #[prost(bool, tag = "4")]
    pub version: bool,
}

/// Returns the schema whose tables and indexes a state has.
///
/// # Errors
/// A row cannot be read, or the active module cannot be loaded.
pub fn active_schema(
    service: &dyn Service,
    space: &dyn Keyspace,
) -> Result<&'static Schema, Fault> {
    service.pushed().map_or(Ok(service.schema()), |pushed| Ok(pushed.active(space)?.schema()))
}

/// Returns false if this release cannot run the active module of a state. Timers and deliveries
/// then wait for a push, as they wait for `resume` in a paused cluster.
///
/// # Errors
/// As [`active_schema`].
pub fn can_run_active(service: &dyn Service, space: &dyn Keyspace) -> Result<bool, Fault> {
    let Some(pushed) = service.pushed() else { return Ok(true) };
    Ok(pushed.active(space)?.check_is_runnable().is_ok())
}

/// Returns the published module and its refusal, if this release cannot run that module.
pub fn outdated_module(service: &dyn Service) -> Option<(ModuleId, Refusal)> {
    let published = service.pushed()?.published();
    published.id.zip(published.service.check_is_runnable().err())
}

/// Passes a method to `run` as the active module of a state declares it. The published module may
/// have other fields, secrets, roles and limits.
///
/// # Errors
/// As [`active_schema`].
#[inline]
pub fn with_active<T>(
    service: &dyn Service,
    space: &dyn Keyspace,
    method: MethodId,
    run: impl FnOnce(&dyn Service, MethodId) -> T,
) -> Result<T, Fault> {
    let Some(pushed) = service.pushed() else { return Ok(run(service, method)) };
    let active = pushed.active(space)?;
    Ok(match active.schema().method(service.schema().info(method).name) {
        Some(own) => run(&*active, own),
        None => run(service, method),
    })
}

/// Repeats the checks of the gateway with the module that will run a request. The gateway has used
/// the published module, whose roles, fields and rules can differ.
///
/// # Errors
/// As [`active_schema`]. The inner result is the refusal.
#[inline]
pub fn check_again(
    service: &dyn Service,
    space: &dyn Keyspace,
    method: MethodId,
    (caller, request): (&Caller, &[u8]),
) -> Result<Outcome<()>, Fault> {
    if service.pushed().is_none() {
        return Ok(Ok(()));
    }
    with_active(service, space, method, |active, method| {
        authorize(active, method, caller)?;
        // The secret fields have stayed in the gateway, so their rules would fail here.
        let known = match active.preparation(method) {
            Some(_) => Ok(active.redact_request(method, request).into_owned()),
            None => active.request_from_binary(method, request),
        };
        let known =
            known.map_err(|bad| Refusal::platform(Code::InvalidArgument, bad.to_string()))?;
        if known.len() < request.len() {
            let message = "the version of the service is changing, and the active one lacks a field of \
                           this request; the request had no effect";
            return Err(Refusal::platform(Code::Unavailable, message));
        }
        Ok(())
    })
}

/// Returns the [withheld](Caller::withheld) caller of a query that all allowed callers share. Its
/// roles describe the permission that the gateway has checked.
pub fn shared_caller(method: &MethodInfo) -> Caller {
    let token = if method.is_public { "(public)" } else { "(token)" };
    let roles =
        method.required_roles().iter().chain([&token]).map(|role| (*role).to_owned()).collect();
    Caller { roles, ..Caller::withheld() }
}

fn authorize(service: &dyn Service, method: MethodId, caller: &Caller) -> Outcome<()> {
    let info = service.schema().info(method);
    let refuse =
        |code, needed| Err(Refusal::platform(code, format!("{} requires {needed}", info.name)));
    if caller.is_withheld() {
        if *caller == shared_caller(info) { Ok(()) } else { Err(needs_caller()) }
    } else if service.webhook(method).is_some() {
        if *caller == webhook::caller(info.name) {
            Ok(())
        } else {
            refuse(Code::PermissionDenied, "a signature")
        }
    } else if !info.is_public && caller.is_stranger() {
        refuse(Code::Unauthenticated, "a token")
    } else {
        info.check_caller(caller)
    }
}

/// Returns the schema that a node presents to its users.
pub fn published_schema(service: &dyn Service) -> &'static Schema {
    service.pushed().map_or(service.schema(), |pushed| pushed.published().service.schema())
}
