//! Finds the code that creates the value of an expression, and the functions that code can call.
//!
//! Invariant: no search enters a library, so the caches of libraries cause no finding.

use std::collections::BTreeSet;

use oxc_ast::ast::{
    BindingPattern, CallExpression, ClassElement, FormalParameter, ObjectPropertyKind, Statement,
};
use oxc_span::{GetSpan, Span};

use crate::script::{Script, bound_variable, contains};
use crate::syntax::Node;

/// The steps of one search. They end a cycle such as `var a = b, b = a`.
const STEPS_MAX: u32 = 64;

impl<'a> Script<'a> {
    /// Returns a function, a class, a literal of an object or an array, a `new`, or the call of a
    /// generator.
    pub(crate) fn value(&self, node: Node<'a>) -> Option<Node<'a>> {
        Search { script: self, steps: 0 }.value(node)
    }

    /// Like [`Script::value`], for a member of such a value.
    pub(crate) fn member_value(&self, value: Node<'a>, name: &str) -> Option<Node<'a>> {
        Search { script: self, steps: 0 }.member(value, name)
    }

    /// Returns the expression with which a function ends.
    pub(crate) fn result(&self, function: Node<'a>) -> Option<Node<'a>> {
        let body = match function {
            Node::ArrowFunctionExpression(it) => match it.get_expression() {
                Some(result) => return Some(self.bare(result)),
                None => it.get_function_body()?,
            },
            Node::Function(it) if !it.generator => it.body.as_ref()?,
            _ => return None,
        };
        let Statement::ReturnStatement(last) = body.statements.last()? else { return None };
        Some(self.bare(last.argument.as_ref()?))
    }

    /// Returns the parameter that receives the argument with this span.
    pub(crate) fn parameter(
        &self,
        call: &'a CallExpression<'a>,
        argument: Span,
    ) -> Option<&'a BindingPattern<'a>> {
        let position = call.arguments.iter().position(|it| it.span() == argument)?;
        parameter_at(self.value(self.bare(&call.callee))?, position)
    }

    /// Returns the uses of outer variables in some code, and in the functions that it names.
    pub(crate) fn outer_uses(&self, code: Node<'a>) -> Vec<Node<'a>> {
        let mut open = vec![code];
        let mut seen = BTreeSet::from([code.node_id()]);
        let mut uses = Vec::new();
        while let Some(code) = open.pop() {
            for node in self.within(code) {
                let declaration = self.variable(node).map(|it| self.declaration(it));
                if declaration.is_some_and(|it| self.is_own(it) && !contains(code, it)) {
                    uses.push(node);
                    let named = self.named_code(node).into_iter();
                    open.extend(named.filter(|it| seen.insert(it.node_id())));
                }
            }
        }
        uses
    }

    /// Returns the functions and classes behind a variable. `stock.reserve` selects one member.
    fn named_code(&self, variable: Node<'a>) -> Vec<Node<'a>> {
        let path = std::iter::successors(Some(variable), |it| Some(self.member_of(*it)?.0));
        let values = path.map_while(|it| Some((it, self.value(it)?)));
        let is_code = |it: &Node<'a>| it.is_function_like() || matches!(it, Node::Class(_));
        match values.last() {
            Some((_, code)) if is_code(&code) => vec![code],
            Some((last, object @ Node::ObjectExpression(literal))) => {
                let name = self.member_of(last).and_then(|it| it.1);
                let mut properties = literal.properties.iter();
                let selected = properties
                    .find(|it| name.is_some() && it.key().map(|key| self.text(key)) == name);
                let span = selected.map_or(literal.span, GetSpan::span);
                let members = self
                    .within(object)
                    .filter(|it| is_code(it) && span.contains_inclusive(it.span()));
                let outer = self.ancestors(object).find(is_code).map(|it| it.node_id());
                let is_outermost = |it: &Node<'a>| {
                    self.ancestors(*it).find(is_code).map(|it| it.node_id()) == outer
                };
                members.filter(is_outermost).collect()
            }
            _ => Vec::new(),
        }
    }
}

pub(crate) fn parameters(function: Node<'_>) -> &[FormalParameter<'_>] {
    match function {
        Node::Function(it) => &it.params.items,
        Node::ArrowFunctionExpression(it) => &it.params.items,
        _ => &[],
    }
}

pub(crate) fn parameter_at(function: Node<'_>, position: usize) -> Option<&BindingPattern<'_>> {
    Some(&parameters(function).get(position)?.pattern)
}

struct Search<'s, 'a> {
    script: &'s Script<'a>,
    steps: u32,
}

impl<'a> Search<'_, 'a> {
    fn value(&mut self, node: Node<'a>) -> Option<Node<'a>> {
        let script = self.script;
        self.steps += 1;
        let next =
            match node {
                _ if self.steps > STEPS_MAX => return None,
                Node::Function(_)
                | Node::ArrowFunctionExpression(_)
                | Node::Class(_)
                | Node::ObjectExpression(_)
                | Node::ArrayExpression(_)
                | Node::NewExpression(_) => return Some(node),
                Node::IdentifierReference(_) => Some(script.declaration(script.variable(node)?))
                    .filter(|it| script.is_own(*it))?,
                Node::VariableDeclarator(it) if bound_variable(&it.id).is_some() => {
                    script.bare(it.init.as_ref()?)
                }
                Node::CallExpression(call) => match self.value(script.bare(&call.callee))? {
                    Node::Function(it) if it.generator => return Some(node),
                    function => script.result(function)?,
                },
                Node::Super(_) => script
                    .bare(script.ancestors(node).find_map(Node::as_class)?.heritage_expression()?),
                _ => {
                    let (object, name) = script.member(node)?;
                    let object = self.value(object)?;
                    return self.member(object, name?);
                }
            };
        self.value(next)
    }

    fn member(&mut self, value: Node<'a>, name: &str) -> Option<Node<'a>> {
        let script = self.script;
        let found = match value {
            Node::ObjectExpression(object) => {
                let mut members = object.properties.iter();
                match members.find(|it| it.key().is_some_and(|key| script.text(key) == name))? {
                    ObjectPropertyKind::ObjectProperty(it) => script.bare(&it.value),
                    ObjectPropertyKind::MethodProperty(it) => Node::Function(&it.value),
                    ObjectPropertyKind::SpreadProperty(_) => return None,
                }
            }
            Node::NewExpression(new) => {
                let class = self.value(script.bare(&new.callee))?;
                return self.member(class, name);
            }
            Node::Class(class) => match self.declared_member(value, name) {
                Some(found) => found,
                None => {
                    let base = self.value(script.bare(class.heritage_expression()?))?;
                    return self.member(base, name);
                }
            },
            _ => return None,
        };
        self.value(found)
    }

    /// Returns a method of a class, or the first value of a field.
    fn declared_member(&self, class: Node<'a>, name: &str) -> Option<Node<'a>> {
        let script = self.script;
        let declared = class.as_class()?.body.body.iter().find_map(|element| match element {
            _ if script.text(element.property_key()?) != name => None,
            ClassElement::MethodDefinition(it) => Some(Node::Function(&it.value)),
            ClassElement::PropertyDefinition(it) => Some(script.bare(it.value.as_ref()?)),
            _ => None,
        });
        declared.or_else(|| {
            let mut assignments = script.within(class).filter_map(Node::as_assignment_expression);
            let found =
                assignments.find(|it| script.text(&it.left).strip_prefix("this.") == Some(name))?;
            Some(script.bare(&found.right))
        })
    }
}
