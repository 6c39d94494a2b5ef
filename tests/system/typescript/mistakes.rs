//! Ordinary code that would store a wrong value. The types, the check or the engine refuse it.

use std::fs;
use std::process::Command;

use onebox_service::person::is_sealed;
use serde_json::json;
use test_harness::Server;

use super::globals::evaluate;
use super::{Project, check_error, run};
use crate::setup::client::Request;
use crate::turn;

const FOLDER: &str = "tests/system/typescript/mistakes";
const PROTO: &str = "orders.proto";
const SOURCE: &str = "src/types.ts";

/// The request has the code. The mistake in the spec must not keep the bundle from loading.
const UNTYPED: &str = r##"// @ts-nocheck
import { apply, convert, feature, specs } from "#onebox";
import * as schema from "#schema";
const { Edited, Join, Joined, Mailed, Order, Paid, Patched, Placed, Remind, Run, Tagged } = schema;
feature(Run, (tx, request) => {
  const names = { ...schema, tx, request };
  new Function(...Object.keys(names), request.code)(...Object.values(names));
  return { text: "accepted" };
});
feature(Join, (tx, request) => (tx.record(Joined, request), {}));
for (const method of [Mailed, Remind]) feature(method, () => ({}));
for (const event of [Paid, Placed, Tagged]) apply(event, () => {});
apply(Joined, (rows, event) => rows.customers.put({ ...rows.customers.get(event.id), ...event }));
apply(Patched, (rows, { id }) => rows.customers.byEmail(id));
apply(Edited, (rows, { id, line }) => {
  rows.orders.put({ id, contact: "", line: line ?? { quantity: 1, cents: 2 } });
});
specs(Run, (spec) => [spec("a").given(Paid, { amount: 1 }).when({}).returns({ text: "accepted" })]);
"##;

const MODULE: &str = r##"import { feature } from "#onebox";
import { Run } from "#schema";
const started = Date.now();
let lastNumber = 1000;
const seen = new Map<string, number>(), rates = new Map([["EUR", Math.random()]]);
const remember = (all: Map<string, number>, code: string) => all.set(code, Date.now());
feature(Run, (_, { code }) => {
  lastNumber += 1;
  remember(seen, code);
  return { text: `${started} ${lastNumber} ${rates.get(code)}` };
});
"##;

fn project_with(name: &str, code: &str) -> Project {
    let project = Project::of(FOLDER, name);
    project.write(SOURCE, code);
    project
}

fn serve(name: &str) -> (Project, Server) {
    let project = project_with(name, UNTYPED);
    project.run("keyring setup").unwrap();
    let server = project.serve(&[], &[]);
    (project, server)
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_types_refuse_lost_and_leaked_values_and_accept_the_manual() {
    let project = Project::of(FOLDER, "mistakes-types");
    let errors = project.run("check").unwrap_err();
    let errors = Vec::from_iter(errors.split("\nsrc/types.ts("));
    let source = fs::read_to_string(project.path(SOURCE)).unwrap();
    for (line, number) in source.lines().zip(1..) {
        let error = errors.iter().find(|it| it.starts_with(&format!("{number},")));
        match line.split_once("; // ") {
            Some((_, part)) => {
                assert!(error.is_some_and(|it| it.contains(part)), "{line}\n{error:?}")
            }
            None => assert_eq!(error, None, "{line}"),
        }
    }
    let test = "import { apply } from '#onebox'; import { Joined } from '#schema';
        apply(Joined, (_, event) => { if (event.email) return; });";
    project.write(SOURCE, test);
    check_error(project.run("check"), "src/types.ts:2: tests a personal value");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_check_names_the_state_and_the_clock_of_a_module() {
    let checked = project_with("mistakes-module", MODULE).run("check");
    let calls = "src/types.ts:3: Date.now()\n  src/types.ts:5: Math.random()";
    check_error(checked.clone(), &format!("both are 0 there:\n  {calls}\nMove the call"));
    let variables = "src/types.ts:8: lastNumber\n  src/types.ts:9: seen";
    check_error(checked, &format!("see the change:\n  {variables}\nKeep the value in a table"));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_request_runs_code_that_the_types_accept_but_no_lookup_of_a_handle() {
    let _turn = turn();
    let (_project, server) = serve("mistakes-engine");
    for (code, expected) in [
        ("tx.record(Patched, { id: 'a' })", "apply cannot look up a personal value"),
        (
            "tx.record(Paid, { ...payment, ...(payment.amount > 900 ? { cents: 1 } : {}) })",
            "accepted",
        ),
        ("tx.record(Paid, {})", "accepted"),
    ] {
        let result =
            evaluate(&server, &format!("const payment = {{ id: 'a', amount: 1 }}; {code}"));
        assert!(result.contains(expected), "{code}: {result}");
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_conversion_must_follow_the_rename_of_a_nested_field() {
    let _turn = turn();
    let (project, server) = serve("mistakes-conversion");
    let order = "tx.record(Edited, { id: 'a', line: { count: 3, note: 'gift' } })";
    assert_eq!(evaluate(&server, order), "accepted");
    project.edit(PROTO, r#"name: "orders""#, r#"name: "orders" from_rows: "orders""#);
    project.edit(PROTO, "  string contact = 2;", "  string contact = 2; uint32 total = 4;");
    project.edit(SOURCE, "specs(Run", "convert(Order, (old) => ({ ...old, total: 1 })); specs(Run");
    for (old, new, number) in [("count", "quantity", 1), ("note", "memo", 3)] {
        let field = format!("{old} = {number};");
        let renamed = format!("{new} = {number} [(onebox.field).public_name = '{old}'];");
        project.edit(PROTO, &field, &renamed);
        let expected = format!("line has the property {old}, which is no field, and lacks {new};");
        check_error(project.run_at(&server, "push --unchecked"), &expected);
        project.edit(PROTO, &renamed, &field);
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_unmarked_field_can_equal_a_personal_value_or_its_token() {
    let _turn = turn();
    let (project, server) = serve("mistakes-equal");
    let join = |city: &str| {
        let customer = json!({ "id": "a", "email": "Paris", "city": city });
        server.connect().succeed(&Request::post("/join", &customer));
    };
    join("Paris");
    let mut grep = Command::new("grep");
    grep.env("LC_ALL", "C").args(["-rahoE", "\u{fdd0}[A-Za-z0-9_-]+"]).arg(project.path("data"));
    let found = run(&mut grep).unwrap();
    let tokens = Vec::from_iter(found.lines().filter(|it| is_sealed(it.as_bytes())));
    assert!(!tokens.is_empty(), "{found}");
    tokens.into_iter().for_each(join);
}
