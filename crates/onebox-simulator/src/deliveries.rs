//! Runs the dispatchers of the leaders, and simulates the systems around them: a webhook receiver,
//! followed services, and services that receive messages.
//!
//! Commands pass through a simulated gateway, with the faults of its network. While faults are
//! injected, any action can also fail, or time out and take effect later.

use onebox_replica::Input;
use onebox_replica::dispatcher::{Action, Completion, TaskId};
use onebox_service::Address;
use onebox_service::attempt::Command;
use onebox_service::delivery::{
    CommittedEvent, DeliveryCommand, DeliveryResponse, EventsPage, MessageBatch, Operation,
    ReadEvents, Subscription, SubscriptionAction,
};
use onebox_service::message::Receipt;
use onebox_service::timer::AnyRequest;
use prost::Message;

use crate::invariants::erased_tenants_are_gone::FIRST_SHORT_LIVED;
use crate::invariants::messages_execute_once::{self, position_of, route};
use crate::invariants::{Violation, webhooks_get_all_events};
use crate::machine::ReplicaId;
use crate::partition::Partition;
use crate::simulation::{Event, Phase, Simulation};
use crate::workload::{SentMessage, TENANTS};

/// Microseconds until an action reaches its destination.
const ACTION_DELAY: u64 = 300;
/// One of this many actions times out, and takes effect up to `LATE_MAX` microseconds later.
const LATE_ONE_IN: u64 = 24;
const LATE_MAX: u64 = 2_000_000;
/// Microseconds until a read without events returns.
const IDLE_READ: u64 = 300_000;
/// While faults are injected, the receiver rejects events whose number is a multiple of this one.
const REJECTED: u64 = 37;

/// The dispatcher and the task of an action.
#[derive(Debug, Clone)]
pub(crate) struct Origin {
    replica: ReplicaId,
    incarnation: u64,
    task: TaskId,
    /// The task has received a timeout, and gets no further result.
    has_timed_out: bool,
}

impl Simulation {
    /// Polls the dispatcher of a replica that leads, or that has not noticed the next leader yet.
    pub(crate) fn poll_dispatcher(&mut self, replica: ReplicaId) {
        let machine = &mut self.machines[replica.machine];
        let incarnation = machine.incarnation;
        let running = machine.running_mut(replica.partition);
        let Some(running) = running.filter(|it| it.replica.status().is_leader) else { return };
        let mut actions = Vec::new();
        let mut collect = |task, action| actions.push((task, action));
        let polled = running.dispatcher.poll(self.now, running.replica.view(), &mut collect);
        if machine.has_lost_power() {
            return self.power_loss(replica.machine);
        }
        for (task, action) in actions {
            let mut origin = Origin { replica, incarnation, task, has_timed_out: false };
            let mut delay = ACTION_DELAY;
            if self.fails_one_in(LATE_ONE_IN) {
                self.schedule_completion(origin.clone(), Completion::Failed("timeout".to_owned()));
                (origin.has_timed_out, delay) = (true, self.random.below(LATE_MAX));
            }
            self.at(self.now + delay, Event::Action(Box::new((origin, action))));
        }
        if let Err(fault) = polled {
            self.give(replica, Input::StorageFailed(fault));
        }
    }

    fn fails_one_in(&mut self, times: u64) -> bool {
        self.phase == Phase::Faults
            && !self.options.is_without_faults()
            && self.random.one_in(times)
    }

    /// Performs an action that has reached its destination.
    pub(crate) fn perform_action(&mut self, origin: Origin, action: Action) {
        if origin.task.tenant >= FIRST_SHORT_LIVED {
            return self.deliver_for_short_lived(origin.replica.partition, origin, action);
        }
        let sender = (origin.replica.partition, position_of(origin.task.tenant));
        let service = self.service.schema().name;
        let completion = match action {
            _ if self.fails_one_in(LATE_ONE_IN) => Completion::Failed("no connection".to_owned()),
            Action::Execute(
                to,
                DeliveryCommand { operation: Some(Operation::Receive(batch)), .. },
            ) if to.service != service => self.respond_as_service(sender, batch),
            Action::Execute(Address { tenant, .. }, command) => {
                let (partition, _) =
                    route(sender, &tenant, self.partitions.len()).unwrap_or(sender);
                let command = Command::Delivery { tenant, body: command.encode_to_vec() };
                return self.send_command(partition, command, Some(origin));
            }
            Action::Read(from, read) => self.read_events(sender, from.service, &read),
            Action::Post { event, .. } => self.receive_post(sender.0, event.sequence),
        };
        self.schedule_completion(origin, completion);
    }

    pub(crate) fn schedule_completion(&mut self, origin: Origin, completion: Completion) {
        let is_idle = matches!(&completion, Completion::Read(page) if page.events.is_empty());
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
            running.dispatcher.complete(self.now, origin.task, completion);
            self.poll_dispatcher(replica);
        }
    }

    /// Returns events of this service or of a followed one. Their ids are their numbers.
    fn read_events(
        &self,
        (partition, tenant): (usize, usize),
        service: String,
        read: &ReadEvents,
    ) -> Completion {
        let checker = &self.partitions[partition].checker;
        let is_own = service == self.service.schema().name;
        let source =
            checker.messages.sources.get(&(tenant, service)).map_or(&[][..], Vec::as_slice);
        let count = if is_own { checker.webhook.events } else { source.len() as u64 };
        let after: u64 = read.after.parse().unwrap_or(0);
        let last = count.min(after + u64::from(read.limit));
        let events = (after + 1..=last).map(|sequence| {
            let event = source.get(sequence as usize - 1).cloned().unwrap_or_default();
            let (id, name) = (sequence.to_string().into(), event.name().to_owned().into());
            CommittedEvent { id, sequence, name, data: event.value.into(), json: "{}".into() }
        });
        let (events, next) = (events.collect(), last.to_string());
        Completion::Read(EventsPage { events, next, is_at_end: last == count, passed: None })
    }

    fn receive_post(&mut self, partition: usize, sequence: u64) -> Completion {
        let webhook = &self.partitions[partition].checker.webhook;
        if let Err((invariant, message)) = webhook.check_finished(sequence - 1) {
            self.violated(invariant, message);
        }
        if sequence.is_multiple_of(REJECTED) && self.fails_one_in(1) {
            return Completion::Rejected("the event is invalid".to_owned());
        }
        self.partitions[partition].checker.webhook.accepted.insert(sequence);
        Completion::Posted
    }

    /// Lets the workload respond to the messages for another service, once to each.
    fn respond_as_service(
        &mut self,
        (partition, tenant): (usize, usize),
        MessageBatch { outbox, messages, .. }: MessageBatch,
    ) -> Completion {
        let Partition { workloads, foreign_receipts, .. } = &mut self.partitions[partition];
        let receipts = (outbox.delivered + 1..).zip(messages).map(|(number, message)| {
            let message = SentMessage(message.request);
            let respond =
                || Receipt::of(number, workloads[tenant].respond(&message, &mut self.random));
            foreign_receipts
                .entry((tenant, outbox.to.clone(), number))
                .or_insert_with(respond)
                .clone()
        });
        let receipts = receipts.collect();
        Completion::Executed(DeliveryResponse { receipts, ..DeliveryResponse::default() })
    }

    /// Sometimes adds events to the services that a tenant of the partition follows.
    pub(crate) fn add_followed_events(&mut self, partition: usize) {
        let followed = self.service.followed_events();
        if followed.is_empty() || self.phase != Phase::Faults || !self.random.one_in(4) {
            return;
        }
        let Partition { workloads, checker, .. } = &mut self.partitions[partition];
        let tenant = self.random.index(TENANTS.len());
        for _ in 0..self.random.between(1, 4) {
            let Some(call) = workloads[tenant].followed_event(&mut self.random) else { return };
            let name = self.service.schema().info(call.method).request;
            let source = followed.iter().find(|(_, event)| *event == name);
            let (source, _) = source.expect("`followed_event` returns an event of another service");
            let events = checker.messages.sources.entry((tenant, (*source).to_owned()));
            events.or_default().push(AnyRequest::new(name, call.body));
        }
    }

    /// Creates, pauses and resumes the subscription of a partition, and resends its parked events.
    pub(crate) fn operate_webhook(&mut self, partition: usize) {
        if !self.plan.has_webhooks || !self.random.one_in(4) {
            return;
        }
        let pauses = self.fails_one_in(8);
        let action = match &self.partitions[partition].checker.webhook.row {
            None => SubscriptionAction::Create(Subscription {
                url: "receiver".to_owned(),
                park_after: self.random.choose(&[0, 1, 2, 2]),
                ..Subscription::default()
            }),
            Some(row) if row.is_paused || pauses => SubscriptionAction::SetPaused(pauses),
            Some(row) if row.parked > 0 && row.resend_from == 0 => SubscriptionAction::Resend(()),
            Some(_) => return,
        };
        let body = DeliveryCommand::subscription(webhooks_get_all_events::NAME, action);
        let command = Command::Delivery { tenant: TENANTS[1].into(), body: body.encode_to_vec() };
        self.send_command(partition, command, None);
    }

    /// Checks that everything is delivered, at the end of a run.
    pub(crate) fn check_deliveries(&self) -> Result<(), Violation> {
        let checkers = self.partitions.iter().map(|partition| &partition.checker);
        checkers.clone().try_for_each(|checker| checker.webhook.check_complete())?;
        let messages: Vec<_> = checkers.map(|checker| &checker.messages).collect();
        messages_execute_once::check(&messages, self.service.schema())
    }
}
