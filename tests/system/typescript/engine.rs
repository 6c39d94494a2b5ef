//! Faulty scripts fail their own request, and no script keeps data or reads the machine.

use expect_test::expect;
use serde_json::json;

use super::Project;
use crate::setup::client::{Request, text};
use crate::turn;

/// The name in a request selects the code. Its result is the text of the refusal.
const SCRIPT: &str = r##"import { apply, feature, refuse } from "#onebox";
import { AddItem, ItemAdded } from "#schema";
import Decimal from "decimal.js";
let kept = 0;
const deep = (): number => deep() + 1;
const cases: Record<string, (tx: any) => unknown> = {
  loops() { for (;;) try { for (;;); } catch {} },
  recurses: deep,
  grows() { for (const all = []; ; ) all.push(new Uint8Array(100_000)); },
  keeps: () => [kept++, (Object.prototype.n = ({}.n ?? 0) + 1), Decimal.precision++],
  library: () => new Decimal("0.1").plus("0.2"),
  clock: (tx) => [BigInt(Date.now()) == tx.now() / 1_000_000n, new Date(2030, 0).toJSON()],
  zone: () => [new Date("2030-01-01T05:00").getHours(), ...TIMES.map(Date.parse)],
  globals: () => [typeof fetch, typeof process, typeof performance, typeof WeakRef, typeof host],
  range: (tx) => tx.items.range({ after: 1n, through: 3n }).reverse().map((it) => it.name).toArray(),
  throws: (tx) => tx.items.get(99n).name,
  rounds: (tx) => tx.record(ItemAdded, { item: 2 ** 53 }),
  wraps: (tx) => tx.record(ItemAdded, { item: -1n }),
  writes: (tx) => tx.items.put({ id: 9n }),
  hides(tx) { try { tx.record(ItemAdded, { item: tx.newId(), name: "a" }); } catch {} },
  scans(tx) { for (const it of tx.items.all()) tx.record(ItemAdded, { item: it.id }); },
  forgets: () => void (async () => refuse("PERMISSION_DENIED", ""))(),
  chains() { let it = [1].values(); for (let n = 3e4; n--; ) it = it.drop(0); it.next(); },
  halves: (tx) => tx.runWithinBudget(8, (_, n) => { for (let i = n * 5e4; i--; ); return n; }),
  discards: (tx) => [fill(tx, 2)?.value, fill(tx, 1e6), tx.items.all().toArray().length],
};
feature(AddItem, (tx, { name }) => {
  tx.record(ItemAdded, { item: tx.newId(), name });
  return Object.hasOwn(cases, name) ? refuse("ABORTED", `${cases[name](tx)}`) : {};
});
apply(ItemAdded, (rows, { item, name }) => rows.items.put({ id: item, name }));
const TIMES = ["1970-01-01 02:00+02", "Thu Jan 01 1970 01:00:00 GMT+0100 (CET)", "9:00 01-01-1970"];
const fill = (tx, count) => tx.runAndDiscard(() => {
  while (count--) tx.record(ItemAdded, { item: tx.newId(), name: `${count}` });
  return tx.items.all().toArray().length;
});
"##;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn faulty_scripts_are_refused_and_disturb_nothing_else() {
    let _turn = turn();
    let project = Project::of("services/starter", "engine");
    project.write("src/add_item.ts", SCRIPT);
    let method = "returns (AddItemResponse) {";
    let limits = "option (onebox.method) = { limits: { rows_written: 99 } };";
    project.edit("starter.proto", method, &[method, limits].concat());
    let server = project.serve(&[], &[("TZ", "JST-9")]);
    let mut connection = server.connect();
    connection.request(&Request::post("/onebox/v1/tenants", &json!({ "name": "other" })));
    let add = |name: &str| Request::post("/v1/items", &json!({ "name": name }));
    for name in ["a", "b", "c"] {
        connection.succeed(&add(name));
    }
    let mut printed = String::new();
    let names = "loops recurses grows keeps library clock zone globals range throws rounds wraps \
                 writes hides scans forgets chains halves discards";
    for name in names.split(' ') {
        let reply = connection.request(&add(name));
        printed += &format!("{name}: {} {}\n", reply.code(), text(&reply.json()["detail"]));
        let other = connection.request(&add("keeps").with("Onebox-Tenant", "other"));
        assert_eq!(other.json()["detail"], "0,1,20", "after {name}");
    }
    expect![[r#"
        loops: RESOURCE_EXHAUSTED the code exceeds the limit of 5000000 steps, at src/add_item.ts:7, called from src/add_item.ts:29
        recurses: RESOURCE_EXHAUSTED the code exceeds the limit of 524288 bytes of stack, at src/add_item.ts:5
        grows: RESOURCE_EXHAUSTED the code exceeds the limit of 33554432 bytes of memory, at src/add_item.ts:9, called from src/add_item.ts:29
        keeps: ABORTED 0,1,20
        library: ABORTED 0.3
        clock: ABORTED true,2030-01-01T00:00:00.000Z
        zone: ABORTED 5,0,0,32400000
        globals: ABORTED undefined,undefined,undefined,undefined,undefined
        range: ABORTED c,b
        throws: INTERNAL the code of AddItem failed; the request changed nothing: TypeError: cannot read property 'name' of undefined, at src/add_item.ts:16, called from src/add_item.ts:29
        rounds: INTERNAL the code of AddItem failed; the request changed nothing: ItemAdded.item is 9007199254740992, which is no exact integer, at src/add_item.ts:17, called from src/add_item.ts:29
        wraps: INTERNAL the code of AddItem failed; the request changed nothing: ItemAdded.item is outside of the range from 0 to 18446744073709551615, at src/add_item.ts:18, called from src/add_item.ts:29
        writes: INTERNAL the code of AddItem failed; the request changed nothing: a feature cannot write rows; write them in the apply of an event, at src/add_item.ts:19, called from src/add_item.ts:29
        hides: ALREADY_EXISTS table items already has a row with the same name; use another value
        scans: INTERNAL the code of AddItem failed; the request changed nothing: table items has changed during a scan; call toArray() before the loop, at src/add_item.ts:21, called from src/add_item.ts:29
        forgets: INTERNAL the code of AddItem failed; the request changed nothing: only a workflow can use async functions and promises, at src/add_item.ts:22, called from src/add_item.ts:29
        chains: RESOURCE_EXHAUSTED the code exceeds the limit of 524288 bytes of stack
        halves: ABORTED 2
        discards: ABORTED 6,,4
    "#]].assert_eq(&printed);
    connection.succeed(&add("d"));
    let items = connection.succeed(&Request::get("/v1/items"));
    assert_eq!(items["items"][3], json!({ "item": "4", "name": "d" }));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_source_in_another_encoding_is_rejected() {
    let project = Project::of("services/starter", "latin");
    std::fs::write(project.path("src/cafe.ts"), b"export const name = 'caf\xe9';").unwrap();
    super::check_error(project.run("build"), "cannot read ./src/cafe.ts");
}
