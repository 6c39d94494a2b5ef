//! Marks the callbacks of promises that can only return a value or throw, such as `() => "late"`.
//! `runtime/flow_races.js` withdraws a lost signal that has no other callbacks.
//!
//! Invariant: a marked callback stays marked in each later release, because journals rely on it.

use super::missing_globals::is_in_name;
use super::tokens::Tokens;

/// Returns the offsets and the texts to insert.
pub(super) fn marks(tokens: &Tokens<'_>) -> Vec<(usize, String)> {
    let mut insertions = Vec::new();
    for at in tokens.all() {
        if !tokens.has(at, &[".", "then", "("]) && !tokens.has(at, &[".", "catch", "("]) {
            continue;
        }
        for callback in tokens.items(at + 3) {
            let is_arrow = tokens.text(tokens.after(callback.start)) == "=>";
            if is_arrow && !callback.clone().any(|it| may_have_effect(tokens, it)) {
                let start = tokens.bytes(callback.start).start;
                insertions.push((start, "globalThis.onebox.pure(".to_owned()));
                insertions.push((tokens.bytes(callback.end - 1).end, ")".to_owned()));
            }
        }
    }
    insertions
}

fn may_have_effect(tokens: &Tokens<'_>, at: usize) -> bool {
    match tokens.text(at) {
        "==" | "===" | "!=" | "!==" | "<=" | ">=" => false,
        "delete" => true,
        text if text.starts_with(['(', '`']) => {
            let previous = tokens.before(at);
            let is_harmless =
                matches!(previous, "if" | "return" | "refuse" | "Error") && tokens.is_word(at - 1);
            !is_harmless && (previous.ends_with(is_in_name) || matches!(previous, ")" | "]" | "?."))
        }
        text => text.ends_with('=') || text.ends_with("++") || text.ends_with("--"),
    }
}

#[cfg(test)]
mod tests {
    use super::{Tokens, marks};

    #[test]
    fn a_call_or_an_assignment_is_an_effect() {
        let is_pure = |code: &str| !marks(&Tokens::of(&format!("a.then({code});"))).is_empty();
        for code in ["() => \"f(a = 1)\"", "(a) => ({ b: `${a.b >= 1}` })", "() => refuse(a)"] {
            assert!(is_pure(code), "{code}");
        }
        for code in ["", "f", "() => a ||= 1", "() => a++", "() => a?.()", "() => a.refuse()"] {
            assert!(!is_pure(code), "{code}");
        }
    }
}
