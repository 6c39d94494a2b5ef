//! `messages`: shows and repairs the outboxes of a tenant, and its positions in followed services.

use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use http::Method;
use onebox_node::Settings;
use serde_json::{Value, json};

use crate::cli::admin_api::{self, items, text};
use crate::cli::http_client::percent_encoded;
use crate::cli::terminal::print;

pub(crate) fn command() -> Command {
    let required = |name: &'static str, value| Arg::new(name).value_name(value).required(true);
    let outbox = || required("name", "DESTINATION").help("SERVICE or SERVICE/TENANT, as listed");
    let number = || required("through", "NUMBER").value_parser(value_parser!(u64));
    let flag = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    let unless_missing = |it: Arg| it.required(false).required_unless_present("missing");
    Command::new("messages")
        .about("Lists the messages that wait, and the services that this one follows")
        .args(admin_api::arguments())
        .subcommand(
            Command::new("skip")
                .about("Makes the destination refuse the waiting messages up to a number")
                .args([outbox(), number().help("The number of the last message to skip")]),
        )
        .subcommand(
            Command::new("return")
                .about(
                    "Refuses waiting messages without their destination, which is missing or gone",
                )
                .arg(unless_missing(outbox()))
                .arg(unless_missing(number()).help("The number of the last message to return"))
                .arg(
                    flag("missing")
                        .conflicts_with("name")
                        .help("Returns all messages to tenants that do not exist"),
                ),
        )
        .subcommand(
            Command::new("retry")
                .about("Continues a delivery that is parked, because its request did not end")
                .arg(outbox())
                .arg(flag("source").help("The name is that of a followed service")),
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
    let client = Client { settings, arguments, verb };
    let given = |name| arguments.get_one::<String>(name).expect("clap requires it");
    let through = || *arguments.get_one::<u64>("through").expect("clap requires it");
    let status = match verb {
        "return" if arguments.get_flag("missing") => return client.return_missing(),
        "skip" | "return" => client.refuse(given("name"), through()),
        "reset" => client.post("outboxes", given("name"), None),
        "retry" if arguments.get_flag("source") => client.post("sources", given("name"), None),
        "retry" => client.post("outboxes", given("name"), None),
        "seek" => client.post("sources", given("name"), Some(json!({ "to": given("to") }))),
        _ => client.list(),
    }?;
    show(&status)
}

/// Sends the requests of one verb.
struct Client<'c> {
    settings: &'c Settings,
    arguments: &'c ArgMatches,
    verb: &'c str,
}

impl Client<'_> {
    fn list(&self) -> Result<Value, String> {
        let path = "/onebox/v1/messages".to_owned();
        admin_api::send(self.settings, self.arguments, Method::GET, path, None)
    }

    fn post(&self, collection: &str, name: &str, body: Option<Value>) -> Result<Value, String> {
        let path = format!("/onebox/v1/{collection}/{}:{}", percent_encoded(name), self.verb);
        admin_api::send(self.settings, self.arguments, Method::POST, path, body)
    }

    /// Skips or returns messages. One request returns only some of them.
    fn refuse(&self, name: &str, through: u64) -> Result<Value, String> {
        loop {
            let status = self.post("outboxes", name, Some(json!({ "through": through })))?;
            let row = &status["outboxes"][0];
            let is_returning = self.verb == "return" || row["isTenantMissing"] == true;
            if !is_returning || row["delivered"].as_u64().is_none_or(|last| last >= through) {
                return Ok(status);
            }
        }
    }

    /// Returns all messages to tenants that do not exist. Prints each outbox when it is done.
    fn return_missing(&self) -> Result<ExitCode, String> {
        let (list, mut total) = (self.list()?, 0);
        for row in items(&list["outboxes"]).filter(|row| row["isTenantMissing"] == true) {
            let [delivered, waiting] = ["delivered", "waiting"].map(|it| row[it].as_u64());
            let (name, waiting) = (text(&row["to"]), waiting.unwrap_or(0));
            self.refuse(name, delivered.unwrap_or(0) + waiting)?;
            print(&format!("to {name}: {waiting} returned\n"))?;
            total += waiting;
        }
        print(&format!("returned messages: {total}\n")).map(|()| ExitCode::SUCCESS)
    }
}

fn show(status: &Value) -> Result<ExitCode, String> {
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
