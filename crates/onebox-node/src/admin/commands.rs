//! Executes the commands that change the members, the leaders or the mode of a cluster.

use std::time::Duration;

use onebox_admin::{DrainNode, DrainedNode};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::timelines::PauseOutgoing;
use onebox_service::{Format, Reason};

use crate::admin::client::{
    AdminClient, CHANGE_QUERIES_MAX, Doubt, LEADER_ATTEMPTS_MAX, LEADER_RETRY_INTERVAL,
    STATUS_INTERVAL, complete,
};
use crate::admin::error::OperationError::{self, Refused, Unavailable, Unconfirmed};
use crate::admin::status::ClusterStatus;
use crate::admin::{Address, Operator};
use crate::peers::legacy::{AdminCommand, AdminCommandKind};
use crate::peers::placement_wire::SetLeaving;
use crate::peers::wire::{ReplyMessage, RequestBody};

/// Attempts to transfer leadership. A transfer fails while the other node lacks log entries.
const TRANSFER_ATTEMPTS_MAX: usize = 10;
/// Timeout for one leadership transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for the leadership transfer before a leader is removed.
const TRANSFER_BEFORE_REMOVE_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of consecutive status queries without a response after which a draining node counts
/// as stopped.
const STOPPED_AFTER_FAILURES: u32 = 3;
/// Timeout for draining a node.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

/// An admin command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Command {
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
    /// Activates a format. The operation `ActivateFormat` checks all nodes first.
    ActivateFormat(Format),
}

/// Decides whether a node may become a voter although another voter is on the same host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SameHost {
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

    /// Returns true if the command must fail when the node that has listed the partitions turns out
    /// to lack an added one. A joining node, for example, responds before it has opened them all.
    fn confirms_partitions_afterwards(self) -> bool {
        match self {
            Command::Promote(..)
            | Command::Transfer(_)
            | Command::Activate
            | Command::Resume
            | Command::Pause
            | Command::ActivateFormat(_) => true,
            // A node joins an added partition by itself, and a drain stops the whole node.
            Command::Add(_) | Command::Drain(_) => false,
            // The confirmation comes first, because the command may go through the removed node.
            Command::Remove(_) => false,
        }
    }

    pub(super) fn request(self) -> RequestBody {
        let (kind, node) = match self {
            Command::Add(node) => (AdminCommandKind::AddLearner, node),
            Command::Remove(node) => (AdminCommandKind::Remove, node),
            Command::Promote(node, _) => (AdminCommandKind::Promote, node),
            Command::Transfer(node) => (AdminCommandKind::Transfer, node),
            Command::Activate => (AdminCommandKind::Activate, 0),
            Command::Drain(node) => (AdminCommandKind::Drain, node),
            Command::Resume => (AdminCommandKind::Resume, 0),
            Command::Pause => return PartitionCommand::PauseOutgoing(PauseOutgoing).into(),
            Command::ActivateFormat(_) => (AdminCommandKind::ActivateFormat, 0),
        };
        let allow_same_host = matches!(self, Command::Promote(_, SameHost::Allowed));
        let format = if let Command::ActivateFormat(format) = self { format.0 } else { 0 };
        let kind = kind as i32;
        RequestBody::AdminCommand(AdminCommand { kind, node, allow_same_host, timeline: 0, format })
    }
}

impl Operator<'_> {
    /// Executes an admin command in all partitions, and waits until it is complete.
    pub(crate) fn command_all(&self, command: Command) -> Result<(), OperationError> {
        let (first, at) = (self.client(), &self.at);
        complete(async {
            match (command, first.status(at).await?.is_placed) {
                (Command::Drain(node), _) => first.drain(at, node).await,
                (Command::Remove(node), true) => first.begin_departure(at, node).await.map(drop),
                (Command::Add(node), true) => {
                    first.set_leaving(at, SetLeaving { node, is_leaving: false }).await
                }
                (Command::Promote(..) | Command::Transfer(_), true) => {
                    Err(OperationError::rejected(
                        "with the setting replicas, the cluster selects its voters and leaders; see \
                         `cluster plan`",
                    ))
                }
                (
                    Command::Add(_)
                    | Command::Remove(_)
                    | Command::Promote(..)
                    | Command::Transfer(_),
                    false,
                )
                | (
                    Command::Activate
                    | Command::Resume
                    | Command::Pause
                    | Command::ActivateFormat(_),
                    _,
                ) => first.execute_in_all(at, command).await,
            }
        })
    }

    /// Stops a node gracefully, and waits until it no longer responds.
    ///
    /// # Errors
    /// The node is unknown, or has not stopped.
    pub fn drain(&self, node: u64) -> Result<(), OperationError> {
        complete(self.client().drain(&self.at, node))
    }
}

impl AdminClient<'_> {
    pub(super) async fn execute_in_all(
        self,
        address: &Address,
        command: Command,
    ) -> Result<(), OperationError> {
        let ClusterStatus { partitions, homes, is_placed, .. } = self.status(address).await?;
        // With the setting `replicas`, a removal need not wait for a first partition that is down.
        if matches!(command, Command::Remove(_)) && (partitions > homes || !is_placed) {
            self.confirm_partitions(address, partitions).await?;
        }
        if command == Command::Resume
            && let Some(rival) = self.rival(address).await?
        {
            return Err(OperationError::rejected(format!(
                "this cluster is a copy, and timeline {rival:08x} has replaced its original; use that \
                 cluster, or replace it with `restore --from ARCHIVE --fence`. For a test, start the \
                 copy without the setting archive"
            )));
        }
        let (mut already_active, mut doubt) = (Vec::new(), Doubt::default());
        for partition in 0..partitions {
            let client = AdminClient { partition, ..self };
            let informed = client.informed(address, command).await;
            let (address, status) = informed.map_err(|it| doubt.add_to(it))?;
            // If an earlier attempt failed in one partition, the others have already executed the
            // command.
            if partitions > 1 && status.is_some_and(|status| command.is_complete(&status)) {
                continue;
            }
            match client.execute(&address, command).await {
                Ok(()) => doubt = Doubt(true),
                Err(error) if partitions == 1 => return Err(error),
                // A partition whose first write came after the upgrade has activated the newest
                // version by itself.
                Err(Refused(refusal)) if Reason::AlreadyActive.explains(&refusal) => {
                    already_active.push(refusal)
                }
                Err(error) => {
                    let named = |why: &str| format!("partition {partition} of {partitions}: {why}");
                    return Err(doubt.add_to(error.reworded(named)));
                }
            }
        }
        if command.confirms_partitions_afterwards() {
            self.confirm_partitions(address, partitions).await.map_err(|it| doubt.add_to(it))?;
        }
        if already_active.len() < partitions as usize {
            Ok(())
        } else {
            Err(Refused(already_active.swap_remove(0)))
        }
    }

    /// Returns a node that learns of the result of a command, and the current status if that is known.
    /// The node at `address` may have been removed, and then keeps its last status.
    async fn informed(
        self,
        address: &Address,
        command: Command,
    ) -> Result<(Address, Option<ClusterStatus>), OperationError> {
        let own = self.status(address).await?;
        let Some(leader) = self.leader(address).await? else {
            // A partition that is down must not keep a node that it does not use.
            let is_enough =
                matches!(command, Command::Remove(_)) && own.is_placed && !own.is_remote;
            return Ok((address.clone(), is_enough.then_some(own)));
        };
        let is_removed = !own.is_remote && !leader.status.is_member(own.node);
        Ok((if is_removed { leader.address } else { address.clone() }, Some(leader.status)))
    }

    /// Returns the timeline that has replaced the original of a copy.
    async fn rival(self, address: &Address) -> Result<Option<u32>, OperationError> {
        for _ in 0..CHANGE_QUERIES_MAX {
            let (_, status) = self.holder(address).await?;
            if !status.is_copy || !status.is_archive_unread {
                return Ok(status.rival.filter(|_| status.is_copy));
            }
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
        let message = "this cluster is a copy, and cannot see in the archive whether another one has \
                       replaced its original; check the store, and retry";
        Err(Unavailable(message.to_owned()))
    }

    async fn execute(self, address: &Address, command: Command) -> Result<(), OperationError> {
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
                if !status.is_member(node) && !status.is_connected(node) {
                    return Err(OperationError::rejected(format!(
                        "node {node:x} is not connected to the cluster; restart it, or start a \
                         new node with an empty --data and --peers {}",
                        status.peer_address()
                    )));
                }
                self.send_and_wait(address, command).await
            }
            Command::Promote(..) => self.send_and_wait(address, command).await,
        }
    }

    /// Transfers leadership away from a node that is about to be removed, so that the partition
    /// need not wait for an election. The node can be removed even if the transfer fails.
    async fn transfer_from(self, address: &Address, node: u64) -> Result<(), OperationError> {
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
    async fn send_and_wait(
        self,
        address: &Address,
        command: Command,
    ) -> Result<(), OperationError> {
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
        let message = "the command was accepted, but is not complete; check the status";
        Err(Unconfirmed(format!("{message}{last_error}")))
    }

    /// Transfers leadership to a node and waits until it leads.
    async fn transfer(self, address: &Address, to: u64) -> Result<(), OperationError> {
        for _ in 0..TRANSFER_ATTEMPTS_MAX {
            self.send_to_leader(address, Command::Transfer(to)).await?;
            let until = tokio::time::Instant::now() + TRANSFER_TIMEOUT;
            while tokio::time::Instant::now() < until {
                if self.status(address).await.map_err(OperationError::after_effect)?.leader
                    == Some(to)
                {
                    return Ok(());
                }
                tokio::time::sleep(STATUS_INTERVAL).await;
            }
        }
        Err(Unconfirmed(format!(
            "leadership was not transferred: node {to:x} may lack log entries; check the status"
        )))
    }

    /// Sends the drain command to a node and waits until the node no longer responds.
    async fn drain(self, address: &Address, node: u64) -> Result<(), OperationError> {
        let status = self.status(address).await?;
        let unknown = || format!("node {node:x} is not in the peer registry; check the status");
        let known = status.known_node(node).ok_or_else(|| OperationError::rejected(unknown()))?;
        let address = &address.of_member(known);
        let asked = self.ask(address, DrainNode, &DrainedNode { node: format!("{node:x}") }).await;
        asked.map_err(|error| match error {
            Refused(_) => error,
            Unavailable(_) | Unconfirmed(_) => {
                error.reworded(|why| format!("{why}; the node may have stopped already"))
            }
        })?;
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
        Err(Unconfirmed(format!("node {node:x} has not stopped after {seconds} s; check its log")))
    }

    /// Sends a command to the leader. The status of the node at an address contains the leader.
    async fn send_to_leader(
        self,
        address: &Address,
        command: Command,
    ) -> Result<(), OperationError> {
        let mut doubt = Doubt::default();
        for attempt in 0..LEADER_ATTEMPTS_MAX {
            let leader = self.leader(address).await.map_err(|it| doubt.add_to(it))?;
            let may_skip = attempt > 0
                || !matches!(command, Command::Remove(_) | Command::Pause | Command::Resume);
            if may_skip && leader.as_ref().is_some_and(|it| command.is_complete(&it.status)) {
                return Ok(());
            }
            // The membership change of an earlier attempt may be in progress. In this case the next
            // attempt waits.
            if let Some(leader) = leader.filter(|it| attempt == 0 || !it.status.is_changing) {
                let response = self.request(&leader.address, command.request()).await;
                match response.map(|it| it.response.reply) {
                    Ok(Some(ReplyMessage::Retry(_))) => {}
                    // This node is not the leader anymore. The next status shows whether the
                    // command took effect.
                    reply @ (Ok(Some(ReplyMessage::NotLeader(_) | ReplyMessage::Unknown(_)))
                    | Err(_)) => doubt.note(&reply),
                    Ok(reply) => return self.response_of(reply).map(drop),
                }
            }
            tokio::time::sleep(LEADER_RETRY_INTERVAL).await;
        }
        Err(doubt.add_to(Unavailable("no stable leader; check the status and retry".to_owned())))
    }
}
