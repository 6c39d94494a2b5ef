//! The gateway's backend: sends each request to the partition of its tenant.

pub(crate) mod prepared_call;
pub(crate) mod redirects;
pub(crate) mod usage;
mod write_batch;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::{
    Access, AdminRequest, Answer, Backend, BatchAnswer, Call, Consistency, EventsQuery, Health,
    Page, Pending, Rejection, RequestOutcome, SpecRunner,
};
use onebox_replica::event_search::EventPosition;
use onebox_replica::request_ids::RequestOwner;
use onebox_replica::tenant_move::{Location, Residence, Step};
use onebox_replica::{self as replica, EndedTimelines};
use onebox_service::attempt::{Command, Reply, RequestId, RequestStatus};
use onebox_service::delivery::{
    DeliveryCommand, DeliveryResponse, EventsPage, Operation, SubscriptionAction,
    SubscriptionCommand,
};
use onebox_service::usage::{Quota, QuotaChange, UsageReport};
use onebox_service::{Caller, Code, Refusal, Service, TenantId, Timestamp};
use onebox_store::LogIndex;
use prometheus_client::registry::Registry;
use prost::Message;
use tokio::sync::oneshot;
use tokio::time::Instant;

use self::redirects::{Redirects, is_unknown_tenant};
use crate::access::authentication::{self, Authentication};
use crate::access::client_ids::{ClientIds, Position};
use crate::admin_api::AdminApi;
use crate::machine::clocks::{Clocks, micros};
use crate::outgoing_http::new_secret;
use crate::partition::event_feed::{EventFormat, EventsRead, Found};
use crate::partition::handle::{
    Completed, PartitionHandle, READ_ID_PREFIX, ReadRequest, refusal_of,
};
use crate::partition::partitions::Partitions;
use crate::partition::residences;
use crate::roles::gateway_node::event_reads::EventReads;
use crate::routing::metrics::NodeMetrics;
use crate::tasks::mover;
use crate::telemetry::traces::RunningCalls;

/// The interval between two queries for a request status while the partition has no leader.
const STATUS_RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// The time for which the local replicas may disagree about the partition of a tenant.
const FIND_TIME_MAX: Duration = Duration::from_secs(5);

/// The node, as the gateway sees it.
pub(crate) struct NodeBackend {
    pub(crate) partitions: Arc<Partitions>,
    /// Runs specs that clients send. `None` if the node does not accept them.
    pub(crate) specs: Option<Arc<dyn SpecRunner>>,
    /// The pages besides the routes of the service.
    pub(crate) pages: Vec<Page>,
    pub(crate) prepare_threads: Arc<prepared_call::PrepareThreads>,
    pub(crate) replicas: Replicas,
    pub(crate) authentication: Authentication,
}

/// The location of the replicas that have the events.
pub(crate) enum Replicas {
    /// On this node, in the directory `data`.
    Local { event_format: EventFormat, data: PathBuf, admin: Arc<AdminApi> },
    /// On other nodes. This is a gateway node.
    Remote(EventReads),
}

impl Backend for NodeBackend {
    fn specs(&self) -> Option<Arc<dyn SpecRunner>> {
        self.specs.clone()
    }

    fn pages(&self) -> Vec<Page> {
        [&self.pages[..], self.authentication.login_pages()].concat()
    }

    fn authenticate(&self, token: Option<&str>) -> Result<Access, Refusal> {
        let access = self.authentication.check(token, &self.partitions.first().api_keys());
        access.map_err(|refusal| {
            if authentication::is_api_key(token) && !self.partitions.health().ready {
                let message = "this node is not ready, and may not know all API keys yet";
                return Refusal::platform(Code::Unavailable, message);
            }
            refusal
        })
    }

    fn register_metrics(&self, registry: &mut Registry) {
        let Replicas::Local { data, .. } = &self.replicas else { return };
        let (partitions, data) = (Arc::clone(&self.partitions), data.clone());
        registry.register_collector(Box::new(NodeMetrics { partitions, data }));
    }

    fn service(&self) -> &Arc<dyn Service> {
        self.partitions.service()
    }

    fn call(&self, call: Call) -> Pending<Answer> {
        if let Some(steps) = self.service().preparation(call.method) {
            return prepared_call::start(self, steps, call);
        }
        send_to_tenant(&self.partitions, call)
    }

    fn write_batch(&self, calls: Vec<Call>) -> Pending<Vec<BatchAnswer>> {
        write_batch::send(&self.partitions, calls)
    }

    fn traces(&self, slow: Duration) -> Option<Vec<u8>> {
        let handle = self.partitions.first();
        Some(handle.tracer().report(handle.uptime(), slow).to_string().into_bytes())
    }

    fn trace_rejection(&self, rejection: Rejection<'_>) {
        let handle = self.partitions.of_tenant(rejection.tenant);
        handle.tracer().add_rejection(handle.partition, rejection);
    }

    fn accepts_streams(&self) -> bool {
        !self.partitions.all().any(|handle| handle.is_stopping())
    }

    fn create_tenant(
        &self,
        caller: Caller,
        name: String,
        partition: Option<u32>,
        deadline: Duration,
    ) -> Pending<Answer> {
        let (partitions, until) = (Arc::clone(&self.partitions), Instant::now() + deadline);
        Box::pin(async move {
            let message = format!("tenant {name:?} exists already");
            let mut answer = create_tenant(partitions, caller.name, name, partition, until).await;
            // Only a move leaves a placement outside the home partition.
            if answer.outcome.as_ref().is_err_and(|refusal| refusal.tenant_partition().is_some()) {
                answer.outcome = Err(Refusal::platform(Code::AlreadyExists, message));
            }
            answer
        })
    }

    fn usage(
        &self,
        after: Option<String>,
        deadline: Duration,
    ) -> Pending<Result<UsageReport, Refusal>> {
        Box::pin(usage::report(Arc::clone(&self.partitions), after, Instant::now() + deadline))
    }

    fn change_quota(
        &self,
        change: QuotaChange,
        deadline: Duration,
    ) -> Pending<Result<Quota, Refusal>> {
        Box::pin(usage::change_quota(
            Arc::clone(&self.partitions),
            change,
            Instant::now() + deadline,
        ))
    }

    fn outcome(
        &self,
        tenant: String,
        caller: Caller,
        request_id: String,
        deadline: Duration,
    ) -> Pending<Result<RequestOutcome, Refusal>> {
        if request_id.starts_with(READ_ID_PREFIX) {
            return Box::pin(std::future::ready(Ok(RequestOutcome::NoEffect)));
        }
        let owner = RequestOwner { tenant: &tenant, caller: &caller.name };
        let Some((handle, id)) = self.partitions.of_request(owner, &request_id) else {
            let message = format!(
                "the tenant {tenant:?} has no request of this caller with this id; send the \
                 Onebox-Request-Id of a response, with the tenant and the token of its request"
            );
            let refusal = Refusal::platform(Code::NotFound, message);
            return Box::pin(std::future::ready(Err(refusal)));
        };
        Box::pin(request_outcome(Arc::clone(handle), id, Instant::now() + deadline))
    }

    fn events(&self, tenant: String, query: EventsQuery) -> Pending<Result<EventsPage, Refusal>> {
        let format = match &self.replicas {
            Replicas::Local { event_format, .. } => Arc::clone(event_format),
            Replicas::Remote(reads) => return Box::pin(reads.clone().events(tenant, query)),
        };
        let partitions = Arc::clone(&self.partitions);
        Box::pin(async move { read_events(&partitions, &format, &tenant, query).await })
    }

    fn deliver(
        &self,
        tenant: String,
        mut command: DeliveryCommand,
        deadline: Duration,
    ) -> Pending<Result<DeliveryResponse, Refusal>> {
        let partitions = Arc::clone(&self.partitions);
        Box::pin(async move {
            let internal = |error| Refusal::platform(Code::Internal, error);
            if let Some(Operation::Subscription(SubscriptionCommand { action })) =
                &mut command.operation
                && let Some(SubscriptionAction::Create(new)) = action
                && !new.url.is_empty()
            {
                new.secret = new_secret().map_err(internal)?;
            }
            let (response, ..) = deliver(&partitions, &tenant, &command, deadline).await?;
            DeliveryResponse::decode(&response[..]).map_err(|error| internal(error.to_string()))
        })
    }

    fn admin(&self, request: AdminRequest) -> Pending<Result<Vec<u8>, Refusal>> {
        let Replicas::Local { admin, .. } = &self.replicas else {
            let message = "a gateway node has no admin API; use the address of a data node";
            return Box::pin(std::future::ready(Err(Refusal::platform(Code::NotFound, message))));
        };
        Box::pin(Arc::clone(admin).handle(request))
    }

    fn find_position(
        &self,
        tenant: String,
        start: String,
        deadline: Duration,
    ) -> Pending<Result<String, Refusal>> {
        let format = match &self.replicas {
            Replicas::Local { event_format, .. } => Arc::clone(event_format),
            Replicas::Remote(reads) => {
                return Box::pin(reads.clone().find_position(tenant, start, deadline));
            }
        };
        let partitions = Arc::clone(&self.partitions);
        Box::pin(async move { find_position(&partitions, &format, &tenant, start, deadline).await })
    }

    fn changed(&self, tenant: String, position: String, wait: Duration) -> Pending<Option<bool>> {
        let format = match &self.replicas {
            Replicas::Local { event_format, .. } => Arc::clone(event_format),
            Replicas::Remote(reads) => {
                return Box::pin(reads.clone().changed(tenant, position, wait));
            }
        };
        let partitions = Arc::clone(&self.partitions);
        Box::pin(async move { changed(&partitions, &format, &tenant, &position, wait).await })
    }

    fn health(&self) -> Health {
        self.partitions.health()
    }

    fn position(&self) -> String {
        let handle = self.partitions.first();
        // With several partitions, the partition of the client's next request is not known. This
        // returns index 0, which every partition has reached.
        if handle.partitions == 1 {
            handle.position()
        } else {
            handle.client_ids.write(handle.partition, LogIndex(0))
        }
    }

    fn position_of(&self, request_id: &str) -> String {
        self.partitions
            .of_request_id(request_id)
            .map_or_else(|| self.position(), |handle| handle.position())
    }
}

/// Sends a call to a partition.
fn send(handle: &Arc<PartitionHandle>, call: Call) -> Pending<Answer> {
    let running = RunningCalls::begin(handle, std::slice::from_ref(&call));
    let Call { method, tenant, key, caller, body, consistency, deadline, trace: _ } = call;
    if !handle.service().schema().info(method).read_only {
        let command = Command::Call { tenant, method, body, key, caller };
        let receiver = handle.call(command, deadline);
        return Box::pin(traced_answer(Arc::clone(handle), running, receiver));
    }
    let consistency = match consistency {
        Consistency::Linearizable => replica::Consistency::Linearizable,
        Consistency::Rerun => replica::Consistency::Rerun,
        Consistency::Stale => replica::Consistency::AtLeast(LogIndex(0)),
        Consistency::AtLeast(token) => match read_position(handle, &tenant, &token) {
            Ok(index) => replica::Consistency::AtLeast(index),
            Err(refusal) => {
                return Box::pin(traced_answer(
                    Arc::clone(handle),
                    running,
                    handle.refuse_read(refusal),
                ));
            }
        },
    };
    let deadline = handle.uptime().saturating_add(micros(deadline));
    let body = body.into();
    let read = ReadRequest { tenant, method, body, consistency, deadline };
    Box::pin(traced_answer(Arc::clone(handle), running, handle.read(read)))
}

/// Returns the log index of a position token for the partition of a tenant.
fn read_position(handle: &PartitionHandle, tenant: &str, token: &str) -> Result<LogIndex, Refusal> {
    let refuse = |code, message| Err(Refusal::platform(code, message));
    let invalid = || format!("{token:?} is not a position; use the Onebox-Position of a response");
    let Some(position) = ClientIds::read(token) else {
        return refuse(Code::InvalidArgument, invalid());
    };
    let current = handle.client_ids.timeline;
    // Only positions from before a restore are on another timeline.
    let ended = if position.timeline == current {
        EndedTimelines::default()
    } else {
        handle.ended_timelines()
    };
    if position.timeline != current && !ended.has_timeline(position.timeline) {
        return refuse(Code::InvalidArgument, invalid());
    }
    // Every state has reached index 0, so the partition does not matter.
    if position.index == LogIndex(0) {
        return Ok(position.index);
    }
    if position.partition != handle.partition {
        let message =
            format!("the position {token:?} belongs to another partition than {tenant:?}");
        return refuse(Code::InvalidArgument, message);
    }
    if !ended.has_position(current, position.timeline, position.index) {
        let message = format!(
            "the position {token:?} is from before a restore, which did not contain its write; \
             repeat the read without a position"
        );
        return refuse(Code::FailedPrecondition, message);
    }
    Ok(position.index)
}

/// Sends a command to the leader of a tenant. Returns the response, its partition and its entry.
async fn deliver(
    partitions: &Partitions,
    tenant: &str,
    command: &DeliveryCommand,
    deadline: Duration,
) -> Result<(Vec<u8>, u32, LogIndex), Refusal> {
    let send = |handle: Arc<PartitionHandle>, deadline| async move {
        let command =
            Command::Delivery { tenant: tenant.to_owned(), body: command.encode_to_vec() };
        let completed = handle.call(command, deadline).await;
        let Completed { outcome, at, .. } = completed.expect("the client completes every call");
        outcome.map(|response| (response, handle.partition, at)).map_err(|refusal| {
            match refusal.code {
                // The usual text refers to a request id, which the sender of a command lacks.
                code @ (Code::Unknown | Code::DeadlineExceeded) => {
                    Refusal::platform(code, "no leader responded in time; a retry is safe")
                }
                _ => refusal,
            }
        })
    };
    redirects::follow(partitions, tenant, deadline, send).await
}

/// See [`Backend::find_position`].
async fn find_position(
    partitions: &Partitions,
    format: &EventFormat,
    tenant: &str,
    start: String,
    deadline: Duration,
) -> Result<String, Refusal> {
    let (handle, id) = find_tenant(partitions, tenant).await?;
    // This node may lag. The response of the leader has the position of the newest write.
    let list = DeliveryCommand::new("", Operation::List(()));
    let (_, partition, last) = deliver(partitions, tenant, &list, deadline).await?;
    if partition != handle.partition {
        return Err(residences::lagging());
    }
    let in_future = || {
        let message = format!("the position {start:?} is in the future; use now for new events");
        Err(Refusal::platform(Code::OutOfRange, message))
    };
    if ClientIds::read_event(&start).is_some() {
        let (of, _, after) = event_position(partitions, tenant, (&handle, id), &start).await?;
        let exists = of.partition != partition || after.entry <= last.next();
        return if exists { Ok(start) } else { in_future() };
    }
    let (handle, id, after) = match (&start[..], start.parse::<Timestamp>()) {
        ("beginning", _) => first_position(partitions, tenant, &handle, id).await?,
        ("now", _) => (handle, id, EventPosition { entry: last.next(), number: 0 }),
        (_, Ok(time)) => {
            let time = time.to_log_time().unwrap_or_default();
            if time > Clocks::start().read().wall {
                return in_future();
            }
            let (mut handle, mut id, _) = first_position(partitions, tenant, &handle, id).await?;
            let last = loop {
                let residence = residences::of(&handle, id).await?;
                match residence.next {
                    Some(next) if residence.left_at < time.0 => {
                        (handle, id, _) = start_of(partitions, tenant, next).await?;
                    }
                    Some(_) => break LogIndex(residence.last_entry),
                    None if handle.partition == partition => break last,
                    None => return Err(residences::lagging()),
                }
            };
            let entry = handle.events.first_entry_at(&handle, format, time, last).await?;
            (handle, id, EventPosition { entry, number: 0 })
        }
        (_, Err(_)) => {
            let message = format!(
                "{start:?} is not a position; use now, beginning, a time like \
                 2026-11-27T00:00:00Z, or the id of an event"
            );
            return Err(Refusal::platform(Code::InvalidArgument, message));
        }
    };
    Ok(handle.client_ids.write_event(handle.partition, id, after))
}

/// A position in the events that a tenant has under one id in one partition.
type EventCursor = (Arc<PartitionHandle>, TenantId, EventPosition);

/// Returns the position before the first event of a tenant, in the partition that created it.
async fn first_position(
    partitions: &Partitions,
    tenant: &str,
    handle: &PartitionHandle,
    id: TenantId,
) -> Result<EventCursor, Refusal> {
    let own = Location { partition: handle.partition, tenant: id.0, after_entry: 0 };
    start_of(partitions, tenant, residences::of(handle, id).await?.origin.unwrap_or(own)).await
}

async fn start_of(
    partitions: &Partitions,
    tenant: &str,
    location: Location,
) -> Result<EventCursor, Refusal> {
    let handle = partitions.get(location.partition).expect("tenants are in existing partitions");
    // After a restore, another tenant can have the id.
    if residences::find(handle, location.id()).await?.0 != tenant {
        let message = format!(
            "a restore has discarded the events of {tenant:?} in partition {}; read from now",
            location.partition
        );
        return Err(Refusal::platform(Code::FailedPrecondition, message));
    }
    let entry = LogIndex(location.after_entry).next();
    Ok((Arc::clone(handle), location.id(), EventPosition { entry, number: 0 }))
}

/// Returns the partition and the id of a tenant, from the state of this node.
pub(crate) async fn find_tenant(
    partitions: &Partitions,
    tenant: &str,
) -> Result<(Arc<PartitionHandle>, TenantId), Refusal> {
    let find = |handle: Arc<PartitionHandle>, _| async move {
        let id = handle.events.tenant(tenant).await;
        if is_unknown_tenant(&id) && handle.partition != partitions.home_of(tenant).partition {
            // The local replica may not have applied the tenant's arrival.
            mover::command(partitions, Step::Status, tenant, 0).await?;
            return Err(residences::lagging());
        }
        // The id may be from a cache, which an erasure does not clear.
        handle.check_not_erased(tenant)?;
        Ok((handle, id?))
    };
    redirects::follow(partitions, tenant, FIND_TIME_MAX, find).await
}

/// Returns the next events of a tenant, from the partition that recorded them.
async fn read_events(
    partitions: &Partitions,
    format: &EventFormat,
    tenant: &str,
    query: EventsQuery,
) -> Result<EventsPage, Refusal> {
    let EventsQuery { after, types, limit, bytes, wait } = query;
    let (handle, id) = find_tenant(partitions, tenant).await?;
    let (mut handle, mut id, mut after) = match after.as_deref() {
        None => first_position(partitions, tenant, &handle, id).await?,
        Some("now") => {
            // A node that has just started does not know yet that its last entries are committed.
            let last = handle.status().map_or(LogIndex(0), |status| status.replica.last);
            let entry = handle.published().max(last).next();
            (handle, id, EventPosition { entry, number: 0 })
        }
        Some(after) => event_position(partitions, tenant, (&handle, id), after).await?,
    };
    let (types, wait_until) = (&types[..], Instant::now() + wait);
    loop {
        let mut moves = handle.events.residences.changes();
        let residence = residences::of(&handle, id).await?;
        let subject = tenant;
        let read =
            EventsRead { tenant: id, subject, after, residence, types, limit, bytes, wait_until };
        let found = tokio::select! {
            found = handle.events.read(&handle, format, read) => found?,
            _ = moves.changed(), if residence.next.is_none() => continue,
        };
        match found {
            Found::Moved(next) => (handle, id, after) = start_of(partitions, tenant, next).await?,
            Found::Page(page) => return Ok(page),
        }
    }
}

/// Waits for the next event of a tenant after a position. See [`Backend::changed`].
async fn changed(
    partitions: &Partitions,
    format: &EventFormat,
    tenant: &str,
    position: &str,
    wait: Duration,
) -> Option<bool> {
    // The search caches the placement, which is missing if the query ran through a gateway node.
    let found = find_tenant(partitions, tenant).await;
    let handle = partitions.of_tenant(tenant);
    let wait_until = Instant::now() + wait;
    let position = ClientIds::read(position);
    if position.is_some_and(|position| position.partition != handle.partition) {
        // The tenant has moved.
        return (!handle.is_stopping()).then_some(true);
    }
    let last = position.map_or_else(|| handle.published(), |read| read.index);
    let after = EventPosition { entry: last.next(), number: 0 };
    let event = match found {
        Ok((_, id)) => {
            let (subject, types) = (tenant, &[][..]);
            let (limit, bytes, residence) = (1, 1, Residence::default());
            let read = EventsRead {
                tenant: id,
                subject,
                after,
                residence,
                types,
                limit,
                bytes,
                wait_until,
            };
            handle.events.read(&handle, format, read).await.map(|_| ())
        }
        Err(refusal) => Err(refusal),
    };
    if event.is_err() && !handle.is_stopping() {
        tokio::time::sleep_until(wait_until).await;
    }
    (!handle.is_stopping()).then(|| handle.published() > last)
}

/// Returns the position of an event whose id a client sent.
async fn event_position(
    partitions: &Partitions,
    name: &str,
    (serving, tenant): (&PartitionHandle, TenantId),
    id: &str,
) -> Result<EventCursor, Refusal> {
    let refuse = |code, message| Err(Refusal::platform(code, message));
    let invalid =
        || format!("{id:?} is not the id of an event; use an id that this service returned");
    let Some((Position { timeline, partition, .. }, of, event)) = ClientIds::read_event(id) else {
        return refuse(Code::InvalidArgument, invalid());
    };
    let Some(handle) = partitions.get(partition).cloned() else {
        return refuse(Code::InvalidArgument, invalid());
    };
    let can_move = handle.partitions > 1 && tenant != TenantId::DEFAULT;
    if (partition, of) != (serving.partition, tenant)
        && !(can_move && residences::find(&handle, of).await?.0 == name)
    {
        return refuse(
            Code::InvalidArgument,
            format!("the event {id:?} belongs to another tenant"),
        );
    }
    let current = handle.client_ids.timeline;
    if timeline == current {
        return Ok((handle, of, event));
    }
    let ended = handle.ended_timelines();
    if !ended.has_timeline(timeline) {
        return refuse(Code::InvalidArgument, invalid());
    }
    if !ended.has_position(current, timeline, event.last_entry()) {
        let message = format!(
            "the event {id:?} is from before a restore, which did not contain it; continue after \
             the last event that the backup contained"
        );
        return refuse(Code::FailedPrecondition, message);
    }
    Ok((handle, of, event))
}

/// Sends a call to the partition of its tenant, and follows redirects.
///
/// The call starts before the function returns, so that the reads of a stream run in parallel.
fn send_to_tenant(partitions: &Arc<Partitions>, mut call: Call) -> Pending<Answer> {
    let mut handle = partitions.of_tenant(&call.tenant);
    if handle.partitions == 1 {
        return send(&handle, call);
    }
    let is_read = handle.service().schema().info(call.method).read_only;
    // A position is valid only in its own partition, which either has the tenant or redirects.
    let named = match &call.consistency {
        Consistency::AtLeast(token) if is_read && call.tenant != "default" => {
            ClientIds::read(token)
                .filter(|position| position.index != LogIndex(0))
                .and_then(|position| partitions.get(position.partition))
        }
        Consistency::AtLeast(_)
        | Consistency::Linearizable
        | Consistency::Stale
        | Consistency::Rerun => None,
    };
    let has_position = named.is_some();
    handle = named.cloned().unwrap_or(handle);
    let (mut redirects, partitions) = (Redirects::within(call.deadline), Arc::clone(partitions));
    let mut pending = send(&handle, call.clone());
    Box::pin(async move {
        loop {
            let mut answer = pending.await;
            let home = partitions.home_of(&call.tenant);
            let is_missing = is_read
                && !matches!(call.consistency, Consistency::Linearizable)
                && handle.partition != home.partition
                && is_unknown_tenant(&answer.outcome);
            if let Some(next) = redirects.next(&partitions, &call.tenant, &mut answer.outcome) {
                handle = next;
                if has_position {
                    // The leader of the next partition has all writes before the move.
                    call.consistency = Consistency::Linearizable;
                }
            } else if is_missing && has_position {
                // `send` rejects the position, because it belongs to another partition.
                return send(home, call).await;
            } else if is_missing {
                // The replica may not have applied the tenant's arrival.
                call.consistency = Consistency::Linearizable;
            } else {
                return answer;
            }
            redirects.wait().await;
            pending = send(&handle, Call { deadline: redirects.time_left(), ..call.clone() });
        }
    })
}

/// Creates a tenant. If the tenant should be in another partition than its home partition, the home
/// partition first records this placement. A retry after a failure then finds the placement.
async fn create_tenant(
    partitions: Arc<Partitions>,
    caller: String,
    name: String,
    wanted: Option<u32>,
    until: Instant,
) -> Answer {
    let left = || until.saturating_duration_since(Instant::now());
    let home = partitions.home_of(&name);
    let create = |handle: &Arc<PartitionHandle>| {
        let receiver = handle.call(Command::CreateTenant { name: name.clone() }, left());
        answer(Arc::clone(handle), (name.clone(), caller.clone()), receiver)
    };
    let Some(partition) = wanted.filter(|wanted| *wanted != home.partition) else {
        let answer = create(home).await;
        return match partitions.record_placement(&name, &answer) {
            // An earlier request placed the tenant in another partition.
            Some(handle) if wanted.is_none() => create(&handle).await,
            Some(handle) => {
                let message = format!(
                    "the tenant {name:?} belongs to partition {partition}; repeat the request \
                     with \"partition\": {partition}",
                    partition = handle.partition
                );
                let refusal = Refusal::platform(Code::FailedPrecondition, message);
                Answer { outcome: Err(refusal), ..answer }
            }
            None => answer,
        };
    };
    let Some(handle) = partitions.get(partition) else {
        let message = format!(
            "there is no partition {partition}; the partitions are 0 to {}",
            home.partitions - 1
        );
        return refused_locally(home, Refusal::platform(Code::InvalidArgument, message));
    };
    let receiver = home.call(Command::PlaceTenant { name: name.clone(), partition }, left());
    let placed = answer(Arc::clone(home), (name.clone(), caller.clone()), receiver).await;
    match placed.outcome {
        Ok(_) => create(handle).await,
        // The home partition may have recorded the placement, but the tenant was not created. The
        // id of the response therefore states that nothing took effect. A retry finds the
        // placement.
        Err(refusal) if matches!(refusal.code, Code::Unknown | Code::DeadlineExceeded) => {
            let message =
                format!("the tenant {name:?} was not created; retry with the same partition");
            refused_locally(home, Refusal::platform(refusal.code, message))
        }
        Err(_) => placed,
    }
}

/// Returns a refusal for a request that this node did not send to a replica.
fn refused_locally(handle: &PartitionHandle, refusal: Refusal) -> Answer {
    Answer {
        request_id: handle.new_local_id(),
        position: handle.position(),
        outcome: Err(refusal),
        repeated: false,
        retry_after: None,
    }
}

/// Waits for the response of `onebox-client`. That client also enforces the deadline, because the
/// correct error depends on the attempts so far.
async fn answer(
    handle: Arc<PartitionHandle>,
    (tenant, caller): (String, String),
    receiver: oneshot::Receiver<Completed>,
) -> Answer {
    let owner = RequestOwner { tenant: &tenant, caller: &caller };
    handle.answer(owner, receiver.await.expect("the client completes every call"))
}

/// Like [`answer`], for a call of the service.
async fn traced_answer(
    handle: Arc<PartitionHandle>,
    mut running: RunningCalls,
    receiver: oneshot::Receiver<Completed>,
) -> Answer {
    let completed = receiver.await.expect("the client completes every call");
    running.finish(std::slice::from_ref(&completed));
    handle.answer(running.first().0, completed)
}

/// Queries the status of a request until a leader replies.
async fn request_outcome(
    handle: Arc<PartitionHandle>,
    id: RequestId,
    until: Instant,
) -> Result<RequestOutcome, Refusal> {
    loop {
        let reply = match tokio::time::timeout_at(until, handle.query_request_status(id)).await {
            Ok(Ok(Ok(status))) => return Ok(outcome_of(&handle, status)),
            Ok(Ok(Err(reply))) => reply,
            Ok(Err(_)) => Reply::Retry("this node has stopped"),
            Err(_) => {
                let message = "no response before the deadline";
                return Err(Refusal::platform(Code::DeadlineExceeded, message));
            }
        };
        let can_retry = matches!(reply, Reply::NotLeader(_) | Reply::Retry(_) | Reply::Unknown(_));
        if !can_retry || Instant::now() + STATUS_RETRY_INTERVAL >= until {
            return Err(refusal_of(reply));
        }
        tokio::time::sleep(STATUS_RETRY_INTERVAL).await;
    }
}

fn outcome_of(handle: &PartitionHandle, status: RequestStatus) -> RequestOutcome {
    match status {
        RequestStatus::TookEffect { method, response } => RequestOutcome::TookEffect {
            method: handle.service().schema().method(&method),
            response,
        },
        RequestStatus::NoEffect => RequestOutcome::NoEffect,
        RequestStatus::Pending => RequestOutcome::Pending,
        RequestStatus::Forgotten => RequestOutcome::Forgotten,
    }
}
