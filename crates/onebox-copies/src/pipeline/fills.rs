//! Decides on the fills that run at the end of a copy.
//!
//! Invariant: a new timeline continues a fill only if a partition has switched already. An operator
//! often restores the moment before a push in order to undo that push.

use std::collections::BTreeSet;

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::migrations::{MigrationCommand, Verb};
use onebox_service::function::ModuleId;
use onebox_service::function::registry::{Module, Registry};
use onebox_service::migration::fill::Fill;
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::{Fault, Keyspace};

use super::Error;
use super::offline_replica::OfflineReplica;

/// The fills of all partitions of one service.
#[derive(Default)]
pub(super) struct Fills(Vec<Partition>);

struct Partition {
    number: u32,
    progress: PartitionProgress,
    serving: Option<ModuleId>,
}

impl Fills {
    /// Reads the rows of the next partition.
    pub(super) fn add(&mut self, number: u32, rows: &dyn Keyspace) -> Result<(), Fault> {
        let serving = Registry::read(rows)?.serving_module().map(Module::id);
        self.0.push(Partition { number, progress: PartitionProgress::read(rows)?, serving });
        Ok(())
    }

    /// Cancels the fills that must not continue. Returns a warning for each change of tables.
    pub(super) fn settle<'t>(
        &self,
        open: impl Fn(u32) -> Result<OfflineReplica<'t>, Error>,
    ) -> Result<String, Error> {
        let mut warnings = BTreeSet::new();
        for partition in &self.0 {
            let Some(fill) = partition.progress.running_fill() else { continue };
            let outcome = if !self.is_switching(fill) {
                let mut replica = open(partition.number)?;
                for command in cancellation(fill) {
                    replica.execute(PartitionCommand::Migrate(command))?;
                }
                replica.finish()?;
                "Its fill is cancelled. To make that change, repeat its command after the start"
            } else if fill.deployment.is_some() {
                "Some tables fit both builds already, so it continues; see `migrate status`"
            } else {
                "A partition has switched already, so the new cluster completes the switch"
            };
            warnings.insert(format!("WARNING: the copy ends during {}. {outcome}\n", name(fill)));
        }
        Ok(String::from_iter(warnings))
    }

    /// Only the leader of partition 0 completes a switch, and needs its own record of the fill.
    fn is_switching(&self, fill: &Fill) -> bool {
        let mut all = self.0.iter();
        if let Some(deployment) = &fill.deployment {
            return all.any(|it| it.progress.fits_since(deployment.next).is_some());
        }
        let first = self.0.iter().find(|it| it.number == 0);
        let recorded = first.and_then(|it| it.progress.running_fill());
        recorded.is_some_and(|it| it.module == fill.module)
            && all.any(|it| it.serving == Some(fill.module()))
    }
}

/// `Back` comes first, because a partition that has promised the switch refuses a cancellation.
fn cancellation(fill: &Fill) -> Vec<MigrationCommand> {
    let of_module = |verb: Verb| MigrationCommand {
        module: fill.module.clone(),
        is_rollback: fill.is_rollback,
        ..verb.into()
    };
    match &fill.deployment {
        Some(it) => vec![MigrationCommand::of_deployment(Verb::Cancel, it.next, false)],
        None => vec![of_module(Verb::Back), of_module(Verb::Cancel)],
    }
}

fn name(fill: &Fill) -> String {
    match (&fill.deployment, fill.is_rollback) {
        (Some(_), _) => "the deployment of a build with other tables".to_owned(),
        (None, true) => format!("the rollback to version {}", fill.module()),
        (None, false) => format!("the push of version {}", fill.module()),
    }
}
