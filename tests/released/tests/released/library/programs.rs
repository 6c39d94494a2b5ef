//! Runs the frozen programs: the specs and locks of the services, their workload and loads, the
//! module, and the generated clients. The build has already compiled the list of the API.

use std::fs;
use std::process::Command;

use crate::machine::{Machine, output_of};
use crate::release::E124071;

/// Runs `check_specs` on a copy of a service's folder, and checks that its `apply.lock` stays.
fn check_specs(program: &str, folder: &str) {
    let mut machine = Machine::new(E124071, program);
    machine.copy_frozen(folder, "service");
    machine.set("CARGO_MANIFEST_DIR", "service");
    // With this variable, a lock that the check would change is an error.
    machine.set("CI", "true");
    machine.run("");
}

#[test]
fn the_specs_the_module_and_apply_lock_of_the_library_pass() {
    check_specs("check-library", "service");
}

#[test]
fn the_specs_and_apply_lock_of_the_billing_pass() {
    check_specs("check-billing", "service/billing");
}

#[test]
fn the_workload_runs_in_the_simulator() {
    Machine::new(E124071, "library")
        .run("simulate --seed 1 --seeds 1 --duration 2s --rate 20 --faults none");
}

#[test]
fn the_workload_and_the_batch_function_run_on_a_node() {
    let machine = Machine::new(E124071, "library");
    let node = machine.serve("serve");
    let at = node.client().address;
    machine.run(&format!("stress --at {at} --requests 50 --clients 2 --seconds 100"));
    node.client().call("POST /v1/books", r#"{"isbn": "11", "pages": 1}"#);
    let mut run = machine.command(&format!("function run --at {at}"));
    assert_eq!(
        output_of(run.arg(E124071.frozen("service/function/wall.wasm"))),
        Ok("11\n".to_owned())
    );
}

#[test]
fn the_load_runs_in_a_demo() {
    Machine::new(E124071, "library").run("demo --duration 1s --rate 20 --manual");
}

#[test]
fn the_scenario_runs_in_a_demo() {
    let mut machine = Machine::new(E124071, "library");
    machine.set("PROGRAM", "town");
    let output = machine.run("demo --duration 1s");
    assert!(output.contains("the fine is charged once"), "{output}");
}

#[test]
#[ignore = "needs node; run tests/all"]
fn the_javascript_client_and_its_program_work() {
    check_client("typescript", "node", "mjs");
}

#[test]
#[ignore = "needs python3; run tests/all"]
fn the_python_client_and_its_program_work() {
    check_client("python", "python3", "py");
}

/// Runs a program with the client of the release, and then with a client of this build.
fn check_client(language: &str, interpreter: &str, extension: &str) {
    let machine = Machine::new(E124071, "library");
    let node = machine.serve("serve");
    for name in ["library", "program"].map(|name| format!("{name}.{extension}")) {
        fs::copy(E124071.frozen("clients").join(&name), machine.path(&name))
            .expect("the file exists");
    }
    for tenant in ["released", "regenerated"] {
        node.client().call("POST /onebox/v1/tenants", &format!(r#"{{"name": "{tenant}"}}"#));
        let mut program = Command::new(interpreter);
        program.current_dir(machine.path("")).env("PYTHONDONTWRITEBYTECODE", "1");
        program
            .args([&format!("program.{extension}"), &format!("http://{}", node.client().address)]);
        output_of(program.arg(tenant)).unwrap_or_else(|error| {
            panic!("{interpreter} fails with the {tenant} client:\n{error}")
        });
        fs::remove_file(machine.path(&format!("library.{extension}"))).expect("the file exists");
        machine.run(&format!("client {language}"));
    }
}
