//! Writes rows to a new directory with one Parquet file for each table of the schema.
//!
//! Invariant: the directory gets its name only when all files are complete.

use std::fs::{self, File};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use onebox_service::{Keyspace, TenantId, keyspace};
use onebox_spec::Catalogue;
use onebox_sql::columns::{Cell, ColumnType, Layout, TENANT};
use parquet::basic::Compression;
use parquet::column::writer::ColumnWriter;
use parquet::data_type::ByteArray;
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use tempfile::TempDir;

/// The rows and the encoded bytes at which a row group ends. Each table has one group in memory.
pub(crate) const GROUP_ROWS_MAX: usize = 100_000;
pub(crate) const GROUP_BYTES_MAX: usize = 16 << 20;

/// The files of an export.
pub(crate) struct ParquetFiles {
    folder: TempDir,
    tables: Vec<TableFile>,
    rows: u64,
}

struct TableFile {
    layout: Layout,
    writer: SerializedFileWriter<File>,
    /// The open row group, by column. The first column is the tenant.
    group: Vec<Vec<Cell>>,
    group_bytes: usize,
}

impl ParquetFiles {
    /// Creates the files in a temporary directory beside `out`.
    pub(crate) fn create(catalogue: &Catalogue, out: &Path) -> Result<ParquetFiles, String> {
        let parent = out.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new("."));
        let folder = tempfile::Builder::new().prefix(".export-").tempdir_in(parent);
        let folder = folder.map_err(|error| format!("cannot create {}: {error}", out.display()))?;
        let tables = catalogue.schema.tables.iter().map(|info| {
            TableFile::create(Layout::new(catalogue.pool(), info), folder.path())
                .map_err(|error| format!("cannot create {}.parquet: {error}", info.name))
        });
        Ok(ParquetFiles { tables: tables.collect::<Result<_, _>>()?, folder, rows: 0 })
    }

    /// Adds all rows of a tenant. `progress` receives the number of rows so far.
    pub(crate) fn add(
        &mut self,
        space: &dyn Keyspace,
        (name, tenant): (&str, TenantId),
        progress: &mut dyn FnMut(u64),
    ) -> Result<(), String> {
        for table in &mut self.tables {
            let (head, mut added) = (keyspace::key(tenant, table.layout.info.id, 0, &()), Ok(()));
            let scanned =
                space.scan(&head, &keyspace::end_of_prefix(head.clone()), &mut |_, row| {
                    added = table.add(name, row);
                    self.rows += 1;
                    progress(self.rows);
                    if added.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
                });
            scanned.map_err(|fault| fault.to_string()).and(added)?;
        }
        Ok(())
    }

    /// Completes the files and names their directory. Returns the number of rows.
    pub(crate) fn finish(mut self, out: &Path) -> Result<u64, String> {
        for table in &mut self.tables {
            let finished = table.write_group().and_then(|()| table.writer.finish());
            let synced = finished.and_then(|_| Ok(table.writer.inner().sync_all()?));
            synced.map_err(|error| table.failure(&error))?;
        }
        fs::rename(self.folder.path(), out)
            .map_err(|error| format!("cannot create {}: {error}", out.display()))?;
        self.folder.disable_cleanup(true);
        Ok(self.rows)
    }
}

impl TableFile {
    fn create(layout: Layout, folder: &Path) -> Result<TableFile, ParquetError> {
        let columns = layout.columns.iter().map(|column| declaration(&column.name, column.kind));
        let (tenant, columns) = (declaration(TENANT, ColumnType::Text), String::from_iter(columns));
        let schema = parse_message_type(&format!("message row {{ {tenant}{columns}}}"))?;
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
        let file = File::create(folder.join(format!("{}.parquet", layout.info.name)))?;
        let writer = SerializedFileWriter::new(file, Arc::new(schema), Arc::new(properties))?;
        let group = vec![Vec::new(); layout.columns.len() + 1];
        Ok(TableFile { layout, writer, group, group_bytes: 0 })
    }

    fn add(&mut self, tenant: &str, row: &[u8]) -> Result<(), String> {
        let cells = std::iter::once(Cell::Text(tenant.to_owned())).chain(self.layout.cells(row)?);
        self.group.iter_mut().zip(cells).for_each(|(column, cell)| column.push(cell));
        self.group_bytes += row.len();
        if self.group[0].len() >= GROUP_ROWS_MAX || self.group_bytes >= GROUP_BYTES_MAX {
            self.write_group().map_err(|error| self.failure(&error))?;
        }
        Ok(())
    }

    fn write_group(&mut self) -> Result<(), ParquetError> {
        if self.group[0].is_empty() {
            return Ok(());
        }
        self.group_bytes = 0;
        let mut group = self.writer.next_row_group()?;
        for cells in &mut self.group {
            let mut column = group.next_column()?.expect("the file has all columns of the layout");
            write_column(column.untyped(), std::mem::take(cells))?;
            column.close()?;
        }
        group.close().map(drop)
    }

    fn failure(&self, error: &ParquetError) -> String {
        format!("cannot write {}.parquet: {error}", self.layout.info.name)
    }
}

fn declaration(name: &str, kind: ColumnType) -> String {
    let (physical, logical) = match kind {
        ColumnType::Bool => ("BOOLEAN", ""),
        ColumnType::Int32 => ("INT32", ""),
        ColumnType::Int64 => ("INT64", ""),
        ColumnType::Uint64 => ("INT64", "(INTEGER(64,false))"),
        ColumnType::Float => ("FLOAT", ""),
        ColumnType::Double => ("DOUBLE", ""),
        ColumnType::Text => ("BYTE_ARRAY", "(STRING)"),
        ColumnType::Bytes => ("BYTE_ARRAY", ""),
        ColumnType::Time => ("INT64", "(TIMESTAMP(MICROS,true))"),
        ColumnType::Json => ("BYTE_ARRAY", "(JSON)"),
    };
    format!("OPTIONAL {physical} {name} {logical}; ")
}

fn write_column(writer: &mut ColumnWriter<'_>, cells: Vec<Cell>) -> Result<usize, ParquetError> {
    let levels: Vec<i16> = cells.iter().map(|cell| i16::from(*cell != Cell::Null)).collect();
    // All cells of a column go to the same list.
    let (mut integers, mut reals, mut bytes) = (Vec::new(), Vec::new(), Vec::<ByteArray>::new());
    for cell in cells {
        match cell {
            Cell::Null => {}
            Cell::Bool(value) => integers.push(i64::from(value)),
            Cell::Integer(number) => integers.push(number),
            Cell::Unsigned(number) => integers.push(number.cast_signed()),
            Cell::Time(time) => {
                integers.push(time.seconds * 1_000_000 + i64::from(time.nanos / 1_000))
            }
            Cell::Real(number) => reals.push(number),
            Cell::Text(text) => bytes.push(text.into_bytes().into()),
            Cell::Json(value) => bytes.push(value.to_string().into_bytes().into()),
            Cell::Bytes(value) => bytes.push(value.into()),
        }
    }
    let levels = Some(&levels[..]);
    match writer {
        ColumnWriter::BoolColumnWriter(writer) => {
            writer.write_batch(&Vec::from_iter(integers.iter().map(|it| *it != 0)), levels, None)
        }
        ColumnWriter::Int32ColumnWriter(writer) => {
            writer.write_batch(&Vec::from_iter(integers.iter().map(|it| *it as i32)), levels, None)
        }
        ColumnWriter::FloatColumnWriter(writer) => {
            writer.write_batch(&Vec::from_iter(reals.iter().map(|it| *it as f32)), levels, None)
        }
        ColumnWriter::Int64ColumnWriter(writer) => writer.write_batch(&integers, levels, None),
        ColumnWriter::DoubleColumnWriter(writer) => writer.write_batch(&reals, levels, None),
        ColumnWriter::ByteArrayColumnWriter(writer) => writer.write_batch(&bytes, levels, None),
        ColumnWriter::Int96ColumnWriter(_) | ColumnWriter::FixedLenByteArrayColumnWriter(_) => {
            unreachable!("no declaration has this type")
        }
    }
}
