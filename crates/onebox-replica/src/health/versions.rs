//! Records which formats and which versions of the service's `apply` the builds of the members
//! support, and decides whether a newer one can be activated.
//!
//! Race to avoid: a member reports a new build and then restarts with an older one. If the leader
//! activates a version because of the outdated report, the member can no longer apply the log.
//! Activation therefore requires a recent report from every member.

use std::collections::BTreeMap;

use onebox_service::migration::progress::PartitionProgress;
use onebox_service::migration::{Migration, layout};
use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind, Format, Service, version};
use onebox_store::state::{Chain, State};

use crate::limits::{VERSION_REPORT_SKEW_MAX, VERSION_REPORT_TICKS_MAX};
use crate::protocol::clock::Clock;
use crate::protocol::membership::{Membership, PeerId};
use crate::protocol::peer::PeerMessage;

/// The newest version that the build of each peer supports.
#[derive(Debug, Default)]
pub(crate) struct PeerVersions(BTreeMap<PeerId, Report>);

/// The facts about a member that the deployment of a Rust build needs.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct BuildReport {
    pub(crate) layout: u64,
    /// The `ready_at` of the running deployment, once the member's checkpoint has it.
    pub(crate) flushed_deployment: u64,
}

#[derive(Debug, Default)]
struct Report {
    build: BuildReport,
    newest_version: u32,
    format_max: Format,
    /// The peer's wall clock when it sent the report. The later of two reports counts.
    sent_at: u64,
    /// The tick at which the report arrived.
    received_at: u64,
}

impl PeerVersions {
    /// Records the version that a message reports, unless the message is too old.
    pub(crate) fn record(&mut self, message: &PeerMessage, clock: Clock, ticks: u64) {
        let PeerMessage { service_version_max: newest_version, sent_at, .. } = *message;
        if newest_version == 0 || sent_at.abs_diff(clock.wall.0) > VERSION_REPORT_SKEW_MAX {
            return;
        }
        let report = self.0.entry(PeerId(message.from)).or_default();
        if sent_at >= report.sent_at {
            let format_max = Format::from_field(message.format_max);
            let build = BuildReport {
                layout: message.layout,
                flushed_deployment: message.flushed_deployment,
            };
            *report = Report { build, newest_version, format_max, sent_at, received_at: ticks };
        }
    }

    /// Removes peers that are no longer members.
    pub(crate) fn retain(&mut self, members: &Membership) {
        self.0.retain(|peer, _| members.contains(*peer));
    }

    /// Checks that the builds of all members but `own` support `version`.
    ///
    /// # Errors
    /// Names the member that does not support the version or has not reported recently, and states
    /// what to do.
    pub(crate) fn check_support(
        &self,
        version: u32,
        members: &Membership,
        own: PeerId,
        ticks: u64,
    ) -> Result<(), String> {
        if mutant("version activated that a member cannot run") {
            return Ok(());
        }
        for peer in members.peers().into_iter().filter(|peer| *peer != own) {
            let Report { newest_version, .. } = self.recent_report(peer, ticks)?;
            if *newest_version < version {
                return Err(format!(
                    "node {peer} runs a build that supports apply versions up to \
                     {newest_version}, not {version}; upgrade that node first"
                ));
            }
        }
        Ok(())
    }

    /// Like [`PeerVersions::check_support`], for a format. `own` has the newest format of this build.
    pub(crate) fn check_format_support(
        &self,
        format: Format,
        members: &Membership,
        (own, own_max): (PeerId, Format),
        ticks: u64,
    ) -> Result<(), String> {
        for peer in members.peers() {
            if peer != own && mutant("format activated that a member cannot read") {
                continue;
            }
            let max =
                if peer == own { own_max } else { self.recent_report(peer, ticks)?.format_max };
            if max < format {
                return Err(format!(
                    "node {peer} runs a build that supports formats up to {max}, not {format}; \
                     upgrade that node first"
                ));
            }
        }
        Ok(())
    }

    pub(crate) fn build_of(&self, peer: PeerId, ticks: u64) -> Option<BuildReport> {
        self.recent_report(peer, ticks).ok().map(|report| report.build)
    }

    fn recent_report(&self, peer: PeerId, ticks: u64) -> Result<&Report, String> {
        let is_recent = |report: &&Report| ticks - report.received_at <= VERSION_REPORT_TICKS_MAX;
        self.0.get(&peer).filter(is_recent).ok_or_else(|| {
            format!(
                "node {peer} has not reported its version: it is unreachable, or its clock is more \
                 than {} s off; reconnect it, correct its clock, or remove it",
                VERSION_REPORT_SKEW_MAX / 1_000_000
            )
        })
    }
}

/// Checks that this build supports the active version of a state, and that of its migration.
pub(crate) fn check_active(service: &dyn Service, state: &State) -> Result<(), Fault> {
    let (supported, active) =
        (crate::capabilities::versions::supported(service, state)?, version::active(state)?);
    let migration = PartitionProgress::read(state)?;
    if service.logs_rows() && migration.deployment().is_some() {
        let words = "a deployment is changing tables; keep the Rust build until it has ended";
        return Err(Fault::new(FaultKind::Version, "open", "checkpoint.redb", words));
    }
    layout::check_prepared(service.schema(), state, &migration)?;
    // The first bundle of a pushed service is not the one that runs.
    if service.pushed().is_none() {
        check_same_migration(service, &migration)?;
    }
    let migrating = migration.version;
    let needed = if !supported.contains(&active) && state.chain() != Chain::default() {
        format!("apply version {active} is active")
    } else if migrating > *supported.end() {
        format!("a migration to apply version {migrating} is in progress")
    } else {
        return Ok(());
    };
    let words = format!(
        "{needed}, and this build supports {} to {}; install a build that supports it",
        supported.start(),
        supported.end()
    );
    Err(Fault::new(FaultKind::Version, "open", "checkpoint.redb", words))
}

/// Checks that this build does not use the version of a migration to replace other tables.
fn check_same_migration(service: &dyn Service, stored: &PartitionProgress) -> Result<(), Fault> {
    if let Some(fill) = &stored.fill {
        // An export reads the rows with the active bundle alone.
        if service.logs_rows() || fill.deployment.is_some() {
            return Ok(());
        }
        let words = format!(
            "the push of version {} is changing tables; keep the generic server until it has ended",
            fill.module()
        );
        return Err(Fault::new(FaultKind::Version, "open", "checkpoint.redb", words));
    }
    let own = Migration::after(service.schema(), stored.version.saturating_sub(1));
    let own = own.filter(|own| own.version == stored.version);
    let mut replaced = own.into_iter().flat_map(Migration::old_tables);
    let Some(table) = replaced.find(|it| !stored.old_tables.contains(&it.id)) else {
        return Ok(());
    };
    let words = format!(
        "this build replaces table {} in apply version {}, and the migration of this data does \
         not; install the build that has started the migration",
        table.name, stored.version
    );
    Err(Fault::new(FaultKind::Version, "open", "checkpoint.redb", words))
}

#[cfg(test)]
mod tests {
    use onebox_service::Time;

    use super::*;

    #[test]
    fn every_member_needs_a_recent_report_of_a_new_build() {
        let (members, own) = (Membership::of_voters([1, 2, 3].map(PeerId)), PeerId(1));
        let now = Clock { wall: Time(10 * VERSION_REPORT_SKEW_MAX), uptime: 0 };
        let report = |from, service_version_max, sent_at| PeerMessage {
            from,
            service_version_max,
            sent_at,
            ..PeerMessage::default()
        };
        let mut versions = PeerVersions::default();
        versions.record(&report(2, 5, now.wall.0), now, 0);
        versions.record(&report(2, 4, now.wall.0 - 1), now, 0);
        versions.record(&report(3, 5, now.wall.0 - VERSION_REPORT_SKEW_MAX - 1), now, 0);
        let error = versions.check_support(5, &members, own, 0).expect_err("3 reported too late");
        assert!(error.starts_with("node 3 has not reported"), "{error}");
        versions.record(&report(3, 4, now.wall.0), now, 0);
        let error = versions.check_support(5, &members, own, 0).expect_err("3 has an old build");
        assert!(error.contains("up to 4, not 5"), "{error}");
        versions.record(&report(3, 5, now.wall.0), now, 0);
        assert_eq!(versions.check_support(5, &members, own, VERSION_REPORT_TICKS_MAX), Ok(()));
        assert!(versions.check_support(5, &members, own, VERSION_REPORT_TICKS_MAX + 1).is_err());
    }
}
