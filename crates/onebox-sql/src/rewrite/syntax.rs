//! The tokens of a query as a tree of parentheses, and a cursor over one level of that tree.

use std::mem::{replace, take};

use onebox_service::{Outcome, Refusal};

use crate::limits::SQL_NESTING_MAX;
use crate::sqlite::invalid;
use crate::tokens::{Token, tokens};

const LONG_OPERATORS: [&str; 10] = ["->", "->>", "||", "<=", ">=", "<>", "!=", "==", "<<", ">>"];

/// A token, or a group: a pair of parentheses with its content.
pub(super) struct Node<'t> {
    pub(super) kind: Token,
    /// The query from this node on.
    rest: &'t str,
    length: usize,
    inner: Vec<Node<'t>>,
}

pub(super) fn parse(text: &str) -> Outcome<Vec<Node<'_>>> {
    let mut outer = Vec::new();
    let mut nodes: Vec<Node<'_>> = Vec::new();
    let mut unread = text;
    for (kind, token) in tokens(text) {
        let rest = unread;
        unread = &rest[token.len()..];
        match (kind, token) {
            (Token::Blank, _) | (_, ";") => {}
            (_, "(") if outer.len() == SQL_NESTING_MAX => return Err(too_complex()),
            (_, "(") => outer.push((rest, take(&mut nodes))),
            (_, ")") => {
                let (rest, before) = outer.pop().ok_or_else(|| unsupported(rest))?;
                let inner = replace(&mut nodes, before);
                nodes.push(Node { kind, rest, length: rest.len() - unread.len(), inner });
            }
            _ => match nodes.last_mut().filter(|last| last.continues_with(rest)) {
                Some(last) => (last.kind, last.length) = (Token::Symbol, last.length + token.len()),
                None => nodes.push(Node { kind, rest, length: token.len(), inner: Vec::new() }),
            },
        }
    }
    Ok(nodes)
}

impl<'t> Node<'t> {
    /// Long operators, parameters and the literals of blobs consist of several tokens.
    fn continues_with(&self, rest: &str) -> bool {
        let is_joined = |it: &str| LONG_OPERATORS.contains(&it) || it.eq_ignore_ascii_case("x'");
        self.rest.len() == self.length + rest.len()
            && (self.rest.get(..=self.length).is_some_and(is_joined)
                || self.text() == "?" && rest.starts_with(|it: char| it.is_ascii_digit()))
    }

    pub(super) fn text(&self) -> &'t str {
        &self.rest[..self.length]
    }

    /// Returns true for one of these keywords or symbols, which spaces separate.
    pub(super) fn is(&self, words: &str) -> bool {
        words.split(' ').any(|it| it.eq_ignore_ascii_case(self.text()))
    }

    pub(super) fn is_group(&self) -> bool {
        self.rest.starts_with('(')
    }

    pub(super) fn inner(&self) -> Input<'_> {
        Input(&self.inner)
    }

    pub(super) fn unquoted(&self) -> String {
        let text = self.text();
        if !matches!(self.kind, Token::Text | Token::QuotedName) {
            return text.to_owned();
        }
        let content = text.get(1..text.len() - 1).unwrap_or_default();
        match &text[..1] {
            "[" => content.to_owned(),
            quote => content.replace(&quote.repeat(2), quote),
        }
    }

    /// Names ignore the case.
    pub(super) fn name(&self) -> String {
        self.unquoted().to_ascii_lowercase()
    }
}

/// The unread nodes.
#[derive(Clone, Copy)]
pub(super) struct Input<'t>(pub(super) &'t [Node<'t>]);

impl<'t> Input<'t> {
    pub(super) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has(self, position: usize, words: &str) -> bool {
        self.0.get(position).is_some_and(|it| it.is(words))
    }

    pub(super) fn is_select(self) -> bool {
        self.has(0, "select values with")
    }

    pub(super) fn text(self) -> &'t str {
        let (Some(first), Some(last)) = (self.0.first(), self.0.last()) else { return "" };
        &first.rest[..first.rest.len() - last.rest.len() + last.length]
    }

    /// Returns the text that was read since the input was `earlier`.
    pub(super) fn since(self, earlier: Input<'t>) -> &'t str {
        Input(&earlier.0[..earlier.0.len() - self.0.len()]).text()
    }

    pub(super) fn take(&mut self) -> Outcome<&'t Node<'t>> {
        self.0.split_off_first().ok_or_else(|| unsupported("the end of a clause"))
    }

    pub(super) fn eat(&mut self, words: &str) -> bool {
        self.has(0, words) && self.take().is_ok()
    }

    /// Takes a group, and returns its content.
    pub(super) fn group(&mut self) -> Option<Input<'t>> {
        self.0.first().filter(|it| it.is_group())?;
        self.0.split_off_first().map(Node::inner)
    }

    /// Takes the nodes before the first place where the rest meets a condition.
    pub(super) fn until(&mut self, mut ends: impl FnMut(Input<'t>) -> bool) -> Input<'t> {
        let nodes = self.0;
        let end = (0..nodes.len()).find(|at| ends(Input(&nodes[*at..]))).unwrap_or(nodes.len());
        self.0 = &nodes[end..];
        Input(&nodes[..end])
    }

    /// Returns the parts between commas.
    pub(super) fn items(self) -> impl Iterator<Item = Input<'t>> {
        self.0.split(|it| it.is(",")).filter(|it| !it.is_empty()).map(Input)
    }

    pub(super) fn end(self) -> Outcome<()> {
        if self.is_empty() { Ok(()) } else { Err(unsupported(self.text())) }
    }
}

fn unsupported(place: &str) -> Refusal {
    invalid(format!("cannot determine the types of the query at `{place:.40}`; rephrase that part"))
}

pub(super) fn too_complex() -> Refusal {
    invalid("the query is too complex; nest fewer expressions and subqueries")
}
