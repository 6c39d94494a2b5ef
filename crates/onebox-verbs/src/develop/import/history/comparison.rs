//! Reads a file in each former reading and in the current one, and finds the rows that have marks.
//! The first line of a row connects its readings.
//!
//! Invariant: a row that took effect with other content is no occurrence of its later content, here
//! or when the rows are sent. An equal row would otherwise move to an occurrence without a mark.

use std::collections::{BTreeMap, HashMap};

use onebox_spreadsheets::Row;

use super::hash;
use crate::develop::import::conversion::Conversion;

/// The lines whose rows are looked up together.
const WINDOW_LINES: u64 = 2_048;

/// Returns the positions of the identities that have a mark.
pub(super) type LookUp<'l> = &'l dyn Fn(&[String]) -> Result<Vec<u32>, String>;

/// A set of line numbers.
#[derive(Default)]
pub(crate) struct Lines(Vec<u64>);

#[derive(Default)]
pub(super) struct Comparison {
    /// The rows that took effect in a former reading, and have other content now.
    pub(super) reread: Lines,
    /// The line of the first of them, and the position of its reading.
    pub(super) example: Option<(u64, usize)>,
    /// The marks that belong to rows of the file.
    pub(super) explained: u64,
    /// A line of `reread`, and another line that has its mark in another reading.
    pub(super) shared_mark: Option<[u64; 2]>,
}

/// A row with a mark.
struct Effect {
    content: u64,
    /// A hash of the identity with the mark.
    mark: u64,
    /// The position of the first reading in which the row has a mark.
    reading: usize,
}

#[derive(Default)]
struct Window {
    /// The first line after the window.
    end: u64,
    /// By line.
    effects: HashMap<u64, Effect>,
    /// By identity. Most rows have the same one in all readings.
    is_marked: HashMap<String, bool>,
}

struct Pass<'p, 's> {
    conversion: &'p mut Conversion<'s>,
    next: Option<Row>,
}

struct IdentifiedRow {
    line: u64,
    content: u64,
    identity: String,
}

/// `former` has the order of first use. Rewinds all tables.
pub(super) fn compare<'s>(
    former: &mut [Conversion<'s>],
    current: &mut Conversion<'s>,
    marks: u64,
    look_up: LookUp<'_>,
) -> Result<Comparison, String> {
    let last = former.len();
    let mut passes = Vec::new();
    for conversion in former.iter_mut().chain([current]) {
        passes.push(Pass { next: conversion.table.next_row()?, conversion });
    }
    let mut comparison = Comparison::default();
    // By the hash of a mark, its first line.
    let mut owners = HashMap::new();
    // Several readings can count one mark in two windows, so only a single one ends early.
    while (last > 0 || comparison.explained < marks)
        && let Some(line) = passes.iter().filter_map(|pass| Some(pass.next.as_ref()?.line)).min()
    {
        let mut window = Window { end: line + WINDOW_LINES, ..Window::default() };
        for (position, pass) in passes.iter_mut().enumerate() {
            let (rows, reread) = pass.read(&window)?;
            window.add(rows, position, look_up)?;
            for line in reread.into_iter().filter(|_| position == last) {
                comparison.reread.insert(line);
                comparison.example.get_or_insert((line, window.effects[&line].reading));
            }
        }
        if last > 0 && comparison.shared_mark.is_none() {
            comparison.shared_mark = window.shared_mark(&mut owners, &comparison.reread);
        }
        comparison.explained += window.is_marked.values().filter(|it| **it).count() as u64;
    }
    passes.iter_mut().try_for_each(|pass| pass.conversion.table.rewind())?;
    Ok(comparison)
}

impl Pass<'_, '_> {
    /// Returns the valid rows, and apart from them the lines that took effect with other content.
    fn read(&mut self, window: &Window) -> Result<(Vec<IdentifiedRow>, Vec<u64>), String> {
        let mut rows = Vec::new();
        let mut reread = Vec::new();
        while let Some(row) = self.next.take_if(|row| row.line < window.end) {
            let request = self.conversion.content(&row).ok();
            let content =
                hash(&request.as_ref().map(|it| (&it.bytes, self.conversion.table.key(&row))));
            if window.effects.get(&row.line).is_some_and(|effect| effect.content != content) {
                reread.push(row.line);
            } else if let Some(request) = request
                && let Ok(identity) = self.conversion.identify(&row, &request)?
            {
                rows.push(IdentifiedRow { line: row.line, content, identity });
            }
            self.next = self.conversion.table.next_row()?;
        }
        Ok((rows, reread))
    }
}

impl Window {
    fn add(
        &mut self,
        rows: Vec<IdentifiedRow>,
        reading: usize,
        look_up: LookUp<'_>,
    ) -> Result<(), String> {
        let identities = rows.iter().map(|row| &row.identity);
        let unknown =
            Vec::from_iter(identities.filter(|it| !self.is_marked.contains_key(*it)).cloned());
        let marked = if unknown.is_empty() { Vec::new() } else { look_up(&unknown)? };
        let results = (0..).map(|position| marked.binary_search(&position).is_ok());
        self.is_marked.extend(unknown.into_iter().zip(results));
        for row in rows.iter().filter(|row| self.is_marked[&row.identity]) {
            self.effects.entry(row.line).or_insert(Effect {
                content: row.content,
                mark: hash(&row.identity),
                reading,
            });
        }
        Ok(())
    }

    /// Adds the marks to `owners`. A shared mark is harmless unless one of its rows has other content
    /// now, because equal rows only exchange their occurrences.
    fn shared_mark(&self, owners: &mut HashMap<u64, u64>, reread: &Lines) -> Option<[u64; 2]> {
        BTreeMap::from_iter(&self.effects).into_iter().find_map(|(line, effect)| {
            let owner = *owners.entry(effect.mark).or_insert(*line);
            let pairs = [[owner, *line], [*line, owner]];
            pairs.into_iter().find(|[one, other]| one != other && reread.contains(*one))
        })
    }
}

impl Lines {
    pub(crate) fn contains(&self, line: u64) -> bool {
        self.0.get((line / 64) as usize).is_some_and(|word| word & (1 << (line % 64)) != 0)
    }

    pub(super) fn count(&self) -> u64 {
        self.0.iter().map(|word| u64::from(word.count_ones())).sum()
    }

    fn insert(&mut self, line: u64) {
        let word = (line / 64) as usize;
        self.0.resize(self.0.len().max(word + 1), 0);
        self.0[word] |= 1 << (line % 64);
    }
}
