//! Collects the counts of a finished run into its report.

use std::collections::BTreeMap;

use onebox_service::buggify::FireCounts;

use crate::plan::capabilities::Capability;
use crate::report::Report;
use crate::report::verdict::Verdict;
use crate::simulation::Simulation;
use crate::workload::{CallResult, Operation};

impl Simulation {
    pub(crate) fn report(self, verdict: Verdict, buggified: FireCounts) -> Report {
        let all = || self.tenants.operations.iter();
        let unknown = all().filter(|operation| {
            !matches!(operation.result, Some((_, CallResult::Done(_) | CallResult::Refused(_))))
        });
        let mut methods: BTreeMap<&'static str, (u64, u64)> = BTreeMap::new();
        for Operation { call, result, .. } in all() {
            let count = methods.entry(self.service.schema().info(call.method).name).or_default();
            match result {
                Some((_, CallResult::Done(_))) => count.0 += 1,
                Some((_, CallResult::Refused(_))) => count.1 += 1,
                Some((_, CallResult::Unknown)) | None => {}
            }
        }
        let checkers = || self.partitions.iter().map(|partition| &partition.checker);
        let erased = self.tenants.all.iter().filter(|tenant| tenant.is_doomed).count();
        let mut capabilities = self.tally.met.get();
        for (capability, has_had_effect) in [
            (Capability::Archive, self.partitions.iter().any(|it| it.archived.exists())),
            (Capability::Functions, checkers().any(|it| it.functions.revision > 0)),
            (Capability::Migration, checkers().any(|it| it.migrating.is_some())),
            (Capability::Upgrade, self.activating),
            (Capability::FormatUpgrade, self.release_upgrade.is_final),
            (Capability::MemoryQuorum, self.machines.len() > 1),
            (Capability::Confirmation, self.machines.len() > 1),
        ] {
            capabilities.set(capability, has_had_effect && self.plan.has(capability));
        }
        Report {
            verdict,
            capabilities,
            paths: self.tally.paths.take(),
            skipped: self.tally.skipped.take(),
            machines: self.machines.len(),
            micros: self.now,
            events: self.events_processed,
            partitions: self.partitions.len(),
            leaders: checkers().map(|checker| checker.leaders.count()).sum::<usize>()
                + self.earlier_leaders,
            acknowledged: self.acknowledged,
            write_pause_max: self.write_pause_max,
            repeated: self.repeated,
            statuses_known: self.statuses_known,
            operations: (all().count(), unknown.count()),
            methods,
            undecided: self.undecided,
            needs_recovery: self.needs_recovery,
            entries: checkers().map(|checker| checker.entries.last().0).sum(),
            messages: (self.network.sent, self.network.lost, self.network.duplicated),
            archive: self.store().map(|store| store.counts().clone()),
            erasures: self.plan.is_encrypted.then_some(erased as u64),
            migration: self.migration_counts,
            faults: self.fault_counts,
            buggified,
            trace_hash: self.trace.hash(),
            trace: self.trace,
        }
    }
}
