//! Projects as people have them: in a monorepo, with unit tests, and with a built site.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::json;

use super::nodes::{Addresses, Nodes};
use super::{Project, check_error};
use crate::setup::client::Request;

fn starter(test: &str, files: &[(&str, &str)]) -> Project {
    let project = Project::of("services/starter", test);
    for (file, text) in files {
        fs::create_dir_all(project.path(file).parent().unwrap()).unwrap();
        project.write(file, text);
    }
    project
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_project_in_a_monorepo_skips_old_tools_and_lists_its_inputs() {
    let project = starter(
        "monorepo",
        &[
            ("../node_modules/esbuild/package.json", r#"{"version": "0.21.5"}"#),
            ("../node_modules/typescript/package.json", r#"{"version": "5.6.3"}"#),
            ("../node_modules/.bin/esbuild", ""),
            ("../node_modules/.bin/tsc", ""),
            ("../prices/package.json", r#"{"main": "index.ts"}"#),
            ("../prices/index.ts", "export * from './vat.ts';"),
            ("../prices/vat.ts", "export const vat = 19;"),
            ("../prices/unused.ts", ""),
            ("src/vat.ts", "import { vat } from 'prices'; console.log(vat);"),
        ],
    );
    symlink("../prices", project.path("../node_modules/prices")).unwrap();
    project.run("check").unwrap();
    let shared = || {
        let inputs = project.run("build --inputs").unwrap();
        Vec::from_iter(
            inputs.lines().filter_map(|it| Some(it.split_once("/prices/")?.1.to_owned())),
        )
    };
    assert_eq!(shared(), ["index.ts", "package.json", "vat.ts"]);
    project.write("../prices/vat.ts", "export const = 19;");
    assert_eq!(shared(), ["package.json", "vat.ts"]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_bundle_has_the_specs_of_test_files_but_no_unit_tests() {
    let project = starter(
        "unit-tests",
        &[
            ("src/a.test.ts", "import test from 'node:test'; test('a', () => {});"),
            ("src/fixtures.ts", "export { test } from 'vitest';"),
            ("src/b.spec.ts", "import { test } from './fixtures.ts';\ntest('b', () => {});"),
            ("src/__tests__/c.ts", "// A test.\ndescribe('c', () => {});"),
            ("src/own.ts", "export { specs as test } from '#onebox';"),
            (
                "src/d.test.ts",
                "import { test } from './own.ts'; import { AddItem } from '#schema';\n\
          test(AddItem, (spec) => [spec('is kept').when({ name: 'Fig' }).returns({ item: 9n })]);",
            ),
        ],
    );
    let log = "console.log(name, process.env.NODE_ENV); const item";
    project.edit("src/add_item.ts", "const item", log);
    let report = project.run("spec").unwrap_err();
    assert!(report.contains(", 1 failed"), "{report}");
    assert_eq!(report.matches("is kept: Fig production\n").count(), 1, "{report}");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn call_reaches_a_method_without_a_route_once() {
    let project = starter("no-route", &[("calls", "AddItem {\"name\": \"Pear\"}")]);
    let route =
        "option (google.api.http) = {\n      post: \"/v1/items\"\n      body: \"*\"\n    };";
    project.edit("starter.proto", route, "");
    fs::remove_file(project.path("schema.lock")).unwrap();
    let server = project.serve(&[], &[]);
    let call = |words: &str| project.run_at(&server, &format!("call {words}"));
    for _ in 0..2 {
        assert_eq!(call("AddItem {\n\"name\":\"Fig\"} --key k").unwrap(), "{\"item\":\"1\"}\n");
        assert_eq!(call("--file calls --name calls").unwrap(), "{\"item\":\"2\"}\n");
    }
    check_error(call(r#"AddItem {"name":"Fig"}"#), "the service refused AddItem");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn each_node_serves_a_site_with_folders_and_a_large_picture() {
    let (project, addresses) =
        (starter("site", &[("web/docs/index.html", "docs")]), Addresses::default());
    let nodes = Nodes::start(&project, &addresses);
    let next = |it: &u64| Some(it.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    let noise = std::iter::successors(Some(1), next).map(|it| it.to_be_bytes()[0]);
    let picture = Vec::from_iter(noise.take(1_200_000));
    fs::write(project.path("web/team.JPEG"), &picture).unwrap();
    project.run_at(nodes.server(1), "push --unchecked").unwrap();
    for number in 0..3 {
        let mut connection = nodes.server(number).connect();
        assert_eq!(connection.request(&Request::get("/web/docs/")).body, b"docs");
        let moved = connection.request(&Request::get("/web/docs?a=1"));
        assert_eq!((moved.status, moved.header("location")), (307, Some("docs/?a=1")));
        let mut get = |tag: &str| {
            connection.request(&Request::get("/web/team.JPEG").with("if-none-match", tag))
        };
        let whole = get("\"other\"");
        assert!(whole.body == picture && whole.header("content-type") == Some("image/jpeg"));
        assert_eq!(get(whole.header("etag").unwrap()).status, 304);
    }
    nodes.await_equal_digests();
    project.run_at(nodes.server(0), "cluster add-partitions --total 3 --yes").unwrap();
    let tenant = json!({ "name": "third", "partition": 2 });
    addresses.send(0, &Request::post("/onebox/v1/tenants", &tenant));
    let add =
        Request::post("/v1/items", &json!({ "name": "Apple" })).with("Onebox-Tenant", "third");
    addresses.send(1, &add.with("Idempotency-Key", "apple"));
    project.run_at(nodes.server(2), "rollback").unwrap();
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_simulation_with_load_names_a_costly_feature() {
    let project = starter("costly", &[]);
    let simulate = || project.run("simulate --seed 1 --seeds 1 --duration 3s --with load").unwrap();
    assert!(!simulate().contains("costly"));
    let work = "for (let step = 0; step < 100_000; step++); const item";
    project.edit("src/add_item.ts", "const item", work);
    let summary = simulate();
    assert!(summary.contains("AddItem, over 10 ms each"), "{summary}");
}
