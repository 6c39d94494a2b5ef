//! The lasting conditions of a run: distance, a sick part, and small disks. They end with the faults.
//! Times are in microseconds.

use std::ops::Range;

use crate::plan::capabilities::{Capability, Mix};
use crate::plan::faults::Fault;
use crate::plan::{Options, SECOND};
use crate::random::Random;

/// The round trips between the regions 1 and 2, 0 and 2, and 0 and 1.
const LAYOUTS: [[u64; 3]; 3] =
    [[160_000, 80_000, 2_000], [80_000, 80_000, 2_000], [160_000, 100_000, 80_000]];

/// The time in which the first leaders are elected, and the gateways open their sessions.
const START_MICROS: u64 = 5 * SECOND;

/// The time that a cluster may need to leave a sick machine.
const ADAPTATION_MICROS: u64 = 15 * SECOND;

/// The part of a machine that becomes slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    /// Each sync takes longer.
    Disk,
    /// Each message takes longer.
    Links,
    /// The process pauses in each [`QUOTA_PERIOD`].
    Processor,
}

pub(crate) const QUOTA_PERIOD: u64 = 100_000;

#[derive(Debug, Clone)]
pub(crate) struct Sickness {
    pub(crate) part: Part,
    pub(crate) is_everywhere: bool,
    /// The delay grows from zero to its full size in this time.
    pub(crate) onset: Range<u64>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Conditions {
    layout: Option<[u64; 3]>,
    pub(crate) sickness: Option<Sickness>,
    /// The disks are small in this time. They grow one by one from its end on.
    pub(crate) small_disks: Option<Range<u64>>,
    /// True if nothing else disturbs the cluster. The invariants of conditions apply only then.
    pub(crate) is_alone: bool,
}

impl Conditions {
    /// A run with several conditions among its faults has some of them.
    pub(crate) fn draw(options: &Options, mix: Mix) -> Conditions {
        let mut random = Random::stream(options.seed, "conditions", 0);
        let allowed = Vec::from_iter(options.lasting());
        if allowed.is_empty() {
            return Conditions::default();
        }
        let first = random.choose(&allowed);
        let has_regions = allowed.contains(&Fault::Regions) && random.one_in(2);
        let begin = START_MICROS.min(options.micros / 4);
        let sickness = Sickness {
            part: random.choose(&[Part::Disk, Part::Links, Part::Processor]),
            is_everywhere: first == Fault::SickCluster,
            onset: begin..begin + random.choose(&[0, options.micros / 6]),
        };
        Conditions {
            layout: (first == Fault::Regions || has_regions).then(|| random.choose(&LAYOUTS)),
            sickness: matches!(first, Fault::SickNode | Fault::SickCluster).then_some(sickness),
            small_disks: (first == Fault::SmallDisks).then_some(begin..options.micros / 2),
            is_alone: options.has_only_conditions()
                && options.replicas.is_none()
                && mix.iter().all(|it| matches!(it, Capability::Functions | Capability::Persons)),
        }
    }

    pub(crate) fn has_regions(&self) -> bool {
        self.layout.is_some()
    }

    /// Returns the delay of a message between two endpoints of the network.
    pub(crate) fn distance(&self, from: usize, to: usize) -> u64 {
        let (from, to) = (from % 3, to % 3);
        self.layout.filter(|_| from != to).map_or(0, |layout| layout[3 - from - to] / 2)
    }

    /// Returns the time from which the requests of a run are judged.
    pub(crate) fn settled_at(&self) -> u64 {
        self.sickness.as_ref().map_or(START_MICROS, |it| it.onset.end + ADAPTATION_MICROS)
    }
}

impl Sickness {
    pub(crate) fn delay_at(&self, now: u64) -> u64 {
        let full = match self.part {
            Part::Disk => 100_000,
            Part::Links => 75_000,
            Part::Processor => QUOTA_PERIOD * 19 / 20,
        };
        let Range { start, end } = self.onset;
        if now >= end { full } else { full * now.saturating_sub(start) / (end - start).max(1) }
    }
}
