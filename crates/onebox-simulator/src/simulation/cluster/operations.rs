//! Begins the operations of the gateways' clients, repeats some of them, and checks their results.

use onebox_replica::request_ids::RequestOwner;
use onebox_replica::{AckPolicy, Consistency};
use onebox_service::Code;
use onebox_service::attempt::{Command, ImportRow, RequestId};
use onebox_store::LogIndex;

use crate::invariants::log::erased_tenants_are_gone::SECRET;
use crate::invariants::requests::{
    acknowledged_writes_survive, reads_never_go_back, requests_take_effect_once,
    statuses_are_private,
};
use crate::invariants::tenants::{Tenants, Told};
use crate::plan::capabilities::Capability;
use crate::report::verdict::Violation;
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::workload::{Call, CallResult, Operation, announce_caller, caller_of};
use crate::world::gateway::{Completion, Purpose, ReadRequest, Request, SentOperation};

/// Microseconds between two requests of a client that only sends requests that change nothing.
const INEFFECTIVE_INTERVAL: u64 = 100;
/// The largest number of pending requests of a gateway.
const PENDING_MAX: usize = 64;
/// On average, one in this many writes has an idempotency key.
const KEYED_ONE_IN: u64 = 8;
/// Half of the clients with an idempotency key do not wait longer than this many microseconds. They
/// repeat the request at another gateway while the first one continues.
const PATIENCE_MAX: u64 = 1_000_000;
/// The longest microseconds between a result and the repetition of its request.
const REPETITION_DELAY_MAX: u64 = 20_000_000;
/// Microseconds around the expiry of a key within which some repetitions arrive.
const AROUND_EXPIRY: u64 = 40_000;
/// The status of a request with an unknown outcome is queried within this many microseconds.
const STATUS_QUERY_DELAY_MAX: u64 = 8_000_000;
/// Other callers query the status of one in this many requests.
const FOREIGN_QUERY_ONE_IN: u64 = 16;
/// In a run with short lifetimes, an idle gateway restarts before one in this many requests.
const RESTARTS_ONE_IN: u64 = 128;
/// The lowest request rate of a partition per virtual second while the cluster recovers. Only an
/// acknowledged request proves the recovery.
const RECOVERY_RATE_MIN: u64 = 20;

/// A gateway that only sends requests to one partition that change nothing.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Ineffective {
    pub(crate) gateway: usize,
    pub(crate) partition: usize,
    pub(crate) until: u64,
}

/// Returns the key with this number. With imports, half of the keys identify a row. The operator
/// forgets one of the two imports from time to time. A quarter of the rows have an epoch.
fn key_of(number: u64, has_imports: bool) -> String {
    let key = format!("{SECRET} {number}");
    let import = ["kept", "forgotten"].get(number as usize % 4).filter(|_| has_imports);
    let row = match number % 16 >= 12 {
        true => ImportRow::in_epoch((number / 16 % 2) as u32, &key),
        false => key.clone(),
    };
    import.map(|import| ImportRow { import, row: &row, former_key: "" }.encode()).unwrap_or(key)
}

impl Simulation {
    /// Begins an operation at a gateway, and schedules the next one.
    pub(crate) fn begin_operation(&mut self, gateway: usize) {
        let rate = match self.phase {
            Phase::Faults => self.options.requests_per_second,
            Phase::Degraded { .. } | Phase::Recovering { .. } => self
                .options
                .requests_per_second
                .max(RECOVERY_RATE_MIN * self.partitions.len() as u64),
            Phase::CatchingUp { .. } | Phase::Done => 0,
        };
        let is_ineffective = self.is_ineffective(gateway);
        let sender = &mut self.gateways[gateway];
        if rate == 0 || sender.next_operation_at != self.now {
            return;
        }
        let interval = match is_ineffective {
            true => INEFFECTIVE_INTERVAL,
            false => 1_000_000 * self.plan.gateways as u64 / rate,
        };
        let next = self.now + 1 + sender.random.below(2 * interval + 1);
        sender.next_operation_at = next;
        if self.plan.has_short_retention
            && sender.pending() == 0
            && sender.random.one_in(RESTARTS_ONE_IN)
        {
            sender.restart();
        }
        self.at(next, Event::BeginOperation(gateway));
        if self.gateways[gateway].pending() >= PENDING_MAX {
            return;
        }
        let random = &mut self.gateways[gateway].random;
        let number = match is_ineffective {
            true => self.tenants.residents[self.ineffective.partition],
            false => self.tenants.draw(random),
        };
        // On a node, the usual callers of a tenant wait in the same queues as those of its surge.
        // Under lasting conditions, these queues must refuse none of them.
        let is_judged = self.judges_conditions()
            && number == self.tenants.residents[0]
            && !self.tenants.all[number].history.ids.is_empty();
        if !is_ineffective && (self.is_surging(number) || is_judged) {
            return self.add_caller();
        }
        self.begin_operation_of(gateway, number);
    }

    /// Begins the next operation of the tenant with this number.
    pub(crate) fn begin_operation_of(&mut self, gateway: usize, number: usize) {
        let is_ineffective = self.is_ineffective(gateway);
        let random = &mut self.gateways[gateway].random;
        // Some requests race with an erasure, or follow it.
        let tenant = &mut self.tenants.all[number];
        if tenant.history.ids.is_empty() {
            return;
        }
        let operation = self.tenants.operations.len();
        announce_caller(&mut *tenant.workload, operation);
        let ineffective = is_ineffective.then(|| tenant.workload.ineffective_call(random));
        let call = ineffective.flatten().unwrap_or_else(|| {
            tenant.journal.push((self.now, Told::NextCall(gateway, operation, random.clone())));
            tenant.workload.next_call(gateway, random)
        });
        // A refusal with a key is stored in the log, which the old leader cannot commit.
        let key = (!call.read_only && !is_ineffective && random.one_in(KEYED_ONE_IN)).then(|| {
            tenant.keys_used += 1;
            let imports = Capability::named("imports").expect("the replica lists imports");
            key_of(tenant.keys_used, self.plan.has(imports))
        });
        let patience = (key.is_some() && random.one_in(2)).then(|| random.below(PATIENCE_MAX));
        let operation = self.add_operation((gateway, number), call, key);
        if let Some(patience) = patience {
            self.at(self.now + patience, Event::GiveUp(operation));
        }
    }

    fn add_operation(
        &mut self,
        (client, tenant): (usize, usize),
        call: Call,
        key: Option<String>,
    ) -> usize {
        let consistency = match call.read_only {
            true => self.gateways[client].draw_consistency(&self.tenants.all[tenant].name),
            false => Consistency::Linearizable,
        };
        let (number, invoked) = (self.tenants.operations.len(), self.now);
        let operation = Operation { client, tenant, call, key, consistency, invoked, result: None };
        self.tenants.operations.push(operation);
        self.send_operation(client, number);
        number
    }

    /// Returns true while the clients of a gateway only send requests that change nothing.
    pub(crate) fn is_ineffective(&self, gateway: usize) -> bool {
        self.ineffective.gateway == gateway && self.now < self.ineffective.until
    }

    /// Sends a call that never returns. Returns false if the workload has none.
    pub(crate) fn send_endless_call(&mut self, partition: usize) -> bool {
        let (gateway, number) = (&mut self.gateways[0], self.tenants.residents[partition]);
        let tenant = &mut self.tenants.all[number];
        let is_possible = gateway.pending() < PENDING_MAX && tenant.is_serving();
        let call = is_possible.then(|| tenant.workload.endless_call(&mut gateway.random));
        call.flatten().map(|call| self.add_operation((0, number), call, None)).is_some()
    }

    /// Schedules the next operation of every gateway for the same time.
    pub(crate) fn wake_gateways(&mut self, when: u64) {
        for gateway in 0..self.gateways.len() {
            self.gateways[gateway].next_operation_at = when;
            self.at(when, Event::BeginOperation(gateway));
        }
    }

    /// Checks and records the result of an operation. After half of the results of an operation
    /// with an idempotency key, its client repeats it.
    pub(crate) fn complete_operation(
        &mut self,
        (gateway, partition): (usize, usize),
        sent: &SentOperation,
        completion: Completion,
    ) -> Result<(), Violation> {
        self.check_completion(partition, sent, &completion)?;
        let Completion { id, result, finished, .. } = completion;
        self.judge_operation(sent.number, &result);
        if let Some(id) = id.filter(|_| result == CallResult::Unknown) {
            let delay = self.random.below(STATUS_QUERY_DELAY_MAX);
            let tenant = self.tenants.operations[sent.number].tenant;
            self.at(self.now + delay, Event::QueryRequestStatus(partition, id, tenant));
        }
        let Tenants { all, operations, given_up, .. } = &mut self.tenants;
        let Operation { call, key, tenant, invoked, result: earlier, .. } =
            &mut operations[sent.number];
        let (tenant, is_first) = (&mut all[*tenant], earlier.is_none());
        let request = (self.service.schema().info(call.method).name, &call.body[..]);
        let began = if is_first { *invoked } else { self.now };
        self.trace.add_operation(gateway, request, (began, self.now), &result);
        let is_by_platform = matches!(&result, CallResult::Refused(it) if it.kind.is_empty());
        let is_open =
            is_first || matches!(earlier, Some((_, CallResult::Done(_) | CallResult::Unknown)));
        let repeats = is_open && key.is_some() && !is_by_platform && self.random.one_in(2);
        // If the platform refuses one of two simultaneous attempts, the other can still take
        // effect. An erasure deletes the retained response to a write whose first reply was lost.
        // No refusal of a row of an import is stored, and a skipped row has no response.
        let is_row = key.as_deref().and_then(ImportRow::decode).is_some();
        let is_unstored = is_by_platform || (is_row && matches!(result, CallResult::Refused(_)));
        // Workloads know nothing of imports, and could take these codes for their own refusals.
        let codes = [Code::AlreadyExists, Code::FailedPrecondition];
        let is_by_import = is_row
            && is_by_platform
            && matches!(&result, CallResult::Refused(it) if codes.contains(&it.code));
        let is_unknown =
            (is_unstored && (given_up.contains(&sent.number) || tenant.is_doomed)) || is_by_import;
        let result = match is_unknown {
            true => CallResult::Unknown,
            false => finished.map_or(result, CallResult::Done),
        };
        // The result of a repetition is recorded only if the first result was unknown.
        let reveals =
            matches!((&*earlier, &result), (Some((_, CallResult::Unknown)), CallResult::Done(_)));
        if is_first || reveals {
            announce_caller(&mut *tenant.workload, sent.number);
            match &result {
                CallResult::Done(response) => tenant.workload.completed(call, Ok(response)),
                CallResult::Refused(refusal) => tenant.workload.completed(call, Err(refusal)),
                CallResult::Unknown => {}
            }
            if result != CallResult::Unknown {
                tenant.journal.push((self.now, Told::Completed(sent.number)));
            }
            if matches!(result, CallResult::Done(_)) && id.is_some() {
                self.acknowledged += 1;
                let pause = self.now - std::mem::replace(&mut self.acknowledged_at, self.now);
                self.write_pause_max = self.write_pause_max.max(pause);
            }
            *earlier = Some((self.now, result));
        }
        if repeats {
            let expiry = self.now + self.tenants.key_retention;
            let when = match self.random.below(4) {
                0 => self.now + self.random.below(REPETITION_DELAY_MAX),
                1 if self.plan.has_short_retention => {
                    expiry - AROUND_EXPIRY / 2 + self.random.below(AROUND_EXPIRY)
                }
                _ => self.now + self.random.below(AROUND_EXPIRY),
            };
            self.at(when, Event::Repeat(sent.number));
        }
        Ok(())
    }

    fn check_completion(
        &mut self,
        partition: usize,
        sent: &SentOperation,
        &Completion { id, ref result, position, .. }: &Completion,
    ) -> Result<(), Violation> {
        let Operation { tenant, invoked, ref key, .. } = self.tenants.operations[sent.number];
        let (tenant, state) = (&self.tenants.all[tenant], &mut self.partitions[partition]);
        let is_from_service = match result {
            CallResult::Done(_) => true,
            CallResult::Refused(refusal) => !refusal.kind.is_empty(),
            CallResult::Unknown => false,
        };
        if is_from_service {
            // A partition that was added after the operation began had no earlier response.
            let required = sent.required.get(partition).copied().unwrap_or_default();
            reads_never_go_back::check(required, position)?;
            state.last_response = state.last_response.max(position);
        }
        let Some(id) = id else { return Ok(()) };
        if id.sequence.0.is_multiple_of(FOREIGN_QUERY_ONE_IN) {
            let caller = caller_of(&*tenant.workload, sent.number).name;
            let owner = RequestOwner { tenant: &tenant.name, caller: &caller };
            statuses_are_private::check(owner, partition as u32, id)?;
        }
        let began_in_recovery = match self.phase {
            Phase::Degraded { since } | Phase::Recovering { since } => invoked >= since,
            Phase::Faults | Phase::CatchingUp { .. } | Phase::Done => false,
        };
        match result {
            CallResult::Done(response) => {
                state.has_recovered |= began_in_recovery;
                self.check_acknowledgement((partition, position), (sent, id), response)
            }
            CallResult::Refused(refusal) if is_from_service => {
                state.has_recovered |= began_in_recovery && tenant.workload.may_refuse_everything();
                if let Some(key) = key.as_deref().filter(|_| !refusal.is_temporary())
                    && ImportRow::decode(key).is_none()
                {
                    tenant.history.keys.explain((key, sent.began), None)?;
                }
                state.checker.refused.add(id, &state.checker.committed)
            }
            CallResult::Refused(refusal) if ImportRow::is_imported_earlier(refusal) => {
                let key = key.as_deref().unwrap_or_default();
                tenant.history.keys.check_skipped_row(key, sent.began)
            }
            CallResult::Refused(refusal)
                if refusal.code == Code::Aborted
                    && key
                        .as_ref()
                        .is_some_and(|key| tenant.history.keys.has_taken_effect(key)) =>
            {
                Ok(())
            }
            CallResult::Refused(refusal) if !tenant.is_doomed => {
                if self.own_refusals.contains(refusal) {
                    state.has_recovered |=
                        began_in_recovery && tenant.workload.may_refuse_everything();
                } else {
                    requests_take_effect_once::check_refusal(refusal)?;
                }
                state.checker.refused.add(id, &state.checker.committed)
            }
            CallResult::Refused(refusal) if refusal.is_tenant_erased() => {
                state.checker.refused.add(id, &state.checker.committed)
            }
            CallResult::Refused(_) | CallResult::Unknown => Ok(()),
        }
    }

    fn check_acknowledgement(
        &self,
        (partition, position): (usize, LogIndex),
        (sent, id): (&SentOperation, RequestId),
        response: &[u8],
    ) -> Result<(), Violation> {
        let Operation { tenant, call, key, .. } = &self.tenants.operations[sent.number];
        let (keys, checker) =
            (&self.tenants.all[*tenant].history.keys, &self.partitions[partition].checker);
        let index = match (checker.committed.find(id), key) {
            // The request has taken effect under the id of another attempt, perhaps before a move.
            (None, Some(key)) if call.always_writes || !keys.of(key).is_empty() => {
                let commit = keys.explain((key, sent.began), Some(response))?.commit;
                (commit.partition == partition).then_some(commit.index)
            }
            // The stored response has arrived late, and another attempt came after its expiry.
            (Some((index, _)), Some(key))
                if keys.was_reused_after((key, sent.began), response, (partition, index)) =>
            {
                None
            }
            (logged, _) => {
                acknowledged_writes_survive::check(id, logged, response, call.always_writes)?;
                logged.map(|(index, _)| index)
            }
        };
        let Some(index) = index else { return Ok(()) };
        if self.plan.ack_policy != AckPolicy::Committed {
            checker.positions.check(id, index)?;
        }
        // A client may later read at this position. The read must find the client's own write.
        reads_never_go_back::check(index, position)
    }

    /// Repeats an operation that has no result yet.
    pub(crate) fn give_up(&mut self, operation: usize) {
        if self.tenants.operations[operation].result.is_none() {
            self.tenants.given_up.insert(operation);
            self.repeat_operation(operation);
        }
    }

    /// Repeats an operation under its idempotency key, at any gateway.
    pub(crate) fn repeat_operation(&mut self, operation: usize) {
        let gateway = self.random.index(self.gateways.len());
        if self.gateways[gateway].pending() < PENDING_MAX
            && !self.is_ineffective(gateway)
            && !self.tenants.lost.contains(&operation)
            && !matches!(self.phase, Phase::CatchingUp { .. })
        {
            self.repeated += 1;
            self.send_operation(gateway, operation);
        }
    }

    fn send_operation(&mut self, gateway: usize, number: usize) {
        let Operation { tenant, call, key, consistency, .. } =
            self.tenants.operations[number].clone();
        let (name, history) =
            (self.tenants.all[tenant].name.clone(), &self.tenants.all[tenant].history);
        let mut required = Vec::from_iter(self.partitions.iter().map(|it| it.last_response));
        if let Consistency::AtLeast(position) = consistency {
            required[self.gateways[gateway].partition_of(&name)] = position;
        }
        let purpose = Purpose::Operation(SentOperation { number, required, began: history.time });
        let caller = caller_of(&*self.tenants.all[tenant].workload, number);
        let (tenant, Call { method, read_only, .. }) = (name.clone(), &call);
        let request = if *read_only {
            Request::Read(ReadRequest { tenant, caller, call, consistency })
        } else {
            Request::Write(Command::Call {
                tenant,
                method: *method,
                body: call.body.into(),
                key,
                caller,
            })
        };
        self.begin_request(gateway, (name, request), purpose);
    }
}
