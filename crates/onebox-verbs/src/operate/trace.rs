//! `trace`: lists the traces of nodes, or writes them in the Trace Event Format of Chrome.

use std::process::ExitCode;
use std::time::Duration;

use onebox_admin::{ListTraces, TraceList, TraceQuery};
use onebox_node::Settings;
use onebox_service::Timestamp;
use serde_json::{Value, json};

use crate::admin_api::{AdminApi, items, text};
use crate::context::Context;
use crate::target::{self, Target, client_at};
use crate::terminal::{Form, print, table};
use crate::values::milliseconds;

/// Shows where slow and failed requests spent their time
#[derive(clap::Args)]
#[command(mut_arg("at", target::for_clients_of_several))]
pub(crate) struct Args {
    #[command(flatten)]
    target: Target,
    /// Omits successful requests that were faster than this, like 50ms or 2s
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    slow: Option<u64>,
    /// Writes a file for Perfetto and chrome://tracing instead of a list
    #[arg(long, value_name = "FILE", conflicts_with = "json")]
    out: Option<String>,
    #[command(flatten)]
    form: Form,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let settings = context.settings()?;
    let nodes = arguments.target.client_addresses(settings);
    let mut reports = Vec::new();
    for node in nodes.iter().flat_map(|it| it.as_ref().inspect_err(|error| eprintln!("{error}"))) {
        // During an incident, the traces of the remaining nodes are still useful.
        match fetch(settings, arguments, node) {
            Ok(traces) => reports.push((&node[..], traces)),
            Err(error) => eprintln!("cannot read the traces of {node}: {error}"),
        }
    }
    if reports.is_empty() {
        return Ok(ExitCode::FAILURE);
    }
    let count: usize = reports.iter().map(|(_, traces)| traces.len()).sum();
    match &arguments.out {
        Some(path) => {
            let events = (1..).zip(&reports).flat_map(|(pid, (node, all))| events(pid, node, all));
            std::fs::write(path, json!({"traceEvents": events.collect::<Value>()}).to_string())
                .map_err(|error| format!("cannot write {path}: {error}"))?;
            print(&format!(
                "wrote {count} traces to {path}; open it in Perfetto or chrome://tracing\n"
            ))?;
        }
        None => {
            let json = reports.iter().map(|(node, all)| json!({ "address": node, "traces": all }));
            let rows = reports.iter().flat_map(|(node, all)| all.iter().map(|it| row(node, it)));
            let header = ["node", "time", "tenant", "method", "code", "took", "longest phase"];
            arguments
                .form
                .print(&json!({ "nodes": Value::from_iter(json) }), || table(header, rows))?;
        }
    }
    Ok(if reports.len() == nodes.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the traces of a node, oldest first.
fn fetch(settings: &Settings, arguments: &Args, node: &str) -> Result<Vec<Value>, String> {
    let slow_ms = arguments.slow;
    let api = AdminApi::with_client(client_at(settings, node)?, arguments.target.token(settings)?)?;
    let TraceList { mut traces, slow_ms: kept_ms, .. } =
        api.call(ListTraces, &TraceQuery { slow_ms: slow_ms.unwrap_or(0) })?;
    if slow_ms.is_some_and(|wanted| wanted < kept_ms) {
        eprintln!(
            "{node} counts requests as slow from {kept_ms} ms; see the setting trace_slow_ms"
        );
    }
    traces.reverse();
    Ok(traces)
}

/// Describes a trace and its longest phase.
fn row(node: &str, trace: &Value) -> [String; 7] {
    let took = |value: &Value| Duration::from_micros(number(&value["micros"]));
    let longest = items(&trace["spans"]).max_by_key(|span| took(span)).unwrap_or(&Value::Null);
    let [time, tenant, method, code] =
        ["time", "tenant", "method", "code"].map(|name| text(&trace[name]).to_owned());
    let phase = format!("{} {:.1?}", text(&longest["name"]), took(longest));
    [node.to_owned(), time, tenant, method, code, format!("{:.1?}", took(trace)), phase]
}

/// Returns the events of a node, which appears as a process. The events of a thread must nest, so
/// each request goes to the first thread that is free.
fn events(pid: u32, node: &str, traces: &[Value]) -> Vec<Value> {
    let mut events =
        vec![json!({"ph": "M", "name": "process_name", "pid": pid, "args": {"name": node}})];
    let mut busy_until: Vec<u64> = Vec::new();
    for trace in traces {
        let time = text(&trace["time"]).parse::<Timestamp>().ok();
        let start = time.and_then(|time| time.to_log_time()).unwrap_or_default().0;
        let thread = busy_until.iter().position(|end| *end < start).unwrap_or(busy_until.len());
        busy_until.resize(busy_until.len().max(thread + 1), 0);
        busy_until[thread] = start + number(&trace["micros"]);
        let event = |name: &str, span: &Value| {
            json!({
                "ph": "X", "cat": trace["reason"], "name": name, "pid": pid, "tid": thread + 1,
                "ts": start + number(&span["startMicros"]), "dur": span["micros"],
            })
        };
        let mut call =
            event(&format!("{} {}", text(&trace["method"]), text(&trace["code"])), trace);
        let fields = trace.as_object().cloned().into_iter().flatten();
        call["args"] = fields.filter(|(name, _)| name != "spans").collect();
        events.push(call);
        let spans = items(&trace["spans"]).filter(|span| span["micros"] != 0);
        events.extend(spans.map(|span| event(text(&span["name"]), span)));
    }
    events
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_default()
}
