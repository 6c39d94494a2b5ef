//! The checks that all fixtures of the service `library` share: their keys, their waiting work, and
//! the activation of the newest format.

mod copies;
mod data_directories;

use serde_json::json;

pub(crate) use self::data_directories::listen_for_webhook;
use crate::activation::{Format, activate, select_format};
use crate::answers::{Origin, compare_answers, compare_logs};
use crate::http::Client;
use crate::machine::{Machine, Process, eventually};
use crate::release::E124071;
use crate::strict_reader::StrictReader;

/// The tenants that have rows, timers, waiting messages and a subscription.
const TENANTS: [&str; 2] = ["acme", "moved"];

fn unpack(fixture: &str) -> Machine {
    Machine::open(E124071, "library", fixture)
}

/// Serves `./data`, compares it with the records of the release, and completes its waiting work.
/// Returns the running node.
pub(crate) fn open_and_continue(machine: &mut Machine, origin: Origin, format: Format) -> Process {
    // Log time stays in 2021, because it follows no leap of more than 180 days by default.
    let node = machine.serve("serve");
    select_format(machine, "data", format);
    compare_answers(machine, &node.client(), origin);
    compare_logs(machine, "data");
    check_keys(machine, &node.client());
    node.stop();
    continue_work(machine, origin)
}

pub(crate) fn continue_restored(machine: &mut Machine) {
    activate(machine);
    continue_work(machine, Origin::Restored).stop();
}

pub(crate) fn continue_restored_town(machine: &mut Machine) {
    data_directories::complete_town(machine, Origin::Restored).stop();
}

/// Continues the fixture `cut`, which has no waiting work.
pub(crate) fn add_audit(machine: &mut Machine) {
    let node = machine.serve("serve");
    node.client().call("POST /v1/audits", "{}");
    node.client().await_value("/v1/summary", "/counters/audits", "4");
}

/// Lets log time reach the present, and completes the waiting work. Returns the running node.
fn continue_work(machine: &mut Machine, origin: Origin) -> Process {
    let (billing, _folder) = start_billing(machine);
    machine.set("ONEBOX_CLOCK_LEAP_DAYS_MAX", "100000");
    let node = machine.serve("serve");
    if origin == Origin::Restored {
        machine.run("resume");
    }
    node.client().call("POST /onebox/v1/tenants", r#"{"name": "later"}"#);
    complete_work(machine, &node.client(), &billing.client(), "data");
    node
}

/// Stops a node that serves `./data`. Without an activation, the previous release must read it.
pub(crate) fn finish(machine: &Machine, node: Process, format: Format) {
    if format == Format::Kept {
        StrictReader::of_previous_release().check_node(machine, "", "data");
    }
    node.stop();
    if format == Format::Kept {
        StrictReader::of_previous_release().check_folder(&machine.path("data"));
    }
}

pub(crate) fn check_keys(machine: &Machine, client: &Client) {
    let keys = machine.read_json("keys.json");
    for (key, tenant, status) in [
        ("clerk", "acme", 200),
        ("clerk", "moved", 403),
        ("expired", "acme", 401),
        ("revoked", "acme", 401),
    ] {
        let token = format!("Bearer {}", keys[key].as_str().expect("a key is text"));
        let response = client.of(tenant).with("Authorization", &token).send("GET /v1/books", "");
        let response = response.expect("the node responds");
        assert_eq!(response.status, status, "the key {key} for {tenant}: {}", response.body);
        assert!(status != 401 || response.header("www-authenticate").is_some());
    }
}

/// Starts the destination of the waiting fines, and gives its address to later nodes.
pub(crate) fn start_billing(machine: &mut Machine) -> (Process, Machine) {
    let other = Machine::new(E124071, "billing");
    let billing = other.serve("serve");
    for tenant in TENANTS {
        billing.client().call("POST /onebox/v1/tenants", &json!({ "name": tenant }).to_string());
    }
    machine.set("ONEBOX_SERVICES", &format!("billing=http://{}", billing.client().address));
    (billing, other)
}

/// Completes the work of a cluster whose log time is the present.
pub(crate) fn complete_work(machine: &Machine, library: &Client, billing: &Client, at: &str) {
    library.of("later").await_value("/v1/books", "/books/0/isbn", "66");
    for tenant in TENANTS {
        complete_tenant(&library.of(tenant), &billing.of(tenant));
    }
    machine.run(&format!("migrate switch --at {at}"));
    machine.run(&format!("migrate finish --wipe-after 1s --at {at}"));
    for tenant in TENANTS {
        let library = library.of(tenant);
        library.await_value("/onebox/v1/admin/rows?table=checkouts", "/rows/1/row/initial", "b");
        library.await_value("/onebox/v1/admin/rows?table=loans", "/rows", json!([]));
    }
    assert_is_erased(library);
}

fn complete_tenant(library: &Client, billing: &Client) {
    // One fine has waited in the outbox, and two have waited for their timers.
    library.await_value("/v1/summary", "/counters/charges", "3");
    billing.await_value("/v1/debts/ann", "/cents", 100);
    billing.await_value("/v1/debts/bernd", "/cents", 50);
    billing.call("POST /v1/debts/ann:pay", r#"{"cents": 20}"#);
    library.await_value("/v1/summary", "/counters/cents", "20");
    let counters = &library.call("GET /v1/summary", "")["counters"];
    assert_ne!(counters["audits"], "3", "the repeating timer has fired");

    // The stored script gives this member no days, so the fine follows at once.
    library.call("POST /v1/books/3:lend", r#"{"member": ""}"#);
    library.await_value("/v1/summary", "/counters/charges", "4");

    let visit = library.call("POST /v1/visits", r#"{"book": 1}"#);
    assert_eq!(visit["visits"], "2", "the stored module continues the canvas");

    let pulled = library.call("POST /onebox/v1/subscriptions/labels:pull", r#"{"wait": 60}"#);
    assert_eq!(pulled["events"][0]["data"]["isbn"], "22", "the first book was acknowledged");
    let ack = json!({ "ack": pulled["ack"] }).to_string();
    library.call("POST /onebox/v1/subscriptions/labels:ack", &ack);
}

/// Continues the compacted streams of the release. The command compares each result with the rows.
pub(crate) fn compact_again(machine: &Machine, partitions: usize) {
    // The checkpoints must be from after the migration, whose last step may be pending.
    let output = eventually(|| {
        machine.run("backup --to ARCHIVE");
        machine.try_run("archive compact")
    });
    assert_eq!(output.matches("compacted stream").count(), partitions, "{output}");
}

/// Checks that the tenant `erased` has no rows, and that its name stays blocked.
pub(crate) fn assert_is_erased(library: &Client) {
    eventually(|| match library.of("erased").send("GET /v1/books", "")? {
        response if response.status == 404 => Ok(()),
        response => Err(format!("the erased tenant exists: {response:?}")),
    });
    let created = library.try_call("POST /onebox/v1/tenants", r#"{"name": "erased"}"#);
    assert!(created.as_ref().is_err_and(|error| error.contains("status 4")), "{created:?}");
}
