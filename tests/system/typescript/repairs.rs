//! `repair` with a function and with personal fields, on three nodes.

use serde_json::{Value, json};

use super::check_error;
use super::nodes::{Addresses, Nodes};
use super::staging::{add, add_rebuilt_table, files_with, mark_names, names, new_project};
use crate::setup::client::text;

const SHOUT: &str = r##"import "./src/add_item.ts";
import type { Tx } from "#onebox";
import { ItemAdded } from "#schema";
export default (tx: Tx) => {
  for (const { id, name } of tx.items.all().toArray()) {
    tx.record(ItemAdded, { item: id, name: name + "!" });
  }
  const labels = new Map([["at", `${tx.random()}`]]);
  tx.record(ItemAdded, { item: tx.newId(), name: "Zenobia", labels });
};"##;

const ADD: &str = r##"import { ItemAdded } from "#schema";
export default (tx) => {
  tx.record(ItemAdded, { item: tx.newId(), name: "Eleonore" });
};"##;

#[test]
#[ignore = "needs esbuild; run tests/all"]
fn a_function_repairs_once_with_sealed_values_across_a_failover() {
    let project = new_project("repairs");
    mark_names(&project);
    let addresses = Addresses::default();
    let mut nodes = Nodes::start(&project, &addresses);
    let run = |nodes: &Nodes<'_>, node, words: &str| {
        project.run_at(nodes.server(node), &format!("repair --reason test {words}"))
    };
    addresses.send(0, &add("Annabel"));
    project.write("shout.ts", SHOUT);
    let preview =
        || -> Value { run(&nodes, 1, "shout.ts --dry-run --json").unwrap().parse().unwrap() };
    let confirm = |preview: &Value| format!("shout.ts --plan {}", text(&preview["plan"]));
    let outdated = preview();
    assert_eq!(outdated["rows"][0]["before"]["name"], "Annabel");
    assert_eq!(outdated["rows"][0]["after"]["name"], "Annabel!");
    assert_eq!(outdated["rows"][0]["timedFields"], json!(["at"]));
    addresses.send(0, &add("Balthasar"));
    check_error(
        run(&nodes, 2, &(confirm(&outdated) + " --allow-other-values")),
        "differ from the preview",
    );
    let confirmed = confirm(&preview());
    let recorded = run(&nodes, 2, &confirmed).unwrap();
    assert_eq!(run(&nodes, 1, &confirmed).unwrap(), recorded);

    // The order of a map must not change between the preview and the confirmation.
    let labels = Value::from_iter((0..20).map(|it| (it.to_string(), "x")));
    let data =
        json!({ "item": 4, "name": "Casimir", "labels": labels, "due": "2027-03-04 10:00:00+01" });
    let event = json!({ "type": "ItemAdded", "data": data });
    project.write("fix.json", &format!("{event:#}"));
    assert!(run(&nodes, 1, "fix.json --yes").unwrap().contains("2027-03-04T09:00:00Z"));
    for (code, expected) in [
        ("(tx) => {\n throw new Error('wrong');\n}", "wrong, at bad.ts:2"),
        ("(tx) => tx.items.delete(1n)", "cannot write rows"),
        ("(tx) => tx.continueWith('starter.v1.AddItemRequest', {})", "cannot use timers"),
    ] {
        project.write("bad.ts", &format!("export default {code};"));
        check_error(run(&nodes, 1, "bad.ts --yes"), expected);
    }
    add_rebuilt_table(&project);
    project.run_at(nodes.server(0), "push --unchecked --yes").unwrap();
    nodes.await_equal_digests();

    nodes.take(0).kill();
    assert!(run(&nodes, 1, "fix.json --yes").unwrap().starts_with("nothing to do"));
    assert_eq!(names(nodes.server(1)), ["Annabel!", "Balthasar!", "Zenobia", "Casimir"]);
    assert_ne!(files_with(&project.0.join("node-0"), &["shout.ts"]), "");
    assert_eq!(files_with(&project.0.join("node-0"), &["Zenobia", "Casimir"]), "");

    // A request draws an id between the preview and the confirmation.
    project.write("add.ts", ADD);
    let [next, skipping] = ["", " --skip-ids"].map(|flag| {
        let preview = run(&nodes, 1, &format!("add.ts --dry-run --json{flag}")).unwrap();
        format!("add.ts --plan {}", text(&preview.parse::<Value>().unwrap()["plan"]))
    });
    addresses.send(1, &add("Dorothea"));
    check_error(run(&nodes, 1, &next), "add --skip-ids");
    run(&nodes, 2, &skipping).unwrap();
    addresses.send(1, &add("Ferdinand"));
    assert_eq!(names(nodes.server(1))[4..], ["Dorothea", "Eleonore", "Ferdinand"]);
}
