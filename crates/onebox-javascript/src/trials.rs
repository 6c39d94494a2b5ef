//! Rewrites a TypeScript file so that tsc reports the misuses of handles in it.
//!
//! Invariant: all code keeps its line. A file that cannot be parsed stays as it is.

use oxc_ast::ast::{AssignmentOperator, Expression, LogicalOperator};
use oxc_span::{GetSpan, SourceType, Span};

use crate::edits::Edits;
use crate::syntax::{Node, nodes, parse};

/// Replaces `?.`, which would add `undefined` to a handle, and `??`, which tests only for presence.
pub fn without_optional_values(source: &str) -> String {
    replace_operators(source, |node| match node {
        Node::StaticMemberExpression(it) if it.optional => {
            Some((between(&it.object, &it.property), "!."))
        }
        Node::PrivateFieldExpression(it) if it.optional => {
            Some((between(&it.object, &it.field), "!."))
        }
        Node::ComputedMemberExpression(it) if it.optional => {
            Some((between(&it.object, &it.expression), "!["))
        }
        Node::CallExpression(it) if it.optional => {
            let after = it.callee.span().end;
            let operator = after + source[after as usize..].find("?.")? as u32;
            Some((Span::new(after, operator + 2), "!"))
        }
        Node::LogicalExpression(it) if it.operator == LogicalOperator::Coalesce => {
            Some((between(&it.left, &it.right), " | "))
        }
        Node::AssignmentExpression(it) if it.operator == AssignmentOperator::LogicalNullish => {
            Some((between(&it.left, &it.right), " |= "))
        }
        _ => None,
    })
}

/// Replaces each `===` and the like by `<=`, unless it tests only for presence.
pub fn with_ordering_operators(source: &str) -> String {
    replace_operators(source, |node| {
        let it = node.as_binary_expression().filter(|it| it.operator.is_equality())?;
        let tests_presence =
            [&it.left, &it.right].into_iter().any(Expression::is_null_or_undefined);
        (!tests_presence).then(|| (between(&it.left, &it.right), " <= "))
    })
}

fn replace_operators(
    source: &str,
    replacement: impl Fn(Node<'_>) -> Option<(Span, &'static str)> + Sync,
) -> String {
    let rewritten = parse(source, SourceType::ts(), |program| {
        let mut edits = Edits::of(source);
        for (span, operator) in nodes(program).into_iter().filter_map(&replacement) {
            edits.replace(span, operator);
        }
        edits.apply()
    });
    rewritten.unwrap_or_else(|_| source.to_owned())
}

fn between(left: &impl GetSpan, right: &impl GetSpan) -> Span {
    Span::new(left.span().end, right.span().start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_operators_change() {
        let source = "a\n  ?.b?.[c]?.<T>(d) ?? '?.'; e ??= f?.5:1;";
        assert_eq!(without_optional_values(source), "a!.\nb![c]!<T>(d) | '?.'; e |= f?.5:1;");
        let unchanged = "c !== undefined, null == c, '==='; let d: E<F>= g;";
        assert_eq!(
            with_ordering_operators(&format!("a === b, {unchanged}")),
            format!("a <= b, {unchanged}")
        );
    }
}
