//! Tests of the activation of a format, and of `pause`.

use onebox_replica::capabilities::timelines::{PauseOutgoing, ResumeOutgoing};
use onebox_replica::capabilities::versions::ActivateFormat;
use onebox_replica::{Input, Limits, Origin, PartitionCommand, Token};
use onebox_service::attempt::{Command, Reply};
use onebox_service::login::retry::Retry;
use onebox_service::{Caller, Code, FaultKind, Format, format};
use onebox_store::format_file;

use crate::capabilities::timers::{pass, schedule};
use crate::harness::{Harness, Member, SECOND, set, was_repeated, with_key};
use crate::service::Replay;

/// Returns a partition that a build with this newest format has created, with a timer.
pub(super) fn of_build(format_max: Format) -> Harness {
    let member = Member::single(format_max);
    let mut harness = Harness::member(Limits::default(), 4 << 20, usize::MAX / 4, member);
    harness.run_until_idle();
    schedule(&mut harness, "cell", 10 * SECOND, 0, false);
    harness
}

pub(super) fn with_build(mut harness: Harness, format_max: Format) -> Harness {
    harness.member.format_max = format_max;
    let mut harness = harness.reopened(Limits::default(), Replay::Correct);
    harness.run_until_idle();
    harness
}

fn command(harness: &mut Harness, input: impl FnOnce(Token) -> Input) -> Reply {
    let token = harness.token();
    harness.inputs.push(input(token));
    harness.run_until_idle();
    harness.reply(token).expect("every command gets a reply").clone()
}

fn activate(harness: &mut Harness, format: Format) -> Reply {
    command(harness, |token| {
        Input::command(token, PartitionCommand::ActivateFormat(ActivateFormat(format)))
    })
}

fn stored_format(harness: &Harness) -> Format {
    format::active(harness.replica.view()).unwrap()
}

#[test]
fn a_leader_activates_format_6_in_older_data_without_a_request() {
    for older in [Format::V4, Format::V5] {
        let harness = of_build(older);
        let time = harness.replica.view().position().time;
        assert_eq!(stored_format(&harness), older);
        let mut harness = with_build(harness, Format::NEWEST);
        assert_eq!(stored_format(&harness), Format::V6);
        assert_eq!((harness.replica.view().position().time, harness.timers().len()), (time, 1));
        pass(&mut harness, 10 * SECOND);
        assert_eq!(harness.timers().len(), 0);
    }
}

#[test]
fn a_command_on_a_full_disk_activates_format_6_before_it_is_logged() {
    let mut harness = of_build(Format::V5);
    harness.member.format_max = Format::NEWEST;
    let mut harness = harness.reopened(Limits::default(), Replay::Correct);
    harness.inputs.push(Input::DiskFree { bytes: 0 });
    harness.run_until_idle();
    assert_eq!(stored_format(&harness), Format::V5);
    command(&mut harness, |it| Input::command(it, PartitionCommand::PauseOutgoing(PauseOutgoing)));
    assert_eq!(stored_format(&harness), Format::V6);
}

#[test]
fn an_activation_needs_a_build_with_the_format_and_can_be_repeated() {
    let mut harness = of_build(Format::V6);
    assert_eq!(was_repeated(&activate(&mut harness, Format::V7)), Err(Code::FailedPrecondition));
    let mut harness = with_build(harness, Format::V7);
    assert_eq!(was_repeated(&activate(&mut harness, Format::V7)), Ok(false));
    assert_eq!(harness.replica.status().format, Format::V7);
    assert_eq!(was_repeated(&activate(&mut harness, Format::V7)), Ok(true));
}

#[test]
fn the_keys_of_format_6_still_match_when_each_person_has_their_own() {
    let send = |harness: &mut Harness, name: &str, key: &str| {
        let (session, sequence) = (harness.session(), harness.next());
        let mut attempt = with_key(key, set(session, sequence, "cell", b"value"));
        let Command::Call { caller, .. } = &mut attempt.command else { unreachable!() };
        *caller = Caller::user(name, &[]);
        Retry { is_of_person: true, secrets: vec![7], ..Retry::default() }.attach(caller);
        was_repeated(&harness.execute(attempt))
    };
    let mut harness = with_build(of_build(Format::V6), Format::V7);
    assert_eq!(send(&mut harness, "ann", "old"), Ok(false));
    // A leader of release 0.4.0 must find the same rows.
    assert_eq!(send(&mut harness, "bob", "old"), Err(Code::Aborted));
    activate(&mut harness, Format::V7);
    assert_eq!(send(&mut harness, "ann", "old"), Ok(true));
    // The old row cannot show that another request is no retry.
    assert_eq!(send(&mut harness, "bob", "old"), Err(Code::Aborted));
    for (name, is_repeated) in [("ann", false), ("bob", false), ("bob", true), ("ann", true)] {
        assert_eq!(send(&mut harness, name, "new"), Ok(is_repeated), "{name}");
    }
}

#[test]
fn a_pause_holds_timers_across_a_restart() {
    let mut harness = of_build(Format::NEWEST);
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
fn a_build_of_format_6_opens_an_added_partition_until_the_next_activation() {
    let member = Member { origin: Origin::Added, ..Member::single(Format::NEWEST) };
    let mut harness = Harness::member(Limits::default(), 4 << 20, usize::MAX / 4, member);
    harness.run_until_idle();
    assert_eq!(format_file::check(&harness.disk, Format::V6), Ok(Format::V6));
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
