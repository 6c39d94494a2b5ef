//! Recognizes a change that names its variable, such as `order.lines[0].price = 5`.

use std::ops::Range;

use super::is_among;
use super::scopes::{OuterUse, Scopes, bound_by_list, has_parameters};
use crate::project::tokens::Tokens;

const ASSIGNMENTS: &str = "= += -= *= /= %= **= <<= >>= >>>= &= |= ^= &&= ||= ??= ++ -- of";
const METHODS_OF_ARRAYS: &str = "pop push shift splice unshift";
/// Decimals and libraries have pure functions with these names, and with the prefix `set`.
const AMBIGUOUS_METHODS: &str = "add clear copyWithin delete fill reverse sort";
const METHODS_THAT_RETURN_PARTS: &str = "at find findLast get";

pub(super) fn is_changed(scopes: &Scopes<'_>, variable: &OuterUse) -> bool {
    let tokens = scopes.tokens;
    let at = variable.at;
    if is_assigned(tokens, at) {
        return true;
    }
    let Some(method) = called_method(tokens, at) else { return false };
    let name = tokens.text(method);
    let value = scopes.value(at);
    if is_collection(tokens, at..method - 1, value.clone()) {
        return is_among(METHODS_OF_ARRAYS, name)
            || is_among(AMBIGUOUS_METHODS, name)
            || name.starts_with("set");
    }
    // The method can also belong to the class or the function that has created the value.
    let mut code = value.clone().chain(value.take(2).flat_map(|it| scopes.value(it)));
    match code.find(|it| tokens.text(*it) == name && tokens.is_word(*it)) {
        Some(own) => has_parameters(tokens, own + 1) && changes_this(tokens, tokens.after(own + 1)),
        None => is_among(METHODS_OF_ARRAYS, name),
    }
}

/// Returns true for a change like `a ??= …` or `if (!a.has(key)) a.set(key, …)`.
pub(super) fn fills_cache(tokens: &Tokens<'_>, function_start: usize, at: usize) -> bool {
    let end = path_end(tokens, at);
    let is_lookup = |it: usize| {
        tokens.text(it) == tokens.text(at)
            && (is_among("! in", tokens.before(it))
                || is_among("get has", tokens.text(it + 2))
                || is_among(") ; == === != !== ?? ||", tokens.text(path_end(tokens, it))))
    };
    is_among("??= ||=", tokens.text(end))
        || ((tokens.text(end) == "=" || tokens.before(end) == "set")
            && (function_start..at).any(is_lookup)
            && (function_start..at).any(|it| is_among("if ? ?? ||", tokens.text(it))))
}

fn is_assigned(tokens: &Tokens<'_>, at: usize) -> bool {
    let end = path_end(tokens, at);
    // Code resets a regular expression before it uses it.
    if tokens.has(end - 2, &[".", "lastIndex"]) {
        return false;
    }
    let is_pattern = |it: usize| {
        is_among("[ {", tokens.text(it))
            && tokens.text(tokens.after(it)) == "="
            && is_among("; { } ( , => else", tokens.before(it))
    };
    is_among(ASSIGNMENTS, tokens.text(end))
        || is_among("++ -- delete", tokens.before(at))
        || (tokens.has(at.saturating_sub(4), &["Object", ".", "assign", "("])
            && tokens.text(end) == ",")
        || tokens
            .parents(at)
            .any(|it| is_pattern(it) && bound_by_list(tokens, it + 1).contains(&at))
}

fn changes_this(tokens: &Tokens<'_>, body: usize) -> bool {
    (body..tokens.after(body)).filter(|at| tokens.text(*at) == "this").any(|at| {
        let method = called_method(tokens, at).map_or("", |it| tokens.text(it));
        (is_assigned(tokens, at) || is_among(METHODS_OF_ARRAYS, method))
            && !fills_cache(tokens, body, at)
    })
}

/// Returns true if the initial value of a path's variable has an array or the like at that path.
fn is_collection(tokens: &Tokens<'_>, path: Range<usize>, mut value: Range<usize>) -> bool {
    let start = if path.len() == 1 {
        value.next()
    } else {
        value.find(|it| tokens.has(*it, &[tokens.before(path.end), ":"])).map(|it| it + 2)
    };
    start.is_some_and(|it| match tokens.text(it) {
        "[" => tokens.after(it) == tokens.expression(it).end,
        "new" => is_among("Array Date Map Set", tokens.text(it + 1)),
        _ => false,
    })
}

fn called_method(tokens: &Tokens<'_>, at: usize) -> Option<usize> {
    let end = path_end(tokens, at);
    (end > at + 2 && tokens.text(end) == "(").then_some(end - 1)
}

/// Returns the token after a path like `order.lines.at(0).tags.push`.
fn path_end(tokens: &Tokens<'_>, start: usize) -> usize {
    let mut end = start + 1;
    loop {
        end = match tokens.text(end) {
            "?." if is_among("[ (", tokens.text(end + 1)) => end + 1,
            "." | "?." => end + 2,
            "[" => tokens.after(end),
            // `stock.get(tx, id)` returns a row.
            "(" if end == start + 1 || tokens.items(end + 1).len() > 1 => return end,
            "(" if is_among(METHODS_THAT_RETURN_PARTS, tokens.before(end)) => tokens.after(end),
            _ => return end,
        };
    }
}
