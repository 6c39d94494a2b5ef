//! `events`: prints the events of a tenant, through the HTTP API of any node.

use std::io::Write;
use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command};
use onebox_node::Settings;

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::cli::develop::call::{client_of, connection_arguments};
use crate::cli::http_client::{HttpRequest, percent_encoded};

/// The seconds for which a node waits for new events. The client expects a response within five.
const WAIT: u32 = 3;

pub(crate) fn command() -> Command {
    Command::new("events")
        .about("Prints the events of a tenant")
        .arg(
            Arg::new("follow")
                .long("follow")
                .action(ArgAction::SetTrue)
                .help("Prints new events as they come in"),
        )
        .arg(Arg::new("after").long("after").value_name("ID").help(
            "Begins after the event with this id, or with new events: now [default: at the first \
             event, and with --follow at new ones]",
        ))
        .arg(
            Arg::new("type")
                .long("type")
                .value_name("NAME")
                .action(ArgAction::Append)
                .help("Prints only events of this type; can be repeated"),
        )
        .arg(
            Arg::new("json")
                .long("json")
                .action(ArgAction::SetTrue)
                .help("Prints each event as a CloudEvent on one line"),
        )
        .args(connection_arguments())
}

/// A page of `GET /onebox/v1/events`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    events: Vec<Box<RawValue>>,
    next: String,
    is_at_end: bool,
}

/// The fields that are printed for people.
#[derive(Deserialize)]
struct Event<'e> {
    id: &'e str,
    #[serde(rename = "type")]
    name: &'e str,
    time: &'e str,
    #[serde(borrow)]
    data: &'e RawValue,
}

pub(crate) fn run(settings: &Settings, arguments: &ArgMatches) -> Result<ExitCode, String> {
    let given = |name: &str| arguments.get_one::<String>(name).cloned();
    let follow = arguments.get_flag("follow");
    let client = client_of(settings, arguments)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the async runtime: {error}"))?;

    let types = arguments.get_many::<String>("type").into_iter().flatten();
    let types: String = types.map(|name| format!("&type={}", percent_encoded(name))).collect();
    let wait = if follow { format!("&wait={WAIT}") } else { String::new() };
    let mut after = given("after").or_else(|| follow.then(|| "now".to_owned()));
    loop {
        let from = after.map(|id| format!("&after={}", percent_encoded(&id))).unwrap_or_default();
        let path = format!("/onebox/v1/events?limit=1000{wait}{types}{from}");
        let mut request = HttpRequest::get(path);
        (request.tenant, request.token) = (given("tenant"), given("token"));
        let response = runtime.block_on(client.send(&request, None, &mut 0))?;
        let page: Page = serde_json::from_slice(&response.body)
            .map_err(|error| format!("the service did not return events: {error}"))?;
        let mut out = std::io::stdout().lock();
        for event in &page.events {
            let line =
                if arguments.get_flag("json") { event.get().to_owned() } else { plain(event)? };
            if writeln!(out, "{line}").is_err() {
                // The reader of the output has ended, like `head`.
                return Ok(ExitCode::SUCCESS);
            }
        }
        if page.is_at_end && !follow {
            return Ok(ExitCode::SUCCESS);
        }
        after = Some(page.next);
    }
}

fn plain(event: &RawValue) -> Result<String, String> {
    let Event { id, name, time, data } = serde_json::from_str(event.get())
        .map_err(|error| format!("an event is not a CloudEvent: {error}"))?;
    Ok(format!("{time} {id} {name} {}", data.get()))
}
