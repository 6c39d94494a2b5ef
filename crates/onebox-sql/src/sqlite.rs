//! Runs statements through the C API of SQLite. This module and its folder contain all unsafe code
//! of a node.
//!
//! Virtual tables need unsafe code with rusqlite's traits, too. Those traits change between the
//! versions that a service may choose, and cannot borrow a view. The C API is the same in all.
//!
//! # Why the interface is safe
//!
//! 1. **One thread, and one session at a time.** A [`Connection`] cannot leave its thread, and has
//!    no worker threads. SQLite prepares and runs statements only within [`Connection::enter`].
//! 2. **Borrowed data outlives its session.** Callbacks find the execution in a variable of the
//!    thread, which is set only during a session. Cursors borrow from the execution. A statement is
//!    reset before [`Session::read`] returns or unwinds, which closes its cursors. The modules are
//!    boxes that borrow nothing, and the connection drops them after it has closed.
//! 3. **Each box has one owner.** `xConnect` and `xOpen` leak a `repr(C)` box that begins with
//!    SQLite's struct. SQLite returns it once, to `xDisconnect` or `xClose`, cursors first. The safe
//!    code cannot reach the connection, so no callback of a cursor runs inside another one.
//! 4. **No bytes are shared.** SQLite copies each result and each parameter. Safe code borrows
//!    SQLite's values only for one call, and as bytes, because text in SQLite need not be UTF-8.
//! 5. **No panic crosses C.** Callbacks run their safe code in [`Execution::guard`].
//!
//! [`memory`] has its own argument. Miri cannot run C; docs/internals/sql.md has a command that
//! runs the tests under Valgrind.

mod authorizer;
mod clock;
mod collations;
mod functions;
pub(crate) mod memory;
mod values;
mod virtual_table;

use std::cell::{Cell, RefCell};
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::ptr::{from_ref, null, null_mut};
use std::rc::Rc;

use onebox_service::{Outcome, Refusal};
use rusqlite::ffi;

use self::virtual_table::Module;
use crate::errors::{invalid, read_only, too_large};
use crate::limits::{SQL_INSTRUCTIONS_PER_CHECK, SQL_VALUE_BYTES_MAX};
use crate::plan::Plan;
use crate::table::Execution;
use crate::value::Value;
use crate::values::Operation;

/// The number of the first plan. `json_each` has plans with lower numbers.
const FIRST_PLAN: usize = 10;

thread_local! {
    /// The execution of the running session, or null.
    static CURRENT: Cell<*const Execution<'static>> = const { Cell::new(null()) };
}

/// Receives a row. Returns false to end the statement.
pub(crate) type EachRow<'e> = dyn FnMut(&[Value<'_>]) -> Outcome<bool> + 'e;

/// The plans of all tables, each with the position of its table. SQLite names one by its number.
type Plans = Rc<RefCell<Vec<(usize, Plan)>>>;

/// An empty database in memory, and its prepared statements. The first session opens it. All
/// sessions must have the same tables.
#[derive(Default)]
pub(crate) struct Connection {
    database: Option<*mut ffi::sqlite3>,
    statements: Vec<*mut ffi::sqlite3_stmt>,
    #[expect(clippy::vec_box, reason = "SQLite keeps a pointer to each module")]
    modules: Vec<Box<Module>>,
    plans: Plans,
}

/// A prepared statement of a connection.
#[derive(Clone, Copy)]
pub(crate) struct Statement(usize);

/// A connection while it has an execution.
pub(crate) struct Session<'s> {
    connection: &'s mut Connection,
    execution: &'s Execution<'s>,
}

/// Calls a function when it is dropped, also by a panic.
struct Finally<F: Fn()>(F);

impl<F: Fn()> Drop for Finally<F> {
    fn drop(&mut self) {
        self.0();
    }
}

impl Connection {
    pub(crate) fn enter<T>(
        &mut self,
        execution: &Execution<'_>,
        work: impl FnOnce(&mut Session<'_>) -> Outcome<T>,
    ) -> Outcome<T> {
        assert!(CURRENT.get().is_null(), "a callback of SQLite has begun another query");
        CURRENT.set(from_ref(execution).cast());
        let _end = Finally(|| CURRENT.set(null()));
        let mut session = Session { connection: self, execution };
        if session.connection.database.is_none()
            && let Err(refusal) = session.open()
        {
            *self = Connection::default();
            return Err(refusal);
        }
        work(&mut session)
    }

    pub(crate) fn statement_count(&self) -> usize {
        self.statements.len()
    }
}

impl Session<'_> {
    fn open(&mut self) -> Outcome<()> {
        let flags = ffi::SQLITE_OPEN_READWRITE | ffi::SQLITE_OPEN_NOMUTEX;
        let mut kept_modules = [c"json_each".as_ptr(), c"json_tree".as_ptr(), null()];
        // Temporary files would have no bound, and would expose the rows of encrypted tenants.
        let pragma = c"PRAGMA temp_store = MEMORY";
        let is_declared = self.execution.request.is_some();
        let system = if is_declared { clock::with_log_time().as_ptr() } else { null() };
        // SAFETY: The texts and the list end with zero. The calls after the first one receive an
        // open connection.
        unsafe {
            let database = self.connection.database.insert(null_mut());
            let code = ffi::sqlite3_open_v2(c":memory:".as_ptr(), database, flags, system);
            let database = *database;
            self.check(code)?;
            self.check(ffi::sqlite3_exec(database, pragma.as_ptr(), None, null_mut(), null_mut()))?;
            self.check(ffi::sqlite3_drop_modules(database, kept_modules.as_mut_ptr()))?;
            for (option, value) in [
                // Otherwise a misspelled name in double quotes is a text.
                (ffi::SQLITE_DBCONFIG_DQS_DML, 0 as c_int),
                // Otherwise SQLite prepares a statement again for each value of its `LIMIT`.
                (ffi::SQLITE_DBCONFIG_ENABLE_QPSG, 1),
            ] {
                self.check(ffi::sqlite3_db_config(database, option, value, null_mut::<c_int>()))?;
            }
            for (limit, value) in [
                (ffi::SQLITE_LIMIT_ATTACHED, 0),
                (ffi::SQLITE_LIMIT_WORKER_THREADS, 0),
                (ffi::SQLITE_LIMIT_LENGTH, SQL_VALUE_BYTES_MAX),
            ] {
                ffi::sqlite3_limit(database, limit, value as c_int);
            }
            ffi::sqlite3_progress_handler(
                database,
                SQL_INSTRUCTIONS_PER_CHECK as c_int,
                Some(progress),
                null_mut(),
            );
            self.check(functions::register(database))?;
            self.check(collations::register(database))?;
            let authorize = Some(authorizer::authorize as _);
            self.check(ffi::sqlite3_set_authorizer(database, authorize, null_mut()))?;
            for (position, table) in self.execution.tables.iter().enumerate() {
                let module = Box::new(Module::new(position, Rc::clone(&self.connection.plans)));
                let module = self.connection.modules.push_mut(module);
                let code = module.register(database, table.definition().name)?;
                self.check(code)?;
            }
        }
        Ok(())
    }

    /// Prepares the first statement of a text.
    pub(crate) fn prepare(&mut self, text: &str) -> Outcome<Statement> {
        let (text, mut statement) = (c_string(text)?, null_mut());
        self.execution.is_preparing.set(true);
        // SAFETY: The connection is open, and finalizes the statement, which may be null.
        unsafe {
            let code = ffi::sqlite3_prepare_v2(
                self.database(),
                text.as_ptr(),
                -1,
                &mut statement,
                null_mut(),
            );
            self.execution.is_preparing.set(false);
            self.connection.statements.push(statement);
            self.check(code)?;
            // The authorizer would see VACUUM only after its start.
            if statement.is_null()
                || ffi::sqlite3_stmt_readonly(statement) == 0
                || ffi::sqlite3_column_count(statement) == 0
            {
                return Err(read_only());
            }
        }
        Ok(Statement(self.connection.statements.len() - 1))
    }

    /// Returns the highest number of a parameter.
    fn parameter_count(&self, statement: Statement) -> usize {
        // SAFETY: The statement is prepared.
        unsafe { ffi::sqlite3_bind_parameter_count(self.pointer(statement)) as usize }
    }

    pub(crate) fn column_names(&self, statement: Statement) -> Vec<String> {
        let statement = self.pointer(statement);
        // SAFETY: The statement is prepared, and each text is copied at once.
        unsafe {
            let columns = 0..ffi::sqlite3_column_count(statement);
            columns.map(|it| string(ffi::sqlite3_column_name(statement, it))).collect()
        }
    }

    /// Sets the parameter with a number from 1 on, unless the statement lacks it.
    pub(crate) fn bind(
        &self,
        statement: Statement,
        number: usize,
        value: Value<'_>,
    ) -> Outcome<()> {
        if number > self.parameter_count(statement) {
            return Ok(());
        }
        // SAFETY: The statement is prepared, and does not run.
        self.check(unsafe { values::bind(self.pointer(statement), number as c_int, value) })
    }

    /// Runs a statement, and removes its parameters.
    pub(crate) fn read(
        &mut self,
        statement: Statement,
        operations: &Rc<[Operation]>,
        each: &mut EachRow<'_>,
    ) -> Outcome<()> {
        self.execution.operations.replace(Rc::clone(operations));
        let (statement, mut row) = (self.pointer(statement), Vec::new());
        // SAFETY: The statement is prepared. The values of a row are valid until the next step,
        // and need no mutex on a connection of one thread.
        unsafe {
            let _reset = Finally(|| {
                ffi::sqlite3_reset(statement);
                ffi::sqlite3_clear_bindings(statement);
                // The checks for an interrupt must not depend on earlier runs.
                ffi::sqlite3_stmt_status(statement, ffi::SQLITE_STMTSTATUS_VM_STEP, 1);
            });
            let columns = 0..ffi::sqlite3_column_count(statement);
            loop {
                row.clear();
                match ffi::sqlite3_step(statement) {
                    // A collation cannot report its failure to SQLite.
                    code if self.execution.has_failed() => return Err(self.error(code)),
                    ffi::SQLITE_ROW => {}
                    ffi::SQLITE_DONE => return Ok(()),
                    code => return Err(self.error(code)),
                }
                for column in columns.clone() {
                    row.push(values::read(ffi::sqlite3_column_value(statement, column))?);
                }
                if !each(&row)? {
                    return Ok(());
                }
            }
        }
    }

    /// Returns the position of the table and the plan with a number of `EXPLAIN QUERY PLAN`.
    pub(crate) fn plan(&self, number: usize) -> Option<(usize, Plan)> {
        self.connection.plans.borrow().get(number.checked_sub(FIRST_PLAN)?).cloned()
    }

    fn database(&self) -> *mut ffi::sqlite3 {
        self.connection.database.unwrap_or(null_mut())
    }

    fn pointer(&self, statement: Statement) -> *mut ffi::sqlite3_stmt {
        self.connection.statements[statement.0]
    }

    fn check(&self, code: c_int) -> Outcome<()> {
        if code == ffi::SQLITE_OK { Ok(()) } else { Err(self.error(code)) }
    }

    fn error(&self, code: c_int) -> Refusal {
        // SAFETY: The function accepts a null connection, and its text is copied at once.
        let message = unsafe { string(ffi::sqlite3_errmsg(self.database())) };
        self.execution.take_failure().unwrap_or_else(|| match code {
            ffi::SQLITE_NOMEM => memory::exhausted(),
            ffi::SQLITE_TOOBIG => too_large(),
            _ => invalid(message),
        })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        // SAFETY: Both functions accept null. No statement runs, so only `xDisconnect` is called,
        // which needs no execution. Without its statements, the connection closes.
        unsafe {
            self.statements.iter().for_each(|it| _ = ffi::sqlite3_finalize(*it));
            ffi::sqlite3_close(self.database.unwrap_or(null_mut()));
        }
    }
}

/// Returns the execution of the running session.
///
/// # Safety
/// The caller is a callback of SQLite, and does not use the result after the session.
unsafe fn execution<'e>() -> &'e Execution<'e> {
    // SAFETY: Points 1 and 2 of the argument.
    unsafe { &*CURRENT.get().cast() }
}

unsafe extern "C" fn progress(_: *mut c_void) -> c_int {
    // SAFETY: Point 2 of the argument.
    let execution = unsafe { execution() };
    // Only the first request of a thread prepares a declared query, and must not pay for that.
    let is_free = execution.request.is_some() && execution.is_preparing.get();
    let check = || if is_free { Ok(()) } else { (execution.check_interrupt)() };
    (execution.has_failed() || execution.guard(|| memory::check().and_then(|()| check())).is_none())
        .into()
}

/// Copies a text of SQLite.
///
/// # Safety
/// The pointer is null, or its text ends with zero.
unsafe fn string(text: *const c_char) -> String {
    if text.is_null() {
        return String::new();
    }
    // SAFETY: The caller guarantees it.
    unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned()
}

fn c_string(text: &str) -> Outcome<CString> {
    CString::new(text).map_err(|_| invalid("the query contains a NUL character; write char(0)"))
}
