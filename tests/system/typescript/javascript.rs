//! Dates, caught refusals and shared variables.

use super::globals::{evaluate, project};
use super::shop::SOURCE;
use super::{Project, check_error};

/// `store` appends a text to the note, and `inApply` appends the value of an expression.
const CODE: &str = r##"// @ts-nocheck
import { apply, asRefusal, feature, refuse } from "#onebox";
import { Run, Stored } from "#schema";
feature(Run, (tx, { code }) => {
  const note = () => tx.notes.get(1)?.text ?? "";
  const inApply = (text) => (tx.record(Stored, { inner: { text } }), note());
  const store = (text) => inApply(JSON.stringify(text));
  const no = () => refuse("ABORTED", "no");
  const caught = (work) => { try { work(); } catch {} return note(); };
  const rethrown = (work) => { try { work(); } catch (error) { throw error; } };
  const wrapped = (work) => { try { work(); } catch { throw new Error("wrapped"); } };
  const destructured = (work) => { try { work(); } catch ({
    detail,
  }) { return detail; } };
  const template = `
    try {
    } catch {
  `;
  const names = { tx, note, inApply, store, no, caught, rethrown, wrapped, destructured, template };
  return { text: `${new Function(...Object.keys(names), `return ${code}`)(...Object.values(names))}` };
});
apply(Stored, (rows, { inner }) => {
  const text = (rows.notes.get(1)?.text ?? "") + new Function(`return ${inner.text}`)();
  rows.notes.put({ id: 1, text });
});
"##;

const SHARED: &str = r##"// @ts-nocheck
import { apply, feature, refuse } from "#onebox";
import { Run, Stored } from "#schema";
let last = "", calls = 0;
const seen = [], cache = new Map(), rates = new Map();
const counter = { count: 0, raise() { this.count++; } };
const addRate = (name) => rates.set(name, 1);
const euro = addRate("EUR");
const lengthOf = (text) => cache.get(text) ?? cache.set(text, text.length).get(text);
function remember(code) { seen.push(code); }
function regret(tx) { tx.record(Stored, {}); refuse("ABORTED", "last = 1"); }
feature(Run, (tx, { code }) => {
  last = code;
  counter.raise();
  remember(code, calls++, euro, lengthOf(code), last === code);
  try { regret(tx); } catch {}
  try { tx.runOrUndo(regret); } catch {}
  return {};
});
apply(Stored, (rows) => {
  rows.notes.put({ id: 1, text: [last, seen, counter.count, rates.size, lengthOf("")].join() });
});
"##;

fn project_of(name: &str, code: &str) -> Project {
    let project = project(name);
    project.write(SOURCE, code);
    project
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_caught_refusal_leaves_no_events_and_apply_has_the_dates_of_node() {
    let project = project_of("javascript", CODE);
    let server = project.serve(&[], &[]);
    let check =
        |code: &str, expected: &str| assert_eq!(evaluate(&server, code), expected, "{code}");
    let advice = "no (the catch at src/add_item.ts:9 cannot undo the events of its try block; use \
                  tx.runOrUndo there)";
    check("caught(() => no(store('x')))", advice);
    check("tx.runOrUndo(() => caught(() => no(store('x'))))", advice);
    check("rethrown(() => no(store('x')))", "no");
    check("caught(() => wrapped(no, store('x')))", advice);
    check("destructured(() => no(store('x')))", &advice.replace(":9", ":14"));
    check("destructured(no)", "no");
    check("store('a'), caught(no)", "a");
    check("caught(() => tx.runOrUndo(() => rethrown(() => no(store('x')))))", "a");
    check("caught(() => tx.runAndDiscard(() => rethrown(() => no(store('x')))))", "a");
    check("tx.runOrUndo(() => store('b')), note()", "ab");
    check("new Date(0)", "Thu Jan 01 1970 00:00:00 GMT+0000 (Coordinated Universal Time)");
    check("[new Date(0).getYear(), new Date(0).setYear(99)]", "70,915148800000");
    check("template.includes('onebox')", "false");
    check("inApply(`String(new Date('1.2.30')).slice(0, 15)`)", "abWed Jan 02 2030");
    check("caught(no), caught(() => JSON.parse(store('c'))).at(-1)", "c");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_check_names_each_variable_of_a_module_that_a_feature_changes() {
    let lines = ["9: cache", "10: seen", "13: last", "14: counter", "15: calls"];
    let lines = String::from_iter(lines.map(|it| format!("\n  {SOURCE}:{it}")));
    let project = project_of("shared", SHARED);
    check_error(project.run("check"), &format!("see the change:{lines}\nKeep the value"));
}
