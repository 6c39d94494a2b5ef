//! `log`: prints the requests in the log, with their events.

use std::io::Write;
use std::process::ExitCode;

use onebox_api::terminal_text::escaped;
use onebox_service::{Service, TenantId};
use onebox_spec::{Catalogue, text};
use onebox_tools::request_log::{self, LoggedRequest, Part};
use onebox_web::describe::json_of;
use serde_json::{Value, json};

use crate::context::Context;
use crate::target::Target;

/// Prints the requests that changed something, with their events
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Prints new requests as they come in
    #[arg(long)]
    follow: bool,
    /// First log entry to print [default: 1, and with --follow the next new one]
    #[arg(long, value_name = "ENTRY")]
    from: Option<u64>,
    /// Partition of the cluster
    #[arg(long, value_name = "N", default_value_t = 0)]
    partition: u32,
    /// Prints each request as a JSON object on one line
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: Target,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let service = &context.service;
    let Args { follow, from, partition, json: as_json, .. } = *arguments;
    let operator = arguments.target.operator(context, "")?;
    let part = if follow { Part::Follow(from) } else { Part::From(from.unwrap_or(1)) };
    let catalogue = &Catalogue::new(service.schema());
    let mut is_closed = false;
    let read = request_log::read(&operator, partition, part, &mut |logged| {
        let line = match as_json {
            true => format!("{}\n", describe(&**service, catalogue, &logged)),
            false => plain(&describe(&**service, catalogue, &logged)),
        };
        let mut out = std::io::stdout().lock();
        let printed = out.write_all(escaped(&line).as_bytes()).and_then(|()| out.flush());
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
    if let Some(it) = logged.repair() {
        described["request"] = json!({ "caller": it.caller, "name": it.name, "reason": it.reason });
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
