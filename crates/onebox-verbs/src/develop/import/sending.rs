//! Sends the batches of a run. One thread converts rows while another sends them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGINT, SIGTERM};

use super::batches::{BATCH_ROWS_MAX, Batches, ConvertedRow};
use super::history::RemoteImport;
use super::report::Report;
use crate::develop::row_calls::{self, Outcome};

/// The rows in the first HTTP request. Later ones have as many as fit into [`REQUEST_TIME`].
const FIRST_ROWS: usize = 8;
/// Far below the time limit of an attempt, also for a method that hashes passwords.
const REQUEST_TIME: Duration = Duration::from_secs(1);
pub(super) const ADVICE: &str = "run the same command again to continue; no row takes effect twice";

pub(super) enum End {
    Complete,
    Interrupted,
}

/// Keeps one request in flight, so that the rows execute in their order.
pub(super) fn send(
    import: RemoteImport<'_>,
    mut batches: Batches<'_>,
    report: &mut Report,
) -> Result<End, String> {
    let is_interrupted = interruption().map_err(|error| format!("cannot catch Ctrl-C: {error}"))?;
    std::thread::scope(|scope| {
        let (sender, converted) = mpsc::sync_channel(1);
        scope.spawn(move || batches.all(|batch| sender.send(batch).is_ok()));
        let mut sender = Sender { import, count: FIRST_ROWS, has_stalled: false };
        for batch in converted {
            let mut rest = &batch?[..];
            while !rest.is_empty() {
                if is_interrupted.load(Ordering::SeqCst) {
                    return Ok(End::Interrupted);
                }
                let (rows, later) = rest.split_at(sender.count.min(rest.len()));
                let outcomes = sender.send(rows).map_err(|error| format!("{error}; {ADVICE}"))?;
                report_rows(rows, outcomes, report)?;
                rest = later;
            }
        }
        Ok(End::Complete)
    })
}

struct Sender<'s> {
    import: RemoteImport<'s>,
    /// The rows in the next request.
    count: usize,
    /// The last request has ended with a temporary failure.
    has_stalled: bool,
}

impl Sender<'_> {
    fn send(&mut self, rows: &[ConvertedRow]) -> Result<Vec<Outcome>, String> {
        let calls = Vec::from_iter(rows.iter().filter_map(|row| row.call.as_deref().ok()));
        if calls.is_empty() {
            return Ok(Vec::new());
        }
        let began = Instant::now();
        let outcomes = row_calls::send(self.import.api, &calls)?;
        let stall = outcomes.iter().filter_map(|it| it.as_ref().err()).find(|it| it.is_temporary());
        if let Some(failure) = stall {
            // A service can refuse a single row with the code of an outage.
            let affects_all = self.has_stalled && outcomes.iter().all(Result::is_err);
            if affects_all || !failure.may_be_of_service() || !self.import.has_leader() {
                return Err(failure.describe_stall());
            }
        } else {
            let fitting = calls.len() as f64 * REQUEST_TIME.div_duration_f64(began.elapsed());
            self.count = (fitting as usize).clamp(1, BATCH_ROWS_MAX.min(8 * self.count));
        }
        self.has_stalled = stall.is_some();
        Ok(outcomes)
    }
}

fn report_rows(
    rows: &[ConvertedRow],
    outcomes: Vec<Outcome>,
    report: &mut Report,
) -> Result<(), String> {
    let (mut outcomes, mut ended) = (outcomes.into_iter(), Ok(()));
    for row in rows {
        match row.call.as_ref().ok().and_then(|_| outcomes.next()) {
            Some(Err(failure)) if failure.ends_import() => {
                let (line, reason) = (row.row.line, failure.reason());
                ended = ended.and_then(|()| Err(format!("stopped at line {line}: {reason}")));
            }
            outcome => report.add(row, outcome)?,
        }
    }
    ended.and(report.show_progress())
}

/// Returns a flag that the first signal sets. The second one ends the process.
fn interruption() -> std::io::Result<Arc<AtomicBool>> {
    let flag = Arc::default();
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register_conditional_default(signal, Arc::clone(&flag))?;
        signal_hook::flag::register(signal, Arc::clone(&flag))?;
    }
    Ok(flag)
}
