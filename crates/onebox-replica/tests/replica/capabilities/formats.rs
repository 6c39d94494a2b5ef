//! Tests of the activation of a format, and of `pause`, which needs format 4.

use onebox_replica::capabilities::growth::GrowthCommand;
use onebox_replica::capabilities::timelines::{PauseOutgoing, ResumeOutgoing};
use onebox_replica::capabilities::versions::ActivateFormat;
use onebox_replica::{Input, Limits, Origin, PartitionCommand, Token};
use onebox_service::attempt::Reply;
use onebox_service::delivery::{Subscription, SubscriptionAction, WebhookUpdate};
use onebox_service::{Code, FaultKind, Format};
use onebox_store::format_file;

use crate::capabilities::deliveries::act;
use crate::capabilities::timers::{pass, schedule};
use crate::harness::{Harness, Member, SECOND, assert_refused, was_repeated};

/// Returns a partition that a build of format 3 has created, with a timer, under this build.
pub(super) fn upgraded() -> Harness {
    let member = Member::single(Format::V3);
    let mut harness = Harness::member(Limits::default(), 4 << 20, usize::MAX / 4, member);
    harness.run_until_idle();
    schedule(&mut harness, "cell", 10 * SECOND, 0, false);
    with_build(harness, Format::V4)
}

pub(super) fn with_build(mut harness: Harness, format_max: Format) -> Harness {
    harness.member.format_max = format_max;
    harness.restarted(Limits::default())
}

fn command(harness: &mut Harness, input: impl FnOnce(Token) -> Input) -> Reply {
    let token = harness.token();
    harness.inputs.push(input(token));
    harness.run_until_idle();
    harness.reply(token).expect("every command gets a reply").clone()
}

pub(super) fn activate(harness: &mut Harness, format: Format) -> Reply {
    command(harness, |token| {
        Input::command(token, PartitionCommand::ActivateFormat(ActivateFormat(format)))
    })
}

#[test]
fn before_the_activation_pause_is_refused_and_the_old_build_can_return() {
    let mut harness = upgraded();
    let refusal = command(&mut harness, |token| {
        Input::command(token, PartitionCommand::PauseOutgoing(PauseOutgoing))
    });
    assert_refused(&refusal, Code::FailedPrecondition, "run `cluster format activate`");
    assert_eq!(was_repeated(&activate(&mut harness, Format(5))), Err(Code::FailedPrecondition));
    pass(&mut harness, 10 * SECOND);
    let harness = with_build(harness, Format::V3);
    assert_eq!((harness.replica.status().format, harness.timers().len()), (Format::V3, 0));
}

#[test]
fn an_activation_marks_the_disk_and_can_be_repeated() {
    let mut harness = upgraded();
    assert_eq!(was_repeated(&activate(&mut harness, Format::V4)), Ok(false));
    assert_eq!(harness.replica.status().format, Format::V4);
    let refused = format_file::check(&harness.disk, Format::V3).map_err(|fault| fault.kind);
    assert_eq!(refused, Err(FaultKind::Version));
    assert_eq!(was_repeated(&activate(&mut harness, Format::V4)), Ok(true));
}

#[test]
fn a_pause_holds_timers_across_a_restart() {
    let mut harness = upgraded();
    activate(&mut harness, Format::V4);
    assert_eq!(
        was_repeated(&command(&mut harness, |token| Input::command(
            token,
            PartitionCommand::PauseOutgoing(PauseOutgoing)
        ))),
        Ok(false)
    );
    let mut harness = harness.restarted(Limits::default());
    pass(&mut harness, 60 * SECOND);
    assert_eq!(harness.timers().len(), 1);
    command(&mut harness, |token| {
        Input::command(token, PartitionCommand::ResumeOutgoing(ResumeOutgoing))
    });
    pass(&mut harness, SECOND);
    assert_eq!(harness.timers().len(), 0);
}

#[test]
fn a_new_partition_has_the_newest_format() {
    assert_eq!(Harness::new(Limits::default()).replica.status().format, Format::NEWEST);
}

#[test]
fn the_new_options_of_webhooks_need_format_4() {
    let mut harness = upgraded();
    let old = Subscription { url: "mock".to_owned(), park_after: 1, ..Subscription::default() };
    act(&mut harness, "old", SubscriptionAction::Create(old.clone())).unwrap();
    for (name, action) in [
        ("new", SubscriptionAction::Create(Subscription { pauses_if_gone: true, ..old })),
        ("old", SubscriptionAction::Update(WebhookUpdate::default())),
    ] {
        assert_eq!(act(&mut harness, name, action), Err(Code::FailedPrecondition));
    }
}

#[test]
fn a_cluster_of_format_4_can_add_partitions_before_the_next_activation() {
    let mut harness = with_build(upgraded(), Format::NEWEST);
    activate(&mut harness, Format::V4);
    let add = PartitionCommand::Growth(GrowthCommand::add(1, 2));
    assert_eq!(was_repeated(&command(&mut harness, |token| Input::command(token, add))), Ok(false));
    assert_eq!(with_build(harness, Format::V4).replica.status().format, Format::V4);
}

#[test]
fn a_build_of_format_4_opens_an_added_partition_until_the_next_activation() {
    let member = Member { origin: Origin::Added, ..Member::single(Format::NEWEST) };
    let mut harness = Harness::member(Limits::default(), 4 << 20, usize::MAX / 4, member);
    harness.run_until_idle();
    assert_eq!(format_file::check(&harness.disk, Format::V4), Ok(Format::V4));
    activate(&mut harness, Format::NEWEST);
    assert_eq!(format_file::check(&harness.disk, Format::NEWEST), Ok(Format::NEWEST));
}

#[test]
fn a_build_of_format_6_can_return_until_the_next_activation() {
    let member = Member::single(Format::V6);
    let mut harness = Harness::member(Limits::default(), 4 << 20, usize::MAX / 4, member);
    harness.run_until_idle();
    let mut harness = with_build(harness, Format::NEWEST);
    schedule(&mut harness, "cell", 10 * SECOND, 0, false);
    let harness = with_build(harness, Format::V6);
    assert_eq!((harness.replica.status().format, harness.timers().len()), (Format::V6, 1));

    let mut harness = with_build(harness, Format::NEWEST);
    activate(&mut harness, Format::NEWEST);
    let refused = format_file::check(&harness.disk, Format::V6).map_err(|fault| fault.kind);
    assert_eq!(refused, Err(FaultKind::Version));
}
