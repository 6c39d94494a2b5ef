//! The safe interface of a virtual table, and the state that the callbacks of one query share.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use onebox_service::untyped::RequestAccess;
use onebox_service::{Code, Outcome, Refusal};

use crate::plan::{Index, Plan};
use crate::shapes::Shapes;
use crate::value::Value;

/// The name and the columns of a table in SQL.
#[derive(Clone)]
pub(crate) struct Definition {
    pub(crate) name: &'static str,
    /// The name and the declared type of each column.
    pub(crate) columns: Vec<(String, &'static str)>,
    /// The type of each column in the schema.
    pub(crate) shapes: Vec<Shapes>,
    pub(crate) key: Vec<usize>,
    pub(crate) has_events: bool,
}

pub(crate) trait Table {
    fn definition(&self) -> &Definition;
    /// Returns the primary key and the complete indexes. Fails if the tenant lacks the table.
    fn indexes(&self) -> Outcome<Vec<Index>>;
    fn open(&self) -> Box<dyn Cursor + '_>;
}

pub(crate) trait Cursor {
    /// Moves before the first row. There is one argument for each condition of the plan.
    fn start(&mut self, plan: &Plan, arguments: &[Value<'_>]) -> Outcome<()>;
    /// Moves to the next row. Returns false at the end.
    fn advance(&mut self) -> Outcome<bool>;
    fn value(&mut self, column: usize) -> Outcome<Value<'_>>;
}

pub(crate) struct Execution<'e> {
    pub(crate) tables: &'e [&'e dyn Table],
    /// Present in a declared query.
    pub(crate) request: Option<&'e dyn RequestAccess>,
    pub(crate) check_interrupt: &'e dyn Fn() -> Outcome<()>,
    pub(crate) is_preparing: Cell<bool>,
    /// The first panic of a callback. A request also unwinds at the end of its budget.
    panic: Cell<Option<Box<dyn Any + Send>>>,
    /// The first error of a callback. SQLite itself receives only a code.
    failure: RefCell<Option<Refusal>>,
    /// The columns and functions that have returned a large integer.
    large_sources: RefCell<BTreeSet<String>>,
}

impl<'e> Execution<'e> {
    pub(crate) fn new(
        tables: &'e [&'e dyn Table],
        request: Option<&'e dyn RequestAccess>,
        check_interrupt: &'e dyn Fn() -> Outcome<()>,
    ) -> Execution<'e> {
        Execution {
            tables,
            request,
            check_interrupt,
            is_preparing: Cell::new(false),
            panic: Cell::new(None),
            failure: RefCell::default(),
            large_sources: RefCell::default(),
        }
    }

    /// Runs the body of a callback. Stores its error or its panic, and then returns `None`.
    pub(crate) fn guard<T>(&self, body: impl FnOnce() -> Outcome<T>) -> Option<T> {
        let failure = match catch_unwind(AssertUnwindSafe(body)) {
            Ok(Ok(value)) => return Some(value),
            Ok(Err(refusal)) => refusal,
            Err(panic) => {
                self.panic.set(self.panic.take().or(Some(panic)));
                Refusal::platform(Code::Internal, "the query panicked; see the node's log")
            }
        };
        self.failure.borrow_mut().get_or_insert(failure);
        None
    }

    /// Continues the unwinding that a callback has begun.
    pub(crate) fn resume_panic(&self) {
        if let Some(panic) = self.panic.take() {
            resume_unwind(panic);
        }
    }

    pub(crate) fn take_failure(&self) -> Option<Refusal> {
        self.failure.take()
    }

    /// Records that a column or function passes a value to SQLite.
    pub(crate) fn observe(&self, source: &str, value: Value<'_>) {
        if matches!(value, Value::Large(_)) && !self.large_sources.borrow().contains(source) {
            self.large_sources.borrow_mut().insert(source.to_owned());
        }
    }

    pub(crate) fn take_large_sources(&self) -> BTreeSet<String> {
        self.large_sources.take()
    }
}
