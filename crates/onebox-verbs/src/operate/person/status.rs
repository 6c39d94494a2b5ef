//! `person status`: shows whether a person is erased, and which nodes still have the key.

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
    let keys = arguments.person.of(&operator).status()?;
    let rows = keys.nodes.iter().cloned().map(|it| [it.node, it.address, it.key]);
    let erased_at = keys.erased_at.as_ref();
    let first = erased_at.map_or("the log has no erasure".into(), |it| format!("erased at {it}"));
    arguments.form.print(&keys, || format!("{first}\n{}", table(["node", "address", "key"], rows)))
}
