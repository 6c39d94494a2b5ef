//! `messages`: shows and repairs the outboxes of a tenant, and its positions in followed services.

use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command, value_parser};
use http::Method;
use onebox_node::Settings;
use serde_json::{Value, json};

use super::admin_api::{self, items, text};
use super::http_client::percent_encoded;
use super::terminal::print;

pub(crate) fn command() -> Command {
    let required = |name: &'static str, value| Arg::new(name).value_name(value).required(true);
    let outbox = || required("name", "DESTINATION").help("SERVICE or SERVICE/TENANT, as listed");
    let number = required("through", "NUMBER").value_parser(value_parser!(u64));
    Command::new("messages")
        .about("Lists the messages that wait, and the services that this one follows")
        .args(admin_api::arguments())
        .subcommand(
            Command::new("skip")
                .about("Makes the destination refuse the waiting messages up to a number")
                .args([outbox(), number.help("The number of the last message to skip")]),
        )
        .subcommand(
            Command::new("reset")
                .about("Continues after a restore; the waiting messages may execute a second time")
                .arg(outbox()),
        )
        .subcommand(
            Command::new("seek")
                .about("Continues to follow a service after another position")
                .arg(required("name", "SERVICE").help("The followed service"))
                .arg(required("to", "POSITION").help("beginning, or the id of one of its events")),
        )
}

pub(crate) fn run(settings: &Settings, arguments: &ArgMatches) -> Result<ExitCode, String> {
    let (verb, arguments) = arguments.subcommand().unwrap_or(("list", arguments));
    let given = |name| arguments.get_one::<String>(name).expect("clap requires it");
    let post = |collection: &str, body| {
        let path = format!("/onebox/v1/{collection}/{}:{verb}", percent_encoded(given("name")));
        admin_api::send(settings, arguments, Method::POST, path, body)
    };
    let status = match verb {
        "skip" => post("outboxes", Some(json!({ "through": arguments.get_one::<u64>("through") }))),
        "reset" => post("outboxes", None),
        "seek" => post("sources", Some(json!({ "to": given("to") }))),
        _ => admin_api::send(settings, arguments, Method::GET, "/onebox/v1/messages".into(), None),
    }?;
    let outboxes = items(&status["outboxes"]).map(|row| {
        let (to, delivered, waiting) = (text(&row["to"]), &row["delivered"], &row["waiting"]);
        format!("to {to}: {delivered} delivered, {waiting} waiting\n{}", error(row))
    });
    let sources = items(&status["sources"]).map(|row| {
        let position = if row["position"] == "" { "the beginning" } else { text(&row["position"]) };
        format!("from {}: at {position}\n{}", text(&row["service"]), error(row))
    });
    let output: String = outboxes.chain(sources).collect();
    print(if output.is_empty() { "none\n" } else { &output }).map(|()| ExitCode::SUCCESS)
}

fn error(row: &Value) -> String {
    match text(&row["error"]) {
        "" => String::new(),
        error => format!("    error: {error}\n"),
    }
}
