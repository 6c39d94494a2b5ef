//! The part of `push` and `rollback` that begins the fill of a stored version, and follows its progress.
//! The cluster fills and switches without the command.

use std::fmt;
use std::time::Instant;

use onebox_service::Schema;
use onebox_service::function::ModuleId;
use onebox_service::migration::fill::{Fill, SwitchOrder};
use onebox_service::migration::progress::Stage;
use onebox_tools::migration::{FillState, Listing, MigrationClient, MigrationCommand, Verb};

use super::{POLL_INTERVAL, report};
use crate::context::Context;
use crate::target::Target;
use crate::terminal::{ProgressBar, Step};

/// A client for the fills of all partitions.
pub struct Fills {
    schema: &'static Schema,
    client: MigrationClient,
}

/// The way in which the cluster has ended its work on a fill.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum FillEnd {
    /// The partitions have switched, unless another command has cancelled the fill.
    Over,
    /// A check has failed. A switch by the command reports the reason.
    Stopped,
}

/// The reason why the tables of a version are not ready.
#[derive(Debug)]
pub enum FillError {
    /// A partition has refused to begin the fill, has no leader, or lacks the space to continue.
    Refused(String),
    /// The progress cannot be read. The fill continues.
    Interrupted(String),
    /// The rows or the events of a tenant do not fit the version.
    Tenant {
        /// The first such tenant.
        name: String,
        /// Names the row or the event.
        problem: String,
    },
}

impl fmt::Display for FillError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FillError::Refused(why) | FillError::Interrupted(why) => f.write_str(why),
            FillError::Tenant { name, problem } => write!(f, "in tenant {name:?}, {problem}"),
        }
    }
}

impl Fills {
    pub(crate) fn connect(context: &Context<'_>, target: &Target) -> Result<Fills, FillError> {
        let schema = context.schema();
        let client = context.settings().and_then(|settings| {
            let at = target.as_url(settings)?.admin_address(context)?;
            MigrationClient::connect(schema, settings, &at)
        });
        Ok(Fills { schema, client: client.map_err(FillError::Interrupted)? })
    }

    pub(super) fn new(schema: &'static Schema, client: MigrationClient) -> Fills {
        Fills { schema, client }
    }

    pub(super) fn client(&mut self) -> &mut MigrationClient {
        &mut self.client
    }

    /// Begins or continues a fill that follows the module `base`, and waits for the switch. Only the
    /// module, the direction and `replays` of the fill matter, because each leader derives the rest.
    pub fn run(
        &mut self,
        base: ModuleId,
        fill: &Fill,
        order: SwitchOrder,
    ) -> Result<FillEnd, FillError> {
        let (module, is_rollback, base) = (fill.module.clone(), fill.is_rollback, base.0.to_vec());
        let start = MigrationCommand {
            module,
            is_rollback,
            base,
            trusts_replay: order.trusts_replay,
            ..Verb::Start.into()
        };
        let partitions = self.await_deletions(fill.replays)?;
        for partition in 0..partitions {
            let order = (partition == 0).then(|| order.clone());
            let sent = self.client.send(partition, MigrationCommand { order, ..start.clone() });
            sent.map_err(FillError::Refused)?;
        }
        let mut bar = ProgressBar::begin();
        loop {
            let (polled_at, listings) = (Instant::now(), self.list()?);
            let running = listings[0].partition.running_fill();
            let Some(running) = running.filter(|it| it.module == fill.module) else {
                return Ok(FillEnd::Over);
            };
            bar.show(|| report::progress(&listings));
            self.check_tenants(&listings)?;
            if running.order.as_ref().is_none_or(|it| it.is_stopped) {
                // The other listings can be older.
                let listings = self.list()?;
                return self.check_tenants(&listings).map(|()| FillEnd::Stopped);
            }
            std::thread::sleep(POLL_INTERVAL.saturating_sub(polled_at.elapsed()));
        }
    }

    /// Returns the name of each tenant that has events, and their number.
    pub fn tenants(&mut self) -> Result<Vec<(String, u64)>, FillError> {
        let all = self.list()?.into_iter().flat_map(|listing| listing.tenants);
        Ok(all
            .filter(|it| it.progress.is_some() && it.last_event > 0)
            .map(|it| (it.name, it.last_event))
            .collect())
    }

    /// Cancels the fills of the modules that pass a test. The leaders delete their rows afterwards.
    pub fn cancel(&mut self, is_meant: impl Fn(ModuleId) -> bool) -> Result<(), FillError> {
        for (partition, listing) in (0..).zip(self.list()?) {
            if let Some(fill) = listing.partition.running_fill().filter(|it| is_meant(it.module()))
            {
                let command =
                    MigrationCommand { module: fill.module.clone(), ..Verb::Cancel.into() };
                self.client.send(partition, command).map_err(FillError::Refused)?;
            }
        }
        Ok(())
    }

    /// Waits for the deletion of the rows that are in the way of this schema, or of a replay. Returns the
    /// number of partitions. A full disk may delete nothing, so its partition does not count.
    pub fn await_deletions(&mut self, replays: bool) -> Result<u32, FillError> {
        let schema = self.schema;
        let deletes = |Listing { partition, .. }: &Listing| {
            (partition.fill.is_some() && partition.stage() != Stage::Running)
                || partition
                    .dropped
                    .iter()
                    .any(|it| it.wipe_at == 0 && it.is_in_the_way(schema, replays))
        };
        let mut bar = ProgressBar::begin();
        loop {
            let listings = self.list()?;
            if !listings.iter().filter(|it| !it.is_disk_low).any(deletes) {
                return Ok(listings.len() as u32);
            }
            bar.show(|| Step { share: None, text: "deleting unused rows".to_owned() });
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Fails if a tenant cannot continue, because of its data or for lack of space.
    pub(super) fn check_tenants(&self, listings: &[Listing]) -> Result<(), FillError> {
        let lacks_space =
            |it: &Listing| it.is_disk_low && it.fill_state() == Some(FillState::Working);
        if let Some(partition) = listings.iter().position(lacks_space) {
            return Err(FillError::Refused(format!(
                "the fill of partition {partition} has stopped for lack of disk space, because it \
                 leaves twice disk_free_min to writes; enlarge the volumes, and repeat the command"
            )));
        }
        let running = listings.iter().filter(|it| it.partition.running_fill().is_some());
        for tenant in running.flat_map(|listing| &listing.tenants) {
            if let Some(problem) = tenant.progress.as_ref().and_then(|it| it.problem.as_ref()) {
                let (name, problem) = (tenant.name.clone(), problem.describe(self.schema));
                return Err(FillError::Tenant { name, problem });
            }
        }
        Ok(())
    }

    pub(super) fn list(&mut self) -> Result<Vec<Listing>, FillError> {
        self.client.list().map_err(FillError::Interrupted)
    }
}
