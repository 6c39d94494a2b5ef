//! The order of a run's inputs, and the rules that a run of format 4 keeps.

use onebox_service::workflow::{Either, Flow, FlowResult, WakeAction, Workflow};
use onebox_service::{Duration, Format, Spec};

use super::undo;
use super::world::{Build, Text, World, text};
use crate::fixture::{Changed, delete};

fn signal(world: &mut World) {
    world.request(|tx| assert!(tx.signal_workflow(1, delete(1)))).unwrap();
}

workflow!(Approval = 200, |flow, _| {
    flow.within(Duration::from_days(1), flow.signal::<Changed>()).await?;
    assert_eq!([flow.now(), flow.now()], [flow.now(); 2]);
    flow.call_tenant("buyer", &text("charge")).undo_with(undo).await
});

#[test]
fn a_signal_does_not_overtake_a_cancellation() {
    for format in [Format::V4, Format::V5] {
        let mut world = World::start_in::<Approval>(format, "").unwrap();
        world.request(|tx| assert!(tx.cancel_workflow(1))).unwrap();
        signal(&mut world);
        world.fire_next_timer();
        assert_eq!((&world.state()[..], world.calls()), ("Failed ABORTED", vec![]));
    }
}

#[test]
fn a_finished_wait_and_the_time_leave_little_and_a_compensation_follows_its_step() {
    for (format, timers, entries) in [(Format::V4, 1, 8), (Format::V5, 0, 6)] {
        let mut world = World::start_in::<Approval>(format, "").unwrap();
        signal(&mut world);
        world.fire_next_timer();
        assert_eq!((world.timers().len(), world.run().unwrap().next), (timers, entries));
        world.operate(WakeAction::Cancel).unwrap();
        world.reply("charge", Ok("charged"));
        assert_eq!(Vec::from_iter(world.sent.iter().map(|it| &it.to.tenant)), ["buyer"; 2]);
        world.reply("charged undone", Ok(""));
        assert_eq!(world.state(), "Failed ABORTED");
    }
}

workflow!(LateRaces = 201, |flow, _| {
    let race = flow.first(flow.call(&text("left")), flow.call(&text("right")));
    let limited = flow.within(Duration::from_days(1), flow.signal::<Changed>());
    flow.call(&text("busy")).await?;
    let (Either::Left(winner) | Either::Right(winner)) = race.await;
    Ok(winner? + limited.await.map_or(" late", |_| " in time"))
});

#[test]
fn the_earlier_input_wins_a_race_that_is_awaited_late() {
    for (format, calls, result) in [
        (Format::V5, ["right", "left", "busy"], "Completed right late"),
        (Format::V5, ["left", "right", "busy"], "Completed left late"),
        (Format::V4, ["right", "left", "busy"], "Completed left in time"),
    ] {
        let mut world = World::start_in::<LateRaces>(format, "").unwrap();
        world.fire_next_timer();
        signal(&mut world);
        calls.into_iter().for_each(|call| world.reply(call, Ok(call)));
        assert_eq!(world.state(), result);
    }
}
