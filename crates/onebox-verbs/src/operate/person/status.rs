//! `person status`: shows whether a person is erased, and which nodes still have the key.

use onebox_service::{Time, Timestamp};
use onebox_tools::persons::NodeKey;
use serde_json::{Value, json};

use super::Named;
use crate::context::Context;
use crate::target::Target;
use crate::terminal::{Form, table};

/// Shows whether a person is erased, and which nodes have the key
#[derive(clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    person: Named,
    /// Tenant of the person
    #[arg(long, default_value = "default")]
    tenant: String,
    #[command(flatten)]
    form: Form,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<(), String> {
    let operator = arguments.target.operator(context, &arguments.tenant)?;
    let (status, keys) = arguments.person.of(&operator).status()?;
    let erased_at = status.erased_at.map(|time| Timestamp::from(Time(time)).to_string());
    let rows = keys.iter().map(|key| {
        [format!("{:x}", key.node), key.address.clone(), state(key, status.keyring).to_owned()]
    });
    let nodes = rows
        .clone()
        .map(|[node, address, key]| json!({ "node": node, "address": address, "key": key }));
    let json = json!({ "erasedAt": erased_at, "nodes": Value::from_iter(nodes) });
    let first = erased_at.map_or("the log has no erasure".into(), |it| format!("erased at {it}"));
    arguments.form.print(&json, || format!("{first}\n{}", table(["node", "address", "key"], rows)))
}

fn state(key: &NodeKey, keyring: u64) -> &'static str {
    match &key.status {
        _ if keyring == 0 => "public",
        Some(status) if status.keyring == keyring && status.is_destroyed => "destroyed",
        Some(status) if status.keyring == keyring => "present",
        Some(_) | None => "unknown",
    }
}
