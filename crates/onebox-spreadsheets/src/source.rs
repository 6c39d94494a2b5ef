//! Copies a file in any encoding to a temporary file in UTF-8. The copy can be read several times,
//! also if the original is a pipe or changes meanwhile.
//!
//! Invariant: the copy has the line ends of the original, and two further LF at its end.

#[cfg(feature = "xlsx")]
mod calculation;
mod code_pages;
mod formulas;
#[cfg(feature = "xlsx")]
mod locales;
#[cfg(feature = "xlsx")]
mod number_formats;
#[cfg(feature = "xlsx")]
mod sheet_cells;
#[cfg(feature = "xlsx")]
mod workbook;

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, Write};

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};

pub(super) use self::formulas::Formula;
use super::decisions::Decisions;
use super::temporary_file_error;

const CHUNK_BYTES: usize = 64 * 1024;
const ADVICE: &str = "save the file as UTF-8, or name its encoding, like --encoding windows-1250";

/// The copy, and its origin.
pub(super) struct Text {
    pub(super) file: File,
    pub(super) encoding: &'static Encoding,
    /// The name of the sheet, if the original is a workbook.
    pub(super) sheet: Option<String>,
    /// Each [`Formula`] of the sheet, if the workbook was saved without a calculation.
    pub(super) formulas: Option<File>,
}

enum Decoded {
    Text(File),
    InvalidAt { line: u64 },
}

pub(super) fn copy_as_utf8(
    input: &mut dyn Read,
    decisions: &mut Decisions<'_>,
) -> Result<Text, String> {
    let named = decisions.options.encoding.as_deref().map(encoding_of).transpose()?;
    let mut head = Vec::new();
    input.take(CHUNK_BYTES as u64).read_to_end(&mut head).map_err(|error| error.to_string())?;
    if head.starts_with(b"PK\x03\x04") && !decisions.options.as_format_4 {
        #[cfg(feature = "xlsx")]
        return workbook::copy_sheet(&copy(&mut head.chain(input))?, decisions);
        #[cfg(not(feature = "xlsx"))]
        return Err("a workbook needs the cargo feature `xlsx`; save the sheet as CSV".to_owned());
    }
    let mut stated = stated_encoding(&head, named)?;
    let raw = copy(&mut head.chain(input))?;
    loop {
        let encoding = stated.unwrap_or(UTF_8);
        match decode(&raw, encoding)? {
            Decoded::Text(file) => return Ok(Text { file, encoding, sheet: None, formulas: None }),
            Decoded::InvalidAt { line } if stated.is_none() => {
                stated = Some(code_pages::select(&raw, line, decisions)?);
            }
            Decoded::InvalidAt { line } => {
                return Err(format!("line {line} is not {}; {ADVICE}", encoding.name()));
            }
        }
    }
}

fn copy(input: &mut impl Read) -> Result<File, String> {
    let mut raw = tempfile::tempfile().map_err(temporary_file_error)?;
    std::io::copy(input, &mut raw).map_err(temporary_file_error)?;
    Ok(raw)
}

fn encoding_of(label: &str) -> Result<&'static Encoding, String> {
    let find = |label: &str| Encoding::for_label_no_replacement(label.as_bytes());
    find(label).or_else(|| find(&label.replace('-', ""))).ok_or_else(|| {
        format!("--encoding {label} is unknown; examples are utf-8, latin1, macintosh, shift_jis")
    })
}

/// Returns the encoding that the first bytes or the user state.
fn stated_encoding(
    head: &[u8],
    named: Option<&'static Encoding>,
) -> Result<Option<&'static Encoding>, String> {
    let by_zeros = match head {
        [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => {
            return Err(
                "it is an old or encrypted workbook; save the sheet as CSV or xlsx".to_owned()
            );
        }
        [0x1f, 0x8b, ..] => return Err("it is compressed; unpack it with gunzip".to_owned()),
        _ if head.windows(4).any(|bytes| bytes == [0; 4]) => return Err(not_text()),
        [1..=255, 0, ..] => Some(UTF_16LE),
        [0, 1..=255, ..] => Some(UTF_16BE),
        _ => None,
    };
    Ok(Encoding::for_bom(head).map(|(encoding, _)| encoding).or(named).or(by_zeros))
}

fn not_text() -> String {
    "it contains zero bytes, so it is UTF-32 or no text; save it as CSV in UTF-8".to_owned()
}

fn decode(mut raw: &File, encoding: &'static Encoding) -> Result<Decoded, String> {
    raw.rewind().map_err(temporary_file_error)?;
    let mut copy = tempfile::tempfile().map_err(temporary_file_error)?;
    let mut input = BufReader::with_capacity(CHUNK_BYTES, raw);
    let mut decoder = encoding.new_decoder_with_bom_removal();
    let (mut line, mut follows_cr) = (1, false);
    loop {
        let bytes = input.fill_buf().map_err(temporary_file_error)?;
        let (mut text, is_last) = (String::with_capacity(CHUNK_BYTES), bytes.is_empty());
        let (result, read) =
            decoder.decode_to_string_without_replacement(bytes, &mut text, is_last);
        input.consume(read);
        if text.contains('\0') {
            return Err(not_text());
        }
        for end in memchr::memchr2_iter(b'\n', b'\r', text.as_bytes()) {
            let is_after_cr = if end == 0 { follows_cr } else { text.as_bytes()[end - 1] == b'\r' };
            line += u64::from(!is_after_cr || text.as_bytes()[end] == b'\r');
        }
        follows_cr = text.ends_with('\r') || (follows_cr && text.is_empty());
        if let DecoderResult::Malformed(..) = result {
            return Ok(Decoded::InvalidAt { line });
        }
        copy.write_all(text.as_bytes()).map_err(temporary_file_error)?;
        if is_last {
            copy.write_all(b"\n\n").and_then(|()| copy.rewind()).map_err(temporary_file_error)?;
            return Ok(Decoded::Text(copy));
        }
    }
}
