//! `subscription`: manages the named subscriptions of a tenant, through the HTTP API of any node.

use std::process::ExitCode;
use std::time::Duration;

use onebox_admin::{
    CreateSubscription, DeleteSubscription, Empty, GetSubscription, ListSubscriptions,
    NewSubscription, PauseSubscription, ResendEvents, ResumeSubscription, Seek, SeekSubscription,
    Subscription, UpdateWebhook, WebhookUpdate,
};
use onebox_node::outgoing_http::new_secret;
use serde_json::json;

use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::target::TenantTarget;
use crate::terminal::{Form, print, table, with_details};
use crate::values;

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

#[derive(clap::Subcommand, Clone)]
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
        overlap: Option<u32>,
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
#[derive(clap::Args, Clone)]
#[command(about = None, long_about = None)]
struct Failures {
    /// Parks an event after N rejections, and continues [default: the event blocks the
    /// subscription]
    #[arg(long, value_name = "N")]
    park_after: Option<u32>,
    /// Parks an event only if the receiver has rejected it for this time, like 10m
    #[arg(long, value_name = "D", value_parser = whole_seconds)]
    park_after_time: Option<u32>,
    /// Pauses the subscription if the receiver returns 410 Gone
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", value_parser = onebox_input::switch)]
    pause_if_gone: Option<bool>,
}

/// Parses a duration with its unit, or 0 for none.
fn whole_seconds(text: &str) -> Result<u32, String> {
    match onebox_input::duration(text)? {
        Duration::ZERO => Ok(0),
        _ => values::duration_with_unit(text)?.as_secs().try_into().map_err(|_| "too long".into()),
    }
}

#[derive(clap::Args, Clone)]
struct Name {
    /// The subscription
    name: String,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let api = AdminApi::new(context, &arguments.target)?;
    let get = |it: Name| api.call_for(&it.name, GetSubscription, &Empty {});
    match arguments.action.clone() {
        Action::List(form) => list(&api, form),
        Action::Parked { name, form } => parked(get(name)?, form),
        Action::Failing { name, form } => failing(get(name)?, form),
        Action::Create { name, url, topic, types, start, order_by, parallel, failures } => {
            let new = NewSubscription {
                types,
                start: Some(start),
                url,
                topic,
                park_after: failures.park_after,
                park_after_seconds: failures.park_after_time,
                pause_if_gone: failures.pause_if_gone,
                order_by,
                parallel,
            };
            show(api.call_for(&name.name, CreateSubscription, &new)?)
        }
        Action::Update { name, url, new_secret: rotates, overlap, parallel, failures } => {
            let update = WebhookUpdate {
                url,
                // With a secret from the node, a repeated request would replace the secret again.
                secret: rotates.then(new_secret).transpose()?,
                overlap_seconds: overlap,
                park_after: failures.park_after,
                park_after_seconds: failures.park_after_time,
                pause_if_gone: failures.pause_if_gone,
                parallel,
            };
            let updated = api.call_for(&name.name, UpdateWebhook, &update)?;
            show(Subscription { secret: update.secret, ..updated })
        }
        Action::Delete(it) => {
            api.call_for(&it.name, DeleteSubscription, &Empty {}).and_then(|_| print("deleted\n"))
        }
        Action::Pause(it) => show(api.call_for(&it.name, PauseSubscription, &Empty {})?),
        Action::Resume(it) => show(api.call_for(&it.name, ResumeSubscription, &Empty {})?),
        Action::Resend(it) => show(api.call_for(&it.name, ResendEvents, &Empty {})?),
        Action::Seek { name, position } => {
            show(api.call_for(&name.name, SeekSubscription, &Seek { to: position })?)
        }
    }
    .map(|()| ExitCode::SUCCESS)
}

fn list(api: &AdminApi, form: Form) -> Result<(), String> {
    let all = api.call(ListSubscriptions, &Empty {})?;
    let rows = all.subscriptions.iter().map(|it| {
        let Subscription { name, parked, position, error, .. } = it.clone();
        let state = if it.is_paused { "paused" } else { "active" }.to_owned();
        [name, types(it), receiver(it).to_owned(), state, parked.to_string(), position, error]
    });
    form.print(&all, || {
        table(["name", "events", "to", "state", "parked", "position", "error"], rows)
    })
}

fn parked(subscription: Subscription, form: Form) -> Result<(), String> {
    let events = subscription.parked_events.unwrap_or_default();
    let rows = events.iter().cloned().map(|event| [event.id, event.error]);
    form.print(&json!({ "parkedEvents": events }), || table(["event", "error"], rows))
}

fn failing(
    Subscription { name, failing_values, .. }: Subscription,
    form: Form,
) -> Result<(), String> {
    let values = failing_values
        .ok_or_else(|| format!("{name:?} is not parallel; `subscription list` shows its error"))?;
    let rows =
        values.iter().cloned().map(|it| [json!(it.value).to_string(), it.position, it.error]);
    form.print(&json!({ "failingValues": values }), || table(["value", "position", "error"], rows))
}

fn types(Subscription { types, order_by, .. }: &Subscription) -> String {
    let types = if types.is_empty() { "all events".to_owned() } else { types.join(", ") };
    order_by.as_ref().map(|field| format!("{types} by {field}")).unwrap_or(types)
}

fn receiver(subscription: &Subscription) -> &str {
    if subscription.url.is_empty() { "workers that pull" } else { &subscription.url }
}

fn show(it: Subscription) -> Result<(), String> {
    let state = if it.is_paused { " (paused)" } else { "" };
    let title = format!("{}: {} to {}{state}", it.name, types(&it), receiver(&it));
    let count = |number: u32| if number == 0 { String::new() } else { number.to_string() };
    let details = [
        ("parallel requests", count(it.parallel.unwrap_or(0))),
        ("without the field", it.types_without_field.unwrap_or_default().join(", ")),
        ("position", it.position),
        ("error", it.error),
        ("secret", it.secret.unwrap_or_default()),
        ("parked events", count(it.parked)),
    ];
    print(&with_details(title, &details))
}
