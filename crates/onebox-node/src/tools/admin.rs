//! The admin client: queries the status of a cluster and sends admin commands, through any node.

use std::path::Path;
use std::time::Duration;

use onebox_client::home_partition;
use onebox_gateway::check_tenant_name;
use onebox_replica::api_keys::API_KEYS_MAX;
pub use onebox_replica::api_keys::ApiKey;
use onebox_replica::entry::RecordKind;
pub use onebox_replica::timer_commands::{TimerAction, TimerCommand, TimerList};
use onebox_service::attempt::Reply;
use onebox_service::{Format, Schema, WRONG_PARTITION};

use crate::access::authentication;
use crate::peers::admin_socket;
use crate::peers::tls::Security;
use crate::peers::wire::{
    AdminCommand, AdminCommandKind, CreateClusterMessage, Hello, PeerRequest, ReplyMessage,
    RequestBody, StatusMessage,
};
use crate::peers::{self, AdminResponse};
use crate::settings::Settings;

/// Timeout for one response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Attempts to find a leader that accepts a command, and the interval between them.
const LEADER_ATTEMPTS_MAX: usize = 20;
const LEADER_RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Attempts to transfer leadership. A transfer fails while the other node lacks log entries.
const TRANSFER_ATTEMPTS_MAX: usize = 10;
/// Timeout for one leadership transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for the leadership transfer before a leader is removed.
const TRANSFER_BEFORE_REMOVE_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval between two status queries.
const STATUS_INTERVAL: Duration = Duration::from_millis(50);
/// The number of status queries after which an incomplete membership change counts as failed.
const CHANGE_QUERIES_MAX: usize = 200;
/// The number of consecutive status queries without a response after which a draining node counts
/// as stopped.
const STOPPED_AFTER_FAILURES: u32 = 3;
/// Timeout for draining a node.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

/// A part of the error of a partition that has already activated the newest version.
const ALREADY_ACTIVE: &str = "is already active";

/// The status of one partition of a cluster, as one node reports it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterStatus {
    /// The name of the cluster.
    pub cluster: String,
    /// The node that reported this status.
    pub node: u64,
    /// The leader, or `None` if the node does not know it.
    pub leader: Option<u64>,
    /// The current Raft term of the partition.
    pub term: u64,
    /// The index of the last entry that the node has applied.
    pub applied: u64,
    /// The index of the last entry that the node knows to be committed.
    pub committed: u64,
    /// The index of the last entry in the node's log.
    pub last: u64,
    /// The voters.
    pub voters: Vec<u64>,
    /// The learners.
    pub learners: Vec<u64>,
    /// Whether a membership change is in progress.
    pub is_changing: bool,
    /// All nodes in the node's peer registry.
    pub known: Vec<KnownNode>,
    /// The reason why the node is ready or not.
    pub health: String,
    /// The low half of the state digest. Equal states have equal digests.
    pub digest: u64,
    /// The number of partitions of the cluster.
    pub partitions: u32,
    /// The first entry from which on the node has all events. It is 1 unless the node installed a
    /// snapshot and is still fetching older events.
    pub events_from: u64,
    /// The number of older entries that the node lacks.
    pub events_missing: u64,
    /// Whether outgoing work is paused.
    pub is_paused: bool,
    /// The term of the last entry in the node's log.
    pub last_term: u64,
    /// Whether the node cannot vote yet after an unclean stop.
    pub is_rejoining: bool,
    /// The last entry that is known to be archived, if the node has an archive.
    pub archived: Option<u64>,
    /// Failed attempts to use the archive since the last success.
    pub archive_failures: u32,
    /// The active format of the partition.
    pub format: Format,
    /// The newest format of the node's build.
    pub format_max: Format,
    /// The version of onebox that the node runs.
    pub release: String,
    /// The connected gateway nodes and observers with an older build, and their newest formats.
    pub outdated: Vec<(String, Format)>,
}

impl ClusterStatus {
    /// Returns true if a node is a voter or a learner.
    #[must_use]
    pub fn is_member(&self, node: u64) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

/// A node in the peer registry of another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownNode {
    /// The identity of the node.
    pub node: u64,
    /// Host and port.
    pub address: String,
    /// Whether there is a connection to the node.
    pub is_connected: bool,
}

impl KnownNode {
    /// Returns the address of this node for a client that has found it through `at`. A node that
    /// runs alone names its socket as seen from its own folder.
    pub(crate) fn address_seen_from<'a>(&'a self, at: &'a str) -> &'a str {
        if self.address.starts_with(admin_socket::SCHEME) { at } else { &self.address }
    }
}

/// An admin command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Command {
    /// Adds a node as a learner. The node may be new, or may have been removed before.
    Add(u64),
    /// Removes a node from the members.
    Remove(u64),
    /// Makes a learner a voter.
    Promote(u64, SameHost),
    /// Transfers leadership to a voter.
    Transfer(u64),
    /// Activates the newest version of `apply` that all members support.
    Activate,
    /// Stops a node after it has transferred leadership, finished its requests and flushed.
    Drain(u64),
    /// Resumes outgoing work.
    Resume,
    /// Pauses outgoing work.
    Pause,
    /// Activates a format. [`crate::tools::cluster_format::activate`] checks all nodes first.
    ActivateFormat(Format),
}

/// Decides whether a node may become a voter although another voter is on the same host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SameHost {
    /// The node may become a voter.
    Allowed,
    /// The leader rejects the promotion, and the node stays a learner.
    Refused,
}

impl Command {
    /// Returns true if the status shows the result of the command. An earlier attempt may have
    /// executed the command, although its response was lost.
    fn is_complete(self, status: &ClusterStatus) -> bool {
        match self {
            Command::Add(node) => status.is_member(node),
            Command::Remove(node) => !status.is_changing && !status.is_member(node),
            Command::Promote(node, _) => status.voters.contains(&node),
            Command::Transfer(node) => status.leader == Some(node),
            Command::Resume => !status.is_paused,
            Command::Pause => status.is_paused,
            Command::ActivateFormat(format) => status.format >= format,
            Command::Activate | Command::Drain(_) => false,
        }
    }

    fn message(self) -> AdminCommand {
        let (kind, node) = match self {
            Command::Add(node) => (AdminCommandKind::AddLearner, node),
            Command::Remove(node) => (AdminCommandKind::Remove, node),
            Command::Promote(node, _) => (AdminCommandKind::Promote, node),
            Command::Transfer(node) => (AdminCommandKind::Transfer, node),
            Command::Activate => (AdminCommandKind::Activate, 0),
            Command::Drain(node) => (AdminCommandKind::Drain, node),
            Command::Resume => (AdminCommandKind::Resume, 0),
            Command::Pause => (AdminCommandKind::Pause, 0),
            Command::ActivateFormat(_) => (AdminCommandKind::ActivateFormat, 0),
        };
        let allow_same_host = matches!(self, Command::Promote(_, SameHost::Allowed));
        let format = if let Command::ActivateFormat(format) = self { format.0 } else { 0 };
        AdminCommand { kind: kind as i32, node, allow_same_host, timeline: 0, format }
    }

    /// Checks that a partition has the format of the command. The leader checks this, too, but a
    /// leader with an older build could not name the reason.
    fn check_format(self, active: Format) -> Result<(), String> {
        match self {
            Command::Pause => active.require(RecordKind::PauseOutgoing.format(), "`pause`"),
            Command::Add(_)
            | Command::Remove(_)
            | Command::Promote(..)
            | Command::Transfer(_)
            | Command::Activate
            | Command::Drain(_)
            | Command::Resume
            | Command::ActivateFormat(_) => Ok(()),
        }
    }
}

/// Returns the address of a node that a user named: the node's peer address, or its data directory
/// on this machine.
///
/// # Errors
/// There is no such directory, and an address would have a port.
pub fn address(at: &str) -> Result<String, String> {
    let path = Path::new(at);
    if path.is_dir() {
        Ok(admin_socket::address(path))
    } else if at.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) {
        Ok(at.to_owned())
    } else {
        Err(format!(
            "there is no directory {at}; name the data directory of a node on this machine, or the \
             peer address of a node, like 10.0.0.1:7400, with --at"
        ))
    }
}

/// Queries the status of a partition from the node at a peer address.
///
/// # Errors
/// The node did not answer.
pub fn status(
    schema: &Schema,
    settings: &Settings,
    address: &str,
    partition: u32,
) -> Result<ClusterStatus, String> {
    let security = Security::read(&settings.peer_tls)?;
    block_on(AdminClient { security: &security, schema, partition }.status(address))
}

/// Queries the status of all partitions, in order.
///
/// # Errors
/// The node did not answer.
pub fn statuses(
    schema: &Schema,
    settings: &Settings,
    address: &str,
) -> Result<Vec<ClusterStatus>, String> {
    let first = status(schema, settings, address, 0)?;
    let rest = (1..first.partitions).map(|partition| status(schema, settings, address, partition));
    std::iter::once(Ok(first)).chain(rest).collect()
}

/// The options of [`create_cluster`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NewCluster {
    /// The number of partitions. 0 selects the node's setting `partitions`.
    pub partitions: u32,
    /// Creates the cluster even if peers are unreachable. The operator must know that these peers
    /// belong to no cluster.
    pub force: bool,
}

/// Creates a cluster on the node at a peer address. Returns the status once the node serves
/// requests. The peers of the node join the cluster by themselves.
///
/// # Errors
/// The node or one of its peers belongs to a cluster, or is unreachable.
pub fn create_cluster(
    schema: &Schema,
    settings: &Settings,
    address: &str,
    NewCluster { partitions, force }: NewCluster,
) -> Result<ClusterStatus, String> {
    let security = Security::read(&settings.peer_tls)?;
    let client = AdminClient { security: &security, schema, partition: 0 };
    let body = RequestBody::CreateCluster(CreateClusterMessage { partitions, force });
    block_on(async {
        let AdminResponse { response, .. } = client.request(address, body).await?;
        match response.reply.map(|reply| reply.decode(schema)) {
            Some(Ok(Reply::Done { .. })) => {}
            Some(Ok(Reply::Refused(refusal))) => return Err(refusal.message),
            other => return Err(format!("{address} sent an unexpected reply: {other:?}")),
        }
        let mut last_error = String::new();
        for _ in 0..CHANGE_QUERIES_MAX {
            match client.status(address).await {
                Ok(status) => return Ok(status),
                // The node is still opening its partitions.
                Err(error) => last_error = error,
            }
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
        Err(format!("the cluster exists, but the node does not serve it: {last_error}"))
    })
}

/// Executes an admin command in all partitions, and waits until it is complete. Finds the leaders
/// through the node at a peer address.
///
/// # Errors
/// The command was refused, or it is not complete.
pub fn command(
    schema: &Schema,
    settings: &Settings,
    address: &str,
    command: Command,
) -> Result<(), String> {
    let security = Security::read(&settings.peer_tls)?;
    block_on(async {
        let first = AdminClient { security: &security, schema, partition: 0 };
        if let Command::Drain(node) = command {
            return first.drain(address, node).await;
        }
        let partitions = first.status(address).await?.partitions;
        let mut already_active = Vec::new();
        for partition in 0..partitions {
            let client = AdminClient { partition, ..first };
            // If an earlier attempt failed in one partition, the others have already executed the
            // command.
            if partitions > 1 && command.is_complete(&client.status(address).await?) {
                continue;
            }
            match client.execute(address, command).await {
                Ok(()) => {}
                Err(error) if partitions == 1 => return Err(error),
                // A partition whose first write came after the upgrade has activated the newest
                // version by itself.
                Err(error) if command == Command::Activate && error.contains(ALREADY_ACTIVE) => {
                    already_active.push(error)
                }
                Err(error) => {
                    return Err(format!("partition {partition} of {partitions}: {error}"));
                }
            }
        }
        if already_active.len() < partitions as usize {
            Ok(())
        } else {
            Err(already_active.swap_remove(0))
        }
    })
}

/// An API key to create.
#[derive(Debug, Clone, Default)]
pub struct NewApiKey {
    /// The name of the caller, which the log contains.
    pub name: String,
    /// The tenants that the caller may choose. Empty for all.
    pub tenants: Vec<String>,
    /// The roles of the caller.
    pub roles: Vec<String>,
    /// The time after which the key expires. `None` for never.
    pub lifetime: Option<Duration>,
}

/// Creates an API key. Returns the token, which cannot be read again.
///
/// # Errors
/// The leader did not create it.
pub fn create_api_key(
    schema: &Schema,
    settings: &Settings,
    address: &str,
    new: NewApiKey,
) -> Result<String, String> {
    let expires_at = new.lifetime.map_or(0, |lifetime| {
        authentication::seconds_since_1970().saturating_add(lifetime.as_secs())
    });
    new.tenants.iter().try_for_each(|tenant| check_tenant_name(tenant))?;
    let (key, token) =
        authentication::create_api_key(new.name, new.tenants, new.roles, expires_at)?;
    if api_keys(schema, settings, address)?.len() >= API_KEYS_MAX {
        return Err(format!("there are {API_KEYS_MAX} API keys already; revoke unused ones"));
    }
    set_api_key(schema, settings, address, &key)?;
    Ok(token)
}

/// Revokes the API key with this id. The nodes reject its token from their next heartbeat on.
///
/// # Errors
/// There is no such key, or the leader did not revoke it.
pub fn revoke_api_key(
    schema: &Schema,
    settings: &Settings,
    address: &str,
    id: &str,
) -> Result<(), String> {
    if !api_keys(schema, settings, address)?.iter().any(|key| key.id == id) {
        return Err(format!("there is no API key {id}; `keys list` prints all"));
    }
    let removed = ApiKey { id: id.to_owned(), ..ApiKey::default() };
    set_api_key(schema, settings, address, &removed)
}

/// Returns all API keys.
///
/// # Errors
/// The node did not answer.
pub fn api_keys(
    schema: &Schema,
    settings: &Settings,
    address: &str,
) -> Result<Vec<ApiKey>, String> {
    let security = Security::read(&settings.peer_tls)?;
    let client = AdminClient { security: &security, schema, partition: 0 };
    let response = block_on(client.request(address, RequestBody::ApiKeys(())))?;
    match response.response.reply {
        Some(ReplyMessage::ApiKeys(message)) => Ok(message.keys),
        other => Err(format!("the node at {address} did not return its API keys: {other:?}")),
    }
}

/// Sends a command about timers to the leader of the tenant's partition. Returns the response.
///
/// # Errors
/// The tenant or the timer does not exist, or no leader answered.
pub fn command_timers(
    schema: &Schema,
    settings: &Settings,
    address: &str,
    command: &TimerCommand,
) -> Result<Vec<u8>, String> {
    let security = Security::read(&settings.peer_tls)?;
    block_on(async {
        let client = AdminClient { security: &security, schema, partition: 0 };
        let partitions = client.status(address).await?.partitions;
        let mut partition = home_partition(&command.tenant, partitions);
        for _ in 0..CHANGE_QUERIES_MAX {
            let client = AdminClient { partition, ..client };
            match client.ask_leader(address, &RequestBody::Timers(command.clone())).await? {
                ReplyMessage::Done(done) => return Ok(done.response.to_vec()),
                ReplyMessage::Refused(refusal) => {
                    // The tenant has moved.
                    let other = refusal.detail[..].try_into().map(u32::from_be_bytes);
                    match other.ok().filter(|other| *other != partition) {
                        Some(other) if refusal.kind == WRONG_PARTITION => partition = other,
                        _ => return Err(refusal.message),
                    }
                }
                other => return Err(format!("the leader sent an unexpected reply: {other:?}")),
            }
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
        Err("the tenant is moving to another partition; retry".to_owned())
    })
}

fn set_api_key(
    schema: &Schema,
    settings: &Settings,
    address: &str,
    key: &ApiKey,
) -> Result<(), String> {
    let security = Security::read(&settings.peer_tls)?;
    let client = AdminClient { security: &security, schema, partition: 0 };
    // To write the same key again changes nothing.
    let body = RequestBody::SetApiKey(key.clone());
    match block_on(client.ask_leader(address, &body))? {
        ReplyMessage::Refused(refusal) => Err(refusal.message),
        _ => Ok(()),
    }
}

/// An admin client for one partition.
#[derive(Clone, Copy)]
pub(crate) struct AdminClient<'a> {
    pub(crate) security: &'a Security,
    pub(crate) schema: &'a Schema,
    pub(crate) partition: u32,
}

impl AdminClient<'_> {
    /// Sends a request to the leader until the leader executes or refuses it. The request must have
    /// the same effect if it is repeated.
    pub(crate) async fn ask_leader(
        self,
        address: &str,
        body: &RequestBody,
    ) -> Result<ReplyMessage, String> {
        for _ in 0..LEADER_ATTEMPTS_MAX {
            let status = self.status(address).await?;
            let leader = status.known.iter().find(|known| Some(known.node) == status.leader);
            if let Some(leader) = leader {
                let response = self.request(leader.address_seen_from(address), body.clone()).await;
                if let Ok(Some(reply @ (ReplyMessage::Done(_) | ReplyMessage::Refused(_)))) =
                    response.map(|response| response.response.reply)
                {
                    return Ok(reply);
                }
            }
            tokio::time::sleep(LEADER_RETRY_INTERVAL).await;
        }
        Err("no stable leader; check the status and retry".to_owned())
    }

    async fn execute(self, address: &str, command: Command) -> Result<(), String> {
        match command {
            Command::Transfer(to) => self.transfer(address, to).await,
            Command::Drain(_) | Command::Activate => self.send_to_leader(address, command).await,
            Command::Resume | Command::Pause | Command::ActivateFormat(_) => {
                self.send_and_wait(address, command).await
            }
            Command::Remove(node) => {
                self.transfer_from(address, node).await?;
                self.send_and_wait(address, command).await
            }
            Command::Add(node) => {
                let status = self.status(address).await?;
                let is_connected =
                    status.known.iter().any(|known| known.node == node && known.is_connected);
                if !status.is_member(node) && !is_connected {
                    return Err(format!(
                        "node {node:x} is not connected to the cluster; restart it, or start a \
                         new node with an empty --data and --peers {address}"
                    ));
                }
                self.send_and_wait(address, command).await
            }
            Command::Promote(..) => self.send_and_wait(address, command).await,
        }
    }

    /// Transfers leadership away from a node that is about to be removed, so that the partition
    /// need not wait for an election. The node can be removed even if the transfer fails.
    async fn transfer_from(self, address: &str, node: u64) -> Result<(), String> {
        let ClusterStatus { leader, voters, known, .. } = self.status(address).await?;
        let other = known
            .iter()
            .find(|other| other.is_connected && other.node != node && voters.contains(&other.node));
        let is_connected = known.iter().any(|known| known.node == node && known.is_connected);
        if let (true, true, Some(other)) = (leader == Some(node), is_connected, other) {
            let transfer = self.transfer(address, other.node);
            let _ = tokio::time::timeout(TRANSFER_BEFORE_REMOVE_TIMEOUT, transfer).await;
        }
        Ok(())
    }

    /// Sends a command to the leader and waits until the status shows its result.
    async fn send_and_wait(self, address: &str, command: Command) -> Result<(), String> {
        self.send_to_leader(address, command).await?;
        let mut last_error = String::new();
        for _ in 0..CHANGE_QUERIES_MAX {
            match self.status(address).await {
                Ok(status) if command.is_complete(&status) && !status.is_changing => return Ok(()),
                Ok(_) => last_error.clear(),
                // The node may be restarting.
                Err(error) => last_error = format!("; {error}"),
            }
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
        Err(format!("the command was accepted, but is not complete; check the status{last_error}"))
    }

    /// Transfers leadership to a node and waits until it leads.
    async fn transfer(self, address: &str, to: u64) -> Result<(), String> {
        for _ in 0..TRANSFER_ATTEMPTS_MAX {
            self.send_to_leader(address, Command::Transfer(to)).await?;
            let until = tokio::time::Instant::now() + TRANSFER_TIMEOUT;
            while tokio::time::Instant::now() < until {
                if self.status(address).await?.leader == Some(to) {
                    return Ok(());
                }
                tokio::time::sleep(STATUS_INTERVAL).await;
            }
        }
        Err(format!(
            "leadership was not transferred: node {to:x} may lack log entries; check the status"
        ))
    }

    /// Sends the drain command to a node and waits until the node no longer responds.
    async fn drain(self, address: &str, node: u64) -> Result<(), String> {
        let status = self.status(address).await?;
        let known = status.known.iter().find(|known| known.node == node);
        let address = &known
            .ok_or_else(|| format!("node {node:x} is not in the peer registry; check the status"))?
            .address;
        let body = RequestBody::AdminCommand(Command::Drain(node).message());
        let AdminResponse { hello, response } = self
            .request(address, body)
            .await
            .map_err(|error| format!("{error}; the node may have stopped already"))?;
        if hello.node != node {
            return Err(format!(
                "node {node:x} no longer runs at {address}; node {:x} runs there",
                hello.node
            ));
        }
        match response.reply.map(|reply| reply.decode(self.schema)) {
            Some(Ok(Reply::Done { .. })) => {}
            Some(Ok(Reply::Refused(refusal))) => return Err(refusal.message),
            other => return Err(format!("node {node:x} sent an unexpected reply: {other:?}")),
        }
        let until = tokio::time::Instant::now() + DRAIN_TIMEOUT;
        let mut failures = 0;
        while tokio::time::Instant::now() < until && failures < STOPPED_AFTER_FAILURES {
            failures = match self.status(address).await {
                Ok(status) if status.node == node => 0,
                // Another node answered at the address, so the drained node has stopped.
                Ok(_) => return Ok(()),
                Err(_) => failures + 1,
            };
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
        if failures == STOPPED_AFTER_FAILURES {
            return Ok(());
        }
        let seconds = DRAIN_TIMEOUT.as_secs();
        Err(format!("node {node:x} has not stopped after {seconds} s; check its log"))
    }

    /// Sends a command to the leader. The status of the node at a peer address contains the leader.
    async fn send_to_leader(self, address: &str, command: Command) -> Result<(), String> {
        for attempt in 0..LEADER_ATTEMPTS_MAX {
            let status = self.status(address).await?;
            if (attempt > 0
                || !matches!(command, Command::Remove(_) | Command::Pause | Command::Resume))
                && command.is_complete(&status)
            {
                return Ok(());
            }
            let leader = status.known.iter().find(|known| Some(known.node) == status.leader);
            // The membership change of an earlier attempt may be in progress. In this case the next
            // attempt waits.
            let is_in_progress = attempt > 0 && status.is_changing;
            if let Some(leader) = leader.filter(|_| !is_in_progress) {
                let body = RequestBody::AdminCommand(command.message());
                let response = self.request(leader.address_seen_from(address), body).await;
                let reply = response
                    .map(|response| response.response.reply.map(|reply| reply.decode(self.schema)));
                match reply {
                    Ok(Some(Ok(Reply::Done { .. }))) => return Ok(()),
                    Ok(Some(Ok(Reply::Refused(refusal)))) => return Err(refusal.message),
                    // This node is not the leader anymore. The next status shows whether the
                    // command took effect.
                    Ok(Some(Ok(Reply::NotLeader(_) | Reply::Unknown(_)))) | Err(_) => {}
                    Ok(Some(Ok(Reply::Retry(_)))) => command.check_format(status.format)?,
                    Ok(Some(Ok(other))) => {
                        return Err(format!(
                            "the node at {address} replied {other:?}; check the status and retry"
                        ));
                    }
                    Ok(Some(Err(_)) | None) => {
                        return Err(format!("the node at {address} sent an invalid reply"));
                    }
                }
            }
            tokio::time::sleep(LEADER_RETRY_INTERVAL).await;
        }
        Err("no stable leader; check the status and retry".to_owned())
    }

    pub(crate) async fn status(self, address: &str) -> Result<ClusterStatus, String> {
        let AdminResponse { hello, response } =
            self.request(address, RequestBody::Status(())).await?;
        match response.reply {
            Some(ReplyMessage::Status(status)) => Ok(cluster_status(hello, status)),
            Some(ReplyMessage::Refused(refusal)) => Err(format!("{address}: {}", refusal.message)),
            Some(_) | None => Err(format!("the node at {address} did not return a status")),
        }
    }

    pub(crate) async fn request(
        self,
        address: &str,
        body: RequestBody,
    ) -> Result<AdminResponse, String> {
        let hello = Hello::without_cluster(self.schema.service);
        let request = PeerRequest { number: 1, partition: self.partition, body: Some(body) };
        let response = tokio::time::timeout(
            RESPONSE_TIMEOUT,
            peers::send_admin_request(self.security, address, hello, request),
        )
        .await;
        let seconds = RESPONSE_TIMEOUT.as_secs();
        response.map_err(|_| format!("no response from {address} after {seconds} s"))?.map_err(
            |error| {
                let hint = if error.contains("refused") {
                    "; is a node running there? `--at` selects another address"
                } else {
                    ""
                };
                format!("{address}: {error}{hint}")
            },
        )
    }
}

fn cluster_status(hello: Hello, status: StatusMessage) -> ClusterStatus {
    let known = status.known.into_iter();
    let outdated = status.outdated.into_iter();
    // Only the nodes of format 1 send the name of their cluster without its key.
    let has_format_1 = !hello.cluster.is_empty() && hello.cluster_key.is_empty();
    let format = |field| if has_format_1 { Format(1) } else { Format::from_field(field) };
    ClusterStatus {
        release: peers::release_of(&hello),
        format_max: format(hello.format_max),
        format: format(status.format),
        outdated: outdated.map(|client| (client.description, Format(client.format_max))).collect(),
        cluster: hello.cluster,
        node: hello.node,
        leader: (status.leader != 0).then_some(status.leader),
        term: status.term,
        applied: status.applied,
        committed: status.committed,
        last: status.last,
        voters: status.voters,
        learners: status.learners,
        is_changing: status.is_changing,
        known: known
            .map(|peer| KnownNode {
                node: peer.node,
                address: peer.address,
                is_connected: peer.is_connected,
            })
            .collect(),
        health: status.health,
        digest: status.digest,
        partitions: status.partitions.max(1),
        events_from: status.events_from,
        events_missing: status.events_missing,
        is_paused: status.is_paused,
        last_term: status.last_term,
        is_rejoining: status.is_rejoining,
        archived: status.archived,
        archive_failures: status.archive_failures,
    }
}

/// Runs a future on this thread.
pub(crate) fn block_on<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| format!("cannot start the async runtime: {error}"))?.block_on(work)
}
