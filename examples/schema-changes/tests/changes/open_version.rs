//! The data of a release always opens. Data of an open version opens unless it would be misread.

use std::path::Path;

use test_harness::succeed;

use crate::node::Node;

/// Starts a build, and sells once. Returns the number of sales.
fn sell(build: &'static str, data: &Path) -> usize {
    let node = Node::start(build, data).unwrap();
    node.sell();
    node.request("GET /v1/sales", "").1.matches("cents").count()
}

#[track_caller]
fn refused(build: &'static str, data: &Path, reason: &str) {
    let log = Node::start(build, data).unwrap_err();
    assert!(log.contains(reason), "{log}");
}

#[test]
fn data_of_the_released_version_opens_after_each_edit() {
    let data = tempfile::tempdir().unwrap();
    let builds = ["released", "open", "open_retyped", "open_indexed", "open", "released"];
    for (sales, build) in (1..).zip(builds) {
        assert_eq!(sell(build, data.path()), sales);
    }
}

#[test]
fn data_of_the_open_version_opens_only_with_its_schema() {
    for is_activated_later in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path();
        if is_activated_later {
            sell("released", data);
            let node = Node::start("open", data).unwrap();
            succeed(&mut node.command(&["cluster", "activate"]));
        }
        let sales = sell("open", data);
        refused(
            "open_retyped",
            data,
            "is `uint64` instead of `sint64`, so this build cannot read it; delete",
        );
        refused("open_indexed", data, "version 2 of apply has other indexes");
        refused("released", data, "apply version 2 is active");
        assert_eq!(sell("open", data), sales + 1);
    }
}

#[test]
fn an_active_version_without_data_can_change() {
    let data = tempfile::tempdir().unwrap();
    for build in ["open", "open_retyped", "open"] {
        Node::start(build, data.path()).unwrap();
    }
    assert_eq!(sell("open_indexed", data.path()), 1);
}
