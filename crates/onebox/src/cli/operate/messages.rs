//! `messages`: shows and repairs the outboxes of a tenant, and its positions in followed services.

use std::process::ExitCode;

use http::Method;
use serde_json::{Value, json};

use crate::api::http_client::percent_encoded;
use crate::cli::admin_api::{AdminApi, items, text};
use crate::cli::context::Context;
use crate::cli::target::TenantTarget;
use crate::cli::terminal::{Form, print};

const PATH: &str = "/onebox/v1/messages";
const DESTINATION: &str = "SERVICE or SERVICE/TENANT, as listed";

/// Lists and repairs waiting messages and followed services
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    target: TenantTarget,
    #[command(flatten)]
    form: Form,
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Makes the destination refuse the waiting messages up to a number
    Skip {
        #[arg(help = DESTINATION)]
        destination: String,
        /// The number of the last message to skip
        number: u64,
    },
    /// Refuses waiting messages without their destination, which is missing or gone
    Return {
        #[arg(help = DESTINATION, required_unless_present = "missing")]
        destination: Option<String>,
        /// The number of the last message to return
        #[arg(required_unless_present = "missing")]
        number: Option<u64>,
        /// Returns all messages to tenants that do not exist
        #[arg(long, conflicts_with = "destination")]
        missing: bool,
    },
    /// Continues a delivery that is parked, because its request did not end
    Retry {
        #[arg(help = DESTINATION)]
        destination: String,
        /// The name is that of a followed service
        #[arg(long)]
        source: bool,
    },
    /// Continues after a restore; the waiting messages may execute a second time
    Reset {
        #[arg(help = DESTINATION)]
        destination: String,
    },
    /// Continues to follow a service after another position
    Seek {
        /// The followed service
        service: String,
        /// beginning, or the id of one of its events
        position: String,
    },
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let api = &AdminApi::new(context, &arguments.target)?;
    let status = match &arguments.action {
        None => api.get(PATH),
        Some(Action::Skip { destination, number }) => refuse(api, "skip", destination, *number),
        Some(Action::Return { destination: Some(destination), number: Some(number), .. }) => {
            refuse(api, "return", destination, *number)
        }
        Some(Action::Return { .. }) => return return_missing(api),
        Some(Action::Retry { destination, source }) => {
            post(api, if *source { "sources" } else { "outboxes" }, destination, "retry", None)
        }
        Some(Action::Reset { destination }) => post(api, "outboxes", destination, "reset", None),
        Some(Action::Seek { service, position }) => {
            post(api, "sources", service, "seek", Some(json!({ "to": position })))
        }
    }?;
    arguments.form.print(&status, || describe(&status)).map(|()| ExitCode::SUCCESS)
}

fn post(
    api: &AdminApi,
    collection: &str,
    name: &str,
    verb: &str,
    body: Option<Value>,
) -> Result<Value, String> {
    let path = format!("/onebox/v1/{collection}/{}:{verb}", percent_encoded(name));
    api.send(Method::POST, &path, body)
}

/// Skips or returns messages. One request returns only some of them.
fn refuse(api: &AdminApi, verb: &str, name: &str, through: u64) -> Result<Value, String> {
    loop {
        let status = post(api, "outboxes", name, verb, Some(json!({ "through": through })))?;
        let row = &status["outboxes"][0];
        let is_returning = verb == "return" || row["isTenantMissing"] == true;
        if !is_returning || row["delivered"].as_u64().is_none_or(|last| last >= through) {
            return Ok(status);
        }
    }
}

/// Returns all messages to tenants that do not exist. Prints each outbox when it is done.
fn return_missing(api: &AdminApi) -> Result<ExitCode, String> {
    let (list, mut total) = (api.get(PATH)?, 0);
    for row in items(&list["outboxes"]).filter(|row| row["isTenantMissing"] == true) {
        let [delivered, waiting] = ["delivered", "waiting"].map(|it| row[it].as_u64());
        let (name, waiting) = (text(&row["to"]), waiting.unwrap_or(0));
        refuse(api, "return", name, delivered.unwrap_or(0) + waiting)?;
        print(&format!("to {name}: {waiting} returned\n"))?;
        total += waiting;
    }
    print(&format!("returned messages: {total}\n")).map(|()| ExitCode::SUCCESS)
}

fn describe(status: &Value) -> String {
    let outboxes = items(&status["outboxes"]).map(|row| {
        let (to, delivered, waiting) = (text(&row["to"]), &row["delivered"], &row["waiting"]);
        format!("to {to}: {delivered} delivered, {waiting} waiting\n{}", error(row))
    });
    let sources = items(&status["sources"]).map(|row| {
        let position = if row["position"] == "" { "the beginning" } else { text(&row["position"]) };
        format!("from {}: at {position}\n{}", text(&row["service"]), error(row))
    });
    let output: String = outboxes.chain(sources).collect();
    if output.is_empty() { "none\n".to_owned() } else { output }
}

fn error(row: &Value) -> String {
    match text(&row["error"]) {
        "" => String::new(),
        error => format!("    error: {error}\n"),
    }
}
