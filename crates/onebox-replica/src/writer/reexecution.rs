//! Runs the feature of a logged request again on a follower, and compares events and response with
//! the record. [`confirmation`](crate::health::confirmation) counts the results.
//!
//! Invariant: a re-execution leaves the state unchanged. The follower then applies the logged
//! events, whatever the result of the comparison.

use onebox_service::attempt::{Reply, RequestId, Sequence, SessionId};
use onebox_service::buggify::buggify;
use onebox_service::execute::{self, Context, Failure, RecordedEvents};
use onebox_service::function::registry::{self, Registry};
use onebox_service::function::{self};
use onebox_service::personal::Opener;
use onebox_service::timer::{self, Timer, TimerFired, TimerId};
use onebox_service::{Cause, Fault, Keyspace, Reason, Schema, TenantId, Time, Trigger};
use prost::Message;

use super::StateWriter;
use crate::log::entry::{Private, Record};
use crate::log::record_kind::RecordKind;
use crate::requests::request_hashes::RequestHashes;

/// The point of [`buggify`] at which a leader computes a response that no follower reproduces.
pub const LEADER_DECIDES_WRONGLY: &str = "a leader decides wrongly";
/// The end of such a response: a protobuf field with the highest number, which decoders skip.
pub const WRONG_RESPONSE_SUFFIX: [u8; 6] = [0xf8, 0xff, 0xff, 0xff, 0x0f, 0x01];

/// The inputs of a feature that the other fields of its record lack.
#[derive(Clone, PartialEq, Message)]
struct ExecutionInputs {
    #[prost(fixed64, tag = "1")]
    build: u64,
    #[prost(fixed64, tag = "2")]
    seed: u64,
    /// The watchdog identifies a request by the name of its tenant.
    #[prost(string, tag = "3")]
    tenant_name: String,
    #[prost(message, optional, tag = "4")]
    cause: Option<Cause>,
}

/// A request whose logged result this replica has not reproduced.
#[derive(Debug)]
pub(crate) struct Unreproduced {
    pub(crate) request: RequestHashes,
    pub(crate) method: String,
    /// `None` if the request was not executed, because it runs too long.
    pub(crate) difference: Option<&'static str>,
}

/// The part of an executor that serves the ack policy `Executed`.
#[derive(Debug, Default)]
pub(crate) struct Reexecution {
    /// The id of this build. `None` under other ack policies.
    build: Option<u64>,
    /// The results for the entry that is being applied. `None` if the entry is only applied.
    unreproduced: Option<Vec<Unreproduced>>,
}

impl Reexecution {
    pub(crate) fn new(build: Option<u64>) -> Reexecution {
        Reexecution { build, unreproduced: None }
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.build.is_some()
    }

    /// Encodes the inputs of a request for its record. Returns no bytes under other ack policies.
    pub(crate) fn inputs(
        &self,
        (service, tenant_name): (&str, &str),
        context: &Context<'_>,
        recorded: &RecordedEvents,
    ) -> Vec<u8> {
        // Otherwise a tenant could cause disputes, which fail the writes of other tenants.
        let Some(build) = self.build.filter(|_| !recorded.has_run_script()) else {
            return Vec::new();
        };
        let Context { now, seed, caller, trigger, .. } = *context;
        let cause = trigger.cause(service, caller, now, seed);
        ExecutionInputs { build, seed, tenant_name: tenant_name.to_owned(), cause }.encode_to_vec()
    }

    /// Sometimes returns true in simulations. The leader then appends [`WRONG_RESPONSE_SUFFIX`].
    pub(crate) fn decides_wrongly(&self) -> bool {
        self.build.is_some() && buggify(LEADER_DECIDES_WRONGLY, 256)
    }

    /// Enables the re-execution of the next applied entry.
    pub(crate) fn begin_entry(&mut self) {
        self.unreproduced = self.build.map(|_| Vec::new());
    }

    /// Returns the results since `begin_entry`, or `None` if the entry was only applied.
    pub(crate) fn finish_entry(&mut self) -> Option<Vec<Unreproduced>> {
        self.unreproduced.take()
    }
}

/// Executes the request of a record again if the same build has executed it at the leader.
///
/// # Errors
/// The fault of reading a row.
pub(crate) fn check(
    writer: &mut StateWriter,
    now: Time,
    record: &Record<'_>,
    private: &Private<'_>,
) -> Result<(), Fault> {
    if writer.reexecution.unreproduced.is_none() || private.inputs.is_empty() {
        return Ok(());
    }
    let is_refused = |inputs: &ExecutionInputs| {
        let slow = &writer.slow_requests;
        let reply =
            slow.reply_to(&inputs.tenant_name, record.method, private.request.into_stored());
        matches!(reply, Some(Reply::Refused(_)))
    };
    let difference = match ExecutionInputs::decode(private.inputs) {
        Err(_) => Some("the logged inputs are invalid"),
        Ok(inputs) if Some(inputs.build) != writer.reexecution.build => return Ok(()),
        // The request would stop this follower again after each restart.
        Ok(inputs) if is_refused(&inputs) => None,
        Ok(inputs) => match find_difference(writer, now, inputs, record, private)? {
            None => return Ok(()),
            difference => difference,
        },
    };
    let (request, method) = (RequestHashes::of(record, private), record.method.to_owned());
    let results = writer.reexecution.unreproduced.get_or_insert_default();
    results.push(Unreproduced { request, method, difference });
    Ok(())
}

/// Runs the feature, undoes its writes, and describes how its result differs from the record.
fn find_difference(
    writer: &mut StateWriter,
    now: Time,
    inputs: ExecutionInputs,
    record: &Record<'_>,
    private: &Private<'_>,
) -> Result<Option<&'static str>, Fault> {
    let ExecutionInputs { build: _, seed, tenant_name, cause } = inputs;
    let (schema, tenant) = (writer.service.schema(), record.tenant);
    let Some(method) = schema.method(record.method) else {
        return Ok(Some("the method does not exist"));
    };
    let is_timer = record.kind == RecordKind::Timer;
    let timer = if is_timer { fired_timer(writer, tenant, private)? } else { None };
    if is_timer && timer.is_none() {
        return Ok(Some("the timer does not exist"));
    }
    let caller = private.caller(record.caller);
    let trigger = cause.map_or(Trigger::None, Trigger::Work);
    let budget = writer.limits.budget;
    let context = Context { tenant, now, seed, budget, caller: &caller, trigger };
    let (session, sequence) = (SessionId(record.session), Sequence(record.sequence));
    let id = RequestId { session, sequence, not_after: now };
    let (service, state) = (&*writer.service, &mut writer.state);
    let (savepoint, mut events) = (state.savepoint(), RecordedEvents::default());
    let result = loop {
        writer.running.begin(
            &tenant_name,
            schema.info(method).name,
            private.request.into_stored(),
            Some(id),
        );
        let result = match &timer {
            Some(timer) => execute::fire(service, method, timer, state, &context, &mut events),
            None => execute::execute(
                service,
                method,
                private.request.into_stored(),
                state,
                &context,
                &mut events,
            ),
        };
        writer.running.end();
        state.rollback_to(savepoint);
        match &result {
            Err(Failure::Refused(refusal)) if function::is_compiling(refusal) => {
                compile_function(schema, record.method, state)?;
            }
            Ok(_) | Err(_) => break result,
        }
    };
    let logged = private.events().map(|event| (event.id, event.data.into_stored()));
    let difference = match result {
        Err(Failure::Fault(fault)) => return Err(fault),
        // A wait for the index would stop this follower for seconds.
        Err(Failure::Refused(refusal)) if Reason::IndexLoading.explains(&refusal) => None,
        Err(Failure::Refused(_)) => Some("the feature refuses the request"),
        Err(Failure::Bug(_)) => Some("the feature panics"),
        Ok(_) if !events.iter().eq(logged) => Some("the events differ"),
        // The record of a timer has no response.
        Ok(response)
            if !is_timer
                && response != Opener::open_response(state, tenant, private.response.to_vec())? =>
        {
            Some("the response differs")
        }
        Ok(_) => None,
    };
    // The keyring of a lagging follower can have an erasure that follows this record. The follower
    // then neither confirms nor disputes the entry.
    if difference.is_some() && events.sealer.is_some_and(|sealer| sealer.has_missed_values()) {
        writer.reexecution.unreproduced = None;
        return Ok(None);
    }
    Ok(difference)
}

/// Compiles the active module of a method. The follower waits for the compilation, because it would
/// otherwise confirm a result that it has not checked.
fn compile_function(schema: &Schema, method: &str, space: &dyn Keyspace) -> Result<(), Fault> {
    let id = Registry::read(space)?.serving()[method];
    let runtime = function::runtime(schema)
        .expect("a module waits for its compilation only in a build with a runtime");
    // The next execution reports a failed compilation.
    let _ = runtime.compile(&registry::code(space, id)?);
    Ok(())
}

/// Returns the timer that the first event of a record names.
fn fired_timer(
    writer: &StateWriter,
    tenant: TenantId,
    private: &Private<'_>,
) -> Result<Option<Timer>, Fault> {
    let fired =
        private.events().next().and_then(|event| TimerFired::decode(event.data.into_stored()).ok());
    let Some(request) = fired.and_then(|fired| fired.request) else { return Ok(None) };
    timer::get(&writer.state, tenant, TimerId::of(&request))
}
