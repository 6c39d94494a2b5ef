//! A cluster with the setting `replicas`: it grows, shrinks and heals under load, and its commands
//! work through a node that holds nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};
use test_harness::{Server, await_condition, await_condition_within};

use crate::api::call_streams::Stream;
use crate::capabilities::erasure::Site;
use crate::cluster::gateway_nodes::start_gateway;
use crate::cluster::membership::SetOnDrop;
use crate::setup::client::{Connection, Request, number, text};
use crate::setup::server::command;
use crate::turn;

const PARTITIONS: usize = 3;

/// Encrypted nodes by name. Commands go to the node `a`, which creates the cluster.
struct Placed {
    nodes: BTreeMap<&'static str, Server>,
    site: Site,
    settings: Vec<(&'static str, &'static str)>,
}

impl Placed {
    fn new(name: &str, settings: &[(&'static str, &'static str)]) -> Placed {
        let mut placed =
            Placed { nodes: BTreeMap::new(), site: Site::new(name), settings: settings.to_vec() };
        ["b", "c", "d"].iter().for_each(|to| placed.site.copy_keyring("a", to));
        placed.start("a");
        placed.nodes["a"].create_cluster(command(&[]));
        placed
    }

    fn start(&mut self, name: &'static str) {
        let line = format!("serve --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --data {name}");
        let peers = Vec::from_iter(self.nodes.values().map(|it| it.peer_address().to_string()));
        let mut command = self.site.command(name, &line);
        command.envs(self.settings.clone()).envs([
            ("ONEBOX_PEERS", &peers.join(",")[..]),
            ("ONEBOX_HOST", name),
            ("ONEBOX_PARTITIONS", &PARTITIONS.to_string()),
            ("ONEBOX_HEARTBEAT_MS", "100"),
            ("ONEBOX_REBALANCE_INTERVAL_MS", "0"),
        ]);
        for (unset, _) in self.settings.iter().filter(|(_, value)| value.is_empty()) {
            command.env_remove(unset);
        }
        let server = Server::run(command);
        server.await_line(if peers.is_empty() { "listening for other nodes" } else { "serving " });
        self.nodes.insert(name, server);
    }

    fn try_run(&self, line: &str) -> Result<String, String> {
        self.site.run("a", &format!("{line} --at http://{}", self.nodes["a"].address()))
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        self.try_run(line).unwrap()
    }

    fn plan(&self) -> Value {
        self.try_run("cluster plan --json").map_or_else(Value::from, |it| it.parse().unwrap())
    }

    fn id(&self, name: &str) -> String {
        let plan = self.plan();
        text(&items(&plan["nodes"]).iter().find(|it| it["host"] == name).unwrap()["id"]).to_owned()
    }

    /// Returns the partitions that have a checkpoint on the disk of a node.
    fn stored(&self, name: &str) -> Vec<usize> {
        let file = |number| self.site.path(&format!("{name}/partition-{number}/checkpoint.redb"));
        (0..2 * PARTITIONS).filter(|number| fs::exists(file(*number)).unwrap()).collect()
    }

    /// Waits until nothing moves, and the nodes have so many replicas, in ascending order.
    fn await_loads(&self, expected: &[usize]) {
        let mut last = Value::Null;
        await_condition_within(
            Duration::from_secs(120),
            &format!("the loads are {expected:?}"),
            || {
                thread::sleep(Duration::from_millis(300));
                let plan = self.plan();
                if std::mem::replace(&mut last, plan.clone()) != plan {
                    eprintln!("{plan}");
                }
                let nodes = items(&plan["nodes"]);
                let mut loads =
                    Vec::from_iter(nodes.iter().map(|it| items(&it["partitions"]).len()));
                loads.sort_unstable();
                loads == expected
                    && [&plan["moves"], &plan["obstacles"]] == [&json!([]); 2]
                    && nodes
                        .iter()
                        .all(|it| it["partitions"] == json!(self.stored(text(&it["host"]))))
                    && self.nodes.values().all(Server::is_ready)
            },
        );
    }

    /// Creates tenants until one has this home partition, and returns its name.
    fn create_tenant_at_home(&self, home: usize) -> String {
        let mut connection = self.nodes["a"].connect();
        let is_at_home = |name: &String| {
            connection.succeed(&Request::post("/onebox/v1/tenants", &json!({"name": name})));
            let read =
                connection.request(&Request::get("/v1/products").with("Onebox-Tenant", name));
            read.header("onebox-position").unwrap().split('-').nth(1) == Some(&home.to_string())
        };
        (0..100).map(|it| format!("t{it}")).find(is_at_home).unwrap()
    }

    /// Creates the tenant `tN` in each partition N.
    fn create_tenants(&self) -> Connection {
        self.nodes["a"].await_ready();
        let mut connection = self.nodes["a"].connect();
        for partition in 0..PARTITIONS {
            let tenant = json!({"name": format!("t{partition}"), "partition": partition});
            connection.succeed(&Request::post("/onebox/v1/tenants", &tenant));
        }
        connection
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], |items| items)
}

fn of(tenant: usize, request: Request) -> Request {
    request.with("Onebox-Tenant", format!("t{tenant}"))
}

/// Adds a product to each tenant. Its id proves that each earlier write has taken effect once.
fn write(connection: &mut Connection, id: i64) {
    for tenant in 0..PARTITIONS {
        let add = Request::post("/v1/products", &json!({"skus": [format!("sku-{id}")]}));
        let add = add.with("Onebox-Timeout", "30s");
        assert_eq!(number(&connection.succeed(&of(tenant, add))["products"][0]), id);
    }
}

/// Checks that the events of each tenant have the numbers from 1 to `last`.
fn check_events(connection: &mut Connection, last: i64) {
    for tenant in 0..PARTITIONS {
        let (mut numbers, mut after) = (Vec::new(), String::new());
        await_condition("all events arrive", || {
            let path = format!("/onebox/v1/events?limit=1000{after}");
            let page = connection.succeed(&of(tenant, Request::get(path)));
            numbers.extend(items(&page["events"]).iter().map(|it| number(&it["sequence"])));
            after = format!("&after={}", text(&page["next"]));
            numbers.len() as i64 >= last
        });
        assert_eq!(numbers, Vec::from_iter(1..=last));
    }
}

#[test]
fn a_placed_cluster_grows_shrinks_and_replaces_a_lost_node_without_a_failed_request() {
    let _turn = turn();
    let settings =
        [("ONEBOX_REPLICAS", "3"), ("ONEBOX_NODE_LOST_AFTER_SECONDS", "4"), ("ONEBOX_ARCHIVE", "")];
    let mut cluster = Placed::new("placed-growth", &settings);
    let (mut connection, is_done) = (cluster.create_tenants(), AtomicBool::new(false));
    let written = thread::scope(|scope| {
        let load = scope.spawn(|| {
            let ids = (1..).take_while(|_| !is_done.load(Ordering::Relaxed));
            ids.fold(0, |_, id| {
                write(&mut connection, id);
                thread::sleep(Duration::from_millis(50));
                id
            })
        });
        let stop = SetOnDrop(&is_done);
        ["b", "c", "d"].into_iter().for_each(|name| cluster.start(name));
        cluster.await_loads(&[2, 2, 2, 3]);

        let creator = cluster.id("a");
        cluster.run(&format!("cluster remove {creator}"));
        cluster.await_loads(&[0, 3, 3, 3]);
        cluster.run(&format!("cluster add {creator}"));
        cluster.await_loads(&[2, 2, 2, 3]);

        cluster.nodes.remove("c").unwrap().kill();
        await_condition("other nodes get the replicas", || cluster.stored("a").len() == 3);
        cluster.await_loads(&[3, 3, 3]);
        // The node returns with replicas that still count themselves as voters.
        cluster.start("c");
        cluster.await_loads(&[2, 2, 2, 3]);

        cluster.run("cluster add-partitions --yes --total 4");
        cluster.run("tenant move t1 --to-partition 3");
        cluster.await_loads(&[3; 4]);
        drop(stop);
        load.join().unwrap()
    });
    for node in cluster.nodes.values() {
        check_events(&mut node.connect(), written);
        assert_eq!(node.log().matches("serving inventory").count(), 1, "{}", node.log());
    }
}

#[test]
fn copies_events_and_erasures_work_when_no_node_has_everything() {
    let _turn = turn();
    let settings = [("ONEBOX_REPLICAS", "1"), ("ONEBOX_PARTITION_REPLICAS", "2=2")];
    let mut cluster = Placed::new("placed-commands", &settings);
    let mut connection = cluster.create_tenants();
    write(&mut connection, 1);
    ["b", "c"].into_iter().for_each(|name| cluster.start(name));
    cluster.run(&format!("cluster remove {}", cluster.id("a")));
    cluster.await_loads(&[0, 2, 2]);

    // The old and the new events of this tenant are on different nodes.
    cluster.run("tenant move t0 --to-partition 1");
    write(&mut connection, 2);
    let gateway = start_gateway(&cluster.nodes["a"], &[]).until_ready();
    write(&mut gateway.connect(), 3);
    for node in cluster.nodes.values().chain([&gateway]) {
        check_events(&mut node.connect(), 3);
        let count = json!({"query": "select count(*) from events"});
        let found = node.connect().succeed(&of(0, Request::post("/onebox/v1/admin/sql", &count)));
        assert_eq!(found["rows"].to_string().replace('"', ""), "[[3]]");
    }
    let mut admin =
        |path| connection.succeed(&of(0, Request::get(format!("/onebox/v1/admin/{path}"))));
    assert_eq!(items(&admin("rows?table=products")["rows"]).len(), 3);
    // A page ends after 500 ms, even if it is incomplete.
    await_condition("a page has all events", || items(&admin("events")["events"]).len() == 3);
    cluster.run("pause");
    await_condition("the console has the pause and the plan", || {
        let shown = connection.succeed(&Request::get("/onebox/v1/admin/cluster"));
        items(&shown["problems"]).iter().any(|it| it["kind"] == "paused")
            && items(&shown["plan"]["nodes"]).len() == 3
    });
    cluster.run("resume");
    assert!(cluster.run("log --partition 2").contains("sku-2"));
    cluster.run("export --parquet --all-tenants --out exported");
    cluster.run("backup --to backup");
    cluster.site.run("a", "restore --from backup --data restored").unwrap();
    check_events(&mut cluster.site.serve("a", "--data restored").connect(), 3);

    let receipt = cluster.run("person erase 7 --tenant t1 --yes");
    assert_eq!(receipt.matches("confirmed by").count(), 3, "{receipt}");
    assert!(cluster.site.run("a", "keyring show").unwrap().contains("erased persons: 1"));
    let keyring = || fs::read(cluster.site.path("keys-a/inventory.keyring")).unwrap();
    let (before, receipt) = (keyring(), cluster.run("tenant erase t1 --yes"));
    let confirmed = BTreeSet::from_iter(receipt.lines().filter(|it| it.contains("confirmed by")));
    assert_eq!(confirmed.len(), 3, "{receipt}");
    assert_ne!(keyring(), before, "the node without replicas has destroyed the key");
    assert_ne!(connection.request(&of(1, Request::get("/onebox/v1/events"))).status, 200);

    std::mem::take(&mut cluster.nodes).into_values().for_each(Server::kill);
    let recover = "cluster reset-time --yes --to new --data a";
    cluster.site.check_failure("a", recover, "no named node holds partition 0");
    cluster.site.run("a", &format!("{recover} --data b --data c")).unwrap();
    let products = of(0, Request::get("/v1/products"));
    let found = cluster.site.serve("a", "--data new").connect().succeed(&products);
    assert_eq!(items(&found["products"]).len(), 3);
}

#[test]
fn rolling_restarts_turn_the_placement_on_and_off() {
    let _turn = turn();
    let mut cluster = Placed::new("placed-rolling", &[]);
    write(&mut cluster.create_tenants(), 1);
    cluster.start("b");
    let await_two_voters = |cluster: &Placed| {
        await_condition("both nodes vote", || {
            cluster.run("cluster status").matches(" voter ").count() == PARTITIONS
        })
    };
    await_two_voters(&cluster);
    assert!(cluster.try_run("cluster plan").unwrap_err().contains("lacks the setting replicas"));
    let restart = |cluster: &mut Placed, name, replicas| {
        cluster.nodes.remove(name).unwrap().stop();
        cluster.settings = vec![("ONEBOX_REPLICAS", replicas)];
        cluster.start(name);
        await_condition("all are ready", || cluster.nodes.values().all(Server::is_ready));
    };
    restart(&mut cluster, "a", "1");
    restart(&mut cluster, "b", "2");
    await_condition("the settings differ", || cluster.plan().to_string().contains("differ"));
    assert_eq!([cluster.stored("a"), cluster.stored("b")], [[0, 1, 2]; 2]);
    restart(&mut cluster, "b", "1");
    cluster.await_loads(&[1, 2]);
    write(&mut cluster.nodes["a"].connect(), 2);
    restart(&mut cluster, "a", "0");
    restart(&mut cluster, "b", "0");
    await_two_voters(&cluster);
    cluster.nodes.values().for_each(|node| check_events(&mut node.connect(), 2));
}

#[test]
fn a_tenant_is_served_while_a_partition_that_it_has_left_is_down() {
    let _turn = turn();
    let mut cluster = Placed::new("placed-detour", &[("ONEBOX_REPLICAS", "1")]);
    ["b", "c"].into_iter().for_each(|name| cluster.start(name));
    cluster.await_loads(&[1, 1, 1]);
    let [home, former, current] = ["a", "b", "c"].map(|name| cluster.stored(name)[0]);
    let name = cluster.create_tenant_at_home(home);
    for partition in [former, current] {
        cluster.run(&format!("tenant move {name} --to-partition {partition}"));
    }
    cluster.nodes.remove("b").unwrap().kill();
    let read =
        Request::get("/v1/products").with("Onebox-Tenant", &name).with("Onebox-Timeout", "2s");
    await_condition("the tenant is served", || {
        cluster.nodes["c"].connect().request(&read).status == 200
    });
}

#[test]
fn nodes_start_and_serve_a_tenant_while_its_home_partition_0_is_down() {
    let _turn = turn();
    let mut cluster = Placed::new("placed-first-down", &[("ONEBOX_REPLICAS", "1")]);
    ["b", "c"].into_iter().for_each(|name| cluster.start(name));
    cluster.await_loads(&[1, 1, 1]);
    let mut names = ["a", "b", "c"];
    names.sort_by_key(|name| cluster.stored(name));
    let [lost, holder, restarted] = names;
    let tenant = cluster.create_tenant_at_home(0);
    let products = Request::get("/v1/products");
    let at_home =
        cluster.nodes["a"].connect().request(&products.clone().with("Onebox-Tenant", &tenant));
    cluster.run(&format!("tenant move {tenant} --to-partition 1"));
    let token =
        format!("Bearer {}", cluster.run("keys create shop --role admin --role events").trim());
    let of_tenant =
        |request: Request| request.with("Onebox-Tenant", &tenant).with("Authorization", &token);
    let read = of_tenant(products);
    await_condition("the key arrives", || {
        cluster.nodes[holder].connect().request(&read).status == 200
    });

    cluster.nodes.remove(lost).unwrap().kill();
    cluster.nodes.remove(restarted).unwrap().stop();
    cluster.start(restarted);
    let gateway = start_gateway(&cluster.nodes[holder], &[]);
    let read = read.with("Onebox-At-Least", at_home.header("onebox-position").unwrap());
    for (count, node) in [(1, &cluster.nodes[restarted]), (2, &gateway)] {
        node.await_ready();
        let mut stream = Stream::open(node, &format!("Onebox-Tenant: {tenant}\r\n"));
        let add = json!({"method": "AddProducts", "request": {"skus": [format!("sku-{count}")]}});
        stream.send(&format!("{add}\n"));
        let line = stream.next().unwrap();
        assert!(line["response"].is_object(), "{line}");
        assert_eq!(items(&node.connect().succeed(&read)["products"]).len(), count);
        node.connect().succeed(&of_tenant(Request::get("/onebox/v1/events?after=now")));
    }
    let at = cluster.nodes[restarted].address();
    cluster.site.run("a", &format!("timers --tenant {tenant} --at http://{at}")).unwrap();
}

#[test]
fn a_starting_gateway_learns_of_an_added_partition_while_the_only_other_one_is_down() {
    let _turn = turn();
    let settings = [("ONEBOX_REPLICAS", "1"), ("ONEBOX_PARTITIONS", "")];
    let mut cluster = Placed::new("placed-added", &settings);
    cluster.start("b");
    cluster.nodes["a"].await_ready();
    cluster.run("cluster add-partitions --total 2 --yes");
    let only_holder = |partition: u32| {
        let plan = cluster.plan();
        let node =
            items(&plan["nodes"]).iter().find(|it| it["partitions"] == json!([partition]))?;
        ["a", "b"].into_iter().find(|name| node["host"] == *name && plan["moves"] == json!([]))
    };
    await_condition("each node has one partition", || only_holder(0).and(only_holder(1)).is_some());
    let [lost, holder] = [0, 1].map(|partition| only_holder(partition).unwrap());
    let tenant = cluster.create_tenant_at_home(0);
    cluster.run(&format!("tenant move {tenant} --to-partition 1"));
    cluster.nodes.remove(lost).unwrap().kill();
    let gateway = start_gateway(&cluster.nodes[holder], &[]);
    gateway.await_ready();
    gateway.connect().succeed(&Request::get("/v1/products").with("Onebox-Tenant", &tenant));
}

/// Starts and kills a node that gets no replica, because its disk counts as full. Returns its id.
fn lose_a_node_without_a_replica(cluster: &mut Placed) -> String {
    cluster.create_tenants();
    cluster.settings.push(("ONEBOX_DISK_FREE_MIN", "1000000GiB"));
    cluster.start("b");
    await_condition("the planner has the report", || cluster.plan().to_string().contains("unfit"));
    let id = cluster.id("b");
    cluster.nodes.remove("b").unwrap().kill();
    await_condition("the plan omits the node", || items(&cluster.plan()["nodes"]).len() == 1);
    id
}

#[test]
fn a_lost_node_without_a_replica_or_a_keyring_can_be_removed() {
    let _turn = turn();
    let plain = [("ONEBOX_REPLICAS", "1"), ("ONEBOX_KEYRING", ""), ("ONEBOX_MASTER_KEY", "")];
    let mut cluster = Placed::new("placed-spare", &plain);
    let id = lose_a_node_without_a_replica(&mut cluster);
    cluster.run(&format!("cluster remove {id}"));
    assert!(cluster.try_run("cluster remove abc").unwrap_err().contains("not in the cluster"));
}

#[test]
fn a_receipt_names_a_stopped_node_without_a_replica() {
    let _turn = turn();
    let mut cluster = Placed::new("placed-receipt", &[("ONEBOX_REPLICAS", "1")]);
    let id = lose_a_node_without_a_replica(&mut cluster);
    for verb in ["person erase 7 --tenant t1 --yes", "tenant erase t1 --yes"] {
        let receipt = cluster.run(verb);
        assert!(receipt.contains(&format!("NOT CONFIRMED: node {id}")), "{receipt}");
    }
    cluster.run(&format!("cluster remove {id}"));
    assert!(!cluster.run("tenant erase t1 --yes").contains("NOT CONFIRMED"));
}
