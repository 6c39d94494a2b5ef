//! Parses a query with the grammar of SQLite, and reads the names and literals of its tree.

use onebox_service::Outcome;
use sqlite3_parser::ast::{As, Cmd, Expr, Literal, OneSelect, ResultColumn, Select, Stmt};
use sqlite3_parser::lexer::sql::{Error, Parser};
use sqlite3_parser::{Bump, FallibleIterator};

use crate::errors::{invalid, read_only};
use crate::tokens::{Token, tokens};

/// Returns the `EXPLAIN` before a statement, and the statement.
pub(super) fn parse<'a>(arena: &'a Bump, text: &'a str) -> Outcome<(&'static str, &'a Select<'a>)> {
    if text.contains('\0') {
        return Err(invalid("the query contains a NUL character; write char(0)"));
    }
    let text = arena.alloc_str(&with_offsets(text.trim_start_matches(['\u{feff}', ';'])));
    let (explain, statement) = match Parser::new(arena, text.as_bytes()).next() {
        Ok(Some(Cmd::Stmt(statement))) => ("", statement),
        Ok(Some(Cmd::Explain(statement))) => ("EXPLAIN ", statement),
        Ok(Some(Cmd::ExplainQueryPlan(statement))) => ("EXPLAIN QUERY PLAN ", statement),
        Ok(None) => return Err(invalid("the query is empty; send a SELECT statement")),
        Err(error) => return Err(invalid(describe(&error))),
    };
    match statement {
        Stmt::Select(select) => Ok((explain, select)),
        _ => Err(read_only()),
    }
}

/// Replaces `LIMIT skipped, count`, whose numbers the parser would swap.
fn with_offsets(text: &str) -> String {
    let mut all = Vec::from_iter(tokens(text).map(|it| it.1));
    // For each open parenthesis, the positions of its `LIMIT` and of the comma after it.
    let mut levels = vec![(None, None)];
    for at in 0..=all.len() {
        if at > 0 && at < all.len() && all[at - 1] == ":" {
            continue;
        }
        let (token, level) = (all.get(at).copied().unwrap_or(")"), levels.last_mut());
        match (token, level) {
            ("(", _) => levels.push((None, None)),
            (")" | ";", _) => {
                if let Some((Some(limit), Some(comma))) = levels.pop() {
                    all[limit + 1..at].rotate_left(comma - limit);
                    // The comma now follows the skipped rows.
                    all[at - (comma - limit)..at].rotate_right(1);
                    (all[limit], all[at - (comma - limit)]) = ("LIMIT ", "\nOFFSET ");
                }
            }
            (",", Some((Some(_), comma @ None))) => *comma = Some(at),
            (_, Some(level)) if token.eq_ignore_ascii_case("limit") => *level = (Some(at), None),
            _ => {}
        }
    }
    all.concat()
}

fn describe(error: &Error) -> String {
    match error {
        Error::UnterminatedLiteral(Some(at))
        | Error::UnterminatedBracket(Some(at))
        | Error::UnterminatedBlockComment(Some(at)) => {
            format!("a quote, a bracket or a comment is not closed, at {at}")
        }
        Error::UnrecognizedToken(Some(at))
        | Error::BadVariableName(Some(at))
        | Error::BadNumber(Some(at))
        | Error::ExpectedEqualsSign(Some(at))
        | Error::MalformedBlobLiteral(Some(at))
        | Error::MalformedHexInteger(Some(at)) => format!("unrecognized token at {at}"),
        other => other.to_string(),
    }
}

/// Returns a name or a text without its quotes.
pub(super) fn unquoted(text: &str) -> String {
    match text.as_bytes() {
        [b'[', .., b']'] => text[1..text.len() - 1].to_owned(),
        [b'"' | b'\'' | b'`', .., _] => {
            text[1..text.len() - 1].replace(&text[..1].repeat(2), &text[..1])
        }
        _ => text.to_owned(),
    }
}

pub(super) fn quoted_text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

pub(super) fn alias_of(alias: Option<&As<'_>>) -> Option<String> {
    alias.map(|(As::As(name) | As::Elided(name))| unquoted(name.0))
}

pub(super) fn without_parentheses<'e, 'a>(mut expression: &'e Expr<'a>) -> &'e Expr<'a> {
    while let Expr::Parenthesized(inner) = expression
        && let [only] = &inner[..]
    {
        expression = only;
    }
    expression
}

/// Returns the name of the column that an expression consists of.
pub(super) fn column_name(expression: &Expr<'_>) -> Option<String> {
    match without_parentheses(expression) {
        Expr::Id(name) => Some(unquoted(name.0)),
        Expr::Name(name) | Expr::Qualified(_, name) | Expr::DoublyQualified(_, _, name) => {
            Some(unquoted(name.0))
        }
        _ => None,
    }
}

pub(super) fn text_of(expression: &Expr<'_>) -> Option<String> {
    match without_parentheses(expression) {
        Expr::Literal(Literal::String(text)) => Some(unquoted(text)),
        _ => None,
    }
}

/// Returns the names of a result, in which an expression without an alias has its own text. The tree
/// lacks that text.
pub(super) fn column_names(
    text: &str,
    select: &Select<'_>,
    columns: &[crate::table::TypedColumn],
) -> Option<Vec<String>> {
    let OneSelect::Select { columns: items, .. } = &select.body.select else { return None };
    let printed = items.iter().zip(item_texts(text)).filter_map(|(item, text)| match item {
        ResultColumn::Expr(expression, None) => Some((expression.to_string(), text)),
        ResultColumn::Expr(..) | ResultColumn::Star | ResultColumn::TableStar(_) => None,
    });
    let printed = std::collections::BTreeMap::from_iter(printed.filter(|it| it.0.contains(' ')));
    Some(columns.iter().map(|it| printed.get(&it.name).unwrap_or(&it.name).clone()).collect())
}

/// Splits the list of the first outermost `SELECT` at its commas.
fn item_texts(text: &str) -> Vec<String> {
    const ENDS: [&str; 11] = [
        "from",
        "where",
        "group",
        "having",
        "window",
        "order",
        "limit",
        "union",
        "except",
        "intersect",
        ";",
    ];
    let (mut items, mut depth, mut previous) = (Vec::<String>::new(), 0, "");
    for (kind, token) in tokens(text) {
        depth += i32::from(token == "(") - i32::from(token == ")");
        let is = |word: &str| depth == 0 && token.eq_ignore_ascii_case(word);
        let follows = |word: &str| previous.eq_ignore_ascii_case(word);
        match items.last_mut() {
            None if is("select") => items.push(String::new()),
            None => {}
            Some(_) if is(",") => items.push(String::new()),
            Some(_) if ENDS.into_iter().any(is) && !follows("distinct") => break,
            Some(_) if follows("select") && (is("distinct") || is("all")) => {}
            Some(item) if kind == Token::Blank && !token.trim().is_empty() => item.push(' '),
            Some(item) => item.push_str(token),
        }
        previous = if kind == Token::Blank { previous } else { token };
    }
    items.iter().map(|it| it.trim().to_owned()).collect()
}
