//! `events`: prints the events of a tenant, through the HTTP API of any node.

use std::io::Write;
use std::process::ExitCode;

use onebox_api::http_client::{HttpRequest, percent_encoded};
use onebox_api::terminal_text::escaped;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::target::TenantTarget;
use crate::values;

/// The seconds for which a node waits for new events. The client expects a response within five.
const WAIT: u32 = 3;

/// Prints the events of a tenant
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Prints new events as they come in
    #[arg(long)]
    follow: bool,
    /// Begins after the event with this id, or with new events: now [default: at the first event,
    /// and with --follow at new ones]
    #[arg(long, value_name = "ID")]
    after: Option<String>,
    /// Prints only events of this type; can be repeated
    #[arg(long = "type", value_name = "NAME", value_delimiter = ',', value_parser = values::item())]
    types: Vec<String>,
    /// Prints each event as a CloudEvent on one line
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TenantTarget,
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

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (api, follow) = (AdminApi::new(context, &arguments.target)?, arguments.follow);
    let types = arguments.types.iter();
    let types: String = types.map(|name| format!("&type={}", percent_encoded(name))).collect();
    let wait = if follow { format!("&wait={WAIT}") } else { String::new() };
    let mut after = arguments.after.clone().or_else(|| follow.then(|| "now".to_owned()));
    loop {
        let from = after.map(|id| format!("&after={}", percent_encoded(&id))).unwrap_or_default();
        let path = format!("/onebox/v1/events?limit=1000{wait}{types}{from}");
        let page: Page = serde_json::from_slice(&api.exchange(HttpRequest::get(path), None)?)
            .map_err(|error| format!("the service did not return events: {error}"))?;
        let mut out = std::io::stdout().lock();
        for event in &page.events {
            let line = if arguments.json { event.get().to_owned() } else { plain(event)? };
            if writeln!(out, "{}", escaped(&line)).is_err() {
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
