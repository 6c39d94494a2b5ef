//! Services that exist in both languages.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread;

use serde_json::json;
use test_harness::{await_condition, number_from};

use super::nodes::{Addresses, Nodes, TENANTS};
use super::{Project, check_error, run};
use crate::cluster::membership::SetOnDrop;
use crate::setup::client::{Request, number, text};
use crate::setup::server::command;
use crate::turn;

const CORE: &str = "AddLocations MoveLocation ContinueMove GetMove ListLocations AddProducts \
    GetProduct ListProducts UpdateStock GetStock Reserve SetReserveScript Fulfill Cancel \
    ContinueRelease";

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_examples_pass_their_checks() {
    let _turn = turn();
    for service in [
        "services/inventory",
        "services/ledger",
        "examples/payments",
        "tests/system/typescript/effects",
    ] {
        let project = Project::of(service, "examples");
        project.run("check").unwrap();
        project.run("simulate --seed 1 --seeds 2 --duration 5s --jobs 1").unwrap();
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_inventory_passes_the_specs_of_the_rust_build() {
    let _turn = turn();
    let project = Project::of("services/inventory", "against");
    let server = project.serve(&["--specs"], &[]);
    let url = server.url();
    let report = run(command(&[]).args(["spec", "--against", &url]).args(CORE.split(' '))).unwrap();
    assert!(report.contains("306 passed"), "{report}");
}

/// Adds two units in each round, and sells one of them or cancels its reservation.
fn trade(addresses: &Addresses, tenant: &str, rounds: &AtomicUsize, is_done: &AtomicBool) {
    let mut sent = 0;
    let mut post = |path: &str, body| {
        sent += 1;
        let request = Request::post(path, &body).with("Onebox-Tenant", tenant);
        addresses.send(sent, &request.keyed(sent.to_string()))
    };
    post("/v1/locations", json!({ "locations": [{ "name": "A", "children": [{ "name": "B" }] }] }));
    post("/v1/products", json!({ "skus": ["GPU"] }));
    for round in (0..).take_while(|_| !is_done.load(Relaxed)) {
        let stock = post("/v1/locations/2/stock", json!({ "product": 3, "change": 2 }));
        assert_eq!(number(&stock["onHand"]), 2 * (round + 1) - round / 2);
        let lines = json!([{ "sku": "GPU", "quantity": 1 }]);
        let reserved = post(
            "/v1/reservations",
            json!({ "code": format!("R{round}"), "location": 1, "lines": lines }),
        );
        let path = format!("/v1/reservations/{}", text(&reserved["reservation"]));
        match round % 2 {
            0 => post(&format!("{path}:cancel"), json!({})),
            _ => post(
                &format!("{path}:fulfill"),
                json!({ "picks": [{ "location": 2, "product": 3, "quantity": 1 }] }),
            ),
        };
        rounds.fetch_add(1, Relaxed);
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_rust_inventory_takes_over_and_hands_back_under_load() {
    let (_turn, addresses) = (turn(), &Addresses::default());
    let project = &Project::of("services/inventory", "takeover");
    let mut nodes = Nodes::start(project, addresses);
    let (rounds, is_done) = (&AtomicUsize::new(0), &AtomicBool::new(false));
    let await_load = || {
        let goal = rounds.load(Relaxed) + number_from("ONEBOX_TEST_RESPONSES", 150) as usize / 3;
        await_condition("the clients get responses", || rounds.load(Relaxed) >= goal);
    };
    let archive = nodes.archive();
    let rust = |words: &str| run(command(&[]).args(words.split(' ')).current_dir(project.path("")));
    let replay = |nodes: &Nodes| {
        rust(&format!("backup --to {archive} --at http://{}", nodes.server(0).address())).unwrap();
        eprint!("{}", rust(&format!("replay --from {archive}")).unwrap());
    };
    thread::scope(|scope| {
        let _done = SetOnDrop(is_done);
        for tenant in TENANTS {
            scope.spawn(move || trade(addresses, tenant, rounds, is_done));
        }
        await_load();
        replay(&nodes);
        for number in 0..3 {
            nodes.take(number).stop();
            nodes.start_node(number, command(&[]));
            await_load();
            if number == 0 {
                project.write("src/more.ts", "console.log(1);");
                check_error(project.run_at(nodes.server(1), "push --unchecked"), "Rust");
            }
        }
        for number in 0..3 {
            nodes.take(number).stop();
            nodes.start_node(number, nodes.generic_server());
            await_load();
        }
        project.run_at(nodes.server(0), "push --unchecked").unwrap();
        await_load();
    });
    nodes.await_equal_digests();
    replay(&nodes);
    rust(&format!("archive verify --from {archive}")).unwrap();
}
