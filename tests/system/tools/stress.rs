//! `stress` loads tenants of its own, and checks their rows.

use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::json;
use test_harness::{Server, TestFolder, command_of, transcript};

use crate::node::endless_requests::ENDLESS_SERVICE;
use crate::setup::client::Request;
use crate::setup::server::{InventoryServer, command};

#[test]
fn stress_uses_its_own_tenants_and_reports_a_violated_invariant() {
    let _turn = crate::turn();
    let folder = TestFolder::new("stress");
    let data = folder.join("data");
    let server = Server::start(&data, &[]);
    let stress = |mut command: Command, options: &str| {
        command.args(["stress", "--seconds", "600", "--at", &server.address().to_string()]);
        transcript(command.arg("--check-at").arg(&data).args(options.split(' ')))
    };

    let started = Instant::now();
    let (code, output) = stress(command(&[]), "--requests 401 --rate 250 --clients 8");
    assert_eq!(code, Some(0), "{output}");
    assert!(started.elapsed() >= Duration::from_millis(1_600), "the rate is a limit: {output}");
    assert!(output.contains("the invariants of the workload hold"), "{output}");
    let total = output.lines().find(|line| line.starts_with(" total")).expect("there is a total");
    let cells: Vec<&str> = total.split_whitespace().collect();
    assert!(cells[5] != "0" && cells[6] == "0" && cells[7] != "-", "{output}");
    let tenant = output.split(' ').nth(3).expect("the first line names a tenant");
    let events = |tenant: &str, query: &str| {
        let request = Request::get(format!("/onebox/v1/events{query}"));
        server.connect().succeed(&request.with("Onebox-Tenant", tenant))["events"].take()
    };
    // The workload updates stock only after it has received the ids of products.
    assert_ne!(events(tenant, "?type=StockUpdated"), json!([]));
    assert_eq!(events("default", ""), json!([]));

    // This workload adds a product with the name `default`. Its check rejects every product.
    let (code, output) = stress(command_of(&[], ENDLESS_SERVICE, &[]), "--requests 1 --tenants 1");
    assert_eq!(code, Some(1), "{output}");
    let tenant = output.split(' ').nth(3).expect("the first line names a tenant");
    assert!(output.contains(&format!("in tenant {tenant}: found {tenant}")), "{output}");

    for options in ["--clients 10001", "--tenants 1001", "--rate 0"] {
        assert_eq!(stress(command(&[]), options).0, Some(2), "{options}");
    }
}
