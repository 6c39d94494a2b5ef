//! Repeats the [census](onebox_replica::capabilities::census) of a partition, for its
//! metrics and the console.

use std::time::{Duration, Instant};

use onebox_replica::capabilities::census::Census;
use onebox_replica::capabilities::monitor::Part;
use onebox_service::Fault;

use crate::machine::mutex::lock;
use crate::partition::handle::PartitionHandle;

/// The pause after each step. A large partition has many steps, so its census takes longer.
const STEP_INTERVAL: Duration = Duration::from_millis(250);
/// The first pass after a change may have begun before it.
const PASSES_BEFORE_REST: u8 = 2;

pub(crate) struct CensusTaker {
    parts: [Census; 3],
    stepped_at: Option<Instant>,
    /// The passes that each part needs until its result has all changes.
    unfinished: [u8; 3],
}

impl Default for CensusTaker {
    fn default() -> CensusTaker {
        CensusTaker {
            parts: [Part::Numerous, Part::Indexes, Part::Few].map(Census::of),
            stepped_at: None,
            unfinished: [PASSES_BEFORE_REST; _],
        }
    }
}

impl CensusTaker {
    pub(crate) fn note_change(&mut self) {
        self.unfinished.fill(PASSES_BEFORE_REST);
    }

    /// Returns true if only the passing of time can change the result.
    pub(crate) fn is_current(&self) -> bool {
        self.unfinished == [0; _]
    }

    /// Takes a step if one is due. Passes a complete result to the handle.
    pub(crate) fn step(&mut self, handle: &PartitionHandle) -> Result<(), Fault> {
        if self.stepped_at.is_some_and(|at| at.elapsed() < STEP_INTERVAL) {
            return Ok(());
        }
        let Some(view) = handle.published_view() else { return Ok(()) };
        for (part, unfinished) in self.parts.iter_mut().zip(&mut self.unfinished) {
            part.set_schema(handle.service().schema());
            if let Some(found) = part.step(&view)? {
                lock(&handle.stuck).update(found);
                *unfinished = unfinished.saturating_sub(1);
            }
        }
        self.stepped_at = Some(Instant::now());
        Ok(())
    }
}
