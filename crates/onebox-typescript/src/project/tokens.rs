//! Splits a script into tokens, and pairs its brackets.
//!
//! It relies on the output of esbuild: the script is valid, each statement has its semicolon, and
//! spaces surround each binary operator.

use std::ops::Range;

use super::missing_globals::{Position, is_in_name};

/// A slash after these words begins a regular expression.
const OPERATOR_WORDS: &[&str] =
    &["await", "case", "else", "in", "of", "return", "throw", "typeof", "void", "yield"];

/// The methods identify a token by its index.
pub(super) struct Tokens<'s> {
    script: &'s str,
    list: Vec<Token>,
    line_starts: Vec<usize>,
}

struct Token {
    bytes: Range<usize>,
    /// The closing bracket of an opening one, or else the token itself.
    last: usize,
    /// The innermost bracket that is open before the token.
    parent: Option<usize>,
}

impl<'s> Tokens<'s> {
    pub(super) fn of(script: &'s str) -> Tokens<'s> {
        let later_lines = script.match_indices('\n').map(|(at, _)| at + 1);
        let line_starts = std::iter::once(0).chain(later_lines).collect();
        let mut tokens = Tokens { script, list: Vec::new(), line_starts };
        let mut open: Vec<usize> = Vec::new();
        let mut rest = skip_comments(script);
        let mut is_in_template = false;
        while !rest.is_empty() {
            let at = tokens.list.len();
            let start = script.len() - rest.len();
            let length = if is_in_template {
                template_length(rest)
            } else {
                token_length(rest, tokens.before(at))
            };
            let parent = open.last().copied();
            tokens.list.push(Token { bytes: start..start + length, last: at, parent });
            let text = &rest[..length];
            is_in_template = false;
            if matches!(text, "(" | "[" | "{") || text.ends_with("${") {
                open.push(at);
            } else if matches!(text, ")" | "]" | "}")
                && let Some(opening) = open.pop()
            {
                tokens.list[opening].last = at;
                is_in_template = tokens.text(opening).ends_with("${");
            }
            rest = if is_in_template { &rest[length..] } else { skip_comments(&rest[length..]) };
        }
        tokens
    }

    pub(super) fn all(&self) -> Range<usize> {
        0..self.list.len()
    }

    /// Returns an empty text beyond the end.
    pub(super) fn text(&self, at: usize) -> &'s str {
        let script = self.script;
        self.list.get(at).map_or("", |it| &script[it.bytes.clone()])
    }

    pub(super) fn before(&self, at: usize) -> &'s str {
        at.checked_sub(1).map_or("", |it| self.text(it))
    }

    /// Returns true if these tokens begin at an index.
    pub(super) fn has(&self, at: usize, texts: &[&str]) -> bool {
        texts.iter().zip(at..).all(|(text, it)| self.text(it) == *text)
    }

    /// Returns true for a variable or a keyword, and false for a property after a dot.
    pub(super) fn is_word(&self, at: usize) -> bool {
        let text = self.text(at);
        text.starts_with(|it: char| !it.is_numeric())
            && text.chars().all(is_in_name)
            && !matches!(self.before(at), "." | "?.")
    }

    /// Returns the next token. After an opening bracket, that is the token after the closing one.
    pub(super) fn after(&self, at: usize) -> usize {
        self.list.get(at).map_or(at, |it| it.last) + 1
    }

    /// Returns the opening brackets around a token, the innermost first.
    pub(super) fn parents(&self, at: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(self.list[at].parent, move |it| self.list[*it].parent)
    }

    /// Returns the tokens up to the next comma, semicolon or closing bracket of the same depth.
    pub(super) fn expression(&self, start: usize) -> Range<usize> {
        let mut end = start;
        while !matches!(self.text(end), "," | ";" | ")" | "]" | "}" | "") {
            end = self.after(end);
        }
        start..end
    }

    /// Returns the expressions of a list with commas.
    pub(super) fn items(&self, start: usize) -> Vec<Range<usize>> {
        let next =
            |it: &Range<usize>| (self.text(it.end) == ",").then(|| self.expression(it.end + 1));
        std::iter::successors(Some(self.expression(start)), next).collect()
    }

    pub(super) fn bytes(&self, at: usize) -> Range<usize> {
        self.list[at].bytes.clone()
    }

    pub(super) fn position(&self, at: usize) -> Position {
        let start = self.bytes(at).start;
        let line = self.line_starts.partition_point(|it| *it <= start) - 1;
        (line as u32, self.script[self.line_starts[line]..start].encode_utf16().count() as u32)
    }

    /// Inserts code at offsets in bytes.
    pub(super) fn script_with(&self, mut insertions: Vec<(usize, String)>) -> String {
        insertions.sort_by_key(|it| it.0);
        let (mut script, mut copied) = (String::new(), 0);
        for (offset, code) in &insertions {
            script.extend([&self.script[copied..*offset], code]);
            copied = *offset;
        }
        script + &self.script[copied..]
    }
}

fn skip_comments(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        let end = match text.get(..2) {
            Some("//") => "\n",
            Some("/*") => "*/",
            _ => return text,
        };
        text = text[2..].split_once(end).map_or("", |(_, rest)| rest);
    }
}

fn token_length(text: &str, previous: &str) -> usize {
    let span = |test: fn(char) -> bool| text.len() - text.trim_start_matches(test).len();
    match text.chars().next().unwrap_or_default() {
        '`' => 1 + template_length(&text[1..]),
        '/' if is_division(text, previous) => span(|it| it != ' '),
        quote @ ('"' | '\'' | '/') => quoted_length(text, quote),
        '.' if text.starts_with("...") => 3,
        '?' if text.starts_with("?.") => 2,
        '#' => span(|it| it == '#' || is_in_name(it)),
        '!' if !text.starts_with("!=") => 1,
        first if is_in_name(first) => span(is_in_name),
        first => span(|it| "+-*%&|^<>=!?".contains(it)).max(first.len_utf8()),
    }
}

fn is_division(text: &str, previous: &str) -> bool {
    let ends_value = previous.ends_with(|it: char| is_in_name(it) || ")]}\"'`".contains(it));
    (text.starts_with("/ ") || text.starts_with("/= "))
        && (ends_value || matches!(previous, "++" | "--"))
        && !OPERATOR_WORDS.contains(&previous)
}

/// Measures a string or a regular expression.
fn quoted_length(text: &str, quote: char) -> usize {
    let mut is_in_class = false;
    let mut is_escaped = false;
    for (at, character) in text.char_indices().skip(1) {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '[' | ']' if quote == '/' => is_in_class = character == '[',
            _ if character == '\n' || (character == quote && !is_in_class) => return at + 1,
            _ => {}
        }
    }
    text.len()
}

/// Measures the text of a template, including its closing quote or its next `${`.
fn template_length(text: &str) -> usize {
    let mut is_escaped = false;
    for (at, character) in text.char_indices() {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '`' => return at + 1,
            '$' if text[at..].starts_with("${") => return at + 2,
            _ => {}
        }
    }
    text.len()
}
