//! The checks that all fixtures of the service `payments` share, in Rust and in TypeScript.
//!
//! `scripts/fixtures/payments.sh` explains the ids of the runs. Each fixture is paused.

mod fixtures;
mod typescript;

use std::fs;

use serde_json::{Value, json};

pub(crate) use self::typescript::{push, push_and_continue};
use crate::activation::{Format, activate, select_format};
use crate::answers::{Origin, compare_answers, compare_logs, compare_outputs};
use crate::http::Client;
use crate::machine::{Machine, Process};
use crate::metrics;
use crate::provider::{Provider, give_up_calls};
use crate::release::Release;
use crate::strict_reader::StrictReader;

/// The tenants with waiting work. The second one has moved to an added partition.
const TENANTS: [&str; 2] = ["acme", "moved"];

fn unpack(release: Release, fixture: &str) -> Machine {
    Machine::open(release, "payments", fixture)
}

/// Starts the three nodes of the fixture `placed`.
pub(crate) fn serve_placed(machine: &mut Machine) -> [Process; 3] {
    machine.set("ONEBOX_REPLICAS", "2");
    // A node that starts late must not cause a move.
    machine.set("ONEBOX_REBALANCE_INTERVAL_MS", "600000");
    machine.serve_cluster(|machine, node| machine.set("ONEBOX_ZONE", &format!("zone-{node}")))
}

/// Replaces the data directory of a fixture by a restored one.
pub(crate) fn restore(machine: &Machine, source: &str) {
    fs::remove_dir_all(machine.path("data")).expect("the fixture has a data directory");
    machine.run(&format!("restore --from {source} --data data"));
}

/// Runs a verb on the node of a client.
#[track_caller]
pub(crate) fn run_at(machine: &Machine, client: &Client, line: &str) -> String {
    machine.run(&format!("{line} --at http://{}", client.address))
}

/// Serves `./data`, compares it with the records of the release, and completes its waiting work.
fn open_and_continue(machine: &mut Machine, origin: Origin, format: Format) {
    // Log time stays in 2021, because it follows no leap of more than 180 days by default.
    let node = machine.serve("serve");
    select_format(machine, "data", format);
    compare_answers(machine, &node.client(), origin);
    compare_outputs(machine, &node.client());
    compare_logs(machine, "data");
    node.stop();

    let node = continue_work(machine);
    let reader = StrictReader::of_previous_release();
    if format == Format::Kept {
        select_format(machine, "data", format);
        reader.check_node(machine, "", "data");
    }
    node.stop();
    if format == Format::Kept {
        reader.check_folder(&machine.path("data"));
    }
}

pub(crate) fn continue_restored(machine: &mut Machine) {
    activate(machine);
    continue_work(machine).stop();
}

/// Continues the backup of a cluster, whose log time may have leapt to the present.
pub(crate) fn continue_restored_late(machine: &mut Machine) {
    machine.set("ONEBOX_CLOCK_LEAP_DAYS_MAX", "100000");
    let node = machine.serve("serve");
    select_format(machine, "data", Format::Activated);
    machine.run("resume");
    give_up_calls(machine, &node.client(), TENANTS, 1);
    node.stop();
    // The read has begun again, with a deadline of 30 days.
    machine.set("ONEBOX_CLOCK_AHEAD_SECONDS", &(31 * 24 * 3_600).to_string());
    finish_with(&[machine.serve("serve")], "UNKNOWN");
}

/// Completes the waiting work of `./data`, whose log time is in 2021. Returns the running node.
fn continue_work(machine: &mut Machine) -> Process {
    let provider = Provider::start();
    machine.set("ONEBOX_ENDPOINTS", &format!("provider=http://{}", provider.address));
    let node = machine.serve("serve");
    let client = node.client();
    repeat_imports(machine, &client);
    repeat_webhook(machine, &client);
    assert!(provider.requests().is_empty(), "the pause lasts");
    machine.run("resume");
    for tenant in TENANTS {
        continue_in_time(&client.of(tenant));
    }
    node.stop();

    machine.set("ONEBOX_CLOCK_LEAP_DAYS_MAX", "100000");
    let node = machine.serve("serve");
    for client in TENANTS.map(|tenant| node.client().of(tenant)) {
        await_counters(&client, &[("paid-out", 1), ("released", 2)]);
        await_end_of_runs(&client);
        assert_eq!(pull_notes(&client), ["a"], "the lease has expired");
    }
    assert_calls_were_made_once(machine, &provider);
    node
}

/// Completes the waiting work of a cluster whose log time has passed all deadlines of 2021.
pub(crate) fn finish_too_late(nodes: &[Process]) {
    finish_with(nodes, "DEADLINE_EXCEEDED");
}

fn finish_with(nodes: &[Process], refusal: &str) {
    for tenant in TENANTS {
        retry_parked_run(&nodes[0].client().of(tenant));
    }
    for node in nodes {
        for client in TENANTS.map(|tenant| node.client().of(tenant)) {
            client.await_value("/v1/payments/9", "/refusal", refusal);
            await_counters(&client, &[("released", 3)]);
            await_end_of_runs(&client);
        }
    }
}

/// Imports the files of the release again, with one further row.
fn repeat_imports(machine: &Machine, client: &Client) {
    let rows = machine.read("rows.csv") + "imported\n";
    fs::write(machine.path("rows.csv"), rows).expect("the folder is writable");
    for tenant in TENANTS {
        let run = |line| run_at(machine, client, &format!("{line} --tenant {tenant}"));
        let summary = run("import Count rows.csv --if-seen continue");
        assert!(summary.contains("1 imported, 3 imported earlier"), "{summary}");
        run("call --name lines --file lines.txt");
        await_counters(&client.of(tenant), &[("imported", 3), ("other", 1), ("lines", 2)]);
    }
    assert_has_metric(client, "counter onebox_import_rows_total outcome=repeated");
}

fn repeat_webhook(machine: &Machine, client: &Client) {
    for (id, notices) in [("evt_1", 1), ("evt_2", 2)] {
        let line =
            format!("webhook send ReceiveDispute --file dispute.json --id {id} --tenant acme");
        run_at(machine, client, &line);
        assert_eq!(client.of("acme").call("GET /v1/disputes/dp_1", "")["notices"], notices);
    }
    assert_has_metric(client, "counter onebox_incoming_webhooks_total outcome=repeated");
}

fn assert_has_metric(client: &Client, metric: &str) {
    let page = client.send("GET /metrics", "").expect("the node responds").body;
    assert!(metrics::has(&page, metric), "the {metric} is missing:\n{page}");
}

/// Completes the work of a tenant that has a deadline.
fn continue_in_time(client: &Client) {
    assert_eq!(client.call("POST /v1/payouts/1:approve", "{}")["wasOpen"], true);
    retry_parked_run(client);
    client.await_value("/v1/payouts/1", "/response/name", "paid-out");
    client.await_value("/v1/payments/9", "/charge", "ch_1");
    client.await_value("/v1/releases/10", "/response/holds/0/id", "h_1");
    client.await_value("/v1/tallies/11", "/response/value", "3");
    assert_eq!(pull_notes(client), ["c"], "one note is leased, and one is acknowledged");
}

fn retry_parked_run(client: &Client) {
    client.call("POST /v1/freezes", r#"{"account": "cleo", "isFrozen": false}"#);
    client.call("POST /onebox/v1/admin/workflows", r#"{"action": "retry", "run": "5"}"#);
}

/// Returns the next texts of the parallel subscription, and acknowledges them.
fn pull_notes(client: &Client) -> Vec<Value> {
    let route = "POST /onebox/v1/subscriptions/notes";
    let pulled = client.call(&format!("{route}:pull"), r#"{"wait": 60, "lease": 600}"#);
    client.call(&format!("{route}:ack"), &json!({ "ack": pulled["ack"] }).to_string());
    let events = pulled["events"].as_array().into_iter().flatten();
    events.map(|event| event["data"]["text"].clone()).collect()
}

/// Waits until no run is open, and checks that no step has run twice.
fn await_end_of_runs(client: &Client) {
    for state in ["running", "compensating", "parked"] {
        client.await_value(
            &format!("/onebox/v1/admin/workflows?state={state}"),
            "/runs",
            json!([]),
        );
    }
    let counters = [("held", 3), ("reminded", 1), ("called", 3), ("done", 2), ("payments", 1)];
    await_counters(client, &counters);
}

fn await_counters(client: &Client, counters: &[(&str, u32)]) {
    for (name, value) in counters {
        client.await_value(&format!("/v1/counters/{name}"), "/value", value.to_string());
    }
}

fn assert_calls_were_made_once(machine: &Machine, provider: &Provider) {
    let mut requests = provider.requests();
    requests.sort_by(|one, other| one.text.cmp(&other.text));
    let expected = [
        "DELETE /v1/holds/h_1",
        "DELETE /v1/holds/h_1",
        "GET /v1/cards/acme/holds?status=open",
        "GET /v1/cards/moved/holds?status=open",
        "POST /v1/charges amount=500&card=acme&reference=9",
        "POST /v1/charges amount=500&card=moved&reference=9",
    ];
    assert_eq!(Vec::from_iter(requests.iter().map(|it| &it.text)), expected);
    // The release has listed the calls that were waiting.
    let listed = machine.read("outputs.jsonl");
    for request in &requests[2..] {
        assert!(listed.contains(&format!("{:?}", request.key)), "{} has a new key", request.text);
    }
}
