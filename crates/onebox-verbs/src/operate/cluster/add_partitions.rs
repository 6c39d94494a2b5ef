//! `cluster add-partitions`: adds empty partitions to a running cluster.

use std::process::ExitCode;
use std::time::Duration;

use clap::value_parser;
use onebox_admin::{AddPartitions, PartitionTotal};
use onebox_node::admin::ClusterStatus;
use onebox_node::admin::capabilities::growth::PARTITIONS_MAX;

use super::wait::Retries;
use super::{Cluster, print};
use crate::context::Context;
use crate::terminal::is_confirmed;
use crate::values;

/// Adds empty partitions, which get the new tenants; a partition cannot be removed
#[derive(clap::Args)]
pub(super) struct Args {
    /// Number of partitions that the cluster has afterwards
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=i64::from(PARTITIONS_MAX)))]
    total: u32,
    /// Adds them without a question
    #[arg(long)]
    yes: bool,
    /// Fails after this time; the cluster continues by itself
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = values::duration)]
    timeout: Duration,
    #[command(flatten)]
    cluster: Cluster,
}

pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (operator, total) = (arguments.cluster.operator(context)?, arguments.total);
    let ClusterStatus { partitions, homes, .. } = operator.status(0)?;
    if total > partitions {
        print(&format!(
            "The cluster grows from {partitions} to {total} partitions, which cannot be undone.\n\
             The setting partitions must stay {homes}, or be absent. Check the memory and \
             disk_free_min of the nodes (see docs/operate/partitions.md#settings).\n"
        ));
        if !arguments.yes && !is_confirmed("add them", "add them")? {
            return Err("nothing was changed".to_owned());
        }
    } else if total == partitions {
        print("no partition is missing\n");
    }
    let mut retries = Retries::within(arguments.timeout);
    loop {
        let open = operator.call(AddPartitions, PartitionTotal { total })?.open;
        if open == total {
            break;
        }
        retries.pause(format!("partition {open} is starting"))?;
    }
    print(&format!(
        "the cluster has {total} partitions; `tenant rebalance` moves existing tenants\n"
    ));
    Ok(ExitCode::SUCCESS)
}
