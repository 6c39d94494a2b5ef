//! The limits of SQL queries.

use std::time::Duration;

/// SQL queries that a node runs at the same time.
pub const SQL_QUERIES_MAX: usize = 2;
/// The time of a SQL query without a timeout of its own.
pub const SQL_TIME_DEFAULT: Duration = Duration::from_secs(30);
/// The longest timeout of a SQL query.
pub const SQL_TIME_MAX: Duration = Duration::from_secs(300);
/// The memory of a SQL query, with its sorts and temporary tables.
pub const SQL_MEMORY_BYTES_MAX: usize = 256 << 20;
/// The result of a SQL query, as JSON.
pub const SQL_RESULT_BYTES_MAX: usize = 16 << 20;
/// One value in a SQL query, or one row of a sort.
pub const SQL_VALUE_BYTES_MAX: usize = 8 << 20;
/// The text of a SQL query.
pub const SQL_TEXT_BYTES_MAX: usize = 128 << 10;
/// A pattern of `LIKE` or `GLOB`.
pub const SQL_PATTERN_BYTES_MAX: usize = 1 << 10;
/// The depth of parentheses and expressions in a SQL query.
pub const SQL_NESTING_MAX: usize = 200;
/// The conditions in one chain of `AND` or of `OR`.
pub const SQL_CHAIN_MAX: usize = 900;
/// The digits of a decimal in a SQL query.
pub const SQL_DECIMAL_DIGITS_MAX: usize = 1_000;
/// The texts that a node writes while it translates a SQL query.
pub const SQL_REWRITE_BYTES_MAX: usize = 32 << 20;
/// The memory of a method in SQL, with its sorts and temporary tables.
pub const SQL_METHOD_MEMORY_BYTES_MAX: usize = 32 << 20;
/// Instructions of SQLite in a method that cost as much as one scanned row.
pub const SQL_INSTRUCTIONS_PER_STEP: usize = 250;
/// Instructions of SQLite between two checks for an interrupt.
pub const SQL_INSTRUCTIONS_PER_CHECK: usize = 500;
/// Optional filters in one statement of a method.
pub const SQL_OPTIONAL_FILTERS_MAX: usize = 32;
/// Prepared statements of one schema that a thread keeps.
pub const SQL_STATEMENTS_MAX: usize = 1_024;
