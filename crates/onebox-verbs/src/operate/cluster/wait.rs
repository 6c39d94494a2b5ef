//! `cluster wait`: holds up a deployment until the cluster is healthy, or until a node may stop.

use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use super::health::{self, PartitionHealth};
use super::{Cluster, print};
use crate::context::Context;
use crate::values;

/// The pause between two attempts, each of which may query all replicas.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Waits until all promised copies exist, and the archive can restore them
#[derive(clap::Args)]
pub(super) struct Args {
    /// Waits only until no majority depends on the node at --at; fails at once if that node does
    /// not respond
    #[arg(long)]
    may_stop: bool,
    /// Also waits until each partition has at least so many voters, while new nodes join
    #[arg(long, value_name = "N", conflicts_with = "may_stop")]
    voters: Option<usize>,
    /// Fails after this time
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = values::duration)]
    timeout: Duration,
    #[command(flatten)]
    cluster: Cluster,
}

pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let operator = &arguments.cluster.operator(context)?;
    let mut retries = Retries::within(arguments.timeout);
    loop {
        let partitions = health::query(operator);
        let checked = if arguments.may_stop {
            partitions?.iter().try_for_each(PartitionHealth::check_may_stop)
        } else {
            partitions.and_then(|all| {
                match all.iter().position(|it| Some(it.status.voters.len()) < arguments.voters) {
                    Some(partition) => Err(format!("partition {partition} has too few voters")),
                    None => health::check_healthy(&all),
                }
            })
        };
        let Err(reason) = checked else { break };
        retries.pause(reason)?;
    }
    print(if arguments.may_stop { "the node may stop\n" } else { "the cluster is healthy\n" });
    Ok(ExitCode::SUCCESS)
}

/// The pauses between the attempts of a verb.
pub(super) struct Retries {
    deadline: Instant,
    reported: String,
}

impl Retries {
    pub(super) fn within(timeout: Duration) -> Retries {
        Retries { deadline: Instant::now() + timeout, reported: String::new() }
    }

    /// Prints why an attempt has failed, if the reason is new, and sleeps. Fails after the deadline.
    pub(super) fn pause(&mut self, reason: String) -> Result<(), String> {
        if Instant::now() >= self.deadline {
            return Err(format!("timed out: {reason}"));
        }
        if reason != self.reported {
            print(&format!("waiting: {reason}\n"));
            self.reported = reason;
        }
        thread::sleep(RETRY_INTERVAL);
        Ok(())
    }
}
