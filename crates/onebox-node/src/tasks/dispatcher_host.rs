//! Runs the [`Dispatcher`] of a partition, and performs its actions.
//!
//! The dispatcher has a thread of its own, because it reads rows from the disk. The actions run on
//! the network threads.

use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox_gateway::{Backend, EventsQuery, SharedPort, erased};
use onebox_replica::capabilities::deliveries::dispatcher::{
    Action, Answer, Completion, Dispatcher, DispatcherConfig, Failure, FailureKind, TaskId,
};
use onebox_service::delivery::{BATCH_BYTES, DeliveryCommand, Operation};
use onebox_service::{Schema, pushed};
use tokio::runtime::Handle;

use crate::kafka::Kafka;
use crate::machine::beat;
use crate::outgoing_http::OutgoingHttp;
use crate::partition::handle::PartitionHandle;
use crate::tasks::census::CensusTaker;
use crate::transports::Transports;

/// The interval between two searches for new work. Polling costs a write nothing, unlike a wake-up.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The same interval on a follower, and on a leader that has had no work for [`IDLE_AFTER`].
const IDLE_INTERVAL: Duration = Duration::from_millis(250);
const IDLE_AFTER: Duration = Duration::from_secs(2);
/// The same interval on an idle leader without tasks, whose bell rings at the next entry.
const RESTING_INTERVAL: Duration = Duration::from_secs(2);
/// The deadline of a command.
const COMMAND_TIME_MAX: Duration = Duration::from_secs(5);
/// The shortest time between two warnings about failed actions.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The services and webhooks that the dispatchers of a node can reach.
pub(crate) struct Destinations {
    pub(crate) own: Arc<dyn Backend>,
    /// The other services of this process.
    pub(crate) port: Option<Arc<SharedPort>>,
    pub(crate) http: Arc<OutgoingHttp>,
    pub(crate) kafka: Kafka,
    pub(crate) transports: Transports,
}

/// Dispatches until the node stops, or has deleted its replica.
pub(crate) fn run(
    handle: &Arc<PartitionHandle>,
    destinations: &Arc<Destinations>,
    runtime: &Handle,
) {
    let is_home = onebox_client::home_partition("default", handle.homes) == handle.partition;
    let mut dispatcher = Dispatcher::new(&**handle.service(), DispatcherConfig::default(), is_home);
    destinations.http.call_limits().for_each(|(name, max)| dispatcher.limit_calls(name, max));
    // The dispatcher limits the number of actions in progress, and with it this queue.
    let (sender, completions) = crossbeam_channel::unbounded::<(TaskId, Completion)>();
    let mut census = CensusTaker::default();
    let mut warned_at: Option<Instant> = None;
    let mut may_warn = || {
        let is_due = warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        warned_at = if is_due { Some(Instant::now()) } else { warned_at };
        is_due
    };
    let (mut interval, mut busy_at, mut polled_at) = (POLL_INTERVAL, Instant::now(), None);
    while !handle.is_stopping() && !handle.is_vacant() {
        let first = crossbeam_channel::select! {
            recv(completions) -> completed => completed.ok(),
            recv(handle.dispatcher_bell.rings()) -> _ => None,
            default(interval) => None,
        };
        let published = Some(handle.published());
        if std::mem::replace(&mut polled_at, published) != published
            || first.as_ref().is_some_and(|(_, it)| !matches!(it, Completion::Read(_)))
        {
            busy_at = Instant::now();
            census.note_change();
        }
        let (leads, is_idle) = (handle.view_of_leader().is_some(), busy_at.elapsed() > IDLE_AFTER);
        interval = if leads && !is_idle { POLL_INTERVAL } else { IDLE_INTERVAL };
        handle.dispatcher_bell.set_armed(leads && is_idle);
        for (id, completion) in first.into_iter().chain(completions.try_iter()) {
            if let Completion::Failed(Failure { error, kind, .. }) = &completion
                && !matches!(kind, FailureKind::Repartitioned(_))
                && !handle.is_stopping()
                && may_warn()
            {
                tracing::warn!(
                    kind = ?id.kind,
                    name = id.name,
                    tenant = id.tenant.0,
                    error,
                    "a delivery failed; see `subscription list`, `consumer list`, `messages` and \
                     `outside-calls`"
                );
            }
            // The body is left out, because it can contain data of the tenant.
            if let Completion::Answered(Answer {
                status: status @ (300..=399 | 401 | 403 | 429 | 500..),
                ..
            }) = completion
                && may_warn()
            {
                tracing::warn!(name = id.name, status, "a call failed; see `outside-calls`");
            }
            dispatcher.complete(handle.uptime(), id, completion);
        }
        // The loop outlives a fault, because a snapshot may replace the faulty state.
        if let Err(fault) = census.step(handle) {
            handle.report_fault(fault);
            continue;
        }
        let Some(view) = handle.view_for_deliveries() else { continue };
        dispatcher.set_log_time(handle.log_time_estimate());
        if let Err(fault) = dispatcher.follow_pushes(&**handle.service(), &view) {
            handle.report_fault(fault);
            continue;
        }
        let polled = dispatcher.poll(handle.uptime(), &view, &mut |id, action| {
            let (destinations, sender) = (Arc::clone(destinations), sender.clone());
            let handle = Arc::clone(handle);
            // The receiver is gone once the node has stopped.
            runtime.spawn(erased::task(async move {
                drop(sender.send((id, destinations.perform(&handle, action).await)))
            }));
        });
        if let Err(fault) = polled {
            handle.report_fault(fault);
        }
        // An entry that was published before the bell was armed has not rung it.
        let is_unchanged = polled_at == Some(handle.published());
        if leads && is_idle && is_unchanged && dispatcher.is_idle() && census.is_current() {
            interval = beat::until_next(RESTING_INTERVAL);
        }
    }
}

impl Destinations {
    async fn perform(&self, handle: &PartitionHandle, action: Action) -> Completion {
        let result = match action {
            Action::Call { call, micros_left } => {
                let schema = || active_schema(handle);
                let left = Duration::from_micros(micros_left);
                let is_pushed = handle.service().pushed().is_some();
                return self.http.call_endpoint(schema, is_pushed, *call, left).await;
            }
            Action::Produce(batch) => return self.kafka.produce(batch).await,
            Action::Fetch(fetch) => {
                return self.kafka.fetch(Arc::clone(self.own.service()), fetch).await;
            }
            Action::Post(post) => return self.transports.post(post).await,
            Action::Execute(to, command) => match (self.local(&to.service), command) {
                (Some(local), command) => local.deliver(to.tenant, command, COMMAND_TIME_MAX).await,
                (None, DeliveryCommand { operation: Some(Operation::Receive(batch)), .. }) => {
                    self.http.send_messages(&to, &batch).await
                }
                (None, _) => unreachable!("other services receive only messages"),
            }
            .map(Completion::Executed),
            Action::Read(from, read) => match self.local(&from.service) {
                Some(local) => local.events(from.tenant, EventsQuery::of(read, BATCH_BYTES)).await,
                None => self.http.read_events(&from, &read).await,
            }
            .map(Completion::Read),
        };
        result.unwrap_or_else(Completion::from)
    }

    /// Returns a service of this process.
    fn local(&self, service: &str) -> Option<Arc<dyn Backend>> {
        if service == self.own.service().schema().name {
            return Some(Arc::clone(&self.own));
        }
        self.port.as_ref()?.backend(service)
    }
}

fn active_schema(handle: &PartitionHandle) -> Result<&'static Schema, String> {
    let view = handle.published_view().ok_or("the replica is closed")?;
    pushed::active_schema(&**handle.service(), &view).map_err(|fault| fault.to_string())
}
