//! `imports`: lists and forgets the imports of a tenant.

use std::process::ExitCode;

use onebox_admin::{ForgetImport, ImportName, ImportQuery, ListImports};
use onebox_node::admin::Operator;

use crate::context::Context;
use crate::target::Target;
use crate::terminal::{Form, ProgressBar, Step, grouped, print, table};

/// Lists the imports whose rows the cluster remembers
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    form: Form,
    /// Tenant of the imports
    #[arg(long, default_value = "default", global = true)]
    tenant: String,
    #[command(flatten)]
    target: Target,
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Forgets which rows took effect; their data stays, and the same file would take effect again
    Forget {
        /// Name, as `imports` prints it
        name: String,
    },
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let operator = arguments.target.operator(context, &arguments.tenant)?;
    match &arguments.action {
        None => list(&operator, arguments.form)?,
        Some(Action::Forget { .. }) if arguments.form.json => {
            return Err("`imports forget` prints no JSON; remove --json".to_owned());
        }
        Some(Action::Forget { name }) => forget(&operator, name)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn list(operator: &Operator<'_>, form: Form) -> Result<(), String> {
    let (mut imports, mut next) = (Vec::new(), Some(String::new()));
    while let Some(from) = next {
        let page = operator.call(ListImports, ImportQuery { from })?;
        imports.extend(page.imports);
        next = page.next;
    }
    let rows = imports.iter().cloned().map(|import| {
        let state = if import.partly_forgotten { ", partly forgotten" } else { "" };
        [import.name, grouped(import.rows) + state, import.last_row_at, import.key, import.caller]
    });
    form.print(&imports, || table(["name", "rows", "last row", "key", "caller"], rows))
}

fn forget(operator: &Operator<'_>, name: &str) -> Result<(), String> {
    let page = operator.call(ListImports, ImportQuery { from: name.into() })?;
    let import = page.imports.iter().find(|import| import.name == name).ok_or_else(|| {
        format!("tenant {:?} has no import {name:?}; `imports` lists the names", operator.tenant)
    })?;
    let mut progress = ProgressBar::begin();
    while let left @ 1.. = operator.call(ForgetImport, ImportName { name: name.into() })?.rows {
        let text = format!("{} rows left", grouped(left));
        progress.show(|| Step::of(import.rows.saturating_sub(left), import.rows, text));
    }
    drop(progress);
    print(&format!("forgot {} rows of {name}; their data stays\n", grouped(import.rows)))
}
