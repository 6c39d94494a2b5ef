//! `subscription`: manages the named subscriptions of a tenant, through the HTTP API of any node.

use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use http::Method;
use onebox_node::Settings;
use serde_json::{Value, json};

use crate::cli::admin_api::{self, items, text};
use crate::cli::http_client::percent_encoded;
use crate::cli::terminal::print;

const PATH: &str = "/onebox/v1/subscriptions";
const POSITIONS: &str = "now, beginning, a time like 2026-11-27T00:00:00Z, or the id of an event";

pub(crate) fn command() -> Command {
    let named = |verb: &'static str, about: &'static str| {
        let name = Arg::new("name").value_name("NAME").required(true).help("The subscription");
        Command::new(verb).about(about).arg(name)
    };
    let option = |name: &'static str, value| Arg::new(name).long(name).value_name(value);
    let create = named("create", "Creates a subscription, and prints the secret of its webhook")
        .arg(option("url", "URL").help("The webhook [default: none, workers pull the events]"))
        .arg(
            option("type", "NAME")
                .action(ArgAction::Append)
                .help("Only events of this type; can be repeated"),
        )
        .arg(option("start", "POSITION").default_value("now").help(POSITIONS))
        .arg(option("park-after", "N").value_parser(value_parser!(u32)).requires("url").help(
            "Parks an event after N rejections, and continues [default: the event blocks the \
             subscription]",
        ));
    let position = Arg::new("to").value_name("POSITION").required(true).help(POSITIONS);
    Command::new("subscription")
        .about("Manages webhooks, and subscriptions that workers pull")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .args(admin_api::arguments())
        .subcommand(create)
        .subcommand(Command::new("list").about("Lists the subscriptions with their last errors"))
        .subcommand(named("pause", "Stops the delivery of events"))
        .subcommand(named("resume", "Continues the delivery of events, without a delay"))
        .subcommand(named("seek", "Continues after another position").arg(position))
        .subcommand(named("parked", "Lists the parked events"))
        .subcommand(named("resend", "Sends each parked event again"))
        .subcommand(named("delete", "Deletes a subscription and its parked events"))
}

pub(crate) fn run(settings: &Settings, arguments: &ArgMatches) -> Result<ExitCode, String> {
    let (verb, arguments) = arguments.subcommand().expect("clap requires a subcommand");
    let given = |name| arguments.get_one::<String>(name);
    let path = || format!("{PATH}/{}", percent_encoded(given("name").expect("clap requires it")));
    let send = |method, path, body| admin_api::send(settings, arguments, method, path, body);
    let output: String = match verb {
        "list" => {
            let all = send(Method::GET, PATH.to_owned(), None)?;
            items(&all["subscriptions"]).map(describe).collect()
        }
        "parked" => {
            let line =
                |event: &Value| format!("{}  {}\n", text(&event["id"]), text(&event["error"]));
            items(&send(Method::GET, path(), None)?["parkedEvents"]).map(line).collect()
        }
        "create" => {
            let types: Vec<&String> = arguments.get_many("type").into_iter().flatten().collect();
            let body = json!({
                "url": given("url"),
                "types": types,
                "start": given("start"),
                "parkAfter": arguments.get_one::<u32>("park-after").unwrap_or(&0),
            });
            describe(&send(Method::PUT, path(), Some(body))?)
        }
        "delete" => send(Method::DELETE, path(), None).map(|_| "deleted\n".to_owned())?,
        action => {
            let body = (action == "seek").then(|| json!({ "to": given("to") }));
            describe(&send(Method::POST, format!("{}:{action}", path()), body)?)
        }
    };
    print(if output.is_empty() { "none\n" } else { &output }).map(|()| ExitCode::SUCCESS)
}

fn describe(subscription: &Value) -> String {
    let field = |name: &str| text(&subscription[name]);
    let types = items(&subscription["types"]).map(text).collect::<Vec<_>>().join(", ");
    let mut lines = format!(
        "{}: {} to {}{}\n",
        field("name"),
        if types.is_empty() { "all events" } else { &types },
        if field("url").is_empty() { "workers that pull" } else { field("url") },
        if subscription["isPaused"] == true { " (paused)" } else { "" },
    );
    for name in ["position", "error", "secret"].into_iter().filter(|name| !field(name).is_empty()) {
        lines.push_str(&format!("    {name}: {}\n", field(name)));
    }
    if subscription["parked"] != 0 {
        lines.push_str(&format!("    parked events: {}\n", subscription["parked"]));
    }
    lines
}
