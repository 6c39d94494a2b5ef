//! Opens the fixtures whose active bundle has edition 2026. A node serves their data without the
//! script, and a push of the upgraded project continues the service.

use std::fs;

use serde_json::{Value, json};

use crate::answers::{Origin, compare_answers_below, compare_digests, compare_logs};
use crate::http::Client;
use crate::machine::{Machine, Process, eventually, output_of};
use crate::payments::{self, run_at};
use crate::provider::Provider;
use crate::release::{A8F1F152, R226E0D70};

const WAY_OUT: &str = "run `onebox upgrade` of release 0.4.0";
const TENANTS: [&str; 2] = ["acme", "moved"];

fn pushed() -> Machine {
    Machine::open_with_bundle(A8F1F152, "first", "pushed")
}

fn converting() -> Machine {
    Machine::open_with_bundle(R226E0D70, "converted", "converting")
}

#[test]
fn a_node_with_a_bundle_of_runtime_1_serves_its_data_and_erases_a_tenant() {
    let machine = pushed();
    let node = serve_only_data(&machine, "second", ["GET /v1/notes", "POST /v1/counters/a:count"]);
    let held = select(&machine, &node.client(), "select value from counters where name = 'held'");
    assert_eq!(held[0]["value"].to_string().trim_matches('"'), "3");

    machine.run("tenant erase moved --rows-only --yes");
    eventually(|| match node.client().of("moved").send("GET /onebox/v1/events", "")? {
        response if response.status == 404 => Ok(()),
        response => Err(format!("the erased tenant exists: {response:?}")),
    });
}

#[test]
fn a_node_with_a_bundle_of_runtime_2_serves_its_data_and_erases_a_person() {
    let machine = converting();
    let methods = ["GET /v1/members/1", "POST /v1/places/pool:visit"];
    let node = serve_only_data(&machine, "converted", methods);
    let addresses = || select(&machine, &node.client(), "select email from members order by id");
    let with_first =
        |first| json!([first, "", "", "dora@club.example"].map(|it| json!({"email": it})));
    assert_eq!(addresses(), with_first("ann@club.example"));

    let receipt = machine.run("person erase 1 --yes --tenant acme");
    assert!(receipt.contains("key destroyed") && !receipt.contains("STILL IN"), "{receipt}");
    assert_eq!(addresses(), with_first(""));
}

#[test]
fn no_activation_ends_the_way_back_unless_the_push_needs_it() {
    let machine = pushed();
    let node = machine.serve("serve");
    let activate = format!("cluster format activate --at http://{}", node.client().address);
    let refusal = machine.try_run(&activate).expect_err("the code is outdated");
    assert!(refusal.contains("push the upgraded project first"), "{refusal}");
    assert!(!refusal.contains("repeat the command"), "{refusal}");
    let status = machine.try_run("cluster status --at data").unwrap_or_else(|text| text);
    assert!(status.contains("this release cannot run the pushed code"), "{status}");
}

/// Starts a node, and checks that it serves its data, refuses methods, and names the way out.
fn serve_only_data(machine: &Machine, active_bundle: &str, methods: [&str; 2]) -> Process {
    compare_digests(machine, "verification.txt", &machine.run("archive verify"));
    let node = machine.serve("serve");
    let client = node.client();
    compare_answers_below("/onebox/", machine, &client, Origin::Same);
    compare_logs(machine, "data");
    for line in methods {
        let body = if line.starts_with("POST") { "{}" } else { "" };
        let response = client.of("acme").send(line, body).expect("the node responds");
        assert!(response.status == 503 && response.body.contains(WAY_OUT), "{response:?}");
    }
    let problem = eventually(|| {
        let overview = client.try_get("/onebox/v1/admin/cluster")?;
        let mut problems = overview["problems"].as_array().into_iter().flatten();
        let problem = problems.find(|problem| problem["kind"] == "codeOutdated");
        problem.cloned().ok_or_else(|| format!("the console lacks the problem: {overview}"))
    });
    assert!(problem["advice"].as_str().is_some_and(|it| it.contains(WAY_OUT)), "{problem}");

    run_at(machine, &client, "pull --out pulled.onebox");
    let read = |name: &str| fs::read(machine.path(name)).expect("the bundle exists");
    let is_same = read("pulled.onebox") == read(&format!("bundles/{active_bundle}.onebox"));
    assert!(is_same, "the pulled bundle differs from the pushed one");
    node
}

/// Returns the rows of a query for the tenant `acme`.
fn select(machine: &Machine, client: &Client, query: &str) -> Value {
    let mut sql = machine.command(&format!("sql --json --tenant acme --at {}", client.address));
    let output = output_of(sql.arg(query)).expect("the query succeeds");
    serde_json::from_str(&output).unwrap_or_else(|error| panic!("{error}: {output}"))
}

#[test]
fn due_timers_runs_and_calls_wait_without_attempts() {
    for mut machine in [pushed(), converting()] {
        wait_for_years(&mut machine, &Provider::start()).stop();
    }
}

/// Ends the pause, lets all timers become due, and checks that the waiting work is unchanged.
fn wait_for_years(machine: &mut Machine, provider: &Provider) -> Process {
    machine.set("ONEBOX_ENDPOINTS", &format!("provider=http://{}", provider.address));
    let read_work = |node: &Process| {
        TENANTS.map(|tenant| {
            let client = node.client().of(tenant);
            let get = |path| client.call(&format!("GET /onebox/v1/admin/{path}"), "");
            let [timers, runs, calls] = ["timers", "workflows", "outside-calls"].map(get);
            json!([timers["timers"], runs["runs"], calls["calls"]])
        })
    };
    let node = machine.serve("serve");
    let before = read_work(&node);
    machine.run("resume");
    node.stop();

    machine.set("ONEBOX_CLOCK_LEAP_DAYS_MAX", "100000");
    let node = machine.serve("serve");
    // Each leader logs entries at the present time, and could fire timers between them.
    for partition in 0..2 {
        let tenant = json!({ "name": format!("later-{partition}"), "partition": partition });
        node.client().call("POST /onebox/v1/tenants", &tenant.to_string());
    }
    machine.run("backup --to later.backup");
    assert_eq!(read_work(&node), before);
    assert!(provider.requests().is_empty(), "the node has called the provider");
    node
}

#[test]
#[ignore = "needs node, esbuild and tsc; run tests/all"]
fn work_that_has_waited_for_years_continues_after_the_push() {
    let mut machine = pushed();
    let provider = Provider::start();
    let node = wait_for_years(&mut machine, &provider);
    payments::push(&mut machine, &node.client());
    payments::finish_too_late(&[node]);
    assert!(provider.requests().is_empty(), "a call was sent after its deadline");
}
