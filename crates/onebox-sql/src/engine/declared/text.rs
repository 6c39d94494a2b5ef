//! The text of a declared statement: its views, its parameters and its optional filters.
//!
//! `(:tag is null or CONDITION)` is an *optional filter*. SQLite would use no index for it, so a
//! request runs a variant that has either the condition alone, or none.
//!
//! Invariant: no value of a request becomes a part of a text.

use onebox_service::Outcome;
use prost_reflect::FieldDescriptor;

use super::parameters::Parameter;
use crate::columns::quoted;
use crate::limits::SQL_OPTIONAL_FILTERS_MAX;
use crate::rewrite::CALLER_TYPE;
use crate::sqlite::invalid;
use crate::tokens::{Token, tokens};

pub(super) struct Text {
    pieces: Vec<Piece>,
    /// SQLite numbers them from 1 on.
    pub(super) parameters: Vec<Parameter>,
    /// The parameter of each optional filter.
    pub(super) filters: Vec<Parameter>,
}

enum Piece {
    Token(String),
    /// The number of a parameter.
    Parameter(usize),
    /// Follows the parenthesis that opens the optional filter with this position.
    Filter(usize),
}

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

/// Returns false if further arguments or a type precede the closing parenthesis.
fn is_one_expression<'t>(rest: impl Iterator<Item = (Token, &'t str)>) -> bool {
    let mut depth = 0;
    for (_, token) in rest {
        depth += i32::from(token == "(") - i32::from(token == ")");
        if depth < 0 || (depth == 0 && (token == "," || token.eq_ignore_ascii_case("as"))) {
            return depth < 0;
        }
    }
    true
}

/// Stands for a parameter with a large integer in the search of `exactness`.
pub(super) fn large_name(number: usize) -> String {
    format!("parameter_{number}")
}

impl Text {
    /// `fields` are those of the request, in the order of [`Parameter::Field`].
    pub(super) fn parse(text: &str, fields: &[FieldDescriptor]) -> Outcome<Text> {
        let mut parsed = Text { pieces: Vec::new(), parameters: Vec::new(), filters: Vec::new() };
        let mut rest = tokens(text);
        while let Some((kind, token)) = rest.next() {
            if token == ":" {
                let parameter = Parameter::named(rest.next().map_or("", |it| it.1), fields)?;
                let number = parsed.number_of(parameter);
                parsed.pieces.push(Piece::Parameter(number));
                continue;
            }
            if matches!(token, "?" | "@") || (kind == Token::Word && token.starts_with('$')) {
                return Err(invalid("write a parameter as :name, with the name of a field"));
            }
            if ["'localtime'", "'utc'"].iter().any(|it| token.eq_ignore_ascii_case(it)) {
                return Err(invalid(format!(
                    "{token} depends on the time zone of a node; times are in UTC, so add an offset"
                )));
            }
            // A comment at the end of the text would hide the `LIMIT` of a page.
            let token = if kind == Token::Blank { " " } else { token };
            parsed.pieces.push(Piece::Token(token.to_owned()));
            if token.eq_ignore_ascii_case("or") && is_one_expression(rest.clone()) {
                parsed.find_filter(fields)?;
            }
        }
        Ok(parsed)
    }

    fn number_of(&mut self, parameter: Parameter) -> usize {
        if !self.parameters.contains(&parameter) {
            self.parameters.push(parameter);
        }
        1 + self.parameters.iter().take_while(|it| **it != parameter).count()
    }

    /// Replaces `:name is null or` at the end of the pieces, if a parenthesis precedes it.
    fn find_filter(&mut self, fields: &[FieldDescriptor]) -> Outcome<()> {
        let pieces = self.pieces.iter().enumerate().rev();
        let last = Vec::from_iter(pieces.filter(|(_, it)| !it.is(" ")).take(5));
        let [_, (_, null), (_, is), (at, &Piece::Parameter(number)), (_, open)] = last[..] else {
            return Ok(());
        };
        if !(null.is("null") && is.is("is") && open.is("(")) {
            return Ok(());
        }
        let parameter = self.parameters[number - 1];
        if let Parameter::Field(position) = parameter
            && !fields[position].supports_presence()
            && !fields[position].is_list()
        {
            let name = fields[position].name();
            return Err(invalid(format!(":{name} is never null; declare the field `optional`")));
        }
        if self.filters.len() == SQL_OPTIONAL_FILTERS_MAX {
            let max = SQL_OPTIONAL_FILTERS_MAX;
            return Err(invalid(format!("a statement has at most {max} optional filters")));
        }
        self.pieces.truncate(at);
        self.pieces.push(Piece::Filter(self.filters.len()));
        self.filters.push(parameter);
        Ok(())
    }

    /// Appends the `LIMIT` and the `OFFSET` of a page.
    pub(super) fn add_page(&mut self, parameters: [Parameter; 2]) -> Outcome<()> {
        if !self.has_clause("order") || self.has_clause("limit") {
            return Err(invalid(
                "onebox divides this list into pages; end its statement with ORDER BY, without LIMIT",
            ));
        }
        for (word, parameter) in [" LIMIT ", " OFFSET "].into_iter().zip(parameters) {
            let number = self.number_of(parameter);
            self.pieces.extend([Piece::Token(word.into()), Piece::Parameter(number)]);
        }
        Ok(())
    }

    /// Returns true if the statement has a keyword outside of all parentheses.
    pub(super) fn has_clause(&self, word: &str) -> bool {
        let mut depth = 0;
        self.pieces.iter().any(|piece| {
            depth += piece.nesting();
            depth == 0 && piece.is(word)
        })
    }

    /// Returns true if the statement or one of its subqueries has a `LIMIT`.
    pub(super) fn has_limit(&self) -> bool {
        self.pieces.iter().any(|it| it.is("limit") || it.is(" limit "))
    }

    /// Returns the text without the optional filters that have a bit in `absent`.
    pub(super) fn variant(&self, absent: u32) -> String {
        self.write(absent, |number| match self.parameters[number - 1] {
            // With this affinity, the name '7' equals the id 7, also in `IN`.
            Parameter::Caller => format!("CAST(?{number} AS {CALLER_TYPE}) "),
            Parameter::Field(_) | Parameter::Now | Parameter::PageLimit | Parameter::PageOffset => {
                format!("?{number} ")
            }
        })
    }

    /// Returns the text with another token in place of each parameter.
    pub(super) fn with_names(&self, name: impl FnMut(usize) -> String) -> String {
        self.write(0, name)
    }

    fn write(&self, absent: u32, mut parameter: impl FnMut(usize) -> String) -> String {
        // The depth of parentheses within a filter that is left out.
        let (mut text, mut skipped) = (String::new(), 0);
        for piece in &self.pieces {
            if skipped > 0 {
                skipped += piece.nesting();
            }
            match piece {
                _ if skipped > 0 => {}
                Piece::Token(token) => text += token,
                Piece::Parameter(number) => text += &parameter(*number),
                Piece::Filter(position) if absent >> position & 1 == 1 => {
                    text += "1 = 1";
                    skipped = 1;
                }
                Piece::Filter(_) => {}
            }
        }
        text
    }
}

impl Piece {
    fn is(&self, word: &str) -> bool {
        matches!(self, Piece::Token(it) if it.eq_ignore_ascii_case(word))
    }

    fn nesting(&self) -> i32 {
        i32::from(self.is("(")) - i32::from(self.is(")"))
    }
}
