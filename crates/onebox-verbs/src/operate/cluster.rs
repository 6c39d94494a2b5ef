//! `cluster`: starts a cluster on this machine, and shows or changes a running one.

mod add_partitions;
mod format;
mod health;
mod local;
mod plan;
mod recover;
mod recover_in_place;
mod removal;
mod shrink;
mod status;
mod wait;

use std::io::Write;
use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use clap::value_parser;
use onebox_admin::{
    ActivateApply, AddMember, Empty, MemberId, PromoteMember, Promotion, TransferLeadership,
};
use onebox_node::admin::{self, ClusterStatus, NewCluster, Operator};
use onebox_service::table::inspection::added_unique;
use onebox_tools::backup::{Inconsistency, RecoveryReason};

use self::removal::Removal;
use crate::context::Context;
use crate::data::restore::Consistency;
use crate::target::{LOCAL_PEER, Target};
use crate::{legacy, values};

/// The interval between two checks of a process or a status.
const POLL_EVERY: Duration = Duration::from_millis(100);

/// Shows or changes a cluster, or starts one on this machine
#[derive(clap::Args)]
#[command(arg_required_else_help = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    Local(local::Args),
    Init(Init),
    Status(status::Args),
    Wait(wait::Args),
    Plan(plan::Args),
    AddPartitions(add_partitions::Args),
    /// Transfers the leadership to another voter; no request fails
    Transfer(Node),
    /// Adds a removed node again, as a learner
    Add(Node),
    /// Removes a node, if a majority of the others is healthy; with the setting replicas, first
    /// moves its replicas to other nodes
    Remove {
        #[command(flatten)]
        node: Node,
        #[command(flatten)]
        removal: Removal,
    },
    Shrink(shrink::Args),
    /// Makes a learner a voter, once it has caught up
    Promote {
        #[command(flatten)]
        node: Node,
        /// Promotes the node even if another voter is on the same host; both can then fail together
        #[arg(long)]
        same_host: bool,
    },
    /// Replaces a node: removes it as soon as a new node is a voter
    Replace {
        #[command(flatten)]
        node: Node,
        /// Id of the new node
        by: String,
        #[command(flatten)]
        removal: Removal,
    },
    /// Stops a node gracefully, like SIGTERM on its machine
    Drain(Node),
    /// Creates a new cluster from the surviving nodes, if a majority is lost for good; acknowledged
    /// writes may be lost
    Recover {
        #[command(flatten)]
        arguments: recover::Args,
        #[command(flatten)]
        consistency: Consistency,
    },
    RecoverInPlace(recover_in_place::Args),
    /// Creates a new cluster with all data of a stopped one, and sets its log time back to this
    /// machine's clock
    ResetTime(recover::Args),
    /// Activates the newest version of apply, once all nodes run a build that has it
    Activate(Cluster),
    Format(format::Args),
    Convert(legacy::Convert),
}

#[derive(clap::Args)]
#[command(mut_arg("at", |at| at.help(format!(
    "URL, address or data directory of a node [default: ONEBOX_URL, or {LOCAL_PEER}]"
))))]
struct Cluster {
    #[command(flatten)]
    target: Target,
}

impl Cluster {
    fn operator<'o>(&self, context: &'o Context<'_>) -> Result<Operator<'o>, String> {
        let at = self.target.admin_address_or(context, LOCAL_PEER)?;
        Ok(Operator::new(context.schema(), context.settings()?, at))
    }
}

#[derive(clap::Args)]
struct Node {
    /// Id of the node, as printed by `cluster status`
    #[arg(value_name = "NODE")]
    id: String,
    #[command(flatten)]
    cluster: Cluster,
}

impl Node {
    fn member(&self) -> Result<MemberId, String> {
        node_id(&self.id).map(|id| MemberId { member: format!("{id:x}") })
    }
}

/// Creates a cluster of new nodes, once; run it when all of them run
#[derive(clap::Args)]
#[command(mut_arg("at", |at| at.value_name("ADDR").help(format!(
    "Peer address of one of the new nodes [default: {LOCAL_PEER}]"
))))]
struct Init {
    /// Number of partitions to begin with [default: the setting partitions of the node]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    partitions: Option<u32>,
    /// Creates the cluster even if a peer is unreachable or has data; if that peer already belongs
    /// to a cluster, there are two clusters afterwards
    #[arg(long)]
    force: bool,
    /// Waits up to this time until all peers respond, and also succeeds if they have a cluster
    #[arg(long, value_name = "DURATION", conflicts_with = "force", value_parser = values::duration)]
    wait: Option<Duration>,
    #[command(flatten)]
    cluster: Cluster,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let schema = context.schema();
    match &arguments.action {
        Action::Transfer(node) => {
            node.cluster.operator(context)?.call(TransferLeadership, node.member()?)?;
        }
        Action::Add(node) => {
            node.cluster.operator(context)?.call(AddMember, node.member()?)?;
        }
        Action::Remove { node, removal } => {
            removal.run(&node.cluster.operator(context)?, node_id(&node.id)?)?;
        }
        Action::Drain(node) => node.cluster.operator(context)?.drain(node_id(&node.id)?)?,
        Action::Promote { node, same_host } => {
            let promotion = Promotion { member: node.member()?.member, same_host: *same_host };
            node.cluster.operator(context)?.call(PromoteMember, promotion)?;
        }
        Action::Activate(cluster) => {
            cluster.operator(context)?.call(ActivateApply, Empty {})?;
        }
        Action::Local(arguments) => return local::run(context, arguments),
        Action::Init(arguments) => return init(context, arguments),
        Action::Status(arguments) => return status::run(context, arguments),
        Action::Wait(arguments) => return wait::run(context, arguments),
        Action::Shrink(arguments) => return shrink::run(context, arguments),
        Action::Plan(arguments) => return plan::run(context, arguments),
        Action::AddPartitions(arguments) => return add_partitions::run(context, arguments),
        Action::Replace { node, by, removal } => {
            let nodes = (node_id(&node.id)?, node_id(by)?);
            return replace(&node.cluster.operator(context)?, nodes, *removal);
        }
        Action::Recover { arguments, consistency } => {
            return recover::run(
                context,
                arguments,
                RecoveryReason::MajorityLost,
                consistency.choice(),
            );
        }
        Action::RecoverInPlace(arguments) => return recover_in_place::run(context, arguments),
        Action::ResetTime(arguments) => {
            // A majority has all causes.
            return recover::run(
                context,
                arguments,
                RecoveryReason::LogTimeAhead,
                Inconsistency::Allowed,
            );
        }
        Action::Format(arguments) => return format::run(context, arguments),
        Action::Convert(arguments) => return legacy::convert(context, arguments),
    }
    print("done\n");
    if matches!(arguments.action, Action::Activate(_)) && !added_unique(schema).is_empty() {
        eprintln!("warning: an added unique index can have old duplicates; run `indexes check`");
    }
    Ok(ExitCode::SUCCESS)
}

fn init(context: &Context<'_>, arguments: &Init) -> Result<ExitCode, String> {
    let operator = &arguments.cluster.operator(context)?;
    let new = NewCluster { partitions: arguments.partitions.unwrap_or(0), force: arguments.force };
    let mut retries = arguments.wait.map(wait::Retries::within);
    let ClusterStatus { cluster, node, partitions, .. } = loop {
        let reason = match admin::create_cluster(operator, new) {
            Ok(created) => break created,
            Err(reason) => reason,
        };
        let Some(retries) = &mut retries else { return Err(reason) };
        if let Ok(ClusterStatus { cluster, .. }) = operator.status(0) {
            print(&format!("the cluster {cluster} exists already\n"));
            return Ok(ExitCode::SUCCESS);
        }
        retries.pause(reason)?;
    };
    let plural = if partitions == 1 { "" } else { "s" };
    print(&format!(
        "created the cluster {cluster} with {partitions} partition{plural}; its first node is \
         {node:x}, and its peers join by themselves\n"
    ));
    Ok(ExitCode::SUCCESS)
}

fn print(text: &str) {
    // A closed pipe must not stop the nodes.
    let mut output = std::io::stdout();
    let _ = output.write_all(text.as_bytes()).and_then(|()| output.flush());
}

fn node_id(given: &str) -> Result<u64, String> {
    u64::from_str_radix(given, 16)
        .map_err(|_| format!("{given:?} is not the id of a node; `cluster status` prints the ids"))
}

/// Waits until node `by` is a voter, then removes `node`.
fn replace(
    operator: &Operator<'_>,
    (node, by): (u64, u64),
    removal: Removal,
) -> Result<ExitCode, String> {
    if node == by {
        return Err("a node cannot replace itself".to_owned());
    }
    if operator.status(0)?.is_placed {
        return Err(format!("a new node gets replicas by itself; run `cluster remove {node:x}`"));
    }
    // If `by` is a voter already, it may have been added as the replacement. The number of voters
    // is then even, or `node` is unreachable. Otherwise the command would only remove a voter.
    if let Some(status @ ClusterStatus { voters, .. }) = operator.statuses()?.first()
        && status.is_connected(node)
        && voters.contains(&node)
        && voters.contains(&by)
        && voters.len() % 2 == 1
    {
        return Err(format!(
            "node {by:x} is a voter already, like node {node:x}: only {} of {} voters would \
             remain. To replace the node, start a new one with an empty --data and --peers {}. \
             To have fewer voters, use cluster remove {node:x}",
            voters.len() - 1,
            voters.len(),
            status.peer_address()
        ));
    }
    let mut reported = String::new();
    loop {
        let statuses = operator.statuses()?;
        if statuses.iter().all(|status| status.voters.contains(&by)) {
            operator.confirm_partitions(statuses.len() as u32)?;
            break;
        }
        if !statuses.iter().all(|status| status.is_member(by)) {
            return Err(format!(
                "node {by:x} is not in the cluster; start it with an empty --data and --peers \
                 {}, then check `cluster status`",
                statuses[0].peer_address()
            ));
        }
        // The replaced node may be on the same host, and `vote = false` keeps a node from becoming
        // a voter by itself.
        let promoted =
            operator.call(PromoteMember, Promotion { member: format!("{by:x}"), same_host: true });
        let why = promoted.err().unwrap_or_default();
        if !why.is_empty() && why != reported {
            print(&format!("waiting until node {by:x} is a voter: {why}\n"));
            reported = why;
        }
        thread::sleep(POLL_EVERY);
    }
    removal.run(operator, node)?;
    print(&format!("done: node {by:x} replaces node {node:x}\n"));
    Ok(ExitCode::SUCCESS)
}
