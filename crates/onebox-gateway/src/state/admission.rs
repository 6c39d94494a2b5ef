//! Lets calls wait for their admission. `onebox_client::admission` makes the decisions.

use std::sync::{Mutex, PoisonError};

use onebox_client::admission::{Admission, Arrival, CallKind, Decision, Ending, Ticket};
use onebox_service::MethodId;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::backend::{Answer, Call, Consistency};
use crate::request::problem::Problem;
use crate::state::gateway::Gateway;

type Waiter = oneshot::Sender<Decision>;

/// The calls that are in flight or wait.
pub(crate) struct CallQueues {
    started: Instant,
    admission: Mutex<Admission<Waiter>>,
}

/// The place of a call in its queue, until this value is dropped.
pub(crate) struct Place<'g> {
    gateway: &'g Gateway,
    ticket: Option<Ticket>,
    ending: Ending,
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
        let mut place = Place { gateway, ticket: None, ending: Ending::Unanswered };
        let Some(partition) = gateway.backend.partition_for(tenant, consistency) else {
            return Ok(place);
        };
        let queues = &gateway.call_queues;
        let kind = kind_of(gateway, method, consistency);
        let arrival =
            Arrival { partition, kind, tenant, method, deadline: queues.micros(deadline) };
        let mut decided = None;
        let waiter = || {
            let (waiter, decision) = oneshot::channel();
            decided = Some(decision);
            waiter
        };
        place.ticket = Some(queues.step(|admission, now| admission.arrive(now, arrival, waiter)));
        if let Some(decided) = decided {
            let arrived = Instant::now();
            let decision = timeout_at(deadline, decided).await;
            gateway.metrics.admission_wait.observe(arrived.elapsed().as_secs_f64());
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
        self.ending = Ending::Unanswered;
        let answer = self.gateway.backend.call(call).await;
        self.end(Ending::Answered);
        answer
    }

    fn end(&mut self, ending: Ending) {
        if let Some(ticket) = self.ticket.take() {
            self.gateway.call_queues.step(|admission, now| admission.end(now, ticket, ending));
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.end(self.ending);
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
