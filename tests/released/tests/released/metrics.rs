//! Checks that a node, a second site and a gateway node report the metrics of the release.

use crate::machine::{Machine, eventually, free_address};
use crate::release::{Release, tests_since};

tests_since! { f01e182c:
    each_metric_keeps_its_type_and_its_labels,
}

fn each_metric_keeps_its_type_and_its_labels(release: Release) {
    let (mut machine, peer) = (Machine::without_keyring(release), free_address());
    machine.set("ONEBOX_ARCHIVE", "ARCHIVE");
    let mut node = machine.start(&format!("serve --peer-listen {peer}"));
    eventually(|| machine.try_run(&format!("cluster init --at {peer}")));
    node.await_ready();
    node.client().call("POST /v1/counters/a:count", "{}");
    machine.run(&format!("backup --to ARCHIVE --at {peer}"));
    let site = machine.serve(&format!("serve --data site --follow ARCHIVE --primary {peer}"));
    let gateway = machine.serve(&format!("gateway --peers {peer}"));

    let mut gone = release.list("metrics.txt");
    for (name, process) in [("node", &node), ("site", &site), ("gateway", &gateway)] {
        let client = process.client();
        let stream = client.with("Content-Type", "application/x-ndjson");
        stream
            .with("Onebox-Read", "stale")
            .call("POST /onebox/v1/calls", r#"{"method": "ListCounters"}"#);
        // A second site refuses SQL, and has no metrics about it.
        client
            .send("POST /onebox/v1/admin/sql", r#"{"query": "select 1"}"#)
            .expect("the process responds");
        let page = client.send("GET /metrics", "").expect("the process responds").body;
        gone.retain(|line| line.strip_prefix(name).is_none_or(|metric| !has(&page, metric)));
    }
    release.assert_nothing_is_gone(
        &gone.iter().map(|line| format!("metric of a {line}")).collect::<Vec<_>>(),
    );
}

/// Returns true if a page has a sample like `gauge NAME label other=value`.
pub(crate) fn has(page: &str, metric: &str) -> bool {
    let words: Vec<&str> = metric.split_whitespace().collect();
    let mut kind = "";
    page.lines().any(|line| {
        if line.starts_with("# TYPE ") {
            kind = line.rsplit(' ').next().unwrap_or_default();
        }
        let sample = line.replace('"', "");
        let parts: Vec<&str> = sample.split(['{', ',', '}', ' ']).collect();
        let has_label = |label: &&str| {
            parts.iter().any(|part| part == label || part.split('=').next() == Some(label))
        };
        kind == words[0] && parts[0] == words[1] && words[2..].iter().all(has_label)
    })
}
