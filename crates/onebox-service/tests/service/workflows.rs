//! The replay of workflows: races, compensations, changed builds and limits.

use std::collections::BTreeSet;

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::execute::with_reader;
use onebox_service::journal::{Entry, JOURNAL_ENTRIES_MAX, OpenRun};
use onebox_service::outside_call::{EndpointCalled, EndpointRequest, HttpCall};
use onebox_service::workflow::{
    Flow, FlowResult, Wake, WakeAction, Workflow, first, get_run, resume,
};
use onebox_service::{Caller, Code, Context, Duration, Failure, Reader, Sealed, Spec, Tx};

use self::world::{Build, TENANT, Text, World, text};
use crate::fixture::{Changed, Running, UNLIMITED, context, delete, item, items, put};

macro_rules! workflow {
    ($name:ident = $number:literal, |$flow:ident, $request:pat_param| $body:block) => {
        type $name = Build<$number>;
        impl Workflow for $name {
            async fn run($flow: &Flow<'_>, $request: Text) -> FlowResult<String> $body
            fn specs() -> Vec<Spec> {
                Vec::new()
            }
        }
    };
}

mod inputs;
mod lookups;
mod migrations;
mod world;

fn undo(response: String) -> Text {
    Text(response + " undone")
}

workflow!(Order = 0, |flow, _| {
    let [a, b, c] = ["a", "b", "c"].map(|name| flow.call(&text(name)).undo_with(undo));
    Ok([a.await?, b.await?, c.await?].concat())
});

fn order() -> World {
    World::start::<Order>("").unwrap()
}

#[test]
fn calls_begin_together_and_are_sent_once() {
    let mut world = order();
    for (call, response) in [("c", "C"), ("a", "A"), ("b", "B")] {
        assert_eq!(world.state(), "Running");
        world.reply(call, Ok(response));
        assert_eq!(world.calls(), ["a", "b", "c"]);
    }
    assert_eq!(world.state(), "Completed ABC");
    world.fire_next_timer();
    assert_eq!((world.run(), world.timers()), (None, vec![]));
    assert_eq!(Entry::range(&world.rows, TENANT, (&0, &9), 9), Ok(vec![]));
    assert_eq!(OpenRun::get(&world.rows, TENANT, &(false, 1)), Ok(None));
}

#[test]
fn calls_that_succeed_after_a_failure_are_undone_in_reverse_order() {
    let mut world = order();
    world.reply("a", Err(Code::NotFound.into()));
    for (call, response) in [("b", "B"), ("c", "C"), ("C undone", ""), ("B undone", "")] {
        assert_eq!(world.state(), "Compensating NOT_FOUND");
        world.reply(call, Ok(response));
    }
    assert_eq!(world.calls(), ["a", "b", "c", "C undone", "B undone"]);
    assert_eq!(world.state(), "Failed NOT_FOUND");
}

#[test]
fn a_failed_compensation_and_an_unknown_outcome_wait_for_an_operator() {
    let mut world = order();
    world.operate(WakeAction::Cancel).unwrap();
    world.reply("c", Ok("C"));
    world.reply("C undone", Err(Code::Internal.into()));
    world.reply("b", Err(Code::DeadlineExceeded.into()));
    world.reply("a", Err(Code::NotFound.into()));
    assert!(world.run().unwrap().problem.starts_with("compensation 3 has failed with INTERNAL"));
    world.operate(WakeAction::Retry).unwrap();
    world.reply("C undone", Ok(""));
    assert!(world.run().unwrap().problem.contains("entry 2 may have taken effect"));
    world.operate(WakeAction::Skip).unwrap();
    assert_eq!(world.calls(), ["a", "b", "c", "C undone", "C undone"]);
    assert_eq!(world.state(), "Failed ABORTED");
}

workflow!(Race = 1, |flow, _| {
    let race = first(flow.call(&text("a")), flow.call(&text("b")));
    let winner = flow.within(Duration::from_secs(5), race).await?;
    flow.call(&text("last")).await?;
    Ok(format!("{winner:?}"))
});

#[test]
fn a_replay_has_the_same_winner_after_the_losers_have_arrived() {
    let mut world = World::start::<Race>("").unwrap();
    let mut late = world.clone();
    for call in ["b", "a", "last"] {
        world.reply(call, Ok(call));
    }
    assert_eq!(world.state(), r#"Completed Right(Ok("b"))"#);
    assert_eq!(world.timers().len(), 1, "only the expiry remains");
    late.fire_next_timer();
    late.reply("a", Ok(""));
    assert_eq!(late.state(), "Failed DEADLINE_EXCEEDED");
}

workflow!(Changing = 2, |flow, Text(change)| {
    let names = match &change[..] {
        "swapped" => &["b", "a", "c"][..],
        "removed" => &["a", "b"],
        _ => &["a", "b", "c"],
    };
    let calls = Vec::from_iter(names.iter().map(|name| flow.call(&text(name)).undo_with(undo)));
    match &change[..] {
        "added" => drop(flow.call(&text("new"))),
        "guarded" if flow.has_change("new") => drop(flow.call(&text("new"))),
        "fails" => return Err(Code::NotFound.into()),
        "ends" => return Ok(String::new()),
        "panics" => panic!("a bug"),
        _ => {}
    }
    calls.into_iter().next().unwrap().await
});

#[test]
fn a_changed_build_is_named_and_parks_the_run_without_an_effect() {
    for (change, problem) in [
        ("swapped", "entry 1 of the journal is the call `other.v1.Text`, but this build has"),
        ("removed", "entry 3 of the journal is the call `other.v1.Text`, but this build waits"),
        ("added", "the run waited after its input 1, but this build has the call"),
        ("fails", "the run waited after its input 1, but this build has the compensation"),
        ("ends", "the run waited after its input 1, but this build ends the run"),
        ("panics", "a bug"),
    ] {
        let mut world = World::start::<Order>(change).unwrap();
        world.resume = resume::<Changing>;
        assert!(format!("{:?}", world.operate(WakeAction::Check)).contains(problem), "{change}");
        for call in ["a", "b", "c"] {
            world.reply(call, Ok(call));
        }
        assert!(world.run().unwrap().problem.contains(problem), "{change}");
        assert_eq!((&world.state()[..], world.calls().len()), ("Parked", 3));
        let mut abandoned = world.clone();
        abandoned.operate(WakeAction::Abandon).unwrap();
        assert_eq!((&abandoned.state()[..], abandoned.calls().len()), ("Failed ABORTED", 3));
        world.resume = resume::<Order>;
        assert_eq!(world.operate(WakeAction::Check), Ok(()));
        world.operate(WakeAction::Retry).unwrap();
        assert_eq!(world.state(), "Completed abc");
    }
}

#[test]
fn only_new_runs_take_a_guarded_step() {
    let (old, new) = (World::start::<Order>("guarded"), World::start::<Changing>("guarded"));
    for (mut world, calls) in [(old.unwrap(), 3), (new.unwrap(), 4)] {
        world.resume = resume::<Changing>;
        world.reply("a", Ok("A"));
        assert_eq!((&world.state()[..], world.calls().len()), ("Completed A", calls));
    }
}

#[test]
fn an_error_before_the_first_wait_refuses_the_request() {
    let refusal = Failure::Refused(Code::NotFound.into());
    assert_eq!(World::start::<Changing>("fails").err(), Some(refusal));
}

workflow!(Transactions = 3, |flow, _| {
    let count = |tx: &mut Tx<'_>| Ok(items(tx).starting_with(0, &()).count() as u64);
    flow.record(put([item(flow.new_id(), "", "", 0)]));
    let refused = flow.transact::<()>("refused", |tx| {
        tx.record(delete(2));
        Err(Code::NotFound.into())
    });
    let before = flow.transact("before", count)?;
    flow.sleep(Duration::from_days(30)).await;
    let after = flow.transact("after", count)?;
    Ok(format!("{} {before} {after} {}", refused.unwrap_err().refusal, flow.new_id()))
});

#[test]
fn a_replay_sees_the_rows_and_ids_of_the_first_execution() {
    let mut world = World::start::<Transactions>("").unwrap();
    world.request(|tx| tx.record(delete(2))).unwrap();
    world.fire_next_timer();
    assert_eq!(world.state(), "Completed NOT_FOUND 1 0 3");
}

workflow!(Collector = 4, |flow, Text(seen)| {
    match flow.signal::<Changed>().await.delete[0] {
        0 => Ok(seen),
        1 => loop {
            flow.random();
        },
        next => flow.continue_as(&Text(format!("{seen}{next}"))).await,
    }
});

#[test]
fn a_run_that_continues_keeps_its_signals_and_drops_its_journal() {
    let mut world = World::start::<Collector>("").unwrap();
    for signal in [7, 8, 0] {
        world.request(move |tx| assert!(tx.signal_workflow(1, delete(signal)))).unwrap();
    }
    (0..3).for_each(|_| world.fire_next_timer());
    assert_eq!(world.state(), "Completed 78");
    assert_eq!(Entry::range(&world.rows, TENANT, (&0, &9), 99).unwrap().len(), 3);
    world.request(|tx| assert!(!tx.signal_workflow(1, delete(0)))).unwrap();
}

#[derive(Clone, PartialEq, prost::Message)]
struct Charge(#[prost(uint64, tag = "1")] u64);

impl EndpointRequest for Charge {
    const FULL_NAME: &'static str = "fixture.v1.Charge";
    const ENDPOINT: &'static str = "provider";
    type Response = ();
    fn http_call(&self) -> Result<HttpCall, String> {
        Ok(HttpCall::default())
    }
}

workflow!(Monthly = 6, |flow, request| {
    let _unawaited = flow.call(&text("a"));
    flow.sleep(Duration::from_days(30)).await;
    let _charges = [5, 5, flow.random()].map(|amount| flow.call(&Charge(amount)));
    flow.continue_as(&request).await
});

#[test]
fn a_restored_run_repeats_its_keys_and_no_two_calls_share_one() {
    let mut world = World::start::<Monthly>("").unwrap();
    let restored = world.clone();
    world.reply("a", Ok(""));
    let [lost, repeated] = [world, restored].map(|mut world| {
        (0..3).for_each(|_| world.fire_next_timer());
        let calls = EndpointCalled::all(&world.rows, TENANT, 99).unwrap();
        BTreeSet::from_iter(calls.into_iter().map(|call| call.key))
    });
    assert_eq!((lost.len(), lost), (6, repeated));
}

workflow!(Refunds = 7, |flow, _| {
    flow.compensate(async |flow| {
        flow.call(&Charge(flow.random())).await?;
        flow.call(&Charge(2)).await
    });
    flow.call(&text("a")).await
});

#[test]
fn a_retried_compensation_has_a_new_key_only_after_a_refusal() {
    let (mut world, mut keys) = (World::start::<Refunds>("").unwrap(), Vec::new());
    world.operate(WakeAction::Cancel).unwrap();
    for refusal in ["", "UNKNOWN", "DEADLINE_EXCEEDED", "", "http.402", "", ""] {
        let call = EndpointCalled::all(&world.rows, TENANT, 99).unwrap().pop().unwrap();
        let wake = Wake::in_request(&call.reply.request).unwrap();
        keys.push(call.key);
        world.wake(Wake { refusal: refusal.to_owned(), ..wake }).unwrap();
        world.operate(WakeAction::Retry).unwrap();
    }
    let first_uses = keys.iter().filter_map(|key| keys.iter().position(|it| it == key));
    assert_eq!(Vec::from_iter(first_uses), [0, 1, 0, 0, 1, 0, 6]);
    assert_eq!(world.state(), "Failed ABORTED");
}

workflow!(Endless = 5, |flow, request| { flow.continue_as(&request).await });

#[test]
fn a_run_that_never_waits_can_be_cancelled() {
    let mut world = World::start::<Endless>("").unwrap();
    world.operate(WakeAction::Cancel).unwrap();
    assert_eq!(world.state(), "Failed ABORTED");
}

#[test]
fn a_full_journal_parks_the_run_and_refuses_signals() {
    let mut world = World::start::<Collector>("").unwrap();
    let signal = |tx: &mut Tx<'_>| assert!(tx.signal_workflow(1, delete(1)));
    let flood = world.request(move |tx| (0..JOURNAL_ENTRIES_MAX / 4).for_each(|_| signal(tx)));
    assert!(matches!(flood, Err(Failure::Refused(it)) if it.code == Code::ResourceExhausted));
    world.request(signal).unwrap();
    world.fire_next_timer();
    assert!(world.run().unwrap().problem.contains("exceeds 2000 entries"));
    assert_eq!(OpenRun::get(&world.rows, TENANT, &(true, 1)), Ok(Some(OpenRun { id: 1 })));
}

#[test]
fn only_the_starter_and_administrators_see_a_run() {
    let mut world = order();
    let service =
        Running { feature: |_: &mut Tx<'_>| Ok(vec![]), query: |_: &Reader<'_>| Ok(vec![]) };
    for (starter, name, role, sees) in [
        ("ann", "ann", "user", true),
        ("ann", "bob", "user", false),
        ("ann", "bob", "admin", true),
        ("", "", "user", false),
    ] {
        let mut run = world.run().unwrap();
        starter.clone_into(&mut run.caller);
        run.map(Sealed::from_stored).put(&mut world.rows, TENANT, &1).unwrap();
        let context = Context { caller: &Caller::user(name, &[role]), ..context(UNLIMITED) };
        let got = with_reader(&service, &world.rows, &context, |it| get_run::<Order>(it, 1).ok());
        assert_eq!(got, Ok(sees.then_some(1)));
    }
}
