//! Runs specs on several threads. The verdicts do not depend on the number of threads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use onebox_service::{Fault, Service, Spec};
use onebox_spec::{Modes, Runner, SpecResult};

use super::spec_output::{self, Shown};

/// Runs all specs on `jobs` threads. Returns their verdicts in the order of the specs.
///
/// # Errors
/// Returns a fault only in case of a bug in onebox.
pub fn run_specs(
    service: &Arc<dyn Service>,
    specs: &[Spec],
    modes: Modes,
    jobs: usize,
    shown: Shown,
) -> Result<Vec<SpecResult>, Fault> {
    let next = AtomicUsize::new(0);
    let work = || -> Result<Vec<(usize, SpecResult)>, Fault> {
        let mut runner = Runner::new(Arc::clone(service))?;
        let mut verdicts = Vec::new();
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(spec) = specs.get(index) else { return Ok(verdicts) };
            verdicts.push((index, spec_output::run(&mut runner, spec, modes, shown)));
        }
    };
    let mut verdicts = thread::scope(|scope| {
        let threads: Vec<_> =
            (0..jobs.clamp(1, specs.len().max(1))).map(|_| scope.spawn(work)).collect();
        let joined = threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        joined.collect::<Result<Vec<_>, Fault>>()
    })?
    .concat();
    verdicts.sort_by_key(|(index, _)| *index);
    Ok(verdicts.into_iter().map(|(_, verdict)| verdict).collect())
}

/// Returns the number of processors.
pub fn cores() -> usize {
    thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// Fails if two specs have the same name, because subcommands find specs by name.
pub fn require_distinct(specs: &[Spec]) -> Result<(), String> {
    let mut seen: BTreeMap<&str, (&str, u32)> = BTreeMap::new();
    for spec in specs {
        if let Some((file, line)) = seen.insert(&spec.name, spec.defined_at) {
            let (other_file, other_line) = spec.defined_at;
            return Err(format!(
                "two specs are named {:?} ({file}:{line} and {other_file}:{other_line}); rename \
                 one",
                spec.name
            ));
        }
    }
    Ok(())
}
