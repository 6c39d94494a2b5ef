//! The part of the verbs that concerns a migration of the project.

use std::ops::RangeInclusive;
use std::sync::Arc;

use onebox::generic_server::{Cluster, MigrationGoal, print_line};
use onebox_service::migration::{Migration, serving_versions};
use onebox_service::{MethodId, Outcome, Reader, Service, Tx};

use super::versions;
use crate::version::Version;

/// The flags of `push` for a migration.
#[derive(clap::Args)]
#[command(about = None, long_about = None)]
pub(super) struct MigrationFlags {
    /// Then runs `migrate start` and `migrate switch`, if the version replaces tables
    #[arg(long, conflicts_with = "tenants")]
    migrate: bool,
    /// Migrates the data of `onebox dev`
    #[arg(long, hide = true)]
    pub(super) dev: bool,
}

impl MigrationFlags {
    /// `onebox dev` repeats a migration after each edit, because its code may have changed. It
    /// finishes the migration when the project leaves the old version behind.
    pub(super) fn before_push(&self, cluster: &Cluster, next: &Version) {
        if self.dev
            && let Some(active) = active_version(cluster).filter(|active| active.id != next.id)
            && let Some(Migration { version, .. }) = Migration::after(active.schema(), 0)
        {
            let (oldest, newest) = next.versions().into_inner();
            let is_over = oldest >= version || newest > version;
            let goal = if is_over { MigrationGoal::Wiped } else { MigrationGoal::Cancelled };
            report(cluster.migrate(active, goal));
        }
    }

    pub(super) fn after_push(&self, cluster: &Cluster, pushed: Arc<Version>) -> Result<(), String> {
        if self.migrate {
            let reached = cluster.migrate(pushed, MigrationGoal::Switched).map_err(|why| {
                format!("the version is active, but `onebox migrate` has stopped: {why}")
            })?;
            return reached.map_or(Ok(()), |text| print_line(&text));
        }
        let goal = if self.dev { MigrationGoal::SwitchedAnyway } else { MigrationGoal::Unchanged };
        report(cluster.migrate(pushed, goal));
        Ok(())
    }
}

fn report(result: Result<Option<String>, String>) {
    match result {
        Ok(None) => {}
        Ok(Some(text)) => eprintln!("{text}"),
        Err(why) => eprintln!("warning: {why}"),
    }
}

/// Returns the version that serves in a cluster, if it can be pulled.
pub(super) fn active_version(cluster: &Cluster) -> Option<Arc<Version>> {
    Version::load(&versions::pull(&cluster.connect().ok()?).ok()?).ok()
}

/// A bundle with only those versions of `apply` that a tenant can have after its push.
pub(super) struct AsPushed {
    pub(super) service: Arc<Version>,
}

impl Service for AsPushed {
    fn versions(&self) -> RangeInclusive<u32> {
        serving_versions(&*self.service)
    }

    fn execute(&self, method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        self.service.execute(method, tx, request)
    }

    fn query(&self, method: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        self.service.query(method, reader, request)
    }

    onebox_service::forward_to_service!();
}
