//! Lets calls wait for their admission. `onebox_client::admission` makes the decisions.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use onebox_client::admission::{Admission, Arrival, CallKind, Decision, Ending, Ticket};
use onebox_service::MethodId;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::backend::{Answer, Call, Consistency, Pending};
use crate::erased;
use crate::request::problem::Problem;
use crate::state::gateway::Gateway;

/// The time for which a read may continue without its caller. Most reads end within it.
const ABANDONED_READ_TIME_MAX: Duration = Duration::from_millis(100);
/// The time in which a node ends a read for which nobody waits.
const READ_ENDING_TIME: Duration = Duration::from_millis(500);

type Waiter = oneshot::Sender<Decision>;

/// The calls that are in flight or wait.
pub(crate) struct CallQueues {
    started: Instant,
    admission: Mutex<Admission<Waiter>>,
}

/// The place of a call in its queue, until this value is dropped and the call has ended.
pub(crate) struct Place<'g> {
    gateway: &'g Gateway,
    ticket: Option<Ticket>,
    ending: Ending,
    waits_since: Option<Instant>,
    running: Option<Pending<Answer>>,
    is_read: bool,
}

impl Default for CallQueues {
    fn default() -> CallQueues {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        CallQueues { started: Instant::now(), admission: Mutex::new(Admission::new(processors)) }
    }
}

impl CallQueues {
    fn micros(&self, at: Instant) -> u64 {
        at.saturating_duration_since(self.started).as_micros() as u64
    }

    fn step<T>(&self, input: impl FnOnce(&mut Admission<Waiter>, u64) -> T) -> T {
        let mut admission = self.admission.lock().unwrap_or_else(PoisonError::into_inner);
        let result = input(&mut admission, self.micros(Instant::now()));
        let decisions = admission.take_decisions();
        drop(admission);
        // A call whose caller has just left ends its own ticket.
        decisions.into_iter().for_each(|(waiter, decision)| _ = waiter.send(decision));
        result
    }
}

impl<'g> Place<'g> {
    /// Waits until a call may begin. Its body must have arrived, so that a slow sender keeps no place.
    pub(crate) async fn wait(
        gateway: &'g Gateway,
        method: MethodId,
        tenant: &str,
        consistency: &Consistency,
        deadline: Instant,
    ) -> Result<Place<'g>, Box<Problem>> {
        let mut place = Place {
            gateway,
            ticket: None,
            ending: Ending::Unanswered,
            waits_since: None,
            running: None,
            is_read: gateway.schema().info(method).read_only,
        };
        let Some(partition) = gateway.backend.partition_for(tenant, consistency) else {
            return Ok(place);
        };
        let queues = &gateway.call_queues;
        let kind = kind_of(gateway, method, consistency);
        let distance = match kind {
            CallKind::Write | CallKind::Parallel => {
                gateway.backend.distance(partition).as_micros() as u64
            }
            CallKind::Local => 0,
        };
        let arrival = Arrival {
            partition,
            kind,
            tenant,
            method,
            deadline: queues.micros(deadline),
            distance,
        };
        let mut decided = None;
        let waiter = || {
            let (waiter, decision) = oneshot::channel();
            decided = Some(decision);
            waiter
        };
        place.ticket = Some(queues.step(|admission, now| admission.arrive(now, arrival, waiter)));
        if let Some(decided) = decided {
            place.waits_since = Some(Instant::now());
            let decision = timeout_at(deadline, decided).await;
            place.count_wait();
            if !matches!(decision, Ok(Ok(Decision::Admitted))) {
                gateway.metrics.requests_shed.inc();
                gateway.backend.count_shed(partition);
                return Err(Problem::overloaded("calls of this method"));
            }
        }
        place.ending = Ending::Rejected;
        Ok(place)
    }

    /// Passes the call to the node.
    pub(crate) async fn call(mut self, call: Call) -> Answer {
        let answer = self.running.insert(self.gateway.backend.call(call)).await;
        (self.running, self.ending) = (None, Ending::Answered);
        answer
    }

    fn count_wait(&mut self) {
        if let Some(since) = self.waits_since.take() {
            self.gateway.metrics.admission_wait.observe(since.elapsed().as_secs_f64());
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.count_wait();
        let Some(ticket) = self.ticket else { return };
        let queues = &self.gateway.call_queues;
        if let Some(running) = self.running.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            // Callers that leave early would otherwise fill the leader's queue without a limit.
            let queues = Arc::clone(queues);
            let is_read = self.is_read;
            runtime.spawn(erased::task(async move {
                if !is_read {
                    running.await;
                } else if timeout(ABANDONED_READ_TIME_MAX, running).await.is_err() {
                    // The timeout has dropped the call, which ends its query.
                    sleep(READ_ENDING_TIME).await;
                }
                queues.step(|admission, now| admission.end(now, ticket, Ending::Unanswered));
            }));
        } else {
            queues.step(|admission, now| admission.end(now, ticket, self.ending));
        }
    }
}

fn kind_of(gateway: &Gateway, method: MethodId, consistency: &Consistency) -> CallKind {
    let is_parallel =
        gateway.schema().info(method).read_only || gateway.service.preparation(method).is_some();
    match consistency {
        Consistency::AtLeast(_) | Consistency::Stale | Consistency::Rerun => CallKind::Local,
        Consistency::Linearizable if is_parallel => CallKind::Parallel,
        Consistency::Linearizable => CallKind::Write,
    }
}
