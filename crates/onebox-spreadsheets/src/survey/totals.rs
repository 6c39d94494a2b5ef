//! Finds the rows that are no data: totals, balances, counts of rows, rules, comments and footers.
//!
//! Invariant: only an option skips such a row. A word alone never rejects one, because "Total" is
//! also the name of a company.

use crate::cells::amounts::Amount;
use crate::cells::{Conventions, displayed};
use crate::decisions::{Doubt, Findings};
use crate::dialect::Dialect;
use crate::input::Input;
use crate::mapping::Mapping;
use crate::numbers::{Mark, Number};
use crate::options::Named;
use crate::rows::{Row, Rows};
use crate::{Options, rejected};

/// The rows of a file that are no data.
const OTHER_ROWS_MAX: usize = 1_000_000;
/// A longer cell is no label of a total.
const LABEL_BYTES_MAX: usize = 60;
const REASON: &str = "the row looks like a total or a remark; add --totals skip or keep";

#[derive(Clone, Copy, PartialEq)]
enum Totals {
    Skip,
    Keep,
}

impl Named for Totals {
    const FLAG: &'static str = "--totals";
    const NAMES: &'static [(&'static str, Totals)] =
        &[("skip", Totals::Skip), ("keep", Totals::Keep)];
}

/// The ascending lines of the rows that are no data.
#[derive(Default)]
pub(crate) struct OtherRows {
    skipped: Vec<u64>,
    rejected: Vec<u64>,
    /// The last line, if it could belong to a footer.
    last: Option<u64>,
}

pub(super) struct TotalsSurvey<'s> {
    given: &'s Conventions,
    choice: Option<Totals>,
    /// In a file of rejected rows, only the reason shows a total.
    reason_column: Option<usize>,
    /// The rows that are still to come before the footer.
    rows_left: u64,
    /// The rows of data so far.
    rows: u64,
    /// The columns with a value in each of these rows.
    filled: Vec<usize>,
    sums: Vec<Sum>,
    /// The rows of data that may be totals, up to [`OTHER_ROWS_MAX`].
    labelled: Vec<u64>,
    footer: Option<Footer>,
    /// The union of [`shape_of`] for the first values of the rows of data.
    shapes: u8,
    found: OtherRows,
}

/// The last rows so far, if they may be remarks.
struct Footer {
    line: u64,
    /// The columns with a value in each row above that line. Only a row with all of them shows that
    /// the table continues.
    filled: Vec<usize>,
    /// One of the rows differs from the data in more than its empty cells.
    is_likely: bool,
}

/// The sums of a column, for each of the two decimal marks.
#[derive(Default)]
struct Sum {
    column: usize,
    /// The value in the current row.
    value: [f64; 2],
    all: [f64; 2],
    since_total: [f64; 2],
}

impl OtherRows {
    pub(super) fn skipped_count(&self) -> u64 {
        self.skipped.len() as u64
    }

    pub(crate) fn is_skipped(&self, row: &Row) -> bool {
        self.skipped.binary_search(&row.line).is_ok()
    }

    /// Returns an addition to the error of a row.
    pub(crate) fn advice(&self, row: &Row) -> &'static str {
        if self.last == Some(row.line) {
            "; if the last rows are no data, add --footer"
        } else {
            ""
        }
    }

    /// Returns the reason to reject a row.
    pub(crate) fn reason(&self, row: &Row) -> Option<&'static str> {
        self.rejected.binary_search(&row.line).is_ok().then_some(REASON)
    }
}

impl<'s> TotalsSurvey<'s> {
    pub(super) fn new(
        rows: &mut Rows,
        mapping: &Mapping,
        given: &'s Conventions,
        options: &Options,
    ) -> Result<TotalsSurvey<'s>, String> {
        let choice = options.totals.as_deref().map(Totals::named).transpose()?;
        let is_all_data = given.dialect.is_database() || rows.separator().is_none();
        let reason_column = rejected::reason_column(rows.columns());
        let footer = options.footer.as_deref().filter(|_| reason_column.is_none());
        let numbers = mapping.inputs.iter().filter(|input| input.target.kind.is_number());
        Ok(TotalsSurvey {
            given,
            choice: choice.or(is_all_data.then_some(Totals::Keep)),
            reason_column,
            rows_left: footer.map_or(Ok(u64::MAX), |count| rows_before(count, rows))?,
            rows: 0,
            filled: (0..rows.columns().len()).collect(),
            sums: numbers
                .filter_map(Input::column)
                .map(|column| Sum { column, ..Sum::default() })
                .collect(),
            labelled: Vec::new(),
            footer: None,
            shapes: 0,
            found: OtherRows::default(),
        })
    }

    /// Returns true if the row is data.
    pub(super) fn add(&mut self, row: &Row) -> Result<bool, String> {
        let is_footer = self.rows_left == 0;
        self.rows_left = self.rows_left.saturating_sub(1);
        if !is_footer && (self.choice == Some(Totals::Keep) || !self.examine(row)) {
            return Ok(true);
        }
        let OtherRows { skipped, rejected, .. } = &mut self.found;
        if skipped.len() + rejected.len() == OTHER_ROWS_MAX {
            return Err(format!(
                "over {OTHER_ROWS_MAX} rows are no data; see --totals and --footer"
            ));
        }
        if is_footer || self.choice == Some(Totals::Skip) { skipped } else { rejected }
            .push(row.line);
        Ok(false)
    }

    /// Returns true for a total or a remark. Adds another row to the sums.
    fn examine(&mut self, row: &Row) -> bool {
        let cell = |column: usize| row.cells.get(column).unwrap_or_default().trim_ascii();
        if let Some(column) = self.reason_column {
            return cell(column).starts_with(REASON);
        }
        self.found.last = (self.rows > 0).then_some(row.line);
        let values = || row.cells.iter().map(str::trim_ascii).filter(|cell| !cell.is_empty());
        let mut rest = values();
        let first = rest.next().unwrap_or_default();
        let is_alone = rest.next().is_none();
        if (is_alone && is_remark(first))
            || (is_rule(first) && values().all(is_rule) && values().any(|it| it.len() > 2))
        {
            return true;
        }
        self.sums.iter_mut().for_each(|sum| sum.value = value_of(cell(sum.column), self.given));
        let has_gap = self.rows > 0 && self.filled.iter().any(|it| cell(*it).is_empty());
        // A complete row without a letter is data, whatever its numbers are.
        let may_be_total = has_gap || row.cells.as_slice().bytes().any(|byte| byte >= b'A');
        let is_sum = may_be_total && self.sums.iter().any(Sum::is_met);
        // With one row above it, a sum is only an equal value.
        let is_named_sum = is_sum && (has_gap || self.rows > 1) && values().any(has_label);
        let begins_with_label = may_be_total && is_label(first);
        // In a complete row, one word of a text like "New Balance 574" proves too little.
        let is_total = match has_gap {
            true => is_named_sum || begins_with_label,
            false => is_named_sum && values().any(is_label),
        };
        if !is_total && row.damage.is_none() {
            if (is_named_sum || begins_with_label) && self.labelled.len() < OTHER_ROWS_MAX {
                self.labelled.push(row.line);
            }
            let is_odd =
                has_gap && (is_alone || (is_sum && self.rows > 1) || values().any(has_label));
            self.footer.take_if(|footer| footer.filled.iter().all(|it| !cell(*it).is_empty()));
            if self.footer.is_none() && (is_odd || (has_gap && self.lacks_name_or_numbers(row))) {
                self.footer =
                    Some(Footer { line: row.line, filled: self.filled.clone(), is_likely: false });
            }
            let shape = shape_of(first);
            if let Some(footer) = &mut self.footer {
                let lacks_name = footer.filled.first().is_some_and(|it| cell(*it).is_empty());
                let is_bare = is_alone && footer.filled.len() > 2 && first.contains(' ');
                let is_unlike = self.rows > 1 && ((self.shapes & shape) == 0 || is_bare);
                footer.is_likely |= lacks_name || is_unlike || values().any(has_label);
            }
            self.shapes |= shape;
            if !is_odd && (has_gap || self.rows == 0) {
                self.filled.retain(|column| !cell(*column).is_empty());
            }
            self.sums.iter_mut().for_each(Sum::add);
            self.rows += 1;
        }
        if is_total || is_named_sum {
            self.sums.iter_mut().for_each(|sum| sum.since_total = [0.0; 2]);
        }
        is_total
    }

    /// Returns true if a row lacks the first cell that all rows above it have, or their numbers.
    fn lacks_name_or_numbers(&self, row: &Row) -> bool {
        let cell = |column: usize| row.cells.get(column).unwrap_or_default().trim_ascii();
        let lacks_name = self.filled.first().is_some_and(|column| cell(*column).is_empty());
        let lacks_numbers = self.sums.iter().any(|sum| self.filled.contains(&sum.column))
            && !self.sums.iter().any(|sum| cell(sum.column).bytes().any(|it| it.is_ascii_digit()));
        self.rows > 1 && (lacks_name || lacks_numbers)
    }

    pub(super) fn report(self, findings: &mut Findings) -> OtherRows {
        let OtherRows { skipped, rejected, .. } = &self.found;
        if !skipped.is_empty() {
            findings.notes.push(format!("{}: skipped by --totals or --footer", lines(skipped)));
        }
        if !rejected.is_empty() {
            let text = format!("{}: a total or a remark is rejected", lines(rejected));
            findings.doubts.push(Doubt::new(text, "--totals", "skip, or keep to import it"));
        }
        if !self.labelled.is_empty() {
            findings.warnings.push(format!(
                "{}: a row is read as data, but may be a total; remove it, skip last rows with \
                 --footer, or add --totals keep",
                lines(&self.labelled)
            ));
        }
        if let Some(footer) = self.footer.as_ref().filter(|_| self.rows_left > 0) {
            let text = format!("line {} is read as data, but may begin a footer", footer.line);
            let doubt = Doubt::new(text, "--footer", "with the number of its rows, or 0");
            // Empty cells in the last rows are too common to stop an import.
            match footer.is_likely {
                true => findings.doubts.push(doubt),
                false => findings.notes.push(doubt.to_string()),
            }
        }
        self.found
    }
}

impl Sum {
    fn is_met(&self) -> bool {
        let equals = |(sum, value): (f64, f64)| (sum - value).abs() < value.abs() * 1e-9;
        [self.all, self.since_total]
            .iter()
            .any(|sums| sums.iter().copied().zip(self.value).any(equals))
    }

    fn add(&mut self) {
        let [point, comma] = self.value;
        self.all = [self.all[0] + point, self.all[1] + comma];
        self.since_total = [self.since_total[0] + point, self.since_total[1] + comma];
    }
}

/// Returns the value with a decimal point and with a decimal comma; 0 if it has none.
fn value_of(cell: &str, given: &Conventions) -> [f64; 2] {
    let cell = if given.dialect == Dialect::Xlsx { displayed::split(cell).0 } else { cell };
    // Only three places make a point ambiguous.
    let is_plain = |it: &f64| it.is_finite() && cell.bytes().nth_back(3) != Some(b'.');
    if let Some(value) = cell.parse().ok().filter(is_plain) {
        return [value; 2];
    }
    let amount = Amount::of(cell);
    let sign = if amount.is_negative { -1.0 } else { 1.0 };
    let with = |mark| Number::parse(amount.digits, mark)?.float().parse::<f64>().ok();
    [Mark::Point, Mark::Comma].map(|mark| sign * with(mark).unwrap_or(0.0))
}

/// Returns one of four bits, which distinguish `Oslo`, `A-17`, `Printed by Ann` and `Page 1`.
fn shape_of(cell: &str) -> u8 {
    let has_digit = cell.bytes().any(|byte| byte.is_ascii_digit());
    1 << (2 * u8::from(cell.contains(' ')) + u8::from(has_digit))
}

fn rows_before(footer: &str, rows: &mut Rows) -> Result<u64, String> {
    let footer: u64 = footer.parse().map_err(|_| "--footer takes a number of rows")?;
    let mut count = 0_u64;
    while rows.advance()?.is_some() {
        count += 1;
    }
    rows.rewind()?;
    count.checked_sub(footer).ok_or_else(|| format!("--footer {footer} exceeds its {count} rows"))
}

fn lines(numbers: &[u64]) -> String {
    let first = Vec::from_iter(numbers.iter().take(5).map(|line| format!("line {line}")));
    match numbers.len() - first.len() {
        0 => first.join(", "),
        rest => format!("{} and {rest} more", first.join(", ")),
    }
}

/// Recognizes a comment, and a count of rows as psql, sqlcmd, mysql and SQL*Plus print it.
fn is_remark(cell: &str) -> bool {
    let Some((first, rest)) = cell.split_once(' ') else { return false };
    let counts = |number: &str| number.parse::<u64>().is_ok() && rest.starts_with("row");
    first == "#"
        || (first.strip_prefix('(').is_some_and(counts) && rest.ends_with(')'))
        || (counts(first) && (rest.ends_with("selected.") || rest.contains(" in set")))
}

fn is_rule(cell: &str) -> bool {
    cell.bytes().all(|byte| b"-=+".contains(&byte)) && !cell.starts_with("++")
}

/// Returns true if one word of the cell names a total.
fn has_label(cell: &str) -> bool {
    cell.len() <= LABEL_BYTES_MAX && cell.to_lowercase().split([' ', ':']).any(is_total_word)
}

/// Returns true if the whole cell names a total.
fn is_label(cell: &str) -> bool {
    if cell.len() > LABEL_BYTES_MAX || cell.bytes().any(|byte| byte.is_ascii_digit()) {
        return false;
    }
    let text = cell.trim_matches([' ', ':', '*']).to_lowercase();
    match text.split_once([' ', '-']) {
        Some(("grand" | "sub" | "sous" | "opening" | "closing" | "beginning" | "ending", word))
        | Some(("alter" | "neuer", word)) => is_total_word(word),
        Some(_) | None => is_total_word(&text),
    }
}

fn is_total_word(word: &str) -> bool {
    matches!(word, "total" | "totals" | "subtotal" | "sum" | "balance" | "totale" | "totaal")
        || matches!(word, "summe" | "zwischensumme" | "gesamtsumme" | "gesamt" | "insgesamt")
        || matches!(word, "ergebnis" | "gesamtergebnis" | "kontostand" | "anfangssaldo")
        || matches!(word, "saldo" | "endsaldo" | "solde" | "somme" | "suma" | "summa" | "totalt")
        || matches!(word, "razem" | "celkem" | "összesen" | "yhteensä" | "toplam" | "итого")
        || matches!(word, "всего" | "合計" | "合计" | "总计" | "小計" | "합계")
}
