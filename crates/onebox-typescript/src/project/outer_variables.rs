//! Finds the changes of outer variables in the functions of `flow.transact`, which a replay skips.
//!
//! It relies on the output of esbuild, in which no variable hides another one. It follows the
//! project's functions by their names, but not the methods of classes or the code of libraries.

use std::collections::BTreeSet;
use std::ops::Range;

use super::tokens::Tokens;

const ASSIGNMENTS: &str = "= += -= *= /= %= **= <<= >>= >>>= &= |= ^= &&= ||= ??= ++ --";
const CHANGING_METHODS: &str =
    "clear copyWithin delete fill pop push reverse shift sort splice unshift";
const METHODS_THAT_RETURN_PARTS: &str = "at entries find findLast get values";
const METHODS_THAT_PASS_PARTS: &str = "every filter find flatMap forEach map some";
const KEYWORDS: &str = "case const delete do else in let new of return throw typeof var void";

/// Returns the tokens of the changed variables. `is_own` is false for a token of a library.
pub(super) fn lost_changes(tokens: &Tokens<'_>, is_own: &dyn Fn(usize) -> bool) -> Vec<usize> {
    let mut open = Vec::new();
    for at in tokens.all().filter(|at| tokens.has(*at, &["transact", "("])) {
        // `flow.transact(name, makeWork(list))` evaluates its argument in each replay.
        let work = tokens
            .items(at + 2)
            .into_iter()
            .skip(1)
            .next_back()
            .filter(|it| it.len() == 1 || begins_function(tokens, it.start));
        open.extend(work.map(|code| Function::new(tokens, code, Vec::new())));
    }
    let mut seen = BTreeSet::new();
    let mut changes = Vec::new();
    while let Some(function) = open.pop() {
        let start = function.code.start;
        if seen.insert((start, function.aliases.clone())) && is_own(start) {
            changes.extend(function.code.clone().filter(|at| function.changes_outer(*at)));
            open.extend(function.code.clone().filter_map(|at| function.helper(at)));
        }
    }
    changes
}

/// A function that runs inside of a transaction.
struct Function<'t> {
    tokens: &'t Tokens<'t>,
    code: Range<usize>,
    locals: BTreeSet<&'t str>,
    aliases: Vec<Alias>,
}

/// A local variable that holds an outer object, or a part of it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Alias {
    declared_at: usize,
    scope_end: usize,
}

impl Alias {
    /// The variable of `...rest` holds a copy.
    fn of_pattern(tokens: &Tokens<'_>, at: usize, scope_end: usize) -> Vec<Alias> {
        let names = bound_by(tokens, at).into_iter().filter(|it| tokens.before(*it) != "...");
        names.map(|declared_at| Alias { declared_at, scope_end }).collect()
    }
}

impl<'t> Function<'t> {
    fn new(tokens: &'t Tokens<'t>, code: Range<usize>, aliases: Vec<Alias>) -> Function<'t> {
        let declared = code.clone().flat_map(|at| declared_by(tokens, at));
        let locals = declared.map(|at| tokens.text(at)).collect();
        let mut function = Function { tokens, code: code.clone(), locals, aliases };
        for at in code {
            let found = function.aliases_from(at);
            function.aliases.extend(found);
        }
        function
    }

    fn is_outer(&self, at: usize) -> bool {
        let name = self.tokens.text(at);
        self.tokens.is_word(at) && !is_among(KEYWORDS, name) && !self.locals.contains(name)
    }

    fn holds_outer(&self, at: usize) -> bool {
        let name = self.tokens.text(at);
        let is_alias = self.aliases.iter().any(|it| {
            (it.declared_at..it.scope_end).contains(&at) && self.tokens.text(it.declared_at) == name
        });
        // `Object.values(…)` returns a new array.
        (self.is_outer(at) && name != "Object") || (self.tokens.is_word(at) && is_alias)
    }

    /// Returns true if the whole expression is like `order.lines[0]`.
    fn is_outer_part(&self, at: usize) -> bool {
        self.holds_outer(at) && path_end(self.tokens, at) == self.tokens.expression(at).end
    }

    /// Finds `line` in `const line of lines`, `const line = lines[0]` and `lines.map((line) => …)`.
    fn aliases_from(&self, at: usize) -> Vec<Alias> {
        let tokens = self.tokens;
        if tokens.text(at) == "const" && self.is_outer_part(tokens.after(at + 1) + 1) {
            return Alias::of_pattern(tokens, at + 1, scope_end(tokens, at));
        }
        let end = path_end(tokens, at);
        let passes_parts = self.holds_outer(at)
            && is_among(METHODS_THAT_PASS_PARTS, tokens.before(end))
            && tokens.has(end, &["(", "("]);
        if passes_parts {
            Alias::of_pattern(tokens, end + 2, tokens.after(end))
        } else {
            Vec::new()
        }
    }

    fn changes_outer(&self, at: usize) -> bool {
        let tokens = self.tokens;
        if matches!(tokens.text(at), "[" | "{") {
            let is_pattern =
                tokens.text(tokens.after(at)) == "=" && is_among("; { } (", tokens.before(at));
            return is_pattern && bound_by(tokens, at).into_iter().any(|it| self.is_outer(it));
        }
        if tokens.has(at, &["Object", ".", "assign", "("]) {
            return self.is_outer_part(at + 4);
        }
        let end = path_end(tokens, at);
        let is_assigned =
            is_among(ASSIGNMENTS, tokens.text(end)) || is_among("++ -- delete", tokens.before(at));
        if end == at + 1 {
            return self.is_outer(at) && (is_assigned || tokens.text(end) == "of");
        }
        self.holds_outer(at) && (is_assigned || calls_changing_method(tokens, at..end))
    }

    /// Returns the outer function that a token calls, or passes as the last argument.
    fn helper(&self, at: usize) -> Option<Function<'t>> {
        let tokens = self.tokens;
        if !self.is_outer(at) || tokens.before(at) == "new" || !is_among("( )", tokens.text(at + 1))
        {
            return None;
        }
        let name = declaration(tokens, at)?;
        let code = if tokens.before(name) == "function" {
            name + 1..tokens.after(tokens.after(name + 1))
        } else {
            begins_function(tokens, name + 2).then(|| tokens.expression(name + 2))?
        };
        let parameters = tokens.items(code.clone().find(|it| tokens.text(*it) == "(")? + 1);
        let arguments = if tokens.text(at + 1) == "(" { tokens.items(at + 2) } else { Vec::new() };
        let shared =
            parameters.iter().zip(arguments).filter(|(_, it)| self.is_outer_part(it.start));
        let aliases =
            shared.flat_map(|(it, _)| Alias::of_pattern(tokens, it.start, code.end)).collect();
        Some(Function::new(tokens, code, aliases))
    }
}

/// `add` and `set` also belong to immutable values such as decimals, whose callers use the result.
fn calls_changing_method(tokens: &Tokens<'_>, path: Range<usize>) -> bool {
    if tokens.text(path.end) != "(" || passes_tx(tokens, path.end) {
        return false;
    }
    let method = tokens.before(path.end);
    let is_setter =
        method.strip_prefix("set").is_some_and(|it| !it.starts_with(char::is_lowercase));
    if !is_setter && method != "add" {
        return is_among(CHANGING_METHODS, method);
    }
    let is_statement = is_among("; { } ) else void", tokens.before(path.start))
        && is_among("; )", tokens.text(tokens.after(path.end)));
    is_statement
        || declaration(tokens, path.start).is_some_and(|it| {
            tokens.has(it + 1, &["=", "new"]) && is_among("Date Map Set", tokens.text(it + 3))
        })
}

/// Returns the token after a path like `order.lines.at(0).tags.push`.
fn path_end(tokens: &Tokens<'_>, start: usize) -> usize {
    let mut end = start + 1;
    loop {
        end = match tokens.text(end) {
            "?." if is_among("[ (", tokens.text(end + 1)) => end + 1,
            "." | "?." => end + 2,
            "[" => tokens.after(end),
            "(" if end == start + 1 || passes_tx(tokens, end) => return end,
            "(" if is_among(METHODS_THAT_RETURN_PARTS, tokens.before(end)) => tokens.after(end),
            _ => return end,
        };
    }
}

/// A method like `stock.delete(tx, id)` works on rows.
fn passes_tx(tokens: &Tokens<'_>, arguments: usize) -> bool {
    tokens.text(arguments + 1).trim_end_matches(char::is_numeric) == "tx"
        && tokens.text(arguments + 2) != "."
}

/// Returns the token after the block or the loop of a declaration.
fn scope_end(tokens: &Tokens<'_>, at: usize) -> usize {
    let parent = tokens.parents(at).next().unwrap_or(at);
    let next = tokens.after(parent);
    match (tokens.text(parent), tokens.text(next)) {
        ("(", "{") => tokens.after(next),
        ("(", _) => tokens.expression(next).end,
        _ => next,
    }
}

fn begins_function(tokens: &Tokens<'_>, at: usize) -> bool {
    tokens.text(at) == "function" || tokens.text(tokens.after(at)) == "=>"
}

/// Returns the name in the statement that declares a variable.
fn declaration(tokens: &Tokens<'_>, variable: usize) -> Option<usize> {
    let name = tokens.text(variable);
    tokens.parents(variable).find_map(|scope| {
        let children = std::iter::successors(Some(scope + 1), |it| Some(tokens.after(*it)));
        children.take_while(|it| *it < tokens.after(scope)).find(|it| {
            tokens.text(*it) == name && is_among("const function let var", tokens.before(*it))
        })
    })
}

/// Returns the names of the declaration, or of the list of parameters, that begins at a token.
fn declared_by(tokens: &Tokens<'_>, at: usize) -> Vec<usize> {
    let has_parameters = tokens.text(at) == "("
        && is_among("=> {", tokens.text(tokens.after(at)))
        && !is_among("for if switch while", tokens.before(at));
    if has_parameters || (tokens.is_word(at) && is_among("const let var", tokens.text(at))) {
        tokens.items(at + 1).into_iter().flat_map(|it| bound_by(tokens, it.start)).collect()
    } else if tokens.before(at) == "function" {
        vec![at]
    } else {
        Vec::new()
    }
}

/// Returns the variables of a pattern like `{ a, b: [c], d = 1, ...e }`.
fn bound_by(tokens: &Tokens<'_>, at: usize) -> Vec<usize> {
    match tokens.text(at) {
        "..." => bound_by(tokens, at + 1),
        _ if tokens.text(tokens.after(at)) == ":" => bound_by(tokens, tokens.after(at) + 1),
        "[" | "{" => {
            tokens.items(at + 1).into_iter().flat_map(|it| bound_by(tokens, it.start)).collect()
        }
        _ => Vec::from_iter(tokens.is_word(at).then_some(at)),
    }
}

fn is_among(words: &str, word: &str) -> bool {
    words.split(' ').any(|it| it == word)
}
