//! Repeats the [census](onebox_replica::capabilities::deliveries::census) of a partition, for its
//! metrics and the console.

use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox_replica::capabilities::deliveries::census::{Census, Part, Stuck};
use onebox_service::Fault;

use crate::machine::mutex::lock;
use crate::partition::handle::PartitionHandle;

/// The pause after each step. A large partition has many steps, so its census takes longer.
const STEP_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct CensusTaker {
    timers: Census,
    others: Census,
    stepped_at: Option<Instant>,
}

impl Default for CensusTaker {
    fn default() -> CensusTaker {
        let (timers, others) = (Census::of(Part::Timers), Census::of(Part::Others));
        CensusTaker { timers, others, stepped_at: None }
    }
}

impl CensusTaker {
    /// Takes a step if one is due. Passes a complete result to the handle.
    pub(crate) fn step(&mut self, handle: &PartitionHandle) -> Result<(), Fault> {
        if self.stepped_at.is_some_and(|at| at.elapsed() < STEP_INTERVAL) {
            return Ok(());
        }
        let Some(view) = handle.published_view() else { return Ok(()) };
        if let Some(found) = self.timers.step(&view)? {
            Arc::make_mut(&mut *lock(&handle.stuck)).timers = found.timers;
        }
        if let Some(found) = self.others.step(&view)? {
            let mut stuck = lock(&handle.stuck);
            *stuck = Arc::new(Stuck { timers: stuck.timers.clone(), ..found });
        }
        self.stepped_at = Some(Instant::now());
        Ok(())
    }
}
