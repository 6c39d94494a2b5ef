//! `indexes check`: lists the duplicates in unique indexes that are added, or have a personal
//! field.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use onebox_admin::{Duplicate, DuplicateQuery, ListDuplicates};
use serde_json::json;

use super::tenant::all_tenants;
use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::target::TenantTarget;
use crate::terminal::Form;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time in which a follower learns of an activation.
const ACTIVATION_TIME_MAX: Duration = Duration::from_secs(3);
/// The search ends once it has so many duplicates.
const LISTED_DUPLICATES_MAX: usize = 10_000;

/// Inspects the indexes of tables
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
    /// Waits for added indexes, and lists the duplicates in unique ones; by default in all tenants
    Check(Form),
}

/// The duplicates, each after the name of its tenant.
type Found = Vec<(String, Duplicate)>;

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let Action::Check(form) = &arguments.action;
    let api = AdminApi::new(context, &arguments.target)?;
    let found = search_tenants(api, arguments.target.tenant.as_deref())?;
    let duplicates = Vec::from_iter(found.iter().map(|(tenant, duplicate)| {
        let mut duplicate = json!(duplicate);
        duplicate["tenant"] = json!(tenant);
        duplicate
    }));
    form.print(&json!({ "duplicates": duplicates }), || describe(&found))?;
    if found.len() >= LISTED_DUPLICATES_MAX {
        eprintln!("the search has ended early; resolve these duplicates, and repeat the command");
    }
    Ok(if found.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the list of the duplicates in all tenants, if there are any.
pub(crate) fn list_duplicates(api: AdminApi) -> Result<Option<String>, String> {
    let found = search_tenants(api, None)?;
    Ok((!found.is_empty()).then(|| describe(&found)))
}

fn search_tenants(mut api: AdminApi, only: Option<&str>) -> Result<Found, String> {
    let tenants = match only {
        Some(tenant) => vec![tenant.to_owned()],
        None => all_tenants(&api)?.into_iter().map(|tenant| tenant.name).collect(),
    };
    let mut found = Found::new();
    for tenant in tenants {
        api = api.for_tenant(&tenant);
        search(&api, &tenant, &mut found)?;
    }
    Ok(found)
}

fn search(api: &AdminApi, tenant: &str, found: &mut Found) -> Result<(), String> {
    let began = Instant::now();
    let mut announced = String::new();
    let mut next = Some(String::new());
    while let Some(from) = next.filter(|_| found.len() < LISTED_DUPLICATES_MAX) {
        let page = api.call(ListDuplicates, &DuplicateQuery { from })?;
        found.extend(page.duplicates.into_iter().map(|it| (tenant.to_owned(), it)));
        next = page.next;
        let Some(index) = page.waits_for else { continue };
        if page.is_inactive && began.elapsed() > ACTIVATION_TIME_MAX {
            return Err(format!(
                "cannot check {index} in tenant {tenant}: its version is not active; run `cluster \
                 activate`, or repeat the push"
            ));
        }
        if announced != index {
            eprintln!("waiting for {index} in tenant {tenant}");
            announced = index;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn describe(found: &Found) -> String {
    let mut text = String::new();
    for (tenant, Duplicate { table, index, rows, has_more }) in found {
        text += &format!("tenant {tenant}, table {table}, index {index}:\n");
        text.extend(rows.iter().map(|row| format!("  {row}\n")));
        text.extend(has_more.then_some("  and further rows\n"));
    }
    match found.len() {
        0 => "no duplicates\n".to_owned(),
        count => format!(
            "{text}values with duplicates: {count}; change or delete all but one row of each (see \
             docs/build/changes.md#add-a-unique-index)\n"
        ),
    }
}
