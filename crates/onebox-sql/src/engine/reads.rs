//! The state that the cursors of a query share, and the reasons for which they reject a plan.
//!
//! A plan assumes the usual case. A cursor that meets another one fails, and the query starts again
//! on the same rows, with a plan that lacks this assumption.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use onebox_service::{Code, Outcome, Refusal, TableInfo};

use crate::Query;

/// `table` is an id, and `column` a position.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rejection {
    /// An index from before release 0.4.0 has an absent time at 1970, but SQL sorts NULL first.
    /// SQLite must then sort.
    TimeOrder,
    /// The query compares a column with a value that no key has in that form.
    Inexact { table: u32, column: usize },
    /// The query uses a column of a table whose rows the plan only counts.
    UsesColumn,
    /// An added index lacks some rows.
    Incomplete { table: u32, index: u32 },
}

pub(super) type Rejections = BTreeSet<Rejection>;

pub(super) struct Reads<'r> {
    pub(super) query: &'r Query<'r>,
    /// Returns true if the index with a number has all rows.
    pub(super) is_complete: &'r dyn Fn(&TableInfo, u32) -> Outcome<bool>,
    /// The rows and events that the cursors have passed to SQLite.
    pub(super) rows: Cell<u64>,
    pub(super) rejections: RefCell<Rejections>,
    /// The query has `count`, so it may need only the number of a table's rows.
    pub(super) has_count: bool,
}

impl Reads<'_> {
    pub(super) fn has(&self, rejection: Rejection) -> bool {
        self.rejections.borrow().contains(&rejection)
    }

    pub(super) fn reject(&self, rejection: Rejection) -> Outcome<()> {
        self.rejections.borrow_mut().insert(rejection);
        Err(Refusal::platform(Code::Internal, "the index does not serve this query"))
    }

    /// Repeats an execution until no cursor has rejected its plan.
    pub(super) fn until_accepted<T>(&self, mut execute: impl FnMut() -> Outcome<T>) -> Outcome<T> {
        loop {
            let known = self.rejections.borrow().len();
            let result = execute();
            if self.rejections.borrow().len() == known {
                return result;
            }
        }
    }
}
