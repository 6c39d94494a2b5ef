//! Decides which work runs in steps, and how large a step is.

use onebox::{Read, Tx};

/// The first version of `apply` that has the events of steps.
const SINCE_VERSION: u32 = 2;
/// The largest number of products in a step. Other writes wait while a step runs.
const PRODUCTS_MAX: u32 = 2_000;

/// Returns true if the caller has asked for steps, or if `at_once` exceeds the budget.
pub(crate) fn are_needed<T>(
    tx: &mut Tx<'_>,
    step_size: Option<u32>,
    at_once: impl FnOnce(&mut Tx<'_>) -> T,
) -> bool {
    tx.version() >= SINCE_VERSION && (step_size.is_some() || tx.run_and_discard(at_once).is_none())
}

/// Returns the largest number of products in a step.
pub(crate) fn products_max(step_size: Option<u32>) -> usize {
    step_size.map_or(PRODUCTS_MAX, |size| size.min(PRODUCTS_MAX)) as usize
}
