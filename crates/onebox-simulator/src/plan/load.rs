//! The costs and the surge of a run with the capability `load`. Times are in microseconds.

use std::ops::Range;

use crate::plan::capabilities::{Capability, Mix};
use crate::plan::{Options, SECOND};
use crate::random::Random;

/// A shorter surge ends before the queues have settled.
const SURGE_MICROS: u64 = 4 * SECOND;

/// The time that the cluster may need after a surge, and the time in which callers then check it.
pub(crate) const RECOVERY_MICROS: u64 = 2 * SECOND;
pub(crate) const CHECK_MICROS: u64 = SECOND;

/// The capabilities that change leaders or pause tenants without a fault.
const DISTURBING: [Capability; 5] = [
    Capability::Moves,
    Capability::Upgrade,
    Capability::FormatUpgrade,
    Capability::Disaster,
    Capability::SkippedDays,
];

#[derive(Debug, Clone)]
pub(crate) struct LoadPlan {
    /// The mean cost of a request or a timer, on a machine of the usual speed.
    pub(crate) cost: u64,
    pub(crate) surge: Range<u64>,
    /// The mean time between two new callers of the surge.
    pub(crate) arrival_interval: u64,
    /// True if the options ask for load, and nothing else disturbs the cluster. The invariants of load
    /// apply only then.
    pub(crate) is_alone: bool,
}

impl LoadPlan {
    pub(crate) fn draw(options: &Options, mix: Mix) -> LoadPlan {
        let mut random = Random::stream(options.seed, "load", 0);
        let cost = random.choose(&[5_000, 8_000]);
        let begin = options.micros / 4;
        let end = begin + SURGE_MICROS.min(options.micros / 3);
        LoadPlan {
            cost,
            surge: begin..end,
            arrival_interval: cost / random.choose(&[2, 5, 10]),
            is_alone: options.with.has(Capability::Load)
                && options.is_without_faults()
                && options.lasting().next().is_none()
                && options.replicas.is_none()
                && !DISTURBING.iter().any(|it| mix.has(*it)),
        }
    }

    /// Returns true if the run judges the answers to its surge.
    pub(crate) fn judges_surge(&self) -> bool {
        self.is_alone && self.surge.end - self.surge.start == SURGE_MICROS
    }

    /// Returns true if single requests may take most of a second, which no judged caller awaits.
    pub(crate) fn allows_long_work(&self, now: u64) -> bool {
        let judged = self.surge.start.saturating_sub(SECOND)
            ..self.surge.end + RECOVERY_MICROS + CHECK_MICROS + SECOND;
        !(self.judges_surge() && judged.contains(&now))
    }
}
