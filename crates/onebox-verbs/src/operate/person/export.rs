//! `person export`: prints the data of one person, page by page.

use onebox_admin::ExportPerson;
use serde_json::json;

use super::Named;
use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::process::logging::print_error;
use crate::target::TenantTarget;
use crate::terminal::{ProgressBar, Step, grouped, print_data};

/// Prints the rows, timers, runs, requests and events of a person as JSON Lines
#[derive(clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    person: Named,
    #[command(flatten)]
    target: TenantTarget,
}

pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<(), String> {
    let api = AdminApi::new(context, &arguments.target)?;
    let mut bar = ProgressBar::begin();
    let mut next = Some(String::new());
    let mut found = 0;
    let mut searched = 0;
    let mut lacks_older = false;
    while let Some(from) = next {
        let page = api.call(ExportPerson, &arguments.person.query(from));
        let page = page.map_err(|error| format!("the export is incomplete: {error}"))?;
        let lines = String::from_iter(page.items.iter().map(|item| format!("{}\n", json!(item))));
        bar.suspend(|| print_data(&lines))?;
        found += page.items.len() as u64;
        searched += page.searched;
        lacks_older |= page.lacks_older;
        next = page.next;
        bar.show(|| Step::without_total(progress(found, searched)));
    }
    drop(bar);
    print_error(&progress(found, searched));
    if found == 0 {
        print_error("note: nothing names this person; check the id and --tenant");
    }
    if lacks_older {
        print_error(
            "warning: `archive drop-originals` has deleted older requests and events; the export \
             lacks their compacted form",
        );
    }
    Ok(())
}

fn progress(found: u64, searched: u64) -> String {
    format!("exported {} items from {} rows and requests", grouped(found), grouped(searched))
}
