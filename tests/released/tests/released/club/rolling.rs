//! Upgrades a running cluster of the release, takes it back, upgrades it again, activates the
//! format and moves its service to the newest edition. No request may fail, and none is repeated.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;
use std::{env, fs, thread};

use serde_json::{Value, json};

use crate::activation::{Format, select_format};
use crate::http::Client;
use crate::machine::{Machine, Process, eventually, free_address, this_build};
use crate::payments::run_at;
use crate::provider::Provider;
use crate::real_release;
use crate::release::R226E0D70;

/// The nodes that receive requests. Like a load balancer, the test omits a node during its restart.
type Rotation = Mutex<[Option<Client>; 3]>;

/// A member, and the run that waits for its confirmation.
struct Welcomed {
    id: String,
    email: String,
    run: String,
}

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), expect(dead_code))]
fn a_cluster_of_226e0d70_reaches_the_newest_edition_without_a_failed_request() {
    let old = real_release::binaries(R226E0D70).expect("check-binaries runs this test");
    let server = env::var_os("ONEBOX_TEST_SERVER").map(PathBuf::from);
    let new = server.map_or_else(this_build, |server| server.with_file_name(""));
    let provider = Provider::start();
    let mut machine = machine_of_the_release(&provider);
    machine.binaries = old.clone();
    machine.run("keyring create");
    let peers = [0; 3].map(|_| free_address().to_string());
    let lines = [0, 1, 2].map(|node| {
        format!(
            "serve --data node-{node} --peer-listen {} --peers {}",
            peers[node],
            peers.join(",")
        )
    });
    let mut nodes = lines.each_ref().map(|line| machine.start(line));
    eventually(|| machine.try_run(&format!("cluster init --partitions 2 --at {}", peers[0])));
    nodes.iter_mut().for_each(Process::await_ready);
    machine.run("cluster wait --at node-0");

    let rotation = &Mutex::new(nodes.each_ref().map(|node| Some(node.client())));
    let (members, nodes) = thread::scope(|scope| {
        let operator = scope.spawn(|| {
            let mut nodes = Vec::from(nodes);
            for binaries in [&new, &old, &new] {
                await_more_members(&nodes[0].client());
                machine.binaries = binaries.clone();
                for (node, line) in lines.iter().enumerate() {
                    rotation.lock().expect("the load runs")[node] = None;
                    nodes.remove(node).stop();
                    nodes.insert(node, machine.serve(line));
                    machine.run(&format!("cluster wait --at node-{node}"));
                    rotation.lock().expect("the load runs")[node] = Some(nodes[node].client());
                }
            }
            select_format(&machine, "node-0", Format::Activated);
            await_more_members(&nodes[0].client());
            machine.set("ONEBOX_SERVICE", "project");
            machine.run("upgrade");
            run_at(&machine, &nodes[0].client(), "push");
            await_more_members(&nodes[0].client());
            nodes
        });
        let rounds = (1..).take_while(|_| !operator.is_finished());
        let members = Vec::from_iter(rounds.map(|round| welcome(rotation, round)));
        (members, operator.join().expect("each step succeeds"))
    });
    assert!(machine.read("project/schema.lock").contains("\nedition 2027 "));
    finish(&nodes[1].client(), &members, &provider);
    machine.run("cluster wait --at node-2");
    eprintln!("{} members, each with a timer and a waiting run", members.len());
}

fn machine_of_the_release(provider: &Provider) -> Machine {
    let mut machine = Machine::new(R226E0D70, "onebox");
    machine.use_typescript_tools();
    machine.copy_frozen("typescript", "project");
    machine.copy_frozen("bundles/first.onebox", "bundle");
    machine.set("ONEBOX_SERVICE", "bundle");
    machine.set("ONEBOX_ENDPOINTS", &format!("provider=http://{}", provider.address));
    fs::write(machine.path("master.key"), "A".repeat(43) + "=").expect("the folder is writable");
    machine.use_keyring_and_archive();
    machine
}

/// Waits until the load has run in the present state of the cluster.
fn await_more_members(client: &Client) {
    let count = || client.call("GET /v1/places/load", "")["count"].as_u64().unwrap_or(0);
    let goal = count() + 20;
    eventually(|| if count() >= goal { Ok(()) } else { Err("the load has stopped".to_owned()) });
}

/// Adds a member with a timer and a waiting run. The requests go to the nodes in turn.
fn welcome(rotation: &Rotation, round: usize) -> Welcomed {
    let mut turn = round;
    let mut call = |line: &str, body: Value| {
        // The lock delays the restart of a node until its request has ended.
        let clients = rotation.lock().expect("the operator runs");
        turn += 1;
        let client = clients.iter().flatten().cycle().nth(turn % 6).expect("two nodes run");
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let response = client.try_call(line, &body).expect("no request fails");
        drop(clients);
        thread::sleep(Duration::from_millis(2));
        response
    };
    let text = |value: &Value| value.as_str().expect("an id is text").to_owned();
    let email = format!("member-{round}@club.example");
    let id = text(&call("POST /v1/members", json!({ "email": email }))["id"]);
    call(&format!("POST /v1/members/{id}:subscribe"), json!({ "period": "month" }));
    let welcome = json!({ "id": id, "needsConfirmation": true });
    let run = text(&call("POST /v1/welcomes", welcome)["run"]);
    call("POST /v1/places/load:visit", json!({}));
    assert_eq!(call("GET /v1/places/load", Value::Null)["count"], round);
    assert_eq!(call(&format!("GET /v1/members/{id}"), Value::Null)["email"], email);
    Welcomed { id, email, run }
}

/// Checks that each member still has its address and one timer, and that its run sends one mail.
fn finish(client: &Client, members: &[Welcomed], provider: &Provider) {
    let count_timers = || {
        let (mut count, mut token) = (0, String::new());
        loop {
            let page = client.call(&format!("GET /onebox/v1/admin/timers?from={token}"), "");
            let timers = page["timers"].as_array().into_iter().flatten();
            count += timers.filter(|timer| timer["data"]["period"] == "month").count();
            token = page["next"].as_str().unwrap_or_default().to_owned();
            if token.is_empty() {
                return count;
            }
        }
    };
    assert_eq!(count_timers(), members.len());
    for Welcomed { id, email, run } in members {
        assert_eq!(client.call(&format!("GET /v1/members/{id}"), "")["email"], *email);
        client.call(&format!("POST /v1/members/{id}:subscribe"), r#"{"period": "month"}"#);
        client.call(&format!("POST /v1/welcomes/{run}:confirm"), "{}");
    }
    assert_eq!(count_timers(), members.len(), "a new timer replaces the stored one");
    for Welcomed { run, .. } in members {
        client.await_value(&format!("/v1/welcomes/{run}"), "/response/id", "ch_1");
    }
    let mails = provider.requests();
    let recipients =
        BTreeSet::from_iter(mails.iter().filter_map(|it| it.text.split("&to=").nth(1)));
    let expected = Vec::from_iter(members.iter().map(|it| it.email.replace('@', "%40")));
    assert_eq!(recipients, BTreeSet::from_iter(expected.iter().map(String::as_str)));
    assert_eq!(mails.len(), members.len(), "no mail is repeated");
}
