//! Connects the measurements of a partition with the messages that wait for a reply.

use std::collections::HashMap;
use std::sync::Arc;

use onebox_client::{NetworkEffect, Now};
use onebox_replica::Token;
use onebox_service::attempt::RequestId;
use onebox_store::LogIndex;

use super::PartitionHandle;
use super::requests::{ReplyTo, Requests, Sent};
use crate::telemetry::traces::Tracer;
use crate::telemetry::traces::phases::{Execution, Timing};

/// Identifies a write or a read of this node across its attempts.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum RequestKey {
    Write { session: u64, sequence: u64 },
    Read(u64),
}

impl RequestKey {
    pub(super) fn of_write(id: RequestId) -> RequestKey {
        RequestKey::Write { session: id.session.0, sequence: id.sequence.0 }
    }
}

impl Sent {
    pub(super) fn key(&self) -> Option<RequestKey> {
        match self.reply_to {
            ReplyTo::Attempt(id) => Some(RequestKey::of_write(id)),
            ReplyTo::Read(number) => Some(RequestKey::Read(number)),
            ReplyTo::RequestStatus(_) | ReplyTo::Task(_) | ReplyTo::Peer(_) => None,
        }
    }
}

impl Requests {
    pub(super) fn set_execution(&mut self, token: Token, execution: Execution) {
        if let Some(sent) = self.sent.get_mut(&token.0) {
            sent.execution = Some(execution);
        }
    }
}

impl PartitionHandle {
    pub(crate) fn set_tracer(&self, tracer: Arc<Tracer>) {
        assert!(self.tracer.set(tracer).is_ok(), "the tracer is set once");
    }

    pub(crate) fn tracer(&self) -> &Arc<Tracer> {
        self.tracer.get().expect("the tracer is set before the node serves clients")
    }

    /// Returns the timing of a message up to `now`. `entry` is the log index of its reply.
    pub(super) fn timing(&self, sent: &Sent, entry: Option<LogIndex>, now: Now) -> Timing {
        let is_forwarded = sent.node != self.local_node;
        let local = || self.measurements.phases(sent.at, sent.execution, entry, now.uptime);
        let phases = (!is_forwarded).then(local);
        Timing { sent_at: sent.at, ended_at: now.uptime, is_forwarded, phases }
    }

    /// Ticks the client. A request that times out gets the timing of its oldest open attempt.
    pub(super) fn tick_client(&self, requests: &mut Requests, now: Now) {
        let effects = requests.client.tick(now);
        let completed = effects.iter().filter_map(|effect| match effect {
            NetworkEffect::Complete(_, result) => result.id.map(RequestKey::of_write),
            NetworkEffect::CompleteRead(number, _) => Some(RequestKey::Read(*number)),
            NetworkEffect::SendAttempt { .. } | NetworkEffect::SendRead { .. } => None,
        });
        let mut timings: HashMap<_, Option<Timing>> = completed.map(|key| (key, None)).collect();
        if !timings.is_empty() {
            for sent in requests.sent.values() {
                if let Some(timing) = sent.key().and_then(|key| timings.get_mut(&key))
                    && timing.is_none_or(|timing| sent.at < timing.sent_at)
                {
                    *timing = Some(self.timing(sent, None, now));
                }
            }
        }
        self.perform_timed(requests, now, effects, LogIndex(0), &|key| *timings.get(&key)?);
    }
}
