//! Escapes the characters with which users' text could control a terminal, or reorder its line.
//!
//! The escapes are those of JSON, so a line of JSON keeps its meaning.

use std::borrow::Cow;
use std::fmt::Write;

/// Escapes control characters except for tabs and line feeds, and the marks of direction.
pub fn escaped(text: &str) -> Cow<'_, str> {
    let is_unsafe = |letter: char| match letter {
        '\t' | '\n' => false,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
            true
        }
        _ => letter.is_control(),
    };
    if !text.contains(is_unsafe) {
        return text.into();
    }
    let mut safe = String::new();
    for letter in text.chars() {
        match is_unsafe(letter) {
            // Writing into a string cannot fail.
            true => _ = write!(safe, "\\u{:04x}", u32::from(letter)),
            false => safe.push(letter),
        }
    }
    safe.into()
}

/// Like [`escaped`], but keeps the colours that onebox itself writes.
pub fn escaped_except_colours(text: &str) -> String {
    let mut safe = escaped(text).into_owned();
    if text.contains('\x1b') {
        for code in ["0", "1", "2", "3", "31", "31;1", "32", "33", "34", "35"] {
            safe = safe.replace(&format!("\\u001b[{code}m"), &format!("\x1b[{code}m"));
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_are_escaped_and_other_text_stays() {
        assert_eq!(escaped("a\u{202e}\u{9b}\x1b[2J\r\x7f"), r"a\u202e\u009b\u001b[2J\u000d\u007f");
        let plain = "größe\tעברית 👩\u{200d}💻\n";
        assert_eq!(escaped(plain), plain);
        assert_eq!(escaped_except_colours("\x1b[32mok\x1b[8m"), "\x1b[32mok\\u001b[8m");
    }
}
