//! Runs the service in TypeScript on the generic server: its data, its bundles and its project.

use std::fs;

use super::{TENANTS, open_and_continue, restore, run_at, unpack};
use crate::activation::Format;
use crate::answers::Origin;
use crate::commands::check_commands;
use crate::http::Client;
use crate::machine::Machine;
use crate::release::{Release, tests_of};
use crate::routes::check_exchanges;
use crate::strict_reader::StrictReader;

tests_of! { a8f1f152 A8F1F152:
    the_generic_server_has_its_verbs_and_flags,
    each_route_of_versions_works,
    a_pushed_service_continues,
    a_pushed_service_is_restored_and_continues_after_the_activation,
    a_bundle_is_pulled_rolled_back_and_pushed_with_its_specs,
    the_workload_of_a_bundle_runs_in_the_simulator,
    #[ignore = "needs node, esbuild and tsc; run tests/all"]
    the_project_is_checked_built_and_pushed,
}

fn the_generic_server_has_its_verbs_and_flags(release: Release) {
    check_commands(release, "onebox-server");
}

fn each_route_of_versions_works(release: Release) {
    let machine = unpack(release, "pushed");
    let node = machine.serve("serve");
    await_editions(&node.client(), ["second"; 2]);
    check_exchanges(release, "http-pushed.jsonl", &node.client());
}

fn a_pushed_service_continues(release: Release) {
    open_and_continue(&mut unpack(release, "pushed"), Origin::Same, Format::Kept);
}

fn a_pushed_service_is_restored_and_continues_after_the_activation(release: Release) {
    let mut machine = unpack(release, "pushed");
    restore(&machine, "ARCHIVE");
    open_and_continue(&mut machine, Origin::Restored, Format::Activated);
}

fn a_bundle_is_pulled_rolled_back_and_pushed_with_its_specs(release: Release) {
    let mut machine = unpack(release, "pushed");
    let node = machine.serve("serve");
    let client = node.client();
    await_editions(&client, ["second"; 2]);
    super::assert_has_metric(&client, "gauge onebox_pushed_version version");
    run_at(&machine, &client, "pull --out pulled.onebox");
    let read = |name| fs::read(machine.path(name)).expect("the bundle exists");
    assert!(read("pulled.onebox") == read("bundles/second.onebox"), "the bundles differ");

    run_at(&machine, &client, "rollback");
    await_editions(&client, ["first"; 2]);
    machine.set("ONEBOX_SERVICE", "pulled.onebox");
    run_at(&machine, &client, "push --unchecked --tenants acme");
    await_editions(&client, ["second", "first"]);
    let output = run_at(&machine, &client, "push");
    assert!(output.contains("specs passed") && !output.starts_with("0 "), "{output}");
    await_editions(&client, ["second"; 2]);
    StrictReader::of(release).check_node(&machine, "", "data");
}

fn the_workload_of_a_bundle_runs_in_the_simulator(release: Release) {
    let mut machine = Machine::new(release, "onebox");
    machine.copy_frozen("bundles/first.onebox", "bundle");
    machine.set("ONEBOX_SERVICE", "bundle");
    machine.run("simulate --seed 1 --seeds 1 --duration 1s --rate 20 --faults none");
}

fn the_project_is_checked_built_and_pushed(release: Release) {
    let mut machine = unpack(release, "pushed");
    let node = machine.serve("serve");
    await_editions(&node.client(), ["second"; 2]);
    machine.copy_frozen("typescript", "project");
    machine.set("ONEBOX_SERVICE", "project");
    machine.use_typescript_tools();
    // With this variable, a lock that the check would change is an error.
    machine.set("CI", "true");
    // The command checks the types, the specs, the locks and the open runs.
    run_at(&machine, &node.client(), "push");
    await_editions(&node.client(), ["project"; 2]);
    node.stop();
    machine.set("ONEBOX_SERVICE", "bundles/first.onebox");
    crate::real_release::open_again(&mut machine, "serve", Format::Kept, |node| {
        await_editions(&node.client(), ["project"; 2]);
    });
}

/// Waits until the tenants run these versions.
fn await_editions(client: &Client, editions: [&str; 2]) {
    for (tenant, edition) in TENANTS.into_iter().zip(editions) {
        client.of(tenant).await_value("/v1/edition", "/text", edition);
    }
}
