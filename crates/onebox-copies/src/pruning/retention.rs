//! Decides which checkpoints stay. It sends no request to the store.
//!
//! Invariant: the oldest checkpoint stays, so every moment keeps a state from which it is restored.

use onebox_replica::archive::CheckpointName;
use onebox_replica::archive::prune_mark::PruneMark;
use onebox_store::LogIndex;

use super::PruneOptions;

/// The checkpoints of a timeline. Both lists begin with the oldest one.
#[derive(Debug, Default)]
pub(super) struct Selection {
    pub(super) kept: Vec<CheckpointName>,
    pub(super) deleted: Vec<CheckpointName>,
    /// All checkpoints from this entry on stay.
    pub(super) all_from: LogIndex,
}

impl Selection {
    /// The last checkpoint up to each entry in `needed` stays.
    pub(super) fn of(
        mut all: Vec<CheckpointName>,
        needed: &[LogIndex],
        options: PruneOptions,
    ) -> Selection {
        all.sort_by_key(|name| name.index);
        let Some(last_old) = all.iter().rposition(|name| name.time <= options.before) else {
            return Selection { kept: all, ..Selection::default() };
        };
        // A consistent cut can lie before the last checkpoint of its moment, so two of them stay.
        let all_from = all[last_old.saturating_sub(1)].index;
        let period = |name: CheckpointName| name.time.0 / options.checkpoint_period_micros;
        let mut selection = Selection { all_from, ..Selection::default() };
        for (at, &name) in all.iter().enumerate() {
            let stays = at == 0
                || name.index >= all_from
                || period(name) != period(all[at - 1])
                || needed.iter().any(|entry| (name.index..all[at + 1].index).contains(entry));
            if stays { selection.kept.push(name) } else { selection.deleted.push(name) }
        }
        selection
    }

    /// Returns the mark that hides the deleted checkpoints and the older incomplete ones, unless
    /// `previous` hides them.
    pub(super) fn mark_after(&self, previous: &PruneMark) -> Option<PruneMark> {
        let checkpoints_from = self.all_from.0.max(previous.checkpoints_from);
        let kept = self.kept.iter().map(|name| name.index.0);
        let older_checkpoints = kept.filter(|index| *index < checkpoints_from).collect();
        (checkpoints_from > previous.checkpoints_from || !self.deleted.is_empty())
            .then(|| PruneMark { checkpoints_from, older_checkpoints, ..previous.successor() })
    }

    /// Returns the kept checkpoints around and between the deleted ones.
    pub(super) fn replacements(&self) -> &[CheckpointName] {
        let after = |name: &CheckpointName| self.kept.partition_point(|it| it.index < name.index);
        match self.deleted.first().zip(self.deleted.last()) {
            Some((first, last)) => &self.kept[after(first) - 1..=after(last)],
            None => &[],
        }
    }
}
