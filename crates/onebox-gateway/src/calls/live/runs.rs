//! Runs a live query once for all of its clients, and again whenever its result can have changed.

use std::sync::Arc;
use std::time::Duration;

use onebox_service::attempt::WatchId;
use onebox_service::caller::needs_caller;
use onebox_service::{Code, MethodId, Reason};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::backend::{Answer, Call, Consistency};
use crate::bounds::limits::RETRY_AFTER;
use crate::erased;
use crate::protocols::json;
use crate::request::problem::Problem;
use crate::state::gateway::Gateway;
use crate::state::live_queries::{Latest, Message, Query, Run};

/// The shortest time between two runs of a query. If it takes long, the pause is longer.
const RUN_INTERVAL: Duration = Duration::from_millis(100);

/// The part of the time in which a slow query runs: one fifth.
const PAUSE_PER_RUN: u32 = 4;

/// The time of a run includes its wait, as in a failover, which must not keep a watch stale.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The time limit of a run.
const RUN_TIME_MAX: Duration = Duration::from_secs(10);

/// The time of one wait for a change.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Returns the results of a query, beginning with the last one if another client has started it.
pub(super) fn subscribe(gateway: &Arc<Gateway>, query: Query) -> watch::Receiver<Latest> {
    let mut queries = gateway.live_queries.lock();
    if let Some(sender) = queries.get(&query) {
        let mut receiver = sender.subscribe();
        receiver.mark_changed();
        return receiver;
    }
    let (sender, receiver) = watch::channel(None);
    queries.insert(query.clone(), sender.clone());
    drop(queries);
    gateway.metrics.live_queries.inc();
    erased::spawn(Runs { gateway: Arc::clone(gateway), query, sender }.run_while_watched());
    receiver
}

/// Returns the message with a response.
pub(super) fn message_of(
    gateway: &Gateway,
    method: MethodId,
    answer: Answer,
) -> Result<Message, Box<Problem>> {
    let response = answer.outcome.map_err(|it| Problem::from_refusal(it, answer.retry_after))?;
    let json = json::response_json(gateway, method, &response)?.bytes;
    Message::of_response(gateway, &json).ok_or_else(|| Problem::overloaded("response bytes"))
}

/// Returns true if a query can succeed without a change of its rows. An exceeded limit is a result.
pub(super) fn is_temporary(problem: &Problem) -> bool {
    problem.retry_after.is_some() || problem.refusal.code == Code::DeadlineExceeded
}

/// Returns a random pause, so that refused queries do not return together.
pub(super) fn retry_pause() -> Duration {
    RETRY_AFTER * fastrand::u32(50..150) / 100
}

/// After its drop, also by a panic, the streams of the clients end.
struct Runs {
    gateway: Arc<Gateway>,
    query: Query,
    sender: watch::Sender<Latest>,
}

impl Runs {
    async fn run_while_watched(self) {
        let unwatched = async {
            while !self.gateway.live_queries.remove_if_unused(&self.query) {
                self.sender.closed().await;
            }
        };
        tokio::select! {
            () = unwatched => {}
            _ = self.run_at_changes() => {}
        }
    }

    /// Ends if the node stops, or if the query cannot be shared.
    async fn run_at_changes(&self) -> Option<()> {
        let Gateway { backend, live_queries, metrics, .. } = &*self.gateway;
        let Query { ref tenant, method, ref body, ref caller } = self.query;
        let id = WatchId::of(tenant, self.gateway.schema().info(method).name, caller, body);
        let slots = live_queries.slots_of(tenant);
        let mut publications = live_queries.publications.follow(&self.gateway.service);
        loop {
            let slot = slots.acquire().await;
            publications.mark_unchanged();
            let started = Instant::now();
            let call = Call {
                method,
                tenant: tenant.clone(),
                key: None,
                caller: caller.clone(),
                consistency: Consistency::Rerun,
                deadline: RUN_TIME_MAX,
                body: body.clone(),
                trace: None,
            };
            let answer = backend.call(call).await;
            drop(slot);
            metrics.live_query_runs.inc();
            if caller.is_withheld()
                && answer.outcome.as_ref().is_err_and(|it| *it == needs_caller())
            {
                live_queries.stop_sharing(method);
                return None;
            }
            // The limit of time can be exceeded once, for example with a cold cache.
            let is_over_limit =
                answer.outcome.as_ref().is_err_and(|it| it.code == Code::ResourceExhausted);
            let Some(position) = self.publish(answer) else {
                sleep(retry_pause()).await;
                backend.accepts_streams().then_some(())?;
                continue;
            };
            let next_run =
                Instant::now() + (started.elapsed() * PAUSE_PER_RUN).clamp(RUN_INTERVAL, PAUSE_MAX);
            loop {
                let changed = backend.query_changed(tenant.clone(), position.clone(), id, WAIT_MAX);
                let is_changed = tokio::select! {
                    is_changed = changed => is_changed?,
                    Ok(()) = publications.changed() => true,
                };
                if is_changed || is_over_limit {
                    break;
                }
            }
            tokio::time::sleep_until(next_run).await;
        }
    }

    /// Passes an answer to the clients. Returns its position if it is a result.
    fn publish(&self, answer: Answer) -> Option<String> {
        let position = Some(answer.position.clone());
        let has_login_ended =
            answer.outcome.as_ref().is_err_and(|it| Reason::LoginEnded.explains(it));
        let (message, position) = match message_of(&self.gateway, self.query.method, answer) {
            Ok(message) => (message, position),
            Err(it) if is_temporary(&it) => {
                (Message::of_problem(&self.gateway, "waiting", &it), None)
            }
            Err(it) => (Message::of_problem(&self.gateway, "problem", &it), position),
        };
        // A client whose first response is newer than the last run needs an equal result, too.
        self.sender.send_replace(Some(Run {
            message,
            position: position.clone(),
            ended: Instant::now(),
            has_login_ended,
        }));
        position
    }
}

impl Drop for Runs {
    fn drop(&mut self) {
        self.gateway.metrics.live_queries.dec();
        let mut queries = self.gateway.live_queries.lock();
        if queries.get(&self.query).is_some_and(|sender| sender.same_channel(&self.sender)) {
            queries.remove(&self.query);
        }
    }
}
