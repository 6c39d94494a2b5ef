//! The operation `batch`: runs a read-only function on a frozen view of one tenant.
//!
//! The function runs on a thread of its own. The caller chooses the name of the run, and polls for
//! its output. A node has one run at a time.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_admin::{BatchStatus, NewBatch};
use onebox_gateway::AdminRequest;
use onebox_service::function::{self, Batch, Output};
use onebox_service::{Code, Outcome, Refusal};

use super::limits::{BATCH_FUEL_MAX, BATCH_OUTPUT_BYTES_MAX, BATCH_POLL_INTERVAL_MAX};
use super::{AdminApi, invalid, rejected};
use crate::machine::mutex::lock;
use crate::partition::handle::published::view_of;
use crate::partitions::node_report;
use crate::partitions::tenant_search::find_tenant;

/// The rows between two updates of a run's progress.
const PROGRESS_ROWS: u64 = 1_024;
/// The pause between two checks whether the caller of an ended run still polls.
const ABANDONMENT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The current or the last run of a batch function.
pub(super) struct Run {
    name: String,
    rows: u64,
    output: Vec<u8>,
    polled_at: Instant,
    /// `None` while the function runs.
    result: Option<Result<(), String>>,
}

impl AdminApi {
    pub(super) async fn poll_batch(
        &self,
        request: &AdminRequest,
        name: &str,
        from: u64,
    ) -> Outcome<BatchStatus> {
        self.partitions.check_not_erased(&request.tenant).await?;
        let mut run = lock(&self.batch);
        let run =
            run.as_mut().filter(|run| run.name == run_name(request, name)).ok_or_else(|| {
                let message = "this node has no such run; use the node that has started the run";
                Refusal::platform(Code::NotFound, message)
            })?;
        run.polled_at = Instant::now();
        Ok(BatchStatus {
            node: node_report::name(self.peers.local_node()),
            rows: run.rows,
            output: STANDARD.encode(run.output.get(from as usize..).unwrap_or_default()),
            has_ended: run.result.is_some(),
            error: run.result.clone().and_then(Result::err),
        })
    }

    pub(super) async fn start_batch(&self, request: &AdminRequest, new: &NewBatch) -> Outcome<()> {
        let fuel = new.fuel.or(Some(BATCH_FUEL_MAX)).filter(|fuel| *fuel <= BATCH_FUEL_MAX);
        let fuel = fuel.ok_or_else(|| {
            invalid(format!("a node grants up to {BATCH_FUEL_MAX} units of fuel; use --offline"))
        })?;
        let (_, program) = self.compile(&new.code).await?;
        let (handle, tenant) = find_tenant(&self.partitions, &request.tenant).await?;
        let (view, name) = (view_of(&handle)?, run_name(request, &new.run));
        let mut current = lock(&self.batch);
        match &*current {
            Some(run) if run.name == name => return Ok(()),
            Some(Run { result: None, .. }) => {
                return Err(rejected("another batch function runs on this node; use another node"));
            }
            Some(_) | None => {}
        }
        let (service, input) = (Arc::clone(handle.service()), new.input.clone());
        let has_replica = Box::new(move || handle.has_view());
        let mut progress = Progress { run: Arc::clone(&self.batch), rows: 0, has_replica };
        let thread = std::thread::Builder::new().name("batch".to_owned()).spawn(move || {
            let (now, input) = (view.position().time, input.as_bytes());
            let batch = Batch { program: &*program, tenant, now, input, fuel };
            let result = function::run_batch(&*service, &view, batch, &mut progress);
            drop(view);
            let name = progress.update(|run| {
                run.result = Some(result);
                run.name.clone()
            });
            forget_when_abandoned(&progress.run, &name);
        });
        thread.map_err(|error| rejected(format!("cannot start a thread: {error}")))?;
        let polled_at = Instant::now();
        *current = Some(Run { name, rows: 0, output: Vec::new(), polled_at, result: None });
        Ok(())
    }
}

/// Returns the full name of a run. Requests of different callers or tenants never share a run.
fn run_name(request: &AdminRequest, name: &str) -> String {
    format!("{:?}", (&request.caller, &request.tenant, name))
}

/// Drops the output of a run that has ended, because it contains data of a tenant.
fn forget_when_abandoned(current: &Mutex<Option<Run>>, name: &str) {
    while lock(current).as_ref().is_some_and(|run| run.name == name) {
        std::thread::sleep(ABANDONMENT_CHECK_INTERVAL);
        lock(current).take_if(|run| run.name == name && run.is_abandoned());
    }
}

impl Run {
    fn is_abandoned(&self) -> bool {
        self.polled_at.elapsed() > BATCH_POLL_INTERVAL_MAX
    }
}

struct Progress {
    run: Arc<Mutex<Option<Run>>>,
    rows: u64,
    /// The node cannot open a stopped replica again while the run holds its view.
    has_replica: Box<dyn Fn() -> bool + Send>,
}

impl Progress {
    fn update<T>(&self, update: impl FnOnce(&mut Run) -> T) -> T {
        let mut run = lock(&self.run);
        let run = run.as_mut().expect("a run exists before its function runs");
        run.rows = self.rows;
        update(run)
    }
}

impl Output for Progress {
    fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.update(|run| {
            if run.output.len() + bytes.len() > BATCH_OUTPUT_BYTES_MAX {
                return Err(format!(
                    "its output exceeds {BATCH_OUTPUT_BYTES_MAX} bytes; use --offline"
                ));
            }
            run.output.extend_from_slice(bytes);
            Ok(())
        })
    }

    fn count_row(&mut self) -> Result<(), String> {
        self.rows += 1;
        if self.rows.is_multiple_of(PROGRESS_ROWS) && !(self.has_replica)() {
            return Err("its replica has stopped; run it again".to_owned());
        }
        match self.rows.is_multiple_of(PROGRESS_ROWS) && self.update(|run| run.is_abandoned()) {
            true => Err("its caller has stopped polling".to_owned()),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn polled_before(time: Duration) -> Progress {
        let (name, polled_at) = ("first".to_owned(), Instant::now() - time);
        let run = Run { name, rows: 0, output: Vec::new(), polled_at, result: None };
        Progress { run: Arc::new(Mutex::new(Some(run))), rows: 0, has_replica: Box::new(|| true) }
    }

    const TOO_LONG: Duration = BATCH_POLL_INTERVAL_MAX.saturating_add(Duration::from_secs(1));

    #[test]
    fn the_output_is_limited() {
        let mut progress = polled_before(Duration::ZERO);
        assert_eq!(progress.write(&vec![1; BATCH_OUTPUT_BYTES_MAX]), Ok(()));
        assert!(progress.write(&[2]).unwrap_err().contains("use --offline"));
        assert_eq!(progress.update(|run| run.output.len()), BATCH_OUTPUT_BYTES_MAX);
    }

    #[test]
    fn a_run_ends_if_its_caller_or_its_replica_stops() {
        let read =
            |mut progress: Progress| (0..PROGRESS_ROWS).try_for_each(|_| progress.count_row());
        assert_eq!(read(polled_before(Duration::ZERO)), Ok(()));
        assert!(read(polled_before(TOO_LONG)).unwrap_err().contains("stopped polling"));
        let stopped = Progress { has_replica: Box::new(|| false), ..polled_before(Duration::ZERO) };
        assert!(read(stopped).unwrap_err().contains("replica has stopped"));
    }

    #[test]
    fn only_the_thread_of_an_abandoned_run_drops_its_output() {
        let Progress { run, .. } = polled_before(TOO_LONG);
        forget_when_abandoned(&run, "earlier");
        assert!(lock(&run).is_some());
        forget_when_abandoned(&run, "first");
        assert!(lock(&run).is_none());
    }
}
