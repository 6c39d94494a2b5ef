//! The verb `push`: prints the plan, fills the tables that the project needs, and activates it.
//!
//! Invariant: after a failure, either the old version serves as before, or the message says that the
//! push is unfinished.

use std::fmt;
use std::io::IsTerminal;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox::generic_server::{
    Admin, Cluster, Consent, FillEnd, FillError, Fills, is_confirmed, print_line,
};
use onebox_admin::VersionChange;
use onebox_service::difference::{Loss, Unaccepted};
use onebox_service::function::ModuleId;
use onebox_service::migration::fill::Fill;

use super::plan::Plan;
use super::{check, indexes, rollback, tenant_name, versions};
use crate::project::{self, Project};
use crate::schema::fill::{Fate, ended_migration, fates};
use crate::version::Version;

#[derive(clap::Args)]
#[command(about = None, long_about = None)]
pub(super) struct Flags {
    /// Tries the code on these tenants only, separated by commas, or on a share like 10%
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = tenant_name)]
    tenants: Vec<String>,
    /// A label for `versions`, for example a commit
    #[arg(long, default_value = "", hide_default_value = true)]
    name: String,
    /// Skips the types, the specs and the search for duplicates; the cluster still checks the schema
    /// and the stored data
    #[arg(long)]
    unchecked: bool,
    #[command(flatten)]
    consent: Consent,
    /// Lets a replay read tables with backfilled or converted values, which it lacks unless `apply` writes
    /// them
    #[arg(long)]
    trust_replay: bool,
    /// Only prints the plan and runs the conversions, and fails if the push would be refused
    #[arg(long)]
    dry_run: bool,
    /// Prints the result of --dry-run as JSON
    #[arg(long, requires = "dry_run")]
    json: bool,
    /// Changes tables without a question at a terminal
    #[arg(long)]
    yes: bool,
    /// Pushes to the node of `onebox dev`
    #[arg(long, hide = true)]
    dev: bool,
    #[command(flatten)]
    cluster: Cluster,
}

/// The reason why a push has not ended.
pub(super) enum PushError {
    /// The text has the advice.
    Failed(String),
    Losses(Unaccepted),
    Duplicates(Vec<String>),
    Declined,
    /// The fill was cancelled after this failure.
    Cancelled(String),
    /// The same for a push that would have ended a migration.
    CancelledInMigration(String),
    /// The fill continues, or some partitions have switched.
    Unfinished(String),
}

impl From<String> for PushError {
    fn from(text: String) -> PushError {
        PushError::Failed(text)
    }
}

impl From<FillError> for PushError {
    fn from(error: FillError) -> PushError {
        PushError::Failed(error.to_string())
    }
}

impl fmt::Display for PushError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PushError::Failed(text) => f.write_str(text),
            PushError::Losses(losses) => {
                write!(
                    f,
                    "this would lose stored data, or break clients or running code:\n{losses}"
                )
            }
            PushError::Duplicates(values) => write!(
                f,
                "stored rows have equal values in a unique key:\n  {}\nChange them with a feature or a \
                 repair, and push again.",
                values.join("\n  ")
            ),
            PushError::Declined => f.write_str("nothing was pushed"),
            PushError::Cancelled(why) => {
                write!(f, "{why}\nThe push is cancelled, and the old version serves as before.")
            }
            PushError::CancelledInMigration(why) => write!(
                f,
                "{why}\nThe push is cancelled. Requests wait until a push ends the migration, if it \
                 is unfinished and this fill has begun."
            ),
            PushError::Unfinished(why) => {
                write!(
                    f,
                    "{why}\nThe cluster continues the push. To see its end, repeat the command."
                )
            }
        }
    }
}

/// Builds and pushes the project. The lock keeps only the edits that may have reached the cluster, so
/// that the author can undo the others.
pub(super) fn run(flags: &Flags) -> Result<(), PushError> {
    let location = project::location()?;
    if location.is_file() && std::path::Path::new(project::LOCK).exists() {
        let bundle = location.display();
        eprintln!(
            "warning: pushing {bundle} from ONEBOX_SERVICE, and not the project in this folder"
        );
    }
    let path = location.join(project::LOCK);
    let before = std::fs::read(&path).ok();
    let mut is_sent = false;
    let project = super::open().map_err(PushError::Failed);
    let result = project.and_then(|it| push(&it, flags, &mut is_sent));
    let has_no_effect = match &result {
        Ok(()) | Err(PushError::Failed(_) | PushError::Unfinished(_)) => !is_sent,
        Err(
            PushError::Losses(_)
            | PushError::Duplicates(_)
            | PushError::Declined
            | PushError::Cancelled(_)
            | PushError::CancelledInMigration(_),
        ) => true,
    };
    let is_changed = |before: &Vec<u8>| std::fs::read(&path).is_ok_and(|now| now != *before);
    if let Some(before) = before.filter(|it| has_no_effect && !flags.dev && is_changed(it)) {
        super::write(&path, &before)?;
    }
    result
}

fn push(project: &Project, flags: &Flags, is_sent: &mut bool) -> Result<(), PushError> {
    let cluster = &flags.cluster;
    let next = &project.version;
    if !flags.unchecked {
        let summary = check(project)?;
        if !flags.json {
            print_line(&summary)?;
        }
    }
    let admin = cluster.connect()?;
    if flags.dry_run {
        let active = Version::load(&versions::pull(&admin)?)?;
        let mut plan = Plan::between(cluster, &active, next)?;
        check_code(project, (Some(&active), flags))?;
        plan.tables.losses = flags.losses(&admin, next, &plan)?;
        print_line(&if flags.json { plan.tables.to_json() } else { plan.tables.to_text("push") })?;
        return flags.accept(plan).map(drop);
    }
    let active = active_version(cluster);
    let planned = active.as_ref().filter(|it| it.id != next.id);
    let plan = planned.map(|active| Plan::between(cluster, active, next)).transpose()?;
    let mut plan = plan.unwrap_or_default();
    if active.is_some() {
        plan.tables.losses = flags.losses(&admin, next, &plan)?;
    }
    if !plan.tables.is_empty() {
        eprintln!("{}", plan.tables.to_text("push"));
    } else if plan.limits_rollback && !flags.dev {
        eprintln!("the push {}", plan.tables.rollback);
    }
    if flags.dev && cancel(cluster, None)? {
        cluster.fills(Arc::clone(next) as _)?.await_deletions(true)?;
    }
    if active.as_ref().is_some_and(|it| it.id == next.id) {
        rollback::abandon(cluster, next)?;
    }
    let fill = planned.map(|it| it.id).zip(plan.fill.clone());
    if fill.is_some() {
        check_code(project, (active.as_deref(), flags))?;
    }
    let accepted = flags.accept(plan)?;
    if let Some((base, fill)) = fill {
        confirm(flags)?;
        *is_sent = true;
        let ends_migration =
            planned.and_then(|it| ended_migration(it.loaded, next.loaded)).is_some();
        fill_and_activate(&admin, (base, next, fill), (flags, &accepted)).map_err(|error| {
            match error {
                PushError::Cancelled(why) if ends_migration => PushError::CancelledInMigration(why),
                other => other,
            }
        })?;
    } else {
        *is_sent = true;
        let loaded = versions::store(&admin, &next.code, &flags.name)?;
        let version = (&next.id.to_string()[..], &loaded);
        versions::activate(&admin, version, &flags.tenants, &accepted)?;
    }
    if indexes::adds_unique(active.as_deref(), next) {
        indexes::warn_of_duplicates(cluster);
    }
    Ok(())
}

/// Returns the version that serves in a cluster, if it can be pulled.
pub(super) fn active_version(cluster: &Cluster) -> Option<Arc<Version>> {
    Version::load(&versions::pull(&cluster.connect().ok()?).ok()?).ok()
}

/// Refuses the first half of an edit, because a replay and a drop happen only once.
fn check_code(
    project: &Project,
    (active, flags): (Option<&Version>, &Flags),
) -> Result<(), PushError> {
    let next = &project.version;
    for fate in active.iter().flat_map(|active| fates(active.loaded, next.loaded)) {
        match fate {
            Fate::Replayed(_, table) if !next.program.script.contains(&table.name) => {
                return Err(PushError::Failed(format!(
                    "table {} has `from_events`, but no code uses it; write its rows in `apply` first",
                    table.info.name
                )));
            }
            Fate::Replayed(..)
                if let Some(function) =
                    next.program.missing_code()?.iter().find(|it| it.starts_with("apply(")) =>
            {
                return Err(PushError::Failed(format!(
                    "the replay needs {function}; if that event writes no rows anymore, give it an empty \
                     function"
                )));
            }
            Fate::Converted { new, .. } => {
                let function = format!("convert({})", new.layout.row.name);
                if next.program.missing_code()?.contains(&function) {
                    let table = new.info.name;
                    return Err(PushError::Failed(format!(
                        "table {table} has `from_rows`, but the code lacks {function}"
                    )));
                }
            }
            // `onebox dev` checks the types only after its push.
            Fate::Dropped(_) if flags.dev => drop(check(project)?),
            Fate::Kept(_) | Fate::Replayed(..) | Fate::New(_) | Fate::Dropped(_) => {}
        }
    }
    Ok(())
}

fn confirm(flags: &Flags) -> Result<(), PushError> {
    let asks = !flags.yes && !flags.dev && std::io::stdin().is_terminal();
    if asks && !is_confirmed("change these tables") { Err(PushError::Declined) } else { Ok(()) }
}

fn fill_and_activate(
    admin: &Admin,
    (base, next, fill): (ModuleId, &Arc<Version>, Fill),
    (flags, accepted): (&Flags, &[String]),
) -> Result<(), PushError> {
    versions::store(admin, &next.code, &flags.name)?;
    let (mut fills, id) = (flags.cluster.fills(Arc::clone(next) as _)?, next.id.to_string());
    let activate = |list| versions::activate(admin, (&id, &list), &[], accepted);
    let fill = Fill { module: next.id.0.to_vec(), ..fill };
    let why =
        match fills.run(base, &fill, versions::order(accepted, flags.trust_replay || flags.dev)) {
            Ok(FillEnd::Over) => {
                return versions::await_switch(admin, &id, &format!("version {id} is active"));
            }
            Ok(FillEnd::Stopped) => match versions::fetch(admin).and_then(activate) {
                Ok(()) => return Ok(()),
                Err(why) => why,
            },
            Err(FillError::Interrupted(why)) => return Err(PushError::Unfinished(why)),
            Err(error @ (FillError::Refused(_) | FillError::Tenant { .. })) => error.to_string(),
        };
    Err(match undo(admin, &mut fills, next) {
        Ok(true) => PushError::Cancelled(why),
        Ok(false) | Err(_) => PushError::Unfinished(why),
    })
}

/// Cancels the fill of a version. Returns false if a partition has activated the version.
fn undo(admin: &Admin, fills: &mut Fills, next: &Version) -> Result<bool, PushError> {
    let is_active = || {
        let versions = versions::fetch(admin)?.versions;
        let own = versions.iter().find(|it| it.id == next.id.to_string());
        Ok::<_, PushError>(own.is_some_and(|it| it.latest_in_partitions > 0))
    };
    if is_active()? {
        return Ok(false);
    }
    fills.cancel(|module| module == next.id)?;
    fills.await_deletions(false)?;
    // An activation without a response may have arrived since the first look.
    Ok(!is_active()?)
}

/// Cancels the fill of an unfinished push, unless `named` is another version. Returns false if there
/// is none.
pub(super) fn cancel(cluster: &Cluster, named: Option<&str>) -> Result<bool, PushError> {
    let admin = cluster.connect()?;
    let list = versions::fetch(&admin)?;
    let Some(id) = list.filling.filter(|id| named.is_none_or(|named| named == id)) else {
        return Ok(false);
    };
    // Partition 0 activates a version last, so this is the fill of a rollback.
    if list.versions.iter().any(|it| it.id == id && it.activated_at.is_some()) {
        return Ok(false);
    }
    if list.versions.iter().any(|it| it.id == id && it.latest_in_partitions > 0) {
        let text = format!("some partitions have activated version {id}; repeat its push");
        return Err(PushError::Failed(text));
    }
    let active = Version::load(&versions::pull(&admin)?)?;
    cluster.fills(active)?.cancel(|module| module.to_string() == id)?;
    // The cluster may have switched just before.
    if versions::fetch(&admin)?.versions.iter().any(|it| it.id == id && it.latest_in_partitions > 0)
    {
        return Ok(false);
    }
    print_line(&format!("cancelled the push of version {id}"))?;
    Ok(true)
}

impl Flags {
    /// Returns all losses of the push: those of the two schemas, and those in the stored data.
    fn losses(&self, admin: &Admin, next: &Version, plan: &Plan) -> Result<Vec<Loss>, PushError> {
        if plan.changes_schema && !self.tenants.is_empty() {
            let text =
                "--tenants tries only changed code; push the change of the schema to all first";
            return Err(PushError::Failed(text.to_owned()));
        }
        let (code, tenants, reads_rows) =
            (STANDARD.encode(&next.code), self.tenants.clone(), self.dry_run);
        versions::preview(admin, VersionChange { code, tenants, reads_rows, ..Default::default() })
    }

    /// Returns the names of the accepted losses.
    fn accept(&self, Plan { tables, .. }: Plan) -> Result<Vec<String>, PushError> {
        if !tables.duplicates.is_empty() && (self.dry_run || !self.unchecked) {
            Err(PushError::Duplicates(tables.duplicates))
        } else if self.dev {
            Ok(tables.losses.into_iter().map(|it| it.name).collect())
        } else {
            self.consent.accept(&tables.losses).map_err(PushError::Losses)
        }
    }
}
