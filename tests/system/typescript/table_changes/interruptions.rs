//! Pushes and rollbacks whose command ends early.

use serde_json::{Value, json};
use test_harness::{Server, await_condition};

use super::{CODE, COUNTS, NOTES, PROTO, notes, sql, write};
use crate::setup::client::Request;
use crate::turn;
use crate::typescript::{Project, check_error};

/// The replay of so many events takes much longer than the end of a command.
const EVENTS: u64 = 4_000;

fn versions(server: &Server) -> Value {
    server.connect().succeed(&Request::get("/onebox/v1/admin/versions"))
}

pub(super) fn is_filling(server: &Server) -> bool {
    versions(server)["filling"].is_string()
}

/// Kills a command once its fill has begun.
pub(super) fn abandon(project: &Project, server: &Server, words: &str) {
    let mut command = project.command(&[]);
    let mut running = command.args(words.split(' ')).args(["--at", &server.url()]).spawn().unwrap();
    await_condition("the fill begins", || {
        is_filling(server) || running.try_wait().unwrap().is_some()
    });
    let _ = running.kill();
    running.wait().unwrap();
}

fn await_stop(server: &Server) {
    await_condition("the console shows the stopped fill", || {
        let overview = server.connect().succeed(&Request::get("/onebox/v1/admin/cluster"));
        overview["problems"].to_string().contains("fillStopped")
    });
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_cluster_replays_and_switches_without_the_command() {
    let (_turn, project) = (turn(), notes("abandoned-push"));
    let serve = || project.serve(&["--data", "data"], &[("ONEBOX_PARTITIONS", "2")]);
    let server = serve();
    let create = json!({ "name": "acme", "partition": 0 });
    server.connect().succeed(&Request::post("/onebox/v1/tenants", &create));
    let send = |to: &Server, it: Request| to.connect().succeed(&it.with("Onebox-Tenant", "acme"));
    (0..EVENTS).step_by(500).for_each(|id| drop(send(&server, write(id, 499, "first"))));
    project.run_at(&server, "tenant move acme --to-partition 1").unwrap();
    send(&server, write(0, 0, "moved"));
    let first = versions(&server)["serving"].clone();

    project.edit(PROTO, "message Note {", COUNTS);
    let count =
        "rows.counts.put({ id, writes: (rows.counts.get(id)?.writes ?? 0) + 1 }); rows.tags";
    project.edit(CODE, "  rows.tags", count);
    abandon(&project, &server, "push --unchecked");
    server.kill();
    let server = serve();
    let has_counts = || {
        let query = sql("SELECT sum(writes) FROM counts").with("Onebox-Tenant", "acme");
        server.connect().send(&query).unwrap().status == 200
    };
    await_condition("the cluster switches", has_counts);
    assert_eq!(send(&server, sql("SELECT sum(writes) FROM counts"))["rows"], json!([[EVENTS + 1]]));

    abandon(&project, &server, "rollback");
    await_condition("the cluster switches back", || versions(&server)["serving"] == first);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_failed_fill_waits_for_the_next_command() {
    let (_turn, project) = (turn(), notes("stopped-fills"));
    let failure = "if (title === 'odd') throw new Error('odd');";
    project.edit(CODE, "  rows.notes.put", &format!("{failure} rows.notes.put"));
    let server = project.serve(&[], &[("ONEBOX_PARTITIONS", "2")]);
    let send = |request: Request| server.connect().succeed(&request);
    (0..EVENTS).step_by(500).for_each(|id| drop(send(write(id, 499, "first"))));
    send(write(0, 0, "last"));

    project.edit(PROTO, NOTES, &format!("{NOTES} from_events: true"));
    project.edit(CODE, "=== 'odd'", "=== 'last'");
    abandon(&project, &server, "push --unchecked --accept-loss=notes");
    await_stop(&server);
    let fill = server.connect().succeed(&Request::get("/onebox/v1/admin/fill"));
    assert!(fill["partitions"].to_string().contains(r#""state":"failed""#), "{fill}");
    let refusal = project.run_at(&server, "push --unchecked --accept-loss=notes").unwrap_err();
    assert!(
        refusal.contains("apply fails on Written") && refusal.contains("cancelled"),
        "{refusal}"
    );

    project.edit(CODE, "=== 'last'", "=== 'never'");
    project.run_at(&server, "push --unchecked --accept-loss=notes").unwrap();
    // The previous key cannot hold both rows.
    project.edit(PROTO, NOTES, r#"name: "notes" key: ["id", "title"]"#);
    project.edit(CODE, "notes.get(id)", "notes.byId(id).toArray()[0]");
    project.run_at(&server, "push --unchecked").unwrap();
    send(write(0, 0, "odd"));
    abandon(&project, &server, "rollback");
    await_stop(&server);
    project.edit(CODE, "?? ''", "?? 'none'");
    check_error(
        project.run_at(&server, "push --unchecked"),
        "a push of the running version cancels",
    );
    project.edit(CODE, "?? 'none'", "?? ''");
    let printed = project.run_at(&server, "push --unchecked").unwrap();
    assert!(
        printed.contains("cancelled the unfinished rollback") && !is_filling(&server),
        "{printed}"
    );
}

/// The fill of one row is so short that its switch often overtakes the cancellation.
#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_successful_rollback_leaves_the_earlier_version_at_any_moment_of_a_push() {
    let (_turn, project) = (turn(), notes("overtaken-rollback"));
    let server = project.serve(&[], &[("ONEBOX_PARTITIONS", "2")]);
    server.connect().succeed(&write(0, 0, "first"));
    let first = versions(&server)["serving"].clone();
    project.edit(PROTO, NOTES, &format!(r#"{NOTES} index: {{ fields: ["shelf"] }}"#));
    for _ in 0..4 {
        abandon(&project, &server, "push --unchecked");
        await_condition("the switch does not refuse it", || {
            project.run_at(&server, "rollback").is_ok()
        });
        assert_eq!(versions(&server)["serving"], first);
    }
}
