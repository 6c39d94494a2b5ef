//! The notes that a cluster keeps about the runs of an import. The replica's FORMAT.md has their
//! members.
//!
//! Invariant: the notes contain no cell, and no hash with which a secret or a personal value could
//! be guessed.

use std::fmt;

use onebox_admin::ImportState;
use serde::{Deserialize, Serialize};

use super::hash;
use crate::develop::import::conversion::FieldHashes;
use crate::develop::import::reading::Reading;
use crate::develop::import::source::Source;
use crate::terminal::grouped;

/// The readings of one import. A run can have to read its file in each of them.
const READINGS_MAX: usize = 32;
/// A shorter file is compared quickly, and its hash could reveal an ignored cell.
const HASHED_ROWS_MIN: u64 = 10_000;
/// The length of [`Notes::first_rows`].
const HASHED_FILES_MAX: usize = 64;

#[derive(Default, Clone, Serialize, Deserialize)]
pub(super) struct Notes {
    /// In the order of their first use.
    pub(super) readings: Vec<Reading>,
    /// The position of the reading of the last run.
    latest: usize,
    /// The last file that was not one of rejected rows.
    pub(super) file: Option<FileNote>,
    /// A hash of the last change of options that the user has accepted without a comparison.
    pub(super) accepted: Option<u64>,
    /// The number of marks before the first run of rejected rows since `file` has changed.
    pub(super) original_marks: Option<u64>,
    /// A hash for each of the last files for which [`needs_first_rows`] holds, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) first_rows: Vec<u64>,
    /// The fields of the last file, if [`is_public`] holds.
    #[serde(default, skip_serializing_if = "FieldHashes::is_empty")]
    pub(super) fields: FieldHashes,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileNote {
    pub(super) rows: u64,
    pub(super) digest: Option<u64>,
    /// A hash of the values of `--set`.
    pub(super) constants: Option<u64>,
    /// For a workbook, a hash of the name of the sheet.
    pub(super) sheet: Option<u64>,
}

/// An import has marks that no run can relate to the rows of a file.
#[derive(Debug)]
pub(super) struct UnknownReading {
    import: String,
    marks: u64,
}

impl Notes {
    pub(super) fn of(state: &ImportState) -> Result<Notes, String> {
        if state.notes.is_empty() {
            return Ok(Notes::default());
        }
        serde_json::from_str(&state.notes).map_err(|error| {
            format!(
                "the notes of the import {:?} are unreadable: {error}; use the build that began it",
                state.name
            )
        })
    }

    /// Refuses an import whose marks have a reading that this build cannot repeat.
    pub(super) fn check_comparable(
        &self,
        state: &ImportState,
        method: &str,
    ) -> Result<(), UnknownReading> {
        let is_unknown = self.readings_of(method).iter().any(|reading| reading.as_format_4);
        if is_unknown && state.marks > 0 { Err(UnknownReading::of(state)) } else { Ok(()) }
    }

    pub(super) fn readings_of(&self, method: &str) -> Vec<Reading> {
        self.readings.iter().filter(|reading| reading.method == method).cloned().collect()
    }

    /// Returns true if a run that is still active could give a row another identity.
    pub(super) fn excludes(&self, current: &Reading) -> bool {
        self.readings.get(self.latest) != Some(current)
            && !self.readings_of(&current.method).iter().all(|it| it.agrees_with(current))
    }

    /// Returns true if one of two files only adds fields to the rows of the other.
    pub(super) fn shares_rows_with(&self, fields: &FieldHashes) -> bool {
        let is_within = |narrow: &FieldHashes, wide: &FieldHashes| {
            !narrow.is_empty() && narrow.iter().all(|(number, hash)| wide.get(number) == Some(hash))
        };
        is_within(&self.fields, fields) || is_within(fields, &self.fields)
    }

    pub(super) fn add_first_rows(&mut self, hash: u64) {
        if !self.first_rows.contains(&hash) {
            self.first_rows.insert(0, hash);
            self.first_rows.truncate(HASHED_FILES_MAX);
        }
    }

    /// Records a run. `former` replaces the other readings of its method.
    pub(super) fn add(&mut self, former: Vec<Reading>, current: &Reading) -> Result<(), String> {
        self.readings.retain(|reading| reading.method != current.method);
        self.readings.extend(former);
        self.latest =
            self.readings.iter().position(|it| it == current).unwrap_or(self.readings.len());
        if self.latest == self.readings.len() {
            self.readings.push(current.clone());
        }
        if self.readings.len() > READINGS_MAX {
            return Err(format!(
                "the import has been read in {READINGS_MAX} different ways; use the options of an \
                 earlier run, or give new data another --name"
            ));
        }
        Ok(())
    }
}

impl UnknownReading {
    pub(super) fn of(state: &ImportState) -> UnknownReading {
        UnknownReading { import: state.name.clone(), marks: state.marks }
    }
}

impl fmt::Display for UnknownReading {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "the import {:?} has {} rows from `call --name` or from an older release, whose options \
             the cluster has not stored, so rows of this file could take effect twice; give new \
             rows another --name, or finish that import with `import` of release 0.4.0",
            self.import,
            grouped(self.marks)
        )
    }
}

impl std::error::Error for UnknownReading {}

impl From<UnknownReading> for String {
    fn from(error: UnknownReading) -> String {
        error.to_string()
    }
}

impl FileNote {
    /// `sample` has identities of rows, which change with the schema. The digest also depends on the
    /// release, which can read a row outside of the sample differently.
    pub(super) fn of(source: &Source<'_>, rows: u64, sample: &[String]) -> FileNote {
        let is_public = is_public(source);
        let mut constants = source.options.set.clone();
        constants.sort();
        FileNote {
            rows,
            digest: (is_public && rows >= HASHED_ROWS_MIN)
                .then(|| hash(&(source.digest, sample, env!("CARGO_PKG_VERSION")))),
            constants: is_public.then(|| hash(&constants)),
            sheet: source.options.sheet.as_ref().map(hash),
        }
    }
}

/// Returns true if the marks depend on values of `--set`, and the notes may have a hash of rows.
pub(super) fn needs_first_rows(source: &Source<'_>) -> bool {
    source.options.key.is_none() && !source.options.set.is_empty() && is_public(source)
}

/// Returns true if the notes may have hashes of the values in a file.
pub(super) fn is_public(source: &Source<'_>) -> bool {
    !source.has_secrets() && !source.has_personal_fields()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_that_release_0_2_0_began_is_refused() {
        let notes = r#"{"readings":[{"method":"Put","as_format_4":true,"flags":[]},
            {"method":"Put","as_format_4":false,"flags":[]}],"latest":1}"#;
        let check = |notes: &str, marks, method| {
            let state =
                ImportState { notes: notes.into(), marks, keeps_notes: true, ..Default::default() };
            Notes::of(&state).unwrap().check_comparable(&state, method)
        };
        assert!(check(notes, 1, "Put").is_err());
        assert!(check(notes, 0, "Put").is_ok() && check(notes, 1, "Remove").is_ok());
    }

    #[test]
    fn only_a_further_reading_exceeds_the_limit() {
        let reading = |number: usize| Reading {
            method: "Put".into(),
            as_format_4: false,
            flags: vec![("--ignore".into(), number.to_string())],
        };
        let all = Vec::from_iter((0..READINGS_MAX).map(reading));
        assert_eq!(Notes::default().add(all.clone(), &reading(0)), Ok(()));
        assert!(Notes::default().add(all, &reading(READINGS_MAX)).is_err());
    }
}
