//! Collects the changes of a text.
//!
//! Invariant: all code keeps its line, so the source map of the text stays valid.

use std::cmp::Reverse;

use oxc_span::Span;

pub(crate) struct Edits<'t> {
    text: &'t str,
    list: Vec<Edit>,
}

struct Edit {
    replaced: Span,
    order: Order,
    code: String,
}

/// The order of the edits at one offset, which nests the wrappers like their spans.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Order {
    Closing { start: Reverse<u32>, number: Reverse<usize> },
    Insertion,
    Opening { end: Reverse<u32> },
}

impl<'t> Edits<'t> {
    pub(crate) fn of(text: &'t str) -> Edits<'t> {
        Edits { text, list: Vec::new() }
    }

    pub(crate) fn insert(&mut self, offset: u32, code: impl Into<String>) {
        self.replace(Span::empty(offset), code);
    }

    /// The span must contain no other edit.
    pub(crate) fn replace(&mut self, span: Span, code: impl Into<String>) {
        let line_ends = span.source_text(self.text).matches('\n');
        let code = code.into() + &String::from_iter(line_ends);
        self.list.push(Edit { replaced: span, order: Order::Insertion, code });
    }

    pub(crate) fn wrap(&mut self, span: Span, before: &str, after: &str) {
        if span.is_empty() {
            return self.insert(span.start, [before, after].concat());
        }
        let opening = Order::Opening { end: Reverse(span.end) };
        let closing =
            Order::Closing { start: Reverse(span.start), number: Reverse(self.list.len()) };
        for (offset, order, code) in [(span.start, opening, before), (span.end, closing, after)] {
            self.list.push(Edit { replaced: Span::empty(offset), order, code: code.to_owned() });
        }
    }

    pub(crate) fn apply(mut self) -> String {
        self.list.sort_by(|a, b| (a.replaced.start, &a.order).cmp(&(b.replaced.start, &b.order)));
        let mut result = String::new();
        let mut copied = 0;
        for Edit { replaced, code, .. } in &self.list {
            result.extend([&self.text[copied..replaced.start as usize], code]);
            copied = replaced.end as usize;
        }
        result + &self.text[copied..]
    }
}

/// Returns a string literal.
pub(crate) fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|it| match it {
        ' '..='~' if it != '"' && it != '\\' => it.to_string(),
        _ => it.escape_unicode().to_string(),
    });
    format!("\"{}\"", String::from_iter(escaped))
}
