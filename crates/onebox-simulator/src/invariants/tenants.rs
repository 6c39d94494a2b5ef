//! The model of the tenants, with their workloads and the operations of their clients.
//!
//! The folder has the `history` of each tenant through the logs of all partitions, and the
//! invariants that the history checks: about idempotency keys, timers, messages, webhooks, outside
//! calls, workflows and persons.

mod calendar_times;
pub(crate) mod calls_have_one_result;
pub(crate) mod clear_values;
pub(crate) mod history;
pub(crate) mod keys_live_their_time;
pub(crate) mod messages_execute_once;
pub(crate) mod money_moves_once;
pub(crate) mod persons;
pub(crate) mod records_execute_once;
pub(crate) mod runs_continue;
pub(crate) mod timers_fire_once;
pub(crate) mod webhooks_get_all_events;

use std::collections::{BTreeMap, BTreeSet};

use onebox_client::home_partition;
use onebox_service::journal::Run;
use onebox_service::message::Receipt;
use onebox_service::timer::AnyRequest;
use onebox_service::{Address, MethodId, TenantId};

use crate::invariants::tenants::history::History;
use crate::invariants::tenants::persons::keys_serve_one_owner::ReceivedKeys;
use crate::invariants::tenants::records_execute_once::Topic;
use crate::plan::Plan;
use crate::plan::capabilities::Capability;
use crate::random::Random;
use crate::workload::{
    CallResult, Operation, ProviderCall, SentMessage, TENANTS, Workload, announce_caller,
};
use crate::world::provider::Provider;

/// Returns a new workload.
pub(crate) type NewWorkload<'w> = dyn FnMut() -> Box<dyn Workload> + 'w;

/// The position of the second one of [`TENANTS`].
pub(crate) const OTHER: usize = 1;
/// The short-lived tenants that serve requests at the same time.
pub(crate) const SHORT_LIVED_MAX: usize = 2;

/// The purpose of a tenant in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// It never moves, and has no quota. Its writes prove that its partition serves.
    Resident,
    /// The second one of [`TENANTS`].
    Other,
    /// The operator erases it.
    ShortLived,
    /// It is one of hundreds, and has few requests.
    Crowd,
}

#[derive(Default)]
pub(crate) struct Tenants {
    /// Begins with [`TENANTS`].
    pub(crate) all: Vec<Tenant>,
    by_name: BTreeMap<String, usize>,
    /// The resident of each partition.
    pub(crate) residents: Vec<usize>,
    pub(crate) operations: Vec<Operation>,
    /// Operations that were repeated before they had a result, by their position.
    pub(crate) given_up: BTreeSet<usize>,
    /// Operations on a state that a disaster has taken away.
    pub(crate) lost: BTreeSet<usize>,
    /// Microseconds for which the cluster keeps an idempotency key.
    pub(crate) key_retention: u64,
    partitions: u32,
    checks_persons: bool,
}

pub(crate) struct Tenant {
    pub(crate) name: String,
    pub(crate) role: Role,
    pub(crate) workload: Box<dyn Workload>,
    /// The calls of the workload that do not come from the log, with their times.
    pub(crate) journal: Vec<(u64, Told)>,
    /// The modules that the workload knows as active.
    pub(crate) modules: BTreeMap<MethodId, usize>,
    pub(crate) history: History,
    pub(crate) provider: Provider,
    /// The invariants about persons apply. Their model exists in any case.
    pub(crate) checks_persons: bool,
    pub(crate) received_keys: ReceivedKeys,
    /// The persons of the workload that the operator has chosen for an erasure, each with the place
    /// where it was found. The place is `None` once the summary has counted the erasure.
    pub(crate) chosen_persons: BTreeMap<String, Option<&'static str>>,
    /// The operator has decided to erase the tenant.
    pub(crate) is_doomed: bool,
    /// The number of idempotency keys so far. All tenants use the same keys.
    pub(crate) keys_used: u64,
    /// The events of the services that the workload stands in for, by service.
    pub(crate) sources: BTreeMap<String, Vec<AnyRequest>>,
    /// The receipts of these services, by outbox and number.
    pub(crate) receipts: BTreeMap<(Address, u64), Receipt>,
    /// The events that the receiver of the webhook has accepted.
    pub(crate) accepted: BTreeSet<u64>,
    pub(crate) topic: Topic,
    /// The partition that creates the tenant, if it is not the home partition.
    pub(crate) placement: Option<u32>,
    pub(crate) next_creation_at: u64,
}

/// A call of a workload. A new workload gets the same state from the same calls.
pub(crate) enum Told {
    /// The client, and the number of the operation.
    NextCall(usize, usize, Random),
    Completed(usize),
    Respond((Address, u64), SentMessage, Random),
    /// The idempotency key, and the call.
    Provide(String, ProviderCall, Random),
}

impl Tenant {
    /// Returns true if clients may send requests.
    pub(crate) fn is_serving(&self) -> bool {
        !self.history.ids.is_empty() && !self.is_doomed
    }

    /// Returns true if a parked run need not continue after the last fault.
    pub(crate) fn may_stay_parked(&self, run: &Run) -> bool {
        let persons = &self.history.persons;
        persons.runs.is_rightly_parked(&persons.owners, run) || self.workload.may_park(&run.problem)
    }

    /// Continues with a new workload, which knows nothing from `lost_at` on.
    pub(crate) fn retell(&mut self, lost_at: u64, operations: &[Operation]) {
        self.journal.retain(|(at, told)| match told {
            // The workload must not draw the unique values of earlier calls again.
            Told::NextCall(..) => true,
            // The restored cluster repeats this call, and must get the first response.
            Told::Provide(key, ..) => self.history.outside_calls.has(key),
            Told::Completed(_) | Told::Respond(..) => *at < lost_at,
        });
        let Provider { unclear, spent, books, .. } = std::mem::take(&mut self.provider);
        self.provider = Provider { unclear, spent, books, ..Provider::default() };
        let mut receipts = std::mem::take(&mut self.receipts);
        for (_, told) in &self.journal {
            if let Told::NextCall(_, operation, _) | Told::Completed(operation) = told {
                announce_caller(&mut *self.workload, *operation);
            }
            match told {
                Told::NextCall(client, _, random) => {
                    drop(self.workload.next_call(*client, &mut random.clone()));
                }
                Told::Completed(operation) => match &operations[*operation] {
                    Operation { call, result: Some((_, CallResult::Done(response))), .. } => {
                        self.workload.completed(call, Ok(response));
                    }
                    Operation { call, result: Some((_, CallResult::Refused(refusal))), .. } => {
                        self.workload.completed(call, Err(refusal));
                    }
                    Operation { result: Some((_, CallResult::Unknown)) | None, .. } => {}
                },
                Told::Provide(key, call, random) => {
                    self.provider.execute(
                        &mut *self.workload,
                        (key, call.clone()),
                        &mut random.clone(),
                    );
                }
                Told::Respond(number, message, random) => {
                    drop(self.workload.respond(message, &mut random.clone()));
                    self.receipts.extend(receipts.remove_entry(number));
                }
            }
        }
    }
}

impl Tenants {
    /// Returns [`TENANTS`], and a resident for each further partition.
    pub(crate) fn new(plan: &Plan, new_workload: &mut NewWorkload<'_>) -> Tenants {
        let mut tenants = Tenants {
            key_retention: plan.limits.idempotency_retention,
            partitions: plan.partitions as u32,
            checks_persons: plan.has(Capability::Persons),
            ..Tenants::default()
        };
        tenants.add(TENANTS[0].to_owned(), Role::Resident, new_workload());
        tenants.add(TENANTS[OTHER].to_owned(), Role::Other, new_workload());
        tenants.forget_histories();
        for partition in 0..plan.partitions {
            let mut names = (0..).map(|number| format!("resident-{number}"));
            let resident = match partition == tenants.home_of(TENANTS[0]) {
                true => 0,
                false => {
                    let name = names.find(|name| tenants.home_of(name) == partition);
                    tenants.add(name.expect("the names never end"), Role::Resident, new_workload())
                }
            };
            tenants.residents.push(resident);
        }
        for partition in plan.homes..plan.partitions_max {
            let resident =
                tenants.add(format!("settler-{partition}"), Role::Resident, new_workload());
            tenants.all[resident].placement = Some(partition as u32);
            tenants.residents.push(resident);
        }
        tenants
    }

    pub(crate) fn add(&mut self, name: String, role: Role, workload: Box<dyn Workload>) -> usize {
        self.by_name.insert(name.clone(), self.all.len());
        self.all.push(Tenant {
            name,
            role,
            workload,
            journal: Vec::new(),
            modules: BTreeMap::new(),
            history: History::default(),
            provider: Provider::default(),
            checks_persons: self.checks_persons,
            received_keys: ReceivedKeys::default(),
            chosen_persons: BTreeMap::new(),
            is_doomed: false,
            keys_used: 0,
            sources: BTreeMap::new(),
            receipts: BTreeMap::new(),
            accepted: BTreeSet::new(),
            topic: Topic::default(),
            placement: None,
            next_creation_at: 0,
        });
        self.all.len() - 1
    }

    /// Returns to the time before the first entry.
    pub(crate) fn forget_histories(&mut self) {
        self.all.iter_mut().for_each(|tenant| tenant.history = History::default());
        let first = (self.home_of(TENANTS[0]), TenantId::DEFAULT);
        (self.all[0].history.ids, self.all[0].history.served) = (vec![first], Some(first));
    }

    pub(crate) fn named(&self, name: &str) -> Option<usize> {
        self.by_name.get(name).copied()
    }

    pub(crate) fn home_of(&self, name: &str) -> usize {
        home_partition(name, self.partitions) as usize
    }

    /// Returns the serving tenants with a role.
    pub(crate) fn serving(&self, role: Role) -> Vec<usize> {
        let is_selected = |it: &usize| self.all[*it].role == role && self.all[*it].is_serving();
        (0..self.all.len()).filter(is_selected).collect()
    }

    /// Draws the tenant of an operation. It may not exist yet.
    pub(crate) fn draw(&self, random: &mut Random) -> usize {
        let further = TENANTS.len() + self.residents.len() - 1..self.all.len();
        let mut newest = further.clone().rev().filter(|it| self.all[*it].role == Role::ShortLived);
        let resident = random.choose(&self.residents);
        match random.below(8) {
            0 | 1 => OTHER,
            2 if !further.is_empty() => further.start + random.index(further.len()),
            3 | 4 => newest.nth(random.index(SHORT_LIVED_MAX + 1)).unwrap_or(resident),
            _ => resident,
        }
    }
}
