//! Runs the frozen programs: the specs and the locks of both services, their workloads, the module
//! and the bundles. The build has already compiled the service in Rust and the list of the API.

use std::fs;
use std::process::Command;

use super::unpack;
use crate::commands::check_commands;
use crate::machine::{Machine, output_of};
use crate::payments::run_at;
use crate::real_release;
use crate::release::F01E182C;
use crate::routes::check_exchanges;

const SIMULATE: &str = "simulate --seed 1 --seeds 1 --duration 2s --rate 20 --faults none \
    --nodes 1 --without all";

#[test]
fn the_specs_the_lock_and_the_module_pass() {
    let mut machine = Machine::new(F01E182C, "check-rental");
    machine.copy_frozen("service", "service");
    machine.copy_frozen("service/function", "function");
    machine.set("CARGO_MANIFEST_DIR", "service");
    // With this variable, a lock that the check would change is an error.
    machine.set("CI", "true");
    machine.run("");
    machine.set("PROGRAM", "check-rental-function");
    machine.run("");
}

#[test]
fn the_workload_in_rust_runs_in_the_simulator() {
    Machine::new(F01E182C, "rental").run(SIMULATE);
}

#[test]
fn the_load_runs_in_a_demo() {
    Machine::without_keyring(F01E182C).run("demo --duration 1s --rate 20 --manual");
}

#[test]
fn the_batch_function_runs() {
    let machine = unpack("node");
    machine.copy_frozen("service/function/visit.wasm", "visit.wasm");
    let node = machine.serve("serve");
    assert_eq!(run_at(&machine, &node.client(), "function run visit.wasm --tenant acme"), "saw\n");
}

#[test]
fn each_route_of_a_node_with_data_works() {
    let machine = unpack("node");
    let node = machine.serve("serve");
    check_exchanges(F01E182C, "http-node.jsonl", &node.client());
}

#[test]
fn each_route_of_the_generic_server_works() {
    let machine = unpack("pushed");
    let node = machine.serve("serve");
    check_exchanges(F01E182C, "http-pushed.jsonl", &node.client());
}

#[test]
fn the_generic_server_has_its_verbs_and_flags() {
    check_commands(F01E182C, "onebox-server");
}

#[test]
fn the_bundle_passes_its_specs_and_its_workload() {
    let mut machine = Machine::new(F01E182C, "onebox");
    machine.copy_frozen("bundles/first.onebox", "bundle");
    machine.set("ONEBOX_SERVICE", "bundle");
    machine.run("spec");
    machine.run(SIMULATE);
}

#[test]
#[ignore = "needs node, esbuild and tsc; run tests/all"]
fn the_project_builds_unchanged_and_its_changes_are_pushed() {
    let mut machine = unpack("pushed");
    let node = machine.serve("serve");
    machine.copy_frozen("typescript", "project");
    machine.set("ONEBOX_SERVICE", "project");
    machine.use_typescript_tools();
    // With this variable, a lock that the check would change is an error.
    output_of(machine.command("check").env("CI", "true")).expect("the project passes");

    // The fixture has the first change.
    change_project(&machine, "1-dropped");
    machine.run("build");
    change_project(&machine, "2-filled");
    let acme = node.client().of("acme");
    run_at(&machine, &acme, "push --yes");
    let repair = "repair project/repairs/customers.ts --reason a --yes --tenant acme";
    run_at(&machine, &acme, repair);
    acme.await_value("/onebox/v1/admin/rows?table=shelves", "/rows/0/row/tools", 3);
    acme.await_value("/v1/counters/customers", "/value", 4);
    node.stop();

    // The format is still that of the release, so the release must run the new bundle.
    machine.set("ONEBOX_SERVICE", "bundles/first.onebox");
    if real_release::select(&mut machine) {
        let node = machine.serve("serve");
        assert_eq!(
            node.client().of("acme").call("POST /v1/counters/customers:count", "")["value"],
            5
        );
    }
}

fn change_project(machine: &Machine, change: &str) {
    machine.copy_frozen(&format!("changes/{change}/rows.ts"), "project/src");
    let file = machine.path("project/rental.proto");
    let mut sed = Command::new("sed");
    sed.arg("-f").arg(F01E182C.frozen(&format!("changes/{change}/schema.sed")));
    fs::write(&file, output_of(sed.arg(&file)).expect("sed runs")).expect("the folder is writable");
}
