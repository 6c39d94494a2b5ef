//! Selects the encoding of a file that is not Unicode.
//!
//! Invariant: only windows-1252 is taken without the user's word, because detection is statistical.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek};

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, WINDOWS_1252};

use super::encoding_of;
use crate::decisions::{Decisions, Doubt};
use crate::{ROW_BYTES_MAX, shown, temporary_file_error};

/// The size of the words from which the encoding is detected.
const SAMPLE_BYTES_MAX: usize = 256 * 1024;

struct Sample {
    /// The first words that are not ASCII, each with a space after it.
    words: Vec<u8>,
    /// The whole file looks like a Western language in windows-1252.
    is_western: bool,
}

/// `line` is the first one that is not UTF-8.
pub(super) fn select(
    raw: &File,
    line: u64,
    decisions: &mut Decisions<'_>,
) -> Result<&'static Encoding, String> {
    let sample = Sample::of(raw).map_err(temporary_file_error)?;
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(&sample.words, true);
    let guess = detector.guess(None, Utf8Detection::Deny);
    let words = || sample.words.split(|byte| *byte == b' ');
    let disputed = words().find(|word| !disputed_letters(word, guess).is_empty());
    let word = disputed.or_else(|| words().next()).unwrap_or_default();
    let may_show = !decisions.has_secrets;
    let example = |encoding: &'static Encoding| match may_show {
        true => format!(", as in {}", shown(&encoding.decode_without_bom_handling(word).0)),
        false => String::new(),
    };
    if sample.is_western && (disputed.is_none() || decisions.options.as_format_4) {
        let example = example(WINDOWS_1252);
        decisions
            .notes
            .push(format!("the encoding is taken as windows-1252 (--encoding){example}"));
        return Ok(WINDOWS_1252);
    }
    let name = guess.name().to_lowercase();
    let mut text = format!("line {line} is not UTF-8, and may be {name}{}", example(guess));
    // The detector takes "Hélène" for Czech, so one disputed letter stops no script.
    let letters = BTreeSet::from_iter(words().flat_map(|word| disputed_letters(word, guess)));
    let has_default = sample.is_western && letters.len() == 1;
    if sample.is_western {
        let link = if has_default { "but is read as" } else { "or" };
        text += &format!(", {link} windows-1252{}", example(WINDOWS_1252));
    }
    let doubt = Doubt::new(text, "--encoding", "with the name of the encoding");
    if decisions.options.as_format_4 {
        Err(doubt.to_string())
    } else if has_default {
        decisions.offer(&doubt).map_or(Ok(WINDOWS_1252), |label| encoding_of(&label))
    } else {
        encoding_of(&decisions.require(doubt)?)
    }
}

/// Returns the letters that windows-1252 reads differently. A sign like £ counts only inside a
/// word, because the detector mistakes it for a letter of another code page.
fn disputed_letters(word: &[u8], guess: &'static Encoding) -> Vec<char> {
    if !guess.is_single_byte() || !word.iter().any(u8::is_ascii_alphabetic) {
        return Vec::new();
    }
    let western = WINDOWS_1252.decode_without_bom_handling(word).0;
    let guessed = guess.decode_without_bom_handling(word).0;
    let disputed = |(position, (one, other)): (usize, (char, char))| {
        let is_inside = position > 0 && position + 1 < word.len();
        (one != other && other.is_alphabetic() && (one >= 'À' || is_inside)).then_some(other)
    };
    western.chars().zip(guessed.chars()).enumerate().filter_map(disputed).collect()
}

impl Sample {
    fn of(mut raw: &File) -> std::io::Result<Sample> {
        raw.rewind()?;
        let mut input = BufReader::new(raw);
        let mut line = Vec::new();
        let mut sample = Sample { words: Vec::new(), is_western: true };
        while input.by_ref().take(ROW_BYTES_MAX).read_until(b'\n', &mut line)? > 0 {
            sample.is_western &= !line.split(u8::is_ascii).any(is_foreign);
            // In Asian encodings, the second byte of a character can be ASCII from `@` on.
            for word in line.split(|byte| *byte < b'@').filter(|word| !word.is_ascii()) {
                if sample.words.len() + word.len() < SAMPLE_BYTES_MAX {
                    sample.words.extend(word.iter().chain(b" "));
                }
            }
            line.clear();
        }
        Ok(sample)
    }
}

/// Other alphabets have long runs of high bytes, and other code pages have letters where
/// windows-1252 has rare symbols.
fn is_foreign(run: &[u8]) -> bool {
    let is_rare = |byte: &u8| {
        matches!(byte, 0x81..=0x83 | 0x86..=0x90 | 0x98 | 0x9a | 0x9b | 0x9d..=0x9f)
            || b"\xb3\xb9\xbe\xf0\xfd\xfe".contains(byte)
    };
    !run.is_empty() && (run.len() > 3 || run.iter().any(is_rare) || str::from_utf8(run).is_ok())
}
