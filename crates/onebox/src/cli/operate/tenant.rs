//! `tenant`: lists the usage of tenants, changes their quotas, and moves them.

mod moves;

use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use http::Method;
use onebox_node::Settings;
use onebox_service::Schema;
use onebox_service::usage::REPORTED_TENANTS_MAX;
use serde_json::{Value, json};

use crate::cli::admin_api::{self, items, text};
use crate::cli::terminal::print;

/// The option, the JSON field and the help of each limit.
const LIMITS: [(&str, &str, &str); 5] = [
    ("requests-per-second", "requestsPerSecond", "Reads and writes per second; 0 for no limit"),
    ("bytes", "bytes", "Bytes of rows, indexes, timers and scripts; 0 for no limit"),
    ("keys", "keys", "Retained idempotency keys; 0 for no limit"),
    ("subscriptions", "subscriptions", "Named subscriptions; 0 for no limit"),
    ("messages", "messages", "Messages that wait for their destinations; 0 for no limit"),
];

pub(crate) fn command() -> Command {
    let flag = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    let limits = LIMITS.map(|(option, _, help)| {
        Arg::new(option).long(option).value_name("N").value_parser(value_parser!(u64)).help(help)
    });
    let list = Command::new("list")
        .about("Lists all tenants with their usage and quotas")
        .arg(flag("busiest").help("Lists only the busiest tenants, by their share of the work"));
    let quota = Command::new("quota")
        .about("Changes the given limits, and prints the quota in effect")
        .arg(
            Arg::new("name").value_name("TENANT").required_unless_present("all").help("The tenant"),
        )
        .arg(flag("all").conflicts_with("name").help("Selects the default quota of all tenants"))
        .arg(flag("reset").help("Removes all earlier limits, so that the default applies"))
        .args(limits);
    Command::new("tenant")
        .about("Lists tenants, changes their quotas, and moves them")
        .args(admin_api::arguments())
        .mut_arg("tenant", |argument| argument.hide(true))
        .subcommand_required(true)
        .subcommands([list, quota, moves::command(), super::keyring::erase_command()])
}

pub(crate) fn run(
    schema: &Schema,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    match arguments.subcommand().expect("clap requires a subcommand") {
        ("erase", arguments) => super::keyring::erase(schema, settings, arguments),
        ("move", arguments) => moves::run(settings, arguments),
        ("list", arguments) => list(settings, arguments),
        (_, arguments) => change_quota(settings, arguments),
    }
    .map(|()| ExitCode::SUCCESS)
}

fn list(settings: &Settings, arguments: &ArgMatches) -> Result<(), String> {
    let is_paged = !arguments.get_flag("busiest");
    let mut query = if is_paged { "?after=" } else { "" }.to_owned();
    let mut lines = "TENANT               PARTITION  BUSY  QUEUED  REJECTED".to_owned()
        + &columns(["REQUESTS/S", "BYTES", "KEYS", "SUBSCRIPTIONS"].map(str::to_owned));
    loop {
        let path = format!("/onebox/v1/usage{query}");
        let report = admin_api::send(settings, arguments, Method::GET, path, None)?;
        lines.extend(items(&report["tenants"]).map(describe));
        print(&std::mem::take(&mut lines))?;
        match items(&report["tenants"]).nth(REPORTED_TENANTS_MAX - 1) {
            Some(last) if is_paged => query = format!("?after={}", text(&last["name"])),
            Some(_) | None => return Ok(()),
        }
    }
}

fn describe(tenant: &Value) -> String {
    let [partition, queued, rejected] =
        ["partition", "queued", "rejected"].map(|field| tenant[field].to_string());
    let (name, busy) = (text(&tenant["name"]), 100.0 * tenant["busyShare"].as_f64().unwrap_or(0.0));
    // The command `messages` lists the waiting messages.
    let [listed @ .., _messages] = LIMITS;
    let used = columns(listed.map(|(_, field, _)| match &tenant["quota"][field] {
        max if *max == 0 => tenant[field].to_string(),
        max => format!("{}/{max}", tenant[field]),
    }));
    format!("{name:<20} {partition:>9} {busy:>4.0}% {queued:>7} {rejected:>9}{used}")
}

fn columns([rate, bytes, keys, subscriptions]: [String; 4]) -> String {
    format!(" {rate:>12} {bytes:>21} {keys:>15} {subscriptions:>14}\n")
}

fn change_quota(settings: &Settings, arguments: &ArgMatches) -> Result<(), String> {
    let given = |(option, field, _)| Some((field, *arguments.get_one::<u64>(option)?));
    let limits = LIMITS.into_iter().filter_map(given);
    let body = json!({
        "tenant": arguments.get_one::<String>("name"),
        "quota": Value::from_iter(limits),
        "reset": arguments.get_flag("reset"),
    });
    let path = "/onebox/v1/quotas".to_owned();
    let quota = admin_api::send(settings, arguments, Method::POST, path, Some(body))?;
    let lines = LIMITS.map(|(option, field, _)| match &quota[field] {
        max if *max == 0 || max.is_null() => format!("{option}: no limit\n"),
        max => format!("{option}: {max}\n"),
    });
    print(&lines.concat())
}
