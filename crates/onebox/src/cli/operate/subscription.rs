//! `subscription`: manages the named subscriptions of a tenant, through the HTTP API of any node.

use std::process::ExitCode;
use std::time::Duration;

use http::Method;
use onebox_node::outgoing_http::new_secret;
use serde_json::{Value, json};

use crate::api::http_client::percent_encoded;
use crate::cli::admin_api::{AdminApi, items, text};
use crate::cli::context::Context;
use crate::cli::target::TenantTarget;
use crate::cli::terminal::{Form, print, table};
use crate::cli::values;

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
        /// Writes the events to this Kafka topic; --order-by selects their key
        #[arg(long, conflicts_with = "url")]
        topic: Option<String>,
        /// Only events of this type; can be repeated
        #[arg(long = "type", value_name = "NAME", value_delimiter = ',', value_parser = values::item())]
        types: Vec<String>,
        #[arg(long, value_name = "POSITION", default_value = "now", help = POSITIONS)]
        start: String,
        /// Delivers in parallel, and keeps the order only for each value of this field of the
        /// events, like order or customer.id
        #[arg(long, value_name = "FIELD")]
        order_by: Option<String>,
        /// Requests that the webhook receives at the same time, up to 128 [default: 16]
        #[arg(long, value_name = "N", requires_all = ["order_by", "url"])]
        parallel: Option<u32>,
        #[command(flatten)]
        failures: Failures,
    },
    /// Changes a webhook, and keeps its position
    Update {
        #[command(flatten)]
        name: Name,
        /// The new URL
        #[arg(long)]
        url: Option<String>,
        /// Replaces the secret, and prints the new one
        #[arg(long)]
        new_secret: bool,
        /// Time for which the old secret signs, too [default: 1d]
        #[arg(long, value_name = "D", value_parser = whole_seconds, requires = "new_secret")]
        overlap: Option<u64>,
        /// Requests that a webhook with --order-by receives at the same time
        #[arg(long, value_name = "N")]
        parallel: Option<u32>,
        #[command(flatten)]
        failures: Failures,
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
    /// Lists the values whose delivery fails, in a subscription with --order-by
    Failing {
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

/// The reactions to a receiver that rejects events.
#[derive(clap::Args)]
#[command(about = None, long_about = None)]
struct Failures {
    /// Parks an event after N rejections, and continues [default: the event blocks the
    /// subscription]
    #[arg(long, value_name = "N")]
    park_after: Option<u32>,
    /// Parks an event only if the receiver has rejected it for this time, like 10m
    #[arg(long, value_name = "D", value_parser = whole_seconds)]
    park_after_time: Option<u64>,
    /// Pauses the subscription if the receiver returns 410 Gone
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", value_parser = onebox_input::switch)]
    pause_if_gone: Option<bool>,
}

impl Failures {
    /// Adds the options to a request. Omits absent fields, which an older node would reject.
    fn add_to(&self, mut body: Value) -> Option<Value> {
        body["parkAfter"] = json!(self.park_after);
        body["parkAfterSeconds"] = json!(self.park_after_time);
        body["pauseIfGone"] = json!(self.pause_if_gone);
        body.as_object_mut()?.retain(|_, value| !value.is_null());
        Some(body)
    }
}

/// Parses a duration with its unit, or 0 for none.
fn whole_seconds(text: &str) -> Result<u64, String> {
    match onebox_input::duration(text)? {
        Duration::ZERO => Ok(0),
        _ => values::duration_with_unit(text).map(|duration| duration.as_secs()),
    }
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
        Action::Failing { name, form } => {
            return failing(&api, name, *form).map(|()| ExitCode::SUCCESS);
        }
        Action::Create { name, url, topic, types, start, order_by, parallel, failures } => {
            let body = failures.add_to(json!({
                "url": url,
                "topic": topic,
                "types": types,
                "start": start,
                "orderBy": order_by,
                "parallel": parallel,
            }));
            describe(&api.send(Method::PUT, &name.path(), body)?)
        }
        Action::Update { name, url, new_secret: rotates, overlap, parallel, failures } => {
            // With a secret from the node, a repeated request would replace the secret again.
            let secret = rotates.then(new_secret).transpose()?;
            let body = json!({
                "url": url,
                "secret": secret,
                "overlapSeconds": overlap,
                "parallel": parallel,
            });
            let mut updated = api.send(Method::PATCH, &name.path(), failures.add_to(body))?;
            updated["secret"] = json!(secret);
            describe(&updated)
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

fn failing(api: &AdminApi, name: &Name, form: Form) -> Result<(), String> {
    let subscription = api.get(&name.path())?;
    let values = subscription.get("failingValues").ok_or_else(|| {
        format!("{:?} is not parallel; `subscription list` shows its error", name.name)
    })?;
    let rows = items(values).map(|it| {
        [it["value"].to_string(), text(&it["position"]).to_owned(), text(&it["error"]).to_owned()]
    });
    form.print(&json!({ "failingValues": values }), || table(["value", "position", "error"], rows))
}

fn types(subscription: &Value) -> String {
    let types = Vec::from_iter(items(&subscription["types"]).map(text));
    let types = if types.is_empty() { "all events".to_owned() } else { types.join(", ") };
    match text(&subscription["orderBy"]) {
        "" => types,
        field => format!("{types} by {field}"),
    }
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
    if let Some(requests @ 1..) = subscription["parallel"].as_u64() {
        lines.push_str(&format!("    parallel requests: {requests}\n"));
    }
    let without = Vec::from_iter(items(&subscription["typesWithoutField"]).map(text));
    if !without.is_empty() {
        lines.push_str(&format!("    without the field: {}\n", without.join(", ")));
    }
    for name in ["position", "error", "secret"].into_iter().filter(|name| !field(name).is_empty()) {
        lines.push_str(&format!("    {name}: {}\n", field(name)));
    }
    if subscription["parked"] != 0 {
        lines.push_str(&format!("    parked events: {}\n", subscription["parked"]));
    }
    lines
}
