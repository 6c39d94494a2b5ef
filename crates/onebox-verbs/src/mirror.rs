//! The databases of a mirror: PostgreSQL and SQLite.
//!
//! No message contains the name of the database, because it may have a password.

#[cfg(feature = "postgres")]
mod postgres;
#[cfg(all(test, feature = "parquet", feature = "postgres"))]
mod programs;
#[cfg(feature = "sqlite")]
mod sqlite;
pub(crate) mod statements;
#[cfg(all(test, feature = "parquet", feature = "postgres"))]
mod test_server;
#[cfg(all(test, feature = "parquet", feature = "postgres"))]
mod tests;

use self::statements::Connection;

/// Checks `--to`. The connection opens at its first use.
#[cfg_attr(not(feature = "postgres"), expect(unused_variables, reason = "SQLite has no schemas"))]
pub(crate) fn connection(to: &str, schema: &str) -> Result<Box<dyn Connection>, String> {
    match to.split_once("://") {
        #[cfg(feature = "postgres")]
        Some(("postgres" | "postgresql", _)) => Ok(Box::new(postgres::Postgres::new(to, schema)?)),
        // A mistyped URL or a connection string of libpq must not become the name of a file.
        #[cfg(feature = "sqlite")]
        None if !to.contains([':', '=']) => Ok(Box::new(sqlite::Sqlite::new(to.into()))),
        _ => Err("--to must be a URL like postgres://USER@HOST/DATABASE, which needs the feature \
                  \"postgres\" of onebox in Cargo.toml, or a path without : and =, which needs \
                  \"sqlite\""
            .to_owned()),
    }
}
