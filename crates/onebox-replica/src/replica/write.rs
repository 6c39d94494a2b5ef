//! The steps of a write, from top to bottom: admit, execute, seal, persist, commit, publish,
//! respond.
//!
//! ```text
//! leader     admit ─► execute ─► seal ─► persist ─► commit ─► publish ─► respond
//! follower                               persist ─► commit ─► apply ───► publish
//! ```
//!
//! A leader executes requests before earlier entries are committed: while one entry is being
//! synced, it executes requests into the next one. When leadership is lost, all entries that are
//! not committed are undone before an entry of the next leader is applied.

use onebox_service::attempt::{Attempt, Command, Reply};
use onebox_service::buggify::{self, buggify};
use onebox_service::execute::BYTES_PER_COST;
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, Time};
use onebox_store::LogIndex;
use onebox_store::log::Appended;

use super::admission::Task;
use super::commands::Turn;
use super::effect::{AppliedEntry, Effects};
use super::leader::{Leader, SealedEntry, after_undo};
use super::reads::HeldResponse;
use super::{Replica, Role, STOPPED};
use crate::capabilities::migrations::deployments;
use crate::capabilities::persons::required_keyring;
use crate::capabilities::random_key;
use crate::capabilities::timers::firing;
use crate::capabilities::unconfirmed::{self, Logging, UnconfirmedCalls};
use crate::consensus::{CommittedEntry, CommittedPayload};
use crate::health::log_clock::{JumpLimits, LogClock};
use crate::limits::{CLOCK_JUMP_MAX, REQUEST_COST, SHARED_TURN_COST_MAX, TURN_MICROS_MAX};
use crate::log::encryption::decrypt_entry;
use crate::protocol::caller::Token;
use crate::protocol::clock::Clock;
use crate::protocol::notice::Notice;
use crate::protocol::room::Room;
use crate::protocol::slow_requests::SlowRequest;
use crate::protocol::stop_reason::StopReason;
use crate::tenants::fair_queue::{Class, Queued, Size};
use crate::writer::outcome::{ExecutionOutcome, unconfirmed_reply};
use crate::writer::turn_time::Work;

/// Ticks without a write after which a frame marks the end of the log: one second by default.
const END_MARKER_TICKS: u64 = 20;

/// A smaller queue is executed within about one sync, and its entry should not wait for responses.
const RESPOND_FIRST_BYTES_MIN: usize = 4 << 10;

/// A request with so many bytes and microseconds is a batch, which takes longer than a fast sync.
const BATCH_BYTES_MIN: usize = 2 << 10;
const BATCH_MICROS_MIN: u64 = 250;

/// A batch ends its turn if at most so many requests are queued.
const QUEUED_BEHIND_BATCH_MAX: usize = 7;

/// The point of [`buggify`] at which a leader writes an entry that no other replica can reproduce.
pub const LEADER_MEMORY_FAILS: &str = "the memory of a leader fails";

impl Replica {
    // ---- admit ----

    pub(super) fn admit(&mut self, token: Token, attempt: Attempt) {
        if !self.accepts_writes() {
            return self.reply(token, self.redirect());
        }
        if let Command::Call { body, .. } = &attempt.command
            && body.len() > self.limits.body_bytes_max
        {
            let reason = format!(
                "the request has {} bytes; at most {} are allowed",
                body.len(),
                self.limits.body_bytes_max
            );
            return self.reply(token, Reply::refused(Code::ResourceExhausted, reason));
        }
        let Role::Leader(leader) = &mut self.role else { return };
        let max =
            Size { items: self.limits.queue_requests_max, bytes: self.limits.queue_bytes_max };
        let queued = Task::Attempt(token, attempt);
        if leader.queue.has_room(&queued, max) && !buggify("the queue seems full", 256) {
            leader.queue.push(queued);
        } else {
            self.executor.writer.activity.count_rejection(queued.tenant());
            self.reply(token, Reply::Overloaded);
        }
    }

    /// Refuses a request from now on, or holds it back, because it runs too long on some node.
    pub(super) fn add_slow_request(&mut self, clock: Clock, request: SlowRequest) {
        if self.executor.writer.slow_requests.add(clock.uptime, request.clone()) {
            self.effects.notices.push(Notice::SlowRequestRefused(request));
        }
    }

    // ---- execute ----

    /// Executes queued work into the open entry, and seals it whenever it is full.
    pub(super) fn execute_queue(&mut self, clock: Clock) -> Result<(), StopReason> {
        if self.leader().is_some_and(|leader| clock.uptime < leader.queue_held_until) {
            return Ok(());
        }
        let resigns = self.redirects_writes();
        let rows_max = self.executor.rows_used() + self.limits.turn_rows_max;
        let (mut turn_cost, mut has_caller) = (0, false);
        self.executor.writer.time.begin_queue();
        for _ in 0..self.limits.turn_requests_max {
            if self.executor.writer.time.is_over()
                || self.executor.rows_used() > rows_max
                || (turn_cost > SHARED_TURN_COST_MAX
                    && self.executor.writer.activity.has_several_tenants())
            {
                break;
            }
            if self.must_pause_execution()
                || self.jobs.are_writes_ahead(&self.executor.writer.state)
            {
                return Ok(());
            }
            if buggify("a turn ends early", 64) {
                break;
            }
            if self.executor.open_bytes() >= self.limits.entry_bytes_max
                || (!self.executor.is_empty() && buggify("an entry is full early", 32))
            {
                if !self.can_seal() {
                    return Ok(());
                }
                self.seal()?;
            }
            let Role::Leader(leader) = &mut self.role else { return Ok(()) };
            let Some(task) = leader.queue.pop() else { return Ok(()) };
            let is_request = task.class() == Class::Requests;
            if has_caller && !is_request && self.executor.writer.time.is_background_slow {
                // The entry with the requests can be replicated while this task runs.
                leader.queue.put_back(task);
                break;
            }
            has_caller |= is_request;
            match task {
                Task::Attempt(token, _) if resigns => self.reply(token, Reply::NotLeader(None)),
                Task::Attempt(..) | Task::Timer(..) => turn_cost += self.run_task(clock, &task)?,
            }
        }
        self.effects.needs_turn |= self.leader().is_some_and(|leader| !leader.queue.is_empty());
        Ok(())
    }

    /// Returns true if the task that has just run should end the turn. If few callers shared one
    /// entry, the writer would be idle until their next requests arrive.
    fn is_batch_of_few_callers(&self, task: &Task) -> bool {
        task.bytes() >= BATCH_BYTES_MIN
            && self.executor.writer.time.of_task() >= BATCH_MICROS_MIN
            && self.leader().is_some_and(|leader| leader.queue.len() <= QUEUED_BEHIND_BATCH_MAX)
    }

    /// Executes a task, and charges it to its tenant. Returns the cost.
    fn run_task(&mut self, clock: Clock, task: &Task) -> Result<u64, StopReason> {
        let counted_before = self.executor.writer.cost();
        self.executor.writer.time.begin_task();
        match task {
            Task::Attempt(token, attempt) => self.execute(clock, *token, attempt)?,
            Task::Timer(tenant, name) => {
                firing::fire_next(&mut Turn { replica: self, clock }, *tenant, name)?
            }
        }
        let writer = &mut self.executor.writer;
        let counted =
            REQUEST_COST + task.bytes() as u64 / BYTES_PER_COST + writer.cost() - counted_before;
        if let Task::Attempt(_, Attempt { command: Command::Call { method, .. }, .. }) = task {
            writer.time.count(*method, counted);
        }
        writer.time.add(match task {
            Task::Attempt(_, Attempt { command: Command::Call { .. }, .. }) => Work::Request,
            Task::Attempt(..) => Work::Platform,
            Task::Timer(..) => Work::Timer,
        });
        if task.class() != Class::Requests {
            writer.time.is_background_slow = writer.time.of_task() > TURN_MICROS_MAX / 2;
        }
        let cost = counted.max(writer.time.of_task());
        writer.activity.count_cost(task.tenant(), cost);
        if let Role::Leader(leader) = &mut self.role {
            leader.last_task_micros = writer.time.of_task();
            leader.queue.charge(task.tenant(), task.class(), cost);
        }
        if self.is_batch_of_few_callers(task) {
            self.executor.writer.time.end_part();
        }
        Ok(cost)
    }

    /// Returns true if this turn can execute and seal a step of background work.
    pub(super) fn can_take_background_step(&self) -> bool {
        !self.lacks_room() && self.can_take_freeing_step()
    }

    /// The same for a step that frees space.
    pub(super) fn can_take_freeing_step(&self) -> bool {
        self.accepts_writes()
            && self.room() != Room::Exhausted
            && !self.must_pause_execution()
            && self.has_room_for_entry()
            && !self.executor.is_partial()
    }

    /// Returns true while too many rows wait for a flush, or too many responses are held. Requests
    /// then fill the queue, and further requests are rejected.
    pub(super) fn must_pause_execution(&self) -> bool {
        self.has_too_many_dirty_rows()
            || self
                .leader()
                .is_some_and(|leader| leader.reads.held() >= self.limits.held_replies_max)
    }

    fn has_too_many_dirty_rows(&self) -> bool {
        self.executor.writer.state.dirty_bytes() > self.limits.dirty_bytes_max
    }

    fn execute(&mut self, clock: Clock, token: Token, attempt: &Attempt) -> Result<(), StopReason> {
        if let Some(observer) = &mut self.observer {
            observer.begin();
        }
        let room = self.room();
        let ended = self.begin_entry(clock).and_then(|()| self.executor.execute(attempt, room));
        let ended = ended.and_then(|outcome| {
            let is_repeated =
                matches!(outcome, ExecutionOutcome::NoEffect(Reply::Done { repeated: true, .. }));
            if is_repeated && self.fail_if_unconfirmed(attempt)? {
                return Ok(ExecutionOutcome::NoEffect(unconfirmed_reply()));
            }
            Ok(outcome)
        });
        let ended = ended.map_err(|fault| {
            self.reply(token, Reply::Retry(STOPPED));
            StopReason::Fault(fault)
        })?;
        if let Some(observer) = &mut self.observer {
            let is_logged = matches!(ended, ExecutionOutcome::TookEffect(_));
            observer.end(token, std::mem::take(&mut self.executor.writer.call_rows), is_logged);
        }
        match ended {
            ExecutionOutcome::TookEffect(reply) => self.reply_with_entry(token, reply),
            ExecutionOutcome::NoEffect(reply) => self.hold(HeldResponse::Reply(token, reply)),
            ExecutionOutcome::Bug { reply, method, message } => {
                self.effects.notices.push(Notice::ServicePanicked { method, what: message });
                self.hold(HeldResponse::Reply(token, reply));
            }
        }
        Ok(())
    }

    /// Returns true if an attempt repeats a request whose stored response may be wrong. Logs a
    /// dispute that is only in the memory of this replica.
    fn fail_if_unconfirmed(&mut self, attempt: &Attempt) -> Result<bool, Fault> {
        let state = &self.executor.writer.state;
        if !self.confirmations.is_unconfirmed(attempt, state)? {
            return unconfirmed::is_logged(state, attempt.id);
        }
        let calls = UnconfirmedCalls::of_attempt(state, attempt)?;
        // The records fit, because requests are executed only while the open entry has room.
        calls.log(&mut self.executor.entry())?;
        Ok(true)
    }

    /// Begins an entry, unless the open one has content.
    pub(super) fn begin_entry(&mut self, clock: Clock) -> Result<(), Fault> {
        if !self.executor.is_empty() {
            return Ok(());
        }
        let time = self.log_time(clock);
        self.clock.seen(time);
        self.begin_entry_at(time)?;
        let is_alone = self.consensus.membership().is_single();
        required_keyring::activate_if_needed(&mut self.executor.entry(), is_alone)?;
        deployments::begin_entry(&mut self.executor.entry())?;
        if let Some(keys) = &self.timer_keys {
            keys.log_if_changed(&mut self.executor.entry())?;
        }
        random_key::log_if_missing(&mut self.executor.entry(), &self.random_key)
    }

    /// Begins an entry with this log time. The open entry must be empty.
    pub(super) fn begin_entry_at(&mut self, time: Time) -> Result<(), Fault> {
        self.entry_seed = xxhash_rust::xxh3::xxh3_64_with_seed(b"entry", self.entry_seed);
        self.executor.begin_entry(time, self.entry_seed)?;
        self.activate_beginnings()
    }

    /// Returns the log time at these clocks: the time of an entry that begins now.
    pub fn log_time(&mut self, clock: Clock) -> Time {
        if mutant("log time follows a wrong clock") {
            return clock.wall.max(self.clock.last());
        }
        let voters = &self.consensus.membership().voters;
        let is_first = self.clock.last() == Time(0);
        let (clock, jump_max) = self.peers.clocks.correct(clock, self.ticks, voters, is_first);
        // Other voters confirm the clock before log time follows a leap.
        let leap_max = match self.consensus.is_sole_voter() {
            true => self.limits.clock_leap_max,
            false => CLOCK_JUMP_MAX,
        };
        let limits = JumpLimits { running: jump_max, stopped: leap_max };
        let (now, notice) = self.clock.now(clock, limits);
        // Until a member has met a leader, the age of its last entry proves no jump.
        let is_informed = self.consensus.is_sole_voter() || self.consensus.leader().is_some();
        match notice {
            Some(Notice::ClockJumped { .. }) if !is_informed => self.clock.postpone_notice(),
            notice => self.effects.notices.extend(notice),
        }
        now
    }

    /// Stores the response of a request with an effect. It is sent when the open entry meets the
    /// ack policy.
    pub(super) fn reply_with_entry(&mut self, token: Token, reply: Reply) {
        if let Role::Leader(leader) = &mut self.role {
            leader.push_reply(token, reply);
        }
    }

    /// Holds the response of a request without an effect: see [`crate::replica::reads`].
    pub(super) fn hold(&mut self, response: HeldResponse) {
        if let Role::Leader(leader) = &mut self.role {
            leader.hold(response, !self.executor.is_empty());
        }
    }

    // ---- seal ----

    pub(super) fn seal_if_possible(&mut self) -> Result<(), StopReason> {
        if self.can_seal() {
            self.seal()?;
        }
        Ok(())
    }

    pub(super) fn can_seal(&self) -> bool {
        !self.executor.is_empty() && self.has_room_for_entry()
    }

    fn has_room_for_entry(&self) -> bool {
        let Some(leader) = self.leader() else { return false };
        let is_due = self.executor.open_bytes() >= self.limits.entry_bytes_max
            || leader.micros_since_seal() >= self.limits.pipeline_interval_min;
        let may_send = if leader.entries_in_flight() < self.limits.entries_in_flight_max {
            is_due || !leader.expects_more_callers()
        } else {
            is_due && self.can_pipeline(leader)
        };
        // A follower may need the flush for its snapshot, and applies nothing until then.
        let may_run_ahead = leader.committed_unacknowledged() < self.limits.entries_unapplied_max
            || self.executor.writer.state.is_flush_blocked();
        may_send && may_run_ahead && !self.consensus.is_disk_behind()
    }

    /// Returns true if a further entry may be sent while earlier ones wait for distant followers.
    fn can_pipeline(&self, leader: &Leader) -> bool {
        let limits = &self.limits;
        leader.entries_in_flight() < limits.entries_pipelined_max
            && self.consensus.entries_unpersisted() < limits.entries_in_flight_max as u64
            // At the limit itself, the consensus would reject the executed entry.
            && self.consensus.uncommitted_bytes() < limits.uncommitted_bytes_max / 2
    }

    /// Seals the open entry and proposes it. Returns false if the entry was rejected and undone.
    pub(super) fn seal(&mut self) -> Result<bool, StopReason> {
        let Role::Leader(leader) = &mut self.role else { return Ok(false) };
        let time = self.executor.entry_time();
        // Without a majority that disagrees with the leader, nobody can tell whose state is
        // correct.
        if self.consensus.membership().voters.len() > 2
            && self.consensus.are_all_voters_reachable()
            && !buggify::happened("memory fails")
            && !buggify::happened(LEADER_MEMORY_FAILS)
            && buggify(LEADER_MEMORY_FAILS, 1_024)
        {
            self.executor.corrupt_state().map_err(StopReason::Fault)?;
        }
        let next = self.consensus.last_index().next();
        let data = self.executor.seal_entry_at(next).map_err(StopReason::Fault)?;
        let (bytes, replies) = (data.len(), leader.take_open_replies());
        if let Some(index) = self.consensus.propose(data) {
            assert_eq!(index, next, "the rows of the entry name another index");
            self.jobs.add_log_bytes(bytes);
            leader.add_sealed(SealedEntry { index, time, replies });
            return Ok(true);
        }
        self.executor.undo_sealed_entry();
        // Held responses may depend on the entry.
        let held = leader.reads.take_held();
        let reason = "the entry was rejected by the consensus";
        for (token, reply) in replies {
            self.reply(token, after_undo(&reply, reason));
        }
        for response in held {
            self.reply(response.token(), Reply::Retry(reason));
        }
        Ok(false)
    }

    // ---- persist ----

    /// Passes the next frame to the log writer, if there is one and the writer is idle.
    pub(super) fn persist(&mut self) {
        if let Some(mut batch) = self.consensus.take_batch() {
            batch.has_preallocated_segment = self.jobs.take_preallocated();
            self.effects.persist = Some(batch);
        }
    }

    /// Marks the end of an idle log, so that a later corruption of its last frame is noticed.
    ///
    /// A leader that waits for a flush repeats the marker. It logs nothing else, and only the sync
    /// of a frame shows whether the disk hangs or the flush is merely large.
    pub(super) fn persist_end_marker(&mut self) {
        let awaits_flush = self.leader().is_some() && self.has_too_many_dirty_rows();
        if self.ticks - self.persisted_at >= END_MARKER_TICKS
            && (awaits_flush || self.leader().is_none_or(|leader| leader.queue.is_empty()))
            && let Some(marker) = self.consensus.take_end_marker(awaits_flush)
        {
            self.effects.persist = Some(marker);
        }
    }

    pub(super) fn persisted(&mut self, number: u64, appended: Appended, needs_preallocation: bool) {
        self.write_position = appended.write_position();
        self.consensus.persisted(number, appended);
        self.persisted_at = self.ticks;
        self.effects.notices.extend(self.sync_stall.synced());
        if let Some((from, request)) = self.entries_sender.take_deferred() {
            self.serve_entries(from, request);
        }
        if needs_preallocation {
            self.preallocate_segment();
        }
    }

    // ---- commit ----

    /// Processes the output of the consensus: changes the role, collects new entries for the next
    /// log frame, commits entries, and publishes the new state.
    pub(super) fn commit(&mut self) -> Result<(), StopReason> {
        let is_replaying = self.is_replaying();
        if is_replaying && self.has_too_many_dirty_rows() {
            // The result of the running flush starts another turn, which continues.
            return Ok(());
        }
        loop {
            // A follower takes no entries while it waits for a flush. A replay has all of them already.
            let output = match self.is_replaying() && !self.unapplied.is_empty() {
                true => None,
                false => self.consensus.next_output().map_err(StopReason::Fault)?,
            };
            if let Some(output) = output {
                if let Some((request, index)) = output.read_index
                    && let Role::Leader(leader) = &mut self.role
                {
                    leader.reads.confirm(request, index);
                }
                if output.role_changed {
                    self.lose_leadership();
                }
                self.unapplied.extend(output.committed);
            } else if !self.can_commit_next() {
                return Ok(());
            }
            let bytes = self.commit_entries()?;
            let applied = self.consensus.applied_index();
            if let Role::Leader(leader) = &mut self.role {
                leader.reads.applied(applied);
            }
            self.become_leader_if_elected();
            if self.is_replaying() && bytes > 0 {
                // A long replay takes many turns, so that the node can report its progress.
                self.effects.needs_turn = true;
                return Ok(());
            }
        }
    }

    /// Returns false if no entry waits, or if the next one must wait for a flush. Small events can write
    /// many rows, so the size of the entries is no bound. On a full disk, no flush would end the wait, and
    /// the replica could never lead.
    fn can_commit_next(&self) -> bool {
        let must_wait =
            self.has_too_many_dirty_rows() && !self.is_leader() && !self.jobs.is_flush_postponed();
        let writes_rows = |next: &CommittedEntry| matches!(next.payload, CommittedPayload::Data(_));
        self.unapplied.front().is_some_and(|next| !must_wait || !writes_rows(next))
    }

    /// Commits entries and publishes the result. Returns the size of the entries in bytes.
    fn commit_entries(&mut self) -> Result<usize, StopReason> {
        let (mut bytes, mut last) = (0, None);
        if matches!(self.role, Role::AwaitingSnapshot(_)) {
            self.unapplied.clear();
        }
        while self.can_commit_next()
            && let Some(entry) = self.unapplied.pop_front()
        {
            let index = entry.index;
            bytes += self.commit_entry(entry)?;
            if matches!(self.role, Role::AwaitingSnapshot(_)) {
                self.unapplied.clear();
                break;
            }
            last = Some(index);
        }
        if let Some(last) = last {
            self.consensus.applied_to(last);
            self.end_replay_if_complete();
            self.publish();
        }
        Ok(bytes)
    }

    /// Commits an entry, unless it reveals that the state diverged. Returns the entry's size.
    fn commit_entry(&mut self, entry: CommittedEntry) -> Result<usize, StopReason> {
        let CommittedEntry { index, term, payload, log_hash } = entry;
        self.executor.writer.state.set_log_hash(log_hash);
        let mut bytes = 0;
        match payload {
            CommittedPayload::Empty => self.executor.writer.state.advance(
                index,
                term,
                self.executor.writer.state.applied().time,
            ),
            CommittedPayload::Membership(membership) => {
                self.executor.writer.state.set_membership(membership.encode());
                self.executor.writer.state.advance(
                    index,
                    term,
                    self.executor.writer.state.applied().time,
                );
                self.membership_changed(index);
            }
            CommittedPayload::Data(data) => {
                bytes = data.len();
                if self.is_leader() && self.ack_policy.build().is_some() {
                    let added = decrypt_entry(self.executor.writer.state.keys(), &data)
                        .and_then(|it| self.confirmations.committed(index, &data, &it, self.ticks));
                    added.map_err(|what| StopReason::CannotApply { at: index, what })?;
                }
                let time = match &mut self.role {
                    Role::Leader(leader) => {
                        if self.consensus.has_other_voters() {
                            self.peers.flush_gate.record_executed(index);
                        }
                        leader.mark_committed(index)
                    }
                    Role::Replaying { .. }
                    | Role::Follower
                    | Role::AwaitingSnapshot(_)
                    | Role::Stopped => match self.apply(index, &data)? {
                        (time, None) => time,
                        (time, Some(difference)) => {
                            self.diverge_from_log(index, (term, time), difference)?;
                            return Ok(bytes);
                        }
                    },
                };
                self.executor.writer.state.commit_entry(index, term, time);
            }
        }
        let (chain, digest) = self.executor.writer.state.committed_digests();
        self.executor.writer.sampler.commit(index, chain);
        let is_partial = self.executor.is_partial();
        if !is_partial {
            self.comparison.applied(index, digest);
        }
        self.effects.applied.push(AppliedEntry {
            index,
            term,
            chain: chain.0,
            digest: digest.0,
            is_partial,
        });
        Ok(bytes)
    }

    /// Applies a committed entry whose rows are not in this replica's state. Returns its time, and
    /// how the result differs from that of its leader.
    fn apply(
        &mut self,
        index: LogIndex,
        data: &[u8],
    ) -> Result<(Time, Option<String>), StopReason> {
        // Memory fails at most once per simulation run. If two replicas diverged, there might be no
        // majority with the correct state. In a partial state, only a later comparison of digests
        // would detect the failure, and the simulator expects it in the same entry.
        if self.consensus.has_other_voters()
            && !self.executor.is_partial()
            && !buggify::happened("memory fails")
            && !buggify::happened(LEADER_MEMORY_FAILS)
            && buggify("memory fails", 1_024)
        {
            self.executor.corrupt_state().map_err(StopReason::Fault)?;
        }
        if matches!(self.role, Role::Follower) {
            self.executor.writer.reexecution.begin_entry();
        }
        let time_before = self.executor.writer.state.applied().time;
        let (time, difference) = self.executor.apply_and_compare(index, data)?;
        if time < time_before {
            // The entry sets log time back. The state rejects any other entry with an earlier time.
            self.clock = LogClock::after(time);
        }
        let results = self.executor.writer.reexecution.finish_entry();
        self.effects.notices.extend(self.confirmations.applied(index, results));
        self.clock.seen(time);
        self.jobs.add_log_bytes(data.len());
        Ok((time, difference))
    }

    pub(super) fn is_replaying(&self) -> bool {
        matches!(self.role, Role::Replaying { .. })
    }

    /// Ends the replay when all entries are applied that were committed before the start. The only
    /// voter of a partition also waits until it is the leader.
    fn end_replay_if_complete(&mut self) {
        let Role::Replaying { until } = self.role else { return };
        let is_complete = if self.consensus.is_sole_voter() {
            self.consensus.is_leader()
        } else {
            self.consensus.applied_index() >= until
        };
        if is_complete {
            self.role = Role::Follower;
            self.executor.writer.state.set_replaying(false);
        }
    }

    fn become_leader_if_elected(&mut self) {
        if self.is_leader() || !self.consensus.is_leader() {
            return;
        }
        let (applied, term) = (self.consensus.applied_index(), self.consensus.term());
        self.role = Role::Leader(Box::new(Leader::new(applied, self.clock.last())));
        self.effects.notices.push(Notice::BecameLeader { term: term.0, at: applied });
    }

    /// Undoes all entries that are not committed, and responds to all waiting callers.
    pub(super) fn lose_leadership(&mut self) {
        self.peers.diverged.clear();
        self.executor.undo_open_entry();
        let Some(leader) = self.take_leader() else { return };
        for _ in 0..leader.entries_in_flight() {
            if !mutant("uncommitted entries not undone") {
                self.executor.undo_sealed_entry();
            }
        }
        self.dismiss_callers(leader, "leadership was lost", "leadership was lost");
    }

    /// Responds to all callers that wait for a leader whose leadership ended: see [`Leader::end`].
    pub(super) fn dismiss_callers(
        &mut self,
        mut leader: Box<Leader>,
        unknown: &str,
        retry: &'static str,
    ) {
        acknowledge(&mut leader, self.acknowledgeable(), &mut self.effects);
        for (token, reply) in leader.end(unknown, retry) {
            self.reply(token, reply);
        }
    }

    // ---- publish ----

    /// Makes the committed state visible to readers.
    pub(super) fn publish(&mut self) {
        if self.has_readable_state() {
            self.view = self.executor.writer.state.publish();
            self.effects.publish = Some(self.view.clone());
            if let Err(fault) = self.follow_format() {
                self.stop(StopReason::Fault(fault));
            }
        }
    }

    // ---- respond ----

    /// Returns true if this turn should only send its responses. They leave at the end of the turn,
    /// and would otherwise wait for the execution of the queued requests.
    pub(super) fn must_respond_first(&mut self) -> bool {
        let replies = self.effects.replies.len();
        let is_costly = self.executor.writer.time.is_over();
        let has_work = |leader: &Leader| {
            leader.queue.bytes() >= RESPOND_FIRST_BYTES_MIN
                || (is_costly && !leader.queue.is_empty())
        };
        if self.leader().is_some_and(|it| has_work(it) && it.committed_unacknowledged() > 0) {
            self.respond();
        }
        self.effects.replies.len() > replies
    }

    /// Sends the responses whose entries are acknowledged.
    pub(super) fn respond(&mut self) {
        let has_unacknowledged =
            self.leader().is_some_and(|leader| leader.committed_unacknowledged() > 0);
        let up_to = if has_unacknowledged { self.acknowledgeable() } else { LogIndex(0) };
        if let Role::Leader(leader) = &mut self.role {
            acknowledge(leader, up_to, &mut self.effects);
            let held_max = self.limits.held_replies_max;
            let was_paused = leader.reads.held() >= held_max;
            let position = self.view.position().index;
            while let Some(response) = leader.release() {
                match response {
                    HeldResponse::Reply(token, reply) => {
                        self.effects.replies.push((token, reply, position))
                    }
                    HeldResponse::RequestStatus(token, status) => {
                        self.effects.request_statuses.push((token, status))
                    }
                }
            }
            // Execution had paused because too many responses were held. The next turn continues it
            // immediately.
            self.effects.needs_turn |=
                was_paused && leader.reads.held() < held_max && !leader.queue.is_empty();
        }
    }

    /// Gives an error to the callers of entries that no majority confirms.
    pub(super) fn fail_unconfirmed_entries(&mut self, clock: Clock) -> Result<(), StopReason> {
        let (own, ticks) = (self.consensus.id(), self.ticks);
        while self.is_leader()
            && let Some((at, stored)) =
                self.confirmations.next_unconfirmed(own, self.consensus.membership(), ticks)
        {
            let logging = self.log_unconfirmed(clock, at, &stored);
            let Role::Leader(leader) = &mut self.role else { break };
            match logging {
                Ok(Logging::Complete) if !self.executor.is_empty() => {
                    leader.fail_after_open_entry(at, &unconfirmed_reply())
                }
                Ok(Logging::Complete | Logging::Impossible) => {
                    leader.fail_entry(at, &unconfirmed_reply())
                }
                // The clients repeat their requests, and each repetition logs its own records.
                Ok(Logging::Incomplete) | Err(_) => {
                    let reason = "no majority of the nodes confirmed the result";
                    leader.fail_entry(at, &Reply::Unknown(reason.to_owned()));
                }
            }
            // A held response may repeat a response of the entry.
            for held in leader.reads.take_held() {
                self.reply(held.token(), Reply::Retry("no majority confirmed an earlier entry"));
            }
            self.effects.notices.push(Notice::EntryUnconfirmed { at });
            self.effects.needs_turn = true;
            logging?;
        }
        Ok(())
    }

    fn log_unconfirmed(
        &mut self,
        clock: Clock,
        at: LogIndex,
        stored: &[u8],
    ) -> Result<Logging, StopReason> {
        let calls = decrypt_entry(self.executor.writer.state.keys(), stored)
            .and_then(|data| UnconfirmedCalls::of_entry(&data))
            .map_err(|what| StopReason::CannotApply { at, what })?;
        self.begin_entry(clock).map_err(StopReason::Fault)?;
        calls.log(&mut self.executor.entry()).map_err(StopReason::Fault)
    }

    /// Returns the last entry whose responses may be sent.
    fn acknowledgeable(&self) -> LogIndex {
        let (own, members) = (self.consensus.id(), self.consensus.membership());
        let applied = self.consensus.applied_index();
        let last = self.peers.applied.acknowledgeable(self.ack_policy, (own, applied), members);
        self.confirmations.decided_up_to(last)
    }
}

fn acknowledge(leader: &mut Leader, up_to: LogIndex, effects: &mut Effects) {
    while let Some(entry) = leader.acknowledge(up_to) {
        let replies = entry.replies.into_iter().map(|(token, reply)| (token, reply, entry.index));
        effects.replies.extend(replies);
    }
}
