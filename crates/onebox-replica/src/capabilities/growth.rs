//! Adds partitions to a running cluster. docs/internals/placement.md has the design.
//!
//! ```text
//! partition 0   Add: logs the founders ─┐                  ┌─► Open: tenants may arrive
//! each founder                          └─► opens a replica │
//! new partition                             Inherit ───────┘
//! ```
//!
//! Invariants: the founders of a partition never change, so all nodes begin the same Raft group. A
//! partition opens only with the [defaults](defaults) that partition 0 has at that entry.

mod defaults;

use onebox_service::attempt::Reply;
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, Keyspace, KeyspaceMut, TenantId, row_numbers};
use onebox_store::state::View;
use prost::{Message, Oneof};

use self::defaults::{Defaults, Inheritance};
use super::moves::MoveCommand;
use super::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn, refuse,
};
use crate::log::entry::RecordKind;
use crate::log::rows;
use crate::tenants::directory;

/// The largest number of partitions of a cluster.
pub const PARTITIONS_MAX: u32 = 64;

/// The added partitions, as partition 0 stores them. All fields are empty before the first addition.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Growth {
    /// The number of partitions with which the cluster was created.
    #[prost(uint32, tag = "1")]
    pub homes: u32,
    /// The first voters of each added partition.
    #[prost(message, repeated, tag = "2")]
    pub added: Vec<Founders>,
    /// The partitions below this number accept tenants.
    #[prost(uint32, tag = "3")]
    pub open: u32,
    /// The only field of an added partition.
    #[prost(message, optional, tag = "4")]
    inherited: Option<Inheritance>,
}

/// The first voters of a partition.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Founders {
    /// The ids of the nodes.
    #[prost(fixed64, repeated, tag = "1")]
    pub nodes: Vec<u64>,
}

/// A command about added partitions. The response is the [`Growth`] after it, so the default command
/// is a linearizable read.
#[derive(Clone, PartialEq, Message)]
pub struct GrowthCommand {
    #[prost(oneof = "Step", tags = "1, 2, 3")]
    step: Option<Step>,
}

#[derive(Clone, PartialEq, Oneof)]
enum Step {
    #[prost(message, tag = "1")]
    Add(Addition),
    #[prost(message, boxed, tag = "2")]
    Inherit(Box<Inheritance>),
    #[prost(message, boxed, tag = "3")]
    Open(Box<Opening>),
}

#[derive(Clone, Copy, PartialEq, Message)]
struct Addition {
    #[prost(uint32, tag = "1")]
    homes: u32,
    #[prost(uint32, tag = "2")]
    total: u32,
}

#[derive(Clone, PartialEq, Message)]
struct Opening {
    #[prost(uint32, tag = "1")]
    partition: u32,
    #[prost(message, required, tag = "2")]
    defaults: Defaults,
}

/// Queries the number of created tenants of a partition. The response is a `u64`.
#[derive(Debug, Clone, Copy)]
pub struct CountTenants;

/// The state of an added partition before its first entry.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct GrowthMemory {
    /// The partition inherits its format and its version, and does not select the newest ones.
    pub(crate) is_added: bool,
    pub(crate) first_version: Option<u32>,
}

impl Growth {
    /// Reads the row.
    ///
    /// # Errors
    /// The fault of reading it.
    pub fn read(space: &dyn Keyspace) -> Result<Growth, Fault> {
        let row = space.get(&rows::key(TenantId::PLATFORM, row_numbers::GROWTH, &()))?;
        Ok(Growth::decode(&row.unwrap_or_default()[..]).expect("rows of the platform are valid"))
    }

    /// Returns the number of all partitions, or 0 if none was added.
    #[must_use]
    pub fn partitions(&self) -> u32 {
        self.homes + self.added.len() as u32
    }

    /// Returns the first voters of a partition, if it was added.
    #[must_use]
    pub fn founders(&self, partition: u32) -> Option<&[u64]> {
        Some(&self.added.get(partition.checked_sub(self.homes)? as usize)?.nodes)
    }

    fn write(&self, space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
        rows::put(space, TenantId::PLATFORM, row_numbers::GROWTH, &(), &self.encode_to_vec())
    }
}

/// Returns the highest partition to which a partition has assigned a tenant, or moves one.
///
/// # Errors
/// The fault of reading a row.
pub fn last_destination(space: &dyn Keyspace) -> Result<u32, Fault> {
    let mut last = MoveCommand::first(space)?.map(|it| it.state.destination.partition);
    for (name, _) in rows::all::<String>(space, row_numbers::PLACEMENT)? {
        last = last.max(directory::placement(space, &name)?);
    }
    Ok(last.unwrap_or(0))
}

/// Returns true for an added partition that has yet to receive the state of partition 0.
pub(crate) fn awaits_defaults(entry: &EntryContext<'_>) -> Result<bool, Fault> {
    let state = &entry.writer.state;
    Ok(entry.memory.growth.is_added
        && Growth::read(state)?.inherited.is_none()
        && directory::last_tenant(state)? <= TenantId::DEFAULT)
}

/// Makes a new timeline open the added partitions again, because their copies may be empty.
pub(crate) fn begin_timeline(space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
    let row = Growth::read(space)?;
    if row.added.is_empty() { Ok(()) } else { Growth { open: row.homes, ..row }.write(space) }
}

impl GrowthCommand {
    /// Returns the command for partition 0 that adds partitions until there are `total`.
    #[must_use]
    pub fn add(homes: u32, total: u32) -> GrowthCommand {
        GrowthCommand { step: Some(Step::Add(Addition { homes, total })) }
    }

    /// Returns the commands that open the next partition, each with its recipient. `first` is a state
    /// of partition 0. Send a command only after the previous one has succeeded.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn opening(first: &View) -> Result<Vec<(u32, GrowthCommand)>, Fault> {
        let row = Growth::read(first)?;
        if row.open >= row.partitions() {
            return Ok(Vec::new());
        }
        let (partition, defaults) = (row.open, Defaults::read(first)?);
        let copy = defaults.copy(first, first.position().index.0)?.into_iter();
        let mut steps = Vec::from_iter(copy.map(|it| (partition, Step::Inherit(Box::new(it)))));
        steps.push((0, Step::Open(Box::new(Opening { partition, defaults }))));
        Ok(steps.into_iter().map(|(to, step)| (to, GrowthCommand { step: Some(step) })).collect())
    }
}

const READ: Policy = Policy {
    runs_on: RunsOn::Leader,
    is_refused_if_fenced: false,
    needs_disk_space: false,
    needs_room: Room::ForResponse,
    after_fault: AfterFault::Retry,
};

impl Command for GrowthCommand {
    fn policy(&self) -> Policy {
        if self.step.is_none() {
            return READ;
        }
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: true,
            needs_room: Room::InEntry,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let old = Growth::read(&leader.entry().writer.state)?;
        let mut row = old.clone();
        match self.step {
            Some(Step::Add(Addition { homes, total })) if total > homes.max(old.partitions()) => {
                if total > PARTITIONS_MAX || homes == 0 || ![0, homes].contains(&old.homes) {
                    let message = format!(
                        "cannot grow from {homes} to {total} partitions; the limit is {PARTITIONS_MAX}"
                    );
                    return refuse(Code::InvalidArgument, message);
                }
                super::migrations::deployments::check_none_runs(&leader.entry().writer.state)?;
                let Some((_, members)) = leader.stable_members() else {
                    return Ok(Response::Immediate(Reply::Retry("the members are changing")));
                };
                (row.homes, row.open) = (homes, old.open.max(homes));
                let founders = Founders { nodes: members.voters.clone() };
                row.added.resize((total - homes) as usize, founders);
            }
            Some(Step::Inherit(it)) => it.adopt(leader, &mut row.inherited)?,
            Some(Step::Open(it)) if it.partition == old.open && old.open < old.partitions() => {
                row.open += u32::from(it.defaults == Defaults::read(&leader.entry().writer.state)?);
            }
            Some(Step::Add(_) | Step::Open(_)) | None => {}
        }
        if mutant("partition opened without its defaults") {
            row.open = row.partitions();
        }
        if row != old {
            leader.begin_entry()?.log(TenantId::PLATFORM, &row)?;
        }
        Ok(Response::done(&row))
    }
}

impl MessageRecord for Growth {
    const KIND: RecordKind = RecordKind::Growth;
    const DESCRIPTION: &'static str = "the list of added partitions";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        self.write(&mut entry.writer.state)
    }
}

impl Command for CountTenants {
    fn policy(&self) -> Policy {
        // A partition with a full disk must not attract the new tenants.
        Policy { needs_disk_space: true, ..READ }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        Ok(Response::done(&directory::count(&leader.entry().writer.state)?))
    }
}
