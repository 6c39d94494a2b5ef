//! The part of `push` and `rollback` that fills the tables of a stored version, before it serves.

use std::fmt;
use std::time::Instant;

use onebox_service::Schema;
use onebox_service::function::ModuleId;
use onebox_service::migration::progress::{Phase, Stage};
use onebox_tools::migration::{Listing, MigrationClient, MigrationCommand, Verb};

use super::{POLL_INTERVAL, REPORT_INTERVAL, report};
use crate::context::Context;
use crate::target::Target;
use crate::terminal::{ProgressBar, Step};

/// A client for the fills of all partitions.
pub struct Fills {
    schema: &'static Schema,
    client: MigrationClient,
}

/// The command that needs a fill.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum FillPurpose {
    /// The module becomes active.
    Push,
    /// The successor of the module becomes inactive.
    Rollback,
}

/// The reason why the tables of a version are not ready.
#[derive(Debug)]
pub enum FillError {
    /// A partition has refused to begin or to end the fill, or has no leader.
    Refused(String),
    /// The progress or the events cannot be read. The fill continues.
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

    /// Returns once each partition can activate the module. Continues an interrupted call.
    pub fn complete(&mut self, module: ModuleId, purpose: FillPurpose) -> Result<(), FillError> {
        let (module, is_rollback) = (module.0.to_vec(), purpose == FillPurpose::Rollback);
        let start = MigrationCommand { module, is_rollback, ..Verb::Start.into() };
        let switch = MigrationCommand { verb: Verb::Switch as i32, ..start.clone() };
        self.await_deletions()?;
        self.client.send_to_all(&start).map_err(FillError::Refused)?;
        let mut bar = ProgressBar::begin();
        loop {
            let (polled_at, listings) = (Instant::now(), self.list()?);
            bar.show(|| report::progress(&listings));
            if self.are_ready(&listings)? {
                break;
            }
            let mut fills = listings.iter().filter_map(|it| it.partition.running_fill());
            if fills.any(|fill| fill.replays) {
                let replayed = self.client.replay(&listings, Instant::now() + REPORT_INTERVAL);
                replayed.map_err(FillError::Interrupted)?;
            }
            std::thread::sleep(POLL_INTERVAL.saturating_sub(polled_at.elapsed()));
        }
        // A write can have stopped a tenant since the last listing.
        self.client.send_to_all(&switch).map_err(FillError::Refused).or_else(|refusal| {
            let listings = self.list()?;
            self.are_ready(&listings).and(Err(refusal))
        })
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

    /// Waits until the rows of a cancelled fill, and the old rows of a finished one, are deleted.
    pub fn await_deletions(&mut self) -> Result<(), FillError> {
        let deletes = |Listing { partition, .. }: &Listing| {
            partition.fill.is_some() && partition.stage() != Stage::Running
        };
        let mut bar = ProgressBar::begin();
        while self.list()?.iter().any(deletes) {
            bar.show(|| Step { share: None, text: "deleting unused rows".to_owned() });
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// A partition without a running fill has activated the module, or refuses the next command.
    fn are_ready(&self, listings: &[Listing]) -> Result<bool, FillError> {
        let mut are_ready = true;
        for listing in listings.iter().filter(|it| it.partition.running_fill().is_some()) {
            for tenant in &listing.tenants {
                let Some(progress) = &tenant.progress else { continue };
                if let Some(problem) = &progress.problem {
                    let (name, problem) = (tenant.name.clone(), problem.describe(self.schema));
                    return Err(FillError::Tenant { name, problem });
                }
                are_ready &= progress.phase() == Phase::Ready;
            }
        }
        Ok(are_ready)
    }

    fn list(&mut self) -> Result<Vec<Listing>, FillError> {
        self.client.list().map_err(FillError::Interrupted)
    }
}
