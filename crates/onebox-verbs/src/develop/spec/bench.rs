//! `spec --bench`: measures how many specs run per second, and how long each takes. With the feature
//! `sqlite` it also measures how long SQLite takes in memory for the same reads and writes.
//!
//! All specs must pass first, because the time of a failed spec is meaningless.

use std::fmt::Write;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use onebox_service::spec::{Given, Spec, Then};
use onebox_service::{Budget, Service};
use onebox_spec::{Catalogue, Sandbox};

use crate::terminal::{grouped, print};

/// How often a spec runs between two readings of the clock, when the specs are measured one by one.
const RUNS_TIMED: u32 = 64;
/// The number of slow specs that are listed.
const SLOWEST_SHOWN: usize = 10;

/// Runs the measurements and prints the results.
///
/// # Errors
/// Returns a description if a spec fails or a measurement is not possible.
pub(crate) fn run(
    service: &Arc<dyn Service>,
    catalogue: &Catalogue,
    specs: &[Spec],
    jobs: usize,
    time: Duration,
) -> Result<(), String> {
    let budgets = require_all_pass(service, specs)?;
    eprintln!("each measurement takes {} s, on {jobs} threads", time.as_secs());
    let costs = costs(service, specs, time)?;
    let own = on_threads(jobs, || measure_specs(service, specs, time))?;
    let events: usize = specs.iter().map(events_of).sum();
    let events_per_spec = events as f64 / specs.len() as f64;
    let mut out = String::new();
    let _ = writeln!(
        out,
        "{} specs with {:.1} events each, on {jobs} threads, {} s per measurement\n",
        specs.len(),
        events_per_spec,
        time.as_secs()
    );
    let _ = writeln!(out, "{:>12} specs/s", grouped(own as u64));
    let _ = writeln!(out, "{:>12} events applied/s", grouped((own * events_per_spec) as u64));
    #[cfg(feature = "sqlite")]
    super::bench_sqlite::compare(&mut out, (service, budgets, specs), (jobs, time))?;
    #[cfg(not(feature = "sqlite"))]
    let _ = budgets;
    out.push('\n');
    let mut order: Vec<usize> = (0..specs.len()).collect();
    order.sort_by(|left, right| costs[*right].total_cmp(&costs[*left]));
    let mean = costs.iter().sum::<f64>() / costs.len() as f64;
    let _ =
        writeln!(out, "microseconds per spec, on one thread: {mean:.1} on average; the slowest:");
    for at in order.into_iter().take(SLOWEST_SHOWN) {
        let method = catalogue.schema.info(specs[at].method).name;
        let _ = writeln!(out, "{:>12.1} {method}: {}", costs[at], specs[at].name);
    }
    print(&out)
}

/// Checks that all specs pass. Returns the budgets that they ran with.
fn require_all_pass(
    service: &Arc<dyn Service>,
    specs: &[Spec],
) -> Result<(Budget, Budget), String> {
    let mut sandbox = Sandbox::new(Arc::clone(service)).map_err(|fault| fault.to_string())?;
    match specs.iter().find(|spec| !sandbox.passes(spec)) {
        None => Ok(sandbox.budgets()),
        Some(spec) => {
            Err(format!("cannot measure: the spec \"{}\" fails; run `spec` to see why", spec.name))
        }
    }
}

/// Returns the microseconds that each spec takes.
fn costs(service: &Arc<dyn Service>, specs: &[Spec], time: Duration) -> Result<Vec<f64>, String> {
    let mut sandbox = Sandbox::new(Arc::clone(service)).map_err(|fault| fault.to_string())?;
    let mut spent = vec![(Duration::ZERO, 0_u32); specs.len()];
    let began = Instant::now();
    while began.elapsed() < time {
        for (spec, (spent, runs)) in specs.iter().zip(&mut spent) {
            let from = Instant::now();
            (0..RUNS_TIMED)
                .for_each(|_| assert!(sandbox.passes(spec), "a spec that passed passes again"));
            *spent += from.elapsed();
            *runs += RUNS_TIMED;
        }
    }
    Ok(spent.into_iter().map(|(spent, runs)| spent.as_secs_f64() * 1e6 / f64::from(runs)).collect())
}

/// Runs a measurement on several threads and returns the sum of their rates.
pub(crate) fn on_threads(
    jobs: usize,
    work: impl Fn() -> Result<f64, String> + Sync,
) -> Result<f64, String> {
    thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs).map(|_| scope.spawn(&work)).collect();
        let joined = threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        joined.sum()
    })
}

/// Returns the specs per second on this thread.
pub(super) fn measure_specs(
    service: &Arc<dyn Service>,
    specs: &[Spec],
    time: Duration,
) -> Result<f64, String> {
    let mut sandbox = Sandbox::new(Arc::clone(service)).map_err(|fault| fault.to_string())?;
    let (began, mut runs) = (Instant::now(), 0_usize);
    while began.elapsed() < time {
        specs
            .iter()
            .for_each(|spec| assert!(sandbox.passes(spec), "a spec that passed passes again"));
        runs += specs.len();
    }
    Ok(runs as f64 / began.elapsed().as_secs_f64())
}

fn events_of(spec: &Spec) -> usize {
    let given = spec.given.iter().filter(|given| matches!(given, Given::Event(_))).count();
    match &spec.then {
        Then::Returns { events, .. } => given + events.len(),
        Then::Refused(_) => given,
    }
}
