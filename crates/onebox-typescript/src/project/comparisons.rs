//! Passes the comparisons of a script to `runtime/handles.js`. No type shows that a generic
//! function or a library compares handles, and JavaScript has no hook for `===`.
//!
//! `a !== b` becomes `!globalThis.onebox.isSame(a , /*!==*/ b)`, and the value of a `switch` passes
//! through `keyOf`.
//!
//! Invariant: all code keeps its line, so the source map stays valid. A comparison stays as it is
//! unless both of its operands are certain.

use super::tokens::Tokens;

const EQUALITIES: [&str; 4] = ["===", "!==", "==", "!="];
/// The operators that bind less tightly, apart from assignments.
const WEAKER: [&str; 12] = [",", ";", ":", "?", "&&", "||", "??", "&", "|", "^", "=>", "..."];
const WORDS_BEFORE_VALUES: [&str; 6] = ["return", "case", "throw", "yield", "else", "do"];

pub(super) fn guard(script: &str) -> String {
    let tokens = Tokens::of(script);
    let mut insertions = Vec::new();
    for opening in tokens.all().filter(|at| is_switch(&tokens, *at)) {
        insertions.extend([
            (tokens.bytes(opening).start, "(globalThis.onebox.keyOf(".to_owned()),
            (tokens.bytes(tokens.after(opening) - 1).end, "))".to_owned()),
        ]);
    }
    // In `a === b === c`, the call of the last operator must begin first.
    for at in tokens.all().rev().filter(|at| EQUALITIES.contains(&tokens.text(*at))) {
        let Some(first) = left_operand(&tokens, at) else { continue };
        if is_plain(&tokens, first, at) || is_plain(&tokens, at + 1, right_end(&tokens, at)) {
            continue;
        }
        let operator = tokens.text(at);
        let not = if operator.starts_with('!') { "!" } else { "" };
        let function = if operator.len() == 3 { "isSame" } else { "isAlike" };
        insertions.extend([
            (tokens.bytes(first).start, format!("{not}globalThis.onebox.{function}(")),
            (tokens.bytes(at).start, ", /*".to_owned()),
            (tokens.bytes(at).end, "*/".to_owned()),
            (tokens.bytes(right_end(&tokens, at) - 1).end, ")".to_owned()),
        ]);
    }
    tokens.script_with(insertions)
}

/// Returns true for the opening bracket in `switch (…)`. A method can also have this name.
fn is_switch(tokens: &Tokens<'_>, opening: usize) -> bool {
    let body = tokens.after(opening);
    [tokens.before(opening), tokens.text(opening), tokens.text(body)] == ["switch", "(", "{"]
        && matches!(tokens.text(body + 1), "case" | "default")
        && tokens.text(opening + 1) != "typeof"
}

/// Returns true for an operand with which a comparison is right, whatever the other one is.
fn is_plain(tokens: &Tokens<'_>, start: usize, end: usize) -> bool {
    let first = tokens.text(start);
    matches!(first, "typeof" | "void" | "!" | "-")
        || first.starts_with(|it: char| it.is_ascii_digit())
        || (end == start + 1 && matches!(first, "null" | "true" | "false" | "\"\""))
}

/// Returns the token after the right operand.
fn right_end(tokens: &Tokens<'_>, operator: usize) -> usize {
    let is_end = |text| {
        WEAKER.contains(&text) || EQUALITIES.contains(&text) || matches!(text, ")" | "]" | "}" | "")
    };
    let mut end = operator + 1;
    while !is_end(tokens.text(end)) {
        end = tokens.after(end);
    }
    end
}

/// Returns the first token of the left operand.
fn left_operand(tokens: &Tokens<'_>, operator: usize) -> Option<usize> {
    let parent = tokens.parents(operator).next();
    let is_word =
        |at: usize, words: &[&str]| tokens.is_word(at) && words.contains(&tokens.text(at));
    let follows =
        |at: usize, words: &[&str]| at.checked_sub(1).is_some_and(|it| is_word(it, words));
    let mut start = operator;
    while let Some(previous) = start.checked_sub(1).filter(|it| Some(*it) != parent) {
        let text = tokens.text(previous);
        let opening = tokens.parents(previous).next().filter(|_| matches!(text, ")" | "]" | "}"));
        let is_assignment =
            text.ends_with('=') && !EQUALITIES.contains(&text) && !matches!(text, "<=" | ">=");
        match opening {
            // A block and an object end alike, but no word follows an object.
            Some(opening) if tokens.text(opening) == "{" => {
                let begins_statement =
                    tokens.is_word(start) && !is_word(start, &["in", "instanceof"]);
                return begins_statement.then_some(start);
            }
            Some(opening) if is_head(tokens, opening) => break,
            Some(opening) => start = opening,
            None if is_word(previous, &["in", "of"])
                && parent.is_some_and(|it| follows(it, &["for", "await"])) =>
            {
                return None;
            }
            None if WEAKER.contains(&text)
                || is_assignment
                || is_word(previous, &WORDS_BEFORE_VALUES)
                || (text == "*" && follows(previous, &["yield"])) =>
            {
                break;
            }
            None => start = previous,
        }
    }
    (start < operator).then_some(start)
}

/// Returns true for the opening bracket in `if (…)` and the like.
fn is_head(tokens: &Tokens<'_>, opening: usize) -> bool {
    let Some(word) = opening.checked_sub(1).filter(|it| tokens.is_word(*it)) else { return false };
    matches!(tokens.text(word), "if" | "while" | "for" | "with")
        || (tokens.text(word) == "await" && tokens.before(word) == "for")
}

#[cfg(test)]
mod tests {
    use super::guard;

    /// `<` and `>` stand for the beginning and the end of a call.
    #[test]
    fn a_guard_encloses_exactly_the_operands() {
        for marked in [
            "return x && <key(b)[0]?.c === key(a)> ? 1 : 2;",
            "const f = (a) => <a + 1 !== b.return>, g = [...<a == b> ? c : d];",
            "if (x) <a.b === \"===\"> || f();",
            "if (x) {\n}\n<a != b> && f(<(c, d) === new E()>);",
            "x.if = `a${<b === c>}${d}` + (<`${a}-${b}` === c>);",
            "switch (typeof x) { case <a === b>: yield* <<a === b> === c>; }",
            "x ??= <a in b === of(c)> & 1;",
            "typeof a === b, a === void 0, null == a, a !== -1, a.length === 0, a === \"\";",
            "for (const a of b === c ? d : e) f(/a === b/, { a } === b);",
        ] {
            let plain =
                marked.replace("=>", "ARROW").replace(['<', '>'], "").replace("ARROW", "=>");
            let mut guarded = guard(&plain).replace(", /*", "").replace("*/", "");
            for function in ["isSame", "isAlike"] {
                guarded = guarded.replace(&format!("!globalThis.onebox.{function}("), "<");
                guarded = guarded.replace(&format!("globalThis.onebox.{function}("), "<");
            }
            assert_eq!(
                guarded,
                marked.replace("=>", "ARROW").replace('>', ")").replace("ARROW", "=>")
            );
        }
        assert_eq!(guard("a != b;"), "!globalThis.onebox.isAlike(a , /*!=*/ b);");
    }

    #[test]
    fn the_value_of_a_switch_is_guarded() {
        assert_eq!(
            guard("switch (f(), a) { case b: }"),
            "switch (globalThis.onebox.keyOf((f(), a))) { case b: }"
        );
        let methods = "class A { switch(a) { return this.switch(a); } }";
        assert_eq!(guard(methods), methods);
    }
}
