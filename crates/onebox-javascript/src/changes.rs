//! Recognizes a change of a variable or of its value, such as `order.lines[0].price = 5`.

use std::collections::BTreeSet;

use oxc_ast::ast::{
    BindingPattern, CallExpression, ForStatementLeft, MethodDefinitionKind, ObjectMethodKind,
    UnaryOperator,
};
use oxc_semantic::NodeId;
use oxc_span::{GetSpan, Span};

use crate::script::{Script, contains, declared_variable};
use crate::syntax::{Node, is_among};
use crate::values::parameter_at;

const METHODS_OF_ARRAYS: &str = "pop push shift splice unshift";
/// Decimals and libraries have pure functions with these names, and with the prefix `set`.
const AMBIGUOUS_METHODS: &str = "add clear copyWithin delete fill reverse set sort";
const METHODS_THAT_RETURN_PARTS: &str = "at find findLast get values";
/// Their callbacks receive an item first.
const METHODS_THAT_VISIT_ITEMS: &str =
    "every filter find findIndex findLast findLastIndex flatMap forEach map some";
/// Their callbacks receive the second argument, and then an item.
const REDUCTIONS: &str = "reduce reduceRight";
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
            let owner = if matches!(node, Node::Super(_)) { script.value(node) } else { value };
            return match (script.call_of(member), self.part(owner, name)) {
                (_, Some(getter)) if self.is_getter(getter) => {
                    is_assigned(script.user(member))
                        || self.changes_in_method(getter, member, value)
                }
                (Some(call), Some(method)) => {
                    self.changes_in_method(method, Node::CallExpression(call), value)
                }
                (Some(call), None) => self.is_changing_call(call, name.unwrap_or_default(), value),
                // Code resets a regular expression before it uses it.
                (None, part) => name != Some("lastIndex") && self.changes(member, part),
            };
        }
        match script.user(node) {
            user if is_assigned(user) => true,
            (Node::CallExpression(call), span)
                if is_among(CHANGING_FUNCTIONS, script.text(&call.callee)) =>
            {
                call.arguments.first().is_some_and(|it| it.span() == span)
            }
            _ if self.reach == Reach::Direct => false,
            // No object is the result of `object && other`.
            (user @ Node::LogicalExpression(it), span) => {
                !(it.operator.is_and() && it.left.span() == span) && self.changes(user, value)
            }
            (user @ Node::ConditionalExpression(it), span) => {
                it.test.span() != span && self.changes(user, value)
            }
            (spread @ Node::SpreadElement(_), _) => self.changes_copy(spread, value),
            (Node::VariableDeclarator(it), _) => self.changes_alias(&it.id, value),
            (Node::FormalParameter(it), _) => self.changes_alias(&it.pattern, value),
            (Node::ForOfStatement(it), _) => match &it.left {
                ForStatementLeft::VariableDeclaration(left) => {
                    left.declarations.iter().any(|it| self.changes_alias(&it.id, None))
                }
                _ => false,
            },
            (user @ Node::CallExpression(call), span) if call.callee.span() == span => {
                value.is_some_and(|function| self.changes_result(function, user, None))
            }
            (user @ Node::CallExpression(call), span) => match script.parameter(call, span) {
                Some(parameter) => self.changes_alias(parameter, value),
                None => {
                    is_among(REDUCTIONS, script.called_name(user))
                        && call.arguments.get(1).is_some_and(|it| it.span() == span)
                        && self.changes_in_callback(call, 0, value)
                }
            },
            _ => false,
        }
    }

    fn part(&self, value: Option<Node<'a>>, name: Option<&str>) -> Option<Node<'a>> {
        self.script.member_value(value?, name?)
    }

    fn is_getter(&self, function: Node<'a>) -> bool {
        match self.script.user(function).0 {
            Node::ObjectMethodProperty(it) => it.kind == ObjectMethodKind::Get,
            Node::MethodDefinition(it) => it.kind == MethodDefinitionKind::Get,
            _ => false,
        }
    }

    /// `call` calls a method of the project, or reads a getter.
    fn changes_in_method(
        &mut self,
        method: Node<'a>,
        call: Node<'a>,
        receiver: Option<Node<'a>>,
    ) -> bool {
        let script = self.script;
        let is_receiver = |node: &Node<'a>| {
            let mut around =
                script.ancestors(*node).take_while(|it| it.node_id() != method.node_id());
            matches!(node, Node::ThisExpression(_) | Node::Super(_))
                && !around.any(|it| matches!(it, Node::Function(_) | Node::ClassBody(_)))
        };
        script.within(method).filter(is_receiver).any(|it| self.changes(it, receiver))
            || (self.reach == Reach::Aliases && self.changes_result(method, call, receiver))
    }

    /// Follows the result of a function that ends like `return state` or `return this.lines`.
    fn changes_result(
        &mut self,
        function: Node<'a>,
        call: Node<'a>,
        receiver: Option<Node<'a>>,
    ) -> bool {
        let script = self.script;
        let path = std::iter::successors(script.result(function), |it| Some(script.member(*it)?.0));
        let path = Vec::from_iter(path);
        let is_outer = |it: Node<'a>| script.is_own(it) && !contains(function, it);
        let mut value = match path.last() {
            Some(Node::ThisExpression(_)) => receiver,
            Some(&root)
                if script.variable(root).is_some_and(|it| is_outer(script.declaration(it))) =>
            {
                script.value(root)
            }
            _ => return false,
        };
        for (_, name) in path.iter().rev().filter_map(|it| script.member(*it)) {
            value = self.part(value, name);
            if value.is_some_and(|it| self.is_getter(it)) {
                return false;
            }
        }
        self.changes(call, value)
    }

    /// `copy = { ...value }` shares the members of the value, until code can have replaced them.
    fn changes_copy(&mut self, spread: Node<'a>, value: Option<Node<'a>>) -> bool {
        let script = self.script;
        let object @ Node::ObjectExpression(literal) = script.user(spread).0 else { return false };
        let later = literal.properties.iter().filter(|it| it.span().start > spread.span().start);
        let names: Option<Vec<_>> =
            later.map(|it| it.key()?.static_name()?.into_cow_str()).collect();
        let Some((copy, mut replaced)) = declared_variable(script.user(object).0).zip(names) else {
            return false;
        };
        let mut members = script.references(copy).map_while(|it| script.member_of(it));
        members.any(|(member, name)| {
            let part = self.part(value, name);
            if is_assigned(script.user(member)) || part.is_some_and(|it| self.is_getter(it)) {
                // The empty name stands for a computed one.
                replaced.push(name.unwrap_or_default().into());
            }
            let is_shared =
                name.is_some_and(|name| replaced.iter().all(|it| !it.is_empty() && *it != name));
            is_shared && self.changes(member, part)
        })
    }

    fn changes_in_callback(
        &mut self,
        call: &'a CallExpression<'a>,
        position: usize,
        value: Option<Node<'a>>,
    ) -> bool {
        let callback = self.script.argument(call.arguments.first());
        let parameter = callback.and_then(|it| parameter_at(self.script.value(it)?, position));
        parameter.is_some_and(|it| self.changes_alias(it, value))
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
            _ if is_among(METHODS_THAT_VISIT_ITEMS, name)
                && self.changes_in_callback(call, 0, None) =>
            {
                true
            }
            _ if is_among(REDUCTIONS, name) => self.changes_in_callback(call, 1, None),
            // `stock.get(tx, id)` returns a row.
            _ if is_among(METHODS_THAT_RETURN_PARTS, name) => {
                call.arguments.len() <= 1 && self.changes(node, None)
            }
            // The receiver is a running generator.
            Some(Node::CallExpression(_)) => name == "next",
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
                let part = self.part(value, Some(script.text(&it.key)));
                !part.is_some_and(|it| self.is_getter(it)) && self.changes_alias(&it.value, part)
            }),
            BindingPattern::ArrayPattern(array) => {
                let mut items = array.elements.iter().filter_map(|it| it.as_binding_pattern());
                items.any(|it| self.changes_alias(it, None))
            }
        }
    }
}

/// Returns true if a node writes to its child with this span.
fn is_assigned((parent, child): (Node<'_>, Span)) -> bool {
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
