//! Reads delimited text, JSON Lines and workbooks as other programs save them, and converts each
//! row to the JSON of a request. docs/reference/imports.md lists the spellings.
//!
//! ```text
//! file ── source ──► UTF-8 ── delimited, json_lines ──► Row ── mapping, input, cells ──► request
//!                                                        ├──── survey, decisions ──► options
//!                                                        └──── rejected ──► file
//! ```
//!
//! Invariants: the memory does not depend on the number of rows. Each doubt about the file as a
//! whole ends [`Table::open`], so it arises before the first row is used. Errors name the options
//! of the verb `import`.

mod cells;
mod dates;
mod decisions;
mod delimited;
mod dialect;
mod fields;
mod guards;
mod identity;
mod input;
mod json_lines;
mod mapping;
mod numbers;
mod occurrences;
mod opening;
mod options;
mod overview;
mod reading;
mod records;
mod rejected;
mod rows;
mod source;
mod survey;

use std::io::Read;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::cells::Conventions;
use self::decisions::Decisions;
pub use self::fields::{Field, Kind};
pub use self::guards::guarded;
pub use self::identity::Identities;
use self::mapping::Mapping;
pub use self::options::Options;
pub use self::rejected::RejectedRows;
pub use self::rows::Row;
use self::rows::Rows;
use self::survey::OtherRows;

/// The size of one row in a file.
const ROW_BYTES_MAX: u64 = 16 << 20;
/// The columns of a file.
const COLUMNS_MAX: usize = 16_384;
/// The rows in [`Table::hash_first_rows`].
const HASHED_ROWS_MAX: usize = 8;
/// The size of rows after which that hash ends earlier, so that the head of a file suffices.
const HASHED_BYTES: usize = 8 * 1024;

/// A value with several meanings.
#[derive(Debug)]
pub struct Question {
    /// The line, the column, the value and its meanings.
    pub doubt: String,
    /// The option that decides.
    pub option: &'static str,
    /// The values of the option, for people.
    pub answers: &'static str,
    /// Without an answer, the file is read as `doubt` states, with a warning.
    pub is_optional: bool,
}

/// An open file whose columns belong to the fields of a request.
pub struct Table {
    /// The number of rows.
    pub row_count: u64,
    /// The number of lines that are neither rows, nor empty, nor the first header. `notes` has the
    /// reasons.
    pub skipped_count: u64,
    /// Lines that show how each column is read, with samples.
    pub overview: Vec<String>,
    /// The values and rows that may be misread, each with its line and its option.
    pub warnings: Vec<String>,
    /// The conclusions that the user should check.
    pub notes: Vec<String>,
    /// For a file of rejected rows, the name of their import.
    pub import: Option<String>,
    reading: Vec<(String, String)>,
    /// The choices that a file of rejected rows needs besides the given options.
    learned: Vec<(String, String)>,
    has_named_encoding: bool,
    other_rows: OtherRows,
    rows: Rows,
    mapping: Mapping,
    conventions: Conventions,
    identities: Identities,
}

impl Table {
    /// Copies the input to a temporary file, and examines all rows. `ask` returns the value for the
    /// option of a question, or `None` if nobody can answer.
    ///
    /// # Errors
    /// The input is unreadable or ambiguous, or its columns do not fit the fields.
    pub fn open(
        input: &mut dyn Read,
        fields: &[Field],
        options: &Options,
        ask: &mut dyn FnMut(&Question) -> Option<String>,
    ) -> Result<Table, String> {
        opening::open(input, fields, Decisions::new(options.clone(), ask))
    }

    /// Returns each choice that affects values, whether given, answered or detected, as a flag and
    /// a value that the flag accepts, like `("--scale", "amount=2")`. The pairs are sorted, and a
    /// flag can repeat. A choice is absent if nobody gave it and no value of the file needs it.
    #[must_use]
    pub fn reading(&self) -> Vec<(String, String)> {
        self.reading.clone()
    }

    /// Returns the next row that is neither empty nor skipped by an option.
    ///
    /// # Errors
    /// The temporary file is unreadable.
    pub fn next_row(&mut self) -> Result<Option<Row>, String> {
        while let Some(row) = self.rows.advance()? {
            if !self.other_rows.is_skipped(row) {
                return Ok(Some(row.compact_copy()));
            }
        }
        Ok(None)
    }

    /// Appends the request of a row to `json`, without a line end.
    ///
    /// # Errors
    /// The reason to reject the row.
    pub fn write_request(&self, row: &Row, json: &mut String) -> Result<(), String> {
        self.other_rows.reason(row).map_or(Ok(()), Err)?;
        let written = match &row.damage {
            Some(damage) => Err(damage.clone()),
            None => self.mapping.write_request(row, &self.conventions, json),
        };
        written.map_err(|reason| reason + self.other_rows.advice(row))
    }

    /// Returns the identity of the next valid row, or the reason to reject the row. `request` is
    /// its canonical encoding.
    ///
    /// # Errors
    /// A temporary file has failed.
    pub fn identify(
        &mut self,
        row: &Row,
        method: &str,
        request: &[u8],
    ) -> Result<Result<String, String>, String> {
        match self.mapping.key_of(row, &self.conventions) {
            Some((column, value)) => self.identities.of_key(column, &value),
            None => {
                let former = self.mapping.former_identity(row);
                match self.import.is_none() && former.is_empty() {
                    true => self.identities.of_content(method, request).map(Ok),
                    false => self.identities.of_rejected(method, request, &former).map(Ok),
                }
            }
        }
    }

    /// Returns the key of a valid row, if the rows have keys.
    #[must_use]
    pub fn key(&self, row: &Row) -> Option<String> {
        self.mapping.key_of(row, &self.conventions).map(|(_, value)| value)
    }

    /// Returns a hash of the imported cells in the first rows, and rewinds the table. Clusters store
    /// the hash, so its computation never changes.
    ///
    /// # Errors
    /// The temporary file is unreadable.
    pub fn hash_first_rows(&mut self) -> Result<u64, String> {
        self.rewind()?;
        let mut columns =
            Vec::from_iter(self.mapping.inputs.iter().filter_map(input::Input::column));
        columns.sort_unstable();
        let mut hash = 0;
        let mut bytes = 0;
        for _ in 0..HASHED_ROWS_MAX {
            let Some(row) = self.next_row()?.filter(|_| bytes < HASHED_BYTES) else { break };
            bytes += row.cells.as_slice().len();
            // In a damaged row, an ignored cell may have moved into an imported column.
            for column in columns.iter().filter(|_| row.damage.is_none()) {
                let cell = row.cell(*column);
                hash =
                    xxh3_64_with_seed(cell.as_ref().map_or("", rows::Cell::text).as_bytes(), hash);
            }
        }
        self.rewind().map(|()| hash)
    }

    /// Returns to the first row, and forgets the identities so far.
    ///
    /// # Errors
    /// The temporary file is unreadable.
    pub fn rewind(&mut self) -> Result<(), String> {
        self.identities = Identities::default();
        self.rows.rewind()
    }

    /// Returns true if a row was rejected with another identity than this one, or with none.
    #[must_use]
    pub fn is_mended(&self, row: &Row, identity: &str) -> bool {
        self.import.is_some() && self.mapping.former_identity(row) != identity
    }

    /// Returns an encoder for rows of this file.
    #[must_use]
    pub fn rejected_rows(&self, import: &str) -> RejectedRows {
        RejectedRows::new(self, import)
    }
}

/// Quotes the beginning of a text, for a message.
fn shown(text: &str) -> String {
    match text.char_indices().nth(60) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

fn listed(names: &[String]) -> String {
    Vec::from_iter(names.iter().take(40).map(|name| shown(name))).join(", ")
}

fn temporary_file_error(error: impl std::fmt::Display) -> String {
    format!("cannot use a temporary file: {error}; set TMPDIR to a folder with free space")
}

fn row_too_long(line: u64) -> String {
    format!("line {line}: the row exceeds {} MiB; is a quote not closed?", ROW_BYTES_MAX >> 20)
}
