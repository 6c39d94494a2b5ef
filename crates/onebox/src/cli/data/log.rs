//! `log`: prints the requests in the log, with their events.

use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use onebox_node::Settings;
use onebox_node::request_log::{self, LoggedRequest, Part};
use onebox_service::{Service, TenantId};
use onebox_spec::{Catalogue, text};
use serde_json::{Value, json};

use super::backup::{address, at};
use crate::web::describe::json_of;

pub(crate) fn command() -> Command {
    Command::new("log")
        .about("Prints the requests that changed something, with their events")
        .arg(
            Arg::new("follow")
                .long("follow")
                .action(ArgAction::SetTrue)
                .help("Prints new requests as they come in"),
        )
        .arg(
            Arg::new("from")
                .long("from")
                .value_name("ENTRY")
                .value_parser(value_parser!(u64))
                .help("First log entry to print [default: 1, and with --follow the next new one]"),
        )
        .arg(
            Arg::new("partition")
                .long("partition")
                .value_name("N")
                .default_value("0")
                .value_parser(value_parser!(u32))
                .help("Partition of the cluster"),
        )
        .arg(
            Arg::new("json")
                .long("json")
                .action(ArgAction::SetTrue)
                .help("Prints each request as a JSON object on one line"),
        )
        .arg(at())
}

pub(crate) fn run(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let at = address(settings, arguments)?;
    let from = arguments.get_one::<u64>("from").copied();
    let part = match arguments.get_flag("follow") {
        true => Part::Follow(from),
        false => Part::From(from.unwrap_or(1)),
    };
    let partition = *arguments.get_one::<u32>("partition").expect("it has a default");
    let catalogue = &Catalogue::new(service.schema());
    let as_json = arguments.get_flag("json");
    let mut is_closed = false;
    let read = request_log::read(service.schema(), settings, &at, partition, part, &mut |logged| {
        let line = match as_json {
            true => format!("{}\n", describe(&**service, catalogue, &logged)),
            false => plain(&describe(&**service, catalogue, &logged)),
        };
        let mut out = std::io::stdout().lock();
        let printed = out.write_all(line.as_bytes()).and_then(|()| out.flush());
        is_closed = printed.is_err();
        printed.map_err(|error| format!("cannot write to standard output: {error}"))
    });
    // The reader of the output has ended, like `head`.
    if is_closed { Ok(ExitCode::SUCCESS) } else { read.map(|()| ExitCode::SUCCESS) }
}

fn describe(service: &dyn Service, catalogue: &Catalogue, logged: &LoggedRequest) -> Value {
    let LoggedRequest { entry, time, tenant, method, request, response, events } = logged;
    let event = |(id, bytes): &(_, Vec<u8>)| match catalogue.event(*id) {
        Some(message) => {
            let name = catalogue.short_name(&message).to_owned();
            json!({ "event": name, "value": json_of(message, bytes) })
        }
        None => json!({ "event": format!("unknown event {}", id.0), "value": null }),
    };
    let events: Vec<Value> = events.iter().map(event).collect();
    let mut described = json!({
        "entry": entry,
        "time": text::timestamp(*time),
        "method": method,
        "events": events,
    });
    // An older build may have had the method.
    if let Some(method) = catalogue.schema.method(method) {
        described["request"] = json_of(catalogue.request(method), request);
        let response = service.response_to_json(method, response).unwrap_or_default();
        described["response"] = serde_json::from_slice(&response).unwrap_or_default();
    }
    if *tenant != TenantId::DEFAULT {
        described["tenant"] = json!(tenant.0);
    }
    described
}

/// Formats a request for people.
fn plain(described: &Value) -> String {
    let field = |name: &str| described[name].as_str().unwrap_or_default();
    let tenant = match &described["tenant"] {
        Value::Null => String::new(),
        tenant => format!(" tenant {tenant}"),
    };
    let mut lines = format!(
        "#{}{tenant} {} {} {}\n",
        described["entry"],
        field("time"),
        field("method"),
        described["request"]
    );
    for event in described["events"].as_array().into_iter().flatten() {
        let name = event["event"].as_str().unwrap_or_default();
        lines.push_str(&format!("    {name} {}\n", event["value"]));
    }
    lines.push_str(&format!("    returned {}\n", described["response"]));
    lines
}
