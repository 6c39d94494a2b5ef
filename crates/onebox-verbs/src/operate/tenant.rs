//! `tenant`: lists the usage of tenants, changes their quotas, and moves them.

pub(super) mod erase;
mod moves;
mod rebalance;

use std::process::ExitCode;

use onebox_admin::{
    ChangeQuota, GetUsage, NewQuota, QuotaChange, TenantUsage, UsageQuery, UsageReport,
};
use onebox_service::usage::REPORTED_TENANTS_MAX;

use crate::admin_api::{AdminApi, IGNORED_TENANT};
use crate::context::Context;
use crate::target::TenantTarget;
use crate::terminal::{Form, table};

const HEADER: [&str; 9] = [
    "tenant",
    "partition",
    "busy",
    "queued",
    "rejected",
    "requests/s",
    "bytes",
    "keys",
    "subscriptions",
];

/// Lists tenants, changes their quotas, and moves them
#[derive(clap::Args)]
#[command(mut_arg("tenant", |tenant| tenant.hide(true)))]
pub(crate) struct Args {
    #[command(flatten)]
    target: TenantTarget,
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    List(List),
    Quota(Quota),
    Move(moves::Args),
    Rebalance(rebalance::Args),
    Erase(erase::Args),
}

/// Lists all tenants with their usage and quotas
#[derive(clap::Args)]
struct List {
    /// Lists only the busiest tenants, by their share of the work
    #[arg(long)]
    busiest: bool,
    #[command(flatten)]
    form: Form,
}

/// Changes the given limits, and prints the quota in effect
#[derive(clap::Args)]
struct Quota {
    /// The tenant
    #[arg(value_name = "TENANT", required_unless_present = "all")]
    name: Option<String>,
    /// Selects the default quota of all tenants
    #[arg(long, conflicts_with = "name")]
    all: bool,
    /// Removes all earlier limits, so that the default applies
    #[arg(long)]
    reset: bool,
    /// Reads and writes per second; 0 for no limit
    #[arg(long, value_name = "N")]
    requests_per_second: Option<u64>,
    /// Bytes of rows, indexes, timers and scripts; 0 for no limit
    #[arg(long, value_name = "N", value_parser = onebox_input::size)]
    bytes: Option<u64>,
    /// Retained idempotency keys; 0 for no limit
    #[arg(long, value_name = "N")]
    keys: Option<u64>,
    /// Named subscriptions; 0 for no limit
    #[arg(long, value_name = "N")]
    subscriptions: Option<u64>,
    /// Messages that wait for their destinations; 0 for no limit
    #[arg(long, value_name = "N")]
    messages: Option<u64>,
    #[command(flatten)]
    form: Form,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let api = || AdminApi::new(context, &arguments.target);
    match &arguments.action {
        Action::List(arguments) => list(&api()?, arguments),
        Action::Quota(arguments) => change_quota(&api()?, arguments),
        Action::Move(arguments) => moves::run(&api()?, arguments),
        Action::Rebalance(arguments) => rebalance::run(&api()?, arguments),
        Action::Erase(erased)
            if arguments.target.tenant.as_ref().is_some_and(|it| *it != erased.name) =>
        {
            Err(IGNORED_TENANT.to_owned())
        }
        Action::Erase(arguments) => erase::run(context, arguments),
    }
    .map(|()| ExitCode::SUCCESS)
}

fn list(api: &AdminApi, arguments: &List) -> Result<(), String> {
    let report = match arguments.busiest {
        true => api.call(GetUsage, &UsageQuery { after: None })?,
        false => UsageReport { tenants: all_tenants(api)? },
    };
    arguments.form.print(&report, || table(HEADER, report.tenants.iter().map(row)))
}

/// Returns the usage of each tenant.
pub(super) fn all_tenants(api: &AdminApi) -> Result<Vec<TenantUsage>, String> {
    let (mut tenants, mut after) = (Vec::new(), Some(String::new()));
    while after.is_some() {
        let page = api.call(GetUsage, &UsageQuery { after })?.tenants;
        after = page.get(REPORTED_TENANTS_MAX - 1).map(|last| last.name.clone());
        tenants.extend(page);
    }
    Ok(tenants)
}

/// The command `messages` lists the waiting messages.
fn row(tenant: &TenantUsage) -> [String; 9] {
    let of = |used: u64, max: Option<u64>| match max {
        None | Some(0) => used.to_string(),
        Some(max) => format!("{used}/{max}"),
    };
    [
        tenant.name.clone(),
        tenant.partition.to_string(),
        format!("{:.0}%", 100.0 * tenant.busy_share),
        tenant.queued.to_string(),
        tenant.rejected.to_string(),
        of(tenant.requests_per_second, tenant.quota.requests_per_second),
        of(tenant.bytes, tenant.quota.bytes),
        of(tenant.keys, tenant.quota.keys),
        of(tenant.subscriptions, tenant.quota.subscriptions),
    ]
}

fn change_quota(api: &AdminApi, arguments: &Quota) -> Result<(), String> {
    let Quota { requests_per_second, bytes, keys, subscriptions, messages, reset, .. } = *arguments;
    let quota = NewQuota { requests_per_second, bytes, keys, subscriptions, messages };
    let quota =
        api.call(ChangeQuota, &QuotaChange { tenant: arguments.name.clone(), quota, reset })?;
    let limits = [
        ("requests-per-second", quota.requests_per_second),
        ("bytes", quota.bytes),
        ("keys", quota.keys),
        ("subscriptions", quota.subscriptions),
        ("messages", quota.messages),
    ];
    let lines = limits.map(|(option, max)| match max {
        None | Some(0) => format!("{option}: no limit\n"),
        Some(max) => format!("{option}: {max}\n"),
    });
    arguments.form.print(&quota, || lines.concat())
}
