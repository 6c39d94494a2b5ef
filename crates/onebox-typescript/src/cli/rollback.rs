//! The verb `rollback`: cancels an unfinished push, or changes the tables back and ends the last one.

use std::sync::Arc;

use onebox::generic_server::{Admin, Cluster, Consent, FillEnd, FillError, print_line};
use onebox_admin::{VersionChange, VersionList};
use onebox_service::difference::Loss;
use onebox_service::migration::fill::Fill;

use super::push::{self, PushError};
use super::versions;
use crate::schema::way_back;
use crate::version::Version;

#[derive(clap::Args)]
#[command(about = None, long_about = None)]
pub(super) struct Flags {
    /// Undoes only this version, so that the command can be repeated
    #[arg(value_name = "VERSION")]
    id: Option<String>,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    cluster: Cluster,
}

pub(super) fn run(flags: &Flags) -> Result<(), PushError> {
    if push::cancel(&flags.cluster, flags.id.as_deref())? {
        return Ok(());
    }
    let admin = flags.cluster.connect()?;
    let list = versions::fetch(&admin)?;
    // After an interrupted push or rollback, the partitions differ.
    let latest = list.versions.iter().rfind(|version| version.latest_in_partitions != 0);
    let id = flags.id.as_ref().or(latest.map(|it| &it.id));
    let id = id.ok_or_else(|| PushError::Failed("no version was pushed".to_owned()))?;
    match Vec::from_iter(list.versions.iter().filter(|it| it.activated_at.is_some()))[..] {
        [.., base, top]
            if top.id == *id
                && top.has_changed_rows == Some(true)
                && top.dependent_data.is_none() =>
        {
            change_back(&admin, [&base.id, id], flags)
        }
        _ => versions::roll_back(&admin, (id, &list), &flags.accept(&admin, id, Vec::new())?),
    }
}

fn change_back(admin: &Admin, [base, top]: [&str; 2], flags: &Flags) -> Result<(), PushError> {
    let load =
        |id: &str| Ok::<_, PushError>(Version::load(&versions::bundle(admin, id.to_owned())?)?);
    let (base, undone) = (load(base)?, load(top)?);
    base.loaded.ancestry.check_is_runnable().map_err(|_| {
        PushError::Failed(format!(
            "version {} has edition 2026, so this release cannot return to it; push a corrected \
             version",
            base.id
        ))
    })?;
    let accepted = flags.accept(admin, top, way_back::lost_fields(base.loaded, undone.loaded))?;
    let (module, fill) = (base.id, way_back::fill(base.loaded, undone.loaded).unwrap_or_default());
    let fill = Fill { module: module.0.to_vec(), is_rollback: true, ..fill };
    // The undone push may follow again at once, and needs the ids of its tables.
    let (serving, mut leftovers) = (undone.id, flags.cluster.fills(undone)?);
    let mut fills = flags.cluster.fills(base)?;
    let unfinished = |why| {
        let advice = format!(
            "The cluster continues the rollback. To see its end, run `onebox rollback {top}`."
        );
        PushError::Failed(format!("{why}\n{advice}"))
    };
    let why = match fills.run(serving, &fill, versions::order(&accepted, false)) {
        Ok(FillEnd::Over) => {
            let done = format!("rolled back {top}; version {module} is active");
            versions::await_switch(admin, &module.to_string(), &done)?;
            return Ok(leftovers.await_deletions(false).map(drop)?);
        }
        Ok(FillEnd::Stopped) => {
            match versions::roll_back(admin, (top, &versions::fetch(admin)?), &accepted) {
                Ok(()) => return Ok(leftovers.await_deletions(false).map(drop)?),
                Err(error) => error.to_string(),
            }
        }
        Err(FillError::Interrupted(why)) => return Err(unfinished(why)),
        Err(error @ (FillError::Refused(_) | FillError::Tenant { .. })) => error.to_string(),
    };
    let serves_all = || versions::fetch(admin).is_ok_and(|list| is_latest_everywhere(&list, top));
    // A deactivation without a response may arrive after the first look.
    match serves_all()
        && fills.cancel(|it| it == module).and_then(|()| fills.await_deletions(false)).is_ok()
        && serves_all()
    {
        true => Err(PushError::Failed(format!(
            "{why}\nThe rollback is cancelled, and version {top} serves as before."
        ))),
        false => Err(unfinished(why)),
    }
}

/// Cancels the fill of an interrupted rollback of a version, unless a partition has switched.
pub(super) fn abandon(cluster: &Cluster, running: &Arc<Version>) -> Result<(), PushError> {
    let list = versions::fetch(&cluster.connect()?)?;
    let is_filled = |it: &&onebox_admin::Version| list.filling.as_ref() == Some(&it.id);
    let base = list.versions.iter().find(is_filled).filter(|it| it.activated_at.is_some());
    if let Some(base) = base.filter(|_| is_latest_everywhere(&list, &running.id.to_string())) {
        cluster.fills(Arc::clone(running) as _)?.cancel(|it| it.to_string() == base.id)?;
        // The cluster may have ended the rollback just before.
        if is_latest_everywhere(&versions::fetch(&cluster.connect()?)?, &running.id.to_string()) {
            print_line("cancelled the unfinished rollback")?;
        }
    }
    Ok(())
}

fn is_latest_everywhere(list: &VersionList, id: &str) -> bool {
    list.versions.iter().any(|it| it.id == id && it.latest_in_partitions == list.partitions)
}

impl Flags {
    /// Returns the names of the accepted losses: these, and those that the cluster finds.
    fn accept(
        &self,
        admin: &Admin,
        id: &str,
        mut losses: Vec<Loss>,
    ) -> Result<Vec<String>, PushError> {
        let rollback = VersionChange { version: id.to_owned(), ..VersionChange::default() };
        losses.extend(versions::preview(admin, rollback)?);
        self.consent.accept(&losses).map_err(PushError::Losses)
    }
}
