//! The gateway's backend: sends each request to the partition of its tenant.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::{
    Access, AdminRequest, Answer, Backend, BatchAnswer, CREDENTIAL_TRUST_TIME, Call, Consistency,
    EventsQuery, Health, Page, Pending, Rejection, RequestOutcome, SpecRunner,
};
use onebox_replica::request_ids::RequestOwner;
use onebox_service::attempt::WatchId;
use onebox_service::delivery::{
    DeliveryCommand, DeliveryResponse, EventsPage, Operation, SubscriptionAction,
    SubscriptionCommand,
};
use onebox_service::usage::{Quota, QuotaChange, UsageReport};
use onebox_service::{Caller, Code, Refusal, Service, Signer, login};
use onebox_store::LogIndex;
use prometheus_client::registry::Registry;
use prost::Message;
use tokio::time::Instant;

use crate::access::authentication::{self, Authentication};
use crate::access::client_ids::ClientIds;
use crate::admin_api::AdminApi;
use crate::admin_api::relay::Relay;
use crate::machine::mutex::lock;
use crate::outgoing_http::new_secret;
use crate::partition::event_feed::EventFormat;
use crate::partition::handle::{PartitionHandle, READ_ID_PREFIX};
use crate::partitions::Partitions;
use crate::partitions::tenant_search::remote_partition;
use crate::routing::calls::{deliver, send_to_tenant};
use crate::routing::event_reads::EventReads;
use crate::routing::events::{changed, find_position, query_changed, read_events};
use crate::routing::metrics::NodeMetrics;
use crate::routing::request_outcome::request_outcome;
use crate::routing::sources::Sources;
use crate::routing::tenant_creation::create_tenant;
use crate::routing::{prepared_call, usage, write_batch};

/// The node, as the gateway sees it.
pub(crate) struct NodeBackend {
    pub(crate) partitions: Arc<Partitions>,
    /// Runs specs that clients send. `None` if the node does not accept them.
    pub(crate) specs: Option<Arc<dyn SpecRunner>>,
    /// The pages besides the routes of the service.
    pub(crate) pages: Vec<Page>,
    pub(crate) prepare_threads: Arc<prepared_call::PrepareThreads>,
    pub(crate) replicas: Replicas,
    /// Reads the events of the partitions on other nodes.
    pub(crate) reads: EventReads,
    pub(crate) sources: Sources,
    pub(crate) authentication: Authentication,
}

/// The location of the replicas that have the events.
pub(crate) enum Replicas {
    /// On this node, in the directory `data`.
    Local { event_format: EventFormat, data: PathBuf, admin: Arc<AdminApi> },
    /// On other nodes. This is a gateway node.
    Remote { admin: Arc<Relay> },
}

/// The parts with which a data node reads events itself.
struct LocalEvents(Option<(Arc<Partitions>, EventFormat)>);

impl LocalEvents {
    /// Returns `None` if other nodes hold the partition of a tenant.
    async fn of(self, tenant: &str) -> Option<(Arc<Partitions>, EventFormat)> {
        let (partitions, format) = self.0?;
        remote_partition(&partitions, tenant).await.is_none().then_some((partitions, format))
    }
}

impl NodeBackend {
    fn local_events(&self) -> LocalEvents {
        LocalEvents(match &self.replicas {
            Replicas::Local { event_format, .. } => {
                Some((Arc::clone(&self.partitions), Arc::clone(event_format)))
            }
            Replicas::Remote { .. } => None,
        })
    }
}

impl Backend for NodeBackend {
    fn specs(&self) -> Option<Arc<dyn SpecRunner>> {
        self.specs.clone()
    }

    fn pages(&self) -> Vec<Page> {
        [&self.pages[..], self.authentication.login_pages()].concat()
    }

    fn authenticate(&self, token: Option<&str>) -> Result<Access, Refusal> {
        let keys = token.and_then(|_| self.partitions.first().api_keys());
        // Outdated keys admit nobody, but they still reserve their names against a JWT.
        let is_jwt = token.is_some() && !authentication::is_api_key(token);
        let keys = keys.or_else(|| is_jwt.then(|| self.partitions.first().newest_api_keys().1));
        let known = keys.as_deref().unwrap_or_default();
        if let Some(token) = token.filter(|token| login::token::is_of_login(token))
            && let Some(signer) = self.login_signer()
        {
            return self.authentication.authenticate_login(token, &signer, known);
        }
        let access = self.authentication.authenticate(token, known);
        access.map_err(|refusal| {
            if authentication::is_api_key(token)
                && (keys.is_none() || !self.partitions.health().ready)
            {
                let message = "this node is not ready, and may not know all API keys yet";
                return Refusal::platform(Code::Unavailable, message);
            }
            refusal
        })
    }

    /// A node that reaches any leader also gets the API keys, from the peers if necessary.
    fn is_cut_off(&self) -> bool {
        self.partitions.all().all(|handle| handle.time_without_leader() > CREDENTIAL_TRUST_TIME)
    }

    fn login_signer(&self) -> Option<Signer> {
        Some(login::token::signer(|name| self.partitions.first().client_ids.signer(name)))
    }

    fn register_metrics(&self, registry: &mut Registry) {
        let Replicas::Local { data, admin, .. } = &self.replicas else { return };
        admin.register_sql_metrics(registry);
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

    fn partition_for(&self, tenant: &str, consistency: &Consistency) -> Option<u32> {
        let handle = self.partitions.of_tenant(tenant);
        let Consistency::AtLeast(token) = consistency else { return Some(handle.partition) };
        let position = ClientIds::read(token)?;
        (position.partition == handle.partition && position.index <= handle.published())
            .then_some(handle.partition)
    }

    fn distance(&self, partition: u32) -> Duration {
        self.partitions.get(partition).map_or(Duration::ZERO, |handle| handle.distance())
    }

    fn count_shed(&self, partition: u32) {
        if let Some(handle) = self.partitions.get(partition) {
            lock(&handle.recent_load).count_shed(handle.uptime());
        }
    }

    fn write_batch(&self, calls: Vec<Call>) -> Pending<Vec<BatchAnswer>> {
        write_batch::send(&self.partitions, calls)
    }

    fn fetch_certificate(&self, url: String) -> Pending<Result<prost::bytes::Bytes, String>> {
        Box::pin(crate::access::sender_certificates::fetch(url))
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
        Box::pin(request_outcome(Arc::clone(handle), id, tenant, Instant::now() + deadline))
    }

    fn events(&self, tenant: String, query: EventsQuery) -> Pending<Result<EventsPage, Refusal>> {
        let (local, reads) = (self.local_events(), self.reads.clone());
        Box::pin(async move {
            match local.of(&tenant).await {
                Some((partitions, format)) => {
                    read_events(&partitions, &format, &tenant, query).await
                }
                None => reads.events(tenant, query).await,
            }
        })
    }

    fn deliver(
        &self,
        tenant: String,
        mut command: DeliveryCommand,
        deadline: Duration,
    ) -> Pending<Result<DeliveryResponse, Refusal>> {
        let partitions = Arc::clone(&self.partitions);
        let sources = self.sources.clone();
        Box::pin(async move {
            let internal = |error| Refusal::platform(Code::Internal, error);
            crate::kafka::check_build(command.operation.as_ref())?;
            sources.check_seek(&tenant, &command).await?;
            if let Some(Operation::Subscription(SubscriptionCommand { action })) =
                &mut command.operation
                && let Some(SubscriptionAction::Create(new)) = action
                && !new.url.is_empty()
                && new.topic().is_none()
            {
                new.secret = new_secret().map_err(internal)?;
            }
            let (response, ..) = deliver(&partitions, &tenant, &command, deadline).await?;
            DeliveryResponse::decode(&response[..]).map_err(|error| internal(error.to_string()))
        })
    }

    fn check_receiver(&self, url: &str) -> Result<(), String> {
        crate::transports::check(url)
    }

    fn admin(&self, request: AdminRequest) -> Pending<Result<Vec<u8>, Refusal>> {
        match &self.replicas {
            Replicas::Local { admin, .. } => Box::pin(Arc::clone(admin).handle(request)),
            Replicas::Remote { admin, .. } => Box::pin(Arc::clone(admin).handle(request)),
        }
    }

    fn find_position(
        &self,
        tenant: String,
        start: String,
        deadline: Duration,
    ) -> Pending<Result<String, Refusal>> {
        let (local, reads) = (self.local_events(), self.reads.clone());
        Box::pin(async move {
            match local.of(&tenant).await {
                Some((partitions, _)) => find_position(&partitions, &tenant, start, deadline).await,
                None => reads.find_position(tenant, start, deadline).await,
            }
        })
    }

    fn changed(&self, tenant: String, position: String, wait: Duration) -> Pending<Option<bool>> {
        let (local, reads) = (self.local_events(), self.reads.clone());
        Box::pin(async move {
            match local.of(&tenant).await {
                Some((partitions, format)) => {
                    changed(&partitions, &format, &tenant, &position, wait).await
                }
                None => reads.changed(tenant, position, None, wait).await,
            }
        })
    }

    fn query_changed(
        &self,
        tenant: String,
        position: String,
        query: WatchId,
        wait: Duration,
    ) -> Pending<Option<bool>> {
        let at = ClientIds::read(&position);
        let handle = at.and_then(|at| self.partitions.get(at.partition));
        let is_local = |it: &&Arc<PartitionHandle>| {
            !it.is_remote() && matches!(self.replicas, Replicas::Local { .. })
        };
        match handle.filter(is_local).zip(at) {
            Some((handle, at)) => {
                Box::pin(query_changed(Arc::clone(handle), at.index, query, wait))
            }
            None => Box::pin(self.reads.clone().changed(tenant, position, Some(query), wait)),
        }
    }

    fn is_before(&self, position: &str, other: &str) -> bool {
        ClientIds::read(position).zip(ClientIds::read(other)).is_some_and(|(one, other)| {
            (one.timeline, one.partition) == (other.timeline, other.partition)
                && one.index < other.index
        })
    }

    fn run_end(&self, tenant: String, run: u64) -> Pending<()> {
        match self.replicas {
            Replicas::Local { .. } => {
                Box::pin(self.partitions.of_tenant(&tenant).run_ends.wait(tenant, run))
            }
            Replicas::Remote { .. } => Box::pin(async {}),
        }
    }

    fn health(&self) -> Health {
        self.partitions.health_for_clients()
    }

    fn position(&self) -> String {
        let handle = self.partitions.first();
        // With several partitions, the partition of the client's next request is not known. This
        // returns index 0, which every partition has reached.
        if handle.partitions() == 1 {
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
