//! The limits of parallel subscriptions, and the values of their ordering fields.

use onebox_replica::Limits;
use onebox_replica::capabilities::deliveries::dispatcher::{
    Action, Completion, Dispatcher, DispatcherConfig, Failure, FailureKind, Post, TaskKind,
};
use onebox_replica::limits::{OPEN_VALUES_MAX, PARALLEL_ACTIONS_MAX, QUEUED_EVENT_BYTES_MAX};
use onebox_service::delivery::{
    CommittedEvent, DeliveryCommand, EventsPage, Subscription, SubscriptionAction,
};
use onebox_service::ordering::{
    FieldPlace, Mark, OrderingField, PageSummary, Parallel, PullValues, PulledValues, short_value,
};
use prost::Message;
use prost::bytes::Bytes;

use crate::capabilities::deliveries::{act, execute};
use crate::capabilities::time_reset;
use crate::harness::{Harness, SECOND};
use crate::service::{Cells, Replay};

/// The protobuf type `uint64`.
const UINT64: i32 = 4;

fn field(numbers: &[u32], kind: i32) -> OrderingField {
    let place = FieldPlace { event: String::new(), numbers: numbers.to_vec(), kind, since: 0 };
    OrderingField { name: "value".to_owned(), places: vec![place] }
}

fn create(requests_max: u32, field: OrderingField) -> SubscriptionAction {
    SubscriptionAction::Create(Subscription {
        url: if requests_max > 0 { "mock" } else { "" }.to_owned(),
        order_by: Some(field),
        parallel: Some(Parallel { requests_max, ..Parallel::default() }),
        ..Subscription::default()
    })
}

/// Returns events with these values. 100 of them fill the memory of a webhook.
fn page(values: &[u64], after: usize, limit: usize) -> EventsPage {
    let json = Bytes::from(vec![0; QUEUED_EVENT_BYTES_MAX / 100]);
    let end = values.len().min(after + limit);
    let event = |index: usize| CommittedEvent {
        id: (index + 1).to_string().into(),
        sequence: index as u64 + 1,
        data: values[index].encode_to_vec().into(),
        json: json.clone(),
        ..CommittedEvent::default()
    };
    let (events, is_at_end) = ((after..end).map(event).collect(), end == values.len());
    EventsPage {
        events,
        next: end.to_string(),
        is_at_end,
        passed: Some(0),
        deleted_until: String::new(),
    }
}

/// Runs a new dispatcher for some virtual seconds. A post without a completion hangs.
fn dispatch(
    harness: &mut Harness,
    values: &[u64],
    mut receive: impl FnMut(u64) -> Option<Completion>,
) {
    let mut dispatcher =
        Dispatcher::new(&Cells(Replay::Correct), DispatcherConfig::default(), false);
    for now in (0..4 * SECOND).step_by(2_000) {
        let mut actions = Vec::new();
        dispatcher.poll(now, harness.replica.view(), &mut |id, it| actions.push((id, it))).unwrap();
        for (id, action) in actions {
            assert_eq!(id.kind, TaskKind::ParallelWebhook);
            let completion = match action {
                Action::Execute(_, it) => {
                    Some(Completion::Executed(execute(harness, &it).unwrap()))
                }
                Action::Read(_, read) => {
                    let page = page(values, read.after.parse().unwrap_or(0), read.limit as usize);
                    (!page.events.is_empty()).then_some(Completion::Read(page))
                }
                Action::Post(Post { event, .. }) => receive(event.sequence),
                other => panic!("{other:?}"),
            };
            if let Some(completion) = completion {
                dispatcher.complete(now, id, completion);
            }
        }
    }
}

fn pull(harness: &mut Harness, epoch: u64, values: &[u64]) -> PulledValues {
    let page = PageSummary::new(&field(&[1], UINT64), Mark::default(), &page(values, 0, 9_999));
    let pull = PullValues { epoch, page: Some(page), limit: 9_999, micros: 600 * SECOND };
    let command = DeliveryCommand::subscription("work", SubscriptionAction::Pull(pull));
    execute(harness, &command).unwrap().pulled.unwrap()
}

#[test]
fn the_backlog_of_a_failing_value_stops_no_other_value_and_is_read_again() {
    let harness = &mut Harness::new(Limits::default());
    act(harness, "hook", create(2, field(&[1], UINT64))).unwrap();
    let values = Vec::from_iter((1..=1_500).map(|it| if it % 10 == 0 { it % 3 + 1 } else { 0 }));
    let mut accepted = Vec::new();
    dispatch(harness, &values, |sequence| match sequence {
        1 => Some(Completion::Failed(Failure::new(FailureKind::Rejected, "422"))),
        _ => {
            accepted.push(sequence);
            Some(Completion::Posted)
        }
    });
    accepted.sort_unstable();
    assert!(accepted.drain(..).eq((10..=1_500).step_by(10)));
    dispatch(harness, &values, |sequence| {
        accepted.push(sequence);
        Some(Completion::Posted)
    });
    assert_eq!(accepted, Vec::from_iter((1..=1_500).filter(|it| it % 10 != 0)));
}

#[test]
fn the_hanging_webhooks_of_a_tenant_leave_half_of_the_slots() {
    let harness = &mut Harness::new(Limits::default());
    for name in ["a", "b", "c"] {
        act(harness, name, create(128, field(&[1], UINT64))).unwrap();
    }
    let mut hanging = 0;
    dispatch(harness, &Vec::from_iter(0..200), |_| {
        hanging += 1;
        None
    });
    assert_eq!(hanging, PARALLEL_ACTIONS_MAX / 2);
}

#[test]
fn a_value_beyond_the_limit_waits_until_others_are_finished() {
    let harness = &mut Harness::new(Limits::default());
    let epoch = act(harness, "work", create(0, field(&[1], UINT64))).unwrap();
    let values = Vec::from_iter(0..=OPEN_VALUES_MAX as u64);
    let first = pull(harness, epoch, &values);
    assert_eq!((first.sequences.len(), first.read_after), (OPEN_VALUES_MAX, None));
    act(harness, "work", SubscriptionAction::Acknowledge(first.pull)).unwrap();
    assert_eq!(pull(harness, epoch, &values).sequences, [values.len() as u64]);
}

#[test]
fn a_reset_of_log_time_and_new_places_of_the_field_end_the_leases() {
    let harness = &mut time_reset::in_the_future(Limits::default());
    let epoch = act(harness, "work", create(0, field(&[1], UINT64))).unwrap();
    assert_eq!(pull(harness, epoch, &[7]).sequences, [1]);
    assert!(pull(harness, epoch, &[7]).sequences.is_empty());
    time_reset::reset(harness);
    assert_eq!(pull(harness, epoch, &[7]).sequences, [1]);
    let next = act(harness, "work", create(0, field(&[2], UINT64))).unwrap();
    assert!(pull(harness, epoch, &[7]).sequences.is_empty(), "the page has the old values");
    assert_eq!(pull(harness, next, &[7]).sequences, [1]);
}

#[test]
fn new_places_of_the_field_keep_the_series_of_a_topic_and_the_keys_of_recorded_events() {
    let harness = &mut Harness::new(Limits::default());
    let mut run = |action| {
        let command = DeliveryCommand::subscription("out", action);
        execute(harness, &command).unwrap().subscriptions.remove(0)
    };
    let with_places = |places| {
        SubscriptionAction::Create(Subscription {
            url: "kafka:counts".to_owned(),
            order_by: Some(OrderingField { name: "value".to_owned(), places }),
            ..Subscription::default()
        })
    };
    // The tenant has no events, so 1 is the sequence of its next one.
    let keys = |row: &Subscription| {
        [0, 1].map(|sequence| {
            let data = 7_u64.encode_to_vec().into();
            let event = CommittedEvent { sequence, data, ..CommittedEvent::default() };
            row.order_by.as_ref().unwrap().value_of(&event)
        })
    };
    let first = run(with_places(Vec::new()));
    let second = run(with_places(field(&[1], UINT64).places));
    assert_eq!(second.series, first.series);
    assert!(second.epoch > first.epoch);
    assert_eq!(keys(&second), ["", "7"]);
    assert_eq!(run(with_places(field(&[1], UINT64).places)), second);
    assert_eq!(keys(&run(SubscriptionAction::Seek(String::new()))), ["7", "7"]);
}

#[test]
fn a_value_is_the_text_of_its_field() {
    let (bool, string, bytes, sfixed32, sint64) = (8, 9, 12, 15, 18);
    let data = b"\x08\x05\x12\x04\x0a\x02hi\x1d\xfe\xff\xff\xff";
    let event = CommittedEvent { data: data[..].into(), ..CommittedEvent::default() };
    for (numbers, kind, expected) in [
        (&[1][..], UINT64, "5"),
        (&[1], sint64, "-3"),
        (&[1], bool, "true"),
        (&[2, 1], string, "hi"),
        (&[2, 1], bytes, "aGk="),
        (&[3], sfixed32, "-2"),
        (&[4, 1], UINT64, "0"),
        (&[4], string, ""),
    ] {
        assert_eq!(field(numbers, kind).value_of(&event), expected);
    }
    let [first, second] = ["a", "b"].map(|end| short_value("é".repeat(500) + end));
    assert!(first != second && first.len() <= 64, "{first}");
}
