//! The safe interface of a virtual table, and the state that the callbacks of one query share.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;

use onebox_service::untyped::RequestAccess;
use onebox_service::{Code, Outcome, Refusal};

use crate::limits::SQL_INSTRUCTIONS_PER_CHECK;
use crate::personal_parts::PersonalParts;
use crate::plan::{Index, Plan};
use crate::types::Type;
use crate::value::Value;
use crate::values::Operation;

/// The name and the columns of a table in SQL.
pub(crate) struct Definition {
    pub(crate) name: &'static str,
    pub(crate) columns: Vec<TypedColumn>,
    pub(crate) key: Vec<usize>,
}

/// A column of a table or of a result.
#[derive(Clone)]
pub(crate) struct TypedColumn {
    pub(crate) name: String,
    pub(crate) kind: Type,
    pub(crate) personal: PersonalParts,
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
    /// Those of the running statement.
    pub(crate) operations: RefCell<Rc<[Operation]>>,
    /// The work of functions since they have checked for an interrupt.
    work: Cell<usize>,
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
            operations: RefCell::default(),
            work: Cell::new(0),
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

    pub(crate) fn has_failed(&self) -> bool {
        self.failure.borrow().is_some()
    }

    /// Counts the work of a function like that many instructions of SQLite.
    pub(crate) fn charge(&self, work: usize) -> Outcome<()> {
        let total = self.work.get() + work;
        self.work.set(total % SQL_INSTRUCTIONS_PER_CHECK);
        (0..total / SQL_INSTRUCTIONS_PER_CHECK).try_for_each(|_| (self.check_interrupt)())
    }
}
