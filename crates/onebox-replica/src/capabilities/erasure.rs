//! Erases a tenant: blocks its name, [removes](crate::tenants::tenant_removal) its rows, and
//! destroys its key.
//!
//! Invariant: a replica destroys a key only when its checkpoint contains the end of the removal. A
//! normal start therefore never needs a destroyed key.
//!
//! A restore or a rebuild begins earlier, and skips the rows and records of the tenant. Such a state
//! is *partial*. The rows of all other tenants are correct, but the digest differs from that of the
//! original state. The states are equal again at the end of the removal. A partial state is never
//! sent to a peer or an archive.

pub(crate) mod lost_ids;
pub mod peers;
pub mod removal;
pub mod spare_keyring;

use std::collections::BTreeSet;

use onebox_service::attempt::Reply;
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, FaultKind, Keyspace, KeyspaceMut, TenantId, Time, row_numbers};
use onebox_store::state::{CHECKPOINT_FILE, State};
use prost::Message;

use super::moves::MoveCommand;
use super::seam::{
    AfterFault, Command, CommandError, LeaderContext, Policy, Response, Room, RunsOn,
};
use super::timelines::EndedTimelines;
use crate::log::rows;
use crate::tenants::ids::SkippedIds;
use crate::tenants::tenant_removal::{self, Reason};

const PLATFORM: TenantId = TenantId::PLATFORM;

/// An admin command. Its response is an [`ErasureStatus`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ErasureCommand {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// True begins the erasure, on the leader. False reads the committed status, on any replica.
    #[prost(bool, tag = "2")]
    pub begins: bool,
}

/// The progress of an erasure on one replica.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ErasureStatus {
    /// The log time at which the erasure began; 0 if it has not begun.
    #[prost(fixed64, tag = "1")]
    pub began_at: u64,
    /// The ids that the tenant has had in this partition.
    #[prost(uint64, repeated, tag = "2")]
    pub ids: Vec<u64>,
    /// The rows are deleted, and this node has destroyed the keys.
    #[prost(bool, tag = "3")]
    pub is_complete: bool,
    /// The id of this node's keyring; 0 for none.
    #[prost(fixed64, tag = "4")]
    pub keyring: u64,
    /// The tenant is leaving this partition.
    #[prost(bool, tag = "5")]
    pub is_moving: bool,
    /// The number of partitions that have all erased the name, once this one has [logged](peers) it.
    #[prost(uint32, tag = "6")]
    pub partitions: u32,
    /// A restore or a promotion may have discarded entries with other ids of the tenant.
    #[prost(bool, tag = "7")]
    pub is_restored: bool,
}

impl Command for ErasureCommand {
    fn policy(&self) -> Policy {
        let is_write = self.begins && self.tenant != "default";
        Policy {
            runs_on: if is_write { RunsOn::Writer } else { RunsOn::AnyReplica },
            is_refused_if_fenced: self.begins,
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: if is_write { AfterFault::Report } else { AfterFault::Retry },
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        if self.tenant == "default" {
            let message = "the tenant \"default\" cannot be erased";
            return Ok(Response::Immediate(Reply::refused(Code::FailedPrecondition, message)));
        }
        if self.begins {
            removal::erase_tenant(&mut leader.begin_entry()?, &self.tenant)?;
            return Ok(Response::done(&()));
        }
        let status = status(leader.published(), &self.tenant)?;
        let mut is_complete = status.began_at > 0;
        for tenant in status.ids.iter().copied().map(TenantId) {
            is_complete &= leader.published().get(&erased_key(tenant))?.is_some()
                && !leader.entry().memory.erasures.obsolete.contains(&tenant);
        }
        let keyring = leader.entry().writer.state.keys().id();
        let is_restored = EndedTimelines::read(leader.published())? != EndedTimelines::default()
            || SkippedIds::read(leader.published())?.count() > 0;
        let response =
            ErasureStatus { is_complete, keyring, is_restored, ..status }.encode_to_vec();
        Ok(Response::Immediate(Reply::Done { response, repeated: false }))
    }
}

/// Returns the time and the ids of an erasure. Before an erasure, returns the present ids.
pub(crate) fn status(space: &dyn Keyspace, name: &str) -> Result<ErasureStatus, Fault> {
    if let Some(row) = stored(space, name)? {
        return Ok(row);
    }
    let names = rows::all::<u64>(space, row_numbers::TENANT_NAME)?.into_iter();
    let ids = names.filter(|(_, other)| other == name.as_bytes()).map(|(id, _)| id).collect();
    // A restore can leave an arrival without its source, so only a departure counts.
    let is_moving = MoveCommand::first(space)?.is_some_and(|next| next.state.name == name);
    Ok(ErasureStatus { ids, is_moving, ..ErasureStatus::default() })
}

fn stored(space: &dyn Keyspace, name: &str) -> Result<Option<ErasureStatus>, Fault> {
    let row = space.get(&rows::key(PLATFORM, row_numbers::ERASED_NAME, &name))?;
    Ok(row.map(|row| ErasureStatus::decode(&row[..]).expect("rows of the platform are valid")))
}

/// Blocks a name, and begins the removal of all its ids. Does nothing if the name is blocked.
pub(crate) fn begin(space: &mut dyn KeyspaceMut, name: &str, now: Time) -> Result<(), Fault> {
    let ErasureStatus { began_at: 0, ids, .. } = status(space, name)? else { return Ok(()) };
    ids.iter()
        .try_for_each(|id| tenant_removal::begin_for(space, TenantId(*id), Reason::Erased))?;
    rows::delete(space, PLATFORM, row_numbers::TENANT, &name)?;
    let row = ErasureStatus { began_at: now.0, ids, ..ErasureStatus::default() };
    rows::put(space, PLATFORM, row_numbers::ERASED_NAME, &name, &row.encode_to_vec())
}

/// Returns the key of the row that marks the end of a removal after an erasure.
pub fn erased_key(tenant: TenantId) -> Vec<u8> {
    rows::key(PLATFORM, row_numbers::ERASED, &tenant.0)
}

/// The operation in the fault of a checkpoint that has rows whose key is destroyed.
pub const DECRYPT_ROWS: &str = "decrypt the rows of";

/// The differences between the erased tenants of a state and the destroyed keys of its keyring.
#[derive(Debug, Default)]
pub(crate) struct Erasures {
    /// The key is destroyed, and the state is before the end of the removal.
    unreadable: BTreeSet<TenantId>,
    /// The key is destroyed, and only the checkpoint is before the end of the removal.
    unflushed: BTreeSet<TenantId>,
    /// The removal has ended, and the key exists.
    obsolete: BTreeSet<TenantId>,
}

impl Erasures {
    /// Compares a state that was just opened with its keyring.
    pub(crate) fn read(state: &State) -> Result<Erasures, Fault> {
        let erased = rows::all::<u64>(state, row_numbers::ERASED)?;
        let erased: BTreeSet<_> = erased.into_iter().map(|(id, _)| TenantId(id)).collect();
        let destroyed: BTreeSet<_> = state.keys().destroyed().collect();
        let (unreadable, obsolete) = (&destroyed - &erased, &erased - &destroyed);
        for tenant in &unreadable {
            if state.snapshot().has_unreadable_rows(*tenant)? {
                let detail = format!(
                    "it has rows of {tenant}, whose key is destroyed; if the keyring is from a \
                     node of this cluster, move the file away and restart"
                );
                return Err(Fault::new(
                    FaultKind::Corruption,
                    DECRYPT_ROWS,
                    CHECKPOINT_FILE,
                    detail,
                ));
            }
        }
        Ok(Erasures { unreadable, obsolete, ..Erasures::default() })
    }

    /// Returns the tenants that a partial state lacks.
    pub(crate) fn unreadable(&self) -> &BTreeSet<TenantId> {
        &self.unreadable
    }

    pub(crate) fn is_state_partial(&self) -> bool {
        !self.unreadable.is_empty()
    }

    pub(crate) fn is_checkpoint_partial(&self) -> bool {
        self.is_state_partial() || !self.unflushed.is_empty()
    }

    /// Records the end of a removal. Its entry may still be undone.
    pub(crate) fn removed(&mut self, tenant: TenantId) {
        match self.unreadable.remove(&tenant) {
            true => self.unflushed.insert(tenant),
            false => self.obsolete.insert(tenant),
        };
    }

    /// Returns the tenants whose keys can be destroyed now. Requests a flush for the others.
    pub(crate) fn destroyable(&mut self, state: &mut State) -> Result<Vec<TenantId>, Fault> {
        let mut tenants = Vec::new();
        for tenant in &self.obsolete | &self.unflushed {
            let key = erased_key(tenant);
            if state.snapshot().contains(&key)? || mutant("key destroyed before the flush") {
                tenants.extend((!self.unflushed.remove(&tenant)).then_some(tenant));
            } else if state.get(&key)?.is_some() {
                state.request_flush();
            }
        }
        Ok(tenants)
    }

    pub(crate) fn destroyed(&mut self, tenants: &[TenantId]) {
        self.obsolete.retain(|tenant| !tenants.contains(tenant));
    }
}
