//! Formats the JSON of runs for people.

use serde_json::Value;

use crate::cli::admin_api::{items, text};
use crate::cli::terminal::table;

pub(super) fn list(runs: &[Value]) -> String {
    let rows = runs.iter().map(|run| {
        let cause = if run["problem"] == "" { "refusal" } else { "problem" };
        ["run", "workflow", "state", "startedAt", cause].map(|name| cell(&run[name]))
    });
    table(["run", "workflow", "state", "started", "cause"], rows)
}

pub(super) fn details(run: &Value) -> String {
    let names = ["run", "workflow", "state", "caller", "response", "refusal", "reason", "problem"];
    let actions = Vec::from_iter(items(&run["actions"]).map(text)).join(", ");
    let facts =
        names.map(|name| (name, cell(&run[name]))).into_iter().chain([("actions", actions)]);
    let is_reason_in_journal = items(&run["entries"]).any(|it| it["reason"] == run["reason"]);
    let lines = facts
        .filter(|(name, _)| !(*name == "reason" && is_reason_in_journal))
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| format!("{name:10}{}\n", value.replace('\n', "\\n")));
    let entries = table(["entry", "time", "kind", "name", "data"], items(&run["entries"]).map(row));
    format!("{}\n{entries}", String::from_iter(lines))
}

fn row(entry: &Value) -> [String; 5] {
    let [number, time, mut kind, mut name, mut data] =
        ["number", "time", "kind", "name", "data"].map(|name| cell(&entry[name]));
    if let Some(step) = entry["step"].as_u64() {
        kind += &format!(" of {step}");
    }
    if entry["isPending"] == true {
        kind += " (pending)";
    }
    if entry["tenant"] != "" {
        name += &format!(" to {}", text(&entry["tenant"]));
    }
    if entry["refusal"] != "" {
        data = format!("{}: {}", text(&entry["refusal"]), text(&entry["reason"]));
    }
    [number, time, kind, name, data]
}

fn cell(value: &Value) -> String {
    if value.is_null() || value.is_string() { text(value).to_owned() } else { value.to_string() }
}
