//! Executes the operations below `/onebox/v1/admin/`. The crate `onebox-admin` declares them, and
//! `holders` takes each one to the node on which it runs.
//!
//! Reads use a view on a thread of their own, and never the writer. Commands use the admin client,
//! like the command line.

mod actions;
mod backward_log;
mod batch;
pub(crate) mod chaos;
mod data;
mod duplicates;
mod event_history;
mod fill_progress;
mod fill_switch;
mod functions;
mod handlers;
mod holders;
mod leader_commands;
mod limits;
mod moves;
mod overlay;
mod person_data;
mod problems;
mod recorder;
pub(crate) mod relay;
mod repairs;
mod replicas;
pub(crate) mod report;
mod request_details;
mod rows;
mod sql;
mod traffic;
mod versions;
mod workflows;

use std::sync::{Arc, Mutex};

use onebox_admin::{
    ClusterOverview, Declaration, Empty, Health, MemberChange, MemberChangeAction as Action,
    OfferedAction, Operation, QuerySql, RunRepair,
};
use onebox_gateway::{AdminRequest, erased};
use onebox_service::journal::{Entry, Run};
use onebox_service::personal::Opener;
use onebox_service::{Code, Fault, Outcome, Refusal, Schema, Service, TenantId, version};
use onebox_store::state::View;
use serde_json::{Value, json};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use self::limits::{READ_TIME_MAX, READS_MAX};
use self::recorder::Recorder;
use self::relay::Relay;
use self::report::{Cluster, Member};
use crate::admin::{Address, Command, OperationError, Operator, health_of};
use crate::partition::event_feed::EventFormat;
use crate::partition::handle::published::view_of;
use crate::partition::tenant_view;
use crate::partitions::tenant_search::find_tenant;
use crate::partitions::{Partitions, node_report};
use crate::peers::Peers;
use crate::settings::PARTITIONS_MAX;
use crate::settings::Settings;

/// Returns the JSON of an encoded message with this full name, or null.
pub type MessageFormat = Arc<dyn Fn(&str, &[u8]) -> Value + Send + Sync>;

/// Encodes a field of a key. The arguments are the full name of the row's message, the name of the
/// field, and its value as text. The error describes the valid values.
type KeyFormat = Arc<dyn Fn(&str, &str, &str) -> Result<Vec<u8>, String> + Send + Sync>;

/// Returns the JSON of a run with its journal. Without entries, it returns the form for lists.
type RunFormat = Arc<dyn Fn(&Run, &[Entry]) -> onebox_admin::Run + Send + Sync>;

/// Converts the messages of a schema to JSON.
#[derive(Clone)]
pub struct Formats {
    /// Converts events.
    pub event: EventFormat,
    /// Converts rows and requests.
    pub message: MessageFormat,
    /// Converts requests and responses, and marks their secret fields.
    pub body: MessageFormat,
    /// Converts the values of a lookup to the fields of a key.
    pub key: KeyFormat,
    /// Converts the runs of workflows.
    pub run: RunFormat,
}

pub(crate) struct AdminApi {
    partitions: Arc<Partitions>,
    peers: Arc<Peers>,
    relay: Arc<Relay>,
    settings: Settings,
    formats: Formats,
    /// One for each partition.
    recorders: Vec<Arc<Recorder>>,
    reads: Arc<Semaphore>,
    /// One change of a member at a time: two drains that are safe alone can remove a majority together.
    commands: Arc<Semaphore>,
    faults: Arc<Semaphore>,
    compilations: Arc<Semaphore>,
    batch: Arc<Mutex<Option<batch::Run>>>,
    sql: sql::SqlQueries,
}

/// The inputs of a read about one tenant.
struct TenantRead {
    service: Arc<dyn Service>,
    schema: &'static Schema,
    formats: Formats,
    tenant: TenantId,
    view: View,
    recorder: Arc<Recorder>,
}

impl TenantRead {
    fn opener(&self) -> Outcome<Opener<'_>> {
        tenant_view::opener(&*self.service, &self.view, self.tenant)
    }
}

impl AdminApi {
    pub(crate) fn new(
        partitions: &Arc<Partitions>,
        peers: &Arc<Peers>,
        settings: &Settings,
        formats: Formats,
    ) -> Arc<AdminApi> {
        Arc::new(AdminApi {
            partitions: Arc::clone(partitions),
            peers: Arc::clone(peers),
            relay: Relay::new(partitions, peers, settings),
            settings: settings.clone(),
            formats,
            recorders: (0..PARTITIONS_MAX).map(|_| Arc::default()).collect(),
            reads: Arc::new(Semaphore::new(READS_MAX)),
            commands: Arc::new(Semaphore::new(1)),
            faults: Arc::new(Semaphore::new(1)),
            compilations: Arc::new(Semaphore::new(1)),
            batch: Arc::default(),
            sql: sql::SqlQueries::new(),
        })
    }

    pub(crate) async fn handle(self: Arc<Self>, request: AdminRequest) -> Outcome<Vec<u8>> {
        let operation = declaration_of(&request)?;
        if operation.needs_token() && !request.is_forwarded {
            self.relay.require_tokens()?;
        }
        if operation.name == RunRepair::NAME && !request.is_forwarded {
            self.relay.require_tokens().map_err(|_| repairs::needs_tokens())?;
        }
        if let Some(response) = self.forward(operation, &request).await? {
            return Ok(response);
        }
        if let Some(response) = self.relay.execute(operation, &request).await? {
            return Ok(response);
        }
        // The engine writes the JSON itself, with exact numbers.
        if operation.name == QuerySql::NAME {
            return self.query_sql(&request).await;
        }
        let response = handlers::execute(&self, operation.name, &request).await?;
        Ok(response.to_string().into_bytes())
    }

    fn command_permit(&self) -> Outcome<OwnedSemaphorePermit> {
        let permit = Arc::clone(&self.commands).try_acquire_owned();
        permit.map_err(|_| rejected("another command is running; retry later"))
    }

    fn start_recording(&self) -> Outcome<Empty> {
        for (recorder, handle) in self.recorders.iter().zip(self.partitions.all()) {
            if !handle.is_remote() {
                recorder.start(handle)?;
            }
        }
        Ok(Empty {})
    }

    fn schema(&self) -> &'static Schema {
        self.relay.schema()
    }

    fn views(&self) -> Result<Vec<View>, Refusal> {
        self.partitions.all().filter(|it| !it.is_remote()).map(|handle| view_of(handle)).collect()
    }

    async fn cluster(&self, request: &AdminRequest) -> ClusterOverview {
        let (cluster, plan, stuck) = tokio::join!(
            Cluster::collect(&self.partitions, &self.peers),
            self.plan(),
            self.all_stuck_work(request)
        );
        let (program, at) = (crate::program::name_of(&**self.partitions.service()), self.address());
        let mut problems = problems::find(&cluster, program, &at);
        let views = self.views();
        let stored = self.read(move || {
            let versions = views?.into_iter().map(|view| version::active(&view));
            versions.collect::<Result<Vec<_>, Fault>>().map_err(unreadable)
        });
        // The reports of the nodes matter most if this node cannot read its rows.
        let stored = stored.await.unwrap_or_default();
        let obstacles = plan.iter().flat_map(|plan| &plan.obstacles);
        problems.extend(obstacles.map(|obstacle| problems::of_placement(obstacle, program, &at)));
        problems.extend(stuck);
        if let Some(it) = problems::of_outdated_code(&**self.partitions.service(), program, &at) {
            problems.insert(0, it);
        }
        let describe = |member: &Member| {
            let actions = actions::offered(&cluster, member).map(|action| {
                let refusal = actions::check(action, &cluster, member).err().map(|it| it.message);
                OfferedAction { action, refusal }
            });
            let Member { id, address, host, clock_ahead_micros, report, .. } = member.clone();
            let (report, actions) = (json!(report), actions.collect());
            onebox_admin::Member { id, address, host, clock_ahead_micros, report, actions }
        };
        ClusterOverview {
            node: node_report::name(self.peers.local_node()),
            active_version: stored.into_iter().min(),
            nodes: cluster.members.iter().map(describe).collect(),
            health: health_of(&cluster.verdict()),
            partitions: cluster.partitions,
            problems,
            plan,
        }
    }

    /// The probe for monitors: fails unless the cluster is healthy.
    async fn health(&self) -> Result<Health, Refusal> {
        let verdict = Cluster::collect(&self.partitions, &self.peers).await.verdict();
        if let Some(reason) = verdict.reasons().first() {
            let message = format!("the cluster is not healthy: {reason}");
            return Err(Refusal::platform(Code::Unavailable, message));
        }
        Ok(health_of(&verdict))
    }

    /// Returns the address of this node for the admin client.
    pub(crate) fn address(&self) -> String {
        let own = self.peers.known().into_iter().find(|peer| peer.node == self.peers.local_node());
        own.map(|peer| peer.address).unwrap_or_default()
    }

    async fn change_member(
        self: Arc<Self>,
        caller: String,
        change: MemberChange,
    ) -> Outcome<Empty> {
        let _permit = self.command_permit()?;
        let announcement = match change.action {
            Action::Drain | Action::Remove => Some(self.announce_removal().await?),
            Action::Transfer | Action::Promote => None,
        };
        let command = self.cluster_command(change).await?;
        tracing::info!(caller, command = format!("{command:x?}"), "executing an admin command");
        let stops_this_node = command == Command::Drain(self.peers.local_node());
        let (schema, settings, at) = (
            self.schema(),
            self.settings.clone(),
            Address::linked(&self.peers, self.peers.local_node()),
        );
        let task = erased::spawn_blocking(move || {
            let _announcement = announcement;
            Operator::new(schema, &settings, at).command_all(command)
        });
        // A shutdown waits for this request.
        if !stops_this_node {
            task.await.map_err(internal)?.map_err(|error| match error {
                OperationError::Refused(refusal) => rejected(refusal.message),
                error => error.into_refusal(),
            })?;
        }
        Ok(Empty {})
    }

    /// Keeps other nodes from draining or removing a member until the permit is dropped.
    async fn announce_removal(&self) -> Result<OwnedSemaphorePermit, Refusal> {
        let permit = Arc::clone(&self.partitions.member_removal).try_acquire_owned();
        let permit = permit.map_err(|_| rejected("another command is running; retry later"))?;
        // The further checks need later reports: another action may end between two of these.
        let cluster = Cluster::collect(&self.partitions, &self.peers).await;
        actions::check_no_other_removal(&cluster, self.peers.local_node()).map_err(rejected)?;
        Ok(permit)
    }

    async fn cluster_command(
        &self,
        MemberChange { action, node }: MemberChange,
    ) -> Result<Command, Refusal> {
        let cluster = Cluster::collect(&self.partitions, &self.peers).await;
        let member = cluster.member(&node);
        let member = member.ok_or_else(|| invalid("field node: use the id of a member"))?;
        actions::check(action, &cluster, member)?;
        let own = cluster.members.iter().find(|it| it.number == self.peers.local_node());
        if action == Action::Drain
            && own.is_some_and(|own| own.id != member.id && !actions::is_fit(&cluster, own))
        {
            return Err(rejected("this node may have an old list of voters; use a ready node"));
        }
        Ok(actions::command(action, member.number))
    }

    async fn read_tenant<Q: Send + 'static, R: Send + 'static>(
        &self,
        request: &AdminRequest,
        query: Q,
        read: fn(&TenantRead, Q) -> Outcome<R>,
    ) -> Outcome<R> {
        let (handle, tenant) = find_tenant(&self.partitions, &request.tenant).await?;
        let recorder = Arc::clone(&self.recorders[handle.partition as usize]);
        let (schema, formats, view) = (self.schema(), self.formats.clone(), view_of(&handle)?);
        let service = Arc::clone(handle.service());
        self.read(move || {
            read(&TenantRead { service, schema, formats, tenant, view, recorder }, query)
        })
        .await
    }

    /// Runs a read on a thread that may wait for the disk.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let result = tokio::time::timeout(READ_TIME_MAX, async {
            let permit = Arc::clone(&self.reads).acquire_owned().await;
            erased::spawn_blocking(move || (read(), permit).0).await.map_err(internal)?
        });
        let message = "this node reads its rows too slowly; retry, or use another node";
        result.await.map_err(|_| Refusal::platform(Code::Unavailable, message))?
    }
}

fn declaration_of(request: &AdminRequest) -> Outcome<&'static Declaration> {
    Declaration::find(request.is_command, &request.name, &request.parameters).ok_or_else(|| {
        Refusal::platform(Code::NotFound, "there is no such operation; see docs/reference/admin.md")
    })
}

fn fields_of<O: Operation>(_: O, request: &AdminRequest) -> Outcome<O::Request> {
    onebox_admin::from_text::<O>(&request.parameters).map_err(invalid)
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::platform(Code::InvalidArgument, message)
}

fn rejected(message: impl Into<String>) -> Refusal {
    Refusal::platform(Code::FailedPrecondition, message)
}

fn unreadable(fault: Fault) -> Refusal {
    Refusal::platform(Code::Unavailable, format!("{fault}; use another node"))
}

fn internal(error: tokio::task::JoinError) -> Refusal {
    Refusal::platform(Code::Internal, error.to_string())
}
