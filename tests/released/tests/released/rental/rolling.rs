//! Upgrades a running cluster of the release, takes it back, upgrades it again and activates the
//! format. No request may fail, and the test repeats none to hide a failure.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;
use std::{env, fs, thread};

use serde_json::{Value, json};

use super::{received_calls, text, use_provider};
use crate::activation::{Format, select_format};
use crate::http::Client;
use crate::machine::{Machine, Process, eventually, free_address, this_build};
use crate::payments::run_at;
use crate::provider::Provider;
use crate::real_release;
use crate::release::F01E182C;

/// The nodes that receive requests. Like a load balancer, the test omits a node during its restart.
type Rotation = Mutex<[Option<Client>; 3]>;

/// A customer with a login, a timer and a run that waits for its confirmation.
struct Customer {
    id: String,
    email: String,
    token: String,
    run: String,
}

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), expect(dead_code))]
fn a_cluster_in_rust_is_upgraded_without_a_failed_request() {
    upgrade(Machine::new(F01E182C, "rental"), this_build(), |_, _| {});
}

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), expect(dead_code))]
fn a_cluster_in_typescript_is_upgraded_without_a_failed_request() {
    let mut machine = Machine::new(F01E182C, "onebox");
    machine.use_typescript_tools();
    machine.copy_frozen("typescript", "project");
    machine.copy_frozen("bundles/first.onebox", "bundle");
    machine.set("ONEBOX_SERVICE", "bundle");
    let server = env::var_os("ONEBOX_TEST_SERVER").map(PathBuf::from);
    let new = server.map_or_else(this_build, |server| server.with_file_name(""));
    upgrade(machine, new, |machine, client| {
        machine.set("ONEBOX_SERVICE", "project");
        run_at(machine, client, "push");
    });
}

/// `new` has the executables of this build. `deploy` follows the activation.
fn upgrade(mut machine: Machine, new: PathBuf, deploy: fn(&mut Machine, &Client)) {
    assert!(real_release::select(&mut machine), "check-binaries runs this test");
    let old = machine.binaries.clone();
    let provider = use_provider(&mut machine);
    fs::write(machine.path("master.key"), "A".repeat(43) + "=").expect("the folder is writable");
    machine.use_keyring_and_archive();
    machine.run("keyring create");
    let peers = [0; 3].map(|_| free_address().to_string());
    let all = peers.join(",");
    let lines = [0, 1, 2].map(|node| {
        format!("serve --data node-{node} --peer-listen {} --peers {all}", peers[node])
    });
    let mut nodes = lines.each_ref().map(|line| machine.start(line));
    eventually(|| machine.try_run(&format!("cluster init --partitions 2 --at {}", peers[0])));
    nodes.iter_mut().for_each(Process::await_ready);
    machine.run("cluster wait --at node-0");

    let rotation = &Mutex::new(nodes.each_ref().map(|node| Some(node.client())));
    let (customers, nodes) = thread::scope(|scope| {
        let operator = scope.spawn(|| {
            let mut nodes = Vec::from(nodes);
            for binaries in [&new, &old, &new] {
                await_more_load(&nodes[0].client());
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
            await_more_load(&nodes[0].client());
            deploy(&mut machine, &nodes[0].client());
            await_more_load(&nodes[0].client());
            nodes
        });
        let rounds = (1..).take_while(|_| !operator.is_finished());
        let customers = Vec::from_iter(rounds.map(|round| add_customer(rotation, round)));
        (customers, operator.join().expect("each step succeeds"))
    });
    finish(&nodes[1].client(), &customers, &provider);
    machine.run("cluster wait --at node-2");
    eprintln!("{} customers, each with a login, a timer and a waiting run", customers.len());
}

/// Waits until the load has run in the present state of the cluster.
fn await_more_load(client: &Client) {
    let count = || eventually(|| client.try_get("/v1/counters/load"))["value"].as_u64();
    let goal = count().map(|count| count + 10);
    eventually(|| if count() >= goal { Ok(()) } else { Err("the load has stopped".to_owned()) });
}

/// The requests go to the nodes in turn, so one build accepts the tokens and the keys of the other.
fn add_customer(rotation: &Rotation, round: usize) -> Customer {
    let mut turn = round;
    let mut call = |header: Option<(&str, &str)>, line: &str, body: Value| {
        // The lock delays the restart of a node until its request has ended.
        let clients = rotation.lock().expect("the operator runs");
        turn += 1;
        let client = clients.iter().flatten().cycle().nth(turn % 6).expect("two nodes run");
        let client =
            header.map_or_else(|| client.clone(), |(name, value)| client.with(name, value));
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let response = client.try_call(line, &body).expect("no request fails");
        drop(clients);
        thread::sleep(Duration::from_millis(2));
        response
    };
    let email = format!("customer-{round}@rental.example");
    let credentials = json!({ "email": email, "password": "right" });
    let id = text(&call(None, "POST /v1/customers", credentials.clone())["id"]);
    let token = text(&call(None, "POST /v1/logins", credentials)["token"]);
    let bearer = format!("Bearer {token}");
    assert_eq!(call(Some(("Authorization", &bearer)), "GET /v1/me", Value::Null)["email"], email);

    let reminder = json!({ "topic": "stored", "delay": "864000s" });
    call(None, &format!("POST /v1/customers/{id}:remind"), reminder);
    let rental = json!({ "customer": id, "needsConfirmation": true });
    let run = text(&call(None, "POST /v1/rentals", rental)["run"]);

    let key = round.to_string();
    for _ in 0..2 {
        let counter =
            call(Some(("Idempotency-Key", &key)), "POST /v1/counters/load:count", json!({}));
        assert_eq!(counter["value"], round, "a key takes effect once");
    }
    Customer { id, email, token, run }
}

/// Checks that each customer still has its login and one timer, and that its run sends one mail.
fn finish(client: &Client, customers: &[Customer], provider: &Provider) {
    for Customer { id, email, token, run } in customers {
        let user = client.with("Authorization", &format!("Bearer {token}"));
        assert_eq!(user.call("GET /v1/me", "")["email"], *email);
        client
            .call(&format!("POST /v1/customers/{id}:remind"), r#"{"topic": "due", "delay": "0s"}"#);
        client.call(&format!("POST /v1/rentals/{run}:confirm"), "{}");
    }
    for counter in ["due", "rented"] {
        client.await_value(&format!("/v1/counters/{counter}"), "/value", customers.len());
    }
    let mut from = String::new();
    loop {
        let page = client.call(&format!("GET /onebox/v1/admin/timers?from={from}"), "");
        let mut timers = page["timers"].as_array().expect("the response has a list").iter();
        let stored = timers.find(|timer| timer["data"]["topic"] == "stored");
        assert_eq!(stored, None, "a new timer replaces the stored one");
        let Some(next) = page["next"].as_str() else { break };
        next.clone_into(&mut from);
    }

    let mails = received_calls(provider);
    assert_eq!(mails.len(), customers.len(), "no mail is repeated");
    let expected =
        customers.iter().map(|it| format!("POST /v1/mails {}", json!({ "to": it.email })));
    let texts = mails.into_iter().map(|mail| mail.text);
    assert_eq!(BTreeSet::from_iter(texts), BTreeSet::from_iter(expected));
}
