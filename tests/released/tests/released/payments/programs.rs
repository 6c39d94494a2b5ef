//! Runs the specs, the locks, the saved journals and the workload of the service in Rust, and the
//! requests that need its data.

use super::unpack;
use crate::machine::Machine;
use crate::release::{Release, tests_of};
use crate::routes::check_exchanges;

tests_of! { a8f1f152 A8F1F152:
    the_specs_and_apply_lock_pass,
    the_saved_runs_of_both_languages_can_continue,
    the_workload_runs_in_the_simulator,
    each_route_and_header_works,
}

tests_of! { r226e0d70 R226E0D70:
    each_route_and_header_works,
}

fn the_specs_and_apply_lock_pass(release: Release) {
    let mut machine = Machine::new(release, "check-payments");
    machine.copy_frozen("service", "service");
    machine.set("CARGO_MANIFEST_DIR", "service");
    // With this variable, a lock that the check would change is an error.
    machine.set("CI", "true");
    machine.run("");
}

fn the_saved_runs_of_both_languages_can_continue(release: Release) {
    for fixture in ["waiting", "pushed"] {
        Machine::new(release, "check-payments-journals").with_fixture(fixture).run("");
    }
}

fn the_workload_runs_in_the_simulator(release: Release) {
    Machine::new(release, "payments")
        .run("simulate --seed 1 --seeds 1 --duration 2s --rate 20 --faults none");
}

fn each_route_and_header_works(release: Release) {
    let machine = unpack(release, "waiting");
    let node = machine.serve("serve");
    check_exchanges(release, "http-waiting.jsonl", &node.client());
}
