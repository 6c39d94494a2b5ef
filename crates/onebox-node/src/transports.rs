//! The ways in which the events of a subscription reach their receiver. The URL selects one.
//!
//! A transport makes single attempts. The dispatcher provides the order, the lease, retries, parking
//! and resends. An event repeats after a failover, and a former leader may send it late, so a
//! receiver must recognize it by `event.position()`.

mod webhook;

use std::sync::Arc;

use onebox_gateway::Pending;
use onebox_replica::capabilities::deliveries::dispatcher::{Completion, Post};

use crate::settings::Settings;

const KINDS: &[Kind] = &[webhook::KIND];

struct Kind {
    /// Returns true for the valid URLs of this kind.
    accepts: fn(&str) -> bool,
    /// Describes these URLs, after the word "use".
    usage: &'static str,
    /// Checks the settings when the node starts.
    open: fn(&Settings) -> Opened,
}

type Opened = Result<Arc<dyn Transport>, String>;

trait Transport: Send + Sync {
    /// Sends `post.event.json`, a CloudEvent whose `subject` is the tenant. Ends with
    /// `Completion::Posted` once the receiver has it durably, or else with a `Failure`, whose kind
    /// decides about parking. It needs a timeout, and `erased::spawn_blocking` for work that blocks.
    fn post(self: Arc<Self>, post: Post) -> Pending<Completion>;
}

/// A transport of each kind.
pub(crate) struct Transports(Vec<Arc<dyn Transport>>);

impl Transports {
    pub(crate) fn open(settings: &Settings) -> Result<Transports, String> {
        KINDS.iter().map(|kind| (kind.open)(settings)).collect::<Result<_, _>>().map(Transports)
    }

    pub(crate) async fn post(&self, post: Post) -> Completion {
        match KINDS.iter().position(|kind| (kind.accepts)(&post.url)) {
            Some(kind) => Arc::clone(&self.0[kind]).post(post).await,
            None => Completion::failed("the build of the leader has no transport for this URL"),
        }
    }
}

/// Checks the URL of a new subscription.
pub(crate) fn check(url: &str) -> Result<(), String> {
    if KINDS.iter().any(|kind| (kind.accepts)(url)) {
        return Ok(());
    }
    Err(format!("use {}", Vec::from_iter(KINDS.iter().map(|kind| kind.usage)).join(", or ")))
}
