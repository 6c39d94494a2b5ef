//! `consumer`: manages the Kafka consumers of a tenant, through the HTTP API of any node.

use std::collections::BTreeMap;
use std::process::ExitCode;

use http::Method;
use onebox_service::kafka::ANY_TYPE;
use serde_json::{Value, json};

use crate::api::http_client::percent_encoded;
use crate::cli::admin_api::{AdminApi, items, text};
use crate::cli::context::Context;
use crate::cli::target::TenantTarget;
use crate::cli::terminal::{Form, print, table};

const PATH: &str = "/onebox/v1/consumers";

/// Manages the consumers of Kafka topics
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
    /// Creates a consumer, or replaces its methods
    Create {
        #[command(flatten)]
        name: Name,
        /// The topic
        #[arg(long)]
        topic: String,
        /// The method that executes the records, or TYPE=METHOD for the CloudEvents of one type;
        /// can be repeated
        #[arg(long = "method", value_name = "METHOD", required = true, value_delimiter = ',')]
        methods: Vec<String>,
        /// The place in the topic at which a new consumer starts
        #[arg(long, default_value = "beginning", value_parser = ["beginning", "end"])]
        start: String,
    },
    /// Lists the consumers with their offsets and last errors
    List(Form),
    /// Stops the execution of records
    Pause(Name),
    /// Continues the execution of records
    Resume(Name),
    /// Skips records of a partition, or executes them again
    Seek {
        #[command(flatten)]
        name: Name,
        /// The partition of the topic
        partition: u32,
        /// The offset of the next record
        offset: u64,
    },
    /// Lists the records that could not be read
    Parked {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        form: Form,
    },
    /// Reads each parked record again
    Retry(Name),
    /// Gives up all parked records
    Discard(Name),
    /// Deletes a consumer and its offsets
    Delete(Name),
}

#[derive(clap::Args)]
struct Name {
    /// The consumer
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
        print(&describe(&api.send(Method::POST, &format!("{}:{action}", name.path()), body)?))
    };
    match &arguments.action {
        Action::Create { name, topic, methods, start } => {
            let body = json!({ "topic": topic, "methods": by_type(methods)?, "start": start });
            print(&describe(&api.send(Method::PUT, &name.path(), Some(body))?))
        }
        Action::List(form) => {
            let all = api.get(PATH)?;
            let described: String = items(&all["consumers"]).map(describe).collect();
            form.print(
                &all,
                || if described.is_empty() { "no consumers\n".into() } else { described },
            )
        }
        Action::Parked { name, form } => {
            let records = api.get(&name.path())?["parkedRecords"].take();
            let rows = items(&records).map(|it| {
                [it["partition"].to_string(), it["offset"].to_string(), text(&it["error"]).into()]
            });
            let titles = ["partition", "offset", "error"];
            form.print(&json!({ "parkedRecords": records }), || table(titles, rows))
        }
        Action::Pause(name) => change(name, "pause", None),
        Action::Resume(name) => change(name, "resume", None),
        Action::Retry(name) => change(name, "retry", None),
        Action::Discard(name) => change(name, "discard", None),
        Action::Seek { name, partition, offset } => {
            change(name, "seek", Some(json!({ "partition": partition, "offset": offset })))
        }
        Action::Delete(name) => {
            api.send(Method::DELETE, &name.path(), None).and_then(|_| print("deleted\n"))
        }
    }
    .map(|()| ExitCode::SUCCESS)
}

fn by_type(arguments: &[String]) -> Result<BTreeMap<&str, &str>, String> {
    let mut methods = BTreeMap::new();
    for argument in arguments {
        let (kind, method) = argument.rsplit_once('=').unwrap_or((ANY_TYPE, argument));
        if let Some(other) = methods.insert(kind.trim(), method.trim()) {
            return Err(format!(
                "--method names {other} and {method} for the same records; give each its own type, \
                 as in TYPE={method}"
            ));
        }
    }
    Ok(methods)
}

fn describe(consumer: &Value) -> String {
    let field = |name: &str| text(&consumer[name]);
    let pairs = |name: &str| consumer[name].as_object().into_iter().flatten();
    let methods = pairs("methods").map(|(kind, method)| match kind.as_str() {
        ANY_TYPE => text(method).to_owned(),
        kind => format!("{} ({kind})", text(method)),
    });
    let offsets = pairs("offsets").map(|(partition, offset)| format!("{partition}:{offset}"));
    let counts = ["executed", "repeated", "ignored", "parked", "lag"];
    let details = [
        ("offsets", Vec::from_iter(offsets).join(" ")),
        ("records", counts.map(|name| format!("{name} {}", consumer[name])).join(", ")),
        ("error", field("error").to_owned()),
    ];
    let states = [("isPaused", " (paused)"), ("isRetrying", " (retrying)")];
    let state = states.iter().find(|(name, _)| consumer[*name] == true).map_or("", |it| it.1);
    let methods = Vec::from_iter(methods).join(", ");
    let mut lines = format!("{}: {} to {methods}{state}\n", field("name"), field("topic"));
    for (name, detail) in details.iter().filter(|(_, detail)| !detail.is_empty()) {
        lines.push_str(&format!("    {name}: {detail}\n"));
    }
    lines
}
