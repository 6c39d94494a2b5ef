//! Finds the imported cells whose formulas no spreadsheet has calculated. A formula in a title, in
//! a total or in an ignored column does not matter.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufReader, Seek};

use crate::Options;
use crate::decisions::{Doubt, Findings};
use crate::input::Input;
use crate::mapping::Mapping;
use crate::options::{Headers, Named};
use crate::source::Formula;

pub(super) struct FormulaSurvey<'s> {
    input: BufReader<&'s File>,
    next: Option<Formula>,
    /// The imported columns of the sheet; `None` if each header has its own.
    used: Option<BTreeSet<usize>>,
    /// The first formula of each column. It has a result if any formula of the column has one.
    columns: BTreeMap<usize, Formula>,
}

impl<'s> FormulaSurvey<'s> {
    pub(super) fn new(
        mut file: &'s File,
        mapping: &Mapping,
        options: &Options,
    ) -> io::Result<FormulaSurvey<'s>> {
        file.rewind()?;
        let mut input = BufReader::new(file);
        let next = Formula::read(&mut input)?;
        let used = mapping.inputs.iter().filter_map(Input::column).chain(mapping.key_column());
        let used = (!Headers::Each.is_in(options.headers.as_deref())).then(|| used.collect());
        Ok(FormulaSurvey { input, next, used, columns: BTreeMap::new() })
    }

    /// Examines the next row of data.
    pub(super) fn add(&mut self, line: u64) -> io::Result<()> {
        while let Some(formula) = self.next.take_if(|it| it.line <= line) {
            let Formula { column, has_result, .. } = formula;
            if formula.line == line && self.used.as_ref().is_none_or(|it| it.contains(&column)) {
                self.columns.entry(column).or_insert(formula).has_result |= has_result;
            }
            self.next = Formula::read(&mut self.input)?;
        }
        Ok(())
    }

    pub(super) fn report(self, findings: &mut Findings) {
        let worst = self.columns.into_values().min_by_key(|it| (it.has_result, it.line));
        let Some(Formula { line, column, has_result }) = worst else { return };
        let result = if has_result { "may be outdated" } else { "is only a placeholder" };
        let text = format!(
            "line {line}, column {}: the workbook was saved without a calculation, so the result \
             of the formula {result}",
            column + 1
        );
        let answers = "saved if it is right, or recalculate all cells in a spreadsheet, and save";
        let doubt = Doubt::new(text, "--formulas", answers);
        // A library can also write results that its caller has computed.
        findings.doubts.push(if has_result { doubt } else { doubt.required() });
    }
}
