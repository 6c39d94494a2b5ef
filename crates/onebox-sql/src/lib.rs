//! Runs read-only SQL over the rows and events of one tenant. SQLite plans and executes the
//! typed translation of a query, and reads the rows through virtual tables. docs/internals/sql.md explains the design.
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
//! | `errors`, `value`, `types`, `personal_parts` | values, and their types in the schema |
//! | `values` | the computations that SQLite lacks, or would round |
//! | `plan`, `table` | the safe types that SQLite's callbacks use |
//! | `compile` | the types of a query, and its translation for SQLite |
//! | `sqlite` | all unsafe code, with the argument for it |
//! | `engine` | the virtual tables, the result as JSON, and the queries that a schema declares |

pub mod columns;
#[cfg(feature = "sqlite")]
mod compile;
#[cfg_attr(not(feature = "sqlite"), path = "without_sqlite.rs")]
mod engine;
#[cfg(feature = "sqlite")]
mod errors;
pub mod limits;
#[cfg(feature = "sqlite")]
mod personal_parts;
#[cfg(feature = "sqlite")]
mod plan;
mod query;
#[cfg(feature = "sqlite")]
#[expect(unsafe_code, reason = "the header of the module has the argument")]
mod sqlite;
pub mod struct_numbers;
#[cfg(feature = "sqlite")]
mod table;
mod tokens;
#[cfg(feature = "sqlite")]
mod types;
#[cfg(feature = "sqlite")]
mod value;
#[cfg(feature = "sqlite")]
mod values;

pub use engine::{DeclaredQueries, Engine};
pub use onebox_service::keyspace::Direction;
pub use query::{Event, EventBatches, Events, Query};
pub use tokens::{is_blank, split_statement};
