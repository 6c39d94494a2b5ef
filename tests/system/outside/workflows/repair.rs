//! Operators find and repair runs, and check a changed build.

use std::fs;
use std::process::Command;

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, command_of, exits_with};

use super::{Tenant, payments, serve, verb};
use crate::setup::client::Request;
use crate::setup::programs;
use crate::setup::server::example_binary;
use crate::turn;
use crate::world::assert_contains;

fn await_parked(node: &Server, count: usize) {
    let line = format!("onebox_workflows_stuck{{partition=\"0\"}} {count}\n");
    let metrics = || node.connect().request(&Request::get("/metrics")).body;
    await_condition(&line, || String::from_utf8_lossy(&metrics()).contains(&line));
}

#[test]
fn each_decision_needs_its_state() {
    let folder = TestFolder::new("workflows-decisions");
    let node = serve(payments(&[]), &folder.join("data"));
    let tenant = Tenant(&node, "default");
    let check = |action: &str, run: &str, code: i32, words: &str| {
        tenant.check(&format!("workflows {action} {run}"), code, words)
    };
    let runs = ["a"; 3].map(|account| tenant.start_payout(account));
    let [retried, skipped, abandoned] = &runs;
    check("show", "99", 1, "has no run 99");
    assert_contains(check("show", retried, 0, "sleep (pending)"), r#"{"account":"a"}"#);
    check("retry", retried, 1, "is not parked");
    check("skip", retried, 1, "no failed compensation");
    let timers = tenant.check("timers", 0, &format!("ends a sleep of run {retried}"));
    tenant.check(&format!("timers cancel {}", &timers[..32]), 1, "needs this timer");

    tenant.freeze("a", true);
    runs.iter().for_each(|run| drop(check("cancel", run, 0, "accepted")));
    await_parked(&node, 3);
    assert_contains(tenant.send(Request::get("/onebox/v1/admin/cluster")), "workflows retry --all");
    tenant.check("workflows --state parked", 0, "account a is frozen");
    tenant.check("workflows list --state running", 0, "none");
    check("cancel", retried, 1, "is parked");
    let stale = json!({ "action": "skip", "run": skipped, "nextEntry": "1" });
    let refused = node.connect().request(&Request::post("/onebox/v1/admin/workflows", &stale));
    assert_contains(refused.json(), "has changed meanwhile");

    exits_with(0, &mut verb(&node, "pause"));
    tenant.freeze("a", false);
    check("skip", skipped, 0, "accepted");
    check("retry", skipped, 1, "has an earlier decision");
    check("abandon", abandoned, 0, "accepted");
    check("retry", "--all", 0, "runs to retry: 1;");
    exits_with(0, &mut verb(&node, "resume"));
    runs.iter().for_each(|run| tenant.ends_with(run, "ABORTED"));
    assert_eq!(tenant.counter("released"), 1);
    check("show", abandoned, 0, "without its compensations");
    check("cancel", retried, 1, "has ended");
    await_parked(&node, 0);
}

/// Sends many calls in one stream.
fn call_all(node: &Server, folder: &TestFolder, lines: impl Iterator<Item = String>) {
    fs::write(folder.join("calls"), String::from_iter(lines)).unwrap();
    exits_with(0, verb(node, "call --stream").stdin(fs::File::open(folder.join("calls")).unwrap()));
}

/// There are more runs than any page has.
#[test]
fn the_check_names_the_runs_that_a_changed_build_parks() {
    let (_turn, folder) = (turn(), TestFolder::new("workflows-upgrade"));
    let (data, file, copy) = (folder.join("data"), folder.join("journals"), folder.join("changed"));
    // A step of the copy has another name. This saves the compilation of a second service.
    exits_with(0, Command::new("cp").arg(example_binary("payments")).arg(&copy));
    let rename = ["-i", "s/hold the payout/keep the payout/g"];
    exits_with(0, Command::new("sed").args(rename).arg(&copy).env("LC_ALL", "C"));
    let settings = [("ONEBOX_PARTITIONS", "2")];
    let changed = || command_of(&[], &copy.to_string_lossy(), &settings);

    let node = serve(payments(&settings), &data);
    let tenant = Tenant(&node, "default");
    call_all(&node, &folder, (0..510).map(|_| "Payout {\"account\":\"a\"}\n".to_owned()));
    Tenant(&node, "acme").create_in(0).start_payout("a");
    Tenant(&node, "globex").create_in(1).post("/v1/reminders", json!({ "after": "9999s" }));
    assert_eq!(tenant.check("workflows --json", 0, "Payout").lines().count(), 510);
    tenant.check("workflows", 0, "there are older runs");
    assert_contains(exits_with(0, &mut verb(&node, "workflows check")), "unfinished runs: 512");
    Tenant(&node, "acne").check("workflows check", 1, "acne");
    let report = exits_with(1, changed().args(["workflows", "check", "--at", &node.url()]));
    for words in ["run 1 of the tenant acme", "`keep the payout`", "511 of 512"] {
        assert_contains(&report, words);
    }
    exits_with(0, verb(&node, "workflows save --distinct").arg(&file));
    let from_file = ["workflows", "check", "--from", file.to_str().unwrap()];
    assert_contains(exits_with(1, changed().args(from_file)), "1 of 2");
    let saved = fs::read(&file).unwrap();
    fs::write(&file, &saved[..saved.len() - 9]).unwrap();
    assert_contains(exits_with(1, payments(&[]).args(from_file)), "line 4: not a whole journal");
    node.stop();

    let node = serve(changed(), &data);
    call_all(&node, &folder, (1..=210).map(|run| format!("ApprovePayout {{\"run\":{run}}}\n")));
    let parked = || exits_with(0, &mut verb(&node, "workflows --state parked --json"));
    await_condition("the approved runs are parked", || parked().lines().count() == 210);
    node.stop();

    let node = serve(payments(&settings), &data);
    let tenant = Tenant(&node, "default");
    tenant.check("workflows retry --all", 0, "runs to retry: 210;");
    (1..=210).for_each(|run| tenant.ends_with(&run.to_string(), ""));
    assert_eq!([tenant.counter("held"), tenant.counter("paid-out")], [510, 210]);
}

#[test]
#[ignore = "needs Chromium; run tests/all"]
fn the_console_shows_cancels_and_retries_a_run_in_chromium() {
    let mut script = programs::in_chromium("outside/workflows/console.mjs");
    let (_turn, folder) = (turn(), TestFolder::new("workflows-console"));
    let node = serve(payments(&[]), &folder.join("data"));
    let tenant = Tenant(&node, "default");
    tenant.start_payout("<img src=x>");
    tenant.freeze("<img src=x>", true);
    tenant.approve(&tenant.start_payout("a"));
    tenant.ends_with("2", "");
    exits_with(0, script.arg(node.url()));
    tenant.ends_with("1", "ABORTED");
}
