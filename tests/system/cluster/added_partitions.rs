//! A cluster with one partition gets more: its nodes, its copies and its restores follow.

use std::fs;

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use crate::capabilities::erasure::Site;
use crate::capabilities::functions::{on, quote, write_module};
use crate::cluster::gateway_nodes::start_gateway;
use crate::setup::client::Request;
use crate::setup::server::command;
use crate::turn;

fn start(site: &Site) -> Server {
    let line = "serve --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --data a";
    let node = Server::run(site.command("a", line));
    node.create_cluster(command(&[]));
    node.until_ready()
}

#[track_caller]
fn run(site: &Site, node: &Server, line: &str) -> String {
    site.run("a", &format!("{line} --at http://{}", node.address())).unwrap()
}

fn creation(name: &str) -> Request {
    Request::post("/onebox/v1/tenants", &json!({ "name": name }))
}

/// Creates a tenant with one product. Returns the position of that write.
fn create(node: &Server, name: &str) -> String {
    let mut connection = node.connect();
    connection.succeed(&creation(name));
    let add = Request::post("/v1/products", &json!({ "skus": [name] }));
    let added = connection.request(&add.with("Onebox-Tenant", name));
    assert_eq!(added.status, 200);
    added.header("onebox-position").unwrap().to_owned()
}

fn has(node: &Server, name: &str) -> bool {
    let read = Request::get("/v1/products").with("Onebox-Read", "stale");
    let reply = node.connect().request(&read.with("Onebox-Tenant", name));
    reply.status == 200 && reply.json()["products"][0]["sku"] == name
}

fn locate(node: &Server, name: &str) -> Value {
    node.connect().succeed(&Request::get(format!("/onebox/v1/admin/move?tenant={name}")))
}

fn stored_count(site: &Site, data: &str) -> String {
    fs::read_to_string(site.path(&format!("{data}/partitions"))).unwrap().trim().to_owned()
}

#[test]
fn added_partitions_inherit_the_defaults_and_get_the_new_tenants_on_all_nodes() {
    let (_turn, site) = (turn(), Site::new("added-nodes"));
    ["b", "c", "d"].iter().for_each(|to| site.copy_keyring("a", to));
    let a = start(&site);
    let (b, c, gateway) = (site.join("b", &a), site.join("c", &a), start_gateway(&a, &[]));
    let await_followers = |count| {
        await_condition("all vote", || {
            run(&site, &a, "cluster status").matches(" voter ").count() == count
        })
    };
    await_followers(2);
    create(&a, "old");
    let modules = TestFolder::new("added-modules");
    on(&a, &format!("push {}", write_module(&modules, 777).display())).unwrap();
    run(&site, &a, "tenant quota --all --messages 4321");
    run(&site, &a, "pause");

    site.check_failure("a", "cluster add-partitions --total 40 --at a", "add --yes");

    // One founder learns of the partitions only at its next start.
    c.stop();
    run(&site, &b, "cluster add-partitions --yes --total 3");
    run(&site, &b, "cluster add-partitions --yes --total 3");
    let fewer = format!("cluster add-partitions --yes --total 2 --at {}", a.peer_address());
    site.check_failure("a", &fewer, "none can be removed");
    await_condition("the nodes know", || {
        [&a, &b].iter().all(|it| locate(it, "old")["partitions"] == 3)
    });
    for (name, partition) in [("one", 1), ("two", 2), ("three", 0)] {
        create(&b, name);
        assert_eq!(locate(&a, name)["partition"], partition);
        assert!(gateway.connect().succeed(&quote(name)).to_string().contains("777"));
        assert!(run(&site, &a, &format!("tenant quota {name}")).contains("4321"));
    }
    for name in ["old", "one", "two", "three", "default"] {
        assert_eq!(gateway.connect().request(&creation(name)).status, 409, "{name}");
    }
    let metrics = a.connect().request(&Request::get("/metrics"));
    assert!(String::from_utf8_lossy(&metrics.body).contains("onebox_paused{partition=\"2\"} 1"));

    let (c, d) = (site.join("c", &a), site.join("d", &a));
    await_followers(9);
    run(&site, &a, "tenant move old --to-partition 2");
    a.kill();
    for node in [&b, &c, &d, &gateway] {
        await_condition("it has all", || ["old", "one", "two"].iter().all(|it| has(node, it)));
    }
}

/// A joining node lacks an added partition for a moment, and a removed node for good.
#[test]
fn a_change_of_the_members_fails_at_a_node_that_lacks_an_added_partition() {
    let (_turn, site) = (turn(), Site::new("added-members"));
    ["removed", "learner"].iter().for_each(|to| site.copy_keyring("a", to));
    let a = start(&site);
    let name = |node: &Server| {
        let line: Value = serde_json::from_str(&node.await_line("of its cluster")).unwrap();
        line["node"].as_str().unwrap().to_owned()
    };
    let removed = site.join("removed", &a);
    removed.await_voter();
    run(&site, &a, &format!("cluster remove {}", name(&removed)));
    run(&site, &a, "cluster add-partitions --yes --total 2");
    let peer = a.peer_address();
    let line = format!("serve --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --peers {peer}");
    let mut serve = site.command("learner", &format!("{line} --data learner"));
    serve.env("ONEBOX_VOTE", "false");
    let learner = Server::run(serve);
    let count = |role: &str| run(&site, &a, "cluster status").matches(role).count();
    await_condition("it learns in both partitions", || count(" learner ") == 2);

    let at = |verb: &str, node: &Server| {
        format!("cluster {verb} {} --at {}", name(&learner), node.peer_address())
    };
    let is_unconfirmed = |verb: &str| {
        let error = site.run("a", &at(verb, &removed)).expect_err("one partition is left out");
        error.contains("has added partitions")
    };
    await_condition("the learner has caught up", || is_unconfirmed("promote"));
    assert_eq!(count(" learner "), 1);
    await_condition("the promotion is complete", || site.run("a", &at("promote", &a)).is_ok());
    assert_eq!(count(" learner "), 0);
    await_condition("the transfer has reached a leader", || is_unconfirmed("transfer"));
    await_condition("the removal has reached a leader", || is_unconfirmed("remove"));
}

#[test]
fn copies_from_before_and_after_an_addition_become_whole_clusters() {
    let (_turn, site) = (turn(), Site::new("added-copies"));
    let a = start(&site);
    let before = create(&a, "old");
    run(&site, &a, "backup --to @archive");
    site.copy_keyring("a", "site");
    let at = a.peer_address();
    let second = site.serve("site", &format!("--data site --follow @archive --primary {at}"));
    let mirror =
        Server::launch(site.command("site", &format!("mirror --to db --data mirror --at {at}")));
    mirror.await_line("lag of the mirror");

    run(&site, &a, "cluster add-partitions --yes --total 3");
    create(&a, "new");
    run(&site, &a, "tenant move old --to-partition 2");
    await_condition("the mirror has both", || {
        let database = rusqlite::Connection::open(site.path("db")).unwrap();
        database.query_row("SELECT count(*) FROM products", [], |row| row.get(0)) == Ok(2)
    });
    await_condition("the site has both", || has(&second, "old") && has(&second, "new"));
    assert!(run(&site, &a, "export --parquet --all-tenants --out exported").contains("3 tenants"));
    run(&site, &a, "backup --to file");
    run(&site, &a, "backup --to @archive");
    second.stop();

    // Only the promotion finds the fourth partition.
    run(&site, &a, "cluster add-partitions --yes --total 4");
    run(&site, &a, "tenant move new --to-partition 3");
    run(&site, &a, "backup --to @archive");
    let check = |line: &str, data: &str, count: &str, tenants: [bool; 2]| {
        let report = site.run("a", line).unwrap();
        assert_eq!(stored_count(&site, data), count, "{report}");
        let node = site.serve("a", &format!("--data {data}"));
        assert_eq!(["old", "new"].map(|name| has(&node, name)), tenants, "{report}");
        run(&site, &node, "resume");
        run(&site, &node, "cluster add-partitions --yes --total 5");
        run(&site, &node, "tenant move old --to-partition 3");
        assert!(has(&node, "old"));
        report
    };
    check("promote --data site", "site", "1+3", [true; 2]);
    a.stop();
    check("restore --from file --data f", "f", "1+2", [true; 2]);
    check("restore --from @archive --data end", "end", "1+3", [true; 2]);
    check(
        &format!("restore --from @archive --until {before} --data early"),
        "early",
        "1",
        [true, false],
    );
    check("cluster reset-time --yes --data a --to reset", "reset", "1+3", [true; 2]);

    // The cluster is lost before the first upload of a partition. The cut undoes the move to it.
    for lost in ["-2", "-3"] {
        let mut descriptors = fs::read_dir(site.path("archive/timelines")).unwrap().flatten();
        let descriptor =
            descriptors.find(|it| it.file_name().to_str().unwrap().ends_with(lost)).unwrap();
        let timeline = descriptor.file_name().to_str().unwrap().replace('-', "/");
        fs::remove_dir_all(site.path(&format!("archive/{timeline}"))).unwrap();
        fs::remove_file(descriptor.path()).unwrap();
        let data = format!("lost{lost}");
        let report =
            check(&format!("restore --from @archive --data {data}"), &data, "1+3", [true; 2]);
        assert!(report.contains("partition 2 has no copy"), "{report}");
    }
}

#[test]
fn a_partition_is_added_again_after_a_restore_with_its_erased_keys() {
    let (_turn, site) = (turn(), Site::new("added-keys"));
    let node = site.serve("a", "--data a");
    create(&node, "old");
    run(&site, &node, "backup --to file");
    run(&site, &node, "cluster add-partitions --yes --total 2");
    await_condition("the node knows", || locate(&node, "old")["partitions"] == 2);
    create(&node, "erased");
    assert!(run(&site, &node, "tenant erase erased --yes").contains("partition 1: blocked"));
    node.stop();

    site.run("a", "restore --from file --data b").unwrap();
    let node = site.serve("a", "--data b");
    run(&site, &node, "resume");
    run(&site, &node, "cluster add-partitions --yes --total 2");
    run(&site, &node, "tenant move old --to-partition 1");
    node.kill();
    assert!(has(&site.serve("a", "--data b"), "old"));
}
