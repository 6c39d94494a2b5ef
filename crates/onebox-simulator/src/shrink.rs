//! Shrinks a failure: searches for a small subset of the run's faults that still causes the
//! failure.
//!
//! The faults are drawn before the run, each with its own random numbers, so removing some faults
//! does not change the remaining ones.

use crate::plan::{Options, Plan};
use crate::report::Report;
use crate::report::verdict::Verdict;
use crate::simulation::run::run;
use crate::workload::Workload;

/// The result of shrinking.
#[derive(Debug, Clone)]
pub struct Shrunk {
    /// The numbers of the remaining faults.
    pub keep: Vec<usize>,
    /// The number of faults in the original run.
    pub faults: usize,
    /// The number of runs that were needed.
    pub runs: usize,
    /// The run with only the remaining faults, including its trace.
    pub report: Report,
}

/// Searches for a small set of faults with which a run violates the same invariant. Stops after
/// `runs_max` runs.
pub fn shrink(
    options: &Options,
    workload: &mut dyn FnMut() -> Box<dyn Workload>,
    runs_max: usize,
) -> Shrunk {
    let all: Vec<usize> = Plan::draw(options, &*workload())
        .injections
        .iter()
        .map(|injection| injection.number)
        .collect();
    let faults = all.len();
    let mut runs = 1;
    let violated = failed_invariant(&run(options, workload).verdict);
    let mut keep = all;
    let mut part = keep.len().div_ceil(2);
    while part > 0 && runs < runs_max {
        let mut from = 0;
        let mut has_shrunk = false;
        while from < keep.len() && runs < runs_max {
            let rest: Vec<usize> = [&keep[..from], &keep[(from + part).min(keep.len())..]].concat();
            runs += 1;
            let tried = Options { keep: Some(rest.clone()), trace: false, ..options.clone() };
            if violated.is_some() && failed_invariant(&run(&tried, workload).verdict) == violated {
                keep = rest;
                has_shrunk = true;
            } else {
                from += part;
            }
        }
        if !has_shrunk || part > 1 {
            part = if part == 1 { 0 } else { part.div_ceil(2) };
        }
    }
    let shrunk = Options { keep: Some(keep.clone()), trace: true, ..options.clone() };
    Shrunk { keep, faults, runs, report: run(&shrunk, workload) }
}

fn failed_invariant(verdict: &Verdict) -> Option<&'static str> {
    match verdict {
        Verdict::Passed => None,
        Verdict::Violated(failed) | Verdict::Stuck(failed) => Some(failed.invariant),
    }
}
