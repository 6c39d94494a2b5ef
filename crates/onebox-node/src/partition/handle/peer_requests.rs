//! Requests, responses and replica messages that arrive from other nodes and admin clients.

use std::sync::atomic::Ordering;

use onebox_replica::capabilities::moves::residences_version;
use onebox_replica::{Consistency, Input, PeerMessage, Read, Token};
use onebox_service::attempt::Reply;
use onebox_service::{Code, Format, Time};
use onebox_store::LogIndex;

use super::remote::Overview;
use super::requests::{ReplyTo, Sent};
use super::{PartitionHandle, PartitionStatus};
use crate::machine::mutex::lock;
use crate::peers::Responder;
use crate::peers::legacy::{AdminCommand, AdminCommandKind, admin_input};
use crate::peers::wire::{
    self, ApiKeysMessage, PeerRequest, PeerResponse, ReadMessage, ReplyMessage, RequestBody,
    StatusMessage,
};

impl PartitionHandle {
    /// Passes a message to the local replica. If the inbox is full, drops the message, and its
    /// sender repeats it.
    pub(crate) fn handle_replica_message(&self, message: PeerMessage) {
        self.expect_change();
        let _ = self.submit(Input::Peer(Box::new(message)));
        self.scheduler.schedule_turn();
    }

    /// Handles a request from another node or an admin client.
    pub(crate) fn handle_request(&self, mut responder: Responder, request: PeerRequest) {
        if let Some(RequestBody::Command(command)) = &request.body
            && let Some(reply) = self.inspect_vacant_key(command)
        {
            return self.respond(ReplyTo::Peer(responder), reply, LogIndex(0));
        }
        match request.body {
            Some(RequestBody::Attempt(attempt)) => self.submit_for_peer(responder, |token| {
                Ok(Input::Attempt(token, attempt.attempt(&**self.service())?))
            }),
            Some(RequestBody::Read(read)) => {
                responder.accepts_reports = read.accepts_reports;
                self.submit_for_peer(responder, |token| self.read_input(token, read))
            }
            Some(RequestBody::EndRead(token)) => self.end_read(&responder, Token(token)),
            Some(RequestBody::RequestStatus(id)) => self.submit_for_peer(responder, |token| {
                Ok(Input::RequestStatus(token, id.id(), id.tenant))
            }),
            Some(RequestBody::AdminCommand(command))
                if command.kind() == AdminCommandKind::Drain && command.node == self.local_node =>
            {
                self.stop_requests.notify_one();
                let done = Reply::Done { response: Vec::new(), repeated: false };
                self.respond(ReplyTo::Peer(responder), done, LogIndex(0));
            }
            Some(RequestBody::AdminCommand(command)) => {
                self.submit_for_peer(responder, |token| match self.shares_host(command) {
                    Some(message) => Err(Reply::refused(Code::FailedPrecondition, message)),
                    None => admin_input(token, command),
                })
            }
            Some(RequestBody::Status(())) => self.send_status(responder, 0),
            Some(RequestBody::SlowRequest(request)) => {
                // If the inbox is full, the sender's next report takes its place.
                let _ = self.submit(Input::SlowRequest(request));
                self.scheduler.schedule_turn();
                let done = Reply::Done { response: Vec::new(), repeated: false };
                self.respond(ReplyTo::Peer(responder), done, LogIndex(0));
            }
            Some(RequestBody::ApiKeys(())) => {
                let keys = self.newest_api_keys().1.to_vec();
                responder.respond(PeerResponse {
                    number: responder.number,
                    at: self.published().0,
                    time: self.last_entry_time().0,
                    reply: Some(ReplyMessage::ApiKeys(ApiKeysMessage { keys })),
                    phases: None,
                });
            }
            Some(RequestBody::Erasure(command)) if !command.begins && self.is_vacant() => {
                self.respond(ReplyTo::Peer(responder), self.vacant_erasure_status(), LogIndex(0));
            }
            Some(
                body @ (RequestBody::Command(_)
                | RequestBody::SetApiKey(_)
                | RequestBody::Timers(_)
                | RequestBody::Move(_)
                | RequestBody::Migrate(_)
                | RequestBody::Function(_)
                | RequestBody::ChangeQuota(_)
                | RequestBody::Usage(_)
                | RequestBody::Erasure(_)),
            ) => self.submit_for_peer(responder, |token| {
                Ok(Input::command(token, body.command().ok_or_else(wire::unsupported)?))
            }),
            Some(RequestBody::CreateCluster(_)) => {
                let cluster = self.peers.get().map_or("", |peers| peers.cluster());
                let node = self.local_node;
                let message = format!("node {node:x} belongs to the cluster {cluster} already");
                let refused = Reply::refused(Code::AlreadyExists, message);
                self.respond(ReplyTo::Peer(responder), refused, LogIndex(0));
            }
            Some(RequestBody::LeaderStatus(request)) => {
                self.respond(
                    ReplyTo::Peer(responder),
                    self.leader_status(request),
                    self.published(),
                );
            }
            // `Partitions` handles these.
            Some(
                RequestBody::Events(_)
                | RequestBody::AdminOperation(_)
                | RequestBody::Report(())
                | RequestBody::Holder(_)
                | RequestBody::Plan(())
                | RequestBody::Keyring(())
                | RequestBody::SetLeaving(_),
            )
            | None => self.respond(ReplyTo::Peer(responder), wire::unsupported(), LogIndex(0)),
        }
    }

    /// Responds with the status. `voters_promised` is 0 without the setting `replicas`.
    pub(crate) fn send_status(&self, responder: Responder, voters_promised: usize) {
        let voters_promised = voters_promised as u32;
        let status = StatusMessage { voters_promised, ..self.status_message() };
        responder.respond(PeerResponse {
            number: responder.number,
            at: self.published().0,
            time: self.last_entry_time().0,
            reply: Some(ReplyMessage::Status(Box::new(status))),
            phases: None,
        });
    }

    /// Adds an input to the scheduler's inbox and sends the reply to `responder`.
    fn submit_for_peer(
        &self,
        responder: Responder,
        input: impl FnOnce(Token) -> Result<Input, Reply>,
    ) {
        let mut requests = lock(&self.requests);
        let number = requests.add_sent(self.local_node, ReplyTo::Peer(responder));
        if let Err(reply) = input(Token(number)).and_then(|input| self.submit(input))
            && let Some(Sent { reply_to, .. }) = requests.sent.remove(&number)
        {
            drop(requests);
            return self.respond(reply_to, reply, LogIndex(0));
        }
        drop(requests);
        self.scheduler.schedule_turn();
    }

    fn read_input(&self, token: Token, read: ReadMessage) -> Result<Input, Reply> {
        let ReadMessage {
            tenant, method, body, at_least, timeout, any_replica, rerun, caller, ..
        } = read;
        let caller = caller.map_or_else(onebox_service::Caller::withheld, Into::into);
        let method = wire::find_method(&**self.service(), &method)?;
        let deadline = self.uptime().saturating_add(timeout);
        let consistency = if rerun {
            Consistency::Rerun
        } else if any_replica {
            Consistency::AtLeast(LogIndex(at_least))
        } else {
            Consistency::Linearizable
        };
        Ok(Input::Read(Read { token, tenant, method, caller, body, consistency, deadline }))
    }

    fn status_message(&self) -> StatusMessage {
        let own = StatusMessage {
            is_placed: self.is_placed(),
            archive_url: self.archive_url.get().cloned().unwrap_or_default(),
            has_expired_certificate: crate::peers::tls::has_expired_certificate(),
            ..self.replica_status_message()
        };
        if !self.is_remote() {
            return own;
        }
        let Overview { leader, term, members, is_paused, .. } = self.overview();
        let last = self.status().map_or(0, |status| status.replica.last.0);
        StatusMessage {
            is_remote: true,
            leader: leader.unwrap_or(0),
            term,
            last,
            committed: own.committed.min(last),
            is_changing: members.is_joint(),
            voters: members.voters,
            learners: members.learners,
            is_paused,
            ..own
        }
    }

    fn replica_status_message(&self) -> StatusMessage {
        let known = self.peers.get().map_or_else(Vec::new, |peers| peers.known());
        let outdated = self.peers.get().map_or_else(Vec::new, |peers| peers.outdated_clients());
        let format = self.format().to_field();
        let (health, partitions) = (self.health(), self.partitions());
        let Some(PartitionStatus {
            replica,
            members,
            digest,
            is_paused,
            is_fenced,
            is_copy,
            records_archive,
            ..
        }) = self.status()
        else {
            return StatusMessage {
                known,
                health: health.reason,
                is_ready: Some(health.ready),
                partitions,
                format,
                outdated,
                ..StatusMessage::default()
            };
        };
        // A rejoining replica never campaigns, so it keeps the id of a lost leader. That id would
        // block `cluster recover`.
        let leader = replica.leader.filter(|_| replica.has_active_leader || !replica.is_rejoining);
        let before_local = LogIndex(replica.local_from.0.saturating_sub(1));
        StatusMessage {
            leader: leader.map_or(0, |leader| leader.0),
            term: replica.term.0,
            applied: replica.applied.0,
            // The status is from the last tick, but a backup must contain all acknowledged writes.
            committed: replica.committed.max(self.published()).0,
            last: replica.last.max(self.published()).0,
            is_changing: members.is_joint(),
            voters: members.voters,
            learners: members.learners,
            known,
            health: health.reason,
            is_ready: Some(health.ready),
            digest,
            partitions,
            events_from: replica.events_from.0,
            events_missing: replica.events_missing,
            is_paused,
            is_fenced: Some(is_fenced),
            is_copy,
            records_archive,
            before_local: Some(Box::new((before_local, replica.hash_before_local).into())),
            last_term: replica.last_term.0,
            is_rejoining: replica.is_rejoining,
            archived: replica.archive.map(|archive| archive.end.index.0),
            is_archive_unread: replica.archive.is_some_and(|it| !it.has_stepped),
            rival: replica.archive.and_then(|it| it.rival).map(|it| it.0),
            archive_failures: replica.archive.unwrap_or_default().failures,
            has_damaged_entries: replica.has_damaged_entries,
            refuses_writes: replica.is_leader && replica.lacks_room,
            is_archive_behind: replica.is_archive_behind(),
            restorable_until: replica.restorable_until().unwrap_or_default().0,
            residences_version: self
                .published_view()
                .and_then(|view| residences_version(&view).ok())
                .unwrap_or(0),
            has_personal_fields: self.service().personal_fields().is_some(),
            format,
            outdated,
            ..StatusMessage::default()
        }
    }

    /// Returns the format of the published state.
    pub(crate) fn format(&self) -> Format {
        self.overview().format
    }

    /// Explains why a node must not become a voter: another voter is on the same host.
    fn shares_host(&self, command: AdminCommand) -> Option<String> {
        let PartitionStatus { replica, members, .. } = self.status()?;
        if command.kind() != AdminCommandKind::Promote
            || command.allow_same_host
            || !replica.is_leader
        {
            return None;
        }
        let node = command.node;
        let (voter, host) = self.peers.get()?.voter_on_same_host(node, &members.voters)?;
        Some(format!(
            "node {node:x} is on the same host ({host}) as the voter {voter:x}, whose loss would \
             cost two votes; run it on another host, or allow it with: cluster promote {node:x} \
             --same-host"
        ))
    }

    /// Handles a response from another node.
    pub(crate) fn handle_response(&self, node: u64, response: PeerResponse) {
        lock(&self.requests).client.observe_log_time(Time(response.time));
        let PeerResponse { number, at, reply, phases, .. } = response;
        if let Some(ReplyMessage::Running(token)) = reply {
            return self.handle_running_read(node, number, token);
        }
        self.remote_published.fetch_max(at, Ordering::AcqRel);
        match reply.map(|reply| reply.decode(self.schema())) {
            Some(Ok(reply)) => {
                let (mut requests, reply) =
                    (lock(&self.requests), (Token(number), reply, LogIndex(at)));
                self.deliver_reply(&mut requests, self.now(), node, reply, phases);
            }
            Some(Err(request_status)) => self.handle_request_status(node, number, request_status),
            None => {
                let why = "the leader runs a newer build, whose reply is not understood";
                self.handle_reply(node, number, Reply::Unknown(why.to_owned()), LogIndex(0))
            }
        }
        self.scheduler.schedule_turn();
    }

    /// Handles the end of the connection to a node.
    pub(crate) fn handle_disconnect(&self, node: u64) {
        self.expect_change();
        let why = "the connection to the leader ended before its reply";
        self.fail_requests_to(node, &Reply::Unknown(why.to_owned()));
        self.scheduler.schedule_turn();
    }
}
