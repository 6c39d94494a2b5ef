//! `migrate prepare`: fills the tables of this Rust build in a cluster that runs another one. The
//! cluster ends the deployment by itself, after the restart of the last node.
//!
//! Invariant: the command succeeds only if the tables of each node fit this build.

use std::fmt;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

use onebox_service::difference::Unaccepted;
use onebox_service::migration::layout::{self, Layout, LayoutChange, Misfit};
use onebox_tools::migration::{FillState, Listing, MigrationCommand, Verb};
use prost::Message;

use super::fill::{FillError, Fills};
use super::plan::TablePlan;
use super::survey::Survey;
use super::{POLL_INTERVAL, report};
use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::operate::consent::Consent;
use crate::target::Target;
use crate::terminal::{ProgressBar, Step, is_confirmed, print};

/// The wait for the checkpoints of the nodes.
const FLUSH_TIME_MAX: Duration = Duration::from_secs(60);

#[derive(clap::Args)]
pub(super) struct Flags {
    /// Returns to the tables of this build from those of a later one
    #[arg(long)]
    back: bool,
    #[command(flatten)]
    consent: Consent,
    /// Only prints the plan, and fails if it would be refused
    #[arg(long)]
    dry_run: bool,
    /// Prints the result of --dry-run as JSON
    #[arg(long, requires = "dry_run")]
    json: bool,
    /// Changes tables without a question at a terminal
    #[arg(long)]
    yes: bool,
}

/// The reason why the nodes cannot restart.
pub(super) enum Error {
    /// The text has the advice.
    Failed(String),
    Losses(Unaccepted),
    Duplicates(Vec<String>),
    Cancelled(String),
    Unfinished(String),
}

impl From<String> for Error {
    fn from(text: String) -> Error {
        Error::Failed(text)
    }
}

impl From<FillError> for Error {
    fn from(error: FillError) -> Error {
        Error::Failed(error.to_string())
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Failed(text) => f.write_str(text),
            Error::Losses(losses) => {
                write!(f, "the deployment would lose stored data, or break clients:\n{losses}")
            }
            Error::Duplicates(values) => write!(
                f,
                "stored rows have equal values in a unique key:\n  {}\nChange them with a feature or a \
                 repair, and repeat the command.",
                values.join("\n  ")
            ),
            Error::Cancelled(why) => write!(
                f,
                "{why}\nThe deployment is cancelled, and the running build serves as before."
            ),
            Error::Unfinished(why) => {
                write!(f, "{why}\nKeep the running build on all nodes, and repeat the command.")
            }
        }
    }
}

pub(super) fn prepare(
    context: &Context<'_>,
    target: &Target,
    mut fills: Fills,
    flags: &Flags,
) -> Result<(), Error> {
    let own = layout::id_of(&*context.service).and_then(|_| Layout::of(context.schema()));
    let own = own.ok_or("a TypeScript service changes its tables with `onebox push`".to_owned())?;
    let listings = fills.list()?;
    let mut abandoned = listings.iter().map(|it| &it.partition.abandoned_fields);
    abandoned.try_for_each(|fields| own.check_abandoned(fields)).map_err(|it| it.to_string())?;
    let Some(other) = listings.iter().position(|it| it.partition.layout != own.id) else {
        let is_deploying = listings.iter().any(|it| it.partition.deployment().is_some());
        let rest = if is_deploying {
            "; after the restart, `migrate cancel` ends the deployment of the other build"
        } else {
            ""
        };
        let text = format!("the tables fit this build{rest}");
        return Ok(print(&format!(
            "{}\n",
            if flags.json { TablePlan::default().to_json() } else { text }
        ))?);
    };
    let version = listings[other].active_version;
    if !context.service.versions().contains(&version) {
        return Err(format!("this build lacks the active version {version} of apply").into());
    }
    let layouts = [running_layout(&mut fills, other as u32, own)?, own];
    let change =
        LayoutChange::between(layouts, version, flags.back).map_err(|it| it.to_string())?;
    let tenants = fills.tenants()?;
    let connect = || {
        let node = target.of_same_node(context).ok()?;
        AdminApi::with_client(
            node.client(context).ok()?,
            node.token(context.settings().ok()?).ok()?,
        )
        .ok()
    };
    flags.accept(plan(&change, version, &mut Survey::new(connect, || Some(tenants.clone()))))?;
    if flags.dry_run {
        return Ok(());
    }
    match fill(&mut fills, own, flags) {
        Ok(()) => await_checkpoints(&mut fills, own),
        Err(FillError::Interrupted(why)) => Err(Error::Unfinished(why)),
        // Some nodes may have this build already.
        Err(error) if listings.iter().any(|it| it.partition.fits_since(own.id).is_some()) => {
            Err(Error::Failed(format!("{error}\nSome partitions are ready; see `migrate status`.")))
        }
        Err(error) => {
            let cancelled = send_to_all(
                &mut fills,
                &MigrationCommand::of_deployment(Verb::Cancel, own.id, false),
            );
            Err(if cancelled.is_ok() { Error::Cancelled } else { Error::Unfinished }(
                error.to_string(),
            ))
        }
    }
}

/// Cancels the deployment in each partition that has one.
pub(super) fn cancel(mut fills: Fills, accepts_loss: bool) -> Result<(), Error> {
    let listings = fills.list()?;
    let all =
        (0..).zip(&listings).filter_map(|(number, it)| Some((number, it.partition.deployment()?)));
    let mut running = Vec::from_iter(all);
    // These partitions are the ones that can refuse a loss.
    running.sort_by_key(|(_, deployment)| !deployment.has_next_led);
    for (partition, deployment) in running {
        fills.client().send(
            partition,
            MigrationCommand::of_deployment(Verb::Cancel, deployment.next, accepts_loss),
        )?;
    }
    fills.await_deletions(false)?;
    Ok(print("cancelled the deployment\n")?)
}

fn running_layout(
    fills: &mut Fills,
    partition: u32,
    own: &Layout,
) -> Result<&'static Layout, Error> {
    let response =
        fills.client().send(partition, MigrationCommand::of_deployment(Verb::List, 0, false))?;
    let listing = Listing::decode(&response[..]).ok().filter(|it| !it.description.is_empty());
    let prepared = listing.as_ref().map(|it| &it.next_description).filter(|it| !it.is_empty());
    if prepared.is_some_and(|it| Layout::load(it).is_none_or(|next| !next.stores_like(own))) {
        let text = "another build is prepared; restart all nodes with it, or run `migrate cancel`";
        return Err(Error::Failed(text.to_owned()));
    }
    listing.and_then(|it| Layout::load(&it.description)).ok_or_else(|| {
        Error::Failed(
            "the cluster runs an earlier release of onebox; first deploy a build with unchanged tables, \
             and run `cluster activate`"
                .to_owned(),
        )
    })
}

fn plan(change: &LayoutChange, version: u32, survey: &mut Survey<'_>) -> TablePlan {
    let (mut plan, mut ends) = (TablePlan::default(), Vec::new());
    for &[old, new] in &change.kept {
        plan.add_kept([old, new], survey);
        plan.add_duplicates([old, new], survey);
        ends.extend(
            old.unique_keys_beyond(new)
                .map(|it| format!("a duplicate of ({}) in {}", old.names(it), new.name)),
        );
    }
    change.added.iter().for_each(|table| plan.add(table, "new and empty"));
    change.dropped.iter().for_each(|table| plan.add_dropped(table, survey));
    plan.losses = change.losses();
    plan.fills_tables = true;
    plan.add_space(&change.fill(), &Vec::from_iter(change.kept.iter().map(|it| it[0])), survey);
    plan.rollback = match change.check_way_back(version) {
        Some(Misfit::NoWayBack(why)) => {
            format!("cannot be undone after the last restart, because of {why}")
        }
        Some(_) => "cannot be undone after the last restart".to_owned(),
        None if ends.is_empty() => "can be undone".to_owned(),
        None => format!("can be undone until {}", ends.join(", or ")),
    };
    plan
}

impl Flags {
    fn accept(&self, plan: TablePlan) -> Result<(), Error> {
        let text = if self.json { plan.to_json() } else { plan.to_text("deployment") };
        print(&format!("{text}\n"))?;
        let asks = !self.yes && !self.dry_run && std::io::stdin().is_terminal();
        if !plan.duplicates.is_empty() {
            Err(Error::Duplicates(plan.duplicates))
        } else if let Err(losses) = self.consent.accept(&plan.losses) {
            Err(Error::Losses(losses))
        } else if asks && !is_confirmed("continue", "change these tables")? {
            Err(Error::Failed("no table was changed".to_owned()))
        } else {
            Ok(())
        }
    }
}

/// No partition accepts the next build before all tenants of all partitions are ready.
fn fill(fills: &mut Fills, own: &Layout, flags: &Flags) -> Result<(), FillError> {
    fills.await_deletions(false)?;
    let mut start = MigrationCommand {
        is_rollback: flags.back,
        ..MigrationCommand::of_deployment(Verb::Start, own.id, true)
    };
    start.deployment.iter_mut().for_each(|it| it.description.clone_from(&own.description));
    send_to_all(fills, &start)?;
    // Partition 0 refuses further partitions from now on.
    fills.client().confirm_partitions().map_err(|it| FillError::Interrupted(it.to_string()))?;
    let mut bar = ProgressBar::begin();
    loop {
        let listings = fills.list()?;
        bar.show(|| report::progress(&listings));
        fills.check_tenants(&listings)?;
        if listings.iter().all(|it| it.fill_state() != Some(FillState::Working)) {
            return send_to_all(
                fills,
                &MigrationCommand::of_deployment(Verb::Switch, own.id, false),
            );
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn await_checkpoints(fills: &mut Fills, own: &Layout) -> Result<(), Error> {
    let (mut bar, until) = (ProgressBar::begin(), Instant::now() + FLUSH_TIME_MAX);
    loop {
        let listings = fills.list().map_err(|it| Error::Unfinished(it.to_string()))?;
        if listings.iter().any(|it| it.partition.fits_since(own.id).is_none()) {
            return Err(Error::Unfinished(
                "another command has cancelled the deployment".to_owned(),
            ));
        }
        let Some(waiting) =
            listings.iter().find(|it| it.partition.layout != own.id && !it.is_prepared)
        else {
            drop(bar);
            if own.is_unreleased() {
                print(
                    "run `onebox schema release` and `cargo test`, so that the tests guard `apply` again\n",
                )?;
            }
            return Ok(print("the tables are ready; restart each node with this build\n")?);
        };
        let text = format!("the deployment waits for {}", waiting.awaited);
        if Instant::now() > until {
            return Err(Error::Unfinished(text));
        }
        bar.show(|| Step { share: None, text });
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn send_to_all(fills: &mut Fills, command: &MigrationCommand) -> Result<(), FillError> {
    fills.client().send_to_all(command).map_err(FillError::Refused)
}
