//! The three parts of a capability that the replica runs: commands, records and steps.
//!
//! ```text
//! operator ── command ──► admission ──► execute ──► log(record) ──► apply     on the leader
//!                                                        └─ entry ─► apply     on each follower
//! ```
//!
//! Invariant: the leader logs a record by applying it, so all replicas write the same rows.

use onebox_service::attempt::{Attempt, Reply};
use onebox_service::execute::{Failure, RecordedEvents};
use onebox_service::function::services::first_uses;
use onebox_service::keyspace::tenant_of;
use onebox_service::{
    Code, Fault, Format, Keyspace, Reason, Refusal, Schema, Service, TenantId, Time,
};
use onebox_store::LogIndex;
use onebox_store::state::View;
use prost::Message;

use super::Memory;
use crate::consensus::Consensus;
use crate::health::versions::BuildReport;
use crate::log::entry::{EntryHeader, NewRecord, Record, RecordKind, Retention};
use crate::log::row_changes::RowChanges;
use crate::protocol::clock::Clock;
use crate::protocol::membership::{Membership, MembershipChange, PeerId};
use crate::protocol::notice::Notice;
use crate::protocol::stop_reason::{StopReason, cannot_apply, stop_reason};
use crate::tenants::directory;
use crate::writer::StateWriter;
use crate::writer::outcome::{self, ExecutionOutcome};

/// A request of an operator or a node to one partition. It belongs to no session, so a repetition
/// must be harmless.
pub(crate) trait Command {
    /// Returns the conditions that the replica checks before it executes the command.
    fn policy(&self) -> Policy;

    /// Executes the command. A command that writes calls [`LeaderContext::begin_entry`] first.
    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError>;
}

impl<C: Command> Command for Box<C> {
    fn policy(&self) -> Policy {
        C::policy(self)
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        C::execute(*self, leader)
    }
}

/// The conditions of a command. No field has a default, so each command decides on all of them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy {
    pub(crate) runs_on: RunsOn,
    /// A leader refuses the command after a second site has replaced its cluster.
    pub(crate) is_refused_if_fenced: bool,
    /// The command is refused while the disk is nearly full.
    pub(crate) needs_disk_space: bool,
    pub(crate) needs_room: Room,
    pub(crate) after_fault: AfterFault,
}

/// The replicas that execute a command. The others name the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RunsOn {
    /// A leader that accepts writes.
    Writer,
    /// Any leader, also one that is shutting down.
    Leader,
    /// Any replica. The command must write nothing without a check of its own.
    AnyReplica,
}

/// The room that a command needs at a busy leader. Without it, the caller must retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Room {
    /// The command is small and rare, and may be needed to end an overload.
    None,
    /// The leader can hold a further response.
    ForResponse,
    /// The leader executes requests.
    ForExecution,
    /// The leader executes requests, and the open entry is not full.
    InEntry,
}

/// The reply to a command whose fault has stopped the replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AfterFault {
    /// The caller repeats the command at the next leader.
    Retry,
    /// The caller receives the fault, and an operator decides.
    Report,
}

/// The reply to a command, and its time.
#[derive(Debug)]
pub(crate) enum Response {
    /// Waits for the commit of the rows that the command wrote or read.
    AfterCommit(Reply),
    /// Is sent at once, unless the command wrote rows.
    Immediate(Reply),
    /// Is sent at once. The caller must check later whether the command has taken effect.
    Unconfirmed(Reply),
}

impl Response {
    /// Returns a success with this message. `()` is the empty message.
    pub(crate) fn done(message: &impl Message) -> Response {
        Response::bytes(message.encode_to_vec())
    }

    /// Returns a success with these bytes.
    pub(crate) fn bytes(response: Vec<u8>) -> Response {
        Response::AfterCommit(Reply::Done { response, repeated: false })
    }
}

/// The reason why a command failed.
#[derive(Debug)]
pub(crate) enum CommandError {
    /// The command has written nothing.
    Refused(Refusal),
    Fault(Fault),
}

impl From<Fault> for CommandError {
    fn from(fault: Fault) -> CommandError {
        CommandError::Fault(fault)
    }
}

pub(crate) fn refuse<T>(code: Code, message: impl Into<String>) -> Result<T, CommandError> {
    Err(CommandError::Refused(Refusal::platform(code, message)))
}

pub(crate) fn refuse_for<T>(reason: Reason, message: String) -> Result<T, CommandError> {
    Err(CommandError::Refused(reason.refusal(message)))
}

/// Returns the tenant of a command. After a move, the refusal redirects the verb.
pub(crate) fn find_tenant(space: &dyn Keyspace, name: &str) -> Result<TenantId, CommandError> {
    match directory::tenant(space, name)? {
        Some(tenant) => Ok(tenant),
        None => Err(CommandError::Refused(directory::absent_tenant(space, name)?)),
    }
}

/// A change that the log stores, and that every replica applies.
pub(crate) trait PlatformRecord: Sized {
    /// The kind of the record in the log.
    const KIND: RecordKind;
    /// A result that only the leader uses.
    type Output;
    /// [`Fault`], unless the record runs code of the service.
    type Error: From<Fault> + Into<Failure>;

    /// Returns the field `request` of the record.
    fn to_request(&self) -> Vec<u8>;

    /// Decodes a logged request, or returns the reason why this build cannot apply it.
    fn from_request(request: &[u8], build: Build<'_>) -> Result<Self, String>;

    /// Writes the rows. They must depend only on the record, its place and the existing rows.
    fn apply(
        &self,
        entry: &mut EntryContext<'_>,
        place: Place,
    ) -> Result<Self::Output, Self::Error>;
}

/// The usual [`PlatformRecord`]: a protobuf message that has no result, and that every build can
/// apply.
pub(crate) trait MessageRecord: Message + Default {
    /// The kind of the record in the log.
    const KIND: RecordKind;
    /// Names an invalid record in the error, such as "a quota".
    const DESCRIPTION: &'static str;

    /// Writes the rows. They must depend only on the record, its place and the existing rows.
    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault>;
}

impl<M: MessageRecord> PlatformRecord for M {
    const KIND: RecordKind = <M as MessageRecord>::KIND;
    type Output = ();
    type Error = Fault;

    fn to_request(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    fn from_request(request: &[u8], _: Build<'_>) -> Result<Self, String> {
        decode_message(request, M::DESCRIPTION)
    }

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        MessageRecord::apply(self, entry, place)
    }
}

/// The service and the format with which a follower decodes a record.
#[derive(Clone, Copy)]
pub(crate) struct Build<'b> {
    pub(crate) service: &'b dyn Service,
    /// The schema whose tables the state has.
    pub(crate) schema: &'static Schema,
    /// The format of the record's entry.
    pub(crate) format: Format,
}

/// The tenant and the entry of a record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place {
    pub(crate) tenant: TenantId,
    pub(crate) time: Time,
    pub(crate) retention: Retention,
    /// The index of a committed entry. `None` for the open entry of a leader.
    pub(crate) index: Option<LogIndex>,
}

/// Decodes a request that is a protobuf message. `name` names it in the error.
pub(crate) fn decode_message<M: Message + Default>(
    request: &[u8],
    name: &str,
) -> Result<M, String> {
    M::decode(request).map_err(|_| format!("{name} is invalid"))
}

/// A record of a committed entry.
#[derive(Clone, Copy)]
pub(crate) struct Logged<'l> {
    pub(crate) index: LogIndex,
    pub(crate) header: &'l EntryHeader,
    pub(crate) record: &'l Record<'l>,
    pub(crate) request: &'l [u8],
}

impl Logged<'_> {
    /// Decodes the record, and writes its rows.
    pub(super) fn apply<R: PlatformRecord>(
        self,
        entry: &mut EntryContext<'_>,
    ) -> Result<(), StopReason> {
        let Logged { index, header, record, request } = self;
        assert_eq!(R::KIND, record.kind, "the list of records names the wrong type");
        let schema = entry.writer.active_schema()?;
        let build = Build { service: &*entry.writer.service, schema, format: header.format };
        let decoded = R::from_request(request, build).map_err(|what| cannot_apply(index, &what))?;
        let place = Place {
            tenant: record.tenant,
            time: header.time,
            retention: header.retention,
            index: Some(index),
        };
        decoded.apply(entry, place).map(drop).map_err(|error| stop_reason(index, error.into()))
    }

    /// Writes the rows of a record that lists the writes of its leader.
    pub(super) fn copy_rows(self, entry: &mut EntryContext<'_>) -> Result<(), StopReason> {
        let rows = decode_message::<RowChanges>(self.request, "a list of rows");
        let mut rows = rows.map_err(|what| cannot_apply(self.index, &what))?;
        // A partial state skips the records that remove a tenant's rows, so it must not get any.
        for tenant in entry.memory.erasures.unreadable() {
            rows.changes.retain(|row| tenant_of(&row.key) != Some(*tenant));
        }
        Ok(rows.apply(&mut entry.writer.state)?)
    }
}

/// The rows, the open entry, and the memory of the capabilities.
pub(crate) struct EntryContext<'e> {
    pub(crate) writer: &'e mut StateWriter,
    pub(crate) memory: &'e mut Memory,
}

impl EntryContext<'_> {
    /// Applies a record, and adds it to the open entry. `tenant` owns the rows that it writes.
    pub(crate) fn log<R: PlatformRecord>(
        &mut self,
        tenant: TenantId,
        record: &R,
    ) -> Result<R::Output, R::Error> {
        self.writer.assert_entry_has_begun();
        let output = record.apply(self, self.place(tenant))?;
        self.writer.add_platform_record(R::KIND, tenant, &record.to_request())?;
        Ok(output)
    }

    /// Returns the place of a new record.
    pub(crate) fn place(&self, tenant: TenantId) -> Place {
        Place {
            tenant,
            time: self.writer.open.time,
            retention: self.writer.retention(),
            index: None,
        }
    }

    /// Adds the record of a request whose events are applied already.
    pub(crate) fn add_record(
        &mut self,
        record: NewRecord<'_>,
        recorded: &RecordedEvents,
    ) -> Result<(), Fault> {
        let tenant = record.tenant;
        let first_event = self.writer.add_record(record, recorded)?;
        if recorded.rows().is_some() {
            self.end_rollbacks(recorded)?;
        }
        self.memory.migrations.keep_events(self.writer, (tenant, first_event), recorded)
    }

    /// Marks each pushed module on which these events make the data depend.
    pub(crate) fn end_rollbacks(&mut self, recorded: &RecordedEvents) -> Result<(), Fault> {
        let marks = first_uses(&*self.writer.service, &self.writer.state, recorded)?;
        marks.iter().try_for_each(|mark| self.log(TenantId::PLATFORM, mark))
    }

    /// Returns the refusal if a new write request cannot be executed now.
    ///
    /// Callers first check that neither the request id nor the idempotency key is known. A request
    /// that already took effect gets its response, even after its deadline or with a full disk.
    pub(crate) fn check_admission(
        &self,
        attempt: &Attempt,
        disk_is_low: bool,
    ) -> Option<ExecutionOutcome> {
        if self.memory.timelines.may_be_fenced() {
            return Some(outcome::refuse(Code::Unavailable, super::timelines::FENCED));
        }
        if disk_is_low {
            return Some(outcome::no_room());
        }
        (attempt.id.not_after < self.writer.open.time).then(outcome::deadline_exceeded)
    }
}

/// The disk space that writes do not need soon.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpareSpace {
    /// The leader and a majority of the voters have so many bytes.
    pub(crate) bytes: u64,
    /// Changes whenever the leader measures its disk.
    pub(crate) measurement: u64,
}

/// The part of a replica that commands and steps may use during a turn.
pub(crate) trait LeaderContext {
    /// Returns the rows and the memory. Only write through it after `begin_entry`.
    fn entry(&mut self) -> EntryContext<'_>;
    /// Begins an entry, unless the open one has content.
    fn begin_entry(&mut self) -> Result<EntryContext<'_>, Fault>;
    /// Queues the next due timer of a tenant, unless one is queued.
    fn queue_timer(&mut self, tenant: TenantId, name: &str);
    /// Executes no queued work for this time. Replaces an earlier hold.
    fn hold_queue(&mut self, micros: u64);
    /// Holds the queue briefly if its last task was costly. The commands that end such work need several
    /// turns, and each turn would otherwise wait for another such task.
    fn overtake_costly_work(&mut self);
    /// Returns the committed rows.
    fn published(&self) -> &View;

    /// Returns the clocks of this turn.
    fn clock(&self) -> Clock;
    /// Returns the number of ticks since the start.
    fn ticks(&self) -> u64;
    /// Returns the time of an entry that begins now.
    fn log_time(&mut self) -> Time;
    /// Keeps later entries from having an earlier time.
    fn raise_log_time(&mut self, time: Time);
    /// Lets log time return to the wall clock.
    fn reset_log_time(&mut self);

    /// Returns true if this replica accepts new writes.
    fn accepts_writes(&self) -> bool;
    /// Returns true while the disk of this leader is nearly full, or those of a majority are.
    fn is_disk_low(&self) -> bool;
    /// Returns the space for work that can wait.
    fn spare_space(&self) -> SpareSpace;
    /// Returns true while requests wait for a flush, or for held responses.
    fn must_pause_execution(&self) -> bool;
    /// Returns true if this turn can execute and seal a step of background work.
    fn can_take_background_step(&self) -> bool;
    /// The same for a step that frees space, which may use the reserve of a nearly full disk.
    fn can_take_freeing_step(&self) -> bool;
    /// Returns true if this leader is the only voter, and has no unfinished requests.
    fn is_alone_and_idle(&self) -> bool;
    /// Returns the number of a tenant's requests that wait for execution.
    fn queued(&self, tenant: &str) -> usize;
    /// Returns a fence that a second site has left in the archive.
    fn requested_fence(&self) -> Option<super::timelines::Fence>;
    /// Returns an archive that exists, and that the state did not name at the last upload.
    fn unrecorded_archive(&self) -> Option<super::timelines::begun_archive::BegunArchive>;
    /// Returns the last entry that the archive is known to have given up, or 0.
    fn given_up_entries(&self) -> LogIndex;
    /// Checks that the builds of all members support a version of `apply`.
    fn check_version_support(&self, version: u32) -> Result<(), String>;
    /// Returns each member, with the recent report of its build.
    fn builds(&self) -> Vec<(PeerId, Option<BuildReport>)>;
    /// Returns true if a gateway node has recently reported this layout, which is not that of the leader.
    fn has_gateway(&self, layout: u64) -> bool;
    /// Returns true once this replica has led for so long that each gateway node has found it.
    fn knows_gateways(&self) -> bool;
    /// Returns true if a restore can begin at a state with both layouts of a deployment. Otherwise
    /// requests the upload of such a checkpoint.
    fn archive_both_layouts(&mut self) -> bool;
    /// Checks that the builds of all members support a format.
    fn check_format_support(&self, format: Format) -> Result<(), String>;

    /// Returns the last entry of the log and its members, unless a change is in progress.
    fn stable_members(&self) -> Option<(LogIndex, &Membership)>;
    /// Begins a change of the members. Instead of removing itself, the leader resigns.
    fn change_members(&mut self, change: MembershipChange) -> Result<(), String>;

    /// Returns the consensus. Only a recovery may change it.
    fn consensus(&mut self) -> &mut Consensus;

    /// Reports an event to the operator.
    fn notify(&mut self, notice: Notice);
    /// Asks for another turn, because work is left.
    fn request_turn(&mut self);
}

/// Checks the policy of a command, executes the command, and replies.
pub(crate) trait Admission {
    fn admit(self, command: impl Command);
}
