//! `migrate`: replaces tables while the service runs. Each subcommand sets a goal in all partitions,
//! and waits for it. The work continues if the command ends, except for the replay of a rebuild.

mod deployment;
pub(crate) mod fill;
pub(crate) mod plan;
mod report;
mod space;
pub(crate) mod survey;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::value_parser;
use onebox_service::Schema;
use onebox_service::migration::progress::{Phase, Stage, TenantProgress};
use onebox_service::migration::step::next_work;
use onebox_service::migration::{Kind, Migration, unfinished};
use onebox_tools::migration::{ListedTenant, Listing, MigrationClient, MigrationCommand, Verb};

use self::fill::Fills;
use crate::context::Context;
use crate::target::Target;
use crate::terminal::{Form, ProgressBar};
use crate::values;
use crate::values::duration_with_unit;

/// The interval between two queries of the progress.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The longest replay between two reports of the progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// The attempts of `finish`. An attempt fails if a tenant was created just before.
const FINISH_ATTEMPTS_MAX: u32 = 10;

/// Changes tables for a new build or a new version of apply, without downtime
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    target: Target,
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Prints the progress, and the problems of tenants
    Status(Form),
    /// Rust: prints the plan, and fills the tables of this build while the previous one serves
    Prepare(deployment::Flags),
    /// Begins the migration; a rebuild fills the new tables beside the old ones
    Start {
        /// Rows or events per second in each partition [default: 20000 beside writes, else no limit]
        #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
        rate: Option<u32>,
        /// Rebuilds from the compacted events in this archive, and then from the log
        #[arg(long, value_name = "URL")]
        compacted: Option<String>,
    },
    /// Lets tenants use the new tables; a conversion then converts their rows
    Switch {
        #[command(flatten)]
        tenants: Tenants,
        /// Switches although compared requests have other results
        #[arg(long)]
        force: bool,
        /// Switches although functions are active, which may read a replaced table
        #[arg(long)]
        accept_functions: bool,
    },
    /// Lets tenants use the old tables again
    Back(Tenants),
    /// Returns all tenants to the old tables, and deletes the new rows
    Cancel {
        /// Cancels a prepared build although it has served
        #[arg(long)]
        accept_loss: bool,
    },
    /// Activates the new version for good, and seals the old tables; also wipes the tables that a
    /// push has dropped
    Finish {
        /// Time until the old rows are deleted: 1s, 5m, 1h, 7d; a repetition changes it
        #[arg(long, value_name = "D", value_parser = duration_with_unit)]
        wipe_after: Duration,
    },
}

#[derive(clap::Args)]
struct Tenants {
    /// Only this tenant; can be repeated [default: all]
    #[arg(long = "tenant", value_name = "NAME", value_delimiter = ',', value_parser = values::item())]
    names: Vec<String>,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (schema, settings, action) = (context.schema(), context.settings()?, &arguments.action);
    let at = arguments.target.admin_address(context)?;
    let mut client = MigrationClient::connect(schema, settings, &at)?;
    let listings = client.list()?;
    let is_deploying = listings.iter().any(|it| it.partition.deployment().is_some());
    let end = |result: Result<(), deployment::Error>| {
        result.map(|()| ExitCode::SUCCESS).map_err(|it| it.to_string())
    };
    match action {
        Action::Prepare(flags) => {
            return end(deployment::prepare(
                context,
                &arguments.target,
                Fills::new(schema, client),
                flags,
            ));
        }
        Action::Cancel { accept_loss } if is_deploying => {
            return end(deployment::cancel(Fills::new(schema, client), *accept_loss));
        }
        _ => {}
    }
    let active = listings.iter().map(|listing| listing.active_version).min().unwrap_or_default();
    let migration = Migration::after(schema, active);
    let is_pushed = context.service.logs_rows();
    match action {
        _ if !is_pushed => {}
        Action::Status(_) | Action::Prepare(_) => {}
        Action::Finish { .. } if migration.is_none() => {}
        // The leaders accept this only for the old rows of an earlier migration.
        Action::Finish { wipe_after } => {
            let wipe_after = wipe_after.as_micros() as u64;
            client.send_to_all(&MigrationCommand { wipe_after, ..Verb::Finish.into() })?;
            return Ok(ExitCode::SUCCESS);
        }
        Action::Cancel { .. } if migration.is_none() => {
            return Err(
                "no migration is running; `onebox rollback` cancels a fill, or undoes a push"
                    .to_owned(),
            );
        }
        Action::Start { .. } | Action::Switch { .. } | Action::Back(_) | Action::Cancel { .. } => {
            return Err(format!("this command is for Rust; {}", unfinished::ADVICE));
        }
    }
    let names = match action {
        Action::Switch { tenants, .. } | Action::Back(tenants) => tenants.names.clone(),
        _ => Vec::new(),
    };
    if let Action::Start { compacted: Some(archive), .. } = action {
        if migration.is_some_and(|migration| migration.kind == Kind::Conversion) {
            return Err("a conversion reads no events; omit --compacted".to_owned());
        }
        client.use_compacted(archive)?;
    }
    let mut operator = Operator { schema, client, listings, migration, names };
    match action {
        Action::Status(_) | Action::Prepare(_) => {}
        Action::Finish { wipe_after } => operator.finish(*wipe_after)?,
        _ if migration.is_none() && Migration::after(schema, 0).is_some() => {
            return Err(format!(
                "version {active} of apply is active, so the migration of this build is finished \
                 and has no way back; another migration needs a new build"
            ));
        }
        Action::Cancel { .. }
            if migration.is_none()
                && operator.listings.iter().all(|it| it.partition.stage() == Stage::Idle) =>
        {
            return Err(
                "no migration or deployment is running; `migrate prepare --back` undoes one \
                        that has ended"
                    .to_owned(),
            );
        }
        _ if migration.is_none() => {
            return Err(format!(
                "version {active} of apply is active, and this build has no later version that \
                 replaces tables; run the command with the new build"
            ));
        }
        Action::Start { rate, .. } => operator.start(rate.unwrap_or(0))?,
        Action::Switch { force, accept_functions, .. } => {
            operator.switch(*force, *accept_functions)?
        }
        Action::Back(_) => operator.back()?,
        Action::Cancel { .. } => operator.cancel()?,
    }
    let form = if let Action::Status(form) = action { *form } else { Form { json: false } };
    let listings = operator.client.list()?;
    form.print(&report::to_json(schema, &listings), || {
        let status = report::status(schema, &listings);
        match is_pushed && migration.is_some() {
            true => format!("{status}the migration cannot continue; {}\n", unfinished::ADVICE),
            false => status,
        }
    })?;
    Ok(ExitCode::SUCCESS)
}

struct Operator {
    schema: &'static Schema,
    client: MigrationClient,
    /// The last known progress of each partition.
    listings: Vec<Listing>,
    /// `None` if all partitions have activated its version.
    migration: Option<Migration>,
    /// The selected tenants. Empty selects all.
    names: Vec<String>,
}

impl Operator {
    fn is_rebuild(&self) -> bool {
        self.migration.is_some_and(|migration| migration.kind == Kind::Rebuild)
    }

    /// Returns the selected tenants of the partitions whose migration is not finished.
    fn tenants(&self) -> impl Iterator<Item = (u32, &ListedTenant, &TenantProgress)> {
        let all = report::migrating_tenants(&self.listings);
        all.filter(|(_, tenant, _)| self.names.is_empty() || self.names.contains(&tenant.name))
    }

    fn start(&mut self, rows_per_second: u32) -> Result<(), String> {
        let version = self.migration.map_or(0, |migration| migration.version);
        self.client.send_to_all(&MigrationCommand {
            rows_per_second,
            version,
            ..Verb::Start.into()
        })?;
        if !self.is_rebuild() {
            return Ok(());
        }
        self.await_tenants(|it| {
            matches!(it.phase(), Phase::Ready | Phase::Switched) && it.problem.is_none()
        })
    }

    fn switch(&mut self, is_forced: bool, accepts_functions: bool) -> Result<(), String> {
        let compared = self.listings.iter().map(|listing| &listing.compared);
        if let Some(different) = compared.into_iter().find(|it| it.different > 0 && !is_forced) {
            return Err(format!(
                "{} of {} compared requests have other results with the new version, first {}; if \
                 you intend that, add --force to `migrate switch`",
                different.different, different.requests, different.first
            ));
        }
        self.choose(&MigrationCommand { accepts_functions, ..Verb::Switch.into() })?;
        self.await_tenants(|tenant| tenant.phase() == Phase::Switched)
    }

    fn back(&mut self) -> Result<(), String> {
        self.check_way_back()?;
        self.choose(&Verb::Back.into())?;
        let is_rebuild = self.is_rebuild();
        self.await_progress(|operator| {
            operator.check_way_back()?;
            let is_back = |it: &TenantProgress| match is_rebuild {
                true => !it.uses_new_tables(),
                false => it.phase() == Phase::Old,
            };
            operator.check_tenants(is_back)
        })
    }

    fn cancel(&mut self) -> Result<(), String> {
        if self.listings.iter().any(|it| Migration::after(self.schema, it.active_version).is_none())
        {
            return Err(
                "a partition has activated the new version; run `migrate finish`".to_owned()
            );
        }
        self.check_way_back()?;
        self.client.send_to_all(&Verb::Cancel.into())?;
        self.await_progress(|operator| {
            operator.check_way_back()?;
            // Only a failed restoration can block the end.
            operator.check_tenants(|tenant| tenant.phase() != Phase::Restoring)?;
            Ok(operator.listings.iter().all(|listing| listing.partition.stage() == Stage::Idle))
        })
    }

    fn finish(&mut self, wipe_after: Duration) -> Result<(), String> {
        let wipe_after = wipe_after.as_micros() as u64;
        // No partition may finish while another one cannot.
        for (number, Listing { partition, active_version, .. }) in self.listings.iter().enumerate()
        {
            let is_pending = self.migration.is_some_and(|it| *active_version < it.version);
            let is_ready = partition.wants_new || partition.stage() == Stage::Finished;
            if is_pending && !is_ready {
                return Err(format!(
                    "partition {number} has not switched all tenants; run `migrate start` and \
                     `migrate switch`"
                ));
            }
        }
        let mut attempts = 1;
        loop {
            self.await_tenants(|tenant| tenant.phase() == Phase::Switched)?;
            match self.client.send_to_all(&MigrationCommand { wipe_after, ..Verb::Finish.into() }) {
                Err(_) if attempts < FINISH_ATTEMPTS_MAX => attempts += 1,
                result => return result,
            }
        }
    }

    /// Sends `Switch` or `Back` for the selected tenants.
    fn choose(&mut self, command: &MigrationCommand) -> Result<(), String> {
        // A leader with the old build knows no migration, and would accept the command.
        let is_pending = |it: &Listing| Migration::after(self.schema, it.active_version).is_some();
        if self.listings.iter().any(|it| is_pending(it) && it.partition.stage() == Stage::Idle) {
            return Err("the migration is not running; run `migrate start`".to_owned());
        }
        if self.names.is_empty() {
            return self.client.send_to_all(command);
        }
        let is_known = |name: &&String| self.tenants().any(|(_, tenant, _)| tenant.name == **name);
        if let Some(name) = self.names.iter().find(|name| !is_known(name)) {
            return Err(format!("no tenant {name:?} is being migrated; `tenant list` prints all"));
        }
        let ids: Vec<_> = self.tenants().map(|(partition, it, _)| (partition, it.id)).collect();
        ids.into_iter().try_for_each(|(partition, tenant)| {
            self.client.send(partition, MigrationCommand { tenant, ..command.clone() }).map(drop)
        })
    }

    fn check_way_back(&self) -> Result<(), String> {
        self.tenants().try_for_each(|(_, tenant, progress)| match &progress.no_way_back {
            None => Ok(()),
            Some(reason) => Err(format!(
                "tenant {:?} cannot return to the old tables: {}",
                tenant.name,
                reason.describe(self.schema)
            )),
        })
    }

    /// Returns true if all selected tenants meet a condition. Fails if one of the others cannot
    /// continue.
    fn check_tenants(&self, is_done: impl Fn(&TenantProgress) -> bool) -> Result<bool, String> {
        let mut are_all_done = true;
        for (partition, tenant, progress) in self.tenants() {
            let row = &self.listings[partition as usize].partition;
            let kind = self.migration.map(|migration| migration.kind);
            if !is_done(progress) && next_work(kind, row, Some(progress)).is_none() {
                let name = &tenant.name;
                return Err(match &progress.problem {
                    Some(problem) => format!(
                        "the migration of tenant {name:?} has failed, and the tenant still serves: \
                         {}; see docs/build/changes.md#failures",
                        problem.describe(self.schema)
                    ),
                    None => format!(
                        "another command has chosen other tables for tenant {name:?}; run `migrate \
                         switch` or `migrate back`"
                    ),
                });
            }
            are_all_done &= is_done(progress);
        }
        Ok(are_all_done)
    }

    fn await_tenants(&mut self, is_done: impl Fn(&TenantProgress) -> bool) -> Result<(), String> {
        self.await_progress(|operator| {
            let is_complete = operator.check_tenants(&is_done)?;
            let is_running = |it: &Listing| it.partition.stage() != Stage::Cancelling;
            if !operator.listings.iter().all(is_running) {
                return Err("the migration is being cancelled; run `migrate start`".to_owned());
            }
            if !is_complete && operator.is_rebuild() {
                operator.client.replay(&operator.listings, Instant::now() + REPORT_INTERVAL)?;
            }
            Ok(is_complete)
        })
    }

    /// Prints the progress until `is_complete` returns true.
    fn await_progress(
        &mut self,
        mut is_complete: impl FnMut(&mut Operator) -> Result<bool, String>,
    ) -> Result<(), String> {
        let mut bar = ProgressBar::begin();
        loop {
            let polled_at = Instant::now();
            self.listings = self.client.list()?;
            bar.show(|| report::progress(&self.listings));
            if is_complete(self)? {
                return Ok(());
            }
            std::thread::sleep(POLL_INTERVAL.saturating_sub(polled_at.elapsed()));
        }
    }
}
