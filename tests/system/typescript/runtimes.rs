//! The globals and conversions of runtime 2, and the code that keeps runtime 1.

use std::fs;

use expect_test::expect;
use onebox_service::function::registry::{FunctionCommand, Registry};
use onebox_service::keyspace::EachRow;
use onebox_service::{Bytes, Fault, Format, Keyspace, format};
use onebox_typescript::{Bundle, PushedService, Version};
use serde_json::json;
use test_harness::Server;

use super::shop::Shop;
use super::{Project, check_error, run};
use crate::setup::client::{Request, text};
use crate::setup::programs;
use crate::turn;

const SOURCE: &str = "src/add_item.ts";

const PROTO: &str = r#"
syntax = "proto3";
package probe.v1;
import "google/api/annotations.proto";
import "google/protobuf/struct.proto";
import "onebox/options.proto";
service Probe {
  option (onebox.service) = { newest_version: 1 };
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
const atStart = typeof atob;
apply(Stored, (rows, { json, small }) => {
  rows.notes.put({ id: 1, text: `${JSON.stringify(json ?? small)} ${atStart} ${typeof atob}` });
});
specs(Run, (spec) => [
  spec("stores").when({ code: "store({}), 1" }).returns({ text: "1" }).records(Stored, {}),
]);
"##;

/// Gives a project the locks that release 0.2.0 has written.
pub(super) fn use_first_runtime(project: &Project) {
    fs::remove_file(project.path("runtime.lock")).unwrap();
    let lock = fs::read_to_string(project.path("schema.lock")).unwrap();
    project.write("schema.lock", &lock.replace("# This project began with runtime 2.\n", ""));
}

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
        {"a":[null,"1970-01-01T00:00:00.000Z","a:b"]} function function
        Stored.json has an instance of Map at "b", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.json is an instance of Set, which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.json has an instance of Uint8Array at "a", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.json has an instance of Money at "a", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.json has an invalid date at "a", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.json has a function at "a", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.any has undefined at "0", which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.any is Infinity, which JSON cannot hold; convert it to a plain object, an array or a text
        Stored.any is a bigint, which JSON cannot hold; convert it to a plain object, an array or a text
        0.5 function function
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

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_released_apply_keeps_its_runtime() {
    let _turn = turn();
    let project = project("upgrade");
    project.write("src/mode.ts", "// @ts-nocheck\nglobalThis.mode = process.env.NODE_ENV;");
    project.run("build").unwrap();
    let newest = fs::read_to_string(project.path("runtime.lock")).unwrap();
    fs::remove_file(project.path("runtime.lock")).unwrap();
    project.run("build").unwrap();
    assert_eq!(fs::read_to_string(project.path("runtime.lock")).unwrap(), newest);
    use_first_runtime(&project);
    project.edit("schema.lock", "newest_version 1", "released 1\nnewest_version 1");
    project.run("check").unwrap();
    let server = project.serve(&[], &[]);
    let lossy = "store({ json: { a: new Map() } })";
    assert_eq!(evaluate(&server, lossy), r#"{"a":{}} undefined undefined"#);
    assert_eq!(evaluate(&server, "mode"), "development");

    check_error(project.run("build --upgrade-runtime"), "set newest_version of the service to 2");
    project.write("runtime.lock", &newest);
    check_error(project.run("check"), "the meaning of old events has changed");
    check_error(project.run_at(&server, "push --unchecked"), "would get runtime 2");
    use_first_runtime(&project);

    project.edit("starter.proto", "newest_version: 1", "newest_version: 2");
    let ran = project.command(&[]).args(["build", "--upgrade-runtime"]).output().unwrap();
    let warning = String::from_utf8(ran.stderr).unwrap();
    assert!(ran.status.success() && warning.contains("read it:\n  src/mode.ts\n"), "{warning}");
    project.run_at(&server, "push").unwrap();
    assert_eq!(evaluate(&server, "mode"), "production");
    assert_eq!(evaluate(&server, "store({})"), "0 function function");
    // The old `apply` lacks the globals even if the top level needs them.
    project.edit(SOURCE, "atStart = typeof atob", "atStart = atob('') || undefined");
    project.run("check").unwrap();
    project.run_at(&server, "rollback").unwrap();
    assert_eq!(evaluate(&server, "typeof URL"), "undefined");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_upgrade_keeps_the_edition_and_the_runtime_of_a_deployed_apply() {
    let project = project("edition");
    project.run("build").unwrap();
    use_first_runtime(&project);
    project.edit("schema.lock", "newest_version 1", "released 1\nnewest_version 1");
    let server = project.serve(&[], &[]);
    project.run("upgrade").unwrap();
    let lock = fs::read_to_string(project.path("schema.lock")).unwrap();
    let head = "released 1\nedition 2027 since_version 2\nruntime 2 since_version 2\n";
    assert!(lock.contains(head), "{lock}");
    let (declarations, _) = lock.split_once("apply Stored 1 ").unwrap();
    let bundle = project.run("build").unwrap();
    assert_eq!(fs::read_to_string(project.path("schema.lock")).unwrap(), lock);

    project.write("apply.lock", "");
    check_error(project.run("build"), "edition 2027 does not read this file");
    for file in ["apply.lock", "schema.lock"] {
        fs::remove_file(project.path(file)).unwrap();
    }
    check_error(project.run("build"), "the schema is released or upgraded");
    fs::remove_dir_all(project.path("generated")).unwrap();
    check_error(project.run_at(&server, "push --unchecked"), "would get edition 2027");

    project.write("schema.lock", declarations);
    assert_eq!(project.run("build").unwrap(), bundle, "the bundle has no fingerprints");
    project.run_at(&server, "push --unchecked").unwrap();
    assert_eq!(evaluate(&server, "store({})"), "0 function function");
    project.run_at(&server, "rollback").unwrap();
    assert_eq!(evaluate(&server, "typeof URL"), "undefined");
}

#[test]
fn a_bundle_of_an_unknown_runtime_is_rejected() {
    let code = Bundle { runtimes: [(3, 1)].into(), ..Bundle::default() }.to_code().unwrap();
    assert!(code.starts_with(b"onebox service 2\n"));
    check_error(Version::load(&code).map(|_| String::new()), "needs runtime 3");
}

/// A state whose only row is the active format.
struct InFormat(Format);

impl Keyspace for InFormat {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok((key == format::key()).then(|| self.0.encode().to_vec().into()))
    }

    fn scan(&self, _: &[u8], _: &[u8], _: &mut EachRow<'_>) -> Result<(), Fault> {
        Ok(())
    }
}

#[test]
fn a_cluster_stores_runtime_2_only_from_format_5_on() {
    let first = super::bundle(PROTO, "");
    let second = Bundle { runtimes: [(2, 1)].into(), ..Bundle::default() }.to_code().unwrap();
    let service = PushedService::new(Version::load(&first).unwrap());
    let is_admitted = |code: &[u8], active| {
        let mut store = FunctionCommand::store("", Vec::new(), code.to_vec());
        store.module.service = Some(Default::default());
        Registry::default().admit(&store, &service, &InFormat(active)).unwrap().is_ok()
    };
    assert!(is_admitted(&first, Format::V4));
    assert!(!is_admitted(&second, Format::V4));
    assert!(is_admitted(&second, Format::V5));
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
        onebox: the code uses globals that runtime 2 lacks:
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

    use_first_runtime(&project);
    project.write("src/typed.ts", "");
    let ran = project.command(&[]).arg("check").output().unwrap();
    let warning = String::from_utf8(ran.stderr).unwrap();
    assert!(ran.status.success(), "{warning}");
    assert!(
        warning.contains("lacks:\n  Buffer, at node_modules/library/index.js:10\n"),
        "{warning}"
    );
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

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn replayed_code_keeps_the_failure_of_a_date_format() {
    let shop = shop_that_reads("formats", "new Date(text).toDateString()");
    let run = shop.order("2030-01-31");
    assert_eq!(shop.result(&run), "throws, Thu Jan 31 2030");
    assert_eq!(shop.notes("default"), "throws");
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
    project.edit("starter.proto", "newest_version: 1", "edition: 2026");
    project.write(SOURCE, BUILT_INS);
    let ran = project.command(&[]).arg("check").output().unwrap();
    expect![[r#"
        warning: in replayed code such as apply, toDateString(), toTimeString(), getYear() and setYear() throw; see docs/reference/editions.md:
          src/add_item.ts:14
        warning: at the top level, this use of Date differs from Node; move it into a function; see docs/reference/editions.md:
          src/add_item.ts:16
        warning: the log can reproduce the values of crypto in a feature or a workflow; they are safe as ids, but draw tokens and keys in the step prepare (see docs/build/logins.md):
          src/add_item.ts:10
          src/add_item.ts:11
        onebox: RegExp.$1 and the like are undefined; use the result of exec():
          src/add_item.ts:7
          src/add_item.ts:10
    "#]].assert_eq(&String::from_utf8_lossy(&ran.stderr));
    assert!(!ran.status.success());
}

/// Evaluates an expression with the `text` of an order: in `apply`, which notes the value, and then
/// in the workflow and in a transaction, whose values are the result of the run.
fn shop_that_reads(name: &str, expression: &str) -> Shop {
    let workflow = "flow.record(Noted, { text: kind }); const outer = read(kind); \
                    const inner = flow.transact('read', Noted, () => ({ text: read(kind) })); \
                    return { text: `${outer}, ${inner.text}` };";
    let project = Shop::project(name, workflow);
    let read = format!("try {{ return String({expression}); }} catch {{ return 'throws'; }}");
    project.write("src/read.ts", &format!("self.read = (text) => {{ {read} }};"));
    project.edit(SOURCE, "${text}`.trim()", "${read(text)}`.trim()");
    Shop::serve(name, project)
}
