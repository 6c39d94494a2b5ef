//! Writes the tables of a service to files of SQLite and Parquet.

#[cfg(any(feature = "postgres", feature = "sqlite"))]
pub(crate) mod columns;
#[cfg(feature = "parquet")]
pub(crate) mod parquet;
#[cfg(feature = "sqlite")]
pub(crate) mod sqlite;
