//! `subscription`: manages the named subscriptions of a tenant, through the HTTP API of any node.

use std::process::ExitCode;

use http::Method;
use serde_json::{Value, json};

use crate::api::http_client::percent_encoded;
use crate::cli::admin_api::{AdminApi, items, text};
use crate::cli::context::Context;
use crate::cli::target::TenantTarget;
use crate::cli::terminal::{Form, print, table};

const PATH: &str = "/onebox/v1/subscriptions";
const POSITIONS: &str = "now, beginning, a time like 2026-11-27T00:00:00Z, or the id of an event";

/// Manages webhooks, and subscriptions that workers pull
#[derive(clap::Args)]
#[command(arg_required_else_help = true)]
pub(crate) struct Args {
    #[command(flatten)]
    target: TenantTarget,
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Creates a subscription, and prints the secret of its webhook
    Create {
        #[command(flatten)]
        name: Name,
        /// The webhook [default: none, workers pull the events]
        #[arg(long)]
        url: Option<String>,
        /// Only events of this type; can be repeated
        #[arg(long = "type", value_name = "NAME")]
        types: Vec<String>,
        #[arg(long, value_name = "POSITION", default_value = "now", help = POSITIONS)]
        start: String,
        /// Parks an event after N rejections, and continues [default: the event blocks the
        /// subscription]
        #[arg(long, value_name = "N", requires = "url")]
        park_after: Option<u32>,
    },
    /// Lists the subscriptions with their last errors
    List(Form),
    /// Stops the delivery of events
    Pause(Name),
    /// Continues the delivery of events, without a delay
    Resume(Name),
    /// Continues after another position
    Seek {
        #[command(flatten)]
        name: Name,
        #[arg(help = POSITIONS)]
        position: String,
    },
    /// Lists the parked events
    Parked {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        form: Form,
    },
    /// Sends each parked event again
    Resend(Name),
    /// Deletes a subscription and its parked events
    Delete(Name),
}

#[derive(clap::Args)]
struct Name {
    /// The subscription
    name: String,
}

impl Name {
    fn path(&self) -> String {
        format!("{PATH}/{}", percent_encoded(&self.name))
    }
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let api = AdminApi::new(context, &arguments.target)?;
    let change = |name: &Name, action: &str, body| {
        api.send(Method::POST, &format!("{}:{action}", name.path()), body).map(|it| describe(&it))
    };
    let output: String = match &arguments.action {
        Action::List(form) => return list(&api, *form).map(|()| ExitCode::SUCCESS),
        Action::Parked { name, form } => {
            return parked(&api, name, *form).map(|()| ExitCode::SUCCESS);
        }
        Action::Create { name, url, types, start, park_after } => {
            let park_after = park_after.unwrap_or(0);
            let body =
                json!({ "url": url, "types": types, "start": start, "parkAfter": park_after });
            describe(&api.send(Method::PUT, &name.path(), Some(body))?)
        }
        Action::Delete(name) => {
            api.send(Method::DELETE, &name.path(), None).map(|_| "deleted\n".to_owned())?
        }
        Action::Pause(name) => change(name, "pause", None)?,
        Action::Resume(name) => change(name, "resume", None)?,
        Action::Resend(name) => change(name, "resend", None)?,
        Action::Seek { name, position } => change(name, "seek", Some(json!({ "to": position })))?,
    };
    print(&output).map(|()| ExitCode::SUCCESS)
}

fn list(api: &AdminApi, form: Form) -> Result<(), String> {
    let all = api.get(PATH)?;
    let rows = items(&all["subscriptions"]).map(|it| {
        let [name, position, error] =
            ["name", "position", "error"].map(|field| text(&it[field]).to_owned());
        let state = if it["isPaused"] == true { "paused" } else { "active" }.to_owned();
        [name, types(it), receiver(it).to_owned(), state, it["parked"].to_string(), position, error]
    });
    form.print(&all, || {
        table(["name", "events", "to", "state", "parked", "position", "error"], rows)
    })
}

fn parked(api: &AdminApi, name: &Name, form: Form) -> Result<(), String> {
    let subscription = api.get(&name.path())?;
    let events = Vec::from_iter(items(&subscription["parkedEvents"]));
    let rows =
        events.iter().map(|event| ["id", "error"].map(|field| text(&event[field]).to_owned()));
    form.print(&json!({ "parkedEvents": events }), || table(["event", "error"], rows))
}

fn types(subscription: &Value) -> String {
    let types = Vec::from_iter(items(&subscription["types"]).map(text));
    if types.is_empty() { "all events".to_owned() } else { types.join(", ") }
}

fn receiver(subscription: &Value) -> &str {
    match text(&subscription["url"]) {
        "" => "workers that pull",
        url => url,
    }
}

fn describe(subscription: &Value) -> String {
    let field = |name: &str| text(&subscription[name]);
    let mut lines = format!(
        "{}: {} to {}{}\n",
        field("name"),
        types(subscription),
        receiver(subscription),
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
