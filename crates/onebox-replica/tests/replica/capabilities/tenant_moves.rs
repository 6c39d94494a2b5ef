//! Tests of the limits of a move, and of cases that its simulation does not have.

use onebox_replica::capabilities::moves::{MoveCommand, Step};
use onebox_replica::limits::{
    MOVE_BATCH_ROWS_MAX, MOVE_CHANGED_BYTES_MAX, MOVE_CLOCK_SKEW_MAX, MOVE_LONG_PAUSES_MAX,
    MOVE_PAUSE_MAX,
};
use onebox_replica::{Input, Limits, PartitionCommand};
use onebox_service::attempt::Reply;
use onebox_service::{Code, TenantId};

use crate::capabilities::quotas::command;
use crate::capabilities::tenants::with_tenants;
use crate::harness::{
    Harness, SECOND, assert_refused, call, of_tenant, set, was_repeated, with_key,
};
use crate::service::{Request, USE_BUDGET};

/// A move of the tenant `second` from partition 0 to partition 1.
struct Moving {
    partitions: [Harness; 2],
    session: u64,
    next: MoveCommand,
}

impl Moving {
    fn start() -> Moving {
        let (mut source, session) = with_tenants(Limits::default());
        let start = Box::new(MoveCommand::of_operator(Step::Start, "second", (0, 1)));
        command::<MoveCommand>(&mut source, |token| {
            Input::command(token, PartitionCommand::Move(start))
        });
        let next = MoveCommand::first(source.replica.view()).unwrap().expect("the move has begun");
        Moving { partitions: [source, Harness::new(Limits::default())], session, next }
    }

    /// Relays at least one command, until the next command has this step.
    fn run_until(&mut self, step: Step) {
        let to = self.next.recipient().expect("the move continues") as usize;
        let input =
            |token| Input::command(token, PartitionCommand::Move(Box::new(self.next.clone())));
        self.next = command(&mut self.partitions[to], input);
        if self.next.step() != step {
            self.run_until(step);
        }
    }

    fn write(&mut self, key: &str, rows: usize) -> Reply {
        let request = Request { key: key.to_owned(), events: rows as u64, ..Request::default() };
        let attempt = call(self.session, self.partitions[0].next(), USE_BUDGET, &request);
        self.partitions[0].execute(of_tenant("second", attempt))
    }

    #[track_caller]
    fn assert_is_cancelled(mut self, reason: &str) {
        self.run_until(Step::Status);
        assert!(self.next.state.error.contains(reason), "{:?}", self.next);
        assert_eq!(was_repeated(&self.write("a", 1)), Ok(false));
    }
}

#[test]
fn the_source_answers_retries_and_the_destination_expires_keys() {
    let mut moving = Moving::start();
    let attempt = of_tenant("second", with_key("k", set(moving.session, 9_000, "a", b"")));
    moving.partitions[0].execute(attempt.clone());
    moving.run_until(Step::Status);
    // The tick starts the removal of the old rows.
    moving.partitions[0].tick();
    assert_refused(&moving.write("a", 1), Code::FailedPrecondition, "belongs to partition 1");
    let [mut source, mut destination] = moving.partitions.map(|it| it.restarted(Limits::default()));
    assert_eq!(was_repeated(&source.execute(attempt)), Ok(true));
    let keys = |harness: &Harness| [3, 4].map(|index| harness.rows((TenantId(2), index)));
    assert_eq!(keys(&destination), [1, 1]);
    destination.advance_clock(Limits::default().idempotency_retention + SECOND);
    destination.session();
    assert_eq!(keys(&destination), [0, 0]);
}

#[test]
fn a_tenant_that_outruns_its_copy_pauses_for_a_limited_time() {
    let mut moving = Moving::start();
    let is_paused = (0..40).any(|_| {
        let before = moving.next.state.rows;
        moving.run_until(Step::Import);
        assert!(moving.next.state.rows - before <= MOVE_BATCH_ROWS_MAX as u64);
        was_repeated(&moving.write("a", MOVE_BATCH_ROWS_MAX + 1)).is_err()
    });
    assert!(is_paused);
    moving.partitions[0].advance_clock(MOVE_PAUSE_MAX);
    moving.partitions[0].tick();
    assert_eq!(was_repeated(&moving.write("a", 1)), Ok(false));
    moving.run_until(Step::Activate);
}

#[test]
fn too_many_changed_keys_cancel_a_move() {
    let mut moving = Moving::start();
    (0..2).for_each(|_| moving.run_until(Step::Import));
    for number in 0..=MOVE_CHANGED_BYTES_MAX / 500_000 {
        assert_eq!(was_repeated(&moving.write(&format!("{number:01000}"), 500)), Ok(false));
    }
    moving.assert_is_cancelled("changes too many rows");
}

#[test]
fn a_wrong_log_time_does_not_spread_to_the_destination() {
    let mut moving = Moving::start();
    moving.partitions[0].advance_clock(MOVE_CLOCK_SKEW_MAX + SECOND);
    moving.assert_is_cancelled("correct the clocks");
}

#[test]
fn the_source_takes_a_tenant_back_from_a_destination_without_its_copy() {
    let mut moving = Moving::start();
    moving.run_until(Step::Activate);
    moving.partitions[1] = Harness::new(Limits::default());
    moving.assert_is_cancelled("lacks a part of the copy");
}

#[test]
fn a_destination_with_a_later_time_cancels_a_move() {
    let mut moving = Moving::start();
    moving.partitions[1].advance_clock(MOVE_CLOCK_SKEW_MAX + SECOND);
    moving.assert_is_cancelled("far ahead");
}

#[test]
fn repeated_long_pauses_cancel_a_move() {
    let mut moving = Moving::start();
    for _ in 0..MOVE_LONG_PAUSES_MAX {
        while was_repeated(&moving.write("a", 1)).is_ok() {
            moving.run_until(Step::Import);
        }
        for _ in 0..2 {
            for partition in &mut moving.partitions {
                partition.advance_clock(MOVE_PAUSE_MAX);
                partition.tick();
                partition.turn();
            }
        }
    }
    moving.assert_is_cancelled("changes too many rows");
}
