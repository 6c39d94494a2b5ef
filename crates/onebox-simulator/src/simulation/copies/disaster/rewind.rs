//! Takes the checkers, the workloads and the operations back to the cut of a disaster.

use std::collections::BTreeSet;

use onebox_replica::Membership;
use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::Entry;
use onebox_store::LogIndex;
use onebox_store::log::LogEntry;

use crate::invariants::checker::Checker;
use crate::invariants::partition::Partition;
use crate::invariants::tenants::history::{Commit, History};
use crate::invariants::tenants::{NewWorkload, Tenant, Tenants};
use crate::report::verdict::Violation;
use crate::simulation::Simulation;
use crate::workload::{CallResult, TENANTS};

/// What a partition keeps.
pub(super) struct Kept {
    /// The last one of its committed entries.
    pub(super) last: LogIndex,
    /// The later entries of a survivor, which the new cluster commits.
    pub(super) uncommitted: Vec<LogEntry>,
}

impl Simulation {
    pub(super) fn rewind(
        &mut self,
        kept: &[Kept],
        members: &Membership,
        new_workload: &mut NewWorkload<'_>,
    ) -> Result<(), Violation> {
        let lost_at = Vec::from_iter(self.tenants.all.iter().map(|tenant| {
            // A kept call does not depend on the other partition of a move, whose copy or deletion
            // of rows may be lost.
            let History { commits, calls, .. } = &tenant.history;
            let is_kept = |it: &&Commit| it.index <= kept[it.partition].last;
            let last_call = calls.iter().rfind(is_kept).map_or(0, |call| call.at);
            let lost = commits.iter().find(|it| !is_kept(it) && it.at >= last_call);
            lost.map_or(u64::MAX, |commit| commit.at)
        }));
        self.forget_operations(kept, &lost_at);
        let destroyed = Vec::from_iter(self.tenants.all.iter().map(|it| self.without_keys(it)));
        self.tenants.forget_histories();
        for (tenant, destroyed) in self.tenants.all.iter_mut().zip(destroyed) {
            tenant.history.persons.owners.erased = destroyed;
            (tenant.workload, tenant.modules) = (new_workload(), Default::default());
        }
        let (old, mut commits) = (self.replace_partitions(kept, members), Vec::new());
        for (number, checker) in old.iter().enumerate() {
            let log = &checker.log[..kept[number].last.0 as usize];
            commits.extend(log.iter().map(|(entry, at)| (*at, number, entry)));
        }
        commits.sort_by_key(|(at, ..)| *at);
        for (at, number, entry) in commits {
            let applied = *old[number].entries.get(entry.index).expect("the entry is committed");
            let checker = &mut self.partitions[number].checker;
            checker.entries_logged(std::slice::from_ref(entry))?;
            checker.entry_applied((0, at), applied, &mut self.tenants)?;
        }
        for (partition, kept) in self.partitions.iter_mut().zip(kept) {
            partition.checker.entries_logged(&kept.uncommitted)?;
        }
        let Tenants { all, operations, .. } = &mut self.tenants;
        for (tenant, lost_at) in all.iter_mut().zip(lost_at) {
            tenant.retell(lost_at, operations);
            tenant.topic.rewind(tenant.history.events.len() as u64);
            tenant.accepted.retain(|event| *event <= tenant.history.events.len() as u64);
        }
        Ok(())
    }

    /// Returns the persons who stay erased even if the cut lacks their erasure.
    fn without_keys(&self, tenant: &Tenant) -> BTreeSet<String> {
        let Some(trees) = self.erasures.keyring.persons() else { return BTreeSet::new() };
        let lacks_key =
            |id: &&String| trees.keys.is_destroyed(trees.keys.address(&tenant.name, id));
        tenant.history.persons.owners.erased.iter().filter(lacks_key).cloned().collect()
    }

    /// Replaces each partition by one without entries. Returns the old checkers.
    fn replace_partitions(&mut self, kept: &[Kept], members: &Membership) -> Vec<Checker> {
        let default = self.tenants.home_of(TENANTS[0]);
        let replace = |(number, partition): (usize, &mut Partition)| {
            let (keys, last) = (partition.checker.keys.clone(), kept[number].last);
            let new = Partition::new(number, number == default, members.clone(), keys);
            let Partition { mut checker, archived, .. } = std::mem::replace(partition, new);
            (partition.members.0, partition.archived) = (last, archived);
            partition.archived.end_timeline(last);
            partition.checker.formats.allow(onebox_service::Format::NEWEST);
            let restores = &mut partition.checker.erased.restores;
            *restores = std::mem::take(&mut checker.erased.restores);
            restores.retain(|end, _| *end < last);
            restores.insert(last, self.erasures.keyring.keys(number).destroyed().collect());
            self.earlier_leaders += checker.leaders.count();
            checker
        };
        self.partitions.iter_mut().enumerate().map(replace).collect()
    }

    /// Forgets the results that depend on lost entries. `lost_at` has the time of each tenant's
    /// first one.
    fn forget_operations(&mut self, kept: &[Kept], lost_at: &[u64]) {
        let mut revived = BTreeSet::new();
        for (Kept { uncommitted, .. }, partition) in kept.iter().zip(&self.partitions) {
            for data in
                uncommitted.iter().flat_map(|it| decrypt_entry(&partition.checker.keys, &it.data))
            {
                let Ok(entry) = Entry::decode(&data) else { continue };
                let requests = entry.records().flatten().flat_map(|record| record.private());
                revived.extend(requests.map(|private| private.request.as_stored().to_vec()));
            }
        }
        for (number, operation) in self.tenants.operations.iter_mut().enumerate() {
            let lost_at = lost_at[operation.tenant];
            if operation.invoked >= lost_at && !revived.contains(&operation.call.body) {
                self.tenants.lost.insert(number);
            }
            if operation.result.as_ref().is_none_or(|(at, _)| *at >= lost_at) {
                operation.result = Some((self.now, CallResult::Unknown));
            }
        }
    }
}
