//! The replica's side of a recovery in place: one command without a leader,
//! and the record with which the next leader begins.
//!
//! Invariant: the record precedes all requests of its generation. No session, tenant or version of
//! the API keys then gets a number that a lost entry has used.

#![allow(missing_docs, reason = "some items are public only for onebox-copies")]

use onebox_service::attempt::Reply;
use onebox_service::{Code, Fault, Format, Keyspace, TenantId, Time, row_numbers};
use onebox_store::LogIndex;
use onebox_store::state::View;
use prost::Message;

use super::erasure::{lost_ids, removal};
use super::growth::Growth;
use super::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn, refuse,
};
use super::{api_keys, timelines};
use crate::consensus::generations::Generation;
use crate::log::entry::RecordKind;
use crate::log::rows;
use crate::protocol::peer::RaftEntry;
use crate::requests;

/// More changes of the API keys than lost entries can contain.
const API_KEY_VERSIONS_SKIPPED: u64 = 1 << 32;

/// A command to one replica. The response is an [`Inspection`]; the default command changes nothing.
#[derive(Clone, PartialEq, Message)]
pub struct RecoveryCommand {
    /// Unless 0, the response contains entries from this one on.
    #[prost(uint64, tag = "1")]
    pub read_from: u64,
    /// Unless 0, the replica enters this generation.
    #[prost(uint32, tag = "2")]
    pub generation: u32,
    /// The term of the entry with which the log must still end for that.
    #[prost(uint64, tag = "3")]
    pub last_term: u64,
    /// The index of that entry.
    #[prost(uint64, tag = "4")]
    pub last: u64,
    /// Entries to append and to commit.
    #[prost(message, repeated, tag = "5")]
    pub entries: Vec<RaftEntry>,
    #[prost(bool, tag = "6")]
    pub accepts_misfits: bool,
}

impl RecoveryCommand {
    /// Returns the command for a leader that logs that earlier entries may lack their causes. A later
    /// restore would otherwise end before them.
    pub fn accept_misfits() -> RecoveryCommand {
        RecoveryCommand { accepts_misfits: true, ..RecoveryCommand::default() }
    }
}

/// The condition of a replica after a [`RecoveryCommand`].
#[derive(Clone, PartialEq, Message)]
pub struct Inspection {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    #[prost(uint64, tag = "2")]
    pub last_term: u64,
    #[prost(uint64, tag = "3")]
    pub last: u64,
    #[prost(uint64, tag = "4")]
    pub applied: u64,
    /// The log time as of `applied`.
    #[prost(fixed64, tag = "5")]
    pub time: u64,
    /// The low half of the log hash as of `applied`.
    #[prost(fixed64, tag = "6")]
    pub hash: u64,
    #[prost(bytes = "vec", tag = "7")]
    pub members: Vec<u8>,
    /// All entries are synced, and all committed ones are applied.
    #[prost(bool, tag = "8")]
    pub is_settled: bool,
    /// The replica has a state, and may vote.
    #[prost(bool, tag = "9")]
    pub can_lead: bool,
    #[prost(bool, tag = "10")]
    pub has_leader: bool,
    /// The generation of the last committed recovery.
    #[prost(uint32, tag = "11")]
    pub recovered: u32,
    #[prost(message, repeated, tag = "12")]
    pub entries: Vec<RaftEntry>,
    #[prost(uint32, tag = "13")]
    pub format: u32,
    /// See [`Growth::partitions`].
    #[prost(uint32, tag = "14")]
    pub listed: u32,
}

impl Command for RecoveryCommand {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: if self.accepts_misfits { RunsOn::Writer } else { RunsOn::AnyReplica },
            is_refused_if_fenced: false,
            needs_disk_space: !self.entries.is_empty(),
            needs_room: Room::None,
            after_fault: AfterFault::Report,
        }
    }

    fn execute(self, replica: &mut impl LeaderContext) -> Result<Response, CommandError> {
        if self.accepts_misfits {
            replica.begin_entry()?.log(TenantId::PLATFORM, &Recovered::default())?;
            return Ok(Response::done(&()));
        }
        let listed = Growth::read(replica.published())?.partitions();
        let recovered = Recovered::read(replica.published())?.generation;
        let time = replica.published().position().time.0;
        let Format(format) = replica.entry().writer.active_format()?;
        let consensus = replica.consensus();
        let has_leader = consensus.has_active_leader();
        if has_leader && self != RecoveryCommand::default() {
            return refuse(
                Code::FailedPrecondition,
                "the partition has a leader, and needs no recovery",
            );
        }
        if self.generation > 0 {
            if (consensus.last_term().0, consensus.last_index().0) != (self.last_term, self.last) {
                return refuse(
                    Code::Aborted,
                    "the log has changed since the plan; repeat the command",
                );
            }
            consensus
                .force(Generation(self.generation), self.entries)
                .or_else(|why| refuse(Code::Aborted, why))?;
        }
        let entries = consensus.read_log(LogIndex(self.read_from))?;
        let inspection = Inspection {
            term: consensus.term().0,
            last_term: consensus.last_term().0,
            last: consensus.last_index().0,
            applied: consensus.applied_index().0,
            time,
            hash: consensus.log_hash() as u64,
            members: consensus.membership().encode(),
            is_settled: consensus.entries_unpersisted() == 0
                && consensus.applied_index() == consensus.commit_index(),
            can_lead: consensus.is_eligible(),
            has_leader,
            recovered,
            entries: entries.into_iter().map(RaftEntry::from).collect(),
            format,
            listed,
        };
        Ok(Response::Immediate(Reply::Done {
            response: inspection.encode_to_vec(),
            repeated: false,
        }))
    }
}

/// The name of the verb in a refusal.
pub const NAME: &str = "`cluster recover-in-place`";

/// The last recovery in place, as a record and as a row. An empty record only accepts misfits.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Recovered {
    #[prost(uint32, tag = "1")]
    pub(crate) generation: u32,
    /// The first entry in the place of a lost one.
    #[prost(uint64, tag = "2")]
    pub(crate) from: u64,
    /// The entry after the last such one.
    #[prost(uint64, tag = "3")]
    until: u64,
    /// The log time of the last entry that the leader had applied. 0 before format 7.
    #[prost(uint64, tag = "4")]
    lost_from: u64,
}

impl Recovered {
    pub(crate) fn read(space: &dyn Keyspace) -> Result<Recovered, Fault> {
        let row = space.get(&rows::key(TenantId::PLATFORM, row_numbers::RECOVERED, &()))?;
        Ok(Recovered::decode(&row.unwrap_or_default()[..]).expect("rows of the platform are valid"))
    }
}

impl MessageRecord for Recovered {
    const KIND: RecordKind = RecordKind::Recover;
    const DESCRIPTION: &'static str = "a recovery";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        if *self == Recovered::default() {
            return Ok(());
        }
        let space = &mut entry.writer.state;
        rows::put(space, TenantId::PLATFORM, row_numbers::RECOVERED, &(), &self.encode_to_vec())?;
        let version = (api_keys::version(space)? + API_KEY_VERSIONS_SKIPPED).to_be_bytes();
        rows::put(space, TenantId::PLATFORM, row_numbers::API_KEYS_VERSION, &(), &version)?;
        requests::skip_sessions(space)?;
        timelines::restore_time::record(space, Time(self.lost_from), place.time)?;
        timelines::pause(space)
    }
}

/// Logs the recovery that has begun the generation of this leader.
pub(crate) fn step(leader: &mut impl LeaderContext) -> Result<(), Fault> {
    let Generation(generation) = Generation::of(leader.consensus().term());
    if generation == 0 || !leader.accepts_writes() {
        return Ok(());
    }
    let previous = Recovered::read(&leader.entry().writer.state)?.generation;
    if previous >= generation {
        return Ok(());
    }
    let from = leader.consensus().first_entry_after(Generation(previous)).0;
    let until = leader.consensus().last_index().0;
    let mut entry = leader.begin_entry()?;
    // Release 0.4.0 would drop the field from the row.
    let has_field = entry.writer.active_format()? >= Format::V7;
    let lost_from = if has_field { entry.writer.state.applied().time.0 } else { 0 };
    entry.log(TenantId::PLATFORM, &Recovered { generation, from, until, lost_from })?;
    removal::erase_unreadable_tenants(&mut entry)?;
    lost_ids::skip_lost_ids(&mut entry)
}

/// Returns true between a recovery and the commit of its record.
pub(crate) fn is_unrecorded(view: &View) -> Result<bool, Fault> {
    let Generation(generation) = Generation::of(view.position().term);
    Ok(generation > 0 && generation > Recovered::read(view)?.generation)
}

/// Returns true if a position names an entry that the last recovery has lost.
pub(crate) fn is_lost(view: &View, LogIndex(index): LogIndex) -> Result<bool, Fault> {
    if Generation::of(view.position().term) == Generation(0) {
        return Ok(false);
    }
    Recovered::read(view).map(|it| (it.from..it.until).contains(&index))
}
