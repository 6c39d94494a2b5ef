//! Splits SQL into tokens at the same places as SQLite, except that each symbol is one token.
//!
//! Invariant: the tokens together are the whole text, also if the text is not valid SQL.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Token {
    /// White space or a comment.
    Blank,
    Word,
    QuotedName,
    Text,
    Number,
    Symbol,
}

/// Splits a text after the semicolon that ends its first statement.
pub fn split_statement(text: &str) -> Option<(&str, &str)> {
    let mut end = 0;
    tokens(text).find_map(|(_, token)| {
        end += token.len();
        (token == ";").then(|| text.split_at(end))
    })
}

/// Returns true if a text has only white space, comments and semicolons.
pub fn is_blank(text: &str) -> bool {
    tokens(text).all(|(kind, token)| kind == Token::Blank || token == ";")
}

pub(crate) fn tokens(mut text: &str) -> impl Iterator<Item = (Token, &str)> + Clone {
    std::iter::from_fn(move || {
        let (kind, length) = first_token(text)?;
        let (token, rest) = text.split_at(length);
        text = rest;
        Some((kind, token))
    })
}

fn first_token(text: &str) -> Option<(Token, usize)> {
    let through = |from: usize, end: &str| {
        text[from..].find(end).map_or(text.len(), |at| from + at + end.len())
    };
    let quoted = || {
        let (quote, mut length) = (&text[..1], 0);
        // A doubled quote stands for itself.
        while text[length..].starts_with(quote) {
            length = through(length + 1, quote);
        }
        length
    };
    Some(match text.as_bytes() {
        [] => return None,
        [b'-', b'-', ..] => (Token::Blank, through(2, "\n")),
        [b'/', b'*', ..] => (Token::Blank, through(2, "*/")),
        [0xef, 0xbb, 0xbf, ..] => (Token::Blank, 3),
        [first, ..] if first.is_ascii_whitespace() => (Token::Blank, 1),
        [b'\'', ..] => (Token::Text, quoted()),
        [b'"' | b'`', ..] => (Token::QuotedName, quoted()),
        [b'[', ..] => (Token::QuotedName, through(1, "]")),
        bytes @ ([b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..]) => {
            (Token::Number, number_length(bytes))
        }
        [first, ..] if is_in_word(first) => {
            (Token::Word, text.bytes().take_while(is_in_word).count())
        }
        _ => (Token::Symbol, 1),
    })
}

fn is_in_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

fn number_length(bytes: &[u8]) -> usize {
    let is_hex = matches!(bytes, [b'0', b'x' | b'X', ..]);
    let continues = |pair: &&[u8]| match pair {
        [b'e' | b'E', b'+' | b'-'] | [_, b'.'] => !is_hex,
        _ => is_in_word(&pair[1]),
    };
    1 + bytes.windows(2).take_while(continues).count()
}
