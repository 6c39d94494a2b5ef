//! Marks the `finally` blocks of async functions.

use crate::project::tokens::Tokens;

const BEGIN_FINALLY: &str = " const onebox$block = globalThis.onebox.beginFinally(); try {";
const END_OF_WORK: &str = "onebox$block.hasWork = false; ";
const END_FINALLY: &str = "} catch (onebox$error) { onebox$block.fail(onebox$error); } \
    finally { if (onebox$block.end()) return; } ";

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
        }
    }
    marks.into_iter().map(|(offset, code)| (offset, code.to_owned())).collect()
}

fn is_async(tokens: &Tokens<'_>, at: usize) -> bool {
    let helper =
        tokens.parents(at).map(|it| tokens.before(it)).find(|it| it.starts_with("__async"));
    helper.is_some_and(|it| !it.contains("Generator"))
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
