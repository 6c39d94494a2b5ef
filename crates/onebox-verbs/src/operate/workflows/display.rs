//! Formats runs for people.

use onebox_admin::{JournalEntry, Run};
use serde_json::Value;

use crate::admin_api::text;
use crate::terminal::table;

pub(super) fn list(runs: &[Run]) -> String {
    let rows = runs.iter().cloned().map(|run| {
        let cause = if run.problem.is_empty() { run.refusal } else { run.problem };
        [run.run, run.workflow, run.state, run.started_at, cause]
    });
    table(["run", "workflow", "state", "started", "cause"], rows)
}

pub(super) fn details(run: &Run) -> String {
    let entries = run.entries.clone().unwrap_or_default();
    let is_reason_in_journal = entries.iter().any(|entry| entry.reason == run.reason);
    let facts: [(&str, &str); _] = [
        ("run", &run.run),
        ("workflow", &run.workflow),
        ("state", &run.state),
        ("caller", &run.caller),
        ("response", &run.response.as_ref().map(cell).unwrap_or_default()),
        ("refusal", &run.refusal),
        ("reason", if is_reason_in_journal { "" } else { &run.reason }),
        ("problem", &run.problem),
        ("actions", &run.actions.join(", ")),
    ];
    let facts = facts.iter().filter(|(_, value)| !value.is_empty());
    let lines = facts.map(|(name, value)| format!("{name:10}{}\n", value.replace('\n', "\\n")));
    let entries = table(["entry", "time", "kind", "name", "data"], entries.into_iter().map(row));
    format!("{}\n{entries}", String::from_iter(lines))
}

fn row(entry: JournalEntry) -> [String; 5] {
    let JournalEntry { mut kind, mut name, refusal, reason, .. } = entry;
    if let Some(step) = entry.step {
        kind += &format!(" of {step}");
    }
    if entry.is_pending {
        kind += " (pending)";
    }
    if !entry.tenant.is_empty() {
        name += &format!(" to {}", entry.tenant);
    }
    let data = if refusal.is_empty() { cell(&entry.data) } else { format!("{refusal}: {reason}") };
    [entry.number.to_string(), entry.time, kind, name, data]
}

fn cell(value: &Value) -> String {
    if value.is_null() || value.is_string() { text(value).to_owned() } else { value.to_string() }
}
