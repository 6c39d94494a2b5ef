//! The generated clients for JavaScript and Python, while the leader is killed.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use crate::api::headers::add_product_and_location;
use crate::setup::client::Request;
use crate::setup::cluster::three_nodes;
use crate::setup::programs;
use crate::setup::server::command;
use crate::turn;

const WRITES: i64 = 3_000;

#[test]
#[ignore = "needs node; run tests/all"]
fn the_javascript_client_loses_and_doubles_nothing_when_the_leader_is_killed() {
    count_while_the_leader_is_killed("typescript", "node", "count.mjs");
}

#[test]
fn the_python_client_loses_and_doubles_nothing_when_the_leader_is_killed() {
    count_while_the_leader_is_killed("python", "python3", "count.py");
}

/// Generates a client, and runs a script that uses it.
fn count_while_the_leader_is_killed(language: &str, interpreter: &str, script: &str) {
    let _turn = turn();
    let mut cluster = three_nodes(&format!("web-client-{language}"));
    let folder = cluster.data(9);
    let generated =
        command(&[]).args(["client", language, "--out"]).arg(&folder).output().expect("it runs");
    assert!(generated.status.success(), "{generated:?}");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("api/web_clients");
    fs::copy(source.join(script), folder.join(script)).expect("the script can be copied");

    let (product, location) = add_product_and_location(&mut cluster.server(0).connect(), "counted");
    let urls = [0, 1, 2].map(|node| cluster.server(node).url());
    let mut child = programs::command(interpreter)
        .arg(folder.join(script))
        .args([urls.join(","), location.to_string(), product.to_string(), WRITES.to_string()])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the script can be started");
    let output = child.stdout.take().expect("standard output is piped");
    let mut lines = BufReader::new(output).lines().map_while(Result::ok);
    assert_eq!(lines.next().as_deref(), Some("a third is written"));
    let leader = cluster.leading();
    cluster.take(leader).kill();
    let rest: Vec<String> = lines.collect();
    let status = child.wait().expect("the script ends");
    assert!(status.success(), "the script failed; its error is above");
    assert_eq!(rest, ["done"]);
    let has_streamed = |offset| {
        let mut connection = cluster.server((leader + offset) % 3).connect();
        let metrics = connection.request(&Request::get("/metrics")).to_string();
        metrics.contains(r#"streamed_calls_total{method="UpdateStock",code="OK"}"#)
    };
    assert!(has_streamed(1) || has_streamed(2), "overlapping writes did not use a stream");
}
