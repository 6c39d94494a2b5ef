//! The processor of a replica: draws the time of each request, timer and `apply`, and adds the
//! counted cost of a costly call.

use std::sync::{Arc, Mutex, MutexGuard};

use onebox_replica::{Stopwatch, Work};
use onebox_service::MethodId;

use crate::random::Random;

/// On average, one piece of work in this many takes longer than most election timeouts.
const LONG_ONE_IN: u64 = 400;

/// The drawn time of a call covers a counted cost below so many microseconds.
const COSTLY_MIN: u64 = 1_000;

/// Clones share their state, so the simulation keeps one, and the replica another.
#[derive(Clone)]
pub(crate) struct Processor(Arc<Mutex<State>>);

struct State {
    random: Random,
    /// The time that this machine needs, in percent of the usual time.
    slowness: u64,
    costs: Costs,
    used: u64,
    /// The counted microseconds of the current lap.
    counted: u64,
    costly_calls: Vec<(MethodId, u64)>,
}

/// The costs in one turn.
#[derive(Clone, Copy, Default)]
pub(crate) struct Costs {
    /// The mean microseconds of a request.
    pub(crate) request: u64,
    pub(crate) has_long_work: bool,
}

impl Processor {
    pub(crate) fn draw(seed: u64, machine: usize, now: u64) -> Processor {
        let slowness = Random::stream(seed, "speed", machine as u64).between(60, 150);
        let random = Random::stream(seed ^ now, "costs", machine as u64);
        Processor(Arc::new(Mutex::new(State {
            random,
            slowness,
            costs: Costs::default(),
            used: 0,
            counted: 0,
            costly_calls: Vec::new(),
        })))
    }

    pub(crate) fn begin_turn(&self, costs: Costs) {
        self.lock().costs = costs;
    }

    /// Returns the microseconds that the turn has taken.
    pub(crate) fn end_turn(&self) -> u64 {
        std::mem::take(&mut self.lock().used)
    }

    /// Returns the costly calls since the last time, with their counted microseconds.
    pub(crate) fn take_costly_calls(&self) -> Vec<(MethodId, u64)> {
        std::mem::take(&mut self.lock().costly_calls)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("a draw does not panic")
    }
}

impl Stopwatch for Processor {
    fn lap(&mut self, work: Work) -> u64 {
        let State { random, slowness, costs, used, counted, .. } = &mut *self.lock();
        let usual = match work {
            Work::Platform => 0,
            _ if costs.has_long_work && random.one_in(LONG_ONE_IN) => {
                random.between(200_000, 800_000)
            }
            Work::Request | Work::Timer => random.below(2 * costs.request + 1),
            Work::Apply => random.below(costs.request / 2 + 1),
        };
        let micros = (usual + std::mem::take(counted)) * *slowness / 100;
        *used += micros;
        micros
    }

    fn count(&mut self, method: MethodId, cost: u64) {
        let mut state = self.lock();
        if cost >= COSTLY_MIN && state.costs.request > 0 {
            state.counted = cost;
            state.costly_calls.push((method, cost));
        }
    }
}
