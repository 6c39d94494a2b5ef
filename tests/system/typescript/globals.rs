//! The globals and the conversions of the runtime.

use std::fs;

use expect_test::expect;
use serde_json::json;
use test_harness::Server;

use super::shop::Shop;
use super::{Project, check_error, run};
use crate::setup::client::{Request, text};
use crate::setup::programs;

const SOURCE: &str = "src/add_item.ts";

pub(super) const PROTO: &str = r#"
syntax = "proto3";
package probe.v1;
import "google/api/annotations.proto";
import "google/protobuf/struct.proto";
import "onebox/options.proto";
service Probe {
  option (onebox.service) = { edition: 2027 };
  rpc Run(RunRequest) returns (Text) { option (google.api.http) = { post: "/run" body: "*" }; }
}
message RunRequest { string code = 1; }
message Text { string text = 1; }
message Stored {
  option (onebox.event) = { id: 1 };
  google.protobuf.Struct json = 1;
  google.protobuf.Value any = 2;
  float small = 3;
  Text inner = 4;
  map<int64, int32> counts = 5;
}
message Note {
  option (onebox.table) = { id: 1 name: "notes" key: ["id"] };
  uint32 id = 1;
  string text = 2;
}
"#;

/// The request has an expression. `store` returns an event as `apply` has received it.
const CODE: &str = r##"// @ts-nocheck
import { apply, feature, specs } from "#onebox";
import { Run, Stored } from "#schema";
feature(Run, (tx, { code }) => {
  const store = (event) => (tx.record(Stored, event), tx.notes.get(1).text);
  return { text: `${new Function("store", `return ${code}`)(store)}` };
});
apply(Stored, (rows, { json, small }) => {
  rows.notes.put({ id: 1, text: `${JSON.stringify(json ?? small)}` });
});
specs(Run, (spec) => [
  spec("stores").when({ code: "store({}), 1" }).returns({ text: "1" }).records(Stored, {}),
]);
"##;

pub(super) fn project(name: &str) -> Project {
    let project = Project::of("services/starter", name);
    for file in ["schema.lock", "src/list_items.ts", "src/workload.ts"] {
        fs::remove_file(project.path(file)).unwrap();
    }
    project.write("starter.proto", PROTO);
    project.write(SOURCE, CODE);
    project
}

/// Returns the value of an expression, or its error without the place.
pub(super) fn evaluate(server: &Server, code: &str) -> String {
    let reply = server.connect().request(&Request::post("/run", &json!({ "code": code }))).json();
    let found = reply["text"].as_str().unwrap_or_else(|| text(&reply["detail"]));
    found.rsplit("changed nothing: ").next().unwrap().split(", at src").next().unwrap().to_owned()
}

#[test]
#[ignore = "needs Node, esbuild and tsc; run tests/all"]
fn globals_return_the_same_as_in_node() {
    let project = project("globals");
    fs::copy(
        concat!(env!("CARGO_MANIFEST_DIR"), "/typescript/globals.mjs"),
        project.path("globals.mjs"),
    )
    .unwrap();
    project.write("src/lines.ts", "import { lines } from '../globals.mjs'; self.lines = lines;");
    let print = "import('./globals.mjs').then((it) => process.stdout.write(it.lines()))";
    let expected = run(programs::command("node")
        .args(["-e", print])
        .env("TZ", "UTC")
        .current_dir(project.path("")))
    .unwrap();
    let server = project.serve(&[], &[("TZ", "JST-9")]);
    let got = evaluate(&server, "lines()");
    for (got, expected) in got.lines().zip(expected.lines()) {
        assert_eq!(got, expected);
    }
    assert_eq!(got, expected);
    assert_ne!(evaluate(&server, "crypto.randomUUID()"), evaluate(&server, "crypto.randomUUID()"));
    assert!(evaluate(&server, "btoa('a'.repeat(2 ** 23 + 1))").contains("the limit is 8388608"));
    project.write("src/lines.ts", "crypto.randomUUID();");
    check_error(project.run("build"), "code outside of a request cannot draw random values");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_keeps_its_random_values() {
    let workflow = "const text = crypto.randomUUID(); flow.record(Noted, { text }); \
                    await flow.signal(Approved); return { text };";
    let shop = Shop::start("uuids", workflow);
    let ids = [shop.order(""), shop.order("")].map(|run| {
        shop.decide(&run, &["approve"]);
        shop.result(&run)
    });
    assert_ne!(ids[0], ids[1]);
    assert_eq!(shop.notes("default"), ids.join(" "));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_value_that_would_change_fails_its_request() {
    let project = project("exact");
    let server = project.serve(&[], &[]);
    let codes = "store({ json: { a: [null, new Date(0), new URL('a:b')], b: undefined } })
        store({ json: { a: { b: new Map([[1, 2]]) } } })
        store({ json: new Set([1]) })
        store({ json: { a: new Uint8Array(1) } })
        store({ json: { a: new (class Money { #cents = 1 })() } })
        store({ json: { a: new Date(NaN) } })
        store({ json: { a() {} } })
        store({ any: [undefined] })
        store({ any: 1 / 0 })
        store({ any: 1n })
        store({ small: 1 / 3 }) && store({ small: 1e12 }) && store({ small: 0.5, inner: {} })
        store({ small: 16777217 })
        store({ small: 1e39 })
        store({ small: 1e-50 })
        store({ inner: new Map([['text', 'a']]) })
        store({ counts: new Map([[1n, undefined]]) })
        store({ counts: new Map([[1n, 1], [1, 2]]) })
        [onebox.time('1970-01-01T00:00:01.0020034Z'), onebox.seconds(0.0004), onebox.days(-1.1)]
        onebox.time('2030-02-30')
        onebox.time(null)
        onebox.hours(null)";
    let printed = String::from_iter(codes.lines().map(|code| evaluate(&server, code) + "\n"));
    expect![[r#"
        {"a":[null,"1970-01-01T00:00:00.000Z","a:b"]}
        Stored.json has an instance of Map at "b", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.json is an instance of Set, which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.json has an instance of Uint8Array at "a", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.json has an instance of Money at "a", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.json has an invalid date at "a", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.json has a function at "a", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.any has undefined at "0", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.any is Infinity, which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.any is a bigint, which JSON cannot hold; convert it to a plain object, an array or a text
        0.5
        Stored.small is 16777217.0, which a float cannot hold; use a double, or call Math.fround()
        Stored.small is 1e39, which a float cannot hold; use a double, or call Math.fround()
        Stored.small is 1e-50, which a float cannot hold; use a double, or call Math.fround()
        Stored.inner is an instance of Map, which has no field of Text
        Stored.counts[0] lacks its key or its value; delete the entry
        Stored.counts has a key twice, as a number and as a bigint
        1002003400,400000,-95040000000000
        RangeError: 2030-02-30 is no time; use a text like "2030-01-31T12:00:00Z"
        RangeError: null is no time; use a text like "2030-01-31T12:00:00Z"
        RangeError: hours() takes a finite number
    "#]].assert_eq(&printed);
}

const LIBRARY: &str = r#"const hasWeakRef = typeof WeakRef === "function";
export function guarded(it, fetch) {
  if (hasWeakRef) new WeakRef(it);
  if (typeof window !== "undefined") document.title = "typeof process";
  if (Intl.Unknown) new Intl.Unknown();
  return [fetch(), it.setTimeout(), it instanceof File, globalThis.Deno?.env];
}
export function unguarded(it) {
  try { return new Blob([it]); } catch {}
  it = typeof btoa === "function" ? btoa(it) : Buffer.from(it);
  return globalThis.setTimeout(() => crypto.subtle.digest(it));
}
export function unused() { return new Worker(); }
"#;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_check_names_missing_globals() {
    let project = project("missing");
    fs::create_dir_all(project.path("node_modules/library")).unwrap();
    project.write("node_modules/library/index.js", LIBRARY);
    let uses = "// @ts-nocheck\nimport { guarded, unguarded } from 'library';\n\
                globalThis.uses = [guarded, unguarded, () => process.env.KEY];\n\
                globalThis.more = (it) => [it.fetch ?? fetch, self.setInterval(it)];";
    project.write("src/uses.ts", uses);
    project.edit("tsconfig.json", r#""skipLibCheck": true"#, r#""skipLibCheck": false"#);
    project.write("src/typed.ts", "export const port: string = new URL(btoa(''), 'ws://a').port;");
    let error = project.run("check").unwrap_err();
    expect![[r#"
        onebox: the code uses globals that the runtime lacks:
          Blob, at node_modules/library/index.js:9
          crypto.subtle, at node_modules/library/index.js:11
          fetch, at src/uses.ts:4
          process, at src/uses.ts:3
          setInterval, at src/uses.ts:4
          setTimeout, at node_modules/library/index.js:11
        Replace this code. If it never runs, add to package.json: "onebox": {"allowMissing":["Blob","crypto.subtle","fetch","process","setInterval","setTimeout"]}
    "#]].assert_eq(&error);

    let advice = error.split_once("package.json: ").unwrap().1;
    project.edit("package.json", "{", &format!("{{{advice},"));
    project.run("check").unwrap();
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_top_level_can_probe_for_random_values() {
    let project = project("random-probe");
    let probe = "try { crypto.getRandomValues(new Uint8Array(4)); } catch { self.caught = true; }";
    project.write("src/probe.ts", probe);
    let server = project.serve(&[], &[]);
    assert_eq!(evaluate(&server, "[caught, crypto.randomUUID().length]"), "true,36");
}

const BUILT_INS: &str = r##"// @ts-nocheck
import { apply, feature } from "#onebox";
import { Run, Stored } from "#schema";
function draw() { return crypto.getRandomValues(new Uint8Array(8)); }
const token = () => [...draw()].join();
const day = () => new Date().toDateString();
globalThis.other = () => [crypto.randomUUID(), Number(RegExp.$1)];
feature(Run, (tx, request) => {
  console.log({ token: request.token }, "a token", day(), request.myRegExp.input);
  console.log(crypto.randomUUID(), RegExp["$&"]);
  return { text: `"${token()}"` };
});
apply(Stored, () => {
  console.log(day(), new Date().getYear());
});
globalThis.launch = Date.parse("2030-1-31");
"##;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_check_names_built_ins_that_differ_from_node() {
    let project = project("built-ins");
    project.write(SOURCE, BUILT_INS);
    let ran = project.command(&[]).arg("check").output().unwrap();
    expect![[r#"
        warning: the log can reproduce the values of crypto in a feature or a workflow; they are safe as ids, but draw tokens and keys in the step prepare (see docs/build/logins.md):
          src/add_item.ts:10
          src/add_item.ts:11
        onebox: RegExp.$1 and the like are undefined; use the result of exec():
          src/add_item.ts:7
          src/add_item.ts:10
    "#]].assert_eq(&String::from_utf8_lossy(&ran.stderr));
    assert!(!ran.status.success());
}
