//! The connection of a mirror to a SQLite file, which other processes may read at any time.

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use onebox_sql::columns::Cell;
use onebox_tools::mirror::Target;
use rusqlite::params_from_iter;
use rusqlite::types::ValueRef;

use super::statements::Connection;
use crate::exports::columns::ExportedType;
use crate::exports::sqlite::value;

/// The time for which a transaction waits for another writer.
const BUSY_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Sqlite {
    file: PathBuf,
    connection: Option<rusqlite::Connection>,
    /// The device and the inode of the file that the connection has opened.
    opened_inode: Option<(u64, u64)>,
}

impl Sqlite {
    pub(super) fn new(file: PathBuf) -> Sqlite {
        Sqlite { file, connection: None, opened_inode: None }
    }

    fn inode(&self) -> Option<(u64, u64)> {
        self.file.metadata().ok().map(|metadata| (metadata.dev(), metadata.ino()))
    }

    fn open(&mut self) -> rusqlite::Result<rusqlite::Connection> {
        let connection = rusqlite::Connection::open(&self.file)?;
        self.opened_inode = self.inode();
        connection.busy_timeout(BUSY_TIMEOUT)?;
        // With a write-ahead log, readers and the mirror do not wait for each other.
        connection.pragma_update(None, "journal_mode", "WAL")?;
        connection.pragma_update(None, "secure_delete", true)?;
        Ok(connection)
    }

    /// Runs statements. An error closes the connection.
    fn with<T>(
        &mut self,
        run: impl FnOnce(&rusqlite::Connection) -> rusqlite::Result<T>,
    ) -> Result<T, String> {
        let connection = self.connection.take().map_or_else(|| self.open(), Ok);
        let result = connection.and_then(|connection| Ok((run(&connection)?, connection)));
        let (result, connection) = result.map_err(|error| error.to_string())?;
        self.connection = Some(connection);
        Ok(result)
    }
}

impl Connection for Sqlite {
    fn begin(&mut self) -> Result<(), String> {
        self.connection.take_if(|connection| !connection.is_autocommit());
        let is_replaced = self.inode() != self.opened_inode;
        if let Some(connection) = self.connection.take_if(|_| is_replaced) {
            // SQLite would apply the write-ahead log of the old file to the new file.
            let _ = connection.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)");
            return Err(format!("{} was replaced or deleted", self.file.display()));
        }
        self.with(|connection| connection.execute_batch("BEGIN IMMEDIATE"))
    }

    fn commit(&mut self) -> Result<(), String> {
        self.with(|connection| connection.execute_batch("COMMIT"))
    }

    fn query(&mut self, sql: &str) -> Result<Vec<Vec<String>>, String> {
        let text = |value: ValueRef<'_>| match value {
            ValueRef::Null => String::new(),
            ValueRef::Integer(number) => number.to_string(),
            ValueRef::Real(number) => number.to_string(),
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) => String::from_utf8_lossy(bytes).into(),
        };
        self.with(|connection| {
            let mut statement = connection.prepare(sql)?;
            let count = statement.column_count();
            statement
                .query_map([], |row| (0..count).map(|at| row.get_ref(at).map(text)).collect())?
                .collect()
        })
    }

    fn execute(&mut self, sql: &str, rows: Vec<Vec<Cell>>) -> Result<(), String> {
        self.with(|connection| {
            let mut statement = connection.prepare(sql)?;
            rows.into_iter().try_for_each(|row| {
                statement.execute(params_from_iter(row.into_iter().map(value))).map(drop)
            })
        })
    }

    fn columns(&mut self, table: &str) -> Result<Vec<Vec<String>>, String> {
        let table = table.replace('\'', "''");
        self.query(&format!("SELECT name, type FROM pragma_table_info('{table}', 'main')"))
    }

    fn schema(&self, target: Target) -> String {
        if target == Target::Live { "main" } else { "temp" }.to_owned()
    }

    fn type_name(&self, kind: ExportedType) -> &'static str {
        kind.sqlite_name()
    }

    fn parameters(&self, types: &[ExportedType]) -> String {
        format!("SELECT {}", vec!["?"; types.len()].join(", "))
    }

    fn is_parameter(&self, types: &[ExportedType]) -> String {
        format!("= ({})", vec!["?"; types.len()].join(", "))
    }
}
