//! Finds out whether the project's code runs at the top level, in requests, or only in tests.
//!
//! A function runs where its callers run. If the top level passes a function to unknown code, as in
//! `feature(Bill, run)`, that function counts as the code of a request.

use std::collections::{BTreeMap, BTreeSet};

use oxc_ast::ast::MethodDefinitionKind;
use oxc_semantic::{NodeId, SymbolId};
use oxc_span::GetSpan;

use crate::script::{Script, bound_variable, declared_variable};
use crate::syntax::{Node, is_among};
use crate::values::parameters;

/// These call their callbacks at once.
pub(crate) const ITERATIONS: &str = "every filter find findIndex findLast findLastIndex flatMap \
    forEach from groupBy map reduce reduceRight replace replaceAll some sort toSorted";
/// These do so too, but call no method of an object.
const CONVERSIONS: &str = "JSON.parse JSON.stringify";
/// The helpers with which esbuild runs an async function and a module.
const HELPERS: &str = "__async __commonJS __esm";
const TESTS: &str = "specs workload";

/// The times at which some code can run. The code of specs and workloads has neither.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Phase {
    pub(crate) at_top_level: bool,
    pub(crate) in_request: bool,
}

/// The phase of each function of the project, and of each parameter with a default.
pub(crate) struct Phases<'s, 'a> {
    script: &'s Script<'a>,
    by_function: BTreeMap<NodeId, Phase>,
}

/// A node that can cause a function to run.
#[derive(Clone, Copy)]
enum Use<'a> {
    Call(Node<'a>),
    /// The node reads a member with the name of the function, from an unknown object.
    Namesake(Node<'a>),
    /// The node passes the function to code that can call it at any time.
    Escape(Node<'a>),
}

impl Use<'_> {
    fn passes_argument(self, position: usize) -> bool {
        let arguments = match self {
            Use::Call(Node::CallExpression(it)) => &it.arguments,
            Use::Call(Node::NewExpression(it)) => &it.arguments,
            Use::Call(_) | Use::Namesake(_) | Use::Escape(_) => return false,
        };
        let argument = arguments.get(position).and_then(|it| it.as_expression());
        argument.is_some_and(|it| !it.evaluate_to_undefined())
    }
}

impl<'s, 'a> Phases<'s, 'a> {
    pub(crate) fn of(script: &'s Script<'a>) -> Phases<'s, 'a> {
        let mut members = BTreeMap::<&str, Vec<Node<'a>>>::new();
        for node in script.own_nodes() {
            if let Some((_, Some(name))) = script.member(node) {
                members.entry(name).or_default().push(node);
            }
        }
        let mut uses = Vec::new();
        for function in script.own_nodes().filter(|it| runs_later(*it)) {
            let all = Uses::of(script, &members, function);
            let parameters = parameters(function).iter().enumerate();
            for (position, parameter) in parameters.filter(|it| it.1.initializer.is_some()) {
                let omitting = all.iter().copied().filter(|it| !it.passes_argument(position));
                uses.push((parameter.node_id(), function, omitting.collect()));
            }
            uses.push((function.node_id(), function, all));
        }
        let by_function = uses.iter().map(|(code, ..)| (*code, Phase::default())).collect();
        let mut phases = Phases { script, by_function };
        // A phase only grows, so this loop ends.
        let mut has_grown = true;
        while std::mem::take(&mut has_grown) {
            for (code, function, uses) in &uses {
                let phase = phases.of_function(*function, uses);
                has_grown |= phases.by_function.insert(*code, phase) != Some(phase);
            }
        }
        phases
    }

    pub(crate) fn at(&self, node: Node<'a>) -> Phase {
        let mut around = self.script.ancestors(node);
        let found = around.find_map(|it| self.by_function.get(&it.node_id()).copied());
        found.unwrap_or(Phase { at_top_level: true, in_request: false })
    }

    fn of_function(&self, function: Node<'a>, uses: &[Use<'a>]) -> Phase {
        let created = self.at(function);
        let mut phase = Phase { at_top_level: false, ..created };
        for it in uses.iter().filter(|_| created.at_top_level) {
            let (Use::Call(node) | Use::Namesake(node) | Use::Escape(node)) = *it;
            let user = self.at(node);
            phase.at_top_level |= user.at_top_level && matches!(it, Use::Call(_));
            phase.in_request |=
                user.in_request || (user.at_top_level && matches!(it, Use::Escape(_)));
        }
        phase
    }
}

fn runs_later(node: Node<'_>) -> bool {
    node.is_function_like() || node.as_property_definition().is_some_and(|it| !it.r#static)
}

/// Returns true if a node has a value like `[]` or `new Set()`.
fn is_built_in<'a>(script: &Script<'a>, node: Node<'a>) -> bool {
    match script.value(node) {
        Some(Node::NewExpression(new)) => script.global(script.bare(&new.callee)).is_some(),
        value => matches!(value, Some(Node::ArrayExpression(_))),
    }
}

/// The search for the uses of one function.
struct Uses<'s, 'a> {
    script: &'s Script<'a>,
    found: Vec<Use<'a>>,
    seen: BTreeSet<SymbolId>,
    /// The search follows an object with the function, and skips the reads of its named members.
    is_in_object: bool,
}

impl<'s, 'a> Uses<'s, 'a> {
    /// `members` has the expressions like `a.name`, by their names.
    fn of(
        script: &'s Script<'a>,
        members: &BTreeMap<&str, Vec<Node<'a>>>,
        function: Node<'a>,
    ) -> Vec<Use<'a>> {
        let mut uses =
            Uses { script, found: Vec::new(), seen: BTreeSet::new(), is_in_object: false };
        let (user, _) = script.user(function);
        let key = match user {
            Node::ObjectProperty(it) => &it.key,
            Node::ObjectMethodProperty(it) => &it.key,
            Node::PropertyDefinition(it) => &it.key,
            Node::MethodDefinition(it) if it.kind != MethodDefinitionKind::Constructor => &it.key,
            // Constructors and the values of fields run where the class is called.
            Node::MethodDefinition(_) | Node::ClassBody(_) => {
                let class = script.ancestors(user).find(|it| matches!(it, Node::Class(_)));
                uses.is_in_object = true;
                class.into_iter().for_each(|it| uses.follow(it));
                return uses.found;
            }
            _ => {
                uses.follow(function);
                return uses.found;
            }
        };
        let named = members.get(script.text(key)).map_or(&[][..], |it| it);
        for &member in named {
            match script.value(member) {
                Some(value) if value.node_id() == function.node_id() => uses.follow(member),
                Some(_) => {}
                None if script.member(member).is_some_and(|it| is_built_in(script, it.0)) => {}
                None => uses.found.push(Use::Namesake(member)),
            }
        }
        match script.user(user).0 {
            object @ Node::ObjectExpression(_) => {
                uses.is_in_object = true;
                uses.follow(object);
            }
            _ if named.is_empty() => uses.found.push(Use::Escape(function)),
            _ => {}
        }
        uses.found
    }

    /// Notes the uses of the value that a node has.
    fn follow(&mut self, node: Node<'a>) {
        let script = self.script;
        declared_variable(node).into_iter().for_each(|it| self.follow_variable(it));
        let is_named_member = script.member_of(node).is_some_and(|(_, name)| name.is_some());
        if node.is_declaration() || (self.is_in_object && is_named_member) {
            return;
        }
        let (user, span) = script.user(node);
        let name = script.called_name(user);
        match user {
            Node::VariableDeclarator(it) if let Some(variable) = bound_variable(&it.id) => {
                self.follow_variable(variable);
            }
            Node::CallExpression(it) if it.callee.span() == span => {
                self.found.push(Use::Call(user))
            }
            Node::NewExpression(it) if it.callee.span() == span => self.found.push(Use::Call(user)),
            Node::CallExpression(call)
                if let Some(variable) = script.parameter(call, span).and_then(bound_variable) =>
            {
                self.follow_variable(variable);
            }
            Node::CallExpression(it)
                if !self.is_in_object && is_among(CONVERSIONS, script.text(&it.callee)) =>
            {
                self.found.push(Use::Call(user));
            }
            _ if is_among(TESTS, name) => {}
            _ if is_among(ITERATIONS, name) || is_among(HELPERS, name) => {
                self.found.push(Use::Call(user));
            }
            _ => self.found.push(Use::Escape(node)),
        }
    }

    fn follow_variable(&mut self, variable: SymbolId) {
        let script = self.script;
        if self.seen.insert(variable) {
            script.references(variable).for_each(|it| self.follow(it));
        }
    }
}
