//! The interface through which a service provides random requests and its own invariants.
//!
//! The simulator checks the invariants of onebox for every service.
//!
//! The folder has the tools for writing a workload: a checker of `linearizability`, features that
//! are `endless`, the calls to a `provider`, and a workload made of `specs`.

pub mod endless;
pub mod linearizability;
mod provider;
pub mod specs;

use std::sync::Arc;

use onebox_replica::Consistency;
use onebox_service::migration::Migration;
use onebox_service::older_build::OlderBuild;
use onebox_service::timer::AnyRequest;
use onebox_service::{
    Caller, Code, Method, MethodId, Outcome, Reader, Refusal, Schema, Sendable, Service, Time,
    function,
};
use prost::Message;

pub use self::provider::{ProviderCall, ProviderResponse};
use crate::random::Random;

/// The names of the callers of each tenant.
pub(crate) const CALLERS: [&str; 2] = ["", "ada"];

/// The names of the tenants that every run has. The second one is created during the run. Each
/// tenant has its own workload.
pub const TENANTS: [&str; 2] = ["default", "other"];

/// The workload of a service. Only [`service`](Workload::service) and
/// [`next_call`](Workload::next_call) are required.
pub trait Workload {
    /// Returns the service.
    fn service(&self) -> Arc<dyn Service>;

    /// Returns the previous build of the service, if there is one. Some runs then begin with it,
    /// upgrade and downgrade nodes while the cluster serves, and finally activate the newest
    /// version of apply. If its tables differ, they first run `migrate prepare`.
    fn previous_build(&self) -> Option<Arc<dyn Service>> {
        None
    }

    /// Returns WebAssembly modules. The operator pushes them, and activates and rolls back random
    /// ones while faults strike.
    fn modules(&self) -> Vec<&'static [u8]> {
        Vec::new()
    }

    /// Called between two calls of [`committed`](Workload::committed) if the function of a method
    /// changes. `module` is a position in [`modules`](Workload::modules), if there is one.
    fn set_module(&mut self, _method: MethodId, _module: Option<usize>) {}

    /// Returns the users who take turns to send the requests. The list must never change. By default
    /// there are two callers with all roles. The simulator does not check the option `allow`.
    fn users(&self) -> Vec<Caller> {
        Vec::new()
    }

    /// Called before [`next_call`](Workload::next_call), [`completed`](Workload::completed) and
    /// [`committed`](Workload::committed), with the caller of that request.
    fn set_caller(&mut self, _caller: &Caller) {}

    /// Returns the next request of a client. All choices must be drawn from `random`, otherwise the
    /// run cannot be repeated.
    fn next_call(&mut self, client: usize, random: &mut Random) -> Call;

    /// Returns a call that is not read-only and never changes anything, for example because the
    /// service always refuses it. Its response must depend on the state. `None` if the workload has
    /// no such call.
    fn ineffective_call(&mut self, _random: &mut Random) -> Option<Call> {
        None
    }

    /// Returns a call whose feature runs for ever: it calls
    /// [`never_return`](endless::never_return). `None` if the service has no such feature.
    fn endless_call(&mut self, _random: &mut Random) -> Option<Call> {
        None
    }

    /// Returns the next event of a service that this one follows, as a call of its method.
    fn followed_event(&mut self, _random: &mut Random) -> Option<Call> {
        None
    }

    /// Returns the encoded response of another service to a message. Called once for each message.
    ///
    /// # Errors
    /// The refusal of the other service. By default, it refuses all messages.
    fn respond(&mut self, _message: &SentMessage, _random: &mut Random) -> Outcome<Vec<u8>> {
        Err(Refusal::platform(Code::Unimplemented, "the workload does not respond to messages"))
    }

    /// Executes an outside call as its provider, once for each idempotency key. The simulator adds
    /// delays, hangs and failures. By default, the provider refuses all calls.
    fn provide(&mut self, call: &mut ProviderCall, _random: &mut Random) -> ProviderResponse {
        call.unprovided()
    }

    /// Returns true if a run of a workflow may stay parked with this problem, although the operator
    /// retries it.
    fn may_park(&self, _problem: &str) -> bool {
        false
    }

    /// Returns true if the service may reach a state in which it refuses every request of this
    /// workload. In this case, a refusal by a feature also counts as proof that the cluster has
    /// recovered.
    fn may_refuse_everything(&self) -> bool {
        false
    }

    /// Called when a client receives the response to a call, or a refusal.
    fn completed(&mut self, _call: &Call, _result: Result<&[u8], &Refusal>) {}

    /// Called before [`committed`](Workload::committed), with the log time of that request.
    fn set_time(&mut self, _now: Time) {}

    /// Called for each successful request of the tenant, in the order of the log, for comparison with
    /// a reference model. The response is empty for timers, and for messages without a reply. Of a
    /// workflow, only the start is such a request.
    ///
    /// # Errors
    /// A description of the difference.
    fn committed(&mut self, _call: &Call, _response: &[u8]) -> Result<(), String> {
        Ok(())
    }

    /// Checks a committed state of the workload's tenant, for example that sums are conserved.
    ///
    /// # Errors
    /// A description of the violated condition.
    fn check_state(&self, _state: &Reader<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Checks the last state of the tenant, when no message, outside call or webhook is under way.
    /// Runs of workflows may still sleep, or wait for a signal.
    ///
    /// # Errors
    /// A description of the violated condition.
    fn check_end(&self, _state: &Reader<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Checks that the linearizable operations of a whole run can be put in one order that explains
    /// every response. Returns the number of partial histories that could not be decided.
    ///
    /// # Errors
    /// A description of the operations that no order explains.
    fn check_history(&self, _operations: &[Operation]) -> Result<u64, String> {
        Ok(0)
    }
}

/// A message to another service, for [`Workload::respond`].
#[derive(Debug)]
pub struct SentMessage(pub(crate) AnyRequest);

impl SentMessage {
    /// Returns the request without its Rust type.
    #[doc(hidden)]
    pub fn encoded(&self) -> &AnyRequest {
        &self.0
    }

    /// Returns the request, if it has the type `R`.
    pub fn request<R: Sendable + Default>(&self) -> Option<R> {
        R::decode(&self.0.value[..]).ok().filter(|_| self.0.name() == R::FULL_NAME)
    }

    /// Encodes a response to this message.
    pub fn response(&self, response: &impl Message) -> Vec<u8> {
        response.encode_to_vec()
    }
}

/// A call of a service's method.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// The method.
    pub method: MethodId,
    /// The encoded request.
    pub body: Vec<u8>,
    /// True if the method is read-only.
    pub read_only: bool,
    /// The request records events whenever it is not refused. The simulator then expects it in the
    /// log once it is acknowledged.
    pub always_writes: bool,
}

impl Call {
    /// Returns a call of a read-only method.
    pub fn read<M: Method>(request: &M::Request) -> Call {
        Call { method: M::ID, body: request.encode_to_vec(), read_only: true, always_writes: false }
    }

    /// Returns a call that records events unless it is refused.
    pub fn write<M: Method>(request: &M::Request) -> Call {
        Call { always_writes: true, ..Call::maybe_write::<M>(request) }
    }

    /// Returns a call that may succeed without recording events.
    pub fn maybe_write<M: Method>(request: &M::Request) -> Call {
        Call { read_only: false, ..Call::read::<M>(request) }
    }

    /// Returns the request, if this is a call of the method `M`.
    ///
    /// # Panics
    /// If the body is not a request of the method.
    pub fn request<M: Method>(&self) -> Option<M::Request> {
        (self.method == M::ID)
            .then(|| M::Request::decode(&self.body[..]).expect("the body of a call is its request"))
    }

    /// Decodes a response to this call, if it is a call of the method `M`.
    ///
    /// # Panics
    /// If the bytes are not a response of the method.
    pub fn response<M: Method>(&self, response: &[u8]) -> Option<M::Response> {
        (self.method == M::ID)
            .then(|| M::Response::decode(response).expect("a response has the type of its method"))
    }
}

/// An operation of a client: a call and its result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    /// The number of the client.
    pub client: usize,
    /// The number of the tenant. The first ones are those of [`TENANTS`].
    pub tenant: usize,
    /// The call.
    pub call: Call,
    /// The idempotency key of the call. Any client may repeat the call with this key.
    pub key: Option<String>,
    /// The consistency of a read; linearizable for a write.
    pub consistency: Consistency,
    /// The time at which the operation began, in virtual microseconds.
    pub invoked: u64,
    /// The time at which the operation ended, and its result. `None` while the operation is
    /// pending.
    pub result: Option<(u64, CallResult)>,
}

/// The result of a call that its client received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallResult {
    /// The call succeeded. Contains the encoded response.
    Done(Vec<u8>),
    /// The call was refused and changed nothing.
    Refused(Refusal),
    /// The call may have taken effect, or may still take effect.
    Unknown,
}

/// Returns the caller of the operation with this number. A repetition has the same caller.
pub(crate) fn caller_of(workload: &dyn Workload, operation: usize) -> Caller {
    let mut users = workload.users();
    match operation.checked_rem(users.len()) {
        Some(position) => users.swap_remove(position),
        None => {
            Caller { has_all_roles: true, ..Caller::user(CALLERS[operation % CALLERS.len()], &[]) }
        }
    }
}

/// Passes the caller of an operation to the workload.
pub(crate) fn announce_caller(workload: &mut dyn Workload, operation: usize) {
    workload.set_caller(&caller_of(workload, operation));
}

/// Returns the previous build of a workload. A service with a migration needs none, because it
/// contains the code of the previous version.
pub(crate) fn previous_build(workload: &dyn Workload) -> Option<Arc<dyn Service>> {
    workload.previous_build().or_else(|| {
        let service = workload.service();
        let version = migration_of(&*service)?.version - 1;
        Some(Arc::new(OlderBuild { service, version }))
    })
}

/// Returns the migration to the newest version of a build.
pub(crate) fn migration_of(service: &dyn Service) -> Option<Migration> {
    let (oldest, newest) = service.versions().into_inner();
    Migration::after(service.schema(), oldest).filter(|migration| migration.version == newest)
}

/// Returns the methods of a module of the workload.
pub(crate) fn methods_of(schema: &Schema, code: &[u8]) -> Vec<MethodId> {
    let program = function::runtime(schema).and_then(|runtime| runtime.compile(code));
    let methods = program.and_then(|program| function::methods_of(schema, &*program));
    methods.unwrap_or_else(|why| panic!("cannot use a module of the workload: {why}"))
}
