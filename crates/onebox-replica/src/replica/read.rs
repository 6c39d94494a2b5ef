//! Reads, and queries for a request's status: admission, confirmation by a read index, and the
//! response.

use onebox_service::attempt::{Attempt, Command, Reply, RequestId, RequestStatus, Sequence};
use onebox_service::{Code, Fault, Time};
use onebox_store::LogIndex;
use onebox_store::state::View;

use super::effect::Query;
use super::reads::HeldResponse;
use super::{Replica, Role};
use crate::capabilities::migrations::steps::compare_read;
use crate::capabilities::quotas;
use crate::capabilities::recovery;
use crate::capabilities::timelines::FENCED;
use crate::protocol::caller::{Consistency, Read, Token};
use crate::protocol::clock::Clock;
use crate::protocol::room::Room;
use crate::tenants::directory::erased_refusal;
use crate::writer::outcome::ExecutionOutcome;
use crate::writer::samples::Sampler;

impl Replica {
    pub(super) fn admit_read(&mut self, read: Read) {
        // The read would miss the writes of the site that has replaced this cluster.
        match (read.consistency == Consistency::Linearizable).then(|| self.is_fenced_leader()) {
            None | Some(Ok(false)) => {}
            Some(Ok(true)) => {
                return self.reply(read.token, Reply::refused(Code::Unavailable, FENCED));
            }
            Some(Err(fault)) => return self.stop_at_request(read.token, fault),
        }
        let linearizable = self.leader().map_or(0, |leader| leader.reads.len());
        let is_full = matches!(read.consistency, Consistency::Linearizable)
            && linearizable >= self.limits.reads_waiting_max;
        let can_serve = match read.consistency {
            Consistency::Linearizable => self.is_leader(),
            Consistency::AtLeast(_) | Consistency::Rerun => self.has_readable_state(),
        };
        if !can_serve {
            return self.reply(read.token, self.redirect());
        }
        if is_full {
            return self.reply(read.token, Reply::Overloaded);
        }
        let method = self.executor.writer.service.schema().info(read.method).name;
        if let Some(reply) =
            self.executor.writer.slow_requests.reply_to(&read.tenant, method, &read.body)
        {
            return self.reply(read.token, reply);
        }
        match quotas::check_read_rate(&mut self.executor.writer, &read) {
            Ok(None) => {}
            Ok(Some(refusal)) => return self.reply(read.token, Reply::Refused(refusal)),
            Err(fault) => return self.stop_at_request(read.token, fault),
        }
        if self.is_leader()
            && let Err(fault) = compare_read(&mut self.executor.entry(), &read, self.clock.last())
        {
            return self.stop_at_request(read.token, fault);
        }
        match read.consistency {
            Consistency::AtLeast(index) => match recovery::is_lost(&self.view, index) {
                Ok(false) => self.queue_position_read(index, read),
                Ok(true) => {
                    let message = "a recovery has lost the write of this position; read without it";
                    self.reply(read.token, Reply::refused(Code::FailedPrecondition, message))
                }
                Err(fault) => self.stop_at_request(read.token, fault),
            },
            Consistency::Rerun => self.queue_position_read(LogIndex(0), read),
            Consistency::Linearizable => {
                if let Role::Leader(leader) = &mut self.role {
                    leader.reads.push(read);
                }
            }
        }
    }

    fn queue_position_read(&mut self, index: LogIndex, read: Read) {
        self.position_reads.push(index, read);
        // A client can name a position far in the future. Such reads must not displace others.
        if self.position_reads.len() > self.limits.reads_waiting_max
            && let Some(farthest) = self.position_reads.pop_farthest()
        {
            self.reply(farthest.token, Reply::Overloaded);
        }
    }

    /// Requests a read index if a response or a read waits for one.
    pub(super) fn request_read_index(&mut self) {
        if let Role::Leader(leader) = &mut self.role
            && let Some(request) = leader.reads.next_request()
        {
            self.consensus.request_read_index(request);
        }
    }

    /// Runs the reads that no longer wait for a read index or an entry. They see the published
    /// state.
    pub(super) fn run_reads(&mut self, clock: Clock) {
        if let Role::Leader(leader) = &mut self.role {
            while let Some(read) = leader.reads.next_runnable() {
                self.effects.queries.push(query(read, &self.view, &self.executor.writer.sampler));
            }
        }
        let applied = self.view.position().index;
        for read in self.position_reads.take_runnable(applied) {
            self.effects.queries.push(query(read, &self.view, &self.executor.writer.sampler));
        }
        if !self.effects.queries.is_empty() {
            let now = self.log_time(clock);
            self.effects.queries.iter_mut().for_each(|query| query.now = query.now.max(now));
        }
    }

    pub(super) fn expire_reads(&mut self, clock: Clock) {
        for token in self.position_reads.take_expired(clock.uptime) {
            let reason = "this node did not apply the requested log position in time";
            self.reply(token, Reply::refused(Code::DeadlineExceeded, reason));
        }
    }

    pub(super) fn reject_position_reads(&mut self, why: &'static str) {
        for read in self.position_reads.take_all() {
            self.reply(read.token, Reply::Retry(why));
        }
    }

    pub(super) fn query_request_status(
        &mut self,
        clock: Clock,
        token: Token,
        id: RequestId,
        tenant: &str,
    ) {
        let Some(leader) = self.leader() else { return self.reply(token, self.redirect()) };
        if leader.reads.held() >= self.limits.held_replies_max {
            return self.reply(token, Reply::Overloaded);
        }
        match self.request_status(clock, id, tenant) {
            Ok(status) => self.hold(HeldResponse::RequestStatus(token, status)),
            Err(fault) => self.stop_at_request(token, fault),
        }
    }

    /// Returns the status of a request.
    ///
    /// A pending request has the status `NoEffect` once its deadline has passed. This status must
    /// stay true under the next leader, whose clock may be behind. It stays true if the log has an
    /// entry that is later than the deadline. If there is none, this function withdraws the
    /// request, which adds such an entry.
    fn request_status(
        &mut self,
        clock: Clock,
        id: RequestId,
        tenant: &str,
    ) -> Result<RequestStatus, Fault> {
        // An erasure deletes the responses, so a missing response proves nothing.
        if erased_refusal(&self.executor.writer.state, tenant)?.is_some() {
            return Ok(RequestStatus::Forgotten);
        }
        let time = self.last_entry_time();
        let status =
            self.executor.writer.requests.request_status(&self.executor.writer.state, id, time)?;
        if status != RequestStatus::Pending || self.log_time(clock) <= id.not_after {
            return Ok(status);
        }
        if self.lacks_room() || self.executor.open_bytes() >= self.limits.entry_bytes_max {
            // The open entry or the disk has no space for the withdrawal. The caller can repeat the
            // query.
            return Ok(status);
        }
        self.begin_entry(clock)?;
        let withdraw = Attempt { id, acknowledged_below: Sequence(0), command: Command::Withdraw };
        Ok(match self.executor.execute(&withdraw, Room::Enough)? {
            ExecutionOutcome::TookEffect(_) => RequestStatus::NoEffect,
            ExecutionOutcome::NoEffect(_) | ExecutionOutcome::Bug { .. } => status,
        })
    }

    /// Returns the time of the last entry, which may be open or not committed.
    fn last_entry_time(&self) -> Time {
        if !self.executor.is_empty() {
            return self.executor.entry_time();
        }
        let in_flight = self.leader().and_then(|leader| leader.last_time_in_flight());
        in_flight.unwrap_or_else(|| self.executor.writer.state.applied().time)
    }
}

fn query(read: Read, view: &View, sampler: &Sampler) -> Query {
    let Read { token, tenant, method, caller, body, deadline, consistency } = read;
    Query {
        token,
        tenant,
        method,
        caller,
        body,
        view: view.clone(),
        now: view.position().time,
        is_watched: consistency == Consistency::Rerun,
        deadline,
        samples: sampler.buffer.clone(),
    }
}
