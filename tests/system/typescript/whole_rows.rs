//! `put` takes a whole row, and `update` changes named fields.

use serde_json::json;

use super::{Project, check_error};
use crate::setup::client::{Request, text};
use crate::turn;

/// The code of a request selects a write to the same first row.
const WRITES: &str = r##"import { apply, feature } from "#onebox";
import { Write, Written } from "#schema";
const first = { id: 1, code: "a", expires: 9, cents: 5, percent: undefined };
const writes = {
  copies: (it) => it.put({ ...it.get(1), code: "" }),
  forgetsCode: (it) => it.put({ ...first, code: undefined }),
  forgetsExpiry: (it) => it.put({ id: 1, code: "a", cents: 5, percent: undefined }),
  updates: (it) => it.update(1, { id: 1, code: "" }),
  hasGetters: (it) => it.update(1, new (class { code = "b"; get cents() { return 7; } get tax() {} })()),
  inherits: (it) => it.update(1, Object.create({ expires: 3 })),
  hasSetter: (it) => it.update(1, new (class { code = "b"; set expires(value) {} })()),
  passesFunction: (it) => it.update(1, () => ({ code: "b" })),
  passesMap: (it) => it.update(1, new Map([["code", "b"]])),
  clears: (it) => it.update(1, { expires: undefined, percent: undefined }),
  switches: (it) => it.update(1, { percent: 0 }),
  setsBoth: (it) => it.update(1, { cents: 1, percent: 1 }),
  clearsCode: (it) => it.update(1, { code: undefined }),
  misses: (it) => it.update(2, {}),
  moves: (it) => it.update(1, { id: 0 }),
  misspells: (it) => it.update(1, { expiry: 1 }),
  lacksKey: (it) => it.update(first),
  scans(it) { for (const row of it.all()) it.update(row.id, {}); },
};
apply(Written, ({ vouchers }, { code }) => { vouchers.put(first); writes[code](vouchers); });
feature(Write, (tx, request) => {
  tx.record(Written, request);
  const [row] = tx.vouchers.byCode(tx.vouchers.get(1).code);
  return { row: Object.entries(row).map((it) => it.join("=")).join(" ") };
});
"##;

/// The written row, or a part of the error.
type Expected = Result<&'static str, &'static str>;

const CASES: [(&str, Expected); 18] = [
    ("forgetsCode", Err("lacks code")),
    ("forgetsExpiry", Err("lacks expires")),
    ("copies", Ok("id=1 code= expires=9 cents=5")),
    ("updates", Ok("id=1 code= expires=9 cents=5")),
    ("hasGetters", Ok("id=1 code=b expires=9 cents=7")),
    ("inherits", Ok("id=1 code=a expires=3 cents=5")),
    ("hasSetter", Ok("id=1 code=b expires=9 cents=5")),
    ("passesFunction", Err("pass the changes as an object")),
    ("passesMap", Err("pass the changes as an object")),
    ("clears", Ok("id=1 code=a cents=5")),
    ("switches", Ok("id=1 code=a expires=9 percent=0")),
    ("setsBoth", Err("has both cents and percent")),
    ("clearsCode", Err("code cannot be undefined")),
    ("misses", Err("cannot update table vouchers: no row has this key")),
    ("moves", Err("id is in the key")),
    ("misspells", Err("it has no field expiry")),
    ("lacksKey", Err("pass each field of the key")),
    ("scans", Err("has changed during a scan")),
];

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_partial_row_fails_in_the_check_and_at_run_time() {
    let _turn = turn();
    let project = Project::of("tests/system/typescript/whole_rows", "whole-rows");
    check_error(project.run("check"), "Property 'expires' is missing");
    project.write("src/write.ts", WRITES);
    let server = project.serve(&[], &[]);
    let mut connection = server.connect();
    for (code, expected) in CASES {
        let reply = connection.request(&Request::post("/writes", &json!({ "code": code })));
        match expected {
            Ok(row) => assert_eq!(reply.json()["row"], row, "{code}: {reply}"),
            Err(part) => assert!(text(&reply.json()["detail"]).contains(part), "{code}: {reply}"),
        }
    }
}
