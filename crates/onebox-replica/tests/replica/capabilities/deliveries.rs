//! Tests of the commands for messages and subscriptions that the simulator does not send: those
//! after a restore, those of workers that pull, and those beyond a limit.

use onebox_replica::Limits;
use onebox_replica::limits::SUBSCRIPTIONS_MAX;
use onebox_replica::refusal_message::RefusalMessage;
use onebox_service::attempt::{Attempt, Command, Reply};
use onebox_service::delivery::{
    Acquire, BATCH_MAX, BatchedMessage, COMMAND_BYTES_MAX, Delivered, DeliveryCommand,
    DeliveryResponse, MessageBatch, Operation, ProgressAction, Subscription, SubscriptionAction,
};
use onebox_service::message::Outbox;
use onebox_service::timer::AnyRequest;
use onebox_service::{Address, Code, Outcome, Reason, Service};
use prost::Message;

use crate::capabilities::time_reset;
use crate::capabilities::timers::{pass, schedule};
use crate::harness::{Harness, SECOND, call, touch};
use crate::service::{Cells, PANICS, REFUSED, Replay, Request, SEND, TAKEN, WITH_CODE};

pub(crate) fn execute(
    harness: &mut Harness,
    command: &DeliveryCommand,
) -> Result<DeliveryResponse, Code> {
    execute_for(harness, "default", command).map_err(|refusal| refusal.code)
}

pub(crate) fn execute_for(
    harness: &mut Harness,
    tenant: &str,
    command: &DeliveryCommand,
) -> Outcome<DeliveryResponse> {
    let command = Command::Delivery { tenant: tenant.into(), body: command.encode_to_vec() };
    let session = harness.session();
    match harness.execute(Attempt { command, ..touch(session, 1) }) {
        Reply::Done { response, .. } | Reply::NoChange(response) => {
            Ok(DeliveryResponse::decode(&response[..]).expect("the response is valid"))
        }
        Reply::Refused(refusal) => Err(refusal),
        other => panic!("{other:?}"),
    }
}

/// Delivers messages that set these cells. Returns whether each one succeeded.
pub(crate) fn deliver(
    harness: &mut Harness,
    outbox: Outbox,
    keys: &[&str],
) -> Result<Vec<bool>, Code> {
    let message = |key: &&str| {
        let request = Request { key: (*key).to_owned(), ..Request::default() }.encode_to_vec();
        BatchedMessage {
            cause: None,
            request: AnyRequest::new("Request", request),
            has_reply: false,
            sent_at: 0,
        }
    };
    let (from, messages) = (Address::new("orders", "default"), keys.iter().map(message).collect());
    let receive = Operation::Receive(MessageBatch { from, outbox, messages });
    let response = execute(harness, &DeliveryCommand::new("", receive))?;
    Ok(response.receipts.iter().map(|receipt| receipt.refusal.is_empty()).collect())
}

/// Sends a message that sets the cell `key` at the address `to`.
pub(crate) fn send(harness: &mut Harness, to: &str, key: &str) -> Reply {
    let request = Request { key: key.to_owned(), value: to.into(), ..Request::default() };
    let session = harness.session();
    harness.execute(call(session, 1, SEND, &request))
}

pub(crate) fn after(delivered: u64) -> Outbox {
    Outbox { epoch: 1, delivered, ..Outbox::default() }
}

fn events(harness: &Harness) -> u64 {
    harness.event_counts().values().sum()
}

#[test]
fn a_message_whose_feature_panics_waits_until_it_is_skipped() {
    let mut harness = Harness::new(Limits::default());
    let keys = ["a", REFUSED, PANICS, "b"];
    assert_eq!(deliver(&mut harness, after(0), &keys), Ok(vec![true, false]));
    let mut harness = harness.restarted(Limits::default());
    let skipped = Outbox { skipped: 3, ..after(0) };
    let results = deliver(&mut harness, skipped, &keys);
    assert_eq!(results, Ok(vec![true, false, false, true]), "the first one was executed before");
    assert_eq!(deliver(&mut harness, after(4), &[PANICS]), Err(Code::Internal));
    assert_eq!(events(&harness), 4);
}

#[test]
fn timers_and_messages_retry_the_same_refusals() {
    for (code, is_temporary) in
        [(Code::Unavailable, true), (Code::Unimplemented, true), (Code::InvalidArgument, false)]
    {
        let harness = &mut Harness::new(Limits::default());
        let key = format!("{WITH_CODE}{}", code.name());
        let expected = if is_temporary { Err(code) } else { Ok(vec![false]) };
        assert_eq!(deliver(harness, after(0), &[&key]), expected);
        schedule(harness, &key, SECOND, 0, false);
        pass(harness, SECOND);
        let timer = harness.timers().remove(0);
        assert_eq!((timer.code, timer.due > 0), (code as i32, is_temporary));
    }
}

#[test]
fn a_unique_index_drops_no_timer_and_no_message_without_a_reply() {
    let harness = &mut Harness::new(Limits::default());
    assert_eq!(deliver(harness, after(0), &[TAKEN]), Err(Code::Internal));
    schedule(harness, TAKEN, SECOND, 0, false);
    pass(harness, SECOND);
    let timer = harness.timers().remove(0);
    assert_eq!((timer.code, timer.due > 0), (Code::AlreadyExists as i32, true));
}

#[test]
fn after_a_restore_messages_wait_for_a_new_epoch() {
    let harness = &mut Harness::new(Limits::default());
    assert_eq!(deliver(harness, after(5), &["x"]), Err(Code::DataLoss), "all messages are lost");
    assert_eq!(deliver(harness, after(0), &["a"]), Ok(vec![true]));
    assert_eq!(deliver(harness, after(1), &["b"]), Ok(vec![true]));
    for delivered in [0, 1, 3, u64::MAX] {
        assert_eq!(deliver(harness, after(delivered), &["x"]), Err(Code::DataLoss), "{delivered}");
    }
    let reset = Outbox { epoch: 2, before_epoch: 1, ..after(1) };
    assert_eq!(deliver(harness, reset, &["x"]), Ok(vec![true]));
    assert_eq!(deliver(harness, after(2), &["c"]), Err(Code::DataLoss), "the old epoch has ended");
    assert_eq!(events(harness), 3);
}

#[test]
fn a_skipped_message_from_before_a_reset_has_an_unknown_outcome() {
    let harness = &mut Harness::new(Limits::default());
    assert_eq!(deliver(harness, after(0), &["a"]), Ok(vec![true]));
    let messages = [0, 6].map(|sent_at| BatchedMessage { sent_at, ..BatchedMessage::default() });
    let batch = MessageBatch {
        from: Address::new("orders", "default"),
        outbox: Outbox { epoch: 5, skipped: 2, ..after(0) },
        messages: messages.into(),
    };
    let response = execute(harness, &DeliveryCommand::new("", Operation::Receive(batch))).unwrap();
    let refusals = Vec::from_iter(response.receipts.into_iter().map(|receipt| receipt.refusal));
    assert_eq!(refusals, ["UNKNOWN", "ABORTED"]);
}

/// Stores the error of a delivery in an outbox, and resets the outbox.
fn reset_after(error: &str) -> Result<(), Code> {
    reset_for_reason(&mut Harness::new(Limits::default()), error, 0)
}

fn reset_for_reason(harness: &mut Harness, error: &str, reason_number: u32) -> Result<(), Code> {
    send(harness, "sink", "a");
    let listed = execute(harness, &DeliveryCommand::new("", Operation::List(())));
    let outbox =
        Outbox { error: error.to_owned(), reason_number, ..listed.unwrap().outboxes.remove(0) };
    let name = outbox.to.to_string();
    let failed = ProgressAction::Delivered(Delivered { outbox, receipts: Vec::new() });
    execute(harness, &DeliveryCommand::progress(&name, failed)).unwrap();
    execute(harness, &DeliveryCommand::progress(&name, ProgressAction::Reset(()))).map(drop)
}

#[test]
fn a_reset_accepts_the_report_of_a_restore_from_each_release() {
    for page in ["docs/messages.md", "docs/build/messages.md"] {
        let error = format!(
            "DATA_LOSS: message 1 does not continue the 5 messages that the destination has \
             executed: one side was restored (see {page}#after-a-restore)"
        );
        assert_eq!(reset_after(&error), Ok(()), "{page}");
    }
    assert_eq!(reset_after("DATA_LOSS: the replicas disagree"), Err(Code::FailedPrecondition));
}

#[test]
fn an_outbox_stores_its_reason() {
    let harness = &mut Harness::new(Limits::default());
    assert_eq!(reset_for_reason(harness, "other words", Reason::NumberingBroken as u32), Ok(()));
}

#[test]
fn a_reason_reaches_another_node_without_a_new_detail() {
    for reason in Reason::ALL {
        let sent = RefusalMessage::from(reason.refusal("other words"));
        assert!(sent.detail.is_empty() || sent.detail == b"erased", "{sent:?}");
        assert_eq!(sent.refusal(Cells(Replay::Correct).schema()), reason.refusal("other words"));
    }
}

#[test]
fn a_batch_has_limits() {
    let harness = &mut Harness::new(Limits::default());
    let huge = "x".repeat(COMMAND_BYTES_MAX);
    assert_eq!(deliver(harness, after(0), &[&huge]), Err(Code::ResourceExhausted));
    assert_eq!(deliver(harness, after(0), &["a"; BATCH_MAX + 1]), Ok(vec![true; BATCH_MAX]));
}

/// Returns the epoch after an action.
pub(crate) fn act(
    harness: &mut Harness,
    name: &str,
    action: SubscriptionAction,
) -> Result<u64, Code> {
    Ok(execute(harness, &DeliveryCommand::subscription(name, action))?.subscriptions[0].epoch)
}

#[test]
fn a_worker_gets_the_lease_only_after_the_previous_one_has_expired() -> Result<(), Code> {
    let harness = &mut Harness::new(Limits::default());
    let acquire = |epoch| {
        SubscriptionAction::Acquire(Acquire {
            epoch,
            micros: SECOND,
            pulled: "9".into(),
            ..Acquire::default()
        })
    };
    let ack = SubscriptionAction::Acknowledge;
    let created = act(harness, "work", SubscriptionAction::Create(Subscription::default()))?;
    let first = act(harness, "work", acquire(created))?;
    assert_eq!(act(harness, "work", acquire(first)), Err(Code::Aborted));
    harness.advance_clock(SECOND);
    let second = act(harness, "work", acquire(first))?;
    assert_eq!(act(harness, "work", ack(first)), Err(Code::Aborted));
    act(harness, "work", ack(second))?;
    assert_eq!(act(harness, "work", acquire(second)), Err(Code::Aborted), "an old position");
    Ok(())
}

#[test]
fn a_reset_of_log_time_ends_leases() -> Result<(), Code> {
    let harness = &mut time_reset::in_the_future(Limits::default());
    let acquire = |epoch| {
        SubscriptionAction::Acquire(Acquire { epoch, micros: SECOND, ..Acquire::default() })
    };
    let created = act(harness, "work", SubscriptionAction::Create(Subscription::default()))?;
    let first = act(harness, "work", acquire(created))?;
    time_reset::reset(harness);
    assert!(act(harness, "work", acquire(first))? > first);
    Ok(())
}

#[test]
fn a_tenant_has_a_limited_number_of_subscriptions() {
    let harness = &mut Harness::new(Limits::default());
    for number in 0..=SUBSCRIPTIONS_MAX {
        let create = SubscriptionAction::Create(Subscription::default());
        let expected = (number == SUBSCRIPTIONS_MAX).then_some(Code::ResourceExhausted);
        assert_eq!(act(harness, &number.to_string(), create).err(), expected);
    }
}
