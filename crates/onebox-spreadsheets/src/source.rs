//! Copies a text file or a sheet to a temporary file in UTF-8. The copy can be read several times,
//! also if the original is a pipe or changes meanwhile.
//!
//! Invariant: the copy has the line ends of the original, and two further LF at its end.

#[cfg(feature = "xlsx")]
mod calculation;
mod formulas;
#[cfg(feature = "xlsx")]
mod hidden_rows;
#[cfg(feature = "xlsx")]
mod locales;
#[cfg(feature = "xlsx")]
mod number_formats;
#[cfg(feature = "xlsx")]
mod sheet_cells;
#[cfg(feature = "xlsx")]
mod workbook;

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek, Write};

use encoding_rs::{Encoding, UTF_8};
use onebox_input::text::TextReader;

pub(super) use self::formulas::Formula;
use super::decisions::Decisions;
use super::temporary_file_error;

const CHUNK_BYTES: usize = 64 * 1024;
const ENCODING_ADVICE: &str = "or name its encoding with --encoding, like windows-1252 or utf-16le";

/// The copy, and its origin.
pub(super) struct Text {
    pub(super) file: File,
    pub(super) encoding: &'static Encoding,
    /// The name of the sheet, if the original is a workbook.
    pub(super) sheet: Option<String>,
    /// Each [`Formula`] of the sheet, if the workbook was saved without a calculation.
    pub(super) formulas: Option<File>,
    /// True for each row that the sheet hides, by its number.
    pub(super) hidden_rows: Vec<bool>,
    /// A number has leading zeros that release 0.4.0 has omitted.
    pub(super) has_new_zeros: bool,
}

impl Text {
    fn plain(file: File, encoding: &'static Encoding) -> Text {
        let hidden_rows = Vec::new();
        Text { file, encoding, sheet: None, formulas: None, hidden_rows, has_new_zeros: false }
    }
}

pub(super) fn copy_as_utf8(
    input: &mut dyn Read,
    decisions: &mut Decisions<'_>,
) -> Result<Text, String> {
    let named = decisions.options.encoding.as_deref().map(encoding_of).transpose()?;
    let mut signature = Vec::new();
    input.take(4).read_to_end(&mut signature).map_err(|error| error.to_string())?;
    let mut input = BufReader::with_capacity(CHUNK_BYTES, signature.chain(input));
    match signature[..] {
        #[cfg(feature = "xlsx")]
        [b'P', b'K', 3, 4] => {
            workbook::copy_sheet(&copy(&mut input).map_err(temporary_file_error)?, decisions)
        }
        #[cfg(not(feature = "xlsx"))]
        [b'P', b'K', 3, 4] => {
            Err("a workbook needs the cargo feature `xlsx`; save the sheet as CSV".to_owned())
        }
        [0xd0, 0xcf, 0x11, 0xe0] => {
            Err("it is an old or encrypted workbook; save the sheet as CSV or xlsx".to_owned())
        }
        [0x1f, 0x8b, ..] => Err("it is compressed; unpack it with gunzip".to_owned()),
        _ => copy_text(&mut input, named.unwrap_or(UTF_8)).map_err(|error| match error.kind() {
            ErrorKind::InvalidData => format!("{error}, {ENCODING_ADVICE}"),
            _ => temporary_file_error(error),
        }),
    }
}

fn copy_text(input: impl BufRead, encoding: &'static Encoding) -> io::Result<Text> {
    let mut text = TextReader::with_encoding(input, encoding);
    let mut file = copy(&mut text)?;
    file.write_all(b"\n\n")?;
    file.rewind()?;
    Ok(Text::plain(file, text.encoding()))
}

fn copy(input: &mut impl Read) -> io::Result<File> {
    let mut file = tempfile::tempfile()?;
    io::copy(input, &mut file)?;
    Ok(file)
}

fn encoding_of(label: &str) -> Result<&'static Encoding, String> {
    let find = |label: &str| Encoding::for_label_no_replacement(label.as_bytes());
    find(label).or_else(|| find(&label.replace('-', ""))).ok_or_else(|| {
        format!("--encoding {label} is unknown; examples are utf-8, latin1, macintosh, shift_jis")
    })
}
