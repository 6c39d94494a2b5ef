//! Runs a call whose feature has the steps `read`, `prepare` and `finish`.
//!
//! Invariant: the secret fields of the request stay on this node. The read and the write are
//! ordinary requests to the leader, so a gateway node takes the same path.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use onebox_gateway::{Answer, Call, Pending};
use onebox_replica::Consistency;
use onebox_service::{Code, Entropy, Outcome, Preparation, Reason, Refusal};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::backend::NodeBackend;
use super::calls::{refused_locally, send_to_tenant};
use crate::directory::identity::entropy;
use crate::machine::clocks::micros;
use crate::machine::mutex::lock;
use crate::partition::handle::{PartitionHandle, ReadRequest};
use crate::partitions::{Partitions, redirects};
use crate::telemetry::traces::is_failure;
use crate::telemetry::traffic::Calls;

/// Calls of one tenant that wait for a thread or use one. Further calls are rejected as overload.
const PREPARING_PER_TENANT_MAX: usize = 256;

pub(super) fn start(backend: &NodeBackend, steps: Preparation, call: Call) -> Pending<Answer> {
    let (partitions, threads) =
        (Arc::clone(&backend.partitions), Arc::clone(&backend.prepare_threads));
    let until = Instant::now() + call.deadline;
    Box::pin(async move {
        let prepared = timeout_at(until, prepare(&partitions, &threads, steps, &call)).await;
        let late = "the deadline passed while the request was prepared; the request had no effect";
        // The read has cached the placement of the tenant.
        let handle = partitions.of_tenant(&call.tenant);
        let (steps, request) = match prepared {
            Ok(Ok(prepared)) => prepared,
            Ok(Err(refusal)) => return unprepared(&handle, refusal),
            Err(_) => {
                return unprepared(&handle, Refusal::platform(Code::DeadlineExceeded, late));
            }
        };
        let signer = handle.client_ids.signer(&call.tenant);
        let deadline = until.saturating_duration_since(Instant::now());
        let answer =
            send_to_tenant(&partitions, Call { body: request.clone(), deadline, ..call }).await;
        let finish =
            |response: Vec<u8>| steps.finish(&**partitions.service(), &request, &response, &signer);
        Answer { outcome: answer.outcome.and_then(finish), ..answer }
    })
}

/// Ends a call before its write, which would otherwise add the call to the traffic.
fn unprepared(handle: &PartitionHandle, refusal: Refusal) -> Answer {
    let failed = u64::from(refusal.kind.is_empty() && is_failure(refusal.code));
    handle.tracer().count(Calls { succeeded: 0, refused: 1 - failed, failed }, None);
    refused_locally(handle, refusal)
}

/// Returns the steps of the version that has run `read`, and the request for the feature.
async fn prepare(
    partitions: &Partitions,
    threads: &PrepareThreads,
    steps: Preparation,
    call: &Call,
) -> Outcome<(Preparation, Vec<u8>)> {
    let (service, tenant) = (Arc::clone(partitions.service()), &call.tenant);
    let (handle, public) = (partitions.of_tenant(tenant), steps.public_part(&*service, &call.body));
    let read = |handle, _| read(handle, call, public.clone());
    let input = redirects::follow(partitions, tenant, call.deadline, read).await?;
    let steps = steps.after_read(&input);
    let (request, signer) = (call.body.clone(), handle.client_ids.signer(tenant));
    let work = move || {
        let seed = entropy::<32>().map_err(unavailable)?;
        steps.prepare(&*service, &request, &input, Entropy::new(&seed), &signer)
    };
    // A flood of logins must not fill the queue of another method.
    let method = partitions.service().schema().info(call.method).name;
    threads.run(&format!("{tenant}/{method}"), work).await?.map(|request| (steps, request))
}

async fn read(handle: Arc<PartitionHandle>, call: &Call, body: Vec<u8>) -> Outcome<Vec<u8>> {
    let read = ReadRequest {
        tenant: call.tenant.clone(),
        method: call.method,
        caller: call.caller.clone(),
        body: body.into(),
        consistency: Consistency::Linearizable,
        deadline: handle.uptime().saturating_add(micros(call.deadline)),
    };
    handle.read(read).await.expect("the client completes every call").outcome
}

fn unavailable(error: impl std::fmt::Display) -> Refusal {
    Refusal::platform(Code::Unavailable, format!("cannot prepare the request: {error}; retry"))
}

/// Limits the threads that run `prepare`. Only one call of each tenant waits for a thread, so the
/// tenants take turns.
pub(crate) struct PrepareThreads {
    threads: Arc<Semaphore>,
    /// The queue of each tenant and method. Each call holds a reference.
    queues: Mutex<HashMap<String, Arc<Semaphore>>>,
}

impl PrepareThreads {
    pub(crate) fn new(threads: usize) -> Arc<PrepareThreads> {
        let threads = Arc::new(Semaphore::new(threads.max(1)));
        Arc::new(PrepareThreads { threads, queues: Mutex::default() })
    }

    async fn run<T: Send + 'static>(
        &self,
        tenant: &str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Outcome<T> {
        let queue = self.enter_queue(tenant)?;
        let first = queue.acquire().await;
        let thread = Arc::clone(&self.threads).acquire_owned().await;
        drop(first);
        let done = tokio::task::spawn_blocking(move || {
            // The thread stays busy if the caller gives up.
            let _thread = thread;
            work()
        });
        done.await.map_err(unavailable)
    }

    fn enter_queue(&self, tenant: &str) -> Outcome<Arc<Semaphore>> {
        let mut queues = lock(&self.queues);
        queues.retain(|_, queue| Arc::strong_count(queue) > 1);
        let queue = queues.entry(tenant.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(1)));
        if Arc::strong_count(queue) > PREPARING_PER_TENANT_MAX {
            let message = format!(
                "this node prepares {PREPARING_PER_TENANT_MAX} requests of {tenant:?} already; \
                 retry later, or raise prepare_threads"
            );
            return Err(Reason::Overloaded.refusal(message));
        }
        Ok(Arc::clone(queue))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_tenant_with_a_full_queue_delays_another_tenant_by_one_call() {
        let (threads, order) = (PrepareThreads::new(1), Arc::new(Mutex::new(Vec::new())));
        let busy = threads.threads.acquire().await;
        let mut calls = tokio::task::JoinSet::new();
        for tenant in std::iter::repeat_n("loud", PREPARING_PER_TENANT_MAX + 1).chain(["quiet"]) {
            let (threads, order) = (Arc::clone(&threads), Arc::clone(&order));
            calls
                .spawn(async move { threads.run(tenant, move || lock(&order).push(tenant)).await });
            tokio::task::yield_now().await;
        }
        drop(busy);
        assert_eq!(calls.join_all().await.iter().filter(|call| call.is_err()).count(), 1);
        assert_eq!(lock(&order)[..3], ["loud", "quiet", "loud"]);
    }
}
