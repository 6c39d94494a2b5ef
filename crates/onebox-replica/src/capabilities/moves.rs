//! Moves a tenant to another partition: the commands and the rows.
//!
//! The two leaders take turns. The response to each command is the next command, and a *mover* on
//! the node of the source's leader relays it:
//!
//! ```text
//! source                                        destination
//! Resume    logs a new epoch              ──►   Import     allocates a new id
//! Export    reads a batch of rows         ◄─►   Import     logs the batch
//! Export    has no more rows: the switch  ──►   Activate   gives the name to the new id
//! Finish    begins to delete the old id   ◄──
//! ```
//!
//! Invariant: at most one partition maps the name to an id. The others redirect requests. Every
//! command may be lost, delayed or repeated, so a mover has no state, and several may run at once.

#![allow(missing_docs, reason = "some items are public only for onebox-copies")]

pub(crate) mod commands;
pub(crate) mod destination;
pub(crate) mod export;
pub(crate) mod import;
pub mod mover;
pub(crate) mod source;

use std::ops::ControlFlow;

use onebox_service::function::ModuleId;
use onebox_service::migration::Migration;
use onebox_service::{Fault, Key, Keyspace, KeyspaceMut, TenantId, Time, keyspace, row_numbers};
use onebox_store::LogIndex;
use prost::{Enumeration, Message};

use crate::log::row_changes::RowChange;
use crate::log::rows;
use crate::tenants::directory::{self, retired_ids};
use crate::tenants::tenant_removal;

const ERASED: &str = "the tenant was erased";

/// A command about a move, or the response to one.
#[derive(Clone, PartialEq, Message)]
pub struct MoveCommand {
    /// A [`Step`].
    #[prost(enumeration = "Step", tag = "1")]
    pub step: i32,
    /// The move, as the sender has it.
    #[prost(message, required, tag = "2")]
    pub state: Move,
    #[prost(message, required, tag = "3")]
    pub(crate) batch: Batch,
    /// The source's format, in a command with a batch. See `Format::to_field`.
    #[prost(uint32, tag = "4")]
    pub(crate) format: u32,
}

/// The kinds of commands. Operators send the first three.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum Step {
    /// Queries the move of a tenant. As a response, it ends the work of a mover.
    Status = 0,
    /// Starts a move.
    Start = 1,
    /// Cancels a move before its switch.
    Cancel = 2,
    /// Returns the pending command of the source.
    Resume = 3,
    /// Writes a batch at the destination. Batch 0 is empty, and allocates the id.
    Import = 4,
    /// Acknowledges a batch.
    Export = 5,
    /// Makes the destination serve the tenant.
    Activate = 6,
    /// Reports that the destination cannot take the tenant.
    Abort = 7,
    /// Deletes the copy of a cancelled move.
    Discard = 8,
    /// Acknowledges `Activate` or `Discard`.
    Finish = 9,
}

/// The phases of a move.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum Phase {
    /// No work is left.
    Idle = 0,
    /// The source serves the tenant, and copies its rows.
    Copying = 1,
    /// The source has given up the tenant.
    Switched = 2,
    /// The source keeps the tenant.
    Cancelled = 3,
}

/// A move. A partition stores its last departure, and the last arrival from each source.
#[derive(Clone, PartialEq, Message)]
pub struct Move {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The tenant before the move.
    #[prost(message, required, tag = "2")]
    pub source: Location,
    /// The tenant after the move.
    #[prost(message, required, tag = "3")]
    pub destination: Location,
    /// See [`Residence::origin`].
    #[prost(message, required, tag = "4")]
    pub origin: Location,
    /// A [`Phase`].
    #[prost(enumeration = "Phase", tag = "5")]
    pub phase: i32,
    /// Grows with each copy that the source begins.
    #[prost(uint64, tag = "6")]
    pub epoch: u64,
    /// The version of `apply` that both partitions must have.
    #[prost(uint32, tag = "7")]
    pub version: u32,
    /// The number of the last batch.
    #[prost(uint64, tag = "8")]
    pub batches: u64,
    /// The rows in all batches.
    #[prost(uint64, tag = "9")]
    pub rows: u64,
    /// The part of the tenant's counted bytes that was read, from 0 to 100.
    #[prost(uint64, tag = "10")]
    pub percent: u64,
    /// The sender's log time at the last batch, or at the switch.
    #[prost(fixed64, tag = "11")]
    pub time: u64,
    /// The reason why the move was cancelled.
    #[prost(string, tag = "12")]
    pub error: String,
    /// The hash of the serving module, if the service is pushed.
    #[prost(bytes = "vec", tag = "13")]
    pub module: Vec<u8>,
}

/// A tenant in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Location {
    /// The number of the partition.
    #[prost(uint32, tag = "1")]
    pub partition: u32,
    /// The id in that partition.
    #[prost(uint64, tag = "2")]
    pub tenant: u64,
    /// All events of that id come after this entry.
    #[prost(uint64, tag = "3")]
    pub after_entry: u64,
}

/// The time of a tenant under one id. Events stay in the log that recorded them, so readers follow
/// these rows from partition to partition.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Residence {
    /// The tenant's first location. `None` if the tenant was created under this id.
    #[prost(message, optional, tag = "1")]
    pub origin: Option<Location>,
    /// The tenant's next location, once its move has finished.
    #[prost(message, optional, tag = "2")]
    pub next: Option<Location>,
    /// With `next`: this id has no events after this entry.
    #[prost(uint64, tag = "3")]
    pub last_entry: u64,
    /// With `next`: the log time of the switch.
    #[prost(fixed64, tag = "4")]
    pub left_at: u64,
    /// The id has rows but no name. Its timers and deliveries wait.
    #[prost(bool, tag = "5")]
    pub is_suspended: bool,
}

/// Rows of a tenant. Their keys lack the tenant's id.
#[derive(Clone, PartialEq, Message)]
pub struct Batch {
    #[prost(message, repeated, tag = "1")]
    pub rows: Vec<RowChange>,
    /// The number of the tenant's last event.
    #[prost(uint64, tag = "2")]
    pub(crate) last_event: u64,
}

/// The condition of the leader that executes a command.
#[derive(Clone, Copy)]
pub(crate) struct Context {
    pub(crate) now: Time,
    pub(crate) uptime: u64,
    pub(crate) committed: LogIndex,
    /// The active version of `apply`. `None` during the fill of an index.
    pub(crate) version: Option<u32>,
    pub(crate) module: Option<ModuleId>,
    /// The migration whose version is not active yet, if it is in progress.
    pub(crate) migration: Option<Migration>,
    pub(crate) is_disk_low: bool,
    /// The size at which a batch ends.
    pub(crate) batch_bytes: usize,
}

impl Context {
    /// Returns the value for [`Move::module`].
    fn module_hash(&self) -> Vec<u8> {
        self.module.map_or_else(Vec::new, |id| id.0.to_vec())
    }
}

impl MoveCommand {
    pub(crate) fn new(step: Step, state: Move) -> MoveCommand {
        MoveCommand { step: step as i32, state, batch: Batch::default(), format: 0 }
    }

    /// Returns the command of an operator for the partition `source`.
    pub fn of_operator(step: Step, name: &str, (source, destination): (u32, u32)) -> MoveCommand {
        let mut state = Move { name: name.to_owned(), ..Move::default() };
        (state.source.partition, state.destination.partition) = (source, destination);
        MoveCommand::new(step, state)
    }

    /// Returns the first command of a mover, if a tenant is leaving this partition.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn first(space: &dyn Keyspace) -> Result<Option<MoveCommand>, Fault> {
        let departure: Move = read(space, row_numbers::DEPARTURE, &())?;
        Ok((departure.phase() != Phase::Idle).then(|| MoveCommand::new(Step::Resume, departure)))
    }

    /// Returns the partition to which a mover sends this command, or `None` if the mover is done.
    pub fn recipient(&self) -> Option<u32> {
        match self.step() {
            Step::Status | Step::Start | Step::Cancel => None,
            Step::Resume | Step::Export | Step::Abort | Step::Finish => {
                Some(self.state.source.partition)
            }
            Step::Import | Step::Activate | Step::Discard => Some(self.state.destination.partition),
        }
    }
}

impl Location {
    /// Returns the id of the tenant.
    pub fn id(self) -> TenantId {
        TenantId(self.tenant)
    }
}

impl Residence {
    pub fn of(space: &dyn Keyspace, tenant: TenantId) -> Result<Residence, Fault> {
        read(space, row_numbers::RESIDENCE, &tenant.0)
    }

    /// Returns the name and the residence of an id, or `None` if the id is not allocated yet.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn find(space: &dyn Keyspace, id: TenantId) -> Result<Option<(String, Residence)>, Fault> {
        if id > directory::last_tenant(space)? {
            return Ok(None);
        }
        Ok(Some((directory::tenant_name(space, id)?, Residence::of(space, id)?)))
    }

    fn update(
        space: &mut dyn KeyspaceMut,
        tenant: TenantId,
        change: impl FnOnce(&mut Residence),
    ) -> Result<(), Fault> {
        let mut residence = Residence::of(space, tenant)?;
        change(&mut residence);
        write(space, row_numbers::RESIDENCE, &tenant.0, &residence)?;
        let version = residences_version(space)? + 1;
        write(space, row_numbers::RESIDENCES_VERSION, &(), &version)
    }
}

/// Returns a number that grows whenever a move changes a residence or the id of a name.
///
/// # Errors
/// The fault of reading a row.
pub fn residences_version(space: &dyn Keyspace) -> Result<u64, Fault> {
    read(space, row_numbers::RESIDENCES_VERSION, &())
}

/// Returns true if this partition is the source or the destination of a tenant's unfinished move.
///
/// # Errors
/// The fault of reading a row.
pub fn is_moving(space: &dyn Keyspace, name: &str) -> Result<bool, Fault> {
    has_unfinished_move(space, |moving| moving == name)
}

/// Like [`is_moving`], for all tenants whose names match.
pub(crate) fn has_unfinished_move(
    space: &dyn Keyspace,
    is_match: impl Fn(&str) -> bool,
) -> Result<bool, Fault> {
    let departure: Move = read(space, row_numbers::DEPARTURE, &())?;
    let mut is_moving = is_match(&departure.name) && departure.phase() != Phase::Idle;
    let head = rows::key(TenantId::PLATFORM, row_numbers::ARRIVAL, &());
    space.scan(&head, &keyspace::end_of_prefix(head.clone()), &mut |_, row| {
        let arrival: Move = decode(row);
        is_moving |= is_match(&arrival.name) && arrival.phase() == Phase::Copying;
        ControlFlow::Continue(())
    })?;
    Ok(is_moving)
}

/// Begins to delete the rows of a suspended id.
fn retire(space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
    let retired = retired_ids(space)? + 1;
    write(space, row_numbers::RETIRED_IDS, &(), &retired)?;
    tenant_removal::begin(space, tenant)
}

/// Makes this partition serve a name under an id, unless an erasure has overtaken the move.
fn serve(space: &mut dyn KeyspaceMut, name: &str, tenant: TenantId) -> Result<(), Fault> {
    if tenant_removal::is_removed(space, tenant)? {
        return Ok(());
    }
    rows::put(space, TenantId::PLATFORM, row_numbers::TENANT, &name, &tenant.0.to_be_bytes())?;
    rows::delete(space, TenantId::PLATFORM, row_numbers::PLACEMENT, &name)?;
    Residence::update(space, tenant, |residence| residence.is_suspended = false)
}

/// Suspends an id, and redirects the requests for its name.
fn redirect(
    space: &mut dyn KeyspaceMut,
    name: &str,
    tenant: TenantId,
    to: Location,
) -> Result<(), Fault> {
    let partition = u64::from(to.partition).to_be_bytes();
    rows::delete(space, TenantId::PLATFORM, row_numbers::TENANT, &name)?;
    rows::put(space, TenantId::PLATFORM, row_numbers::PLACEMENT, &name, &partition)?;
    Residence::update(space, tenant, |residence| residence.is_suspended = true)
}

/// Returns the beginning of all keys of a tenant.
fn prefix(tenant: TenantId) -> Vec<u8> {
    foundationdb_tuple::pack(&tenant.0)
}

/// Splits a key without its tenant into index and fields, if it belongs to the platform table.
fn platform_index(key: &[u8]) -> Option<(u32, &[u8])> {
    // An integer is encoded as 0x14 plus the number of its bytes, and these bytes.
    let [0x14, 0x15, index, fields @ ..] = key else { return None };
    Some((u32::from(*index), fields))
}

/// Reads a row of the platform. A missing row has the default value.
fn read<M: Message + Default>(
    space: &dyn Keyspace,
    index: u32,
    fields: &impl Key,
) -> Result<M, Fault> {
    Ok(decode(&space.get(&rows::key(TenantId::PLATFORM, index, fields))?.unwrap_or_default()))
}

fn write(
    space: &mut dyn KeyspaceMut,
    index: u32,
    fields: &impl Key,
    row: &impl Message,
) -> Result<(), Fault> {
    rows::put(space, TenantId::PLATFORM, index, fields, &row.encode_to_vec())
}

fn decode<M: Message + Default>(row: &[u8]) -> M {
    M::decode(row).expect("the rows of the platform table are valid")
}
