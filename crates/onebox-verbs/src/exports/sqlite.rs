//! Writes the rows of a tenant to a SQLite database, with one table for each table of the schema.
//!
//! Integers are INTEGER. A column with a value above 2^63 - 1 is TEXT, and so are decimals. Lists,
//! maps and messages are JSON. Times are text in the format of RFC 3339. An absent field is NULL.

use std::fs;
use std::path::Path;

use onebox_service::keyspace;
use onebox_service::service::TableInfo;
use onebox_spec::Catalogue;
use onebox_spec::sandbox::TenantRows;
use onebox_sql::columns::{Cell, quoted};
use rusqlite::Connection;
use rusqlite::types::Value;

use super::columns::{ExportedTable, FieldPart};

/// Marks the databases that this module writes ("1box"), so that it overwrites no others.
const APPLICATION_ID: i32 = 0x3162_6f78;
/// The offset of the application id in a SQLite file.
const APPLICATION_ID_OFFSET: usize = 68;

/// One table with all its rows.
pub(crate) struct SqlTable {
    info: &'static TableInfo,
    columns: Vec<(String, &'static str)>,
    /// The name of each field with money, and that of the column with its currency.
    currencies: Vec<(String, String)>,
    rows: Vec<Vec<Value>>,
}

/// Returns the tables of a tenant.
///
/// # Errors
/// Returns a description if a row cannot be decoded.
pub(crate) fn tables(catalogue: &Catalogue, rows: &TenantRows) -> Result<Vec<SqlTable>, String> {
    catalogue.schema.tables.iter().map(|info| table(catalogue, info, rows)).collect()
}

fn table(
    catalogue: &Catalogue,
    info: &'static TableInfo,
    rows: &TenantRows,
) -> Result<SqlTable, String> {
    let table = ExportedTable::new(catalogue.pool(), info);
    let mut head = Vec::new();
    // Index 0 of a table holds its rows.
    keyspace::pack_onto(&(info.id, 0_u32), &mut head);
    let own = rows.iter().filter(|(key, _)| key.starts_with(&head));
    let decoded = own.map(|(_, row)| table.layout.cells(row).map(|cells| table.convert(cells)));
    let decoded = decoded.collect::<Result<Vec<_>, _>>()?;
    let is_large = |cell: &Cell| matches!(cell, Cell::Unsigned(it) if i64::try_from(*it).is_err());
    let has_large = |at: usize| decoded.iter().any(|row| is_large(&row[at]));
    let large: Vec<bool> = (0..table.columns.len()).map(has_large).collect();
    let columns = table.columns.iter().zip(&large).map(|(column, large)| {
        let is_added = column.part == FieldPart::Currency;
        let name = if is_added { &column.name } else { column.field.name() };
        (name.to_owned(), if *large { "TEXT" } else { column.kind.sqlite_name() })
    });
    let cell = |(cell, large): (Cell, &bool)| match cell {
        Cell::Unsigned(number) if *large => Value::Text(number.to_string()),
        cell => value(cell),
    };
    let rows = decoded.into_iter().map(|row| row.into_iter().zip(&large).map(cell).collect());
    let currencies = table.columns.iter().filter(|it| it.part == FieldPart::Currency);
    let currencies = currencies.map(|it| (it.field.name().to_owned(), it.name.clone())).collect();
    Ok(SqlTable { info, columns: columns.collect(), currencies, rows: rows.collect() })
}

pub(crate) fn value(cell: Cell) -> Value {
    match cell {
        Cell::Null => Value::Null,
        Cell::Bool(value) => Value::Integer(value.into()),
        Cell::Integer(number) => Value::Integer(number),
        // An INTEGER column would round the digits of a large number if they were text.
        Cell::Unsigned(number) => i64::try_from(number)
            .map_or_else(|_| Value::Blob(number.to_string().into_bytes()), Value::Integer),
        Cell::Real(number) => Value::Real(number),
        Cell::Text(text) => Value::Text(text),
        Cell::Bytes(bytes) => Value::Blob(bytes),
        Cell::Time(time) => Value::Text(onebox_sql::columns::sortable(time)),
        Cell::Json(value) => Value::Text(value.to_string()),
    }
}

/// Writes a database. Replaces a file only if this function wrote it.
///
/// # Errors
/// Returns a description if the file cannot be written, or if this function did not create it.
pub(crate) fn write(file: &Path, tables: &[SqlTable]) -> Result<(), String> {
    let failed = |what: &str, error: &dyn std::fmt::Display| {
        format!("cannot {what} {}: {error}", file.display())
    };
    let fresh = file.with_extension("sqlite-new");
    match fs::read(file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => return Err(failed("read", &error)),
        Ok(bytes)
            if bytes.get(APPLICATION_ID_OFFSET..APPLICATION_ID_OFFSET + 4)
                == Some(&APPLICATION_ID.to_be_bytes()[..]) => {}
        Ok(_) => {
            return Err(format!(
                "{} exists and is not a database of explore or export; choose another --out",
                file.display()
            ));
        }
    }
    // An interrupted command may have left this file.
    let _ = fs::remove_file(&fresh);
    let written = fill(&fresh, tables).map_err(|error| failed("write", &error));
    written
        .and_then(|()| fs::rename(&fresh, file).map_err(|error| failed("replace", &error)))
        .inspect_err(|_| {
            let _ = fs::remove_file(&fresh);
        })
}

fn fill(file: &Path, tables: &[SqlTable]) -> rusqlite::Result<()> {
    let mut database = Connection::open(file)?;
    database.pragma_update(None, "application_id", APPLICATION_ID)?;
    let transaction = database.transaction()?;
    for table in tables {
        transaction.execute_batch(&table.definition())?;
        let places = vec!["?"; table.columns.len()].join(", ");
        let mut insert = transaction
            .prepare(&format!("INSERT INTO {} VALUES ({places})", quoted(table.info.name)))?;
        for row in &table.rows {
            insert.execute(rusqlite::params_from_iter(row))?;
        }
    }
    transaction.commit()
}

impl SqlTable {
    fn definition(&self) -> String {
        let name = quoted(self.info.name);
        let columns: Vec<String> = self
            .columns
            .iter()
            .map(|(column, kind)| format!("{} {kind}", quoted(column)))
            .collect();
        let list = |fields: &[onebox_service::FieldInfo]| {
            let mut names = Vec::new();
            for field in fields {
                let currency = self.currencies.iter().find(|(name, _)| name == field.name);
                names.extend(currency.map(|(_, column)| quoted(column)));
                names.push(quoted(field.name));
            }
            names.join(", ")
        };
        let mut out = format!(
            "CREATE TABLE {name} ({}, PRIMARY KEY ({}));\n",
            columns.join(", "),
            list(self.info.key)
        );
        for index in self.info.indexes {
            // All erased values are equal.
            let unique = if index.unique && index.personal == 0 { "UNIQUE " } else { "" };
            let index_name = quoted(&format!("{}_{}", self.info.name, index.name));
            out +=
                &format!("CREATE {unique}INDEX {index_name} ON {name} ({});\n", list(index.fields));
        }
        out
    }

    /// Returns the table as text, with at most `rows_max` rows.
    pub(crate) fn shown(&self, rows_max: usize) -> String {
        let names: Vec<String> = self.columns.iter().map(|(name, _)| name.clone()).collect();
        let shown: Vec<Vec<String>> = self
            .rows
            .iter()
            .take(rows_max)
            .map(|row| row.iter().map(cell_text).collect())
            .collect();
        let width = |at: usize| {
            shown
                .iter()
                .map(|row| &row[at])
                .chain([&names[at]])
                .map(|text| text.chars().count())
                .max()
                .unwrap_or(0)
        };
        let widths: Vec<usize> = (0..names.len()).map(width).collect();
        let line = |cells: &[String]| {
            let padded = cells.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
            format!("  {}\n", padded.collect::<Vec<_>>().join("  ").trim_end())
        };
        let count = self.rows.len();
        let mut out =
            format!("{} ({count} {})\n", self.info.name, if count == 1 { "row" } else { "rows" });
        if count > 0 {
            out += &line(&names);
            out += &line(&widths.iter().map(|width| "-".repeat(*width)).collect::<Vec<_>>());
            shown.iter().for_each(|row| out += &line(row));
        }
        if count > rows_max {
            out += &format!("  and {} more\n", count - rows_max);
        }
        out
    }
}

fn cell_text(cell: &Value) -> String {
    match cell {
        Value::Null => "NULL".to_owned(),
        Value::Integer(number) => number.to_string(),
        Value::Real(number) => number.to_string(),
        Value::Text(text) => text.replace(['\n', '\r'], " "),
        Value::Blob(bytes) => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
    }
}
