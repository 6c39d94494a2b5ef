//! Writes rows to a new directory with one Parquet file for each table of the schema.
//!
//! Invariant: the directory gets its name only when all files are complete.
//!
//! A file declares one scale for all decimals of a column before its first row. If a decimal does
//! not fit, the export reads the rows again, and writes them with another scale or as text.

use std::fs::{self, File};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use bigdecimal::{BigDecimal, ToPrimitive};
use onebox_service::{Keyspace, TenantId, keyspace};
use onebox_spec::Catalogue;
use onebox_sql::columns::{Cell, ColumnType, TENANT};
use parquet::basic::Compression;
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, FixedLenByteArray};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use tempfile::TempDir;

use super::columns::{ExportedTable, ExportedType};

/// The rows and the encoded bytes at which a row group ends. Each table has one group in memory.
pub(crate) const GROUP_ROWS_MAX: usize = 100_000;
pub(crate) const GROUP_BYTES_MAX: usize = 16 << 20;
/// The digits of a decimal. Most readers accept no more.
const PRECISION: usize = 38;
/// The scale of all columns whose decimals fit it, so that the files of different days match.
const USUAL_SCALE: usize = 18;

/// The files of an export.
pub(crate) struct ParquetFiles {
    folder: TempDir,
    tables: Vec<TableFile>,
    rows: u64,
}

struct TableFile {
    table: ExportedTable,
    /// By column, like `group`.
    forms: Vec<ColumnForm>,
    /// The longest decimals so far, by column.
    digits: Vec<Digits>,
    writer: SerializedFileWriter<File>,
    /// The open row group, by column. The first column is the tenant.
    group: Vec<Vec<Cell>>,
    group_bytes: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum ColumnForm {
    Basic(ColumnType),
    Decimal { scale: usize },
}

/// The digits before and after the point.
#[derive(Clone, Copy, Default)]
struct Digits {
    whole: usize,
    places: usize,
}

/// The longest decimals that an attempt has met, by table and column. Empty for the first attempt.
#[derive(Default)]
pub(crate) struct LongestDecimals(Vec<Vec<Digits>>);

/// The result of an attempt.
pub(crate) enum Finished {
    Rows(u64),
    /// Nothing is written. A second attempt with these lengths fits the same rows.
    TooLong(LongestDecimals),
}

impl ParquetFiles {
    /// Creates the files in a temporary directory beside `out`.
    pub(crate) fn create(
        catalogue: &Catalogue,
        out: &Path,
        LongestDecimals(digits): &LongestDecimals,
    ) -> Result<ParquetFiles, String> {
        let parent = out.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new("."));
        let folder = tempfile::Builder::new().prefix(".export-").tempdir_in(parent);
        let folder = folder.map_err(|error| format!("cannot create {}: {error}", out.display()))?;
        let tables = catalogue.schema.tables.iter().enumerate().map(|(at, info)| {
            let table = ExportedTable::new(catalogue.pool(), info);
            let unknown = vec![Digits::default(); table.columns.len() + 1];
            TableFile::create(table, digits.get(at).cloned().unwrap_or(unknown), folder.path())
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
            let (head, mut added) =
                (keyspace::key(tenant, table.table.layout.info.id, 0, &()), Ok(()));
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

    /// Completes the files and names their directory.
    pub(crate) fn finish(mut self, out: &Path) -> Result<Finished, String> {
        for table in &mut self.tables {
            let finished = table.write_group().and_then(|()| table.writer.finish());
            let synced = finished.and_then(|_| Ok(table.writer.inner().sync_all()?));
            synced.map_err(|error| table.failure(&error))?;
        }
        if self.tables.iter().any(|it| it.forms != forms(&it.table, &it.digits)) {
            let digits = self.tables.into_iter().map(|table| table.digits);
            return Ok(Finished::TooLong(LongestDecimals(digits.collect())));
        }
        fs::rename(self.folder.path(), out)
            .map_err(|error| format!("cannot create {}: {error}", out.display()))?;
        self.folder.disable_cleanup(true);
        Ok(Finished::Rows(self.rows))
    }
}

impl TableFile {
    fn create(
        table: ExportedTable,
        digits: Vec<Digits>,
        folder: &Path,
    ) -> Result<TableFile, ParquetError> {
        let forms = forms(&table, &digits);
        let names = [TENANT].into_iter().chain(table.columns.iter().map(|it| it.name.as_str()));
        let columns = String::from_iter(names.zip(&forms).map(|(it, form)| declaration(it, *form)));
        let schema = parse_message_type(&format!("message row {{ {columns}}}"))?;
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
        let file = File::create(folder.join(format!("{}.parquet", table.layout.info.name)))?;
        let writer = SerializedFileWriter::new(file, Arc::new(schema), Arc::new(properties))?;
        let group = vec![Vec::new(); forms.len()];
        Ok(TableFile { table, forms, digits, writer, group, group_bytes: 0 })
    }

    fn add(&mut self, tenant: &str, row: &[u8]) -> Result<(), String> {
        let cells = std::iter::once(Cell::Text(tenant.to_owned()))
            .chain(self.table.convert(self.table.layout.cells(row)?));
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
        for ((cells, form), digits) in self.group.iter_mut().zip(&self.forms).zip(&mut self.digits)
        {
            if let ColumnForm::Decimal { scale } = form {
                for cell in cells.iter_mut() {
                    encode_decimal(cell, *scale, digits);
                }
            }
            let mut column = group.next_column()?.expect("the file has all columns of the layout");
            write_column(column.untyped(), std::mem::take(cells))?;
            column.close()?;
        }
        group.close().map(drop)
    }

    fn failure(&self, error: &ParquetError) -> String {
        format!("cannot write {}.parquet: {error}", self.table.layout.info.name)
    }
}

/// Returns the forms of the tenant's column and of the others, for decimals with these digits.
fn forms(table: &ExportedTable, digits: &[Digits]) -> Vec<ColumnForm> {
    let kinds = table.columns.iter().map(|column| column.kind);
    let form = |(kind, &Digits { whole, places })| match kind {
        ExportedType::Basic(kind) => ColumnForm::Basic(kind),
        ExportedType::Decimal if whole + places > PRECISION => ColumnForm::Basic(ColumnType::Text),
        ExportedType::Decimal => {
            ColumnForm::Decimal { scale: USUAL_SCALE.clamp(places, PRECISION - whole) }
        }
    };
    [ExportedType::Basic(ColumnType::Text)].into_iter().chain(kinds).zip(digits).map(form).collect()
}

/// Replaces the text of a decimal with its bytes. These are wrong unless `longest` fits the scale.
fn encode_decimal(cell: &mut Cell, scale: usize, longest: &mut Digits) {
    let Cell::Text(text) = cell else { return };
    let (whole, places) = text.split_once('.').unwrap_or((text, ""));
    longest.whole = longest.whole.max(whole.trim_start_matches(['-', '0']).len());
    longest.places = longest.places.max(places.trim_end_matches('0').len());
    let number: BigDecimal = text.parse().expect("the cell of a decimal has a number");
    let (unscaled, _) = number.with_scale(scale as i64).into_bigint_and_exponent();
    *cell = Cell::Bytes(unscaled.to_i128().unwrap_or_default().to_be_bytes().into());
}

fn declaration(name: &str, form: ColumnForm) -> String {
    let kind = match form {
        ColumnForm::Basic(kind) => kind,
        ColumnForm::Decimal { scale } => {
            return format!(
                "OPTIONAL FIXED_LEN_BYTE_ARRAY(16) {name} (DECIMAL({PRECISION},{scale})); "
            );
        }
    };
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
        ColumnWriter::FixedLenByteArrayColumnWriter(writer) => {
            let decimals = Vec::from_iter(bytes.into_iter().map(FixedLenByteArray::from));
            writer.write_batch(&decimals, levels, None)
        }
        ColumnWriter::Int96ColumnWriter(_) => unreachable!("no declaration has this type"),
    }
}
