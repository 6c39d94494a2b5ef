//! Runs read-only SQL over the rows and events of one tenant. SQLite parses, plans and executes a
//! query, and reads the rows through virtual tables. docs/internals/sql.md explains the design.
//!
//! The caller provides the thread, the clock and the frozen rows: see [`Query`]. A method with the
//! option `sql` runs within its request instead: see [`DeclaredQueries`].
//!
//! Each module imports only from the rows above its own.
//!
//! | module | job |
//! |---|---|
//! | [`struct_numbers`] | the JSON of a `Struct`, also for events |
//! | [`columns`] | the columns of a table, also for the mirror and for exports |
//! | [`limits`], `query`, `tokens` | the inputs of a query |
//! | `value`, `decimal`, `conversion`, `lists`, `shapes` | values, and their types in the schema |
//! | `sum`, `plan`, `table` | the safe types that SQLite's callbacks use |
//! | `sqlite` | all unsafe code, with the argument for it |
//! | `rewrite` | comparisons by value, for the numbers and times that JSON has as texts |
//! | `engine` | the virtual tables, the result as JSON, and the queries that a schema declares |

pub mod columns;
#[cfg(feature = "sqlite")]
mod conversion;
#[cfg(feature = "sqlite")]
mod decimal;
#[cfg_attr(not(feature = "sqlite"), path = "without_sqlite.rs")]
mod engine;
pub mod limits;
#[cfg(feature = "sqlite")]
mod lists;
#[cfg(feature = "sqlite")]
mod personal_parts;
#[cfg(feature = "sqlite")]
mod plan;
mod query;
#[cfg(feature = "sqlite")]
mod rewrite;
#[cfg(feature = "sqlite")]
mod shapes;
#[cfg(feature = "sqlite")]
#[expect(unsafe_code, reason = "the header of the module has the argument")]
mod sqlite;
pub mod struct_numbers;
#[cfg(feature = "sqlite")]
mod sum;
#[cfg(feature = "sqlite")]
mod table;
mod tokens;
#[cfg(feature = "sqlite")]
mod value;

pub use engine::{DeclaredQueries, Engine};
pub use onebox_service::keyspace::Direction;
pub use query::{Event, EventBatches, Events, Query};
pub use tokens::{is_blank, split_statement};
