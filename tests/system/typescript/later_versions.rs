//! Each part of a node follows a push, although the node has started with an earlier version.

use std::process::Command;

use serde_json::json;
use test_harness::{Server, await_condition};

use super::nodes::{Addresses, Nodes};
use super::pushes::{PROTO, add_method, count};
use super::{Project, check_error, run};
use crate::setup::client::{Request, text};
use crate::turn;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn secrets_samples_exports_and_compaction_use_the_pushed_schema() {
    let (_turn, addresses) = (turn(), &Addresses::default());
    let project = &Project::of("services/starter", "later");
    let mut nodes = Nodes::start(project, addresses);
    let (at, archive) = (nodes.server(0).url(), nodes.archive());
    let operate = |words| project.run_at(nodes.server(0), words).unwrap();
    let with_first = |words: String| run(nodes.generic_server().args(words.split(' '))).unwrap();
    add_method(project, 2);
    let secret = "[(onebox.field) = { secret: true }]";
    project.edit(PROTO, "Count2Request {", &format!("Count2Request {{ string pin = 2 {secret};"));
    project.edit("src/count2.ts", "const id", "if (!name) return {};\nconst id");
    operate("push --unchecked");
    operate("cluster add-partitions --total 3 --yes");
    project.edit(PROTO, secret, "");
    project.edit(PROTO, "edition: 2027", "edition: 2027 newest_version: 2");
    operate("push --unchecked");
    operate("rollback");
    for name in ["", "public-name"] {
        addresses
            .send(0, &Request::post("/v1/count2", &json!({ "name": name, "pin": "secret-pin" })));
    }
    let is_stored =
        |text| run(Command::new("grep").args(["-rq", text]).arg(project.0.join("node-0"))).is_ok();
    await_condition("the request is stored", || is_stored("public-name"));
    assert!(!is_stored("secret-pin"));
    let events = addresses.send(1, &Request::get("/onebox/v1/events"));
    assert!(events.to_string().contains("public-name"), "{events}");

    with_first(format!("export --out rows.db --at {at}"));
    run(Command::new("grep").args(["-q", "counters2"]).arg(project.path("rows.db"))).unwrap();
    with_first(format!("backup --to {archive} --at {at}"));
    let compacted = with_first(format!("archive compact --from {archive}"));
    assert!(compacted.contains("1 rows"), "{compacted}");

    // Without a leader, the node must not answer with the routes of the first version.
    (0..3).for_each(|number| nodes.take(number).kill());
    let alone = Server::run_until_it_listens(nodes.cluster.node_command(0, nodes.generic_server()));
    assert_eq!(alone.connect().request(&count(2)).code(), "UNAVAILABLE");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_push_follows_further_events_and_keeps_open_runs() {
    let _turn = turn();
    let source = &Project::of("services/starter", "source");
    let project = &Project::of("tests/system/typescript/effects", "follower");
    let followed = source.serve(&[], &[]);
    followed.connect().succeed(&Request::post("/v1/items", &json!({ "name": "Apple" })));
    let server = &project
        .serve(&[], &[("ONEBOX_SERVICES", &format!("starter=http://{}", followed.address()))]);
    std::fs::copy(source.path(PROTO), project.path("imports/starter.proto")).unwrap();
    project.edit("effects.proto", "import ", "import \"starter.proto\";\nimport ");
    project.edit("effects.proto", "rpc ", "rpc See(starter.v1.ItemAdded) returns (Empty);\nrpc ");
    let code = r##"import { feature } from "#onebox";
        import { Noted, See } from "#schema";
        feature(See, (tx, { name }) => {
          tx.record(Noted, { text: `${name} of ${tx.caller().service()?.service}` });
          return {};
        });"##;
    project.write("src/see.ts", code);
    let stamp = "(StampRequest) returns (Run) {";
    let route = r#"option (google.api.http) = { post: "/v1/stamps" body: "*" };"#;
    project.edit("effects.proto", stamp, &[stamp, route].concat());
    project.edit("effects.proto", "import ", "import \"google/api/annotations.proto\";\nimport ");
    let wait = "await flow.sleep(hours(1)); const stored";
    project.edit("src/workflows.ts", "const stored", wait);
    project.run_at(server, "push --unchecked").unwrap();
    await_condition("the event has arrived", || {
        server
            .connect()
            .succeed(&Request::get("/onebox/v1/events"))
            .to_string()
            .contains("Apple of starter")
    });

    check_seeks(project, server, &followed);

    project.run_at(server, "call Stamp {}").unwrap();
    project.edit("src/workflows.ts", wait, "const stored");
    let push = format!("push --at {}", server.address());
    check_error(project.run(&push), "cannot continue run ");
}

/// `messages seek` accepts only positions that the followed service has.
fn check_seeks(project: &Project, follower: &Server, followed: &Server) {
    let seek = |id: &str| project.run_at(follower, &format!("messages seek starter {id}"));
    let page = followed.connect().succeed(&Request::get("/onebox/v1/events"));
    let id = text(&page["events"][0]["id"]);
    let changed = |changes: &[(usize, &'static str)]| {
        let mut parts = Vec::from_iter(id.split('-'));
        changes.iter().for_each(|(index, part)| parts[*index] = *part);
        parts.join("-")
    };
    let in_future = changed(&[(2, "ffff"), (4, "0")]);
    let typos = (0..5).map(|index| changed(&[(index, "ffff")]));
    for wrong in typos.chain([in_future, "2026-01-31".to_owned()]) {
        check_error(seek(&wrong), "starter has no event");
    }
    for right in ["beginning", id, text(&page["next"])] {
        assert!(seek(right).unwrap().contains(right));
    }
}
