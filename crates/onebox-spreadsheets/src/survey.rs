//! Reads all rows before the first one is used, and finds each doubt about their meaning.
//!
//! Invariant: a value with two meanings gets one from the user, from other values that all prove
//! the same convention, or with a warning from a default.

mod column;
mod formulas;
mod locale;
mod signs;
mod syntax;
mod totals;
mod unnamed;

use std::fs::File;

use self::column::ColumnSurvey;
use self::formulas::FormulaSurvey;
pub(super) use self::locale::{Expected, Locale};
use self::syntax::SyntaxSurvey;
pub(super) use self::totals::OtherRows;
use self::totals::TotalsSurvey;
use self::unnamed::UnnamedColumn;
use super::cells::Conventions;
use super::decisions::Findings;
use super::input::Input;
use super::mapping::Mapping;
use super::rows::Rows;
use super::{Options, temporary_file_error};

#[derive(Default)]
pub(super) struct Survey {
    /// The rows that are sent or rejected.
    pub(super) rows: u64,
    /// The lines of titles, further headers, skipped totals and footers.
    pub(super) skipped: u64,
    pub(super) import: Option<String>,
    pub(super) locale: Locale,
    pub(super) other_rows: OtherRows,
    /// For each input, the rows with a value.
    pub(super) values: Vec<u64>,
    pub(super) findings: Findings,
}

/// A cell, for messages.
#[derive(Clone, Copy)]
struct Place<'p> {
    line: u64,
    input: &'p Input,
    text: &'p str,
}

impl Place<'_> {
    fn describe(self) -> String {
        format!("line {}, {}: {}", self.line, self.input.label, self.input.shown(self.text))
    }
}

pub(super) fn run(
    rows: &mut Rows,
    formulas: Option<&File>,
    mapping: &Mapping,
    given: &Conventions,
    options: &Options,
) -> Result<Survey, String> {
    let mut survey = Survey::default();
    let mut totals = TotalsSurvey::new(rows, mapping, given, options)?;
    let mut syntax = SyntaxSurvey::new(rows, mapping, options);
    let mut columns = Vec::from_iter(mapping.inputs.iter().map(|it| ColumnSurvey::new(it, given)));
    let mut unnamed = Vec::from_iter(mapping.unnamed.iter().map(|it| UnnamedColumn::new(*it)));
    let formulas = formulas.map(|file| FormulaSurvey::new(file, mapping, options));
    let mut formulas = formulas.transpose().map_err(temporary_file_error)?;
    let mut note_on_key = None;
    while let Some(row) = rows.advance()? {
        survey.rows += 1;
        survey.add_import(mapping.former_import(row))?;
        if !totals.add(row)? {
            continue;
        }
        syntax.add(row);
        if let Some(formulas) = &mut formulas {
            formulas.add(row.line).map_err(temporary_file_error)?;
        }
        if row.damage.is_some() {
            continue;
        }
        note_on_key = note_on_key.or_else(|| mapping.note_on_key(row));
        unnamed.iter_mut().for_each(|column| column.add(row));
        columns.iter_mut().for_each(|column| column.add(row, &mut survey.locale));
    }
    let findings = &mut survey.findings;
    survey.skipped = rows.report(findings);
    if let Some(formulas) = formulas {
        formulas.report(findings);
    }
    syntax.report(findings);
    for column in unnamed {
        column.report(rows, given, findings)?;
    }
    survey.other_rows = totals.report(findings);
    survey.rows -= survey.other_rows.skipped_count();
    survey.skipped += survey.other_rows.skipped_count();
    survey.values = columns.iter().map(ColumnSurvey::values).collect();
    for column in columns {
        // Rejected rows are a part of a file, and could prove more than the whole file did.
        if survey.import.is_none() {
            column.prove(findings);
        }
        column.report(survey.rows, findings);
    }
    findings.notes.extend(note_on_key);
    rows.rewind().map(|()| survey)
}

impl Survey {
    fn add_import(&mut self, name: String) -> Result<(), String> {
        if name.is_empty() || *self.import.get_or_insert_with(|| name.clone()) == name {
            return Ok(());
        }
        Err(format!("it mixes rejected rows of {name:?} with those of another import; split it"))
    }
}
