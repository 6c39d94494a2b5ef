//! The admin API over HTTP, which the console and the command line use.
//! docs/operate/console.md describes it.
//!
//! Reads use a view on a thread of their own, and never the writer. Commands use the admin client,
//! like the command line.

mod actions;
mod backward_log;
mod batch;
pub(crate) mod chaos;
mod data;
mod event_history;
mod functions;
mod holders;
mod limits;
mod moves;
mod overlay;
mod problems;
mod recorder;
pub(crate) mod relay;
pub(crate) mod report;
mod request_details;
mod rows;
mod sql;
mod traffic;
mod versions;
mod workflows;

use std::sync::{Arc, Mutex};

use onebox_gateway::{AdminRequest, erased};
use onebox_service::journal::{Entry, Run};
use onebox_service::{Code, Fault, Refusal, Schema, TenantId, version};
use onebox_store::state::View;
use serde_json::{Value, json};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use self::actions::Action;
use self::limits::{READ_TIME_MAX, READS_MAX};
use self::recorder::Recorder;
use self::relay::Relay;
use self::report::{Cluster, Member};
use crate::admin::{self, Address, Command, TimerAction, TimerCommand, health_json};
use crate::partition::event_feed::EventFormat;
use crate::partition::handle::published::view_of;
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
type RunFormat = Arc<dyn Fn(&Run, &[Entry]) -> Value + Send + Sync>;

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
    /// One command at a time: two drains that are safe alone can remove a majority together.
    commands: Semaphore,
    faults: Arc<Semaphore>,
    compilations: Arc<Semaphore>,
    batch: Arc<Mutex<Option<batch::Run>>>,
    sql: sql::SqlQueries,
}

/// The inputs of a read about one tenant.
struct TenantRead {
    request: AdminRequest,
    schema: &'static Schema,
    formats: Formats,
    tenant: TenantId,
    view: View,
    recorder: Arc<Recorder>,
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
            commands: Semaphore::new(1),
            faults: Arc::new(Semaphore::new(1)),
            compilations: Arc::new(Semaphore::new(1)),
            batch: Arc::default(),
            sql: sql::SqlQueries::new(),
        })
    }

    pub(crate) async fn handle(self: Arc<Self>, request: AdminRequest) -> Result<Vec<u8>, Refusal> {
        if let Some(response) = self.forward_to_holder(&request).await? {
            return Ok(response);
        }
        let response = match (request.is_command, &request.name[..]) {
            (false, "cluster") => self.cluster(&request).await,
            (false, "health") => self.health().await?,
            (false, "stuck") => {
                self.stuck_work(request.get("partitions").split(',').flat_map(str::parse)).into()
            }
            (false, "schema") => data::schema(self.schema()),
            (_, "move") => moves::handle(&self.partitions, &request).await?,
            (_, "functions") => self.functions(&request).await?,
            (_, "versions") => self.versions(&request).await?,
            (true, "relay") => return self.relay.relay(&request).await,
            // A load balancer may send a poll to another node than the start of the run.
            (_, "batch")
                if relay::named_node(&request)?.is_some_and(|it| it != self.peers.local_node()) =>
            {
                return self.relay.forward(request).await;
            }
            (_, "batch") => self.batch(&request).await?,
            (_, "sql") => return self.sql(&request).await,
            (false, "rows") => self.read_tenant(request, rows::list).await?,
            (false, "count") => self.read_tenant(request, rows::count).await?,
            (false, "events") => self.event_history(&request).await?,
            (false, "request") => self.request_details(&request).await?,
            (false, "traffic") => self.traffic(&request).await?,
            (false, "changes") => self.read_tenant(request, data::changes).await?,
            (false, "timers") => self.read_tenant(request, data::timers).await?,
            (false, "workflows") => self.read_tenant(request, workflows::read).await?,
            (true, "workflows") => workflows::decide(&self, request).await?,
            (true, "recording") => {
                for (recorder, handle) in self.recorders.iter().zip(self.partitions.all()) {
                    if !handle.is_remote() {
                        recorder.start(handle)?;
                    }
                }
                json!({})
            }
            (true, "cluster" | "timers") => {
                // The task keeps its permit even if the caller disconnects.
                erased::spawn(self.command(request)).await.map_err(internal)??;
                json!({})
            }
            (true, "faults") if self.settings.chaos => {
                let permit = Arc::clone(&self.faults).try_acquire_owned();
                let permit =
                    permit.map_err(|_| rejected("another fault is active; retry later"))?;
                chaos::inject(&self.partitions, &self.peers, &request, permit)?;
                json!({})
            }
            (true, "faults") => return Err(rejected("only the nodes of `demo` accept faults")),
            _ => {
                let message = "there is no such operation; see docs/reference/admin.md";
                return Err(Refusal::platform(Code::NotFound, message));
            }
        };
        Ok(response.to_string().into_bytes())
    }

    fn schema(&self) -> &'static Schema {
        onebox_service::pushed::published_schema(&**self.partitions.service())
    }

    fn views(&self) -> Result<Vec<View>, Refusal> {
        self.partitions.all().filter(|it| !it.is_remote()).map(|handle| view_of(handle)).collect()
    }

    async fn cluster(&self, request: &AdminRequest) -> Value {
        let (cluster, plan, stuck) = tokio::join!(
            Cluster::collect(&self.partitions, &self.peers),
            self.plan(),
            self.all_stuck_work(request)
        );
        let (program, at) = (self.schema().name, self.address());
        let mut problems =
            problems::find(&cluster, program, (&self.settings.listen.to_string(), &at));
        let views = self.views();
        let stored = self.read(move || {
            let versions = views?.into_iter().map(|view| version::active(&view));
            versions.collect::<Result<Vec<_>, Fault>>().map_err(unreadable)
        });
        // The reports of the nodes matter most if this node cannot read its rows.
        let stored = stored.await.unwrap_or_default();
        let obstacles = plan.iter().flat_map(|plan| &plan.obstacles);
        problems.extend(obstacles.map(|obstacle| problems::of_placement(obstacle, program, &at)));
        let problems = Value::from_iter(problems.iter().map(|it| json!(it)).chain(stuck));
        let describe = |member: &Member| {
            let actions = Action::offered(&cluster, member).map(|action| {
                json!({ "action": action, "refusal": action.check(&cluster, member).err() })
            });
            let mut described = json!(member);
            described["actions"] = actions.collect();
            described
        };
        json!({
            "node": node_report::name(self.peers.local_node()),
            "activeVersion": stored.iter().min(),
            "nodes": cluster.members.iter().map(describe).collect::<Value>(),
            "partitions": cluster.partitions,
            "health": health_json(&cluster.verdict()),
            "problems": problems,
            "plan": plan,
        })
    }

    /// The probe for monitors: fails unless the cluster is healthy.
    async fn health(&self) -> Result<Value, Refusal> {
        let verdict = Cluster::collect(&self.partitions, &self.peers).await.verdict();
        if let Some(reason) = verdict.reasons().first() {
            let message = format!("the cluster is not healthy: {reason}");
            return Err(Refusal::platform(Code::Unavailable, message));
        }
        Ok(health_json(&verdict))
    }

    /// Returns the address of this node for the admin client.
    fn address(&self) -> String {
        let own = self.peers.known().into_iter().find(|peer| peer.node == self.peers.local_node());
        own.map(|peer| peer.address).unwrap_or_default()
    }

    async fn command(self: Arc<Self>, request: AdminRequest) -> Result<(), Refusal> {
        let permit = self.commands.try_acquire();
        let _permit = permit.map_err(|_| rejected("another command is running; retry later"))?;
        let (schema, settings, at) =
            (self.schema(), self.settings.clone(), Address::peer(self.address()));
        let task = if request.name == "timers" {
            let command = timer_command(&request)?;
            tracing::info!(caller = request.caller, ?command, "executing an admin command");
            erased::spawn_blocking(move || {
                admin::command_tenant(
                    schema,
                    &settings,
                    &at,
                    &command.tenant,
                    admin::PartitionCommand::Timers(command.clone()),
                )
                .map(drop)
            })
        } else {
            let action: Action = serde_json::from_value(request.get("action").into())
                .map_err(|_| invalid("field action: use transfer, promote, drain or remove"))?;
            let announcement = match action {
                Action::Drain | Action::Remove => Some(self.announce_removal().await?),
                Action::Transfer | Action::Promote => None,
            };
            let command = self.cluster_command(action, &request).await?;
            let shown = format!("{command:x?}");
            tracing::info!(caller = request.caller, command = shown, "executing an admin command");
            let stops_this_node =
                matches!(command, Command::Drain(node) if node == self.peers.local_node());
            let task = erased::spawn_blocking(move || {
                let _announcement = announcement;
                admin::command(schema, &settings, &at, command)
            });
            if stops_this_node {
                // The shutdown waits for this request.
                return Ok(());
            }
            task
        };
        task.await.map_err(internal)?.map_err(rejected)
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
        action: Action,
        request: &AdminRequest,
    ) -> Result<Command, Refusal> {
        let cluster = Cluster::collect(&self.partitions, &self.peers).await;
        let member = cluster.member(request.get("node"));
        let member = member.ok_or_else(|| invalid("field node: use the id of a member"))?;
        action.check(&cluster, member).map_err(rejected)?;
        let own = cluster.members.iter().find(|it| it.number == self.peers.local_node());
        if action == Action::Drain
            && own.is_some_and(|own| own.id != member.id && !actions::is_fit(&cluster, own))
        {
            return Err(rejected("this node may have an old list of voters; use a ready node"));
        }
        Ok(action.command(member.number))
    }

    async fn read_tenant(
        &self,
        request: AdminRequest,
        read: fn(&TenantRead) -> Result<Value, Refusal>,
    ) -> Result<Value, Refusal> {
        let (handle, tenant) = find_tenant(&self.partitions, &request.tenant).await?;
        let recorder = Arc::clone(&self.recorders[handle.partition as usize]);
        let (schema, formats, view) = (self.schema(), self.formats.clone(), view_of(&handle)?);
        self.read(move || read(&TenantRead { request, schema, formats, tenant, view, recorder }))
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

fn timer_command(request: &AdminRequest) -> Result<TimerCommand, Refusal> {
    let action = match request.get("action") {
        "retry" => TimerAction::Retry,
        "cancel" => TimerAction::Cancel,
        _ => return Err(invalid("field action: use retry or cancel")),
    };
    let (tenant, id) = (request.tenant.clone(), data::parse_hex(request, "id")?);
    Ok(TimerCommand { tenant, action: action as i32, id, only_failed: false })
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
