//! Changes of outer variables that a replay would lose.

use serde_json::json;

use super::Project;
use super::shop::{SOURCE, Shop};
use crate::setup::client::{Request, text};
use crate::turn;

/// Each case until `harmless` changes `state`, in a way that the check cannot see.
const ALIASES: &str = r#"
    class Cart { count = 0; raise() { this.count++; } }
    const state = { lines: [{ price: 0 }], map: new Map([[1, []]]), set: new Set(), cart: new Cart() };
    Object.assign(state, { day: new Date(0), cycle: state, pattern: /a/g });
    const all = () => state;
    const step = (work) => flow.transact("step", (tx) => { note(tx, { text: kind }); work(); });
    class Saga { add(work) { flow.transact("saga", work); } }
    const made = ((own) => (work) => own.transact("made", work))(flow);
    const logged = (work) => step(work);
    const cases = {
      saga: () => new Saga().add(() => { state.total = 5; }),
      factory: () => made(() => { state.total = 5; }),
      member: () => [{ run: () => { state.total = 5; } }].forEach((it) => flow.transact("a", it.run)),
      twice: () => logged(() => { state.total = 5; }),
      filter: () => flow.transact("a", () => { for (const it of state.lines.filter(Boolean)) it.price = 5; }),
      map: () => step(() => (state.map.get(1) ?? []).push(1)),
      set: () => step(() => all().set.add(1)),
      date: () => step(() => all().day.setTime(1)),
      method: () => step(() => all().cart.raise()),
      refused() { try { step(() => refuse("ABORTED", `${all().added = 1}`)); } catch {} },
      harmless() {
        const fresh = { get list() { return []; }, none: NaN };
        step(() => state.pattern.test("a") || [fresh, later]);
        flow.transact("a", () => { state.cache = 1; }); // onebox-allow-change
        const later = Array.from({ length: 1000 }, (_, id) => ({ id }));
        for (const it of later.slice(0, 300)) flow.transact("b", () => void later[it.id]);
      },
    };
    cases[kind]();
    return { text: "done" };"#;

/// The check must name exactly the lines with the comment `lost`.
const HELPERS: &str = r#"
let format, table, rate = 0, calls = 0;
const memo = new Map(), sizes = {}, pattern = /a/g, ranks = [2, 1], totals = new Map();
const pure = { sort: (list) => [...list].sort() };
const repo = { add(t) { t.now(); }, push(t) { t.now(); }, reset() { rate = 0; } };
function harmless(t, key) {
  pattern.lastIndex = 0;
  pure.sort(ranks);
  repo.add(t);
  repo.push(t);
  calls++; // onebox-allow-change
  return [rate, totals, class { rate = 1; }];
}
function harmful(key) {
  format ??= new Intl.NumberFormat("en"); // lost
  if (!table) table = {}; // lost
  if (!memo.has(key)) memo.set(key, 1); // lost
  if (!(key in sizes)) sizes[key] = key.length; // lost
  ranks.sort(); // lost
  ({ rate } = { rate: key }); // lost
  totals.get(key).count = 5; // lost
}
apply(Approved, (rows) => harmless(rows, ""));"#;

fn lines_with(project: &Project, part: &str) -> Vec<String> {
    let source = std::fs::read_to_string(project.path(SOURCE)).unwrap();
    let lines = source.lines().zip(1..).filter(|(line, _)| line.contains(part));
    lines.map(|(_, number)| format!("{SOURCE}:{number}")).collect()
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_transaction_fails_if_it_changes_an_outer_variable_through_an_alias() {
    let _turn = turn();
    let shop = Shop::serve("aliases", Shop::project("aliases", ALIASES));
    for kind in
        ["saga", "factory", "member", "twice", "filter", "map", "set", "date", "method", "refused"]
    {
        let order = Request::post("/orders", &json!({ "kind": kind }));
        let reply = shop.server.connect().request(&order).json();
        let line = lines_with(&shop.project, &format!("      {kind}")).remove(0);
        let expected = format!("at {line} changes the outer variable `state`");
        assert!(text(&reply["detail"]).contains(&expected), "{kind}: {reply}");
    }
    assert_eq!(shop.result(&shop.order("harmless")), "done");
    assert_eq!(shop.notes("default"), "harmless");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_check_names_only_the_changes_in_a_helper() {
    let workflow = r#"flow.transact("a", (t) => { harmless(t, kind); harmful(kind); });"#;
    let project = Shop::project("caches", workflow);
    project.edit(SOURCE, "apply(Approved, () => {});", HELPERS);
    let errors = project.run("check").unwrap_err();
    let named = errors.lines().filter_map(|it| Some(it.strip_prefix("  ")?.split_once(": ")?.0));
    assert_eq!(Vec::from_iter(named), lines_with(&project, "// lost"), "{errors}");
}
