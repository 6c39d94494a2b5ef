//! Compares a file with the marks of its import in all former readings, and draws the conclusion.

use super::comparison::{Comparison, LookUp, compare};
use super::doubt::Doubt;
use super::hash;
use super::notes::{FileNote, Notes};
use crate::develop::import::conversion::Conversion;
use crate::develop::import::reading::Reading;
use crate::develop::import::source::Source;

#[derive(Default)]
pub(super) struct Evidence {
    /// The readings in which rows can have taken effect, in the order of their first use.
    pub(super) former: Vec<Reading>,
    pub(super) comparison: Comparison,
    marks: u64,
    /// The marks from before the runs of rejected rows.
    original_marks: Option<u64>,
    /// The readings that the comparison has used.
    replayed: Vec<Reading>,
    /// Describes former options under which the file could not be compared.
    unchecked: Option<String>,
    /// The user has chosen the current options before, or only the release has changed.
    is_expected: bool,
}

impl Evidence {
    pub(super) fn collect<'s>(
        source: &Source<'s>,
        current: &mut Conversion<'s>,
        notes: &Notes,
        marks: u64,
        look_up: LookUp<'_>,
    ) -> Result<Evidence, String> {
        let reading = current.reading.clone();
        let mut evidence =
            Evidence { former: notes.readings_of(&reading.method), marks, ..Evidence::default() };
        evidence.original_marks = notes.original_marks;
        evidence.is_expected = evidence.former.is_empty()
            || evidence.former.contains(&reading)
            || evidence.former.contains(&reading.without("--zeros"))
            || evidence.former.contains(&reading.without("--zeros").without("--formats"));
        let mut tables = evidence.replay(source, &reading);
        if evidence.unchecked.as_ref().map(hash) == notes.accepted {
            evidence.unchecked = None;
        }
        evidence.comparison = compare(&mut tables, current, marks, look_up)?;
        evidence.replayed = tables.into_iter().map(|table| table.reading).collect();
        Ok(evidence)
    }

    /// `file` is `None` for rejected rows, which lack most rows of their import.
    pub(super) fn doubt(
        &self,
        current: &Reading,
        file: Option<FileNote>,
        last: Option<FileNote>,
    ) -> Option<Doubt> {
        let known = self.comparison.explained;
        let missing = if file.is_some() { self.missing() } else { 0 };
        if let Some(contrast) = self.unchecked.clone().filter(|_| missing > 0) {
            return Some(Doubt::Incomparable { marks: missing, contrast });
        }
        if let Some((line, reading)) = self.comparison.example.filter(|_| !self.is_expected) {
            let contrast = self.replayed[reading].contrast(current);
            return Some(Doubt::Reread { rows: self.comparison.reread.count(), line, contrast });
        }
        let sheets = file.and_then(|it| it.sheet).zip(last.and_then(|it| it.sheet));
        if self.marks > 0 && sheets.is_some_and(|(now, before)| now != before) {
            return Some(Doubt::OtherSheet);
        }
        let is_original = file == last && self.original_marks.is_some_and(|marks| known >= marks);
        match file.zip(last) {
            Some((file, last)) if missing > 0 && file.constants != last.constants => {
                Some(Doubt::OtherConstants)
            }
            _ if missing > 0 && is_original => Some(Doubt::Unmended { missing }),
            _ if missing > 0 => Some(Doubt::OtherFile { known, missing }),
            Some((file, last)) if known > 0 && file.rows > last.rows => {
                Some(Doubt::LongerFile { known, added: file.rows - last.rows })
            }
            _ => {
                let other = self
                    .former
                    .last()
                    .filter(|it| !self.is_expected && !it.has_command_of(current));
                other.map(|former| Doubt::OtherOptions { contrast: former.contrast(current) })
            }
        }
    }

    /// Returns the number of marks that belong to no row of the file.
    pub(super) fn missing(&self) -> u64 {
        self.marks.saturating_sub(self.comparison.explained)
    }

    /// Opens the file in the former readings, up to the last one that can give other results.
    fn replay<'s>(&mut self, source: &Source<'s>, current: &Reading) -> Vec<Conversion<'s>> {
        let count =
            self.former.iter().rposition(|it| !it.agrees_with(current)).map_or(0, |last| last + 1);
        let mut tables = Vec::new();
        for former in &self.former[..count] {
            match source.replay(former, current) {
                Some(table) => tables.push(table),
                // Another file under the same name can have another dialect. Keys identify
                // its rows, also if it has other columns.
                None if former.has_command_of(current) || source.options.key.is_some() => {}
                None if former.has_values_of(current) => {
                    tables.extend(source.replay_former_columns(former, current));
                }
                None => self.unchecked = Some(former.contrast(current)),
            }
        }
        tables
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_sheet_with_equal_rows_is_noticed() {
        let comparison = Comparison { explained: 2, ..Comparison::default() };
        let evidence = Evidence { comparison, marks: 2, ..Evidence::default() };
        let reading = Reading { method: "Put".into(), as_format_4: false, flags: Vec::new() };
        let file = |sheet| FileNote { rows: 2, digest: None, constants: None, sheet };
        let doubt = |sheet| evidence.doubt(&reading, Some(file(sheet)), Some(file(Some(1))));
        assert!(matches!(doubt(Some(2)), Some(Doubt::OtherSheet)));
        assert!(doubt(Some(1)).is_none());
        assert!(doubt(None).is_none(), "the sheet was saved as CSV");
    }
}
