//! Waits for conditions, so that no test depends on the speed of the machine.

use std::time::Duration;

use onebox_harness::{WAIT_MAX, retry};

/// Waits until a condition is true. Panics after the time limit.
pub fn await_condition(what: &str, holds: impl FnMut() -> bool) {
    await_condition_within(WAIT_MAX, what, holds);
}

/// Like [`await_condition`], with a longer time limit.
pub fn await_condition_within(longest: Duration, what: &str, mut holds: impl FnMut() -> bool) {
    let waited = retry(longest, || holds().then_some(()).ok_or(what));
    assert!(waited.is_ok(), "not true after {longest:?}: {what}");
}
