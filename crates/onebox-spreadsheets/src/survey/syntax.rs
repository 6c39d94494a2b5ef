//! Finds the signs of another dialect in a file that is read as CSV by default.

use crate::Options;
use crate::decisions::{Doubt, Findings};
use crate::dialect::Dialect;
use crate::guards::guarded_text;
use crate::input::Input;
use crate::mapping::Mapping;
use crate::rejected::is_own_column;
use crate::rows::{Quoting, Row, Rows};

/// Each member of type `Option<u64>` is the first line with its sign.
#[derive(Default)]
pub(super) struct SyntaxSurvey {
    is_needed: bool,
    has_tabs: bool,
    /// The columns before this one are those of a file of rejected rows.
    first_column: usize,
    text_columns: Vec<usize>,
    stray_quote: Option<u64>,
    /// The cell would need no quotes.
    idle_quote: Option<u64>,
    has_unquoted_text: bool,
    escape: Option<u64>,
    /// A backslash, as in `C:\Users`, shows that the others are text, too.
    has_other_backslash: bool,
    guard: Option<u64>,
    lost_return: Option<u64>,
}

impl SyntaxSurvey {
    pub(super) fn new(rows: &Rows, mapping: &Mapping, options: &Options) -> SyntaxSurvey {
        let texts = mapping.inputs.iter().filter(|input| input.target.kind.is_text());
        let is_default = options.dialect.is_none() && rows.dialect() == Dialect::Csv;
        SyntaxSurvey {
            is_needed: is_default && rows.separator().is_some(),
            has_tabs: rows.separator() == Some(b'\t'),
            text_columns: texts.filter_map(Input::column).collect(),
            first_column: rows.columns().iter().take_while(|it| is_own_column(it)).count(),
            ..SyntaxSurvey::default()
        }
    }

    pub(super) fn add(&mut self, row: &Row) {
        if !self.is_needed {
            return;
        }
        let mark =
            |sign: &mut Option<u64>, is_found: bool| *sign = sign.or(is_found.then_some(row.line));
        mark(&mut self.lost_return, row.has_lost_return);
        mark(&mut self.stray_quote, row.quotes.contains(&Quoting::Stray));
        if !self.has_other_backslash && row.cells.as_slice().contains('\\') {
            for cell in row.cells.iter().skip(self.first_column).filter(|it| it.contains('\\')) {
                mark(&mut self.escape, cell != "\\N");
                self.has_other_backslash |= !has_only_escapes(cell);
            }
        }
        for column in &self.text_columns {
            let Some(cell) = row.cells.get(*column) else { continue };
            mark(&mut self.guard, guarded_text(cell).is_some());
            match row.quoting(*column) {
                Quoting::Quoted if self.has_tabs => {
                    mark(&mut self.idle_quote, !cell.contains(['\t', '\n', '"']))
                }
                Quoting::None => self.has_unquoted_text |= !cell.is_empty(),
                Quoting::Quoted | Quoting::Stray => {}
            }
        }
    }

    pub(super) fn report(self, findings: &mut Findings) {
        let signs = [
            (
                self.escape.filter(|_| !self.has_other_backslash),
                "a backslash is read as text, but may begin an escape",
                "postgres or mysql to decode it, or csv to keep it",
            ),
            (
                self.stray_quote,
                "a quote breaks the rules of CSV, so the row is rejected",
                "postgres, mysql or plain if the file is no CSV",
            ),
            (
                self.idle_quote.filter(|_| self.has_unquoted_text),
                "the quotes around a cell are removed, but may be a part of its text",
                "postgres, mysql or plain to keep them, or csv to remove them",
            ),
            (
                self.guard,
                "an apostrophe or =\"\" is read as text, but may only guard against spreadsheets",
                "onebox (for sql --csv) or spreadsheet to remove it, or csv to keep it",
            ),
            (self.lost_return, "a carriage return in a cell becomes LF", "csv to keep it"),
        ];
        for (line, text, answers) in signs {
            let doubt = |line| Doubt::new(format!("line {line}: {text}"), "--dialect", answers);
            findings.doubts.extend(line.map(doubt));
        }
    }
}

/// Returns true if a database can have written each backslash of a cell.
fn has_only_escapes(cell: &str) -> bool {
    let mut letters = cell.chars();
    while letters.any(|letter| letter == '\\') {
        if letters.next().is_some_and(|it| it.is_alphanumeric() && !"0bfnrtvNZ".contains(it)) {
            return false;
        }
    }
    true
}
