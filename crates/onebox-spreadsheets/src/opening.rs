//! Surveys a file until its options no longer change. An answer such as a dialect changes the
//! cells, so the survey then begins again.

use std::io::Read;

use super::cells::Conventions;
use super::dates::Order;
use super::decisions::Decisions;
use super::dialect::Dialect;
use super::fields::folded;
use super::mapping::{self, Mapping};
use super::numbers::Mark;
use super::options::{Formats, Formulas, Named};
use super::rows::Rows;
use super::survey::{self, Expected};
use super::{Field, Identities, Options, Table, overview, reading, rejected, source};

pub(super) fn open(
    input: &mut dyn Read,
    fields: &[Field],
    mut decisions: Decisions<'_>,
) -> Result<Table, String> {
    let text = source::copy_as_utf8(input, &mut decisions)?;
    let open_rows = |options: &Options| {
        Rows::open(&text, options, &|column| mapping::is_known(column, fields, options))
    };
    let mut rows = open_rows(&decisions.options)?;
    let mut expected = Expected::default();
    let stored = rejected::stored_choices(&mut rows)?;
    if !stored.is_empty() {
        expected = adopt(&stored, &mut decisions)?;
        rows = open_rows(&decisions.options)?;
    }
    if let Some(flag) = unused_flag(&decisions.options, &rows) {
        return Err(format!("{flag} has no effect on this kind of file; remove it"));
    }
    let (mapping, mut conventions, survey) = loop {
        let options = &decisions.options;
        options.formats.as_deref().map(Formats::named).transpose()?;
        let accepted = options.formulas.as_deref().map(Formulas::named).transpose()?;
        let formulas = text.formulas.as_ref().filter(|_| accepted.is_none());
        let conventions = Conventions::of(options, rows.dialect())?;
        let mapping = Mapping::new(rows.columns(), fields, options)?;
        let mut survey = survey::run(&mut rows, formulas, &mapping, &conventions, options)?;
        if decisions.accept(std::mem::take(&mut survey.findings))? {
            break (mapping, conventions, survey);
        }
        rows = open_rows(&decisions.options)?;
    };
    expected.mark = expected.mark.or(rows.dialect().mark(rows.separator()));
    survey.locale.settle(&mut conventions, &expected, &mut decisions)?;
    mapping.check_constants(&conventions)?;
    report_header(&mut rows, &mut decisions)?;
    let Decisions { options, mut learned, notes, warnings, .. } = decisions;
    learned.retain(|(flag, _)| flag != "--dialect");
    if options.dialect.is_some() || text.sheet.is_some() {
        learned.push(("--dialect".to_owned(), rows.dialect().name().to_owned()));
    }
    let mut table = Table {
        row_count: survey.rows,
        skipped_count: survey.skipped,
        overview: Vec::new(),
        notes,
        warnings,
        import: survey.import,
        reading: reading::choices(&options, &text, &rows, &mapping, &conventions),
        learned,
        has_named_encoding: options.encoding.is_some(),
        other_rows: survey.other_rows,
        rows,
        mapping,
        conventions,
        identities: Identities::default(),
    };
    table.overview = overview::lines(&mut table, &survey.values)?;
    Ok(table)
}

fn unused_flag(options: &Options, rows: &Rows) -> Option<&'static str> {
    let is_sheet = rows.dialect() == Dialect::Xlsx;
    let flags = [
        ("--headers", options.headers.is_some() && rows.separator().is_none()),
        ("--formats", options.formats.is_some() && !is_sheet),
        ("--hidden", options.hidden.is_some() && !is_sheet),
        ("--formulas", options.formulas.is_some() && !is_sheet),
    ];
    // The file may have been saved in another format since a former run.
    flags.into_iter().find(|(_, is_unused)| *is_unused && !options.as_former_run).map(|it| it.0)
}

/// Adds the choices with which the original of rejected rows was read.
fn adopt(stored: &[(String, String)], decisions: &mut Decisions<'_>) -> Result<Expected, String> {
    let mut expected = Expected::default();
    for (flag, value) in stored {
        match &flag[..] {
            "--decimal" => expected.mark = Some(Mark::named(value)?),
            "--dates" => expected.order = Some(Order::named(value)?),
            "--dialect" => {
                // The original has shown which dialect of the given program it has.
                let stored = Dialect::named(value)?;
                let given = decisions.options.dialect.as_deref().map(Dialect::named).transpose()?;
                if stored == Dialect::Xlsx || given.is_none_or(|it| it.with_quotes() == stored) {
                    decisions.options.dialect = Some(value.clone());
                }
            }
            _ => decisions.learn(flag, value)?,
        }
    }
    Ok(expected)
}

fn report_header(rows: &mut Rows, decisions: &mut Decisions<'_>) -> Result<(), String> {
    let header_line = rows.header_line();
    if header_line > 1 {
        decisions.notes.push(format!("the header ends in line {header_line}; rows begin below it"));
    }
    if let Some(row) = rows.advance()?.filter(|_| header_line == 0) {
        let mut cells = row.cells.iter().zip(&decisions.options.columns);
        if cells.any(|(cell, name)| name.len() > 1 && folded(cell) == folded(name)) {
            decisions.warnings.push(format!(
                "line {} is read as data, but looks like a header; use --map instead of --columns",
                row.line
            ));
        }
    }
    rows.rewind()
}
