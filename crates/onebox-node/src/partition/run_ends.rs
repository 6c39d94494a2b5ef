//! Wakes the callers that wait for the end of a workflow's run.
//!
//! One task of the partition looks up all awaited runs in the published state. That costs far less
//! than a query for each caller, and takes no turn of the replica.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use onebox_gateway::erased;
use onebox_service::Fault;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::journal::Run;
use onebox_store::state::View;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep};

use crate::machine::mutex::lock;
use crate::partition::handle::PartitionHandle;

/// The pause after a pass is so many times as long as the pass, within the bounds of [`PAUSE`].
const PAUSE_PER_PASS: u32 = 5;
const PAUSE: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(500));

/// The callers that wait. The gateway limits their number.
#[derive(Default)]
pub(crate) struct RunEnds {
    new: Mutex<Vec<Waiter>>,
    has_new: Notify,
}

/// Wakes its caller when it is dropped.
struct Waiter {
    tenant: String,
    run: u64,
    caller: oneshot::Sender<()>,
}

impl RunEnds {
    /// Completes when the run has ended, or when this replica cannot tell.
    pub(crate) fn wait(&self, tenant: String, run: u64) -> impl Future<Output = ()> + use<> {
        let (caller, dropped) = oneshot::channel();
        lock(&self.new).push(Waiter { tenant, run, caller });
        self.has_new.notify_one();
        async move { drop(dropped.await) }
    }
}

impl Waiter {
    /// A follower may lack a run that has just started.
    fn must_wait(&self, view: &View) -> Result<bool, Fault> {
        let Some(tenant) = onebox_replica::tenant(view, &self.tenant)? else { return Ok(false) };
        Ok(!Run::get(view, tenant, &self.run)?.is_some_and(|run| run.has_ended()))
    }
}

/// Runs as long as the node.
pub(crate) async fn watch(handle: Arc<PartitionHandle>) {
    let (mut waiters, mut changes) = (Vec::<Waiter>::new(), handle.events.changes());
    loop {
        tokio::select! {
            () = handle.run_ends.has_new.notified() => {}
            _ = changes.changed(), if !waiters.is_empty() => {}
            // The replica may have fallen behind.
            () = sleep(PAUSE.1), if !waiters.is_empty() => {}
        }
        changes.mark_unchanged();
        waiters.append(&mut lock(&handle.run_ends.new));
        waiters.retain(|waiter| !waiter.caller.is_closed());
        let Some(view) = handle.published_view().filter(|_| handle.health().ready) else {
            waiters.clear();
            continue;
        };
        let pass = erased::spawn_blocking(move || {
            let began = Instant::now();
            // The caller's own query reports a row that cannot be read.
            waiters.retain(|waiter| waiter.must_wait(&view).unwrap_or(false));
            (waiters, began.elapsed())
        });
        let took;
        (waiters, took) = pass.await.unwrap_or_default();
        sleep((took * PAUSE_PER_PASS).clamp(PAUSE.0, PAUSE.1)).await;
    }
}
