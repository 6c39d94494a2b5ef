//! The checks that the fixtures of the service `rental` share, in Rust and in TypeScript.
//!
//! `scripts/fixtures/rental.sh` explains the ids. Of the customers Ann (1), Bob (2), Cleo (3) and
//! Dora (4), the release has erased Bob and Cleo. Each fixture with waiting work is paused.

mod fixtures;
mod logins;
mod programs;
mod rolling;

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

pub(crate) use self::logins::log_in_again;
use crate::activation::{Format, select_format};
use crate::answers::{Origin, compare_answers, compare_logs, compare_outputs};
use crate::http::Client;
use crate::machine::{Machine, Process, eventually};
use crate::payments::run_at;
use crate::provider::{Provider, give_up_calls};
use crate::real_release;
use crate::release::F01E182C;
use crate::strict_reader::StrictReader;

/// The second tenant has moved to another partition.
const TENANTS: [&str; 2] = ["acme", "moved"];

/// Unpacks a fixture, and selects the program and the settings that it needs.
fn unpack(fixture: &str) -> Machine {
    match fixture {
        "node" | "copy" | "cluster" => Machine::open(F01E182C, "rental", fixture),
        _ => Machine::open_with_bundle(F01E182C, "first", fixture),
    }
}

/// Starts the fixture `cluster`. Later commands use the keyring of its last node.
pub(crate) fn serve_cluster(machine: &mut Machine) -> [Process; 3] {
    machine.serve_cluster(|machine, node| {
        machine.set("ONEBOX_KEYRING", &format!("node-{node}-keys"));
        machine.set("ONEBOX_MASTER_KEY", &format!("file:node-{node}-keys/master.key"));
    })
}

fn use_provider(machine: &mut Machine) -> Provider {
    let provider = Provider::start();
    machine.set("ONEBOX_ENDPOINTS", &format!("provider=http://{}", provider.address));
    provider
}

/// Serves `./data`, compares it with the records of the release, and completes its waiting work.
/// `more` checks the parts that only this fixture has, before the pause ends.
fn open_and_continue(machine: &mut Machine, format: Format, more: impl FnOnce(&Machine, &Client)) {
    let provider = use_provider(machine);
    // Log time stays in 2021, because it follows no leap of more than 180 days by default.
    let node = machine.serve("serve");
    let client = node.client();
    select_format(machine, "data", format);
    compare_answers(machine, &client, Origin::Same);
    // Each verb of the generic server loads the bundle, so one format is enough for these.
    if format == Format::Kept {
        compare_outputs(machine, &client);
        compare_logs(machine, "data");
    }
    more(machine, &client);
    repeat_inputs(machine, &client);
    assert!(provider.requests().is_empty(), "the pause lasts");
    continue_in_time(&client);
    node.stop();

    let node = fire_timers(machine, &provider);
    let reader = StrictReader::of(F01E182C);
    if format == Format::Kept {
        reader.check_node(machine, "", "data");
    }
    node.stop();
    if format == Format::Kept {
        reader.check_folder(&machine.path("data"));
    }
    real_release::open_again(machine, "serve", format, |node| await_end(&node.client()));
}

/// Completes the waiting work of a restored node.
pub(crate) fn continue_restored(machine: &mut Machine) {
    let provider = use_provider(machine);
    let node = machine.serve("serve");
    repeat_inputs(machine, &node.client());
    continue_in_time(&node.client());
    node.stop();
    fire_timers(machine, &provider);
}

/// Like [`continue_restored`], for data whose log time has reached the present.
pub(crate) fn continue_restored_late(machine: &mut Machine) {
    let provider = use_provider(machine);
    let node = machine.serve("serve");
    machine.run("resume");
    give_up_calls(machine, &node.client(), TENANTS, 0);
    continue_late(machine, &node.client(), &provider);
}

/// Waits until the pushed version of the fixture `filling` serves.
pub(crate) fn await_fill(client: &Client) {
    eventually(|| match client.try_get("/onebox/v1/admin/versions")? {
        versions if versions["filling"].is_null() => Ok(()),
        versions => Err(format!("the fill has not ended: {versions}")),
    });
}

/// Sends the webhook, the import and the repair of the release again. None may count twice.
fn repeat_inputs(machine: &Machine, client: &Client) {
    for line in [
        "webhook send ReceiveNotice --file notice.json --id evt_1 --tenant acme",
        "import Count counts.csv --tenant moved",
        "repair repair.json --reason again --yes --tenant moved",
    ] {
        run_at(machine, client, line);
    }
}

/// Resumes the work, and completes the part that has a deadline.
fn continue_in_time(client: &Client) {
    client.call("POST /onebox/v1/admin/resume", "{}");
    for client in TENANTS.map(|tenant| client.of(tenant)) {
        for run in [9, 10] {
            client.call(&format!("POST /v1/rentals/{run}:confirm"), "{}");
        }
        // The stored timer has the same key.
        client.call("POST /v1/customers/4:remind", r#"{"topic": "replacing", "delay": "86400s"}"#);
        for (run, end) in [(8, "rented"), (9, "rented"), (10, "unreachable")] {
            client.await_value(&format!("/v1/rentals/{run}"), "/response/text", end);
        }
        client.await_value("/v1/counters/charged", "/value", 1);
        assert_eq!(client.call("POST /v1/probes/greet", "{}")["text"], "hello ann");
        let pulled = client.call("POST /onebox/v1/subscriptions/tools:pull", r#"{"wait": 60}"#);
        assert_eq!(pulled["events"][0]["data"]["name"], "saw", "{pulled}");
    }
}

/// Lets log time reach the present. Checks that each call has the key that the release gives it.
fn fire_timers(machine: &mut Machine, provider: &Provider) -> Process {
    machine.set("ONEBOX_CLOCK_LEAP_DAYS_MAX", "100000");
    let node = machine.serve("serve");
    await_end(&node.client());
    assert_eq!(received_calls(provider), released_calls(machine));
    node
}

fn await_end(client: &Client) {
    let counters =
        json!({ "charged": 1, "rented": 2, "unreachable": 1, "expired": 1, "replacing": 1 });
    await_counters(client, &counters);
}

/// Resumes the work after all its deadlines.
fn continue_late(machine: &Machine, client: &Client, provider: &Provider) {
    client.call("POST /onebox/v1/admin/resume", "{}");
    await_counters(
        client,
        &json!({ "declined": 1, "unreachable": 1, "expired": 3, "replaced": 1 }),
    );
    let released = released_calls(machine);
    for call in received_calls(provider) {
        assert!(released.contains(&call), "{call:?} has a new key");
    }
}

/// Waits until no run is open, and each tenant has exactly these counters besides the common ones.
/// Each timer and each end of a run adds 1 to a counter.
fn await_counters(client: &Client, more: &Value) {
    for tenant in TENANTS {
        let client = client.of(tenant);
        client.await_value("/onebox/v1/admin/workflows?state=running", "/runs", json!([]));
        let mut expected = more.as_object().expect("the counters are an object").clone();
        let common = [("imported", 2), ("repaired", 5), ("sent", 1)].into_iter();
        let timers = [("living", 1), ("erased", 1), ("monthly", 1)];
        let webhooks = (tenant == "acme").then_some(("noticed", 1));
        let counters = common.chain(timers).chain(webhooks);
        expected.extend(counters.map(|(name, value)| (name.to_owned(), json!(value))));
        eventually(|| {
            let list = client.try_get("/v1/counters")?;
            let rows = list["counters"].as_array().into_iter().flatten();
            let name = |row: &Value| row["name"].as_str().expect("a name is text").to_owned();
            let mut found = Map::from_iter(rows.map(|row| (name(row), row["value"].clone())));
            // The next time of this timer can pass during the test.
            if found.get("monthly").is_some_and(|count| *count == 2) {
                found["monthly"] = json!(1);
            }
            if found == expected { Ok(()) } else { Err(format!("{tenant} has {list}")) }
        });
    }
}

/// An outside call, as a provider receives it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Call {
    text: String,
    key: String,
}

/// Returns the calls that the provider of the release has received.
fn released_calls(machine: &Machine) -> BTreeSet<Call> {
    let parse = |line: &Value| Call { text: text(&line["text"]), key: text(&line["key"]) };
    read_lines(machine, "provider.jsonl").iter().map(parse).collect()
}

/// Also checks that no call has arrived twice.
fn received_calls(provider: &Provider) -> BTreeSet<Call> {
    let requests = provider.requests();
    let count = requests.len();
    let calls = requests.into_iter().map(|it| Call { text: it.text, key: it.key });
    let calls = BTreeSet::from_iter(calls);
    assert_eq!(calls.len(), count, "a call is repeated: {calls:?}");
    calls
}

fn read_lines(machine: &Machine, file: &str) -> Vec<Value> {
    let parse = |line: &str| serde_json::from_str(line).expect("each line is JSON");
    machine.read(file).lines().map(parse).collect()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text")).to_owned()
}
