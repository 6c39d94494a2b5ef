//! The order of a run's inputs, and the runs that an older release has begun.

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::journal::{Entry, EntryKind, Run};
use onebox_service::workflow::{Either, Flow, FlowResult, WakeAction, Workflow};
use onebox_service::{Duration, Spec};

use super::undo;
use super::world::{Build, TENANT, Text, World, text};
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
    let mut world = World::start::<Approval>("").unwrap();
    world.request(|tx| assert!(tx.cancel_workflow(1))).unwrap();
    signal(&mut world);
    world.fire_next_timer();
    assert_eq!((&world.state()[..], world.calls()), ("Failed ABORTED", vec![]));
}

#[test]
fn a_finished_wait_and_the_time_leave_little_and_a_compensation_follows_its_step() {
    let mut world = World::start::<Approval>("").unwrap();
    signal(&mut world);
    world.fire_next_timer();
    assert_eq!((world.timers().len(), world.run().unwrap().next), (0, 6));
    world.operate(WakeAction::Cancel).unwrap();
    world.reply("charge", Ok("charged"));
    assert_eq!(Vec::from_iter(world.sent.iter().map(|it| &it.to.tenant)), ["buyer"; 2]);
    world.reply("charged undone", Ok(""));
    assert_eq!(world.state(), "Failed ABORTED");
}

/// Returns a run of `Approval` that waits for its charge, with the row that release 0.2.0 wrote.
fn older_approval() -> World {
    let mut world = World::start::<Approval>("").unwrap();
    signal(&mut world);
    world.fire_next_timer();
    let run = Run::get(&world.rows, TENANT, &1).unwrap().unwrap();
    let run = Run { format: 0, compensations: 0, has_handles: false, ..run };
    run.put(&mut world.rows, TENANT, &1).unwrap();
    world
}

#[test]
fn an_older_run_continues_if_its_steps_match() {
    let mut world = older_approval();
    world.reply("charge", Ok("charged"));
    assert_eq!((&world.state()[..], world.calls()), ("Completed charged", vec!["charge".into()]));
}

#[test]
fn an_older_run_is_parked_if_todays_rules_lead_to_other_steps() {
    let mut world = older_approval();
    // Release 0.2.0 stored each reading of the time, so its call came after a second one.
    let [time, call] = [4, 5].map(|it| Entry::get(&world.rows, TENANT, &(1, it)).unwrap().unwrap());
    assert_eq!([time.kind(), call.kind()], [EntryKind::Transaction, EntryKind::Call]);
    Entry { number: 5, ..time }.put(&mut world.rows, TENANT, &(1, 5)).unwrap();
    Entry { number: 6, ..call }.put(&mut world.rows, TENANT, &(1, 6)).unwrap();
    let run = Run::get(&world.rows, TENANT, &1).unwrap().unwrap();
    Run { next: 7, ..run }.put(&mut world.rows, TENANT, &1).unwrap();

    world.operate(WakeAction::Continue).unwrap();
    assert_eq!((&world.state()[..], world.calls()), ("Parked", vec!["charge".into()]));
    let run = world.run().unwrap();
    assert!(run.problem.contains("under the rules of an older release"), "{}", run.problem);
    assert_eq!((run.next, run.has_handles), (7, false));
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
    for (calls, result) in [
        (["right", "left", "busy"], "Completed right late"),
        (["left", "right", "busy"], "Completed left late"),
    ] {
        let mut world = World::start::<LateRaces>("").unwrap();
        world.fire_next_timer();
        signal(&mut world);
        calls.into_iter().for_each(|call| world.reply(call, Ok(call)));
        assert_eq!(world.state(), result);
    }
}
