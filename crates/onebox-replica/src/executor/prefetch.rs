//! Prefetch: another thread runs queued requests on a view. Their rows are then in memory when a
//! turn executes the requests. The job does not change the state.

use std::fmt;
use std::sync::Arc;

use onebox_service::attempt::Command;
use onebox_service::execute::Context;
use onebox_service::{Budget, Service, prefetch};
use onebox_store::state::View;

use crate::tenants::directory;

/// The maximum number of requests in one job: a few milliseconds of work. Later requests would be
/// executed before the job reaches them.
pub(crate) const PREFETCH_REQUESTS_MAX: usize = 256;
/// A prefetch starts only after a turn with at least this many reads that waited for the disk.
pub(crate) const PREFETCH_READS_MIN: u64 = 64;

/// Prefetches the rows of some requests.
pub struct PrefetchJob {
    pub(crate) service: Arc<dyn Service>,
    pub(crate) view: View,
    pub(crate) commands: Vec<Command>,
    pub(crate) budget: Budget,
}

impl PrefetchJob {
    /// Runs the job to its end.
    pub fn run(self) {
        let now = self.view.position().time;
        for command in &self.commands {
            let Command::Call { tenant, method, body, .. } = command else { continue };
            // Ignore faults: the execution of the request will report them.
            let Ok(Some(tenant)) = directory::tenant(&self.view, tenant) else { continue };
            let (budget, caller) = (self.budget, &onebox_service::ANONYMOUS);
            let context = Context {
                tenant,
                now,
                seed: 0,
                budget,
                caller,
                trigger: onebox_service::Trigger::None,
            };
            prefetch::prefetch(&*self.service, *method, body, &self.view, &context);
        }
    }
}

impl fmt::Debug for PrefetchJob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PrefetchJob").field("commands", &self.commands).finish_non_exhaustive()
    }
}
