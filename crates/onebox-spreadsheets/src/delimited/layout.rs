//! Moves the cells of joined files to common columns, by the names in their own headers.

use std::collections::BTreeMap;

use csv::StringRecord;

use super::unpadded;
use crate::dialect::Dialect;
use crate::rows::{Quoting, Row};

#[derive(Default)]
pub(super) struct Layout {
    /// The names in all headers so far.
    pub(super) columns: Vec<String>,
    /// The column of each key and its occurrence within a header.
    positions: BTreeMap<(String, usize), usize>,
    /// For each column of the current header, the position of its cell in a row.
    cells: BTreeMap<usize, usize>,
}

impl Layout {
    /// Applies a header to the next rows. Returns the number of its cells up to the last name.
    pub(super) fn follow(&mut self, header: &StringRecord) -> usize {
        let names = Vec::from_iter(header.iter().map(unpadded));
        let width = names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        let mut occurrences = BTreeMap::<String, usize>::new();
        self.cells.clear();
        for (cell, name) in names.into_iter().take(width).enumerate() {
            let key = key_of(&name);
            let occurrence = occurrences.entry(key.clone()).or_default();
            *occurrence += 1;
            let next = self.columns.len();
            let column = *self.positions.entry((key, *occurrence)).or_insert(next);
            if column == next {
                self.columns.push(name.into_owned());
            }
            self.cells.insert(column, cell);
        }
        width
    }

    /// A column that the current header lacks gets no value. Surplus cells stay at the end.
    pub(super) fn arrange(&self, row: &mut Row, dialect: Dialect) {
        let null = ["", "\\N"].into_iter().find(|it| dialect.is_null(it)).unwrap_or("NULL");
        let written = row.compact_copy();
        row.cells.clear();
        row.quotes.clear();
        let named = (0..self.columns.len()).map(|column| self.cells.get(&column).copied());
        for cell in named.chain((self.cells.len()..written.cells.len()).map(Some)) {
            match cell.filter(|cell| *cell < written.cells.len()) {
                Some(cell) => row.push(&written.cells[cell], written.quoting(cell)),
                None => row.push(null, Quoting::None),
            }
        }
    }
}

/// Removes the differences between `Unit Price` and `unit_price`. `Tax %` and `Tax` stay two names.
pub(super) fn key_of(name: &str) -> String {
    let is_filler = |it: char| it.is_whitespace() || matches!(it, '_' | '-' | '"');
    name.chars().filter(|it| !is_filler(*it)).flat_map(char::to_lowercase).collect()
}
