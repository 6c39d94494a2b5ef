//! Deliveries that are stuck or idle: they delay no others, log nothing, and obey an operator.

use std::sync::Arc;

use onebox_replica::Limits;
use onebox_replica::capabilities::census::{self, Census, Findings};
use onebox_replica::capabilities::deliveries::dispatcher::{
    Action, Completion, Dispatcher, DispatcherConfig, Failure, FailureKind, Post, TaskKind,
};
use onebox_replica::capabilities::monitor::Part;
use onebox_replica::limits::{CENSUS_ROWS_PER_STEP_MAX, RETURNED_MESSAGES_MAX};
use onebox_service::delivery::{
    CommittedEvent, DeliveryCommand, DeliveryResponse, EventsPage, Operation, ProgressAction,
    Subscription, SubscriptionAction,
};
use onebox_service::delivery_rows::LastError;
use onebox_service::message::{MessageSent, Outbox};
use onebox_service::{Address, Code, Reason, Refusal, TenantId, Time, released_texts};
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{Chain, State, StateOptions, View};
use onebox_store::{NodeId, Term};
use prost::Message;

use crate::capabilities::deliveries::{self, act, execute, execute_for};
use crate::capabilities::timers::{pass, schedule};
use crate::harness::{Harness, SECOND, call, create_tenant};
use crate::requests::slow_requests::{REFUSAL_TIME, refuse_last_request};
use crate::service::{Cells, PANICS, REFUSED, Replay, Request, SCHEDULE};

/// A replica with a dispatcher. Other services are unavailable, and webhooks reject the cell
/// [`REFUSED`].
pub(crate) struct Courier {
    pub(crate) harness: Harness,
    dispatcher: Dispatcher,
    /// The cells in the events of every service. A position is the number of the previous event.
    events: Vec<&'static str>,
    /// The number of the events at the beginning that are given up.
    given_up: usize,
    /// The number of other events that each read passes.
    passed: u64,
    /// The sequences that webhooks have accepted.
    posted: Vec<u64>,
    /// The sizes of all batches of messages.
    batches: Vec<usize>,
    /// The number of commands for outboxes.
    commands: usize,
    /// Refusals reach the dispatcher with other words, so that only their reasons can decide.
    rewords: bool,
    /// The next post fails, and requests a pause of so many microseconds.
    retry_after: Option<u64>,
}

impl Courier {
    pub(crate) fn new() -> Courier {
        Courier {
            harness: Harness::new(Limits::default()),
            dispatcher: Dispatcher::new(&Cells(Replay::Correct), DispatcherConfig::default(), true),
            events: Vec::new(),
            given_up: 0,
            passed: 0,
            posted: Vec::new(),
            batches: Vec::new(),
            commands: 0,
            rewords: false,
            retry_after: None,
        }
    }

    fn rewording() -> Courier {
        Courier { rewords: true, ..Courier::new() }
    }

    /// Polls once a minute, and performs the actions.
    pub(crate) fn run(&mut self, minutes: u64) {
        for _ in 0..minutes {
            pass(&mut self.harness, 60 * SECOND);
            let (now, mut actions) = (self.harness.clock.uptime, Vec::new());
            let perform = &mut |task, action| actions.push((task, action));
            self.dispatcher.poll(now, self.harness.replica.view(), perform).unwrap();
            for (task, action) in actions {
                self.commands += usize::from(task.kind == TaskKind::Outbox);
                let completion = self.perform(action).unwrap_or_else(|mut refusal| {
                    if self.rewords {
                        refusal.message = "other words".to_owned();
                    }
                    refusal.into()
                });
                self.dispatcher.complete(now, task, completion);
            }
        }
    }

    fn perform(&mut self, action: Action) -> Result<Completion, Refusal> {
        match action {
            Action::Execute(to, command) => {
                if let Some(Operation::Receive(batch)) = &command.operation {
                    self.batches.push(batch.messages.len());
                }
                if to.service != "cells" {
                    return Err(Refusal::platform(Code::Unavailable, "no response"));
                }
                execute_for(&mut self.harness, &to.tenant, &command).map(Completion::Executed)
            }
            Action::Call { .. } => unreachable!("these tests make no outside calls"),
            Action::Produce(_) | Action::Fetch(_) => unreachable!("these tests have no topics"),
            Action::Read(_, read) => self.read(&read.after).map(Completion::Read),
            Action::Post(_) if let Some(retry_after) = self.retry_after.take() => {
                Ok(Completion::Failed(Failure {
                    retry_after,
                    ..Failure::new(FailureKind::Temporary, "429")
                }))
            }
            Action::Post(Post { event, .. })
                if self.events[event.sequence as usize - 1] == REFUSED =>
            {
                Ok(Completion::Failed(Failure::new(FailureKind::Rejected, "422")))
            }
            Action::Post(Post { event, .. }) => {
                self.posted.push(event.sequence);
                Ok(Completion::Posted)
            }
        }
    }

    fn read(&self, after: &str) -> Result<EventsPage, Refusal> {
        let after = after.split('@').next().and_then(|it| it.parse().ok()).unwrap_or(self.given_up);
        if after < self.given_up {
            return Err(Refusal::platform(Code::OutOfRange, "the events are given up"));
        }
        let event = |(sequence, key): (u64, &&str)| CommittedEvent {
            id: sequence.to_string().into(),
            sequence,
            name: "Request".into(),
            data: Request { key: (*key).to_owned(), ..Request::default() }.encode_to_vec().into(),
            ..CommittedEvent::default()
        };
        let events = (1..).zip(&self.events).skip(after).map(event).collect();
        // As in a real log, each entry moves the position of the end.
        let next = format!("{}@{}", self.events.len(), self.harness.replica.status().last);
        Ok(EventsPage {
            events,
            next,
            is_at_end: true,
            passed: Some(self.passed),
            deleted_until: String::new(),
        })
    }

    fn send(&mut self, to: &str, key: &str) {
        deliveries::send(&mut self.harness, to, key);
    }

    fn add_webhook(&mut self) {
        let row = Subscription { url: "mock".to_owned(), park_after: 1, ..Subscription::default() };
        act(&mut self.harness, "hook", SubscriptionAction::Create(row)).unwrap();
    }

    fn operate(&mut self, name: &str, action: ProgressAction) -> Result<(), Code> {
        execute(&mut self.harness, &DeliveryCommand::progress(name, action)).map(drop)
    }

    fn list(&mut self) -> DeliveryResponse {
        execute(&mut self.harness, &DeliveryCommand::new("", Operation::List(()))).unwrap()
    }

    fn outbox(&mut self) -> Outbox {
        self.list().outboxes.remove(0)
    }

    fn census(&self) -> Findings {
        let mut all = Findings::default();
        for mut census in [Part::Numerous, Part::Indexes, Part::Few].map(Census::of) {
            let found = (0..100).find_map(|_| census.step(self.harness.replica.view()).unwrap());
            all.update(found.expect("the census ends"));
        }
        all
    }

    fn problems(&self) -> Vec<String> {
        census::problems(&[self.census()]).map(|(_, problem)| problem.title.clone()).collect()
    }
}

/// Commits an entry with one message to each of these many destinations.
fn send(state: &mut State, tenant: TenantId, destinations: usize) -> View {
    for number in 0..destinations {
        let to = Address::new("cells", &format!("nobody-{number}"));
        MessageSent { to, ..MessageSent::default() }.enqueue(state, tenant, Time(1)).unwrap();
    }
    state.seal_entry(Chain::default());
    state.commit_entry(state.applied().index.next(), Term(1), Time(1));
    state.publish()
}

#[test]
fn a_message_leaves_in_the_next_poll_although_ten_thousand_others_hang() {
    let (cache_bytes, flush_bytes_target) = (1 << 20, 1 << 30);
    let options = StateOptions { cache_bytes, hash_seed: 1, flush_bytes_target, node: NodeId(1) };
    let (mut state, _) = State::open(Arc::new(MemoryDisk::new()), options).unwrap();
    let mut dispatcher =
        Dispatcher::new(&Cells(Replay::Correct), DispatcherConfig::default(), false);
    let mut poll = |view: &View| {
        let mut tenants = Vec::new();
        dispatcher.poll(0, view, &mut |task, _| tenants.push(task.tenant.0)).unwrap();
        tenants
    };
    let view = send(&mut state, TenantId(2), 10_000);
    assert!(!poll(&view).is_empty());
    (0..3).for_each(|_| assert_eq!(poll(&view), [0; 0], "no action has ended"));
    assert_eq!(poll(&send(&mut state, TenantId(3), 1)), [3]);
}

#[test]
fn a_batch_to_the_own_tenant_takes_one_entry_and_any_other_batch_two() {
    let mut courier = Courier::new();
    let session = courier.harness.session();
    courier.harness.execute(create_tenant(session, 1, "other"));
    for (to, commands) in [("cells", 1), ("cells/default", 1), ("cells/other", 2)] {
        ["a", "b"].into_iter().for_each(|key| courier.send(to, key));
        courier.commands = 0;
        courier.run(4);
        assert_eq!(courier.commands, commands, "{to}");
        assert!(courier.list().outboxes.iter().all(|it| (it.sent, it.delivered) == (2, 2)), "{to}");
    }
    courier.harness.restarted(Limits::default());
}

#[test]
fn returning_all_messages_of_a_missing_tenant_removes_their_outbox() {
    let (mut courier, to, last) = (Courier::rewording(), "cells/typo", RETURNED_MESSAGES_MAX + 1);
    (0..last).for_each(|_| courier.send(to, "returned"));
    assert_eq!(courier.operate(to, ProgressAction::Return(1)), Err(Code::FailedPrecondition));
    courier.run(4);
    assert_eq!(courier.batches[1..], [0, 0], "no message is on its way after the first refusal");
    assert_eq!(courier.operate(to, ProgressAction::Return(last + 1)), Err(Code::OutOfRange));
    courier.operate(to, ProgressAction::Return(last)).unwrap();
    assert_eq!(courier.outbox().waiting(), 1);
    courier.operate(to, ProgressAction::Skip(last)).unwrap();
    assert_eq!(courier.list().outboxes, []);
    courier.harness.restarted(Limits::default());
}

#[test]
fn a_tenant_that_is_created_late_gets_only_the_messages_that_were_not_returned() {
    let (mut courier, to) = (Courier::new(), "cells/late");
    ["returned", "kept"].into_iter().for_each(|key| courier.send(to, key));
    courier.run(2);
    courier.operate(to, ProgressAction::Return(1)).unwrap();
    let session = courier.harness.session();
    courier.harness.execute(create_tenant(session, 1, "late"));
    courier.run(4);
    let Outbox { delivered, error, .. } = courier.outbox();
    assert_eq!((delivered, &error[..], courier.harness.event_counts()[&TenantId(2)]), (2, "", 1));
}

#[test]
fn a_destination_that_may_have_executed_messages_keeps_its_outbox() {
    let mut courier = Courier::new();
    courier.send("cells", PANICS);
    courier.send("gone", "a");
    courier.run(2);
    assert_eq!(courier.operate("cells", ProgressAction::Return(1)), Err(Code::FailedPrecondition));
    let before = courier.list().outboxes.remove(1);
    courier.operate("gone", ProgressAction::Return(1)).unwrap();
    // A consistent cut compares the inbox of the destination with this row.
    let after = courier.list().outboxes.remove(1);
    assert!(after.epoch > before.epoch, "{after:?}");
    assert_eq!((after.waiting(), &after.error[..]), (0, ""));
}

#[test]
fn a_message_whose_request_does_not_end_waits_for_a_retry_or_a_skip() {
    for action in [ProgressAction::Retry(()), ProgressAction::Skip(2)] {
        let mut courier = Courier::rewording();
        courier.send("cells", "endless");
        courier.run(2);
        refuse_last_request(&mut courier.harness);
        ["endless", "next"].into_iter().for_each(|key| courier.send("cells", key));
        courier.run(2 * REFUSAL_TIME / (60 * SECOND));
        let outbox = courier.outbox();
        assert!(outbox.is_parked() && outbox.waiting() == 2, "{outbox:?}");
        let before = courier.harness.event_counts()[&TenantId::DEFAULT];
        courier.operate("cells", action).unwrap();
        courier.run(2);
        assert_eq!(courier.outbox().waiting(), 0);
        assert_eq!(courier.harness.event_counts()[&TenantId::DEFAULT], before + 2);
    }
}

#[test]
fn the_wording_of_stuck_outboxes_is_that_which_released_nodes_read() {
    let mut courier = Courier::new();
    courier.send("cells", "endless");
    courier.run(2);
    refuse_last_request(&mut courier.harness);
    ["cells", "cells/typo"].into_iter().for_each(|to| courier.send(to, "endless"));
    courier.run(3);
    let outboxes = courier.list().outboxes;
    let reasons =
        Vec::from_iter(outboxes.iter().map(|it| released_texts::reason_of_delivery(&it.error)));
    assert_eq!(reasons, [Reason::DeliveryParked, Reason::TenantMissing].map(Some));
}

#[test]
fn a_followed_event_whose_request_does_not_end_waits_for_a_retry() {
    let mut courier = Courier::rewording();
    courier.events.push("endless");
    courier.run(2);
    refuse_last_request(&mut courier.harness);
    courier.events.extend(["endless", "next"]);
    courier.run(2 * REFUSAL_TIME / (60 * SECOND));
    assert!(courier.list().sources[0].is_parked());
    assert_eq!(courier.census().gauge("followers_stuck"), Some(1));
    assert_eq!(courier.harness.event_counts()[&TenantId::DEFAULT], 1);
    courier.operate("source", ProgressAction::RetrySource(())).unwrap();
    courier.run(2);
    assert_eq!(courier.harness.event_counts()[&TenantId::DEFAULT], 3);
    assert!(census::gauges().all(|(name, _)| courier.census().gauge(name) == Some(0)));
    assert_eq!(courier.problems(), [""; 0]);
}

#[test]
fn idle_webhooks_and_followers_store_their_positions_only_after_many_other_events() {
    let mut courier = Courier::new();
    courier.add_webhook();
    courier.run(3);
    let mut rows_after = |minutes, passed| {
        courier.passed = passed;
        courier.run(minutes);
        let DeliveryResponse { mut subscriptions, mut sources, .. } = courier.list();
        (subscriptions.remove(0), sources.pop())
    };
    let idle = rows_after(0, 0);
    assert_eq!(rows_after(180, 0), idle);
    let busy = rows_after(2, 10_000);
    assert!(busy.0 != idle.0 && busy.1 != idle.1, "{busy:?}");
}

#[test]
fn an_event_is_parked_only_after_its_time() {
    let mut courier = Courier::new();
    courier.events = vec![REFUSED];
    let (url, park_after_seconds) = ("mock".to_owned(), 3_600);
    let row = Subscription { url, park_after: 5, park_after_seconds, ..Subscription::default() };
    act(&mut courier.harness, "hook", SubscriptionAction::Create(row)).unwrap();
    courier.run(50);
    let row = courier.list().subscriptions.remove(0);
    assert!(row.rejections > 5 && row.parked == 0, "{row:?}");
    courier.events = vec!["a", REFUSED];
    courier.run(50);
    assert_eq!((courier.list().subscriptions[0].parked, &courier.posted[..]), (0, &[1][..]));
    courier.run(30);
    assert_eq!(courier.list().subscriptions[0].parked, 1);
}

#[test]
fn a_parked_event_that_is_given_up_does_not_block_its_webhook() {
    let mut courier = Courier::rewording();
    courier.events = vec!["a", REFUSED, REFUSED];
    courier.add_webhook();
    courier.run(15);
    let parked = "The webhook hook of the tenant default has parked events: 2";
    assert_eq!(courier.problems(), ["The tenant default has refused messages: 2", parked]);
    (courier.events, courier.given_up) = (vec!["a", "b", "c", "d"], 2);
    let resend = |courier: &mut Courier| {
        act(&mut courier.harness, "hook", SubscriptionAction::Resend(())).unwrap();
        courier.run(15);
        let get = DeliveryCommand::subscription("hook", SubscriptionAction::Get(()));
        execute(&mut courier.harness, &get).unwrap().parked
    };
    let parked = resend(&mut courier);
    assert_eq!(courier.posted, [1, 3, 4]);
    assert!(
        matches!(&parked[..], [it] if released_texts::reason_of_delivery(&it.error) == Some(Reason::EventGivenUp)),
        "{parked:?}"
    );
    assert_eq!(resend(&mut courier), []);
}

#[test]
fn a_census_counts_each_row_once_although_it_needs_several_steps() {
    let (mut courier, timers) = (Courier::new(), CENSUS_ROWS_PER_STEP_MAX + 1);
    let session = courier.harness.session();
    for number in 0..timers {
        let value = number.to_be_bytes().to_vec();
        let timer = Request { key: REFUSED.to_owned(), value, ..Request::default() };
        let sequence = courier.harness.next();
        courier.harness.send(call(session, sequence, SCHEDULE, &timer));
    }
    // A refusal does not stop a repeating timer.
    schedule(&mut courier.harness, REFUSED, SECOND, SECOND, false);
    ["gone", "gone", "cells/typo", "cells"].into_iter().for_each(|to| courier.send(to, "a"));
    courier.run(3);
    let found = [courier.census()];
    let gauges = ["timers_stuck", "outboxes_stuck", "messages_waiting"];
    assert_eq!(gauges.map(|name| found[0].gauge(name).unwrap()), [timers as u64, 2, 3]);
    let problems = census::problems(&found).map(|(tenant, problem)| (&tenant[..], problem.kind));
    assert_eq!(Vec::from_iter(problems), [("default", "outboxStuck"), ("default", "timerStuck")]);
    let others = Census::of(Part::Few).step(courier.harness.replica.view()).unwrap();
    let others = others.expect("timers do not delay the census of the other rows");
    assert_eq!(gauges.map(|name| others.gauge(name)), [None, Some(2), Some(3)]);
}

#[test]
fn a_slow_commit_does_not_make_a_webhook_store_each_event() {
    let mut courier = Courier { events: vec!["a"; 100], ..Courier::new() };
    courier.add_webhook();
    let (mut now, mut commands) = (0, 0);
    while courier.posted.len() < 100 {
        let mut actions = Vec::new();
        let perform = &mut |task, action| actions.push((task, action));
        courier.dispatcher.poll(now, courier.harness.replica.view(), perform).unwrap();
        let next = actions.into_iter().find(|(task, _)| task.kind == TaskKind::Webhook);
        let (task, action) = next.expect("the webhook has work");
        let is_command = matches!(action, Action::Execute(..));
        commands += usize::from(is_command);
        now += if is_command { SECOND } else { SECOND / 100 };
        let completion = courier.perform(action).unwrap();
        courier.dispatcher.complete(now, task, completion);
    }
    assert_eq!(commands, 6, "the lease, and one store for 20 events");
}

#[test]
fn a_pause_after_a_resent_event_also_delays_new_events() {
    let mut courier = Courier { events: vec![REFUSED], ..Courier::new() };
    courier.add_webhook();
    courier.run(6);
    (courier.events, courier.retry_after) = (vec!["a", "b"], Some(20 * 60 * SECOND));
    act(&mut courier.harness, "hook", SubscriptionAction::Resend(())).unwrap();
    courier.run(15);
    assert_eq!((courier.retry_after, &courier.posted[..]), (None, &[][..]));
    courier.run(20);
    assert_eq!(courier.posted, [1, 2]);
}
