//! Prunes the archive of the running cluster, as `archive prune` does. Store faults, kills and
//! competing commands interrupt it.
//!
//! All other checks of the archive, of restores and of second sites then use the pruned archive.

use std::num::NonZeroU64;
use std::sync::Arc;

use onebox_copies::pruning::{PruneOptions, Pruned, Pruning};
use onebox_replica::archive::ArchiveConfig;
use onebox_service::{Fault, FaultKind};
use onebox_store::LogIndex;

use crate::plan::faults::OF_STORE;
use crate::random::Random;
use crate::report::archive_paths::ArchivePath;
use crate::report::verdict::Violation;
use crate::simulation::Simulation;

const INTACT: &str = "pruning finds no damage";

/// The command runs after one in so many steps of an archiver.
const RUNS_ONE_IN: u64 = 16;
/// A kill ends the command after one of so many requests.
const KILL_REQUESTS_MAX: u64 = 80;

impl Simulation {
    /// Sometimes prunes the archive of a partition, in half of the runs.
    pub(crate) fn prune_sometimes(&self, partition: usize) -> Result<(), Violation> {
        let Some(archive) = self.archive.as_ref().filter(|it| it.is_pruned) else { return Ok(()) };
        let random = &mut Random::stream(self.options.seed, "pruning", self.now);
        if !random.one_in(RUNS_ONE_IN) || self.partitions[partition].archived.last().0 == 0 {
            return Ok(());
        }
        let (options, other) = (self.draw_pruning(partition, random), archive.config(partition));
        let requests = if random.one_in(2) { random.below(KILL_REQUESTS_MAX) } else { u64::MAX };
        let store = Arc::new(archive.store.killed_after(requests));
        let competitor = self.draw_pruning(partition, random);
        let mut competitor = random.one_in(4).then_some(competitor);
        let (mut competed, mut has_begun) = (Ok(()), false);
        let result = self.prune(&ArchiveConfig { store, ..other.clone() }, options, &mut |_| {
            has_begun = true;
            if let Some(options) = competitor.take_if(|_| random.one_in(4)) {
                competed = self.prune(&other, options, &mut |_| {});
            }
        });
        if has_begun && result.is_err() {
            self.count(ArchivePath::InterruptedPruning);
        }
        let has_faults = OF_STORE.iter().any(|fault| archive.store.has_fault(*fault));
        let mut faults = [result, competed].into_iter().filter_map(Result::err);
        match faults.find(|fault| fault.kind == FaultKind::Corruption && !has_faults) {
            Some(fault) => Err((INTACT, fault.to_string())),
            None => Ok(()),
        }
    }

    fn draw_pruning(&self, partition: usize, random: &mut Random) -> PruneOptions {
        let archived = &self.partitions[partition].archived;
        let entries = [LogIndex(random.between(1, archived.last().0)), archived.last()];
        let period = NonZeroU64::new(random.choose(&[3_000_000, u64::MAX]));
        PruneOptions {
            before: archived.time_of(random.choose(&entries)),
            checkpoint_period_micros: period.expect("no period is 0"),
            chunk_bytes: random.choose(&[8 << 10, 1 << 20]),
            step_chunks_max: random.choose(&[5, 1_000]),
        }
    }

    fn prune(
        &self,
        config: &ArchiveConfig,
        options: PruneOptions,
        progress: &mut dyn FnMut(Pruned),
    ) -> Result<(), Fault> {
        let Some(archive) = config.open()? else { return Ok(()) };
        let plan = Pruning::plan(archive, options)?;
        let deletes_checkpoints = !plan.deleted_checkpoints().is_empty();
        let done = plan.run(progress)?;
        if done.joined_chunks < done.read_chunks {
            self.count(ArchivePath::JoinedChunks);
        }
        if deletes_checkpoints {
            self.count(ArchivePath::PrunedCheckpoints);
        }
        Ok(())
    }
}
