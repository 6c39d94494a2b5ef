//! Begins and fences timelines, and pauses and resumes outgoing work.
//!
//! Invariant: no request takes effect after a fence in the log. The executor refuses attempts,
//! because they may be queued already. Each command states in its policy whether a fence refuses
//! it.

use onebox_service::{Fault, Keyspace, TenantId};
use onebox_store::LogIndex;

use super::{EndedTimeline, Fence};
use crate::capabilities::erasure::{lost_ids, removal};
use crate::capabilities::growth;
use crate::capabilities::seam::{
    AfterFault, Build, Command, CommandError, EntryContext, LeaderContext, Place, PlatformRecord,
    Policy, Response, Room, RunsOn,
};
use crate::log::entry::RecordKind;
use crate::requests;

/// The fence and the pause of the timeline, as a replica keeps them in memory.
#[derive(Debug, Default)]
pub(crate) struct TimelineMemory {
    /// True if the state has no fence, which saves a read per request. Exact in an open entry.
    is_unfenced: bool,
    /// This node does no outgoing work until an entry after this one resumes it.
    pub(crate) paused_after: Option<LogIndex>,
}

impl TimelineMemory {
    pub(crate) fn may_be_fenced(&self) -> bool {
        !self.is_unfenced
    }

    /// Returns true if the state has a fence, which may not be committed yet.
    pub(crate) fn is_fenced(&mut self, space: &dyn Keyspace) -> Result<bool, Fault> {
        self.is_unfenced = self.is_unfenced || super::fenced(space)?.is_none();
        Ok(!self.is_unfenced)
    }
}

impl Command for EndedTimeline {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: false,
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: AfterFault::Report,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let mut entry = leader.begin_entry()?;
        entry.log(TenantId::PLATFORM, &self)?;
        entry.memory.timelines.is_fenced(&entry.writer.state)?;
        removal::erase_unreadable_tenants(&mut entry)?;
        lost_ids::skip_lost_ids(&mut entry)?;
        Ok(Response::done(&()))
    }
}

impl PlatformRecord for EndedTimeline {
    const KIND: RecordKind = RecordKind::BeginTimeline;
    type Output = ();
    type Error = Fault;

    fn to_request(&self) -> Vec<u8> {
        self.encode().to_vec()
    }

    fn from_request(request: &[u8], _: Build<'_>) -> Result<Self, String> {
        Ok(EndedTimeline::decode(request).ok_or("an ended timeline is not 12 bytes")?)
    }

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        // The only member has committed all earlier entries.
        let last_entry = entry.writer.state.applied().time;
        super::restore_time::record(&mut entry.writer.state, last_entry, place.time)?;
        super::begin(&mut entry.writer.state, *self)?;
        growth::begin_timeline(&mut entry.writer.state)?;
        requests::skip_sessions(&mut entry.writer.state)
    }
}

impl Command for Fence {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: false,
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: AfterFault::Report,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        leader.begin_entry()?.log(TenantId::PLATFORM, &self)?;
        Ok(Response::done(&()))
    }
}

impl PlatformRecord for Fence {
    const KIND: RecordKind = RecordKind::Fence;
    type Output = ();
    type Error = Fault;

    fn to_request(&self) -> Vec<u8> {
        self.encode()
    }

    fn from_request(request: &[u8], _: Build<'_>) -> Result<Self, String> {
        Ok(Fence::decode(request).ok_or("a fence is not 12 bytes")?)
    }

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        entry.memory.timelines.is_unfenced = false;
        super::fence(&mut entry.writer.state, &self.encode())
    }
}

/// Logs a fence that the archiver has found.
pub(crate) fn step(leader: &mut impl LeaderContext) -> Result<(), Fault> {
    let Some(fence) = leader.requested_fence().filter(|_| leader.accepts_writes()) else {
        return Ok(());
    };
    let EntryContext { writer, memory } = leader.entry();
    if memory.timelines.is_fenced(&writer.state)? {
        return Ok(());
    }
    leader.begin_entry()?.log(TenantId::PLATFORM, &fence)
}

/// Pauses outgoing work.
#[derive(Debug, Clone, Copy)]
pub struct PauseOutgoing;

impl Command for PauseOutgoing {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: AfterFault::Report,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        leader.overtake_costly_work();
        leader.begin_entry()?.log(TenantId::PLATFORM, &self)?;
        Ok(Response::done(&()))
    }
}

impl PlatformRecord for PauseOutgoing {
    const KIND: RecordKind = RecordKind::PauseOutgoing;
    type Output = ();
    type Error = Fault;

    fn to_request(&self) -> Vec<u8> {
        Vec::new()
    }

    fn from_request(_: &[u8], _: Build<'_>) -> Result<Self, String> {
        Ok(PauseOutgoing)
    }

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        let state = &mut entry.writer.state;
        if !super::is_paused(state)? {
            super::restore_time::update(state, |it| it.paused_at = place.time.0)?;
        }
        super::pause(state)
    }
}

/// Resumes outgoing work.
#[derive(Debug, Clone, Copy)]
pub struct ResumeOutgoing;

impl Command for ResumeOutgoing {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: AfterFault::Report,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        leader.begin_entry()?.log(TenantId::PLATFORM, &self)?;
        Ok(Response::done(&()))
    }
}

impl PlatformRecord for ResumeOutgoing {
    const KIND: RecordKind = RecordKind::ResumeOutgoing;
    type Output = ();
    type Error = Fault;

    fn to_request(&self) -> Vec<u8> {
        Vec::new()
    }

    fn from_request(_: &[u8], _: Build<'_>) -> Result<Self, String> {
        Ok(ResumeOutgoing)
    }

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        entry
            .memory
            .timelines
            .paused_after
            .take_if(|last| place.index.is_none_or(|index| index > *last));
        let state = &mut entry.writer.state;
        if super::is_paused(state)? {
            super::restore_time::update(state, |it| it.resumed_at = place.time.0)?;
        }
        super::resume(state)
    }
}
