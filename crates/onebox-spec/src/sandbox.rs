//! Runs specs on an in-memory state that is empty before and after each spec.
//!
//! The sandbox uses the execution code of a replica, including the request table, budgets, undo log
//! and state digest. Given events are applied as in a replay. After each spec the sandbox undoes
//! all entries, like a leader that lost its leadership, and checks that the state is empty again.

mod inputs;

use std::borrow::Cow;
use std::fmt;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use onebox_replica::{ExecutionOutcome, Executor, FiredTimer, Limits, StopReason};
use onebox_service::attempt::{Attempt, Command, Reply, RequestId, Sequence, SessionId};
use onebox_service::dialogue::SpecStep;
use onebox_service::execute::{self, Context};
use onebox_service::journal::Entry;
use onebox_service::keyspace::{self, PLATFORM_TABLE};
use onebox_service::row_numbers::ID_COUNTER;
use onebox_service::spec::{Given, Spec, Then};
use onebox_service::version::FIRST_VERSION;
use onebox_service::{
    Budget, Caller, Code, EncodedEvent, Entropy, Failure, Fault, Format, Keyspace, KeyspaceMut,
    MethodId, Outcome, Refusal, Service, Signer, TenantId, Time, timer,
};
use onebox_store::memory::MemoryDisk;
use onebox_store::names::NodeId;
use onebox_store::state::{State, StateOptions, View};
use onebox_store::{Disk, LogIndex, Term};

use self::inputs::{Place, Sequel};
use crate::{dialogue, personal, text};

/// The seed of `random()` in all specs.
const SEED: u64 = onebox_service::untyped::SECRET_OF_SPECS;
const IN_MEMORY: &str = "reading the in-memory state cannot fail";
/// Maximum number of given events and requests in a spec. Each of them uses one sequence number,
/// and a session accepts only a limited range of unacknowledged sequence numbers.
pub const GIVEN_MAX: usize = 10_000;
/// Approximate maximum size, in bytes, of the events and rows that the given part of a spec can
/// write.
pub const GIVEN_BYTES_MAX: usize = 64 << 20;
/// The requests that create tenants use the sequence numbers below this one.
const TENANT_SEQUENCES: u64 = 10;
/// Microseconds for which the key of a reply is kept: 100 years.
const KEY_RETENTION: u64 = 36_500 * 86_400_000_000;

/// The error for a spec that cannot be run, with the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidSpec(pub String);

impl fmt::Display for InvalidSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<Fault> for InvalidSpec {
    fn from(fault: Fault) -> InvalidSpec {
        InvalidSpec(format!("the in-memory state failed, which is a bug in onebox: {fault}"))
    }
}

/// A tenant in which a spec runs, with a range of sequence numbers for its requests.
///
/// Each given event or request uses the sequence number of its position. Therefore `random()`
/// returns the same numbers in all modes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpecTenant {
    /// The name of the tenant.
    pub name: String,
    /// The id of the tenant.
    pub id: TenantId,
    sequence_from: u64,
}

/// The keys and values that events of one tenant wrote, without the tenant id in the keys.
pub type TenantRows = Vec<(Vec<u8>, Vec<u8>)>;

/// A function that changes the encoding of given events before they are applied.
pub type EventTransform<'r> = &'r dyn for<'f> Fn(&'f EncodedEvent) -> Cow<'f, [u8]>;

/// Applies given events without a change.
pub const EVENTS_UNCHANGED: EventTransform<'static> = &|event| Cow::Borrowed(&event.bytes);

/// An execution with an in-memory state.
pub struct Sandbox {
    service: Arc<dyn Service>,
    disk: MemoryDisk,
    executor: Executor,
    limits: Limits,
    session: SessionId,
    /// The digest and the number of rows before each spec.
    empty: (u128, u64),
    /// Number of tenants created for the current spec.
    tenants: u64,
    /// True if rows were written directly, without an event.
    has_direct_writes: bool,
    /// The entries sealed since the last call of [`Sandbox::seal`].
    sealed: Vec<Vec<u8>>,
    pub(crate) sequel: Sequel,
}

impl Sandbox {
    /// Creates an empty sandbox.
    ///
    /// # Errors
    /// Returns a fault only in case of a bug in onebox.
    pub fn new(service: Arc<dyn Service>) -> Result<Sandbox, Fault> {
        // The session must not expire, even if a spec sets a much later time.
        let limits = Limits {
            session_idle_max: u64::MAX,
            idempotency_retention: KEY_RETENTION,
            ..Limits::default()
        };
        let disk = MemoryDisk::new();
        let mut sandbox = Sandbox::over(service, disk, limits, SessionId(0))?;
        sandbox.executor.begin_entry(Time(0), SEED)?;
        // Specs describe the newest version of `apply`.
        let newest = *sandbox.service.versions().end();
        if newest > FIRST_VERSION {
            sandbox.executor.activate_version(newest)?;
        }
        let id =
            RequestId { session: SessionId(0), sequence: Sequence(0), not_after: Time(u64::MAX) };
        let open = Attempt { id, acknowledged_below: Sequence(0), command: Command::OpenSession };
        let ExecutionOutcome::TookEffect(Reply::Opened(session)) =
            sandbox.executor.execute(&open, onebox_replica::Room::Enough)?
        else {
            panic!("opening a session on an empty state cannot fail");
        };
        sandbox.session = session;
        sandbox.executor.activate_format(Format::NEWEST)?;
        sandbox.executor.seal_entry()?;
        sandbox.executor.state_mut().commit_entry(LogIndex(1), Term(1), Time(0));
        sandbox.empty = (sandbox.executor.state().digest().0, sandbox.executor.state().rows());
        Ok(sandbox)
    }

    fn over(
        service: Arc<dyn Service>,
        disk: MemoryDisk,
        limits: Limits,
        session: SessionId,
    ) -> Result<Sandbox, Fault> {
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        let options = StateOptions {
            cache_bytes: 1 << 20,
            hash_seed: SEED,
            flush_bytes_target: usize::MAX / 4,
            node: NodeId(1),
        };
        let (state, _) = State::open(shared, options)?;
        let empty = (state.digest().0, state.rows());
        let executor = Executor::new(Arc::clone(&service), limits, state);
        Ok(Sandbox {
            service,
            disk,
            executor,
            limits,
            session,
            empty,
            tenants: 0,
            has_direct_writes: false,
            sealed: Vec::new(),
            sequel: Sequel::default(),
        })
    }

    /// Runs a spec, undoes its changes, and returns the result of its request.
    ///
    /// # Errors
    /// Returns an error if the spec cannot be run, for example because a given request is refused.
    pub fn run(&mut self, spec: &Spec) -> Result<Then, InvalidSpec> {
        self.run_with_results(spec).map(|(got, _)| got)
    }

    /// Like [`Sandbox::run`]. Also returns the stored results of transactions.
    pub(crate) fn run_with_results(
        &mut self,
        spec: &Spec,
    ) -> Result<(Then, Vec<Entry>), InvalidSpec> {
        if let Some(refusal) = self.broken_rule(spec) {
            return Ok((Then::Refused(refusal), Vec::new()));
        }
        let got =
            self.set_up(spec, EVENTS_UNCHANGED).and_then(|tenant| self.run_request(spec, &tenant));
        let results = std::mem::take(&mut self.sequel.results);
        self.clear();
        Ok((got?, results))
    }

    /// Returns the refusal of a request that breaks a rule of the schema. A node refuses such a
    /// request before it is executed.
    pub fn broken_rule(&self, spec: &Spec) -> Option<Refusal> {
        let message = match self.service.request_from_binary(spec.method, &spec.request) {
            Ok(request) => {
                let rules = self.service.request_rules(spec.method)?;
                rules.admit(&request, spec.request_time()).err()?.message
            }
            Err(broken) => broken.to_string(),
        };
        Some(Refusal::platform(Code::InvalidArgument, message))
    }

    /// Runs a spec like [`Sandbox::run`] and returns true if the result is the expected one.
    ///
    /// Compares encoded messages, which is faster than a comparison by field. Returns false if
    /// equal messages have different encodings.
    pub fn passes(&mut self, spec: &Spec) -> bool {
        if let Some(refusal) = self.broken_rule(spec) {
            return matches!(&spec.then, Then::Refused(expected) if same_refusal(&refusal, expected));
        }
        let result = self
            .set_up(spec, EVENTS_UNCHANGED)
            .and_then(|tenant| self.execute_request(spec, &tenant));
        let passed = result.is_ok_and(|result| self.matches(&result, &spec.then));
        self.clear();
        // Only a dialogue differs from the recorded events.
        passed
            || match (self.run(spec), &spec.then) {
                (Ok(got), Then::Returns { response: expected, events }) => {
                    matches!(&got, Then::Returns { response, .. } if response == expected)
                        && has_events(&got, events)
                }
                (Ok(_), Then::Refused(_)) | (Err(_), _) => false,
            }
    }

    fn matches(&self, result: &RequestResult, then: &Then) -> bool {
        match (result, then) {
            (
                RequestResult::Done { response, recorded },
                Then::Returns { response: expected, events },
            ) => {
                let expects = events.iter().map(|event| (event.event, &event.bytes[..]));
                let records = if *recorded {
                    let is_compared = crate::difference::compared_events(events);
                    self.executor.recorded().iter().filter(|(id, _)| is_compared(*id)).eq(expects)
                } else {
                    events.is_empty()
                };
                response == expected && records
            }
            (RequestResult::Refused(refusal), Then::Refused(expected)) => {
                same_refusal(refusal, expected)
            }
            (RequestResult::Done { .. }, Then::Refused(_))
            | (RequestResult::Refused(_), Then::Returns { .. }) => false,
        }
    }

    /// Starts an entry, creates the tenant, and applies the given events and requests of a spec.
    /// Call [`Sandbox::clear`] afterwards, also after an error.
    ///
    /// # Errors
    /// Returns an error if the spec itself is invalid.
    pub fn set_up(
        &mut self,
        spec: &Spec,
        transform: EventTransform<'_>,
    ) -> Result<SpecTenant, InvalidSpec> {
        self.begin(spec);
        let tenant = self.tenant(&spec.tenant, 0)?;
        self.given(spec, &tenant, 0..spec.given.len(), transform)?;
        self.write_rows(spec, &tenant)?;
        Ok(tenant)
    }

    /// Starts a log entry at the time of the spec.
    pub fn begin(&mut self, spec: &Spec) {
        self.executor.begin_entry(spec.at, SEED).expect(IN_MEMORY);
    }

    /// Starts a log entry at the time of the request under test.
    pub fn begin_request(&mut self, spec: &Spec) {
        self.executor.begin_entry(spec.request_time(), SEED).expect(IN_MEMORY);
    }

    /// Returns the tenant `name` and creates it if necessary. Use a different `number` for each
    /// tenant, so that their requests have different sequence numbers.
    ///
    /// # Errors
    /// Returns an error if the tenant cannot be created.
    pub fn tenant(&mut self, name: &str, number: u64) -> Result<SpecTenant, InvalidSpec> {
        let spec_tenant = |id| SpecTenant {
            name: name.to_owned(),
            id,
            sequence_from: TENANT_SEQUENCES + number * (GIVEN_MAX as u64 + 1),
        };
        if let Some(id) = onebox_replica::tenant(self.executor.state(), name)? {
            return Ok(spec_tenant(id));
        }
        self.tenants += 1;
        match self.execute(self.tenants, Command::CreateTenant { name: name.to_owned() })? {
            ExecutionOutcome::TookEffect(_) => {}
            other => {
                return Err(InvalidSpec(format!("cannot create tenant {name:?}: {other:?}")));
            }
        }
        let created = onebox_replica::tenant(self.executor.state(), name)?;
        created
            .map(spec_tenant)
            .ok_or_else(|| InvalidSpec(format!("cannot find the created tenant {name:?}")))
    }

    /// Applies the given events and requests at the positions `range` in a tenant.
    ///
    /// # Errors
    /// Returns an error with the position of the event or request that fails.
    pub fn given(
        &mut self,
        spec: &Spec,
        tenant: &SpecTenant,
        range: Range<usize>,
        transform: EventTransform<'_>,
    ) -> Result<(), InvalidSpec> {
        if spec.given.len() > GIVEN_MAX {
            return Err(InvalidSpec(format!(
                "the spec has {} given events and requests; at most {GIVEN_MAX} are allowed",
                spec.given.len()
            )));
        }
        let mut at = range.start;
        while at < range.end {
            let bytes = self.executor.open_bytes().max(self.executor.state().dirty_bytes());
            if bytes > GIVEN_BYTES_MAX {
                return Err(InvalidSpec(format!(
                    "the given events before given[{at}] take {bytes} bytes; at most \
                     {GIVEN_BYTES_MAX} are allowed"
                )));
            }
            let id = self.request_id(tenant.sequence_from + at as u64);
            match &spec.given[at] {
                Given::Event(event) => {
                    if let Some(step) = SpecStep::of(event) {
                        self.deliver(tenant, step, (at, &format_args!("given[{at}]")))?;
                        at += 1;
                        continue;
                    }
                }
                Given::Request(method, body) => {
                    self.check_token(*method, spec.given_caller(at)).map_err(|refusal| {
                        InvalidSpec(format!("given[{at}]: {}", refusal.message))
                    })?;
                    self.given_request(
                        (tenant, spec.sender_at(at)),
                        *method,
                        body,
                        (at, &format_args!("given[{at}]")),
                    )?;
                    at += 1;
                    continue;
                }
                Given::Wait(_) => {
                    at += 1;
                    self.pass_time(spec.time_at(at), None)?;
                    continue;
                }
            }
            let events = spec.given[at..range.end].iter().map_while(|given| match given {
                Given::Event(event) => {
                    SpecStep::of(event).is_none().then(|| (event.event, transform(event)))
                }
                Given::Request(..) | Given::Wait(_) => None,
            });
            let events =
                events.map(|it| personal::sealed(&*self.service, self.state(), tenant.id, it));
            let events = events.collect::<Result<Vec<_>, _>>().map_err(|failure| {
                InvalidSpec(format!(
                    "an event from given[{at}] on is invalid: {}",
                    failure_text(failure)
                ))
            })?;
            let applied = self.executor.apply_events(
                id,
                tenant.id,
                events.iter().map(|(event, bytes)| (*event, &bytes[..])),
            );
            applied.map_err(|failure| {
                InvalidSpec(format!(
                    "{} cannot be applied: {}",
                    position_range(at, events.len()),
                    failure_text(failure)
                ))
            })?;
            at += events.len();
        }
        Ok(())
    }

    /// Lets time pass. Timers that are due fire, each in an entry of its own. In the dialogue of a
    /// tenant, only the timers of that tenant count.
    fn pass_time(&mut self, until: Time, dialogue: Option<TenantId>) -> Result<(), InvalidSpec> {
        for _ in 0..GIVEN_MAX {
            let due = self.executor.next_due_timer(until)?;
            let time = due.map_or(until, |first| first.due).max(self.executor.entry_time());
            self.seal_entry()?;
            self.executor.begin_entry(time, SEED)?;
            let Some(due) = due else { return Ok(()) };
            let row = timer::get(self.state(), due.tenant, due.id)?;
            let fired = self.executor.fire_timer()?;
            let fired = fired.filter(|it| dialogue.is_none_or(|tenant| it.tenant == tenant));
            let Some(FiredTimer { method, failure, .. }) = fired else { continue };
            if let Some(tenant) = dialogue {
                self.add_timer_to_sequel(tenant, row.unwrap_or_default())?;
            }
            if let Some(refusal) = failure {
                return Err(InvalidSpec(format!(
                    "the timer of {method} at {} was refused: {}: {}",
                    text::timestamp(time),
                    refusal.code.name(),
                    refusal.message
                )));
            }
        }
        Err(InvalidSpec(format!("more than {GIVEN_MAX} timers fire in one wait")))
    }

    fn check_access(&self, spec: &Spec) -> Result<(), Refusal> {
        self.check_token(spec.method, spec.request_caller())?;
        self.service.schema().info(spec.method).check_caller(&spec.sender())
    }

    /// Refuses a line of [`Spec::caller`] like a node that requires tokens.
    fn check_token(&self, method: MethodId, caller: &str) -> Result<(), Refusal> {
        let info = self.service.schema().info(method);
        if info.is_public || caller != Spec::NO_TOKEN {
            return Ok(());
        }
        let message = format!("{} is not public, and requires a token", info.name);
        Err(Refusal::platform(Code::Unauthenticated, message))
    }

    /// Returns true if the request has recorded events.
    fn given_request(
        &mut self,
        (tenant, caller): (&SpecTenant, Caller),
        method: MethodId,
        body: &[u8],
        (at, name): Place<'_>,
    ) -> Result<bool, InvalidSpec> {
        let info = self.service.schema().info(method);
        if info.read_only {
            return Err(InvalidSpec(format!(
                "{name} is a request of {}, which is read-only and has no effect; remove it",
                info.name
            )));
        }
        if !caller.has_all_roles {
            let allowed = info.check_caller(&caller);
            allowed.map_err(|refusal| InvalidSpec(format!("{name}: {}", refusal.message)))?;
        }
        let body =
            self.prepare((tenant, &caller), method, body, Entropy::new(&(at as u64).to_le_bytes()));
        let call = Command::Call {
            tenant: tenant.name.clone(),
            method,
            body: body
                .map_err(|refusal| InvalidSpec(format!("{name}: {}", refusal.message)))?
                .into(),
            key: None,
            caller,
        };
        match self.execute(tenant.sequence_from + at as u64, call)? {
            ExecutionOutcome::TookEffect(_) => Ok(true),
            ExecutionOutcome::NoEffect(Reply::Done { .. } | Reply::NoChange(_)) => Ok(false),
            ExecutionOutcome::NoEffect(Reply::Refused(refusal))
            | ExecutionOutcome::Bug { reply: Reply::Refused(refusal), .. } => {
                Err(InvalidSpec(format!(
                    "{name}, a request of {}, was refused: {}: {}",
                    info.name,
                    refusal.code.name(),
                    refusal.message
                )))
            }
            other => Err(InvalidSpec(format!(
                "{name}, a request of {}, had an unexpected result: {other:?}",
                info.name
            ))),
        }
    }

    /// Writes the rows of a spec, and the id counter if the spec has a `next_id`.
    ///
    /// # Errors
    /// Returns an error if the spec itself is invalid.
    pub fn write_rows(&mut self, spec: &Spec, tenant: &SpecTenant) -> Result<(), InvalidSpec> {
        for row in &spec.rows {
            self.has_direct_writes = true;
            let entries = row.index_keys.iter().map(|(index, fields)| (*index, fields, &row.key));
            for (index, fields, value) in [(0, &row.key, &row.bytes)].into_iter().chain(entries) {
                let head = keyspace::key(tenant.id, row.table, index, &());
                self.executor.state_mut().put(&[&head[..], fields].concat(), value)?;
            }
        }
        let Some(next) = spec.next_id else { return Ok(()) };
        let last = next
            .checked_sub(1)
            .ok_or_else(|| InvalidSpec("next_id is 0; ids start at 1".to_owned()))?;
        let key = keyspace::key(tenant.id, PLATFORM_TABLE, ID_COUNTER, &());
        self.has_direct_writes = true;
        Ok(self.executor.state_mut().put(&key, &last.to_be_bytes())?)
    }

    /// Runs the request of a spec after [`Sandbox::set_up`] and its dialogue. Returns the result.
    ///
    /// # Errors
    /// Returns an error if an input of the dialogue fails.
    pub fn run_request(&mut self, spec: &Spec, tenant: &SpecTenant) -> Result<Then, InvalidSpec> {
        let first = self.send_request(spec, tenant)?;
        self.run_dialogue(spec, tenant, first)
    }

    fn recorded_events(&self, tenant: TenantId) -> Vec<EncodedEvent> {
        let recorded = self.executor.recorded().iter();
        let clear = |id, bytes: &[u8]| match self.service.personal_fields() {
            Some(fields) => {
                personal::opened(fields, self.state(), tenant, (id, bytes)).expect(IN_MEMORY)
            }
            None => bytes.to_vec(),
        };
        recorded.map(|(event, bytes)| EncodedEvent { event, bytes: clear(event, bytes) }).collect()
    }

    /// Runs only the request. A second call is a retry with the same request id: it returns the same
    /// response and records no events.
    pub(crate) fn send_request(
        &mut self,
        spec: &Spec,
        tenant: &SpecTenant,
    ) -> Result<Then, InvalidSpec> {
        Ok(match self.execute_request(spec, tenant)? {
            RequestResult::Refused(refusal) => Then::Refused(refusal),
            RequestResult::Done { response, recorded: false } => {
                Then::Returns { response, events: Vec::new() }
            }
            RequestResult::Done { response, recorded: true } => {
                Then::Returns { response, events: self.recorded_events(tenant.id) }
            }
        })
    }

    /// Runs the read-only request of a spec on a view of the committed state.
    ///
    /// # Errors
    /// Returns an error only in case of a bug in onebox.
    pub fn run_query_on(
        &self,
        spec: &Spec,
        tenant: &SpecTenant,
        view: &View,
    ) -> Result<Then, InvalidSpec> {
        if let Err(refusal) = self.check_access(spec) {
            return Ok(Then::Refused(refusal));
        }
        Ok(match self.query(spec, tenant, view)? {
            RequestResult::Refused(refusal) => Then::Refused(refusal),
            RequestResult::Done { response, .. } => Then::Returns { response, events: Vec::new() },
        })
    }

    fn execute_request(
        &mut self,
        spec: &Spec,
        tenant: &SpecTenant,
    ) -> Result<RequestResult, InvalidSpec> {
        let info = self.service.schema().info(spec.method);
        if let Err(refusal) = self.check_access(spec) {
            return Ok(RequestResult::Refused(refusal));
        }
        if info.read_only {
            return Ok(self.query(spec, tenant, self.executor.state())?);
        }
        let Some(steps) = self.service.preparation(spec.method) else {
            return self.execute_feature(spec, tenant, &spec.request);
        };
        let failed = |refusal: Refusal| InvalidSpec(refusal.message);
        let request = self
            .prepare((tenant, &spec.sender()), spec.method, &spec.request, Entropy::of_specs())
            .map_err(failed)?;
        let mut result = self.execute_feature(spec, tenant, &request)?;
        if let RequestResult::Done { response, .. } = &mut result {
            *response = steps
                .finish(&*self.service, &request, response, &Signer::of_specs())
                .map_err(failed)?;
        }
        Ok(result)
    }

    /// Runs the steps `read` and `prepare` of a method that has them. Unlike a caller, a spec can
    /// state their output, for example an outdated one.
    fn prepare(
        &self,
        (tenant, caller): (&SpecTenant, &Caller),
        method: MethodId,
        request: &[u8],
        entropy: Entropy,
    ) -> Outcome<Vec<u8>> {
        let service = &*self.service;
        let Some(steps) = service.preparation(method) else { return Ok(request.to_vec()) };
        if steps.has_output(request) {
            return Ok(service.redact_request(method, request).into_owned());
        }
        let (now, budget) = (self.executor.entry_time(), self.limits.query_budget);
        let context = Context {
            tenant: tenant.id,
            now,
            seed: SEED,
            budget,
            caller,
            trigger: onebox_service::Trigger::None,
        };
        // As in a gateway, this removes the fields that a caller cannot set.
        let parsed = service.request_from_binary(method, request);
        let request = parsed.as_deref().unwrap_or(request);
        let public = steps.public_part(service, request);
        let input = execute::query(service, method, &public, self.executor.state(), &context)
            .map_err(|failure| Refusal::platform(Code::Internal, failure_text(failure)))?;
        steps.prepare(service, request, &input, entropy, &Signer::of_specs())
    }

    fn execute_feature(
        &mut self,
        spec: &Spec,
        tenant: &SpecTenant,
        request: &[u8],
    ) -> Result<RequestResult, InvalidSpec> {
        let call = Command::Call {
            tenant: tenant.name.clone(),
            method: spec.method,
            body: request.into(),
            key: None,
            caller: spec.sender(),
        };
        self.executor.set_fixed_seed(spec.seed);
        let outcome = self.execute(tenant.sequence_from + spec.given.len() as u64, call);
        self.executor.set_fixed_seed(None);
        match outcome? {
            ExecutionOutcome::TookEffect(Reply::Done { response, .. }) => {
                Ok(RequestResult::Done { response, recorded: true })
            }
            ExecutionOutcome::NoEffect(
                Reply::Done { response, .. } | Reply::NoChange(response),
            ) => Ok(RequestResult::Done { response, recorded: false }),
            ExecutionOutcome::NoEffect(Reply::Refused(refusal))
            | ExecutionOutcome::Bug { reply: Reply::Refused(refusal), .. } => {
                Ok(RequestResult::Refused(refusal))
            }
            other => Err(InvalidSpec(format!("the request had an unexpected result: {other:?}"))),
        }
    }

    fn query(
        &self,
        spec: &Spec,
        tenant: &SpecTenant,
        keyspace: &dyn Keyspace,
    ) -> Result<RequestResult, Fault> {
        let context = Context {
            tenant: tenant.id,
            now: spec.request_time(),
            seed: SEED,
            budget: self.limits.query_budget,
            caller: &spec.sender(),
            trigger: onebox_service::Trigger::None,
        };
        match execute::query_and_count(
            &*self.service,
            spec.method,
            &spec.request,
            keyspace,
            &context,
        )
        .0
        {
            Ok(response) => Ok(RequestResult::Done { response, recorded: false }),
            Err(Failure::Refused(refusal)) => Ok(RequestResult::Refused(refusal)),
            Err(Failure::Bug(what)) => {
                let name = self.service.schema().info(spec.method).name;
                Ok(RequestResult::Refused(Refusal::platform(
                    Code::Internal,
                    format!("the code of {name} failed on this request: {what}"),
                )))
            }
            Err(Failure::Fault(fault)) => Err(fault),
        }
    }

    fn execute(&mut self, sequence: u64, command: Command) -> Result<ExecutionOutcome, Fault> {
        let id = self.request_id(sequence);
        self.executor.execute(
            &Attempt { id, acknowledged_below: Sequence(0), command },
            onebox_replica::Room::Enough,
        )
    }

    fn request_id(&self, sequence: u64) -> RequestId {
        RequestId { session: self.session, sequence: Sequence(sequence), not_after: Time(u64::MAX) }
    }

    /// Seals the open entry, and starts another one with the same time. Returns the entries that
    /// were sealed since the last call.
    ///
    /// # Errors
    /// Returns a fault only in case of a bug in onebox.
    pub fn seal(&mut self) -> Result<Vec<Vec<u8>>, Fault> {
        let time = self.executor.entry_time();
        self.seal_entry()?;
        self.executor.begin_entry(time, SEED)?;
        Ok(std::mem::take(&mut self.sealed))
    }

    fn seal_entry(&mut self) -> Result<(), Fault> {
        if !self.executor.is_empty() || std::mem::take(&mut self.has_direct_writes) {
            self.sealed.push(self.executor.seal_entry()?);
        }
        Ok(())
    }

    /// Applies an entry that another sandbox sealed.
    ///
    /// # Errors
    /// Returns an error if the entry cannot be applied or results in a different state.
    pub fn replay(&mut self, entry: &[u8]) -> Result<(), InvalidSpec> {
        let index = LogIndex(self.executor.state().applied().index.0 + 1);
        let time = self.executor.apply_entry(index, entry).map_err(not_replayed)?;
        self.executor.begin_entry(time, SEED).expect(IN_MEMORY);
        Ok(())
    }

    /// Returns the budgets of features and of queries.
    #[must_use]
    pub fn budgets(&self) -> (Budget, Budget) {
        (self.limits.budget, self.limits.query_budget)
    }

    /// Returns the hash chain and the digest of the state.
    #[must_use]
    pub fn digests(&self) -> (u128, u128) {
        (self.executor.state().chain().0, self.executor.state().digest().0)
    }

    /// Returns the rows that events of a tenant wrote.
    ///
    /// # Errors
    /// Returns a fault only in case of a bug in onebox.
    pub fn rows(&self, tenant: TenantId) -> Result<TenantRows, Fault> {
        let rows = tenant_rows(self.state(), tenant)?;
        let Some(fields) = self.service.personal_fields() else { return Ok(rows) };
        personal::opened_rows(fields, self.state(), tenant, rows)
    }

    /// Returns the state, including the open entry.
    #[must_use]
    pub fn state(&self) -> &State {
        self.executor.state()
    }

    pub(crate) fn state_mut(&mut self) -> &mut State {
        self.executor.state_mut()
    }

    /// Commits all sealed entries, which can no longer be undone, and returns a view of the
    /// committed state.
    pub fn commit(&mut self, spec: &Spec) -> View {
        for _ in 0..self.executor.state().entries_in_flight() {
            let index = LogIndex(self.executor.state().applied().index.0 + 1);
            self.executor.state_mut().commit_entry(index, Term(1), spec.request_time());
        }
        self.executor.state_mut().publish()
    }

    /// Writes the committed state to the checkpoint, discards everything else, and opens the
    /// checkpoint like a restarted replica.
    ///
    /// # Errors
    /// Returns a fault only in case of a bug in onebox.
    pub fn restarted(mut self, spec: &Spec) -> Result<Sandbox, Fault> {
        let state = self.executor.state_mut();
        state.request_flush();
        while let Some(job) = state.begin_flush() {
            let flushed = job.run()?;
            drop(state.flushed(flushed));
        }
        let Sandbox { service, disk, executor, limits, session, .. } = self;
        drop(executor);
        disk.restart_process();
        let mut sandbox = Sandbox::over(service, disk, limits, session)?;
        sandbox.begin_request(spec);
        Ok(sandbox)
    }

    /// Undoes all entries.
    ///
    /// # Panics
    /// Panics if the state is not empty afterwards, which is a bug in the undo log.
    pub fn clear(&mut self) {
        self.executor.undo_open_entry();
        for _ in 0..self.executor.state().entries_in_flight() {
            self.executor.undo_sealed_entry();
        }
        (self.tenants, self.has_direct_writes) = (0, false);
        self.sealed.clear();
        self.sequel = Sequel::default();
        let left = (self.executor.state().digest().0, self.executor.state().rows());
        assert_eq!(left, self.empty, "undoing a spec must restore the empty state");
    }
}

/// The result of a request. The execution still contains its events.
enum RequestResult {
    Done { response: Vec<u8>, recorded: bool },
    Refused(Refusal),
}

/// Returns true if a result has exactly the expected events and steps.
fn has_events(got: &Then, expected: &[EncodedEvent]) -> bool {
    let is_compared = crate::difference::compared_events(expected);
    let mut got = dialogue::events(got).iter().filter(|it| is_compared(it.event));
    expected.iter().all(|it| got.next().is_some_and(|got| dialogue::is_same(it, got)))
        && got.next().is_none()
}

/// Returns true if a refusal equals the expected one. Texts are compared only for refusals by
/// onebox, and only if the expected text is not empty.
#[must_use]
pub fn same_refusal(got: &Refusal, expected: &Refusal) -> bool {
    let any_text = !expected.kind.is_empty() || expected.message.is_empty();
    (got.code, got.kind) == (expected.code, expected.kind)
        && (expected.kind.is_empty() || got.detail == expected.detail)
        && (any_text || got.message == expected.message)
}

/// Returns the rows that events of a tenant wrote: its tables and its id counter. The other rows of
/// the platform depend on how requests are distributed over entries.
///
/// # Errors
/// Returns a fault if a row cannot be read.
pub fn tenant_rows(keyspace: &dyn Keyspace, tenant: TenantId) -> Result<TenantRows, Fault> {
    let mut head = Vec::new();
    keyspace::pack_onto(&tenant.0, &mut head);
    let platform = keyspace::key(tenant, PLATFORM_TABLE, ID_COUNTER, &());
    let tables = keyspace::key(tenant, PLATFORM_TABLE + 1, 0, &());
    let mut rows = Vec::new();
    keyspace.scan(&head, &keyspace::end_of_prefix(head.clone()), &mut |key, value| {
        if *key == *platform || *key >= *tables {
            rows.push((key[head.len()..].to_vec(), value.to_vec()));
        }
        ControlFlow::Continue(())
    })?;
    Ok(rows)
}

fn not_replayed(stop: StopReason) -> InvalidSpec {
    match stop {
        StopReason::SnapshotReceived | StopReason::Reopen => {
            panic!("a sandbox has no peers")
        }
        StopReason::Diverged { .. } => InvalidSpec(
            "an `apply` wrote different rows in the replay than when its event was \
                         recorded; it must depend only on the event and on rows"
                .to_owned(),
        ),
        StopReason::Fault(_) | StopReason::CannotApply { .. } => InvalidSpec(stop.to_string()),
    }
}

fn position_range(first: usize, count: usize) -> String {
    if count == 1 {
        format!("given[{first}]")
    } else {
        format!("given[{first}] to [{}]", first + count - 1)
    }
}

pub(crate) fn failure_text(failure: Failure) -> String {
    match failure {
        Failure::Bug(what) => what,
        Failure::Refused(refusal) => refusal.message,
        Failure::Fault(fault) => fault.to_string(),
    }
}
