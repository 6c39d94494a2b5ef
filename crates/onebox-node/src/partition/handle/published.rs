//! The state that readers see, and its position.

use std::sync::atomic::Ordering;

use onebox_service::{Code, Refusal};
use onebox_store::LogIndex;
use onebox_store::state::View;

use super::PartitionHandle;
use crate::machine::mutex::lock;
use crate::peers::GATEWAY_NODE;

impl PartitionHandle {
    /// Records the state that readers see.
    pub(crate) fn publish(&self, view: View) {
        self.measurements.committed.add(view.position().index, self.uptime());
        let index = view.position().index;
        let mut current = lock(&self.view);
        // A view keeps the checkpoint open.
        *current = (!self.is_stopping()).then_some(view);
        drop(current);
        // The woken tasks must find the new view.
        self.set_published(index);
    }

    /// Takes the state from the readers, because its replica has stopped.
    pub(crate) fn withdraw_view(&self) {
        self.has_withdrawn_view.store(true, Ordering::Release);
        *lock(&self.view) = None;
        self.watched.clear();
        self.events.clear_caches();
        self.events.wake();
    }

    /// Returns the state that readers see, if the local replica leads.
    pub(crate) fn view_of_leader(&self) -> Option<View> {
        lock(&self.status).as_ref().filter(|status| status.replica.is_leader)?;
        lock(&self.view).clone()
    }

    /// Like [`Self::view_of_leader`], unless outgoing work is paused.
    pub(crate) fn view_for_deliveries(&self) -> Option<View> {
        lock(&self.status).as_ref().filter(|status| !status.is_paused)?;
        self.view_of_leader()
    }

    /// Returns the state that readers see.
    pub(crate) fn published_view(&self) -> Option<View> {
        lock(&self.view).clone().filter(|_| !self.is_remote())
    }

    pub(crate) fn has_view(&self) -> bool {
        lock(&self.view).is_some() && !self.is_remote()
    }

    /// Records the log index of the state that readers see.
    pub(crate) fn set_published(&self, index: LogIndex) {
        if self.published.swap(index.0, Ordering::AcqRel) != index.0 {
            self.dispatcher_bell.ring();
            self.events.wake();
        }
    }

    pub(crate) fn published(&self) -> LogIndex {
        let is_remote = self.is_remote() || self.local_node == GATEWAY_NODE;
        let published = if is_remote { &self.remote_published } else { &self.published };
        LogIndex(published.load(Ordering::Acquire))
    }

    /// Fails if the state that readers see has erased a tenant.
    pub(crate) fn check_not_erased(&self, tenant: &str) -> Result<(), Refusal> {
        let view = match view_of(self) {
            // The search for the tenant has asked a node that holds the partition.
            Err(_) if self.is_remote() => return Ok(()),
            Err(_) if !self.has_withdrawn_view.load(Ordering::Acquire) => return Ok(()),
            view => view?,
        };
        let erased = onebox_replica::erased_refusal(&view, tenant);
        erased.map_err(crate::partition::event_feed::unreadable)?.map_or(Ok(()), Err)
    }

    pub(super) fn position_or_published(&self, at: LogIndex) -> LogIndex {
        if at == LogIndex(0) { self.published() } else { at }
    }

    /// The position token of the state that readers see.
    pub(crate) fn position(&self) -> String {
        self.client_ids.write(self.partition, self.published())
    }
}

pub(crate) fn view_of(handle: &PartitionHandle) -> Result<View, Refusal> {
    let message = "this node is starting, stopping or installing a snapshot; use another node";
    handle.published_view().ok_or_else(|| Refusal::platform(Code::Unavailable, message))
}
