//! The texts of the rewrites, without the prefix `globalThis.onebox.`.

use super::{RewriteError, Rewrites, rewrite};
use crate::source_map::SourceMap;

const WORKFLOWS: Rewrites = Rewrites { has_workflows: true, has_handles: false };
const HANDLES: Rewrites = Rewrites { has_workflows: false, has_handles: true };

fn rewritten(script: &str, rewrites: Rewrites) -> String {
    let rewritten = rewrite(script, &SourceMap::of_lines(script), rewrites).unwrap();
    rewritten.replace("globalThis.onebox.", "")
}

#[test]
fn a_guard_encloses_exactly_the_operands() {
    for (script, expected) in [
        ("x && key(b)[0]?.c === key(a) ? 1 : 2", "x && isSame(key(b)[0]?.c, key(a)) ? 1 : 2"),
        ("a + 1 !== '==='", "!isSame(a + 1, '===')"),
        ("(c, d) /* == */ !=\n{ e }", "!isAlike((c, d), \n{ e })"),
        ("`${a===b===c}`", "`${isSame(isSame(a, b), c)}`"),
        ("switch (f(), a) { case b == c: }", "switch (keyOf((f(), a))) { case isAlike(b, c): }"),
    ] {
        assert_eq!(rewritten(script, HANDLES), expected);
    }
    let plain = "typeof a === b, a === void 0, null == a, a !== -1, a === '', /a === b/;
        switch (typeof a) {} class A { switch(a) { return this.switch(a); } }";
    assert_eq!(rewritten(plain, HANDLES), plain);
}

#[test]
fn a_call_or_an_assignment_is_an_effect() {
    let is_pure = |code| rewritten(&format!("a.then({code});"), WORKFLOWS).contains("pure(");
    for code in ["() => 'f(a = 1)'", "(a) => ({ b: `${a.b >= 1}` })", "() => refuse(a)"] {
        assert!(is_pure(code), "{code}");
    }
    for code in ["", "f", "() => a ||= 1", "() => a++", "() => a?.()", "() => a.refuse()"] {
        assert!(!is_pure(code), "{code}");
    }
}

#[test]
fn async_functions_and_their_cleanup_reach_the_runtime() {
    let script = "var __async = (a, b, c) => {};
        __async(0, 0, function* () { try {} finally {yield last;} try {} finally {} });
        try {} finally {}";
    let begin = " const onebox$block = beginFinally(); try {";
    let end = "} catch (onebox$error) { onebox$block.fail(onebox$error); } \
        finally { if (onebox$block.end()) return; } ";
    let expected = script
        .replace("=> {", "=> { return runAsync(() => c.apply(a, b));")
        .replace("yield last;", &format!("{begin}onebox$block.hasWork = false; yield last;{end}"))
        .replace("{} });", &format!("{{{begin}{end}}} }});"));
    assert_eq!(rewritten(script, WORKFLOWS), expected);
    let unknown = rewrite("var __async = function () {};", &SourceMap::default(), WORKFLOWS);
    assert!(matches!(unknown, Err(RewriteError::UnknownHelper)));
}

#[test]
fn a_transaction_gets_the_local_variables_that_it_reaches() {
    let script = "var LIMIT = 1; class A {} (() => workflow(B, (flow, lines, other) => {
        const save = () => lines + LIMIT;
        flow.transact('a', (tx) => save(tx));
        retry(save, () => LIMIT), [{ run: () => other, [B]: (tx) => other }], lines.map(() => other);
    }))();";
    let expected = script
        .replace("A {", "A { static { watchClass(this); }")
        .replace(
            "(tx) => save(tx)",
            r#"watch((tx) => save(tx), "a.ts:3", { lines: () => lines, save: () => save, })"#,
        )
        .replace("(save,", r#"(watch(save, "a.ts:4", { lines: () => lines, save: () => save, }),"#)
        .replace(
            ": () => other",
            r#": watch(() => other, "a.ts:4", { other: () => other, }, "run")"#,
        );
    assert_eq!(rewritten(script, WORKFLOWS), expected);
}
