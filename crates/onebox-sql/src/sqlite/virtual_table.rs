//! Connects a [`Table`] to SQLite, as an eponymous virtual table without a method that writes.
//! SQLite connects only the tables that a statement names.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::ptr::from_ref;

use onebox_service::Outcome;
use rusqlite::ffi::{self, sqlite3_vtab, sqlite3_vtab_cursor};

use super::values::{self, array};
use super::{FIRST_PLAN, Plans, c_string, execution, functions};
use crate::Direction;
use crate::columns::quoted;
use crate::plan::{self, Condition, Operator, Plan, Wanted};
use crate::table::{Cursor, Definition, Execution, Table};
use crate::values::lists;

static METHODS: ffi::sqlite3_module = ffi::sqlite3_module {
    iVersion: 1,
    xConnect: Some(connect),
    xDisconnect: Some(disconnect),
    xBestIndex: Some(best_index),
    xOpen: Some(open),
    xClose: Some(close),
    xFilter: Some(filter),
    xNext: Some(next),
    xEof: Some(is_at_end),
    xColumn: Some(column),
    xRowid: Some(rowid),
    xFindFunction: Some(find_function),
    // SAFETY: The other fields are optional functions. Their number depends on the version.
    ..unsafe { std::mem::zeroed() }
};

pub(super) struct Module {
    /// The position of the table in each execution.
    position: usize,
    plans: Plans,
}

#[repr(C)]
struct Connected<'m> {
    base: sqlite3_vtab,
    module: &'m Module,
}

#[repr(C)]
struct Opened<'m> {
    base: sqlite3_vtab_cursor,
    module: &'m Module,
    execution: &'m Execution<'m>,
    cursor: Box<dyn Cursor + 'm>,
    has_row: bool,
}

impl Module {
    pub(super) fn new(position: usize, plans: Plans) -> Module {
        Module { position, plans }
    }

    /// # Safety
    /// The connection is open, and closes before this module moves or is dropped.
    pub(super) unsafe fn register(
        &self,
        database: *mut ffi::sqlite3,
        name: &str,
    ) -> Outcome<c_int> {
        let (name, module) = (c_string(name)?, from_ref(self).cast_mut().cast());
        // SAFETY: SQLite copies the name.
        Ok(unsafe {
            ffi::sqlite3_create_module_v2(database, name.as_ptr(), &METHODS, module, None)
        })
    }

    fn table<'e>(&self, execution: &Execution<'e>) -> &'e dyn Table {
        execution.tables[self.position]
    }

    fn store(&self, plan: Plan) -> c_int {
        let (mut plans, plan) = (self.plans.borrow_mut(), (self.position, plan));
        let position = plans.iter().position(|known| *known == plan).unwrap_or_else(|| {
            plans.push(plan);
            plans.len() - 1
        });
        (FIRST_PLAN + position) as c_int
    }
}

fn call(execution: &Execution<'_>, body: impl FnOnce() -> Outcome<()>) -> c_int {
    execution.guard(body).map_or(ffi::SQLITE_ERROR, |()| ffi::SQLITE_OK)
}

/// SQLite needs the key to recognize a row that two terms of an `OR` return.
fn declaration(Definition { columns, key, .. }: &Definition) -> String {
    let key = Vec::from_iter(key.iter().map(|column| quoted(&columns[*column].name))).join(", ");
    let columns =
        columns.iter().map(|it| format!("{} {}, ", quoted(&it.name), it.kind.declaration()));
    format!("CREATE TABLE x ({}PRIMARY KEY ({key})) WITHOUT ROWID", String::from_iter(columns))
}

unsafe extern "C" fn connect(
    database: *mut ffi::sqlite3,
    module: *mut c_void,
    _count: c_int,
    _arguments: *const *const c_char,
    table: *mut *mut sqlite3_vtab,
    _error: *mut *mut c_char,
) -> c_int {
    // SAFETY: Points 2 and 3 of the argument.
    unsafe {
        let (module, execution) = (&*module.cast::<Module>(), execution());
        let describe = || c_string(&declaration(module.table(execution).definition()));
        let Some(declaration) = execution.guard(describe) else { return ffi::SQLITE_ERROR };
        let code = ffi::sqlite3_declare_vtab(database, declaration.as_ptr());
        if code == ffi::SQLITE_OK {
            let connected = Connected { base: sqlite3_vtab::default(), module };
            *table = Box::into_raw(Box::new(connected)).cast();
        }
        code
    }
}

/// Lets `xBestIndex` see `contains(column, value)` as a constraint.
unsafe extern "C" fn find_function(
    _table: *mut sqlite3_vtab,
    count: c_int,
    name: *const c_char,
    function: *mut Option<functions::Function>,
    _data: *mut *mut c_void,
) -> c_int {
    // SAFETY: SQLite passes a name, and a place for the function.
    unsafe {
        let name = CStr::from_ptr(name).to_bytes();
        if count != 2 || !name.eq_ignore_ascii_case(lists::CONTAINS.to_bytes()) {
            return 0;
        }
        *function = Some(functions::contains);
    }
    ffi::SQLITE_INDEX_CONSTRAINT_FUNCTION
}

unsafe extern "C" fn disconnect(table: *mut sqlite3_vtab) -> c_int {
    // SAFETY: Point 3 of the argument.
    drop(unsafe { Box::from_raw(table.cast::<Connected<'_>>()) });
    ffi::SQLITE_OK
}

unsafe extern "C" fn best_index(
    table: *mut sqlite3_vtab,
    info: *mut ffi::sqlite3_index_info,
) -> c_int {
    // SAFETY: Point 3 of the argument. There is one usage for each constraint, and the assertion
    // keeps the position among them. SQLite frees the name, which it has allocated.
    unsafe {
        let (module, execution) = ((*table.cast::<Connected<'_>>()).module, execution());
        call(execution, || {
            let table = module.table(execution);
            let plan = plan::best(&table.indexes()?, &wanted(info, &table.definition().key));
            let (info, name) = (&mut *info, c_string(plan.index_name)?);
            for (argument, condition) in (1..).zip(&plan.conditions) {
                assert!(condition.position < info.nConstraint as usize);
                let usage = &mut *info.aConstraintUsage.add(condition.position);
                (usage.argvIndex, usage.omit) =
                    (argument, (argument <= plan.exact as c_int).into());
            }
            info.orderByConsumed = plan.order.is_some().into();
            (info.estimatedRows, info.estimatedCost) = (plan.rows as i64, plan.cost);
            if plan.order.is_some() || !plan.conditions.is_empty() {
                info.idxStr = ffi::sqlite3_mprintf(c"%s".as_ptr(), name.as_ptr());
                info.needToFreeIdxStr = 1;
            }
            info.idxNum = module.store(plan);
            Ok(())
        })
    }
}

/// # Safety
/// The argument is that of a running `xBestIndex`.
unsafe fn wanted(info: *mut ffi::sqlite3_index_info, key: &[usize]) -> Wanted {
    // SAFETY: SQLite passes each array with its length.
    unsafe {
        let constraints = array((*info).aConstraint, (*info).nConstraint).iter().enumerate();
        let conditions =
            constraints.filter(|(_, it)| it.usable != 0).filter_map(|(position, it)| {
                let (operator, column) = (operator(it.op)?, it.iColumn.try_into().ok()?);
                // A translation compares a column only in the collation of its type.
                Some(Condition { position, column, operator })
            });
        let order = array((*info).aOrderBy, (*info).nOrderBy).iter().map(|term| {
            let direction = if term.desc == 0 { Direction::Forward } else { Direction::Backward };
            (term.iColumn as usize, direction)
        });
        let is_grouping = matches!(ffi::sqlite3_vtab_distinct(info), 1 | 2);
        let of_key = key.iter().fold(0, |bits, column| bits | 1 << column.min(&63));
        let uses_only_key = (*info).colUsed & !of_key == 0;
        Wanted {
            conditions: conditions.collect(),
            order: order.collect(),
            is_grouping,
            uses_only_key,
        }
    }
}

fn operator(code: u8) -> Option<Operator> {
    Some(match c_int::from(code) {
        ffi::SQLITE_INDEX_CONSTRAINT_EQ => Operator::Equal,
        ffi::SQLITE_INDEX_CONSTRAINT_GT => Operator::Above,
        ffi::SQLITE_INDEX_CONSTRAINT_GE => Operator::AtLeast,
        ffi::SQLITE_INDEX_CONSTRAINT_LT => Operator::Below,
        ffi::SQLITE_INDEX_CONSTRAINT_LE => Operator::AtMost,
        ffi::SQLITE_INDEX_CONSTRAINT_ISNULL => Operator::IsNull,
        ffi::SQLITE_INDEX_CONSTRAINT_FUNCTION => Operator::Contains,
        _ => return None,
    })
}

unsafe extern "C" fn open(
    table: *mut sqlite3_vtab,
    opened: *mut *mut sqlite3_vtab_cursor,
) -> c_int {
    // SAFETY: Point 3 of the argument.
    unsafe {
        let (module, execution) = ((*table.cast::<Connected<'_>>()).module, execution());
        call(execution, || {
            let (base, table) = (sqlite3_vtab_cursor::default(), module.table(execution));
            let new = Opened { base, module, execution, cursor: table.open(), has_row: false };
            *opened = Box::into_raw(Box::new(new)).cast();
            Ok(())
        })
    }
}

unsafe extern "C" fn close(opened: *mut sqlite3_vtab_cursor) -> c_int {
    // SAFETY: Point 3 of the argument.
    drop(unsafe { Box::from_raw(opened.cast::<Opened<'_>>()) });
    ffi::SQLITE_OK
}

unsafe extern "C" fn filter(
    opened: *mut sqlite3_vtab_cursor,
    plan: c_int,
    _name: *const c_char,
    count: c_int,
    arguments: *mut *mut ffi::sqlite3_value,
) -> c_int {
    // SAFETY: Points 3 and 4 of the argument.
    unsafe {
        let Opened { module, execution, cursor, has_row, .. } = &mut *opened.cast::<Opened<'_>>();
        call(execution, || {
            let arguments = array(arguments, count).iter().map(|value| values::read(*value));
            let arguments = arguments.collect::<Outcome<Vec<_>>>()?;
            cursor.start(&module.plans.borrow()[plan as usize - FIRST_PLAN].1, &arguments)?;
            cursor.advance().map(|found| *has_row = found)
        })
    }
}

unsafe extern "C" fn next(opened: *mut sqlite3_vtab_cursor) -> c_int {
    // SAFETY: Point 3 of the argument.
    let Opened { execution, cursor, has_row, .. } = unsafe { &mut *opened.cast::<Opened<'_>>() };
    call(execution, || cursor.advance().map(|found| *has_row = found))
}

unsafe extern "C" fn is_at_end(opened: *mut sqlite3_vtab_cursor) -> c_int {
    // SAFETY: Point 3 of the argument.
    c_int::from(!unsafe { (*opened.cast::<Opened<'_>>()).has_row })
}

unsafe extern "C" fn column(
    opened: *mut sqlite3_vtab_cursor,
    context: *mut ffi::sqlite3_context,
    column: c_int,
) -> c_int {
    // SAFETY: Points 3 and 4 of the argument.
    unsafe {
        let Opened { execution, cursor, has_row, .. } = &mut *opened.cast::<Opened<'_>>();
        call(execution, || {
            if *has_row {
                values::set_result(context, cursor.value(column as usize)?);
            }
            Ok(())
        })
    }
}

/// The tables have no rowid, but SQLite would call a missing method without a check.
extern "C" fn rowid(_opened: *mut sqlite3_vtab_cursor, _rowid: *mut i64) -> c_int {
    ffi::SQLITE_ERROR
}
