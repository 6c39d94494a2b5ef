//! The API that the author of a service and the generated code use: features, transactions, tables,
//! specs, and the trait `Service`.
//!
//! The files of this folder import each other, and cannot be layered. A `Tx` reads tables and
//! applies events, a table reads through a `Tx`, and a `Service` both takes a `Tx` and describes
//! its tables.

pub mod added_index;
pub(crate) mod causes;
pub mod compaction;
pub(crate) mod context;
pub mod expected_keys;
pub mod feature;
pub(crate) mod fill;
pub(crate) mod lifetime;
pub(crate) mod logged_rows;
pub(crate) mod nested;
pub(crate) mod personal_access;
pub mod prepare;
pub mod pushed;
mod row_patch;
pub mod service;
pub mod spec;
pub mod table;
pub(crate) mod table_script;
pub mod tx;
pub(crate) mod unguessable;
