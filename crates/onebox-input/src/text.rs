//! Turns bytes into text, as editors and shells save them.
//!
//! Invariant: no encoding is guessed, and no byte is replaced. A byte order mark selects UTF-8 or
//! UTF-16. Other input has the encoding that the caller names.

use std::io::{self, BufRead, ErrorKind, Read};
use std::path::Path;

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

/// The byte order mark in UTF-8.
pub const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Reads a file, and [decodes](decode) it.
///
/// # Errors
/// The file cannot be read, or is not text.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    decode(&std::fs::read(path)?)
}

/// Decodes UTF-8, or UTF-16 with a byte order mark. The lines of the result end with LF.
///
/// # Errors
/// The bytes have another encoding. The error names the line.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let text = io::read_to_string(TextReader::new(bytes))?;
    // In a file with LF, a single CR is content.
    Ok(if text.contains('\n') { text.replace("\r\n", "\n") } else { text.replace('\r', "\n") })
}

/// Reads a stream as UTF-8 without a byte order mark, and keeps its line ends. It decodes one
/// buffer of the input at a time.
///
/// The text before an invalid byte is readable. An error of the kind [`ErrorKind::InvalidData`]
/// follows, which names the line.
pub struct TextReader<R> {
    input: R,
    decoder: Decoder,
    text: String,
    consumed_bytes: usize,
    /// The line in which `text` ends. LF, CRLF and CR each end a line.
    line: u64,
    ends_with_cr: bool,
    after_text: AfterText,
}

enum AfterText {
    MoreInput,
    End,
    InvalidBytes,
    /// UTF-16 without a byte order mark is often valid UTF-8, but has this character.
    ZeroByte,
}

impl<R: BufRead> TextReader<R> {
    /// Input without a byte order mark must be UTF-8.
    pub fn new(input: R) -> TextReader<R> {
        TextReader::with_encoding(input, UTF_8)
    }

    /// Input without a byte order mark must have this encoding.
    pub fn with_encoding(input: R, encoding: &'static Encoding) -> TextReader<R> {
        TextReader {
            input,
            decoder: encoding.new_decoder(),
            text: String::new(),
            consumed_bytes: 0,
            line: 1,
            ends_with_cr: false,
            after_text: AfterText::MoreInput,
        }
    }

    /// Returns the encoding of the input that was read.
    pub fn encoding(&self) -> &'static Encoding {
        self.decoder.encoding()
    }

    /// Returns the text that is readable without waiting for the input.
    pub fn buffer(&self) -> &[u8] {
        &self.text.as_bytes()[self.consumed_bytes..]
    }

    fn decode_next(&mut self) -> io::Result<()> {
        let bytes = self.input.fill_buf()?;
        let is_last = bytes.is_empty();
        let capacity = self.decoder.max_utf8_buffer_length_without_replacement(bytes.len());
        self.text.clear();
        self.text.reserve(capacity.ok_or(ErrorKind::OutOfMemory)?);
        self.consumed_bytes = 0;
        let (result, read) =
            self.decoder.decode_to_string_without_replacement(bytes, &mut self.text, is_last);
        self.input.consume(read);
        if let Some(zero) = self.text.find('\0') {
            self.text.truncate(zero);
            self.after_text = AfterText::ZeroByte;
        } else if let DecoderResult::Malformed(..) = result {
            self.after_text = AfterText::InvalidBytes;
        } else if is_last {
            self.after_text = AfterText::End;
        }
        for byte in self.text.as_bytes() {
            self.line += u64::from(*byte == b'\r' || (*byte == b'\n' && !self.ends_with_cr));
            self.ends_with_cr = *byte == b'\r';
        }
        Ok(())
    }

    fn invalid_line(&self, problem: &str) -> io::Error {
        let message = format!("line {} {problem}; save the file as UTF-8", self.line);
        io::Error::new(ErrorKind::InvalidData, message)
    }
}

impl<R: BufRead> BufRead for TextReader<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.buffer().is_empty() {
            match self.after_text {
                AfterText::MoreInput => self.decode_next()?,
                AfterText::End => break,
                AfterText::InvalidBytes => {
                    return Err(self.invalid_line(&format!("is not {}", self.encoding().name())));
                }
                AfterText::ZeroByte => {
                    let problem = "has a zero byte, like UTF-16 without a byte order mark";
                    return Err(self.invalid_line(problem));
                }
            }
        }
        Ok(self.buffer())
    }

    fn consume(&mut self, bytes: usize) {
        self.consumed_bytes += bytes;
    }
}

impl<R: BufRead> Read for TextReader<R> {
    fn read(&mut self, output: &mut [u8]) -> io::Result<usize> {
        let bytes = self.fill_buf()?.read(output)?;
        self.consume(bytes);
        Ok(bytes)
    }
}

/// Returns true if the bytes begin like UTF-16, which the body of a request must not use.
pub fn is_utf16(bytes: &[u8]) -> bool {
    matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, 1..=255, ..] | [1..=255, 0, ..])
}

/// Removes the byte order mark from UTF-8 that is parsed in place: the body of a request, or a line
/// at which two files are joined.
pub fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes)
}

/// Like [`without_mark`], for text that a shell has taken from a file, as with `cat`.
pub fn text_without_mark(text: &str) -> &str {
    text.strip_prefix('\u{feff}').unwrap_or(text)
}

/// Returns an addition to a syntax error, if the text has a character that only looks like a space
/// or a quote. Web pages and word processors insert these.
pub fn look_alike(text: &str) -> String {
    let described = text.chars().find_map(|letter| match letter {
        '\u{a0}' | '\u{2000}'..='\u{200b}' | '\u{202f}' | '\u{feff}' => Some((letter, "space")),
        '\u{2018}'..='\u{201e}' => Some((letter, "quote")),
        _ => None,
    });
    described.map_or_else(String::new, |(letter, kind)| {
        format!("; the text contains U+{:04X}, which is no plain {kind}", u32::from(letter))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn byte_by_byte(bytes: &[u8]) -> TextReader<impl BufRead> {
        TextReader::new(io::BufReader::with_capacity(1, bytes))
    }

    #[test]
    fn each_way_to_save_a_text_gives_the_same_text() {
        let text = "größe = 1\n# 😀\n";
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        for bytes in [
            text.into(),
            text.replace('\n', "\r").into_bytes(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            marked.into_bytes(),
        ] {
            assert_eq!(decode(&bytes).unwrap(), text, "{bytes:?}");
            let streamed = io::read_to_string(byte_by_byte(&bytes)).unwrap();
            assert_eq!(streamed.replace("\r\n", "\n").replace('\r', "\n"), text, "{bytes:?}");
        }
        assert_eq!(decode(b"a\rb\n").unwrap(), "a\rb\n");
    }

    #[test]
    fn the_text_before_an_invalid_byte_is_read_and_its_line_is_named() {
        for (bytes, valid, problem) in [
            (&b"a\r\n\rgr\xf6\xdfe"[..], "a\r\n\rgr", "line 3 is not UTF-8; save the file"),
            (b"a\n\xc3", "a\n", "line 2 is not UTF-8"),
            (b"a\0\n\0\xf6\0", "a", "line 1 has a zero byte, like UTF-16"),
            (b"\0a", "", "line 1 has a zero byte"),
            (b"\xff\xfe\0\0a\0\0\0", "", "line 1 has a zero byte"),
            (b"\xff\xfe\n\0a", "\n", "line 2 is not UTF-16LE"),
        ] {
            let mut text = String::new();
            let streamed = byte_by_byte(bytes).read_to_string(&mut text).unwrap_err().to_string();
            assert!(streamed.starts_with(problem) && text == valid, "{text:?}: {streamed}");
            assert_eq!(decode(bytes).unwrap_err().to_string(), streamed);
        }
    }

    #[test]
    fn a_byte_order_mark_overrules_the_named_encoding() {
        for (bytes, name) in [(&b"\xf6"[..], "windows-1252"), ("\u{feff}ö".as_bytes(), "UTF-8")] {
            let mut reader = TextReader::with_encoding(bytes, encoding_rs::WINDOWS_1252);
            assert_eq!(io::read_to_string(&mut reader).unwrap(), "ö");
            assert_eq!(reader.encoding().name(), name);
        }
    }
}
