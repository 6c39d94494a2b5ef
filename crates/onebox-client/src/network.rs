//! A client of a partition with several nodes: selects the node for each attempt, and retries reads
//! until a node answers them.

use std::collections::BTreeMap;

use onebox_service::Time;
use onebox_service::attempt::{Attempt, Command, Reply, RequestId};

use crate::{
    BUSY_READ_TIMEOUT_MICROS, CallId, CallResult, Client, Effect, Input, Now, READ_RETRY_MICROS,
    READ_TIMEOUT_MICROS, RUNNING_READ_TIMEOUT_MICROS, Routes, SILENCE_MICROS,
};

/// An effect for the host to perform. `R` is the type of a read.
#[derive(Debug)]
pub enum NetworkEffect<R> {
    /// Send an attempt to a node. The reply goes to [`NetworkClient::reply`].
    SendAttempt {
        /// The node.
        to: u64,
        /// The attempt.
        attempt: Attempt,
    },
    /// Send a read to a node. The reply goes to [`NetworkClient::read_reply`].
    SendRead {
        /// The node.
        to: u64,
        /// The number of the read.
        number: u64,
        /// The read.
        read: R,
    },
    /// Return the result of a call.
    Complete(CallId, CallResult),
    /// Return the reply to a read, or `None` after its deadline.
    CompleteRead(u64, Option<Reply>),
}

/// The node to which a read is sent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadTarget {
    /// The leader.
    Leader,
    /// The first node of the list, usually the local one.
    Nearest,
}

struct PendingRead<R> {
    read: R,
    /// The node to which the read was sent last.
    node: u64,
    deadline: u64,
    /// The uptime at which the read was sent last.
    sent_at: u64,
    /// The uptime at which the read is sent again.
    send_at: u64,
    /// The time to wait for a reply before the read is sent again, in microseconds. The timeout
    /// doubles with each retry, because repeated reads would make a slow node slower.
    timeout: u64,
    /// True if no reply has arrived since the read was last sent.
    is_unanswered: bool,
}

/// A client over a network. See the module's documentation.
pub struct NetworkClient<R> {
    client: Client,
    routes: Routes,
    calls: usize,
    reads: BTreeMap<u64, PendingRead<R>>,
    /// The uptime at which the client sent the first attempt after the last reply. `None` if it has
    /// sent no attempt since that reply.
    unanswered_since: Option<u64>,
    /// The uptime of the last result of a read from each node.
    read_result_at: BTreeMap<u64, u64>,
    log_time: Time,
}

impl<R: Clone> NetworkClient<R> {
    /// Creates a client of these nodes, which starts with the first one.
    ///
    /// # Panics
    /// If `nodes` is empty.
    pub fn new(nodes: Vec<u64>) -> NetworkClient<R> {
        NetworkClient {
            client: Client::over_a_network(),
            routes: Routes::new(nodes),
            calls: 0,
            reads: BTreeMap::new(),
            unanswered_since: None,
            read_result_at: BTreeMap::new(),
            log_time: Time(0),
        }
    }

    /// The number of calls and reads in progress.
    pub fn pending(&self) -> usize {
        self.calls + self.reads.len()
    }

    /// Records the partition's log time from a reply. The log time may be ahead of the local clock.
    pub fn observe_log_time(&mut self, log_time: Time) {
        self.log_time = self.log_time.max(log_time);
    }

    fn with_log_time(&self, now: Now) -> Now {
        Now { log: self.log_time.max(now.log), ..now }
    }

    /// Starts a call with a deadline in uptime.
    pub fn call(
        &mut self,
        now: Now,
        id: CallId,
        command: Command,
        deadline: u64,
    ) -> Vec<NetworkEffect<R>> {
        self.calls += 1;
        self.step(now, Input::Call(id, command, deadline))
    }

    /// Starts a read with a deadline in uptime. The caller never reuses `number`. Retries go to the
    /// leader.
    pub fn read(
        &mut self,
        now: Now,
        number: u64,
        read: R,
        target: ReadTarget,
        deadline: u64,
    ) -> Vec<NetworkEffect<R>> {
        let to = match target {
            ReadTarget::Leader => self.routes.target(),
            ReadTarget::Nearest => self.routes.nearest(),
        };
        let pending = PendingRead {
            read: read.clone(),
            node: to,
            deadline,
            sent_at: now.uptime,
            send_at: now.uptime + READ_TIMEOUT_MICROS,
            timeout: READ_TIMEOUT_MICROS,
            is_unanswered: true,
        };
        self.reads.insert(number, pending);
        vec![NetworkEffect::SendRead { to, number, read }]
    }

    /// Handles a change of leader: sends all scheduled retries to the new leader immediately.
    pub fn leader_changed(&mut self, now: Now, leader: u64) -> Vec<NetworkEffect<R>> {
        self.routes.redirect(self.routes.target(), Some(leader));
        for read in self.reads.values_mut().filter(|read| !read.is_unanswered) {
            read.send_at = now.uptime;
        }
        let mut effects = self.step(now, Input::RetryNow);
        effects.extend(self.tick(now));
        effects
    }

    /// Returns true if no call and no read waits, so that a tick is not urgent.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.calls == 0 && self.reads.is_empty()
    }

    /// Handles the passing of time: deadlines, timeouts and retries.
    pub fn tick(&mut self, now: Now) -> Vec<NetworkEffect<R>> {
        if self.calls == 0 {
            self.unanswered_since = None;
        } else if self
            .unanswered_since
            .is_some_and(|since| now.uptime.saturating_sub(since) > SILENCE_MICROS)
        {
            self.routes.avoid(self.routes.target());
            self.unanswered_since = None;
        }
        let mut effects = self.step(now, Input::Tick);
        let late: Vec<u64> = self
            .reads
            .iter()
            .filter(|(_, read)| read.deadline <= now.uptime)
            .map(|(number, _)| *number)
            .collect();
        for number in late {
            effects.extend(self.complete_read(number, None));
        }
        self.wait_for_busy_nodes(now.uptime);
        let target = self.routes.target();
        let is_silent = self
            .reads
            .values()
            .any(|read| read.is_unanswered && read.node == target && read.send_at <= now.uptime);
        if is_silent {
            self.routes.avoid(target);
        }
        for (number, read) in &mut self.reads {
            if read.send_at <= now.uptime {
                if read.is_unanswered {
                    read.timeout = read.timeout.saturating_mul(2);
                }
                (read.send_at, read.is_unanswered) =
                    (now.uptime.saturating_add(read.timeout), true);
                read.node = self.routes.target();
                read.sent_at = now.uptime;
                effects.push(NetworkEffect::SendRead {
                    to: read.node,
                    number: *number,
                    read: read.read.clone(),
                });
            }
        }
        effects
    }

    /// Postpones the copies of reads whose node answers other reads, and so is only busy.
    fn wait_for_busy_nodes(&mut self, uptime: u64) {
        self.read_result_at.retain(|_, at| uptime < *at + READ_TIMEOUT_MICROS);
        for read in self.reads.values_mut().filter(|read| read.is_unanswered) {
            if let Some(at) = self.read_result_at.get(&read.node) {
                let until = (at + READ_TIMEOUT_MICROS).min(read.sent_at + BUSY_READ_TIMEOUT_MICROS);
                read.send_at = read.send_at.max(until);
            }
        }
    }

    /// Handles a node's reply to an attempt.
    pub fn reply(
        &mut self,
        now: Now,
        from: u64,
        id: RequestId,
        reply: Reply,
    ) -> Vec<NetworkEffect<R>> {
        self.unanswered_since = None;
        match &reply {
            Reply::NotLeader(leader) => self.routes.redirect(from, *leader),
            Reply::Retry(_) | Reply::Unknown(_) => self.routes.avoid(from),
            Reply::Done { .. }
            | Reply::NoChange(_)
            | Reply::RefusedEarlier(_)
            | Reply::Opened(_)
            | Reply::Refused(_)
            | Reply::Withdrawn
            | Reply::Overloaded
            | Reply::SessionGone => {}
        }
        self.step(now, Input::Reply(id, reply))
    }

    /// Returns the call that waits for a request.
    pub fn call_of(&mut self, id: RequestId) -> Option<CallId> {
        self.client.call_mut(id)?.id
    }

    /// Handles the reply `Overloaded` for a call that should wait instead of fail: sends the request
    /// again after its backoff.
    pub fn postpone(&mut self, now: Now, id: RequestId) -> Vec<NetworkEffect<R>> {
        self.unanswered_since = None;
        self.step(now, Input::Reply(id, Reply::Retry("the queue is full")))
    }

    /// The node that gets a read with [`ReadTarget::Nearest`] first.
    pub fn nearest(&self) -> u64 {
        self.routes.nearest()
    }

    /// The node for the next attempt: the leader, if it is known.
    pub fn target(&self) -> u64 {
        self.routes.target()
    }

    /// Handles a `NotLeader` reply to a message that this client did not send.
    pub fn redirect(&mut self, from: u64, leader: Option<u64>) {
        self.routes.redirect(from, leader);
    }

    /// Replaces the list of nodes. The target stays the same if the new list contains it.
    ///
    /// # Panics
    /// If `nodes` is empty.
    pub fn set_nodes(&mut self, nodes: Vec<u64>) {
        let target = self.routes.target();
        self.routes = Routes::new(nodes);
        self.routes.redirect(self.routes.target(), Some(target));
    }

    /// Completes all calls and reads after the local node has stopped.
    pub fn node_stopped(&mut self, now: Now, why: String) -> Vec<NetworkEffect<R>> {
        let mut effects = self.step(now, Input::NodeStopped(why));
        let reads: Vec<u64> = self.reads.keys().copied().collect();
        effects.extend(reads.into_iter().filter_map(|number| {
            self.complete_read(number, Some(Reply::Retry("this node has stopped")))
        }));
        effects
    }

    /// Handles a node's reply to a read.
    pub fn read_reply(
        &mut self,
        now: Now,
        from: u64,
        number: u64,
        reply: Reply,
    ) -> Vec<NetworkEffect<R>> {
        let was_sent_elsewhere = self.reads.get(&number).is_some_and(|read| read.node != from);
        match reply {
            Reply::Overloaded if was_sent_elsewhere => Vec::new(),
            // Retry on the leader, which may have capacity.
            Reply::Overloaded if from != self.routes.target() => {
                self.retry_read(now, number);
                Vec::new()
            }
            // A retry would add to the overload of the leader.
            Reply::Done { .. } | Reply::Refused(_) | Reply::Overloaded => {
                self.read_result_at.insert(from, now.uptime);
                self.complete_read(number, Some(reply)).into_iter().collect()
            }
            Reply::NotLeader(leader) => {
                self.routes.redirect(from, leader);
                self.retry_read(now, number);
                Vec::new()
            }
            Reply::Retry(_)
            | Reply::Unknown(_)
            | Reply::NoChange(_)
            | Reply::RefusedEarlier(_)
            | Reply::Withdrawn
            | Reply::SessionGone
            | Reply::Opened(_) => {
                self.routes.avoid(from);
                self.retry_read(now, number);
                Vec::new()
            }
        }
    }

    /// Handles a node's report that it still works on a read, which is then not sent again.
    pub fn read_is_running(&mut self, now: Now, from: u64, number: u64) {
        if let Some(read) = self.reads.get_mut(&number) {
            read.node = from;
            read.is_unanswered = true;
            read.send_at = read.send_at.max(now.uptime + RUNNING_READ_TIMEOUT_MICROS);
        }
    }

    /// Forgets a read whose caller has gone. It gets no effect [`NetworkEffect::CompleteRead`].
    pub fn abandon_read(&mut self, number: u64) {
        self.reads.remove(&number);
    }

    fn retry_read(&mut self, now: Now, number: u64) {
        if let Some(read) = self.reads.get_mut(&number) {
            (read.send_at, read.is_unanswered) =
                (read.send_at.min(now.uptime + READ_RETRY_MICROS), false);
        }
    }

    fn complete_read(&mut self, number: u64, reply: Option<Reply>) -> Option<NetworkEffect<R>> {
        self.reads.remove(&number)?;
        Some(NetworkEffect::CompleteRead(number, reply))
    }

    fn step(&mut self, now: Now, input: Input) -> Vec<NetworkEffect<R>> {
        let effects = self.client.step_in_place(self.with_log_time(now), input);
        let network_effect = |effect| match effect {
            Effect::Send(attempt) => {
                self.unanswered_since.get_or_insert(now.uptime);
                NetworkEffect::SendAttempt { to: self.routes.target(), attempt }
            }
            Effect::Complete(id, result) => {
                self.calls -= 1;
                NetworkEffect::Complete(id, result)
            }
        };
        effects.map(network_effect).collect()
    }
}
