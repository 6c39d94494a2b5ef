//! Large work in bounded steps: a feature does as much as its budget allows, and continues in
//! another request.
//!
//! The next step is a [timer](crate::timer) that is due at once. Steps therefore need no rows or
//! records of their own. Invariant: a dry run changes no row, event, id or random number of its
//! request.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crate::author::context::{BYTES_PER_COST, RecordedEvents};
use crate::author::spec::SpecGiven;
use crate::storage::overlay::Overlay;
use crate::timer::TimerSet;
use crate::{Duration, Feature, Read, Request, Spec, Tx};

impl Tx<'_> {
    /// Runs `work`, and discards its events and rows. Returns its result, or `None` if it exceeds
    /// the remaining budget of this request. The dry run itself uses none of that budget, but it
    /// counts towards the tenant's share of the partition.
    pub fn run_and_discard<T>(&mut self, work: impl FnOnce(&mut Tx<'_>) -> T) -> Option<T> {
        let (mut rows, mut recorded) = (Overlay::new(self.keyspace()), RecordedEvents::default());
        let mut trial = self.fork(&mut rows, &mut recorded);
        let run = || {
            let result = work(&mut trial);
            // The write of the id counter must fit, too.
            trial.finish();
            result
        };
        let result = catch_unwind(AssertUnwindSafe(run));
        let is_exceeded = trial.access().is_exceeded();
        let cost = cost_of(&trial) - cost_of(self);
        self.recorded.dry_run_cost += cost + recorded.other_cost();
        self.recorded.has_run_script |= recorded.has_run_script;
        match result {
            Ok(result) => Some(result),
            Err(_) if is_exceeded => None,
            Err(failure) => resume_unwind(failure),
        }
    }

    /// Runs `work` for a number of items that fits the budget: `items_max`, or a half, a quarter
    /// and so on of it. Dry runs find that number, so `work` must change nothing but its `Tx`. The
    /// request fails with RESOURCE_EXHAUSTED if one item does not fit.
    pub fn run_within_budget<T>(
        &mut self,
        items_max: usize,
        work: impl Fn(&mut Tx<'_>, usize) -> T,
    ) -> T {
        let mut items = items_max.max(1);
        while items > 1 && self.run_and_discard(|tx| work(tx, items)).is_none() {
            items /= 2;
        }
        work(self, items)
    }

    /// Executes the next step of large work soon after this request, exactly once, and with a new
    /// budget. Other requests run in between. The rules of [`Tx::schedule`] apply.
    pub fn continue_with<R: Request<Method: Feature>>(&mut self, request: &R) {
        const { assert!(!R::HAS_SECRETS, "the log would store the secret fields of the request") };
        TimerSet::of(self.now(), request).record_step(self, R::TIMER_KEY.is_some());
    }
}

/// Returns the cost of the rows and bytes that a transaction has used so far.
fn cost_of(tx: &Tx<'_>) -> u64 {
    let rows = tx.access().rows_used();
    u64::from(rows.read) + u64::from(rows.written) + tx.access().bytes_used() / BYTES_PER_COST
}

impl SpecGiven {
    /// Runs all remaining steps of the given requests. One second passes.
    pub fn after_steps(self) -> SpecGiven {
        // In a spec, each step takes a microsecond.
        self.after(Duration::from_secs(1))
    }
}

impl Spec {
    /// Expects that the request continues with another step, after the events expected so far.
    ///
    /// # Panics
    /// Panics if the spec expects a refusal.
    #[must_use]
    pub fn continues_with<R: Request>(self, request: R) -> Spec {
        let now = self.request_time();
        self.schedules(now, request)
    }
}
