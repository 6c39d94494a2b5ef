//! Cancellations, races and transactions of workflows.

use serde_json::json;
use test_harness::await_condition;

use super::check_error;
use super::shop::{SOURCE, Shop};
use crate::setup::client::Request;
use crate::turn;

const CASES: &str = include_str!("cancellations.js");

/// The check must name exactly the lines with a comment.
const TRANSACTIONS: &str = r#"
    let last = "", count = 0;
    const state = { lines: [{ done: false }], price: { add: (it) => it } };
    const seen = new Set();
    const mark = (line) => { line.done = true; };
    const fill = (list) => { list.push(1); };
    function named() { count++; } // lost
    flow.transact("named", named);
    flow.transact(`inline ${count / 2}`, (tx) => {
      last = "assigned"; // lost
      [last] = ["pattern"]; // lost
      state.lines[0].done ||= true; // lost
      state.lines.push({ done: true }); // lost
      delete state.price; // lost
      Object.assign(state, {}); // lost
      [1].forEach((it) => seen.add(it)); // lost
      for (const line of state.lines) line.done = true;
      state.lines.forEach((it) => { it.done = true; });
      mark(state.lines[0]);
      let { kind = "count = 1" } = {}, own = [...state.lines].sort();
      kind += state.price.add(count) + Object.values(state).sort();
      [{}].forEach((it) => { it.text = kind; });
      fill(own);
      tx.record(Noted, { text: last });
    });
    last = "outside";
    return {};"#;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn runs_clean_up_and_lose_no_input() {
    let _turn = turn();
    let shop = Shop::start("cancellations", &format!("{CASES} return {{ text: \"done\" }};"));
    let show = |run: &str| shop.run(&format!("workflows show {run}")).unwrap();

    for line in CASES.lines().filter_map(|it| it.strip_prefix("  // ")) {
        let parts = Vec::from_iter(line.split('|').map(str::trim));
        let [kind, inputs, notes, result] = parts[..] else { panic!("{line} is no case") };
        let earlier = shop.notes("default").len();
        let run = shop.order(kind);
        shop.decide(&run, &Vec::from_iter(inputs.split_whitespace()));
        assert_eq!(shop.result(&run), result, "{kind}");
        assert_eq!(shop.notes("default")[earlier..].trim(), notes, "{kind}");
    }

    for (kind, problem) in [
        ("losers", "use `flow.first`"),
        ("stuck", "no call, sleep or signal"),
        ("cutFinally", "this cleanup awaits"),
        ("cutCompensation", "this cleanup awaits"),
    ] {
        let run = shop.order(kind);
        shop.decide(&run, &["reject"]);
        await_condition("the run is parked", || show(&run).contains(problem));
        let shown = show(&run);
        assert!(shown.contains(SOURCE), "{shown}");
    }

    let early = Request::post("/orders", &json!({ "kind": "early" }));
    assert_eq!(shop.server.connect().request(&early).json()["code"], "NOT_FOUND");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_check_names_lost_changes_and_skipped_blocks() {
    let _turn = turn();
    let project = Shop::project("lost-changes", TRANSACTIONS);
    let source = std::fs::read_to_string(project.path(SOURCE)).unwrap();
    let lost = source.lines().zip(1..).filter(|(line, _)| line.ends_with("// lost"));
    let lines = String::from_iter(lost.map(|(_, number)| format!("\n  {SOURCE}:{number}")));
    check_error(project.run("check"), &format!("loses the change:{lines}\nReturn the value"));

    let generator =
        "async function* all() { try { await flow.sleep(1n); } finally { flow.now(); } }";
    project.edit(SOURCE, TRANSACTIONS, generator);
    check_error(project.run("check"), &format!("async generator:\n  {SOURCE}:"));

    let refund = "try { await flow.call(Charge, {}); } catch { await flow.call(Note, {}); }";
    project.edit(SOURCE, generator, &format!("{generator} {refund}"));
    check_error(project.run("check"), &format!("use flow.compensate:\n  {SOURCE}:"));
}
