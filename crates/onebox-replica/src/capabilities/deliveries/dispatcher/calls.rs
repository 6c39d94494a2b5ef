//! Sends outside calls in parallel, and shares the slots of each endpoint among the tenants.
//!
//! Invariant: a free slot goes to the tenant with the fewest attempts in progress, and the last
//! eighth of the slots only to tenants with none. A call has no slot and no memory while it waits
//! for a retry.

mod answer;
mod queue;

use std::collections::{BTreeMap, BTreeSet};

use onebox_service::delivery::{DeliveryCommand, Operation};
use onebox_service::mutant::mutant;
use onebox_service::personal::PersonalFields;
use onebox_service::{Address, Fault, TenantId};
use onebox_store::state::View;

pub use self::answer::{Advice, Answer, CALL_REASON_BYTES_MAX};
use self::queue::{Next, Queue};
use super::{Action, CHECK_INTERVAL, Completion, DispatcherConfig, RETRY_FIRST, TaskId, TaskKind};
use crate::capabilities::moves::Residence;
use crate::tenants::directory;

/// The attempts in progress at one endpoint, unless the host sets another limit.
pub const CALLS_IN_PROGRESS_DEFAULT: usize = 300;
/// The results of one endpoint that wait for the log. No attempt begins beyond this number.
const UNSTORED_RESULTS_MAX: usize = 4_096;

/// The outside calls of a partition. The [`TaskId`] of a command has the name `ENDPOINT`, and that
/// of an attempt `ENDPOINT/TURN`.
#[derive(Default)]
pub(super) struct Calls {
    endpoints: BTreeMap<String, Endpoint>,
    log_time: u64,
    /// The uptime of the first poll. Only a mutant uses it.
    first_poll: Option<u64>,
}

#[derive(Default)]
struct Endpoint {
    slots: Option<usize>,
    in_progress: usize,
    unstored: usize,
    /// The number of attempts so far.
    turns: u64,
    queues: BTreeMap<TenantId, Queue>,
    /// The tenants by the uptime of their next step.
    alarms: Ranking<u64>,
    /// The tenants that may have a due call, by their attempts in progress and their last turn.
    ready: Ranking<(usize, u64)>,
}

/// The inputs of one poll.
#[derive(Clone, Copy)]
struct Poll<'p> {
    now: u64,
    log_time: u64,
    state: &'p View,
    service: &'p str,
    endpoint: &'p str,
    config: DispatcherConfig,
    personal: Option<&'static PersonalFields>,
}

type Perform<'p> = dyn FnMut(TaskId, Action) + 'p;

impl Calls {
    pub(super) fn set_log_time(&mut self, micros: u64) {
        self.log_time = micros;
    }

    pub(super) fn limit(&mut self, endpoint: &str, slots: usize) {
        self.endpoints.entry(endpoint.to_owned()).or_default().slots = Some(slots);
    }

    /// Adds an active queue. If it is known already, only a new call makes it search again.
    pub(super) fn add(
        &mut self,
        now: u64,
        TaskId { tenant, name, .. }: TaskId,
        has_new_call: bool,
    ) {
        let endpoint = self.endpoints.entry(name).or_default();
        if has_new_call || !endpoint.queues.contains_key(&tenant) {
            endpoint.queues.entry(tenant).or_default();
            endpoint.alarms.lower(tenant, now);
        }
    }

    pub(super) fn poll(
        &mut self,
        now: u64,
        state: &View,
        (service, config): (&str, DispatcherConfig),
        personal: Option<&'static PersonalFields>,
        perform: &mut Perform<'_>,
    ) -> Result<(), Fault> {
        let log_time = self.log_time.max(state.position().time.0);
        let first_poll = *self.first_poll.get_or_insert(now);
        let mut perform = |id: TaskId, mut action: Action| {
            apply_key_mutant(&mut action, first_poll);
            perform(id, action);
        };
        for (name, endpoint) in &mut self.endpoints {
            let poll = Poll { now, log_time, state, service, endpoint: name, config, personal };
            while let Some((_, tenant)) = endpoint.alarms.first().filter(|(at, _)| *at <= now) {
                endpoint.step(poll, tenant, &mut perform)?;
            }
            while let Some(tenant) = endpoint.next_tenant() {
                endpoint.start(poll, tenant, &mut perform)?;
            }
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.endpoints.values().all(|endpoint| endpoint.queues.is_empty())
    }

    pub(super) fn complete(&mut self, now: u64, id: &TaskId, completion: Completion) {
        let (name, turn) = id.name.split_once('/').unwrap_or((&id.name, ""));
        let endpoint = self.endpoints.get_mut(name).expect("an endpoint is never removed");
        let queue = endpoint.queues.get_mut(&id.tenant).expect("a queue with an action exists");
        match turn.parse() {
            Ok(turn) => {
                queue.complete_attempt(turn, completion);
                endpoint.in_progress -= 1;
                endpoint.unstored += 1;
            }
            Err(_) => endpoint.unstored -= queue.complete_store(now, &completion),
        }
        endpoint.alarms.lower(id.tenant, now);
    }
}

fn apply_key_mutant(action: &mut Action, first_poll: u64) {
    if mutant("new key after a failover")
        && let Action::Call { call, .. } = action
    {
        call.key += &first_poll.to_string();
    }
}

impl Endpoint {
    /// Stores the results of a tenant, and lets the tenant compete for slots.
    fn step(
        &mut self,
        poll: Poll<'_>,
        tenant: TenantId,
        perform: &mut Perform<'_>,
    ) -> Result<(), Fault> {
        let Poll { now, state, endpoint, .. } = poll;
        let queue = self.queues.get_mut(&tenant).expect("a tenant with an alarm has a queue");
        self.ready.remove(tenant);
        self.alarms.set(tenant, now + CHECK_INTERVAL);
        let is_removed = crate::is_removed(state, tenant)?;
        if !queue.has_action() && (is_removed || queue.review(poll, tenant)?.is_break()) {
            self.unstored -= queue.unstored();
            self.queues.remove(&tenant);
            self.alarms.remove(tenant);
            return Ok(());
        }
        if is_removed {
            return Ok(());
        }
        self.ready.set(tenant, queue.rank());
        match queue.next_store(poll) {
            None => {}
            Some(at) if at > now => self.alarms.lower(tenant, at),
            Some(_) => {
                let own = Address::new(poll.service, &directory::tenant_name(state, tenant)?);
                let operation = Operation::CallResults(queue.begin_store(poll));
                let id = TaskId { kind: TaskKind::Call, tenant, name: endpoint.to_owned() };
                perform(id, Action::Execute(own, DeliveryCommand::new(endpoint, operation)));
            }
        }
        Ok(())
    }

    fn next_tenant(&self) -> Option<TenantId> {
        let ((taken, _), tenant) = self.ready.first()?;
        let slots = self.slots.unwrap_or(CALLS_IN_PROGRESS_DEFAULT);
        let reserved = if taken == 0 { 0 } else { slots / 8 };
        let has_room = self.in_progress + reserved < slots && self.unstored < UNSTORED_RESULTS_MAX;
        has_room.then_some(tenant)
    }

    /// Begins the next attempt of a tenant, if one is due.
    fn start(
        &mut self,
        poll: Poll<'_>,
        tenant: TenantId,
        perform: &mut Perform<'_>,
    ) -> Result<(), Fault> {
        let Poll { now, state, endpoint, .. } = poll;
        let queue = self.queues.get_mut(&tenant).expect("a ready tenant has a queue");
        let is_away =
            crate::is_removed(state, tenant)? || Residence::of(state, tenant)?.is_suspended;
        self.turns += 1;
        let next = if is_away {
            Next::After(RETRY_FIRST)
        } else {
            let free_slots = self.slots.unwrap_or(CALLS_IN_PROGRESS_DEFAULT) - self.in_progress;
            queue.take(poll, tenant, self.turns, free_slots)?
        };
        match next {
            Next::Send { call, micros_left } => {
                self.in_progress += 1;
                self.ready.set(tenant, queue.rank());
                let name = format!("{endpoint}/{}", self.turns);
                let action = Action::Call { micros_left, call };
                perform(TaskId { kind: TaskKind::Call, tenant, name }, action);
            }
            Next::Store => {
                self.unstored += 1;
                self.alarms.lower(tenant, now);
            }
            Next::After(micros) => {
                self.ready.remove(tenant);
                self.alarms.lower(tenant, now.saturating_add(micros));
            }
        }
        Ok(())
    }
}

/// Tenants in the order of a rank that can change.
#[derive(Default)]
struct Ranking<R> {
    ranks: BTreeMap<TenantId, R>,
    order: BTreeSet<(R, TenantId)>,
}

impl<R: Ord + Copy> Ranking<R> {
    fn first(&self) -> Option<(R, TenantId)> {
        self.order.first().copied()
    }

    fn set(&mut self, tenant: TenantId, rank: R) {
        self.remove(tenant);
        self.ranks.insert(tenant, rank);
        self.order.insert((rank, tenant));
    }

    /// Sets the rank, unless the tenant has a lower one.
    fn lower(&mut self, tenant: TenantId, rank: R) {
        if self.ranks.get(&tenant).is_none_or(|old| rank < *old) {
            self.set(tenant, rank);
        }
    }

    fn remove(&mut self, tenant: TenantId) {
        if let Some(rank) = self.ranks.remove(&tenant) {
            self.order.remove(&(rank, tenant));
        }
    }
}
