//! Compares the personal values of Rust code, whose messages must implement `PartialEq`.
//!
//! Equal values of two persons have different tokens, so no answer about them would be right.
//!
//! Invariant: only code with handles fails. Elsewhere, a text that looks like a token is only text.

use std::cell::Cell;

use crate::person::{is_sealed, person_of};

std::thread_local! {
    /// `PartialEq` has no argument that could name the running code.
    static HAS_HANDLES: Cell<bool> = const { Cell::new(false) };
}

/// Lasts while `apply` or the body of a workflow runs.
pub(crate) struct Replayed(bool);

impl Replayed {
    pub(crate) fn begin() -> Replayed {
        Replayed(HAS_HANDLES.replace(true))
    }
}

impl Drop for Replayed {
    fn drop(&mut self) {
        HAS_HANDLES.set(self.0);
    }
}

/// Returns true if the contents of two personal fields are equal.
///
/// # Panics
/// If they are the handles of two persons.
#[must_use]
pub fn are_equal(left: &[u8], right: &[u8]) -> bool {
    if left != right && HAS_HANDLES.get() {
        assert!(
            person_of(left).zip(person_of(right)).is_none_or(|(left, right)| left == right),
            "this code can only pass a personal value on, and has compared those of two persons; \
             compare them in a feature, or in flow.transact with tx.open_personal()"
        );
    }
    left == right
}

/// Returns the part of a personal field that its hash covers. All handles collide, so that a set
/// compares them.
#[must_use]
pub fn hashed_part(stored: &[u8]) -> &[u8] {
    if HAS_HANDLES.get() && is_sealed(stored) { &[] } else { stored }
}
