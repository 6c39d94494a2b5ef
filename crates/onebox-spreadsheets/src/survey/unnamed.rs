//! Checks that a column without a name is empty, or is the index that pandas writes.

use crate::cells::Conventions;
use crate::decisions::{Doubt, Findings};
use crate::dialect::Dialect;
use crate::mapping::number_of;
use crate::rows::{Row, Rows};

pub(super) struct UnnamedColumn {
    column: usize,
    /// The first line with a value.
    line: Option<u64>,
    /// The number of values, as long as they count from 0.
    count: Option<u64>,
}

impl UnnamedColumn {
    pub(super) fn new(column: usize) -> UnnamedColumn {
        UnnamedColumn { column, line: None, count: Some(0) }
    }

    pub(super) fn add(&mut self, row: &Row) {
        if let Some(cell) = row.cell(self.column).filter(|it| !it.text().trim().is_empty()) {
            self.line.get_or_insert(row.line);
            self.count = self.count.filter(|it| cell.text().parse() == Ok(*it)).map(|it| it + 1);
        }
    }

    pub(super) fn report(
        self,
        rows: &Rows,
        given: &Conventions,
        findings: &mut Findings,
    ) -> Result<(), String> {
        let Some(line) = self.line else { return Ok(()) };
        let number = number_of(rows.columns(), self.column).to_string();
        let is_index = self.count > Some(1) || (given.dialect == Dialect::Pandas && number == "1");
        // An option would find a column that has this number as its name.
        if !is_index || rows.columns().contains(&number) {
            return Err(format!(
                "line {line}: column {number} has a value, but no name; use --ignore {number} or \
                 --map {number}=FIELD"
            ));
        }
        let evidence = format!("line {line}, where column {number} has an index of pandas");
        findings.doubts.push(Doubt::proven(evidence, "--ignore", &number));
        Ok(())
    }
}
