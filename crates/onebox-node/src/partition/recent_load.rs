//! The recent load of a partition on this node, for the problems in the console.
//!
//! The watchdog samples the running requests, so a request pays nothing for these numbers. Its ticks
//! also bound the number of samples.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

/// Microseconds of one period. A report covers the current period and the previous one.
const PERIOD: u64 = 15_000_000;

/// Microseconds for which an election counts.
const ELECTIONS_PERIOD: u64 = 600_000_000;

/// Pairs of tenant and method in a report.
const COSTLIEST_MAX: usize = 3;

#[derive(Debug, Default)]
pub(crate) struct RecentLoad {
    number: u64,
    current: Period,
    previous: Period,
    term: u64,
    /// The uptimes at which the term has grown.
    elections: VecDeque<u64>,
}

#[derive(Debug, Default)]
struct Period {
    shed: u64,
    /// By tenant and method.
    samples: BTreeMap<(String, &'static str), u64>,
}

/// The load of the last 15 to 30 seconds, and the elections of the last ten minutes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct LoadReport {
    pub(crate) shed: u64,
    pub(crate) elections: usize,
    pub(crate) costliest: Vec<Cost>,
}

/// The part of one tenant's method in the time of all service code.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Cost {
    pub(crate) tenant: String,
    pub(crate) method: String,
    pub(crate) percent: u64,
}

impl RecentLoad {
    pub(crate) fn count_shed(&mut self, uptime: u64) {
        self.advance(uptime);
        self.current.shed += 1;
    }

    pub(crate) fn add_sample(&mut self, uptime: u64, running: (String, &'static str)) {
        self.advance(uptime);
        *self.current.samples.entry(running).or_default() += 1;
    }

    pub(crate) fn set_term(&mut self, uptime: u64, term: u64) {
        if std::mem::replace(&mut self.term, term) < term {
            self.advance(uptime);
            self.elections.push_back(uptime);
        }
    }

    pub(crate) fn report(&mut self, uptime: u64) -> LoadReport {
        self.advance(uptime);
        let mut sums = BTreeMap::<_, u64>::new();
        for (running, count) in self.current.samples.iter().chain(&self.previous.samples) {
            *sums.entry(running).or_default() += count;
        }
        let total: u64 = sums.values().sum();
        let mut sums = Vec::from_iter(sums);
        sums.sort_by_key(|(_, count)| Reverse(*count));
        let costliest =
            sums.into_iter().take(COSTLIEST_MAX).map(|((tenant, method), count)| Cost {
                tenant: tenant.clone(),
                method: (*method).to_owned(),
                percent: 100 * count / total,
            });
        LoadReport {
            shed: self.current.shed + self.previous.shed,
            elections: self.elections.len(),
            costliest: costliest.collect(),
        }
    }

    fn advance(&mut self, uptime: u64) {
        for _ in (self.number..uptime / PERIOD).take(2) {
            self.previous = std::mem::take(&mut self.current);
        }
        self.number = self.number.max(uptime / PERIOD);
        while self.elections.pop_front_if(|at| *at + ELECTIONS_PERIOD < uptime).is_some() {}
    }
}
