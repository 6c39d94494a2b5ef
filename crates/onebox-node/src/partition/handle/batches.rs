//! Collects the responses to batches of calls. The calls of a batch have consecutive numbers and
//! one receiver, so a single call needs no channel and no entry in a map.

use std::collections::BTreeMap;

use tokio::sync::oneshot;

use super::Completed;
use crate::settings::PARTITIONS_MAX;

/// The batches in progress, by the number of their first call.
#[derive(Default)]
pub(super) struct Batches(BTreeMap<u64, Batch>);

struct Batch {
    size: usize,
    completed: Vec<Completed>,
    sender: oneshot::Sender<Vec<Completed>>,
}

impl Batches {
    /// Adds a batch of `size` calls, at least one. Their numbers follow `last_number`, which
    /// advances. Returns the numbers.
    pub(super) fn add(
        &mut self,
        last_number: &mut u64,
        size: usize,
        sender: oneshot::Sender<Vec<Completed>>,
    ) -> impl Iterator<Item = u64> + use<> {
        assert!(size > 0, "an empty batch would never complete");
        let first = *last_number + u64::from(PARTITIONS_MAX);
        *last_number += u64::from(PARTITIONS_MAX) * size as u64;
        self.0.insert(first, Batch { size, completed: Vec::with_capacity(size), sender });
        (first..).step_by(PARTITIONS_MAX as usize)
    }

    /// Adds the response to a call of a batch. The last response completes the batch.
    pub(super) fn complete(&mut self, completed: Completed) {
        let batch = self.0.range_mut(..=completed.number).next_back();
        let (&first, batch) = batch.expect("the client completes each call once");
        batch.completed.push(completed);
        if batch.completed.len() == batch.size
            && let Some(Batch { mut completed, sender, .. }) = self.0.remove(&first)
        {
            completed.sort_by_key(|completed| completed.number);
            // The receiver is gone if the runtime ends.
            let _ = sender.send(completed);
        }
    }
}
