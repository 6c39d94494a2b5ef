//! `consumer`: manages the Kafka consumers of a tenant, through the HTTP API of any node.

use std::collections::BTreeMap;
use std::process::ExitCode;

use onebox_admin::{
    Consumer, CreateConsumer, DeleteConsumer, DiscardRecords, Empty, GetConsumer, ListConsumers,
    NewConsumer, NewConsumerStart, Offset, PauseConsumer, ResetConsumer, ResumeConsumer,
    RetryRecords, SeekConsumer,
};
use onebox_service::kafka::ANY_TYPE;
use serde_json::json;

use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::target::TenantTarget;
use crate::terminal::{Form, print, table, with_details};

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
    /// Continues after Kafka has deleted or replaced records, at the offsets that `list` proposes
    Reset(Name),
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

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let api = AdminApi::new(context, &arguments.target)?;
    let show = |consumer| print(&describe(&consumer));
    match &arguments.action {
        Action::Create { name, topic, methods, start } => {
            let start = (start == "end").then_some(NewConsumerStart::End);
            let new = NewConsumer { topic: topic.clone(), methods: by_type(methods)?, start };
            show(api.call_for(&name.name, CreateConsumer, &new)?)
        }
        Action::List(form) => {
            let all = api.call(ListConsumers, &Empty {})?;
            let text: String = all.consumers.iter().map(describe).collect();
            form.print(&all, || if text.is_empty() { "no consumers\n".into() } else { text })
        }
        Action::Parked { name, form } => {
            let records = api.call_for(&name.name, GetConsumer, &Empty {})?.parked_records;
            let rows = records.iter().flatten().cloned();
            let rows = rows.map(|it| [it.partition.to_string(), it.offset.to_string(), it.error]);
            let titles = ["partition", "offset", "error"];
            form.print(&json!({ "parkedRecords": records }), || table(titles, rows))
        }
        Action::Pause(it) => show(api.call_for(&it.name, PauseConsumer, &Empty {})?),
        Action::Resume(it) => show(api.call_for(&it.name, ResumeConsumer, &Empty {})?),
        Action::Reset(it) => show(api.call_for(&it.name, ResetConsumer, &Empty {})?),
        Action::Retry(it) => show(api.call_for(&it.name, RetryRecords, &Empty {})?),
        Action::Discard(it) => show(api.call_for(&it.name, DiscardRecords, &Empty {})?),
        &Action::Seek { ref name, partition, offset } => {
            show(api.call_for(&name.name, SeekConsumer, &Offset { partition, offset })?)
        }
        Action::Delete(it) => {
            api.call_for(&it.name, DeleteConsumer, &Empty {}).and_then(|_| print("deleted\n"))
        }
    }
    .map(|()| ExitCode::SUCCESS)
}

fn by_type(arguments: &[String]) -> Result<BTreeMap<String, String>, String> {
    let mut methods = BTreeMap::new();
    for argument in arguments {
        let (kind, method) = argument.rsplit_once('=').unwrap_or((ANY_TYPE, argument));
        if let Some(other) = methods.insert(kind.trim().into(), method.trim().into()) {
            return Err(format!(
                "--method names {other} and {method} for the same records; give each its own type, \
                 as in TYPE={method}"
            ));
        }
    }
    Ok(methods)
}

fn describe(consumer: &Consumer) -> String {
    let Consumer { name, topic, executed, repeated, ignored, parked, lag, .. } = consumer;
    let methods = consumer.methods.iter().map(|(kind, method)| match kind.as_str() {
        ANY_TYPE => method.clone(),
        kind => format!("{method} ({kind})"),
    });
    let offsets =
        consumer.offsets.iter().map(|(partition, offset)| format!("{partition}:{offset}"));
    let records = format!(
        "executed {executed}, repeated {repeated}, ignored {ignored}, parked {parked}, lag {lag}"
    );
    let lost = consumer.lost_offsets.iter().flatten().map(|it| match it.reset_to {
        Some(offset) => format!("{}:{offset}", it.partition),
        None => format!("{}:removed", it.partition),
    });
    let details = [
        ("offsets", Vec::from_iter(offsets).join(" ")),
        ("records", records),
        ("error", consumer.error.clone()),
        ("after a reset", Vec::from_iter(lost).join(" ")),
    ];
    let states = [(consumer.is_paused, " (paused)"), (consumer.is_retrying, " (retrying)")];
    let state = states.iter().find(|(holds, _)| *holds).map_or("", |it| it.1);
    let methods = Vec::from_iter(methods).join(", ");
    with_details(format!("{name}: {topic} to {methods}{state}"), &details)
}
