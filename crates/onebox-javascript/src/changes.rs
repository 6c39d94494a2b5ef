//! Recognizes a change of a variable or of its value, such as `order.lines[0].price = 5`.

use std::collections::BTreeSet;

use oxc_ast::ast::{BindingPattern, CallExpression, ForStatementLeft, UnaryOperator};
use oxc_semantic::NodeId;
use oxc_span::{GetSpan, Span};

use crate::script::Script;
use crate::syntax::{Node, is_among};
use crate::values::parameter_at;

const METHODS_OF_ARRAYS: &str = "pop push shift splice unshift";
/// Decimals and libraries have pure functions with these names, and with the prefix `set`.
const AMBIGUOUS_METHODS: &str = "add clear copyWithin delete fill reverse set sort";
const METHODS_THAT_RETURN_PARTS: &str = "at find findLast get values";
const COLLECTIONS: &str = "Array Date Map Set WeakMap WeakSet";
/// These change their first argument.
const CHANGING_FUNCTIONS: &str = "Object.assign Object.defineProperties Object.defineProperty Reflect.deleteProperty Reflect.set";

/// The changes that a search finds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// The change names the variable.
    Direct,
    /// The change can also name a variable or a parameter that has received the value.
    Aliases,
}

pub(crate) fn is_change<'a>(script: &Script<'a>, variable: Node<'a>, reach: Reach) -> bool {
    Search { script, reach, seen: BTreeSet::new() }.changes(variable, script.value(variable))
}

struct Search<'s, 'a> {
    script: &'s Script<'a>,
    reach: Reach,
    seen: BTreeSet<NodeId>,
}

impl<'a> Search<'_, 'a> {
    /// `value` is the code that has created the value of the node, if it is known.
    fn changes(&mut self, node: Node<'a>, value: Option<Node<'a>>) -> bool {
        let script = self.script;
        if !self.seen.insert(node.node_id()) || script.is_allowed(node) {
            return false;
        }
        if let Some((member, name)) = script.member_of(node) {
            let part = value.zip(name).and_then(|(value, name)| script.member_value(value, name));
            return match (script.call_of(member), part) {
                (Some(_), Some(method)) => {
                    let mut uses = script.within(method);
                    uses.any(|it| matches!(it, Node::ThisExpression(_)) && self.changes(it, value))
                }
                (Some(call), None) => self.is_changing_call(call, name.unwrap_or_default(), value),
                // Code resets a regular expression before it uses it.
                (None, _) => name != Some("lastIndex") && self.changes(member, part),
            };
        }
        match script.user(node) {
            (user, span) if is_assigned(user, span) => true,
            (user @ Node::LogicalExpression(_), _) if self.reach == Reach::Aliases => {
                self.changes(user, value)
            }
            (Node::VariableDeclarator(it), _) => self.changes_alias(&it.id, value),
            (Node::ForOfStatement(it), _) => match &it.left {
                ForStatementLeft::VariableDeclaration(left) => {
                    left.declarations.iter().any(|it| self.changes_alias(&it.id, None))
                }
                _ => false,
            },
            (Node::CallExpression(call), span) => {
                let is_first = call.arguments.first().is_some_and(|it| it.span() == span);
                (is_first && is_among(CHANGING_FUNCTIONS, script.text(&call.callee)))
                    || script.parameter(call, span).is_some_and(|it| self.changes_alias(it, value))
            }
            _ => false,
        }
    }

    /// Judges the call of a method that the project does not declare.
    fn is_changing_call(
        &mut self,
        call: &'a CallExpression<'a>,
        name: &str,
        receiver: Option<Node<'a>>,
    ) -> bool {
        let script = self.script;
        let node = Node::CallExpression(call);
        let is_ambiguous = is_among(AMBIGUOUS_METHODS, name);
        match receiver {
            _ if is_among(METHODS_OF_ARRAYS, name) => true,
            // `stock.get(tx, id)` returns a row.
            _ if is_among(METHODS_THAT_RETURN_PARTS, name) => {
                call.arguments.len() <= 1 && self.changes(node, None)
            }
            _ if name == "forEach" => {
                let callback = script.argument(call.arguments.first());
                let item = callback.and_then(|it| parameter_at(script.value(it)?, 0));
                item.is_some_and(|it| self.changes_alias(it, None))
            }
            Some(Node::ArrayExpression(_)) => is_ambiguous,
            Some(new) if is_among(COLLECTIONS, script.called_name(new)) => {
                is_ambiguous || name.starts_with("set")
            }
            // The code would use the result of a pure function.
            Some(Node::NewExpression(_)) => {
                is_ambiguous && matches!(script.user(node).0, Node::ExpressionStatement(_))
            }
            _ => false,
        }
    }

    fn changes_alias(&mut self, pattern: &'a BindingPattern<'a>, value: Option<Node<'a>>) -> bool {
        let script = self.script;
        match pattern {
            _ if self.reach == Reach::Direct => false,
            BindingPattern::BindingIdentifier(name) => {
                let alias = name.symbol_id();
                !script.is_reassigned(alias)
                    && script.references(alias).any(|it| self.changes(it, value))
            }
            BindingPattern::AssignmentPattern(it) => self.changes_alias(&it.left, value),
            // The rest of a pattern is a copy.
            BindingPattern::ObjectPattern(object) => object.properties.iter().any(|it| {
                let part = value.and_then(|value| script.member_value(value, script.text(&it.key)));
                self.changes_alias(&it.value, part)
            }),
            BindingPattern::ArrayPattern(array) => {
                let mut items = array.elements.iter().filter_map(|it| it.as_binding_pattern());
                items.any(|it| self.changes_alias(it, None))
            }
        }
    }
}

/// Returns true if a node writes to its child with this span.
fn is_assigned(parent: Node<'_>, child: Span) -> bool {
    let target = match parent {
        Node::UpdateExpression(_)
        | Node::ArrayAssignmentTarget(_)
        | Node::AssignmentTargetRest(_) => child,
        Node::UnaryExpression(it) if it.operator == UnaryOperator::Delete => child,
        Node::AssignmentExpression(it) => it.left.span(),
        Node::AssignmentTargetWithDefault(it) => it.binding.span(),
        Node::AssignmentTargetPropertyIdentifier(it) => it.binding.span(),
        Node::AssignmentTargetPropertyProperty(it) => it.binding.span(),
        Node::ForInStatement(it) => it.left.span(),
        Node::ForOfStatement(it) => it.left.span(),
        _ => return false,
    };
    target == child
}
