//! Reads the memory and the processor time of a process from `/proc`. An ended process has NaN.

use std::fs;
use std::time::Instant;

/// Measures the processor time of a process.
pub(super) struct Meter {
    process: u32,
    started: Instant,
    ticks: f64,
}

impl Meter {
    pub(super) fn start(process: u32) -> Meter {
        Meter { process, started: Instant::now(), ticks: ticks(process) }
    }

    pub(super) fn percent_of_core(&self) -> f64 {
        // A tick is one percent of a second.
        (ticks(self.process) - self.ticks) / self.started.elapsed().as_secs_f64()
    }
}

pub(super) fn resident_mib(process: u32) -> f64 {
    status_mib(process, "VmRSS:")
}

pub(super) fn status_mib(process: u32, name: &str) -> f64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let kib = status.split_whitespace().skip_while(|word| *word != name).nth(1);
    kib.and_then(|kib| kib.parse().ok()).unwrap_or(f64::NAN) / 1024.0
}

/// Returns the sum of the user time and the system time.
fn ticks(process: u32) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    let Some((_, fields)) = stat.rsplit_once(") ") else { return f64::NAN };
    fields.split(' ').skip(11).take(2).map(|field| field.parse().unwrap_or(f64::NAN)).sum()
}
