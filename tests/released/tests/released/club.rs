//! The checks that the fixtures of the service `club` share, in Rust and in TypeScript.
//!
//! `scripts/fixtures/club.sh` explains the ids. Each fixture is paused. Of the members Ann (1),
//! Bob (2), Cleo (3) and Dora (4), the release has erased Bob and Cleo.

mod fixtures;
mod typescript;

use std::collections::BTreeSet;

use serde_json::json;

pub(crate) use self::typescript::{push_and_continue, push_restored};
use crate::activation::{Format, activate, select_format};
use crate::answers::{Origin, compare_answers, compare_digests, compare_logs, compare_outputs};
use crate::http::Client;
use crate::machine::{Machine, eventually};
use crate::provider::{Provider, Request, give_up_calls};
use crate::release::Release;
use crate::strict_reader::StrictReader;

/// The tenants with waiting work. The second one has moved to another partition.
const TENANTS: [&str; 2] = ["acme", "moved"];
const ANN: &str = "ann@club.example";

/// The fate of the waiting mails after `resume`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mails {
    Sent,
    Parked,
}

fn unpack(release: Release, fixture: &str) -> Machine {
    Machine::open(release, "club", fixture)
}

/// Serves `./data`, compares it with the records of the release, and completes its waiting work.
/// `more` continues the parts that only this fixture has.
fn open_and_continue(
    machine: &mut Machine,
    origin: Origin,
    format: Format,
    more: impl FnOnce(&Machine, &Client),
) {
    // Log time stays in 2021, because it follows no leap of more than 180 days by default.
    let node = machine.serve("serve");
    select_format(machine, "data", format);
    compare_answers(machine, &node.client(), origin);
    compare_outputs(machine, &node.client());
    compare_logs(machine, "data");
    node.stop();
    let mails = continue_work(machine, (format, Mails::Sent), more);
    assert_mails_were_sent_once(machine, &mails);
}

pub(crate) fn activate_and_continue(machine: &mut Machine) {
    activate(machine);
    let mails = continue_work(machine, (Format::Activated, Mails::Sent), |_, _| {});
    assert_mails_were_sent_once(machine, &mails);
}

/// Continues a staging copy, which has lost the personal values.
pub(crate) fn continue_restored_staging(machine: &mut Machine) {
    let node = machine.serve("serve");
    select_format(machine, "data", Format::Activated);
    machine.run("resume");
    node.stop();
    fire_timers(machine, Format::Activated, "");
}

/// Completes the waiting work of `./data`, whose log time is in 2021. Returns the sent mails.
fn continue_work(
    machine: &mut Machine,
    (format, mails): (Format, Mails),
    more: impl FnOnce(&Machine, &Client),
) -> Vec<Request> {
    let provider = Provider::start();
    machine.set("ONEBOX_ENDPOINTS", &format!("provider=http://{}", provider.address));
    let node = machine.serve("serve");
    let client = node.client();
    for tenant in TENANTS {
        check_lookups(&client.of(tenant));
    }
    assert!(provider.requests().is_empty(), "the pause lasts");
    client.call("POST /onebox/v1/admin/resume", "{}");
    if mails == Mails::Parked {
        give_up_calls(machine, &client, TENANTS, 0);
    }
    for tenant in TENANTS {
        wake_runs(&client.of(tenant));
    }
    more(machine, &client);
    for tenant in TENANTS {
        assert_eq!(client.of(tenant).call("DELETE /v1/members/4", ""), true);
    }
    node.stop();
    fire_timers(machine, format, ANN);
    provider.requests()
}

/// Applies the archived entries again, and replays their requests.
fn verify_archive(machine: &Machine) {
    compare_digests(machine, "verification.txt", &machine.run("archive verify"));
    // The runs of Ann now store handles in their journals. A replay skips those of erased Bob.
    let report = machine.try_run("replay").expect_err("the runs differ");
    assert!(report.contains("Welcome: other events (4)"), "{report}");
    assert!(report.contains("differences: 4;"), "{report}");
}

/// Sends the awaited signals, and waits until each run is parked. Their code has seen personal values
/// as text, and would now get handles.
fn wake_runs(client: &Client) {
    for run in [7, 8] {
        client.call(&format!("POST /v1/welcomes/{run}:confirm"), "{}");
    }
    client.await_value("/onebox/v1/admin/workflows?state=running", "/runs", json!([]));
    for run in 5..=8 {
        let run = client.call(&format!("GET /onebox/v1/admin/workflows?run={run}"), "");
        assert_eq!(run["state"], "parked", "{run}");
        assert!(run["problem"].as_str().is_some_and(|it| it.contains("`abandon`")), "{run}");
    }
}

/// Checks that the unique index has the address of Ann, and lacks that of Bob.
fn check_lookups(client: &Client) {
    let sign_up = |email| json!({ "email": email, "locker": "new" }).to_string();
    let taken = client.try_call("POST /v1/members", &sign_up(ANN));
    assert!(taken.as_ref().is_err_and(|error| error.contains("AddressTaken")), "{taken:?}");
    let bob = client.call("POST /v1/members", &sign_up("bob@club.example"));
    assert_eq!(bob["email"], "bob@club.example");
}

/// Lets log time reach the present, and checks the bills and the stored bytes. Only Ann can still
/// have an address.
fn fire_timers(machine: &mut Machine, format: Format, address_of_ann: &str) {
    machine.set("ONEBOX_CLOCK_LEAP_DAYS_MAX", "100000");
    // A timer catches up by one time in each heartbeat.
    machine.set("ONEBOX_HEARTBEAT_MS", "10");
    let node = machine.serve("serve");
    for client in TENANTS.map(|tenant| node.client().of(tenant)) {
        await_bills(&client, address_of_ann);
        assert_addresses(&client, [address_of_ann, "", "", ""]);
    }
    let reader = StrictReader::of_previous_release();
    if format == Format::Kept {
        reader.check_node(machine, "", "data");
    }
    node.stop();
    if format == Format::Kept {
        reader.check_folder(&machine.path("data"));
    }
}

#[track_caller]
fn assert_addresses(client: &Client, expected: [&str; 4]) {
    let address = |id| client.call(&format!("GET /v1/members/{id}"), "")["email"].take();
    assert_eq!([1, 2, 3, 4].map(address), expected);
}

/// Waits until the monthly timer has fired for each month since 2021, and the others have skipped
/// their missed times.
fn await_bills(client: &Client, address_of_ann: &str) {
    for (period, address) in [("month", address_of_ann), ("week", ""), ("day", "")] {
        client.await_value(&format!("/v1/accounts/{period}"), "/email", address);
    }
    let bills = |period| client.call(&format!("GET /v1/accounts/{period}"), "")["bills"].as_u64();
    for period in ["week", "day"] {
        // Noon can pass during the test.
        assert!(matches!(bills(period), Some(1 | 2)), "{:?} bills of a {period}", bills(period));
        let due = next_bill(client, period);
        assert!(due.contains("T03:00:00"), "{due} is not noon in Tokyo");
    }
    eventually(|| {
        let due = next_bill(client, "month");
        let number = |range: std::ops::Range<usize>| due[range].parse::<u64>().expect("a number");
        let [year, month, day] = [0..4, 5..7, 8..10].map(number);
        let noon_in_berlin = if (3..=9).contains(&month) { "T10:00:00" } else { "T11:00:00" };
        // While the timer catches up, it is due at once.
        let is_on_calendar = day >= 28 && due[10..].starts_with(noon_in_berlin);
        match bills("month") {
            Some(bills) if is_on_calendar && bills == (year - 2021) * 12 + month - 1 => Ok(()),
            bills => Err(format!("{bills:?} monthly bills precede {due}")),
        }
    });
}

/// Returns the time at which the timer of a period is due.
fn next_bill(client: &Client, period: &str) -> String {
    let page = client.call("GET /onebox/v1/admin/timers", "");
    let mut timers = page["timers"].as_array().into_iter().flatten();
    let due = timers.find(|it| it["data"]["period"] == period).and_then(|it| it["due"].as_str());
    due.unwrap_or_else(|| panic!("the timer of each {period} is missing in {page}")).to_owned()
}

/// Checks that only the waiting mail to Ann is sent in each tenant, with the key of the release.
fn assert_mails_were_sent_once(machine: &Machine, mails: &[Request]) {
    assert_eq!(mails.len(), TENANTS.len());
    let released = machine.read("call-keys.txt");
    let mut keys = BTreeSet::from_iter(released.lines());
    for Request { text, key, headers } in mails {
        assert_eq!(headers["x-member"], "1");
        assert_eq!(text, "POST /v1/mails since=86400&tags=fee%2C12.50&to=ann%40club.example");
        assert!(keys.remove(&key[..]), "the key {key} is new or repeated");
    }
}
