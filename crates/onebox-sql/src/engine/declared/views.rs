//! Puts the views of a method before each of its statements.

use crate::columns::quoted;
use crate::tokens::{Token, tokens};

/// Returns a statement that begins with the earlier views of its method.
pub(super) fn with_views(select: &str, views: &[(String, String)]) -> String {
    let without_end =
        |text: &str| String::from_iter(tokens(text).map(|it| it.1).filter(|it| *it != ";"));
    if views.is_empty() {
        return without_end(select);
    }
    let definition = |(name, select): &(String, String)| {
        format!("{} AS NOT MATERIALIZED ({}\n)", quoted(name), without_end(select))
    };
    let definitions = Vec::from_iter(views.iter().map(definition)).join(", ");
    let own = after_word(select, "with").map(|it| after_word(it, "recursive").unwrap_or(it));
    let separator = if own.is_some() { "," } else { "" };
    // SQLite needs no keyword for a recursive table.
    format!("WITH {definitions}{separator} {}", without_end(own.unwrap_or(select)))
}

fn after_word<'t>(text: &'t str, word: &str) -> Option<&'t str> {
    let mut end = 0;
    let mut all = tokens(text).inspect(|(_, token)| end += token.len());
    let is_found = all.find(|(kind, _)| *kind != Token::Blank)?.1.eq_ignore_ascii_case(word);
    drop(all);
    is_found.then(|| &text[end..])
}
