//! A build starts only if it can find the stored timers.

use test_harness::{Cluster, TestFolder, succeed};

use crate::node::{Node, command};

#[test]
fn a_new_field_in_the_request_of_a_stored_timer_stays_out_of_its_key() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path();
    drop(Node::start("timed_wider", data).unwrap());
    Node::start("timed", data).unwrap().sell();
    for _attempt in 0..2 {
        let log = Node::start("timed_wider", data).unwrap_err();
        assert!(log.contains("the stored timers of Sell would have another key"), "{log}");
    }

    let node = Node::start("timed_keyed", data).unwrap();
    let body = r#"{"cents": 250, "till": "north"}"#;
    assert_eq!(node.request("POST /v1/sizes/SIZE_BIG/sales", body).0, 200);
    let timers = succeed(&mut node.command(&["timers"]));
    assert_eq!(["cents", "north"].map(|it| timers.matches(it).count()), [1, 1], "{timers}");
    drop(node);

    Node::start("timed_wider", data).unwrap_err();
    Node::accepting("timers:Other", "timed_wider", data).unwrap_err();
    drop(Node::accepting("timers:Sell", "timed_wider", data).unwrap());
    Node::start("timed_wider", data).unwrap();
}

#[test]
fn a_directory_without_the_file_has_the_keys_of_its_last_leader() {
    // After a kill, only the log has the keys.
    for stop in [drop::<Node> as fn(Node), Node::kill] {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path();
        let start_without_file = |build| {
            std::fs::remove_file(data.join("timer-keys")).unwrap();
            Node::start(build, data)
        };
        let node = Node::start("timed", data).unwrap();
        node.sell();
        stop(node);
        let log = start_without_file("timed_wider").unwrap_err();
        assert!(log.contains("the stored timers of Sell would have another key"), "{log}");
        assert!(log.contains("ONEBOX_ACCEPT_LOSS=timers:Sell"), "{log}");

        let node = Node::accepting("timers:Sell", "timed_wider", data).unwrap();
        node.sell();
        stop(node);
        drop(start_without_file("timed_wider").unwrap());
        let log = start_without_file("timed").unwrap_err();
        assert!(log.contains("ONEBOX_ACCEPT_LOSS=timers:Sell"), "{log}");
    }
}

#[test]
fn a_timer_that_only_the_log_has_needs_its_key_too() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::start("timed", folder.path()).unwrap();
    node.sell();
    node.kill();
    let log = Node::start("timed_wider", folder.path()).unwrap_err();
    assert!(log.contains("the stored timers of Sell would have another key"), "{log}");
    Node::start("timed_keyed", folder.path()).unwrap();
}

#[test]
fn a_member_refuses_another_key_although_no_timer_exists_yet() {
    let folder = TestFolder::new("timer-keys-of-members");
    let mut cluster = Cluster::new(&folder, command("timed")).with_reserved_ports().start();
    drop(cluster.take(2));
    cluster.spawn_node(2, command("timed_wider"));
    let refused = cluster.take(2);
    assert!(refused.await_address().is_none());
    assert!(refused.log().contains("other nodes can still set them"), "{}", refused.log());
}
