//! Passes the comparisons of a script to `runtime/handles.js`. No type shows that a generic
//! function or a library compares handles, and JavaScript has no hook for `===`.
//!
//! `a !== b` becomes `!globalThis.onebox.isSame(a, b)`, and the value of a `switch` passes through
//! `keyOf`.

use oxc_ast::ast::Expression;
use oxc_span::{GetSpan, Span};

use crate::edits::Edits;
use crate::script::Script;
use crate::syntax::Node;

pub(super) fn guard(script: &Script<'_>, edits: &mut Edits<'_>) {
    for node in script.nodes() {
        match node {
            Node::SwitchStatement(it) if !is_plain(&it.discriminant) => {
                edits.wrap(it.discriminant.span(), "globalThis.onebox.keyOf((", "))");
            }
            Node::BinaryExpression(it)
                if it.operator.is_equality() && !is_plain(&it.left) && !is_plain(&it.right) =>
            {
                let operator = it.operator.as_str();
                let not = if operator.starts_with('!') { "!" } else { "" };
                let function = if operator.len() == 3 { "isSame" } else { "isAlike" };
                edits.wrap(it.span, &format!("{not}globalThis.onebox.{function}("), ")");
                edits.replace(Span::new(it.left.span().end, it.right.span().start), ", ");
            }
            _ => {}
        }
    }
}

/// Returns true for an operand with which a comparison is right, whatever the other one is.
fn is_plain(operand: &Expression<'_>) -> bool {
    match operand {
        Expression::StringLiteral(_) => operand.is_specific_string_literal(""),
        _ => operand.is_literal() || matches!(operand, Expression::UnaryExpression(_)),
    }
}
