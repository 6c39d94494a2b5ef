//! The part of each replica in the deployment of a Rust build: it flushes a checkpoint with both
//! layouts, and reports that checkpoint and its own layout to its peers.

use std::collections::BTreeMap;

use onebox_service::migration::layout;
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::{Fault, Service};
use onebox_store::LogIndex;

use super::Replica;
use crate::PeerId;
use crate::health::versions::BuildReport;
use crate::limits::VERSION_REPORT_TICKS_MAX;

/// The deployment in the published state.
pub(super) struct PublishedDeployment {
    own_layout: u64,
    /// Its `ready_at`, and an entry at which it was ready.
    ready: Option<(u64, LogIndex)>,
    /// The next build has led, and only one of the builds writes some tables. Each change between the
    /// two would leave gaps in these tables.
    pub(super) is_superseded: bool,
    /// The tick of the last report, for each other layout of a gateway node.
    gateways: BTreeMap<u64, u64>,
    /// The last tick at which this replica did not lead. Gateway nodes report only to the leader.
    followed_at: u64,
}

impl PublishedDeployment {
    pub(super) fn new(service: &dyn Service) -> PublishedDeployment {
        let own_layout = layout::id_of(service).unwrap_or(0);
        PublishedDeployment {
            own_layout,
            ready: None,
            is_superseded: false,
            gateways: BTreeMap::new(),
            followed_at: 0,
        }
    }
}

impl Replica {
    /// Called once per tick.
    pub(super) fn follow_deployment(&mut self) -> Result<(), Fault> {
        if !self.is_leader() {
            self.deployment.followed_at = self.ticks;
        }
        if !self.executor.memory.migrations.deployment.has_met_one || !self.has_readable_state() {
            return Ok(());
        }
        let (row, known) = (PartitionProgress::read(&self.view)?, &mut self.deployment);
        let running = row.running_fill().zip(row.deployment()).filter(|_| row.wants_new);
        known.is_superseded = running.is_some_and(|(fill, it)| {
            it.has_next_led
                && it.next != known.own_layout
                && !(it.added.is_empty() && fill.outdated_tables().next().is_none())
        });
        let ready_at = running.map(|(_, it)| it.ready_at);
        if ready_at != known.ready.map(|it| it.0) {
            known.ready = ready_at.map(|time| (time, self.view.position().index));
        }
        let state = &mut self.executor.writer.state;
        if known.ready.is_some_and(|(_, index)| state.checkpoint_applied().index < index)
            && !state.flushing()
        {
            state.request_flush();
        }
        Ok(())
    }

    pub(super) fn build_report(&self) -> BuildReport {
        let flushed = self.executor.writer.state.checkpoint_applied().index;
        let ready = self.deployment.ready.filter(|(_, index)| *index <= flushed);
        BuildReport {
            layout: self.deployment.own_layout,
            flushed_deployment: ready.map_or(0, |it| it.0),
        }
    }

    pub(super) fn builds(&self) -> Vec<(PeerId, Option<BuildReport>)> {
        let report = |peer| match peer == self.consensus.id() {
            true => Some(self.build_report()),
            false => self.peers.versions.build_of(peer, self.ticks),
        };
        self.consensus.membership().peers().into_iter().map(|peer| (peer, report(peer))).collect()
    }

    pub(super) fn note_gateway(&mut self, layout: u64) {
        self.deployment.gateways.retain(|_, at| self.ticks - *at <= VERSION_REPORT_TICKS_MAX);
        self.deployment.gateways.insert(layout, self.ticks);
    }

    pub(super) fn knows_gateways(&self) -> bool {
        self.ticks - self.deployment.followed_at > VERSION_REPORT_TICKS_MAX
    }

    pub(super) fn has_gateway(&self, layout: u64) -> bool {
        let reported_at = self.deployment.gateways.get(&layout);
        reported_at.is_some_and(|at| self.ticks - at <= VERSION_REPORT_TICKS_MAX)
    }

    pub(super) fn archive_both_layouts(&mut self) -> bool {
        let Some((_, index)) = self.deployment.ready else { return false };
        self.archiver.as_mut().is_none_or(|archiver| archiver.require_checkpoint(index))
    }
}
