//! Runs [migrations](onebox_service::migration) on the leader of a partition: the commands of
//! operators, and their responses.
//!
//! ```text
//! operator ── Start, Switch, Back, Cancel, Finish ──► goals ──► the leader logs steps ──► replicas
//! Feeder ── Replay: the earlier events of a rebuild ──────────►
//! ```
//!
//! Every command may be repeated. All progress is in rows, so a new leader continues the work.

pub(crate) mod commands;
pub(crate) mod comparison;
mod copied_steps;
pub(crate) mod deployments;
pub(crate) mod dropped_tables;
pub(crate) mod fills;
pub(crate) mod monitor;
pub(crate) mod quiet;
mod recent_events;
pub(crate) mod schedule;
pub(crate) mod space;
pub(crate) mod steps;
pub(crate) mod unfinished;
pub(crate) mod unique_values;

use onebox_service::migration::fill::SwitchOrder;
use onebox_service::migration::progress::{
    EventPosition, PartitionProgress, Phase, TenantProgress,
};
use onebox_service::migration::step::Replay;
use prost::{Enumeration, Message};

pub use self::comparison::Compared;

/// An admin command. The response to `List` is a [`Listing`], and that to `Replay` is [`Replayed`].
/// The other responses are empty.
#[derive(Clone, PartialEq, Message)]
pub struct MigrationCommand {
    /// A [`Verb`].
    #[prost(enumeration = "Verb", tag = "1")]
    pub verb: i32,
    /// For `Switch` and `Back`: the id of a tenant, or 0 for all. For `List`: the first id.
    #[prost(uint64, tag = "2")]
    pub tenant: u64,
    /// For `Start`: the limit of the background work. 0 keeps the limit, or selects the default.
    #[prost(uint32, tag = "3")]
    pub rows_per_second: u32,
    /// For `Finish`: the microseconds until the old rows are deleted.
    #[prost(uint64, tag = "4")]
    pub wipe_after: u64,
    /// For `Replay`: the events.
    #[prost(message, repeated, tag = "5")]
    pub replays: Vec<TenantReplay>,
    /// For `Start`: the version that the operator expects, or 0. The leader's build may lack it.
    #[prost(uint32, tag = "6")]
    pub version: u32,
    /// For `Switch`: the operator has checked that the active functions work with the new tables.
    #[prost(bool, tag = "7")]
    pub accepts_functions: bool,
    /// For the commands of a fill, except `List` and `Replay`: the hash of its module.
    #[prost(bytes = "vec", tag = "8")]
    pub module: Vec<u8>,
    /// With `module`: the fill prepares a rollback to that module.
    #[prost(bool, tag = "9")]
    pub is_rollback: bool,
    /// For `Start` and `Back` of the fill of partition 0: replaces its order.
    #[prost(message, optional, tag = "10")]
    pub order: Option<SwitchOrder>,
    /// For `Replay`, instead of events: the reason why a fill cannot get them. The first waiting tenant
    /// from `tenant` on stores it.
    #[prost(string, tag = "11")]
    pub problem: String,
    /// For `Start` of a fill, if it is not empty: the hash of the module that must serve.
    #[prost(bytes = "vec", tag = "12")]
    pub base: Vec<u8>,
    /// Makes the command one about the deployment of a Rust build.
    #[prost(message, optional, boxed, tag = "13")]
    pub deployment: Option<Box<DeploymentCommand>>,
    /// For `Start` of a fill: the replay may read backfilled or converted tables.
    #[prost(bool, tag = "14")]
    pub trusts_replay: bool,
}

/// The fields of a command about a deployment.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DeploymentCommand {
    /// The layout of the next build.
    #[prost(fixed64, tag = "1")]
    pub next: u64,
    /// For `Start`: the description of that build.
    #[prost(bytes = "vec", tag = "2")]
    pub description: Vec<u8>,
    /// For `Start` and `Cancel`: the operator accepts the loss of stored values.
    #[prost(bool, tag = "3")]
    pub accepts_loss: bool,
}

/// The kinds of commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum Verb {
    /// Queries the progress.
    List = 0,
    /// Begins the pending migration, or changes its rate.
    Start = 1,
    /// Selects the new tables.
    Switch = 2,
    /// Selects the old tables. In a fill, undoes `Switch`.
    Back = 3,
    /// Selects the old tables for all tenants, and deletes the new rows.
    Cancel = 4,
    /// Activates the version, and sets the time at which the old rows are deleted.
    Finish = 5,
    /// Applies earlier events. The leader ignores events that do not continue a tenant's position.
    Replay = 6,
}

impl MigrationCommand {
    /// Returns a command about the deployment of a layout.
    pub fn of_deployment(verb: Verb, next: u64, accepts_loss: bool) -> MigrationCommand {
        let fields = DeploymentCommand { next, accepts_loss, ..DeploymentCommand::default() };
        MigrationCommand { deployment: Some(Box::new(fields)), ..verb.into() }
    }
}

impl From<Verb> for MigrationCommand {
    fn from(verb: Verb) -> MigrationCommand {
        MigrationCommand { verb: verb as i32, ..MigrationCommand::default() }
    }
}

/// Earlier events of one tenant.
#[derive(Clone, PartialEq, Message)]
pub struct TenantReplay {
    /// The id of the tenant.
    #[prost(uint64, tag = "1")]
    pub tenant: u64,
    /// The events.
    #[prost(message, required, tag = "2")]
    pub replay: Replay,
    /// The position after each event. The leader of a script can pause at each of them.
    #[prost(message, repeated, tag = "3")]
    pub positions: Vec<EventPosition>,
}

impl TenantReplay {
    /// Drops the events up to a position, if further events follow it.
    fn resume_at(&mut self, position: EventPosition) {
        let applied = self.positions.iter().position(|it| *it == position).map(|at| at + 1);
        if let Some(applied) = applied.filter(|applied| *applied < self.replay.events.len()) {
            self.positions.drain(..applied);
            self.replay.events.drain(..applied);
            self.replay.from = position;
        }
    }
}

/// The response to [`Verb::Replay`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Replayed {
    /// The leader has applied only some events. A repetition of the command continues after them.
    #[prost(bool, tag = "1")]
    pub is_partial: bool,
    /// The partition has had no recent writes.
    #[prost(bool, tag = "2")]
    pub is_quiet: bool,
}

/// The progress of a partition and of some of its tenants.
#[derive(Clone, PartialEq, Message)]
pub struct Listing {
    /// The active version of `apply`.
    #[prost(uint32, tag = "1")]
    pub active_version: u32,
    /// The row of the partition.
    #[prost(message, required, tag = "2")]
    pub partition: PartitionProgress,
    /// The requests that this leader has run with both versions.
    #[prost(message, required, tag = "3")]
    pub compared: Compared,
    /// The tenants, ascending by id.
    #[prost(message, repeated, tag = "4")]
    pub tenants: Vec<ListedTenant>,
    /// The first id of the next page; 0 after the last page.
    #[prost(uint64, tag = "5")]
    pub next: u64,
    /// The background work waits for disk space.
    #[prost(bool, tag = "6")]
    pub is_disk_low: bool,
    /// For a command about a deployment: the description of the running build.
    #[prost(bytes = "vec", tag = "7")]
    pub description: Vec<u8>,
    /// Each member can restart with the next build of the deployment.
    #[prost(bool, tag = "8")]
    pub is_prepared: bool,
    /// The condition for which a deployment with filled tables waits.
    #[prost(string, tag = "9")]
    pub awaited: String,
    /// Like `description`, for the next build.
    #[prost(bytes = "vec", tag = "10")]
    pub next_description: Vec<u8>,
}

/// The state of the fill of a partition. A later variant outweighs an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FillState {
    /// The partition can switch.
    Ready,
    /// A tenant needs further steps or events.
    Working,
    /// A tenant has a problem.
    Failed,
}

impl Listing {
    /// Returns true if this partition no longer needs the build before a layout.
    pub fn may_end_deployment(&self, next: u64) -> bool {
        let is_complete = self.is_prepared && self.awaited.is_empty();
        self.partition.layout == next || (is_complete && self.partition.fits_since(next).is_some())
    }

    /// Returns the state of the listed tenants, if a fill is running.
    pub fn fill_state(&self) -> Option<FillState> {
        self.partition.running_fill()?;
        let state = |tenant: &TenantProgress| match tenant.problem {
            Some(_) => FillState::Failed,
            None if tenant.phase() == Phase::Ready => FillState::Ready,
            None => FillState::Working,
        };
        let tenants = self.tenants.iter().filter_map(|it| it.progress.as_ref());
        Some(tenants.map(state).max().unwrap_or(FillState::Ready))
    }
}

/// The progress of a tenant.
#[derive(Clone, PartialEq, Message)]
pub struct ListedTenant {
    /// The id in this partition.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The name.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The progress. `None` for an id that was erased or has moved away.
    #[prost(message, optional, tag = "3")]
    pub progress: Option<TenantProgress>,
    /// The number of the tenant's last event.
    #[prost(uint64, tag = "4")]
    pub last_event: u64,
}
