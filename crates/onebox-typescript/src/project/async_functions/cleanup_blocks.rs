//! Marks the cleanup of async functions: `finally` blocks, and `catch` blocks that end by throwing.
//!
//! Invariant: the marked part of a `catch` can only throw, so it is no retry and no fallback.

use crate::project::tokens::Tokens;

const BEGIN_FINALLY: &str = " const onebox$block = globalThis.onebox.beginFinally(); try {";
const END_OF_WORK: &str = "onebox$block.hasWork = false; ";
const END_FINALLY: &str = "} catch (onebox$error) { onebox$block.fail(onebox$error); } \
    finally { if (onebox$block.end()) return; } ";
const ENTER_CATCH: &str = " let onebox$block; try {";
const BEGIN_CATCH: &str = "onebox$block = globalThis.onebox.beginCatch(); ";
const END_CATCH: &str = "} catch (onebox$error) { onebox$block?.fail(onebox$error); \
    throw onebox$error; } finally { onebox$block?.end(); } ";

/// Returns the offsets and the texts to insert.
pub(super) fn marks(tokens: &Tokens<'_>) -> Vec<(usize, String)> {
    let mut marks = Vec::new();
    for block in tokens.all().filter(|at| tokens.text(*at) == "{" && is_async(tokens, *at)) {
        let last = tokens.after(block) - 1;
        let (start, end) = (tokens.bytes(block).end, tokens.bytes(last).start);
        if tokens.before(block) == "finally" {
            marks.extend([(start, BEGIN_FINALLY), (end, END_FINALLY)]);
            let join = statements(tokens, block).pop();
            let join = join.filter(|at| tokens.text(*at) == "yield" && at + 3 == last);
            marks.extend(join.map(|at| (tokens.bytes(at).start, END_OF_WORK)));
        } else if is_catch(tokens, block)
            && let Some(at) = throwing_part(tokens, block)
        {
            let begin = tokens.bytes(at).start;
            marks.extend([(start, ENTER_CATCH), (begin, BEGIN_CATCH), (end, END_CATCH)]);
        }
    }
    marks.into_iter().map(|(offset, code)| (offset, code.to_owned())).collect()
}

fn is_async(tokens: &Tokens<'_>, at: usize) -> bool {
    let helper =
        tokens.parents(at).map(|it| tokens.before(it)).find(|it| it.starts_with("__async"));
    helper.is_some_and(|it| !it.contains("Generator"))
}

/// Returns the token before a block and its parentheses, such as `if` or `=>`.
fn keyword<'s>(tokens: &Tokens<'s>, block: usize) -> &'s str {
    if tokens.before(block) != ")" {
        return tokens.before(block);
    }
    tokens.parents(block - 1).next().map_or("", |it| tokens.before(it))
}

/// Also accepts the body of `.catch((error) => __async(this, null, function* () { … }))`.
fn is_catch(tokens: &Tokens<'_>, block: usize) -> bool {
    match keyword(tokens, block) {
        "*" => tokens.parents(block).nth(1).is_some_and(|it| tokens.before(it) == "catch"),
        word => word == "catch",
    }
}

/// Returns the first tokens of a block's statements. After a brace, it finds only those that begin
/// with a word other than `while`.
fn statements(tokens: &Tokens<'_>, block: usize) -> Vec<usize> {
    let begins = |at: &usize| match (tokens.before(*at), tokens.text(*at)) {
        (_, "catch" | "else" | "finally" | "in" | "instanceof") => false,
        ("}", word) => word != "while" && tokens.is_word(*at),
        (";", "while") => tokens.text(tokens.after(at + 1)) != ";",
        (previous, _) => matches!(previous, "{" | ";"),
    };
    let outermost = std::iter::successors(Some(block + 1), |it| Some(tokens.after(*it)));
    outermost.take_while(|it| it + 1 < tokens.after(block)).filter(begins).collect()
}

/// Returns the first statement from which a block waits, and can only throw.
fn throwing_part(tokens: &Tokens<'_>, block: usize) -> Option<usize> {
    let starts = statements(tokens, block);
    let last = *starts.last()?;
    let word = tokens.text(last + usize::from(tokens.text(last) == "return"));
    if !matches!(word.trim_end_matches(char::is_numeric), "refuse" | "throw") {
        return None;
    }
    let exit = (block..last).rfind(|at| leaves(tokens, *at, block)).unwrap_or(block);
    let start = starts.into_iter().find(|at| *at > exit)?;
    (start..tokens.after(block)).any(|at| tokens.text(at) == "yield").then_some(start)
}

/// Returns true for a `return`, a `break` or a `continue` that leaves a block.
fn leaves(tokens: &Tokens<'_>, at: usize, block: usize) -> bool {
    let word = tokens.text(at);
    let is_local = word != "return" && tokens.text(at + 1) == ";";
    let passes = |inner: usize| match keyword(tokens, inner) {
        "do" | "for" | "while" => !is_local,
        "switch" => !is_local || word == "continue",
        other => {
            matches!(other, "catch" | "else" | "finally" | "if" | "try" | ":" | ";" | "{" | "}")
        }
    };
    matches!(word, "break" | "continue" | "return")
        && tokens.is_word(at)
        && tokens.parents(at).take_while(|it| *it != block).all(passes)
}

#[cfg(test)]
mod tests {
    use super::{Tokens, throwing_part};

    #[test]
    fn a_retry_or_a_fallback_is_no_cleanup() {
        for (code, first) in [
            ("{ yield a(); throw e; }", Some("yield")),
            ("{ for (a of b) { if (a) continue; yield a; } return refuse(e); }", Some("for")),
            ("{ a(() => { return 1; }); yield b; throw e; }", Some("a")),
            ("{ if (a) { return yield b; } c = yield d; throw e; }", Some("c")),
            ("{ if (a) { yield b; continue; } throw e; }", None),
            ("{ yield a; if (b) throw e; }", None),
            ("{ }", None),
        ] {
            let tokens = Tokens::of(code);
            assert_eq!(throwing_part(&tokens, 0).map(|at| tokens.text(at)), first, "{code}");
        }
    }
}
