//! Simulates the workers of a parallel subscription. A worker is a chain of actions with the same
//! faults as those of a dispatcher. It ends at its first failure, and leaves its lease behind.

use onebox_replica::capabilities::deliveries::dispatcher::{Action, Completion, TaskId, TaskKind};
use onebox_service::Address;
use onebox_service::delivery::{DeliveryCommand, DeliveryResponse, ReadEvents, SubscriptionAction};
use onebox_service::ordering::{PageSummary, PullValues};

use crate::invariants::tenants::webhooks_get_all_events::ordering_field;
use crate::simulation::Simulation;
use crate::simulation::operator::deliveries::WEBHOOK;
use crate::world::callers::{Origin, Worker};

const PAGE_EVENTS_MAX: u32 = 48;

impl Simulation {
    /// Starts two workers, if the subscription of a tenant has no webhook.
    pub(crate) fn start_workers(&mut self, tenant: usize) {
        let history = &self.tenants.all[tenant].history;
        if history.webhook.row.as_ref().is_some_and(|it| it.parallel.is_some() && it.url.is_empty())
            && let Some((partition, id)) = history.served
            && let Some(replica) = self.leader(partition)
        {
            let origin = Origin {
                replica,
                incarnation: self.machines[replica.machine].incarnation,
                task: TaskId { kind: TaskKind::Webhook, tenant: id, name: WEBHOOK.to_owned() },
                has_timed_out: false,
                worker: Some(Box::new(Worker { tenant, ..Worker::default() })),
            };
            let pull = self.worker_command(tenant, SubscriptionAction::Pull(PullValues::default()));
            self.schedule_action(origin.clone(), pull.clone());
            self.schedule_action(origin, pull);
        }
    }

    /// Returns true if workers have unfinished values. Their leases expire in log time.
    pub(crate) fn has_pulled_values(&self) -> bool {
        let rows = self.tenants.all.iter().filter_map(|it| it.history.webhook.row.as_ref());
        let mut pulled = rows.filter(|row| row.url.is_empty());
        pulled.any(|row| row.parallel.as_ref().is_some_and(|it| it.open_values > 0))
    }

    pub(crate) fn continue_worker(&mut self, mut origin: Origin, completion: Completion) {
        let worker = origin.worker.as_mut().expect("the action is that of a worker");
        let action = match completion {
            Completion::Executed(response) => self.handle_response(worker, response),
            Completion::Read(page) if !page.events.is_empty() || !page.is_at_end => {
                let (epoch, after) = worker.read.clone();
                let pull = PullValues {
                    epoch,
                    page: Some(PageSummary::new(&ordering_field(), after, &page)),
                    limit: self.random.choose(&[2, 16, PAGE_EVENTS_MAX]),
                    micros: self.random.choose(&[5_000, 400_000]),
                };
                Some(self.worker_command(worker.tenant, SubscriptionAction::Pull(pull)))
            }
            _ => None,
        };
        if let Some(action) = action {
            self.schedule_action(origin, action);
        }
    }

    /// Pulls after an acknowledgement. After a pull, processes its events or reads the next page.
    fn handle_response(
        &mut self,
        worker: &mut Worker,
        response: DeliveryResponse,
    ) -> Option<Action> {
        let tenant = worker.tenant;
        let Some(pulled) = response.pulled else {
            return Some(
                self.worker_command(tenant, SubscriptionAction::Pull(PullValues::default())),
            );
        };
        if pulled.sequences.is_empty() {
            worker.read = (response.subscriptions[0].epoch, pulled.read_after?);
            let after = worker.read.1.position.clone();
            let read = ReadEvents { after, limit: PAGE_EVENTS_MAX, ..ReadEvents::default() };
            return Some(Action::Read(self.worker_address(tenant), read));
        }
        self.tally.reach("subscriptions: parallel pulls");
        let accepts = |it: &u64| matches!(self.receive_post(tenant, *it), Completion::Posted);
        let has_succeeded = pulled.sequences.iter().all(accepts);
        has_succeeded
            .then(|| self.worker_command(tenant, SubscriptionAction::Acknowledge(pulled.pull)))
    }

    fn worker_command(&self, tenant: usize, action: SubscriptionAction) -> Action {
        Action::Execute(self.worker_address(tenant), DeliveryCommand::subscription(WEBHOOK, action))
    }

    fn worker_address(&self, tenant: usize) -> Address {
        Address::new(self.service.schema().name, &self.tenants.all[tenant].name)
    }
}
