//! `repair`: shows the rows that correcting events would change, and then records the events.

mod report;

use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use onebox_admin::{ListRepairs, NewRepair, RepairQuery, RepairResult, RunRepair};

use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::target::TenantTarget;
use crate::terminal::{Form, is_confirmed};
use crate::unclear_command::refuse_ignored;
use crate::values;

/// Bytes of a file of events. The setting `gateway.body_bytes_max` is usually lower.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Returns the script and the source map of a file with a function.
pub(crate) type Bundler = fn(&Path) -> Result<(String, String), String>;

/// Records correcting events, after a preview of the changed rows
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Events as JSON, or a .ts file whose default export records them
    #[arg(required_unless_present = "list", requires = "reason", value_parser = values::path())]
    file: Option<PathBuf>,
    /// One line for auditors, without personal data
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// A name takes effect once in a tenant [default: the name of the file]
    #[arg(long)]
    name: Option<String>,
    #[command(flatten)]
    confirmation: Confirmation,
    /// Records the previewed events even if their rows have other values by then
    #[arg(long)]
    allow_other_values: bool,
    /// Lets tx.newId() skip the ids that requests may draw before the confirmation
    #[arg(long, conflicts_with = "list")]
    skip_ids: bool,
    /// Lists the recorded repairs, with their callers and reasons
    #[arg(long, conflicts_with_all = ["file", "reason", "name", "Confirmation"])]
    list: bool,
    #[command(flatten)]
    form: Form,
    #[command(flatten)]
    target: TenantTarget,
}

#[derive(clap::Args)]
#[group(multiple = false)]
struct Confirmation {
    /// Only shows the preview and its plan
    #[arg(long)]
    dry_run: bool,
    /// Records the repair if it equals the preview with this plan
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    plan: Option<String>,
    /// Records the repair after the preview, without a question
    #[arg(long)]
    yes: bool,
}

pub(crate) fn run(
    context: &Context<'_>,
    arguments: &Args,
    bundler: Option<Bundler>,
) -> Result<ExitCode, String> {
    let ignored = [("--allow-other-values", arguments.allow_other_values && arguments.list)];
    refuse_ignored(&ignored, "with --list")?;
    let api = AdminApi::new(context, &arguments.target)?;
    let Some(file) = &arguments.file else {
        return list(&api, arguments.form).map(|()| ExitCode::SUCCESS);
    };
    let repaired = read(file, arguments, bundler).and_then(|new| repair(&api, new, arguments));
    repaired.map(|()| ExitCode::SUCCESS).map_err(|error| format!("{}: {error}", file.display()))
}

fn read(file: &Path, arguments: &Args, bundler: Option<Bundler>) -> Result<NewRepair, String> {
    let mut bytes = Vec::new();
    std::fs::File::open(file)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| format!("cannot read the file: {error}"))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(format!("the file exceeds {FILE_BYTES_MAX} bytes; split it"));
    }
    let text = onebox_input::text::decode(&bytes).map_err(|error| error.to_string())?;
    let own_name = || file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let new = NewRepair {
        name: arguments.name.clone().unwrap_or_else(own_name),
        reason: arguments.reason.clone().unwrap_or_default(),
        allow_other_values: arguments.allow_other_values,
        skip_ids: arguments.skip_ids.then_some(true),
        ..NewRepair::default()
    };
    if !file.extension().is_some_and(|it| ["ts", "mts", "js", "mjs"].iter().any(|end| it == *end)) {
        return Ok(NewRepair { events: text, ..new });
    }
    let bundle =
        bundler.ok_or("only a service in TypeScript runs a function; use a file of events")?;
    let (script, source_map) = bundle(file)?;
    Ok(NewRepair { script, source_map, ..new })
}

fn repair(api: &AdminApi, new: NewRepair, arguments: &Args) -> Result<(), String> {
    let Args { confirmation, form, .. } = arguments;
    let plan = match &confirmation.plan {
        Some(plan) => plan.clone(),
        None => {
            let preview = api.call(RunRepair, &new)?;
            form.print(&preview, || report::preview(&preview))?;
            if preview.events.is_empty() || confirmation.dry_run {
                return Ok(());
            }
            confirmation.require(&preview)?;
            preview.plan
        }
    };
    let result = api.try_call(RunRepair, &NewRepair { plan, ..new }).map_err(|error| {
        format!("{}\nIt is safe to repeat the command: a name takes effect once", error.message)
    })?;
    let recorded = result.recorded.as_ref().ok_or("the node has not recorded the repair")?;
    form.print(&result, || format!("recorded {}\n", report::summary(recorded)))
}

impl Confirmation {
    fn require(&self, RepairResult { plan, .. }: &RepairResult) -> Result<(), String> {
        if self.yes
            || (std::io::stdin().is_terminal() && is_confirmed("repair", "record the events")?)
        {
            return Ok(());
        }
        Err(format!("nothing was recorded; to record exactly this, add --plan {plan}"))
    }
}

fn list(api: &AdminApi, form: Form) -> Result<(), String> {
    let mut page = api.call(ListRepairs, &RepairQuery { from: None })?;
    let mut repairs = page.repairs;
    while page.next.is_some() {
        page = api.call(ListRepairs, &RepairQuery { from: page.next })?;
        repairs.extend(page.repairs);
    }
    form.print(&repairs, || report::list(&repairs))
}
