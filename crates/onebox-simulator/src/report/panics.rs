//! Catches panics in a run and turns them into verdicts, which are reported with the seed.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};

std::thread_local! {
    /// Message and location of the last panic in the run on this thread; `None` outside of a run.
    static LAST: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Installs a panic hook for the process: panics in a run are no longer printed, but reported in
/// the run's verdict with their location. All other panics are printed as before.
pub fn install_hook() {
    let previous = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        let is_in_run = LAST.with_borrow_mut(|last| {
            let Some(last) = last else { return false };
            let location = info.location().map(|at| format!(", at {at}")).unwrap_or_default();
            *last = format!("{}{location}", info.payload_as_str().unwrap_or(NO_MESSAGE));
            true
        });
        if !is_in_run {
            previous(info);
        }
    }));
}

const NO_MESSAGE: &str = "a panic without a message";

/// Executes a part of a run.
///
/// # Errors
/// The message of a panic, with its location if [`install_hook`] was called.
pub(crate) fn catch<T>(part: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(part)).map_err(|panic| {
        let message = panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| panic.downcast_ref::<&str>().copied());
        let with_location = LAST.with_borrow(|last| last.clone()).filter(|last| !last.is_empty());
        with_location.unwrap_or_else(|| message.unwrap_or(NO_MESSAGE).to_owned())
    })
}

/// While this value exists, the thread counts as executing a run.
pub(crate) struct InRun;

impl InRun {
    pub(crate) fn begin() -> InRun {
        LAST.set(Some(String::new()));
        InRun
    }
}

impl Drop for InRun {
    fn drop(&mut self) {
        LAST.set(None);
    }
}
