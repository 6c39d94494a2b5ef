//! Splits protobuf, Rust or TypeScript into words, strings and signs, without the comments.

use regex_lite::Regex;

const TOKEN: &str = r#"(?s)//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|[\w$]+|\S"#;

#[derive(Clone, Copy)]
pub(super) struct Token<'t> {
    pub(super) text: &'t str,
    /// The offsets of the first byte, and of the byte after the last one.
    pub(super) start: usize,
    pub(super) end: usize,
}

pub(super) fn split(text: &str) -> Vec<Token<'_>> {
    let pattern = Regex::new(TOKEN).expect("the pattern is valid");
    let found = pattern.find_iter(text);
    let all = found.map(|it| Token { text: it.as_str(), start: it.start(), end: it.end() });
    all.filter(|it| !it.text.starts_with("//") && !it.text.starts_with("/*")).collect()
}

/// Returns the positions from `first` to the end of the surrounding brackets. Of inner brackets,
/// only the opening one counts.
pub(super) fn level(tokens: &[Token<'_>], first: usize) -> Vec<usize> {
    let mut positions = Vec::new();
    let mut depth = 0;
    for (position, token) in tokens.iter().enumerate().skip(first) {
        let is_outer = depth == 0;
        match token.text {
            ")" | "]" | "}" if is_outer => break,
            ")" | "]" | "}" => depth -= 1,
            "(" | "[" | "{" => depth += 1,
            _ => {}
        }
        positions.extend(is_outer.then_some(position));
    }
    positions
}

/// Returns true if these words begin at a position.
pub(super) fn has_words(tokens: &[Token<'_>], position: usize, words: &[&str]) -> bool {
    tokens.iter().skip(position).take(words.len()).map(|it| it.text).eq(words.iter().copied())
}
