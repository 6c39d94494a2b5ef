//! The random numbers and idempotency keys of a run.
//!
//! Invariant: a number depends only on the run's seed, its purpose, and the earlier draws for that
//! purpose. A restored run therefore repeats its keys, even if results arrive in another order.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64_with_seed as hash;

#[derive(Default)]
pub(super) struct Draws {
    /// The number of draws for each purpose.
    counts: BTreeMap<u64, u64>,
    /// The draws of the current attempt of a compensation.
    recent: Vec<Draw>,
    /// The draws that the next attempt receives again, in their order.
    repeated: Vec<Draw>,
}

struct Draw {
    /// A hash of the step without its personal values.
    request: u64,
    number: u64,
    step: u64,
}

impl Draws {
    /// Returns the number for a step with this name and data. `blank` is the data without the fields
    /// that are personal now. It differs if a mark is newer than the step.
    pub(super) fn draw(
        &mut self,
        seed: u64,
        step: u64,
        (name, data): (&str, &[u8]),
        blank: &[u8],
    ) -> u64 {
        let purpose = hash(data, hash(name.as_bytes(), seed));
        let request =
            if blank == data { purpose } else { hash(blank, hash(name.as_bytes(), seed)) };
        let earlier = self.repeated.iter().position(|draw| draw.request == request);
        let number = if let Some(position) = earlier {
            self.repeated.remove(position).number
        } else {
            let count = self.counts.entry(purpose).or_default();
            *count += 1;
            hash(&count.to_le_bytes(), purpose)
        };
        self.recent.push(Draw { request, number, step });
        number
    }

    pub(super) fn begin_compensation(&mut self) {
        self.recent.clear();
        self.repeated.clear();
    }

    /// A call that may have taken effect keeps its key, so that the provider does not refund twice.
    /// A refused call needs a new key, because the provider would repeat its refusal.
    pub(super) fn retry_compensation(&mut self, was_refused: impl Fn(u64) -> bool) {
        self.recent.retain(|draw| !was_refused(draw.step));
        self.recent.append(&mut self.repeated);
        self.repeated = std::mem::take(&mut self.recent);
    }
}
