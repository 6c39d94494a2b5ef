//! `explore`: runs one spec and writes its final state to a SQLite database.

use std::fmt::Write;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use onebox_api::run_specs::require_distinct;
use onebox_service::personal::Opener;
use onebox_service::spec::Then;
use onebox_service::{Service, Spec};
use onebox_spec::sandbox::{EVENTS_UNCHANGED, TenantRows, tenant_rows};
use onebox_spec::{Catalogue, Runner};

use crate::context::Context;
use crate::develop::spec::matches;
use crate::exports::sqlite;
use crate::terminal::print;

/// The maximum number of rows to print for each table. The database contains all rows.
const ROWS_SHOWN_MAX: usize = 50;

/// Runs one spec, and writes its final state to SQLite
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Name of the spec, or a part of it that no other name contains
    spec: String,
    /// The database file [default: ./SERVICE.sqlite]
    #[arg(long, value_name = "FILE")]
    out: Option<String>,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (service, wanted) = (&context.service, &arguments.spec);
    let own = format!("{}.sqlite", service.schema().name);
    let file = arguments.out.as_deref().unwrap_or(&own);
    let mut runner = Runner::new(Arc::clone(service)).map_err(|fault| fault.to_string())?;
    let catalogue = runner.catalogue().clone();
    let spec = find_spec(&catalogue, service.specs(), wanted)?;
    let (then, rows) = run_spec(&**service, &mut runner, &spec)?;
    let tables = sqlite::tables(&catalogue, &rows)?;
    sqlite::write(Path::new(file), &tables)?;
    let mut out = format!("{}\n\n", spec.name);
    match &then {
        Then::Returns { .. }
            if onebox_spec::difference::between(&catalogue, &spec, &spec.then, &then)
                .is_empty() => {}
        Then::Refused(refusal) if matches!(spec.then, Then::Refused(_)) => {
            let _ = writeln!(
                out,
                "The request was refused ({}), so the state is the one that the spec starts \
                 with.\n",
                refusal.message
            );
        }
        Then::Returns { .. } | Then::Refused(_) => {
            out.push_str("This spec fails. Run `spec` to see why.\n\n")
        }
    }
    for table in &tables {
        out.push_str(&table.shown(ROWS_SHOWN_MAX));
        out.push('\n');
    }
    let _ = writeln!(out, "Wrote {file}. To look at it: sqlite3 {file} .schema");
    print(&out)?;
    Ok(ExitCode::SUCCESS)
}

/// Runs a spec. Returns its outcome and all rows of its tenant afterwards.
fn run_spec(
    service: &dyn Service,
    runner: &mut Runner,
    spec: &Spec,
) -> Result<(Then, TenantRows), String> {
    let sandbox = runner.sandbox();
    let tenant = sandbox.set_up(spec, EVENTS_UNCHANGED).map_err(|mistake| mistake.to_string())?;
    let then = sandbox.run_request(spec, &tenant).map_err(|mistake| mistake.to_string())?;
    let rows = Opener::new(service, sandbox.state(), tenant.id)
        .and_then(|clear| tenant_rows(&clear, tenant.id))
        .map_err(|fault| fault.to_string())?;
    sandbox.clear();
    Ok((then, rows))
}

/// Finds the spec by its name or a part of it.
fn find_spec(catalogue: &Catalogue, specs: Vec<Spec>, wanted: &str) -> Result<Spec, String> {
    require_distinct(&specs)?;
    if let Some(spec) = specs.iter().find(|spec| spec.name == wanted) {
        return Ok(spec.clone());
    }
    let word = wanted.to_lowercase();
    let mut found: Vec<&Spec> =
        specs.iter().filter(|spec| spec.name.to_lowercase().contains(&word)).collect();
    if found.is_empty() {
        found = specs.iter().filter(|spec| matches(catalogue, spec, &word)).collect();
    }
    match &found[..] {
        [spec] => Ok((*spec).clone()),
        [] => Err(format!("no spec has {wanted:?} in its name; `spec --text` prints all specs")),
        several => {
            let names: Vec<String> =
                several.iter().take(10).map(|spec| format!("\n  {}", spec.name)).collect();
            Err(format!(
                "{} specs have {wanted:?} in their name; give more of it:{}",
                several.len(),
                names.concat()
            ))
        }
    }
}
