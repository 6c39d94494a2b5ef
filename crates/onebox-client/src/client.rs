//! The client's state machine. Its inputs are calls, replies and the passing of time. Its effects
//! are attempts, which the host sends, and the results of calls.

use std::collections::BTreeMap;

use onebox_service::attempt::{Attempt, Command, Reply, RequestId, Sequence, SessionId};
use onebox_service::mutant::mutant;
use onebox_service::{Backoff, Code, Refusal, Time};

use crate::calls::{Call, Calls};
use crate::{
    ATTEMPT_TIMEOUT_MICROS, CALLS_MAX, KEEP_ALIVE_MICROS, NEW_SESSION_WINDOW, RETRY_FIRST_MICROS,
    RETRY_MAX_MICROS,
};

const RETRY: Backoff = Backoff { first: RETRY_FIRST_MICROS, max: RETRY_MAX_MICROS };

/// Identifies a call. The host chooses the id, and never reuses an id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// The time on both clocks of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Microseconds since the process started. Callers' deadlines use this clock, which never
    /// jumps.
    pub uptime: u64,
    /// The estimated log time of the partition. Deadlines of attempts use this clock.
    pub log: Time,
}

/// An input of the client.
#[derive(Debug)]
pub enum Input {
    /// A new call, and the uptime of its deadline.
    Call(CallId, Command, u64),
    /// A replica's reply to an attempt.
    Reply(RequestId, Reply),
    /// Time has passed.
    Tick,
    /// A leader is available: scheduled retries are sent immediately.
    RetryNow,
    /// The local node has stopped. No further replies will arrive.
    NodeStopped(String),
}

/// An effect for the host to perform.
#[derive(Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send an attempt to a replica. The reply is the input [`Input::Reply`].
    Send(Attempt),
    /// Return the result of a call.
    Complete(CallId, CallResult),
}

/// The result of a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CallResult {
    /// The request id, with which the status can be queried. `None` if the request was never sent.
    pub id: Option<RequestId>,
    /// The outcome.
    pub outcome: Outcome,
}

/// The outcome of a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The request took effect.
    Done {
        /// The encoded response.
        response: Vec<u8>,
        /// The response was returned before, to another request with the same idempotency key.
        repeated: bool,
    },
    /// The request had no effect, unless the code is `UNKNOWN`, `DEADLINE_EXCEEDED` or `DATA_LOSS`.
    Refused(Refusal),
    /// The request had no effect. This is the refusal of another one with the same idempotency key.
    RefusedEarlier(Refusal),
    /// The request had no effect because a queue is full.
    Overloaded,
}

/// The client of one partition. See the crate's documentation.
pub struct Client {
    /// The session for new requests.
    current: Option<SessionId>,
    /// The current session, and earlier ones with requests in progress.
    sessions: BTreeMap<SessionId, Calls>,
    /// Sessions that were left because of a wide window, and the uptime until which they are reused.
    reusable: BTreeMap<SessionId, u64>,
    /// True while an attempt to open a session is in progress.
    is_opening: bool,
    /// The uptime from which a session may be opened again.
    open_at: u64,
    /// Calls that wait for a session.
    unnumbered: Vec<(CallId, Command, u64)>,
    /// The uptime at which the current session was opened or last kept alive.
    touched: u64,
    effects: Vec<Effect>,
    /// True if attempts and replies can be lost. The client then resends attempts without a reply.
    is_lossy: bool,
}

/// The session and sequence of the attempt that opens a session.
const OPENING: (SessionId, Sequence) = (SessionId(0), Sequence(0));
/// Microseconds after which replicas reject an attempt to open a session.
const OPENING_TIMEOUT_MICROS: u64 = 10_000_000;
/// The end of an error message about a request with an unknown outcome. The message cannot contain
/// the id itself, because only the node can format request ids.
const QUERY_OUTCOME: &str =
    "query GET /onebox/v1/requests/ID with the Onebox-Request-Id of this response";

impl Default for Client {
    fn default() -> Client {
        Client::new()
    }
}

impl Client {
    /// Creates a client whose attempts always get a reply. The first call opens a session.
    pub fn new() -> Client {
        Client {
            current: None,
            sessions: BTreeMap::new(),
            reusable: BTreeMap::new(),
            is_opening: false,
            open_at: 0,
            unnumbered: Vec::new(),
            touched: 0,
            effects: Vec::new(),
            is_lossy: false,
        }
    }

    /// Creates a client that resends attempts without a reply, because messages can be lost.
    pub fn over_a_network() -> Client {
        Client { is_lossy: true, ..Client::new() }
    }

    /// Handles an input. Returns the effects to perform.
    pub fn step(&mut self, now: Now, input: Input) -> Vec<Effect> {
        self.step_in_place(now, input).collect()
    }

    /// Like [`step`](Self::step), without an allocation for the effects.
    pub(crate) fn step_in_place(&mut self, now: Now, input: Input) -> std::vec::Drain<'_, Effect> {
        match input {
            Input::Call(id, command, deadline) => self.call(now, id, command, deadline),
            Input::Reply(id, reply) if (id.session, id.sequence) == OPENING => {
                self.session_reply(now, reply)
            }
            Input::Reply(id, reply) => self.reply(now, id, reply),
            Input::Tick => self.tick(now),
            Input::RetryNow => {
                self.sessions.values_mut().for_each(|calls| calls.retry_now(now.uptime));
                if !self.is_opening {
                    self.open_at = self.open_at.min(now.uptime);
                }
                self.tick(now);
            }
            Input::NodeStopped(why) => self.node_stopped(&why),
        }
        self.effects.drain(..)
    }

    fn call(&mut self, now: Now, id: CallId, command: Command, deadline: u64) {
        let in_progress: usize = self.sessions.values().map(Calls::len).sum();
        if in_progress + self.unnumbered.len() >= CALLS_MAX {
            return self.complete(id, None, Outcome::Overloaded);
        }
        match self.current {
            Some(session) => self.number(now, session, Some(id), command, deadline),
            None => {
                self.unnumbered.push((id, command, deadline));
                self.open_session(now);
            }
        }
    }

    /// Assigns the next sequence number of a session to a request, and sends it.
    fn number(
        &mut self,
        now: Now,
        session: SessionId,
        id: Option<CallId>,
        command: Command,
        deadline: u64,
    ) {
        let call = Call {
            id,
            command: Some(command),
            deadline,
            not_after: now.log.plus_micros(deadline.saturating_sub(now.uptime)),
            sent_at: now.uptime,
            retry_at: None,
            failures: 0,
            is_ambiguous: false,
            outcome: None,
        };
        let calls = self.sessions.entry(session).or_default();
        let sequence = calls.add(call);
        let window = calls.window();
        self.send(now, session, sequence);
        if window > NEW_SESSION_WINDOW {
            // While an old request is in progress, the client cannot acknowledge the responses to
            // later ones, and the replicas must keep them. New requests therefore use another
            // session.
            self.leave_session(now, session);
        }
    }

    /// Prefers an earlier session to a new one. The backlog of a tenant widens the window again and
    /// again, and each new session would occupy the replicas until it expires.
    fn leave_session(&mut self, now: Now, session: SessionId) {
        self.reusable.insert(session, now.uptime.saturating_add(KEEP_ALIVE_MICROS));
        let has_room = |(id, until): &(&SessionId, &u64)| {
            let calls = self.sessions.get(id).filter(|_| now.uptime < **until);
            calls.is_some_and(|calls| calls.window() < NEW_SESSION_WINDOW / 2)
        };
        match self.reusable.iter().find(has_room) {
            Some((earlier, _)) => self.current = Some(*earlier),
            None => self.open_session(now),
        }
    }

    fn send(&mut self, now: Now, session: SessionId, sequence: u64) {
        let Some(calls) = self.sessions.get_mut(&session) else { return };
        let acknowledged_below = Sequence(calls.acknowledged_below());
        let Some(call) = calls.get_mut(sequence) else { return };
        let Some(command) = call.command.clone() else { return };
        call.retry_at = None;
        call.sent_at = now.uptime;
        let id = RequestId { session, sequence: Sequence(sequence), not_after: call.not_after };
        self.effects.push(Effect::Send(Attempt { id, acknowledged_below, command }));
    }

    fn open_session(&mut self, now: Now) {
        if self.is_opening || now.uptime < self.open_at {
            return;
        }
        self.is_opening = true;
        if self.is_lossy {
            self.open_at = now.uptime.saturating_add(ATTEMPT_TIMEOUT_MICROS);
        }
        let id = RequestId {
            session: OPENING.0,
            sequence: OPENING.1,
            not_after: now.log.plus_micros(OPENING_TIMEOUT_MICROS),
        };
        self.effects.push(Effect::Send(Attempt {
            id,
            acknowledged_below: Sequence(0),
            command: Command::OpenSession,
        }));
    }

    fn session_reply(&mut self, now: Now, reply: Reply) {
        self.is_opening = false;
        match reply {
            Reply::Opened(session) => {
                self.current = Some(session);
                self.touched = now.uptime;
                self.open_at = now.uptime;
                self.sessions.insert(session, Calls::default());
                self.remove_idle_sessions();
                for (id, command, deadline) in std::mem::take(&mut self.unnumbered) {
                    self.number(now, session, Some(id), command, deadline);
                }
            }
            // The session table is full, which will not change soon. Waiting calls fail now.
            Reply::Refused(refusal) => {
                self.open_at = now.uptime.saturating_add(RETRY_MAX_MICROS);
                if let Some(calls) =
                    self.current.and_then(|session| self.sessions.get_mut(&session))
                {
                    calls.clear_retained();
                }
                for (id, _, _) in std::mem::take(&mut self.unnumbered) {
                    self.complete(id, None, Outcome::Refused(refusal.clone()));
                }
            }
            // The client retries later. If the leader did open a session, that session expires
            // unused.
            Reply::Done { .. }
            | Reply::NoChange(_)
            | Reply::RefusedEarlier(_)
            | Reply::Overloaded
            | Reply::Withdrawn
            | Reply::Retry(_)
            | Reply::NotLeader(_)
            | Reply::Unknown(_)
            | Reply::SessionGone => {
                self.open_at = now.uptime.saturating_add(RETRY_MAX_MICROS);
            }
        }
    }

    /// Removes earlier sessions without requests in progress from the client. The replicas keep the
    /// responses of these sessions until the sessions expire.
    fn remove_idle_sessions(&mut self) {
        let current = self.current;
        self.sessions.retain(|session, calls| {
            Some(*session) == current || calls.len() > 0 || self.reusable.contains_key(session)
        });
    }

    fn reply(&mut self, now: Now, id: RequestId, reply: Reply) {
        if matches!(
            reply,
            Reply::Done { .. } | Reply::NoChange(_) | Reply::Refused(_) | Reply::RefusedEarlier(_)
        ) && let Some(calls) = self.sessions.get_mut(&id.session)
        {
            calls.count_answer(id.sequence.0, now.uptime);
        }
        match reply {
            Reply::Done { response, repeated } => {
                // A retry of this call can return the response of its own earlier attempt. The
                // caller has not received that response yet, so it does not count as repeated.
                let repeated = repeated
                    && self.call_mut(id).is_some_and(|call| call.has_key() && !call.is_ambiguous);
                self.finish(id, Outcome::Done { response, repeated });
            }
            // This attempt had no effect, but an earlier one may have.
            Reply::Overloaded if self.is_ambiguous(id) => self.retry_later(now, id, true),
            // An erasure deletes the stored responses, so a withdrawal proves nothing. It can still
            // return a response that is not deleted yet.
            Reply::Refused(refusal) if refusal.is_tenant_erased() && self.is_ambiguous(id) => {
                let message =
                    format!("the request may or may not have taken effect: {}", refusal.message);
                let outcome = Outcome::Refused(Refusal::platform(Code::Unknown, message));
                self.finish_without_effect(now, id, outcome)
            }
            // The request is in the log with an unconfirmed result, so a withdrawal is impossible.
            Reply::Refused(refusal)
                if refusal.code == Code::DataLoss && refusal.kind.is_empty() =>
            {
                self.finish(id, Outcome::Refused(refusal))
            }
            Reply::Refused(refusal) => {
                self.finish_without_effect(now, id, Outcome::Refused(refusal))
            }
            Reply::RefusedEarlier(refusal) => {
                self.finish_without_effect(now, id, Outcome::RefusedEarlier(refusal))
            }
            Reply::NoChange(response) => {
                self.finish_without_effect(now, id, Outcome::Done { response, repeated: false })
            }
            Reply::Withdrawn => self.withdrawn(id),
            Reply::Overloaded => self.finish(id, Outcome::Overloaded),
            Reply::Retry(_) | Reply::NotLeader(_) => self.retry_later(now, id, false),
            Reply::Unknown(_) => self.retry_later(now, id, true),
            Reply::SessionGone => self.session_gone(now, id),
            Reply::Opened(_) => {
                panic!("request {id} got the reply Opened, but it does not open a session")
            }
        }
        if Some(id.session) != self.current {
            self.remove_idle_sessions();
        }
    }

    pub(crate) fn call_mut(&mut self, id: RequestId) -> Option<&mut Call> {
        self.sessions.get_mut(&id.session)?.get_mut(id.sequence.0)
    }

    fn is_ambiguous(&mut self, id: RequestId) -> bool {
        self.call_mut(id).is_some_and(|call| call.is_ambiguous)
    }

    fn finish(&mut self, id: RequestId, outcome: Outcome) {
        let call = self.sessions.get_mut(&id.session).and_then(|calls| calls.remove(id.sequence.0));
        // A call that passed its deadline has its result already.
        if let Some(Call { id: Some(call), .. }) = call {
            self.complete(call, Some(id), outcome);
        }
    }

    /// Returns the outcome of an attempt that changed nothing. If an earlier attempt may still be
    /// in the network, the client first withdraws the request. This prevents the timeline:
    ///
    /// 1. The first attempt is delayed in the network.
    /// 2. The second attempt is refused, and the caller gets the refusal.
    /// 3. The first attempt arrives and takes effect.
    fn finish_without_effect(&mut self, now: Now, id: RequestId, outcome: Outcome) {
        match self.call_mut(id) {
            Some(call)
                if call.is_ambiguous
                    && call.command.is_some()
                    && !mutant("earlier attempt not withdrawn") =>
            {
                call.command = Some(Command::Withdraw);
                call.outcome = Some(outcome);
                self.send(now, id.session, id.sequence.0);
            }
            _ => self.finish(id, outcome),
        }
    }

    fn withdrawn(&mut self, id: RequestId) {
        let outcome = self.call_mut(id).and_then(|call| call.outcome.take());
        let message = "the request was withdrawn; nothing changed";
        self.finish(
            id,
            outcome.unwrap_or_else(|| Outcome::Refused(Refusal::platform(Code::Aborted, message))),
        );
    }

    fn retry_later(&mut self, now: Now, id: RequestId, is_ambiguous: bool) {
        let is_lossy = self.is_lossy;
        let Some(call) = self.call_mut(id) else { return };
        call.is_ambiguous |= is_ambiguous;
        if call.id.is_some() {
            let backoff = RETRY.delay(call.failures);
            let jitter = if is_lossy { jitter(id.session, backoff) } else { 0 };
            call.retry_at = Some(now.uptime.saturating_add(backoff - jitter));
            call.failures = call.failures.saturating_add(1);
        } else if let Some(calls) = self.sessions.get_mut(&id.session) {
            calls.remove(id.sequence.0);
        }
    }

    /// Handles an expired or closed session. Requests that certainly had no effect move to a new
    /// session. The others have an unknown outcome.
    fn session_gone(&mut self, now: Now, replied: RequestId) {
        if self.current == Some(replied.session) {
            self.current = None;
        }
        let Some(mut calls) = self.sessions.remove(&replied.session) else { return };
        for (sequence, call) in calls.drain() {
            let Some(call_id) = call.id else { continue };
            // A call whose last attempt has no reply may have taken effect before the session
            // ended.
            let has_no_reply = call.retry_at.is_none() && sequence != replied.sequence.0;
            match call.command {
                Some(command) if !call.is_ambiguous && !has_no_reply => {
                    self.unnumbered.push((call_id, command, call.deadline))
                }
                Some(_) | None => {
                    let id = RequestId {
                        session: replied.session,
                        sequence: Sequence(sequence),
                        not_after: call.not_after,
                    };
                    self.complete(call_id, Some(id), unknown("its session has expired"));
                }
            }
        }
        match self.current {
            None => self.open_session(now),
            Some(session) => {
                for (id, command, deadline) in std::mem::take(&mut self.unnumbered) {
                    self.number(now, session, Some(id), command, deadline);
                }
            }
        }
    }

    fn tick(&mut self, now: Now) {
        self.expire_unnumbered(now);
        if self.is_lossy && self.is_opening && now.uptime >= self.open_at {
            // The attempt or its reply was lost. If a second session is opened, the first expires.
            self.is_opening = false;
        }
        if self.current.is_none() && !self.unnumbered.is_empty() {
            self.open_session(now);
        }
        let sessions: Vec<SessionId> = self.sessions.keys().copied().collect();
        for session in sessions {
            let Some(calls) = self.sessions.get_mut(&session) else { continue };
            calls.expire_retained(now.uptime);
            if self.is_lossy {
                calls.time_out_attempts(now.uptime);
            }
            let (late, due) = (calls.past_deadline(now.uptime), calls.due_retries(now.uptime));
            for sequence in late {
                self.exceed_deadline(now, session, sequence);
            }
            for sequence in due {
                self.send(now, session, sequence);
            }
        }
        self.reusable.retain(|_, until| now.uptime < *until);
        self.remove_idle_sessions();
        if let Some(session) = self.current
            && self.touched.saturating_add(KEEP_ALIVE_MICROS) <= now.uptime
        {
            // If this keep-alive fails, the client sends the next one after the same interval.
            self.touched = now.uptime;
            self.number(
                now,
                session,
                None,
                Command::TouchSession,
                now.uptime.saturating_add(KEEP_ALIVE_MICROS),
            );
        }
    }

    fn expire_unnumbered(&mut self, now: Now) {
        let late: Vec<_> =
            self.unnumbered.extract_if(.., |(_, _, deadline)| *deadline <= now.uptime).collect();
        for (id, _, _) in late {
            let message = "the node was not ready before the deadline; nothing changed";
            let refusal = Refusal::platform(Code::DeadlineExceeded, message);
            self.complete(id, None, Outcome::Refused(refusal));
        }
    }

    fn exceed_deadline(&mut self, now: Now, session: SessionId, sequence: u64) {
        let Some(calls) = self.sessions.get_mut(&session) else { return };
        let Some(call) = calls.get_mut(sequence) else { return };
        let Some(call_id) = call.id.take() else { return };
        call.command = None;
        let id = RequestId { session, sequence: Sequence(sequence), not_after: call.not_after };
        let (has_reply, is_ambiguous) = (call.retry_at.is_some(), call.is_ambiguous);
        if has_reply || self.is_lossy {
            // A further reply may never arrive, so the request is removed now.
            calls.remove(sequence);
        }
        let message = if has_reply && !is_ambiguous {
            "the node could not accept the request before the deadline; nothing changed".to_owned()
        } else {
            calls.retain_status(sequence, now.uptime);
            format!("no response before the deadline; {QUERY_OUTCOME}")
        };
        let refusal = Refusal::platform(Code::DeadlineExceeded, message);
        self.complete(call_id, Some(id), Outcome::Refused(refusal));
    }

    fn node_stopped(&mut self, why: &str) {
        for (id, _, _) in std::mem::take(&mut self.unnumbered) {
            self.complete(id, None, unavailable(why));
        }
        for (session, mut calls) in std::mem::take(&mut self.sessions) {
            for (sequence, call) in calls.drain() {
                let Some(call_id) = call.id else { continue };
                let id =
                    RequestId { session, sequence: Sequence(sequence), not_after: call.not_after };
                // The request certainly had no effect if the reply to each attempt stated so.
                let had_no_effect = call.retry_at.is_some() && !call.is_ambiguous;
                let outcome = if had_no_effect { unavailable(why) } else { unknown(why) };
                self.complete(call_id, Some(id), outcome);
            }
        }
        self.current = None;
    }

    fn complete(&mut self, call: CallId, id: Option<RequestId>, outcome: Outcome) {
        self.effects.push(Effect::Complete(call, CallResult { id, outcome }));
    }
}

/// Returns up to half of a backoff. Nodes then resend at different times, and the requests of one
/// session keep their order.
fn jitter(session: SessionId, backoff: u64) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(&session.0.to_le_bytes(), backoff) % (backoff / 2)
}

fn unknown(why: &str) -> Outcome {
    let message = format!("the request may or may not have taken effect ({why}); {QUERY_OUTCOME}");
    Outcome::Refused(Refusal::platform(Code::Unknown, message))
}

fn unavailable(why: &str) -> Outcome {
    Outcome::Refused(Refusal::platform(Code::Unavailable, format!("{why}; nothing changed")))
}
