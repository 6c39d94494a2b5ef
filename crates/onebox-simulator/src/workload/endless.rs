//! Features that never return.
//!
//! The simulator has one thread, so even such a feature must return. [`never_return`] marks its
//! turn instead. The simulation then discards the effects of the turn, and the replica runs no
//! further turn until its process ends.

use std::cell::{Cell, RefCell};

use onebox_service::MethodId;

/// The method, the request, and whether a timer has sent it.
pub(crate) type EndlessCall = (MethodId, Vec<u8>, bool);

thread_local! {
    /// The first call of the current turn that never returned.
    static ENDLESS: RefCell<Option<EndlessCall>> = const { RefCell::new(None) };
    static IS_ALLOWED: Cell<bool> = const { Cell::new(true) };
}

/// Decides whether the request of a timer may still run for ever.
pub(crate) fn allow(is_allowed: bool) {
    IS_ALLOWED.set(is_allowed);
}

/// Like [`never_return`], but only while faults are injected. Nobody withdraws the request of a
/// timer.
pub(crate) fn never_return_during_faults(method: MethodId, request: &[u8]) {
    if IS_ALLOWED.get() {
        ENDLESS.with_borrow_mut(|call| _ = call.get_or_insert((method, request.to_owned(), true)));
    }
}

/// Simulates that the calling feature never returns. Its result is ignored.
pub fn never_return(method: MethodId, request: &[u8]) {
    ENDLESS.with_borrow_mut(|call| {
        call.get_or_insert_with(|| (method, request.to_owned(), false));
    });
}

/// Returns the call that never returned since the last call of this function.
pub(crate) fn take_endless_call() -> Option<EndlessCall> {
    ENDLESS.take()
}
