//! Copies one sheet of an xlsx file to CSV, cell by cell.
//!
//! Invariant: the copy has one row for each row of the sheet, so messages name the user's rows.

use std::fs::File;
use std::io::{BufReader, BufWriter, Read, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

use calamine::{DataRef, Reader, SheetType, SheetVisible, Xlsx};

use super::calculation::Calculation;
use super::{CHUNK_BYTES, Formula, Text, hidden_rows, number_formats, sheet_cells};
use crate::decisions::{Decisions, Doubt};
use crate::{COLUMNS_MAX, Options, ROW_BYTES_MAX, listed, shown, temporary_file_error};

/// The unpacked size of the parts that calamine keeps in memory: shared texts and styles.
const SHARED_BYTES_MAX: u64 = 128 << 20;
/// The unpacked size of a workbook, and the size of the copy of its sheet.
const WORKBOOK_BYTES_MAX: u64 = 2 << 30;
/// The rows of a sheet, as in Excel.
pub(super) const SHEET_ROWS_MAX: u32 = 1 << 20;

type Workbook<'f> = Xlsx<BufReader<&'f File>>;

pub(super) fn copy_sheet(raw: &File, decisions: &mut Decisions<'_>) -> Result<Text, String> {
    let copy = || {
        let calculation = check_parts(raw)?;
        let mut workbook = Xlsx::new(BufReader::new(raw)).map_err(unreadable)?;
        let sheet = select_sheet(&mut workbook, decisions)?;
        let text = copy_cells(&mut workbook, &sheet, &calculation, &decisions.options)?;
        let merged = workbook.merge_cells_by_sheet_name(&sheet).map_err(unreadable)?;
        if let Some(range) = merged.iter().rfind(|range| range.start.0 != range.end.0) {
            decisions.warnings.push(format!(
                "line {}: a cell is merged with those below it, which are read as empty",
                u64::from(range.start.0) + 1
            ));
        }
        Ok(Text { hidden_rows: hidden_rows::of_sheet(raw, &sheet).map_err(unreadable)?, ..text })
    };
    // Arithmetic in calamine can overflow on a damaged file.
    catch_unwind(AssertUnwindSafe(copy)).unwrap_or_else(|_| Err(unreadable("it is damaged")))
}

fn unreadable(cause: impl std::fmt::Display) -> String {
    format!("it cannot be read as xlsx: {cause}; save the sheet as CSV")
}

fn too_large(subject: &str, limit: u64) -> String {
    unreadable(format!("{subject} exceeds {} MiB", limit >> 20))
}

/// Unpacks all parts, because the sizes that an archive states can be wrong.
fn check_parts(raw: &File) -> Result<Calculation, String> {
    let mut calculation = Calculation::default();
    let mut archive = zip::ZipArchive::new(BufReader::new(raw)).map_err(unreadable)?;
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut total = 0;
    let mut shared = 0;
    for index in 0..archive.len() {
        let mut part = archive.by_index(index).map_err(unreadable)?;
        let name = part.name().map_err(unreadable)?.to_lowercase();
        let kept = ["strings", "styles", "theme", "workbook", ".rels"];
        let is_shared = kept.iter().any(|word| name.contains(word));
        let mut element = 0;
        while let length @ 1.. = part.read(&mut chunk).map_err(unreadable)? {
            calculation.add(&chunk[..length]);
            total += length as u64;
            shared += if is_shared { length as u64 } else { 0 };
            element = if chunk[..length].contains(&b'<') { 0 } else { element + length as u64 };
            for (subject, bytes, limit) in [
                ("the unpacked workbook", total, WORKBOOK_BYTES_MAX),
                ("the size of its texts and styles", shared, SHARED_BYTES_MAX),
                ("a cell", element, ROW_BYTES_MAX),
            ] {
                if bytes > limit {
                    return Err(too_large(subject, limit));
                }
            }
        }
    }
    Ok(calculation)
}

fn select_sheet(
    workbook: &mut Workbook<'_>,
    decisions: &mut Decisions<'_>,
) -> Result<String, String> {
    let names = workbook.sheet_names();
    let wanted = match decisions.options.sheet.clone() {
        Some(wanted) => wanted,
        None => match &filled_sheets(workbook)?[..] {
            [] => return Err("its visible sheets are empty".to_owned()),
            [only] => only.clone(),
            several => {
                let text = format!("it has the sheets {}", listed(several));
                decisions.require(Doubt::new(text, "--sheet", "with a name or a number"))?
            }
        },
    };
    let named = names.iter().find(|name| name.to_lowercase() == wanted.to_lowercase());
    let found = named.or_else(|| names.get(wanted.parse::<usize>().ok()?.checked_sub(1)?));
    found.cloned().ok_or_else(|| {
        format!("--sheet: there is no sheet {} among {}", shown(&wanted), listed(&names))
    })
}

/// Returns the visible sheets with a value.
fn filled_sheets(workbook: &mut Workbook<'_>) -> Result<Vec<String>, String> {
    let mut sheets = workbook.sheets_metadata().to_vec();
    sheets.retain(|it| it.typ == SheetType::WorkSheet && it.visible == SheetVisible::Visible);
    let mut filled = Vec::new();
    for sheet in sheets {
        let mut cells = workbook.worksheet_cells_reader(&sheet.name).map_err(unreadable)?;
        while let Some(cell) = cells.next_cell().map_err(unreadable)? {
            if *cell.get_value() != DataRef::Empty {
                filled.push(sheet.name.clone());
                break;
            }
        }
    }
    Ok(filled)
}

fn copy_cells(
    workbook: &mut Workbook<'_>,
    sheet: &str,
    calculation: &Calculation,
    options: &Options,
) -> Result<Text, String> {
    let mut copy = BufWriter::new(tempfile::tempfile().map_err(temporary_file_error)?);
    let mut cells = workbook.worksheet_cells_reader(sheet).map_err(unreadable)?;
    let mut last = None;
    let mut bytes = 0;
    let mut has_empty_cells = false;
    let mut has_new_zeros = false;
    while let Some((cell, style)) = cells.next_cell_with_style_id().map_err(unreadable)? {
        if *cell.get_value() == DataRef::Empty {
            has_empty_cells = true;
            continue;
        }
        let (row, column) = cell.get_position();
        if last >= Some((row, column)) || row >= SHEET_ROWS_MAX || column as usize >= COLUMNS_MAX {
            return Err(unreadable("a cell is out of order, or outside of the sheet"));
        }
        let (last_row, last_column) = last.replace((row, column)).unwrap_or_default();
        let commas = if row == last_row { column - last_column } else { column };
        let format = cells.styles().get(style).and_then(|it| it.number_format.as_ref());
        let code = format.map_or("", |it| &it.format_code);
        let mut value = sheet_cells::text_of(cell.get_value(), code);
        if let DataRef::Float(number) = cell.get_value()
            && options.adds_all_zeros()
        {
            let digits = value.find('.').unwrap_or(value.len());
            let zeros = number_formats::digits_min(*number, code).saturating_sub(digits);
            value.insert_str(0, &"0".repeat(zeros));
            has_new_zeros |= zeros > 0;
        }
        let mut text =
            "\n".repeat((row - last_row) as usize) + &",".repeat(commas as usize) + &value;
        if let (DataRef::Float(value), Some(format)) = (cell.get_value(), format)
            && options.reads_formats()
        {
            text.extend(number_formats::suffix(*value, &format.format_code, format.format_id));
        }
        bytes += text.len() as u64;
        if bytes > WORKBOOK_BYTES_MAX {
            return Err(too_large("the sheet", WORKBOOK_BYTES_MAX));
        }
        copy.write_all(text.as_bytes()).map_err(temporary_file_error)?;
    }
    drop(cells);
    let is_pending = calculation.is_pending && !options.as_former_run;
    let formulas = (has_empty_cells || is_pending).then(|| list_formulas(workbook, sheet));
    let formulas = formulas.transpose()?.filter(|_| is_pending);
    copy.write_all(b"\n\n").map_err(temporary_file_error)?;
    let file = copy.into_inner().map_err(temporary_file_error)?;
    let sheet = Some(sheet.to_owned());
    Ok(Text { sheet, formulas, has_new_zeros, ..Text::plain(file, encoding_rs::UTF_8) })
}

/// Libraries write formulas without their results, which would look like empty cells or zeros.
fn list_formulas(workbook: &mut Workbook<'_>, sheet: &str) -> Result<File, String> {
    let mut list = BufWriter::new(tempfile::tempfile().map_err(temporary_file_error)?);
    let mut cells = workbook.worksheet_cells_reader(sheet).map_err(unreadable)?;
    while let Some(cell) = cells.next_cell_with_formula_metadata().map_err(unreadable)? {
        if cell.formula.is_none() {
            continue;
        }
        let line = u64::from(cell.pos.0) + 1;
        if cell.value == DataRef::Empty {
            return Err(format!(
                "line {line}: a formula has no result; open the file in a spreadsheet, and save it"
            ));
        }
        let result = sheet_cells::text_of(&cell.value, "");
        let has_result = !matches!(result.trim_matches('"'), "" | "0" | "00:00:00");
        let formula = Formula { line, column: cell.pos.1 as usize, has_result };
        list.write_all(&formula.encode()).map_err(temporary_file_error)?;
    }
    list.into_inner().map_err(temporary_file_error)
}
