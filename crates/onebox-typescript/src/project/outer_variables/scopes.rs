//! Finds the declaration of each variable, and follows the project's functions by their names.
//!
//! It relies on the output of esbuild, in which no variable hides another one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::is_among;
use crate::project::source_lines::SourceLines;
use crate::project::tokens::Tokens;

pub(super) struct Scopes<'s> {
    pub(super) tokens: &'s Tokens<'s>,
    /// The opening braces of the project's classes.
    pub(super) classes: BTreeSet<usize>,
    source: &'s SourceLines<'s>,
    declarations: BTreeMap<&'s str, Vec<Declaration>>,
}

struct Declaration {
    at: usize,
    scope: Range<usize>,
}

/// The use of a variable in a function that does not declare it.
pub(super) struct OuterUse {
    pub(super) at: usize,
    pub(super) declared_at: usize,
    pub(super) function_start: usize,
    pub(super) is_of_module: bool,
}

impl<'s> Scopes<'s> {
    pub(super) fn of(source: &'s SourceLines<'s>) -> Scopes<'s> {
        let tokens = &source.tokens;
        let mut declarations: BTreeMap<&str, Vec<Declaration>> = BTreeMap::new();
        for (names, scope) in tokens.all().filter_map(|at| declared_by(tokens, at)) {
            for at in names.into_iter().filter(|it| source.is_own(*it)) {
                let declaration = Declaration { at, scope: scope.clone() };
                declarations.entry(tokens.text(at)).or_default().push(declaration);
            }
        }
        let bodies = tokens.all().filter_map(|at| class_body(tokens, at));
        let classes = bodies.filter(|at| source.is_own(*at)).collect();
        Scopes { tokens, classes, source, declarations }
    }

    /// Returns the names in the project's calls that pass a test.
    pub(super) fn calls(&self, test: impl Fn(usize) -> bool) -> Vec<usize> {
        let tokens = self.tokens;
        let calls =
            tokens.all().filter(|at| tokens.text(at + 1) == "(" && !has_parameters(tokens, at + 1));
        calls.filter(|at| test(*at) && self.source.is_own(*at)).collect()
    }

    /// Searches these functions, and those that they name.
    pub(super) fn outer_uses(&self, mut open: Vec<Range<usize>>) -> Vec<OuterUse> {
        let mut seen = BTreeSet::new();
        let mut uses = Vec::new();
        while let Some(code) = open.pop() {
            if !seen.insert(code.start) {
                continue;
            }
            for at in code.clone() {
                let outer = self.declaration(at).filter(|it| !code.contains(&it.at));
                let Some(outer) = outer else { continue };
                uses.push(OuterUse {
                    at,
                    declared_at: outer.at,
                    function_start: code.start,
                    // The script is `(() => { … })();`.
                    is_of_module: self.tokens.parents(outer.scope.start).count() <= 1,
                });
                open.extend(functions_in(self.tokens, self.value(at), at + 1));
            }
        }
        uses
    }

    /// Returns the initial value of the variable at a token, or an empty range.
    pub(super) fn value(&self, variable: usize) -> Range<usize> {
        let tokens = self.tokens;
        let Some(at) = self.declaration(variable).map(|it| it.at) else { return Range::default() };
        match tokens.text(at + 1) {
            "=" => tokens.expression(at + 2),
            "(" => at + 1..tokens.after(tokens.after(at + 1)),
            _ => Range::default(),
        }
    }

    fn declaration(&self, at: usize) -> Option<&Declaration> {
        let tokens = self.tokens;
        let candidates = self.declarations.get(tokens.text(at))?;
        let is_key = tokens.text(at + 1) == ":" && is_among("{ ,", tokens.before(at));
        let is_field = is_among("{ } ; static", tokens.before(at))
            && tokens.parents(at).next().is_some_and(|it| self.classes.contains(&it));
        if !tokens.is_word(at) || is_key || is_field || has_parameters(tokens, at + 1) {
            return None;
        }
        candidates.iter().filter(|it| it.scope.contains(&at)).max_by_key(|it| it.scope.start)
    }
}

/// Returns the code in a value that can run later. `path` is the token after the value's name in a
/// use such as `stock.reserve(tx)`, which selects one member.
fn functions_in(tokens: &Tokens<'_>, value: Range<usize>, path: usize) -> Vec<Range<usize>> {
    if value.is_empty() {
        return Vec::new();
    }
    if tokens.text(value.start) != "{" {
        let is_code = value.len() == 1 || begins_function(tokens, value.start);
        return Vec::from_iter(is_code.then_some(value));
    }
    let selects = tokens.text(path) == "." && !value.clone().any(|it| tokens.text(it) == "this");
    let mut functions = Vec::new();
    for member in tokens.items(value.start + 1) {
        let has_prefix = is_among("* async get set", tokens.text(member.start))
            && tokens.is_word(member.start + 1);
        let key = member.start + usize::from(has_prefix);
        if !selects || tokens.text(key) == tokens.text(path + 1) {
            let start = match tokens.text(tokens.after(key)) {
                ":" => tokens.after(key) + 1,
                "(" => tokens.after(key),
                _ => key,
            };
            let rest = if selects { path + 2 } else { path };
            functions.extend(functions_in(tokens, start..member.end, rest));
        }
    }
    functions
}

pub(super) fn begins_function(tokens: &Tokens<'_>, at: usize) -> bool {
    is_among("async class function", tokens.text(at)) || has_parameters(tokens, at)
}

/// Returns true at the parenthesis of a function's or a `catch`'s parameters.
pub(super) fn has_parameters(tokens: &Tokens<'_>, at: usize) -> bool {
    tokens.text(at) == "("
        && is_among("=> {", tokens.text(tokens.after(at)))
        && !is_among("await for if switch while", tokens.before(at))
}

fn class_body(tokens: &Tokens<'_>, at: usize) -> Option<usize> {
    let is_class = tokens.text(at) == "class"
        && tokens.is_word(at)
        && (tokens.text(at + 1) == "{" || tokens.is_word(at + 1));
    let rest = std::iter::successors(is_class.then_some(at), |it| Some(tokens.after(*it)));
    rest.take_while(|it| tokens.all().contains(it)).find(|it| tokens.text(*it) == "{")
}

/// Returns the names and the scope of the declaration, or of the parameters, at a token.
fn declared_by(tokens: &Tokens<'_>, at: usize) -> Option<(Vec<usize>, Range<usize>)> {
    if has_parameters(tokens, at) {
        let next = tokens.after(at);
        let end =
            if tokens.text(next) == "{" { tokens.after(next) } else { tokens.expression(next).end };
        return Some((bound_by_list(tokens, at + 1), at..end));
    }
    let names = match tokens.text(at) {
        "const" | "let" | "using" | "var" if tokens.is_word(at) => bound_by_list(tokens, at + 1),
        "function" if tokens.is_word(at) => {
            let name = at + 1 + usize::from(tokens.text(at + 1) == "*");
            Vec::from_iter(tokens.is_word(name).then_some(name))
        }
        _ => return None,
    };
    let mut blocks = tokens.parents(at).filter(|it| tokens.text(*it) == "{");
    if tokens.text(at) == "var" {
        let body = blocks.find(|it| is_function_body(tokens, *it))?;
        return Some((names, body..tokens.after(body)));
    }
    // The variable of a loop lasts until a later loop of the block declares the same name.
    Some((names, tokens.parents(at).next()?..tokens.after(blocks.next()?)))
}

fn is_function_body(tokens: &Tokens<'_>, at: usize) -> bool {
    tokens.before(at) == "=>"
        || (tokens.before(at) == ")"
            && tokens.parents(at - 1).next().is_some_and(|it| has_parameters(tokens, it)))
}

/// Returns the variables of patterns like `a, { b: [c], d = 1, ...e }`.
pub(super) fn bound_by_list(tokens: &Tokens<'_>, start: usize) -> Vec<usize> {
    tokens.items(start).into_iter().flat_map(|it| bound_by(tokens, it.start)).collect()
}

fn bound_by(tokens: &Tokens<'_>, at: usize) -> Vec<usize> {
    let next = tokens.text(tokens.after(at));
    match tokens.text(at) {
        "..." => bound_by(tokens, at + 1),
        ")" | "]" | "}" => Vec::new(),
        _ if next == ":" => bound_by(tokens, tokens.after(at) + 1),
        "[" | "{" => bound_by_list(tokens, at + 1),
        _ if tokens.is_word(at) && is_among(", ; = ) ] } . in of", next) => vec![at],
        _ => Vec::new(),
    }
}
