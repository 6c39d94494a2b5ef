//! The one admission of commands, and the context in which commands and steps of capabilities run.

use onebox_service::attempt::Reply;
use onebox_service::{Code, Fault, Format, TenantId, Time};
use onebox_store::LogIndex;
use onebox_store::state::View;

use super::admission::Task;
use super::reads::HeldResponse;
use super::{Replica, Role, STOPPED};
use crate::archive::archiver::Archiver;
use crate::capabilities::seam::{
    Admission, AfterFault, Command, CommandError, EntryContext, LeaderContext, Policy, Response,
    Room, RunsOn, SpareSpace,
};
use crate::capabilities::timelines::begun_archive::BegunArchive;
use crate::capabilities::timelines::{FENCED, Fence};
use crate::consensus::Consensus;
use crate::health::log_clock::LogClock;
use crate::health::versions::BuildReport;
use crate::protocol::caller::Token;
use crate::protocol::clock::Clock;
use crate::protocol::membership::{Membership, MembershipChange};
use crate::protocol::notice::Notice;
use crate::protocol::stop_reason::StopReason;
use crate::tenants::fair_queue::Class;

/// After a task of so many microseconds, `pause` and `rollback` get the writer for twice that time.
const COSTLY_TASK_MICROS: u64 = 200_000;
const OVERTAKING_MICROS_MAX: u64 = 5_000_000;

/// A replica during one turn, as the capabilities see it.
pub(super) struct Turn<'r> {
    pub(super) replica: &'r mut Replica,
    pub(super) clock: Clock,
}

impl Admission for (Turn<'_>, Token) {
    fn admit(self, command: impl Command) {
        let ((mut turn, token), policy) = (self, command.policy());
        let bytes = turn.replica.executor.open_bytes();
        let result = match turn.replica.check_policy(policy) {
            Ok(None) => command.execute(&mut turn),
            Ok(Some(rejection)) => Ok(rejection),
            Err(fault) => return turn.replica.stop_at_request(token, fault),
        };
        let replica = turn.replica;
        let response = match (result, policy.after_fault) {
            (Ok(response), _) => response,
            (Err(CommandError::Refused(it)), _) => Response::AfterCommit(Reply::Refused(it)),
            (Err(CommandError::Fault(fault)), AfterFault::Retry) => {
                return replica.stop_at_request(token, fault);
            }
            (Err(CommandError::Fault(fault)), AfterFault::Report) => {
                replica.reply(token, Reply::Unknown(fault.to_string()));
                return replica.stop(StopReason::Fault(fault));
            }
        };
        match response {
            Response::AfterCommit(reply) | Response::Immediate(reply)
                if replica.executor.open_bytes() > bytes =>
            {
                replica.reply_with_entry(token, reply)
            }
            Response::AfterCommit(reply) if replica.is_leader() => {
                replica.hold(HeldResponse::Reply(token, reply))
            }
            Response::AfterCommit(reply)
            | Response::Immediate(reply)
            | Response::Unconfirmed(reply) => replica.reply(token, reply),
        }
    }
}

impl Replica {
    /// Returns the response to a command that cannot be executed now.
    fn check_policy(&mut self, policy: Policy) -> Result<Option<Response>, Fault> {
        let immediate = |reply| Ok(Some(Response::Immediate(reply)));
        if policy.is_refused_if_fenced && self.is_fenced_leader()? {
            return immediate(Reply::refused(Code::Unavailable, FENCED));
        }
        let is_responsible = match policy.runs_on {
            RunsOn::Writer => self.accepts_writes(),
            RunsOn::Leader => self.is_leader(),
            RunsOn::AnyReplica => true,
        };
        if !is_responsible {
            return immediate(self.redirect());
        }
        if policy.needs_disk_space && self.lacks_room() {
            let message = "the disk is nearly full; free some space, and repeat the command";
            return immediate(Reply::refused(Code::ResourceExhausted, message));
        }
        let held = self.leader().map_or(0, |leader| leader.reads.held());
        let is_full = self.executor.open_bytes() >= self.limits.entry_bytes_max;
        let retry = Reply::Retry("the open entry cannot take the command");
        match policy.needs_room {
            Room::ForResponse if held >= self.limits.held_replies_max => {
                immediate(Reply::Overloaded)
            }
            Room::ForExecution | Room::InEntry if self.must_pause_execution() => immediate(retry),
            Room::InEntry if is_full => immediate(retry),
            Room::None | Room::ForResponse | Room::ForExecution | Room::InEntry => Ok(None),
        }
    }

    /// Returns true if this replica leads a cluster that a second site has replaced.
    pub(super) fn is_fenced_leader(&mut self) -> Result<bool, Fault> {
        Ok(self.is_leader()
            && self.executor.memory.timelines.is_fenced(&self.executor.writer.state)?)
    }

    /// Stops the replica, because a request that is in no sealed entry could not read a row.
    pub(super) fn stop_at_request(&mut self, token: Token, fault: Fault) {
        self.reply(token, Reply::Retry(STOPPED));
        self.stop(StopReason::Fault(fault));
    }
}

impl LeaderContext for Turn<'_> {
    fn entry(&mut self) -> EntryContext<'_> {
        self.replica.executor.entry()
    }

    fn begin_entry(&mut self) -> Result<EntryContext<'_>, Fault> {
        self.replica.begin_entry(self.clock)?;
        Ok(self.entry())
    }

    fn queue_timer(&mut self, tenant: TenantId, name: &str) {
        // A tenant that has moved away and back has two ids.
        let is_same = |task: &Task| matches!(task, Task::Timer(id, _) if *id == tenant);
        if let Role::Leader(leader) = &mut self.replica.role
            && !leader.queue.of_class(name, Class::Timers).any(is_same)
        {
            leader.queue.push(Task::Timer(tenant, name.to_owned()));
        }
    }

    fn hold_queue(&mut self, micros: u64) {
        if let Role::Leader(leader) = &mut self.replica.role {
            leader.queue_held_until = self.clock.uptime + micros;
        }
    }

    fn overtake_costly_work(&mut self) {
        if let Role::Leader(leader) = &mut self.replica.role
            && let task @ COSTLY_TASK_MICROS.. = std::mem::take(&mut leader.last_task_micros)
            && !leader.queue.is_empty()
        {
            let until = self.clock.uptime + (2 * task).min(OVERTAKING_MICROS_MAX);
            leader.queue_held_until = leader.queue_held_until.max(until);
        }
    }

    fn published(&self) -> &View {
        &self.replica.view
    }

    fn clock(&self) -> Clock {
        self.clock
    }

    fn ticks(&self) -> u64 {
        self.replica.ticks
    }

    fn log_time(&mut self) -> Time {
        self.replica.log_time(self.clock)
    }

    fn raise_log_time(&mut self, time: Time) {
        self.replica.clock.seen(time);
    }

    fn reset_log_time(&mut self) {
        self.replica.clock = LogClock::after(self.clock.wall.min(self.replica.clock.last()));
    }

    fn accepts_writes(&self) -> bool {
        self.replica.accepts_writes()
    }

    fn is_disk_low(&self) -> bool {
        self.replica.lacks_room()
    }

    fn spare_space(&self) -> SpareSpace {
        self.replica.spare_space()
    }

    fn must_pause_execution(&self) -> bool {
        self.replica.must_pause_execution()
    }

    fn can_take_freeing_step(&self) -> bool {
        self.replica.can_take_freeing_step()
    }

    fn can_take_background_step(&self) -> bool {
        self.replica.can_take_background_step()
    }

    fn is_alone_and_idle(&self) -> bool {
        self.replica.consensus.is_sole_voter()
            && self.replica.executor.is_empty()
            && self.replica.leader().is_some_and(|leader| leader.is_idle())
    }

    fn queued(&self, tenant: &str) -> usize {
        self.replica.leader().map_or(0, |leader| leader.queue.len_of(tenant))
    }

    fn unrecorded_archive(&self) -> Option<BegunArchive> {
        self.replica.archiver.as_ref().and_then(Archiver::unrecorded)
    }

    fn given_up_entries(&self) -> LogIndex {
        let of_uploads = self.replica.archiver.as_ref().map(Archiver::given_up);
        of_uploads.unwrap_or_default().max(self.replica.archive_reader.given_up())
    }

    fn requested_fence(&self) -> Option<Fence> {
        self.replica.archiver.as_ref().and_then(Archiver::requested_fence)
    }

    fn check_version_support(&self, version: u32) -> Result<(), String> {
        self.replica.check_version_support(version)
    }

    fn builds(&self) -> Vec<(crate::PeerId, Option<BuildReport>)> {
        self.replica.builds()
    }

    fn knows_gateways(&self) -> bool {
        self.replica.knows_gateways()
    }

    fn has_gateway(&self, layout: u64) -> bool {
        self.replica.has_gateway(layout)
    }

    fn archive_both_layouts(&mut self) -> bool {
        self.replica.archive_both_layouts()
    }

    fn check_format_support(&self, format: Format) -> Result<(), String> {
        self.replica.check_format_support(format)
    }

    fn stable_members(&self) -> Option<(LogIndex, &Membership)> {
        let consensus = &self.replica.consensus;
        consensus.has_stable_members().then(|| (consensus.last_index(), consensus.membership()))
    }

    fn change_members(&mut self, change: MembershipChange) -> Result<(), String> {
        if change == MembershipChange::Remove(self.replica.id()) {
            let successor = self.replica.successor().ok_or("no other voter is fit to lead")?;
            return self.replica.consensus.transfer_leadership(successor);
        }
        self.replica.consensus.propose_membership_change(change).map(drop)
    }

    fn consensus(&mut self) -> &mut Consensus {
        &mut self.replica.consensus
    }

    fn notify(&mut self, notice: Notice) {
        self.replica.effects.notices.push(notice);
    }

    fn request_turn(&mut self) {
        self.replica.effects.needs_turn = true;
    }
}
