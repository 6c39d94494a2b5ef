//! `workflows`: lists, shows and repairs the runs of workflows.

mod display;
mod upgrade;

use std::process::ExitCode;

use onebox_admin::{DecideRun, Decision, DecisionAction};
use onebox_node::admin::capabilities::workflows::{
    Journal, RunFilter, RunList, RunOperation, WorkflowCommand,
};
use onebox_node::admin::{Operator, PartitionCommand};
use prost::Message;
use serde_json::json;

use crate::context::Context;
use crate::target::Target;
use crate::terminal::{Form, print};

/// Lists, shows and repairs the runs of workflows
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    listing: Listing,
    /// Tenant of the runs [default: default; for check and save: all]
    #[arg(long, global = true)]
    tenant: Option<String>,
    #[command(flatten)]
    target: Target,
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(clap::Args, Default, PartialEq)]
struct Listing {
    /// Lists only runs in this state
    #[arg(long, value_parser = RunFilter::STATES.map(|(name, _)| name))]
    state: Option<String>,
    /// Number of runs [default: 100; with --json: all]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    /// Prints each run as a JSON object on one line
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args)]
struct OneRun {
    /// Id of the run
    run: u64,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Lists runs, the newest first; this is the default
    List(Listing),
    /// Shows a run with its steps
    Show {
        /// Id of the run
        run: u64,
        #[command(flatten)]
        form: Form,
    },
    /// Continues a parked run; a failed compensation runs again
    Retry {
        /// Id of the run
        #[arg(required_unless_present = "all")]
        run: Option<u64>,
        /// Retries all parked runs of the tenant, except those whose keys a restore may have swapped
        #[arg(long, conflicts_with = "run")]
        all: bool,
    },
    /// Ends the function of a run, and runs its compensations
    Cancel(OneRun),
    /// Gives up the failed compensation of a parked run, and continues with the next one
    Skip(OneRun),
    /// Ends a run without its compensations
    Abandon(OneRun),
    Check(upgrade::Check),
    Save(upgrade::Save),
}

/// The runs in a table, unless the user sets a limit.
const LIMIT_DEFAULT: usize = 100;

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    if arguments.action.is_some() && arguments.listing != Listing::default() {
        return Err("write --state, --limit and --json after the subcommand".to_owned());
    }
    let runs = Runs { context, target: &arguments.target, tenant: arguments.tenant.as_deref() };
    match &arguments.action {
        None => runs.list(&arguments.listing),
        Some(Action::List(listing)) => runs.list(listing),
        Some(Action::Show { run, form }) => runs.show(*run, *form),
        Some(Action::Retry { run: None, all: _ }) => runs.retry_all(),
        Some(Action::Retry { run: Some(run), .. }) => runs.decide(*run, DecisionAction::Retry),
        Some(Action::Cancel(one)) => runs.decide(one.run, DecisionAction::Cancel),
        Some(Action::Skip(one)) => runs.decide(one.run, DecisionAction::Skip),
        Some(Action::Abandon(one)) => runs.decide(one.run, DecisionAction::Abandon),
        Some(Action::Check(check)) => upgrade::check(&runs, check),
        Some(Action::Save(save)) => upgrade::save(&runs, save),
    }?;
    Ok(ExitCode::SUCCESS)
}

/// The runs that the flags select.
struct Runs<'r, 'c> {
    context: &'r Context<'c>,
    target: &'r Target,
    tenant: Option<&'r str>,
}

impl Runs<'_, '_> {
    fn list(&self, Listing { state, limit, json }: &Listing) -> Result<(), String> {
        let describe = onebox_web::formats(self.context.schema()).run;
        let mut left = limit.unwrap_or(if *json { usize::MAX } else { LIMIT_DEFAULT });
        let mut next_page = RunFilter::named(state.as_deref().unwrap_or_default());
        let (mut rows, mut is_cut) = (Vec::new(), false);
        while let Some(filter) = next_page.filter(|_| !is_cut) {
            let RunList { runs, next } = self.send(RunOperation::List(filter))?;
            rows.extend(runs.iter().take(left).map(|run| describe(run, &[])));
            (is_cut, left) = (runs.len() > left, left.saturating_sub(runs.len()));
            if *json {
                print(&String::from_iter(rows.drain(..).map(|run| format!("{}\n", json!(run)))))?;
            }
            next_page = next.map(|before| RunFilter { before, ..filter });
        }
        if !json {
            print(&display::list(&rows))?;
        }
        if is_cut {
            eprintln!("there are older runs; raise --limit to see them");
        }
        Ok(())
    }

    fn show(&self, id: u64, form: Form) -> Result<(), String> {
        let Journal { run, entries, .. } = self.send(RunOperation::Read(id))?;
        let described = (onebox_web::formats(self.context.schema()).run)(&run, &entries);
        form.print(&described, || display::details(&described))
    }

    fn decide(&self, run: u64, action: DecisionAction) -> Result<(), String> {
        let next_entry = Some(self.send::<Journal>(RunOperation::Read(run))?.run.next);
        self.operator()?.call(DecideRun, Decision { action, run, next_entry })?;
        print(&format!("accepted; `workflows show {run}` shows the effect\n"))
    }

    fn retry_all(&self) -> Result<(), String> {
        let (mut count, mut next_page) = (0, Some(0));
        while let Some(before) = next_page {
            let RunList { runs, next } = self.send(RunOperation::RetryParked(before))?;
            (count, next_page) = (count + runs.len(), next);
        }
        print(&format!("runs to retry: {count}; `workflows --state parked` shows the effect\n"))
    }

    fn send<R: Message + Default>(&self, operation: RunOperation) -> Result<R, String> {
        let operator = self.operator()?;
        let command = WorkflowCommand::new(operator.tenant, operation);
        Ok(operator.command(PartitionCommand::Workflows(command))?)
    }

    fn operator(&self) -> Result<Operator<'_>, String> {
        self.target.operator(self.context, self.tenant.unwrap_or("default"))
    }
}
