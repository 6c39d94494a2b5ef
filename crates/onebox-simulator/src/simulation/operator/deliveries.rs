//! Runs the dispatchers of the leaders, and simulates the systems around them: a webhook receiver,
//! followed services, and services that receive messages.
//!
//! Commands pass through a simulated gateway, with the faults of its network. While faults are
//! injected, any action can also fail, or time out and take effect later.

use onebox_replica::capabilities::deliveries::dispatcher::{
    Action, Completion, Failure, FailureKind, Post,
};
use onebox_replica::{Clock, Input};
use onebox_service::attempt::Command;
use onebox_service::delivery::{
    CommittedEvent, DeliveryCommand, DeliveryResponse, EventsPage, MessageBatch, Operation,
    ProgressAction, ReadEvents, Subscription, SubscriptionAction, WebhookUpdate,
};
use onebox_service::message::Receipt;
use onebox_service::ordering::Parallel;
use onebox_service::timer::AnyRequest;
use onebox_service::{Address, Time};
use prost::Message;

use crate::invariants::tenants::webhooks_get_all_events::ordering_field;
use crate::invariants::tenants::{Role, Tenant, Told, messages_execute_once};
use crate::plan::capabilities::Capability;
use crate::report::verdict::Violation;
use crate::simulation::event::Event;
use crate::simulation::operator::event_feed::Reader;
use crate::simulation::{Phase, Simulation};
use crate::workload::SentMessage;
use crate::world::callers::Origin;
use crate::world::machine::ReplicaId;

/// The name of each webhook.
pub(crate) const WEBHOOK: &str = "hook";
/// Microseconds until an action reaches its destination.
const ACTION_DELAY: u64 = 300;
/// One of this many actions times out, and takes effect up to `LATE_MAX` microseconds later.
const LATE_ONE_IN: u64 = 24;
const LATE_MAX: u64 = 2_000_000;
/// Microseconds until a read without events returns.
const IDLE_READ: u64 = 500_000;
/// While faults are injected, the receiver rejects events whose number is a multiple of this one.
const REJECTED: u64 = 37;

impl Simulation {
    /// Polls the dispatcher of a replica that leads, or that has not noticed the next leader yet.
    pub(crate) fn poll_dispatcher(&mut self, replica: ReplicaId) {
        let machine = &mut self.machines[replica.machine];
        let incarnation = machine.incarnation;
        let clock =
            Clock { wall: Time(machine.wall_time(self.now)), uptime: machine.uptime(self.now) };
        let running = machine.running_mut(replica.partition);
        let Some(running) = running.filter(|it| it.replica.status().is_leader) else { return };
        let mut actions = Vec::new();
        let mut collect = |task, action| actions.push((task, action));
        running.dispatcher.set_log_time(running.replica.log_time(clock));
        let (dispatcher, view) = (&mut running.dispatcher, running.replica.view());
        let polled = dispatcher
            .follow_pushes(&*self.service, view)
            .and_then(|()| dispatcher.poll(self.now, view, &mut collect));
        if machine.has_lost_power() {
            return self.power_loss(replica.machine);
        }
        for (task, action) in actions {
            let origin = Origin { replica, incarnation, task, has_timed_out: false, worker: None };
            self.schedule_action(origin, action);
        }
        if let Err(fault) = polled {
            self.give(replica, Input::StorageFailed(fault));
        }
    }

    pub(crate) fn schedule_action(&mut self, mut origin: Origin, action: Action) {
        let mut delay = ACTION_DELAY;
        if self.fails_one_in(LATE_ONE_IN) {
            self.schedule_completion(origin.clone(), Completion::failed("timeout"));
            (origin.has_timed_out, delay) = (true, self.random.below(LATE_MAX));
        }
        self.at(self.now + delay, Event::Action(Box::new((origin, action))));
    }

    /// Returns true once in `times` calls, while faults are injected.
    pub(crate) fn fails_one_in(&mut self, times: u64) -> bool {
        self.phase == Phase::Faults
            && !self.options.is_without_faults()
            && self.random.one_in(times)
    }

    /// Performs an action that has reached its destination.
    pub(crate) fn perform_action(&mut self, origin: Origin, action: Action) {
        let sender = self.partitions[origin.replica.partition].checker.ids[&origin.task.tenant];
        let service = self.service.schema().name;
        let completion = match action {
            _ if self.fails_one_in(LATE_ONE_IN) => Completion::failed("no connection"),
            Action::Execute(
                to,
                DeliveryCommand { operation: Some(Operation::Receive(batch)), .. },
            ) if to.service != service => self.respond_as_service(sender, batch),
            Action::Execute(Address { tenant, .. }, command) => {
                let command = Command::Delivery { tenant, body: command.encode_to_vec() };
                return self.send_command(command, Some(origin));
            }
            Action::Read(from, read) if from.service == service => {
                let machine = origin.replica.machine;
                return self.begin_search(Reader::Webhook(origin), machine, &from.tenant, read);
            }
            Action::Read(from, read) => self.read_source(sender, &from.service, &read),
            Action::Call { call, .. } => return self.receive_call(origin, sender, &call),
            Action::Produce(batch) => self.receive_batch(sender, &batch),
            Action::Fetch(fetch) => self.serve_fetch(sender, &fetch),
            Action::Post(Post { event, .. }) => self.receive_post(sender, event.sequence),
        };
        self.schedule_completion(origin, completion);
    }

    pub(crate) fn schedule_completion(&mut self, origin: Origin, completion: Completion) {
        let is_idle = matches!(&completion, Completion::Read(page) if page.events.is_empty())
            || matches!(&completion, Completion::Fetched(it) if it.records.is_empty());
        let when = self.now + if is_idle { IDLE_READ } else { ACTION_DELAY };
        self.at(when, Event::ActionCompleted(Box::new((origin, completion))));
    }

    pub(crate) fn complete_action(&mut self, origin: Origin, completion: Completion) {
        let replica = origin.replica;
        if let Some(until) = self.paused_until(replica.machine) {
            return self.at(until, Event::ActionCompleted(Box::new((origin, completion))));
        }
        let machine = &mut self.machines[replica.machine];
        if machine.incarnation == origin.incarnation
            && !origin.has_timed_out
            && let Some(running) = machine.running_mut(replica.partition)
        {
            if origin.worker.is_some() {
                return self.continue_worker(origin, completion);
            }
            running.dispatcher.complete(self.now, origin.task, completion);
            self.poll_dispatcher(replica);
        }
    }

    /// Returns events of a service that the workload stands in for. Their ids are their numbers.
    fn read_source(&self, tenant: usize, service: &str, read: &ReadEvents) -> Completion {
        let source = self.tenants.all[tenant].sources.get(service).map_or(&[][..], Vec::as_slice);
        let (count, after) = (source.len() as u64, read.after.parse().unwrap_or(0));
        let last = count.min(after + u64::from(read.limit));
        let events = (after + 1..=last).map(|sequence| {
            let event = source[sequence as usize - 1].clone();
            let (id, name) = (sequence.to_string().into(), event.name().to_owned().into());
            CommittedEvent {
                time: 0,
                id,
                sequence,
                name,
                data: event.value.into(),
                json: "{}".into(),
                sealed: None,
            }
        });
        let (events, next) = (events.collect(), last.to_string());
        Completion::Read(EventsPage {
            events,
            next,
            is_at_end: last == count,
            passed: Some(0),
            deleted_until: String::new(),
        })
    }

    pub(crate) fn receive_post(&mut self, tenant: usize, sequence: u64) -> Completion {
        let Tenant { history, accepted, .. } = &self.tenants.all[tenant];
        self.require(history.webhook.check_order(sequence, accepted));
        if sequence.is_multiple_of(REJECTED) && self.fails_one_in(1) {
            let mut failure = Failure::new(FailureKind::Rejected, "the event is invalid");
            match self.random.below(8) {
                0 => failure.kind = FailureKind::Gone,
                1 => failure.retry_after = self.random.below(500_000),
                _ => {}
            }
            if !failure.retry_after.is_multiple_of(2) {
                failure.kind = FailureKind::Temporary;
            }
            return Completion::Failed(failure);
        }
        self.tally.meet(Capability::Webhooks);
        self.tenants.all[tenant].accepted.insert(sequence);
        Completion::Posted
    }

    /// Lets the workload respond to the messages for another service, once to each.
    fn respond_as_service(
        &mut self,
        tenant: usize,
        MessageBatch { outbox, messages, .. }: MessageBatch,
    ) -> Completion {
        let Tenant { workload, receipts, journal, .. } = &mut self.tenants.all[tenant];
        let receipts = (outbox.delivered + 1..).zip(messages).map(|(number, message)| {
            let respond = |key: &(Address, u64)| {
                let (message, random) = (SentMessage(message.request), self.random.clone());
                let response = workload.respond(&message, &mut self.random);
                journal.push((self.now, Told::Respond(key.clone(), message, random)));
                Receipt::of(number, response)
            };
            receipts.entry((outbox.to.clone(), number)).or_insert_with_key(respond).clone()
        });
        let receipts = receipts.collect();
        Completion::Executed(DeliveryResponse { receipts, ..DeliveryResponse::default() })
    }

    /// Sometimes adds events to the services that a tenant follows.
    pub(crate) fn add_followed_events(&mut self) {
        let followed = self.service.followed_events();
        if followed.is_empty() || self.phase != Phase::Faults || !self.random.one_in(3) {
            return;
        }
        let tenant = self.tenants.draw(&mut self.random);
        let Tenant { workload, sources, .. } = &mut self.tenants.all[tenant];
        for _ in 0..self.random.between(1, 4) {
            let Some(call) = workload.followed_event(&mut self.random) else { return };
            let name = self.service.schema().info(call.method).request;
            let source = followed.iter().find(|(_, event)| *event == name);
            let (source, _) = source.expect("`followed_event` returns an event of another service");
            sources.entry((*source).to_owned()).or_default().push(AnyRequest::new(name, call.body));
        }
    }

    /// Creates, updates, pauses and resumes the subscriptions of some tenants, and resends their parked
    /// events.
    pub(crate) fn operate_webhooks(&mut self) {
        if !self.plan.has(Capability::Webhooks) || !self.random.one_in(4) {
            return;
        }
        for tenant in [Role::Other, Role::ShortLived].map(|it| self.tenants.serving(it)).concat() {
            self.start_workers(tenant);
            let (pauses, updates) = (self.fails_one_in(8), self.fails_one_in(8));
            let action = match &self.tenants.all[tenant].history.webhook.row {
                None if self.random.one_in(2) => {
                    let requests_max = self.random.choose(&[0, 0, 1, 3, 16]);
                    SubscriptionAction::Create(Subscription {
                        url: if requests_max == 0 { "" } else { "receiver" }.to_owned(),
                        park_after: self.random.choose(&[0, 1, 2]),
                        order_by: Some(ordering_field()),
                        parallel: Some(Parallel { requests_max, ..Parallel::default() }),
                        ..Subscription::default()
                    })
                }
                None => SubscriptionAction::Create(Subscription {
                    url: "receiver".to_owned(),
                    park_after: self.random.choose(&[0, 1, 2, 2]),
                    ..Subscription::default()
                }),
                Some(row) if row.is_paused || pauses => SubscriptionAction::SetPaused(pauses),
                Some(row) if row.parked > 0 && row.resend_from == 0 => {
                    SubscriptionAction::Resend(())
                }
                Some(_) if updates => SubscriptionAction::Update(WebhookUpdate {
                    secret: Some(self.now.to_string()),
                    park_after_seconds: Some(self.random.choose(&[0, 1])),
                    pauses_if_gone: Some(self.random.one_in(2)),
                    ..WebhookUpdate::default()
                }),
                Some(_) => continue,
            };
            self.command_deliveries(tenant, &DeliveryCommand::subscription(WEBHOOK, action));
        }
    }

    /// Sometimes returns the messages to tenants that will never exist.
    pub(crate) fn return_messages(&mut self) {
        if !self.random.one_in(4) {
            return;
        }
        let mut commands = Vec::new();
        for (number, tenant) in
            self.tenants.all.iter().enumerate().filter(|(_, it)| it.is_serving())
        {
            for (to, outbox) in tenant.history.outboxes.iter().filter(|(_, it)| it.lacks_tenant()) {
                let action = ProgressAction::Return(outbox.sent);
                let command = DeliveryCommand::progress(&to.to_string(), action);
                commands
                    .extend(self.tenants.named(&to.tenant).is_none().then_some((number, command)));
            }
        }
        for (tenant, command) in commands {
            self.tally.reach("messages: returns");
            self.command_deliveries(tenant, &command);
        }
    }

    pub(crate) fn command_deliveries(&mut self, tenant: usize, command: &DeliveryCommand) {
        let (tenant, body) = (self.tenants.all[tenant].name.clone(), command.encode_to_vec());
        self.send_command(Command::Delivery { tenant, body }, None);
    }

    /// Returns true if the register service holds up a delivery because of the log time.
    pub(crate) fn has_delayed_note(&self) -> bool {
        self.tenants.all.iter().any(|Tenant { history, .. }| {
            let outboxes = history.outboxes.values().map(|it| &it.error);
            let mut errors = outboxes.chain(history.consumer.iter().map(|it| &it.error));
            errors.any(|it| it.contains(crate::register::notes::DELAY_MESSAGE))
        })
    }

    /// Checks that everything is delivered, at the end of a run.
    pub(crate) fn check_deliveries(&self) -> Result<(), Violation> {
        for Tenant { history, accepted, topic, .. } in
            self.tenants.all.iter().filter(|it| !it.is_doomed)
        {
            topic.check_complete(history)?;
            history.webhook.check_complete(accepted.len(), history.events.len())?;
        }
        self.check_provider()?;
        messages_execute_once::check(&self.tenants, self.service.schema())?;
        self.check_workflows()
    }
}
