//! Opens and continues the data directories of the release, with and without an activation.

use std::fs::{self, File};
use std::io::{BufReader, ErrorKind, Read, Write};
use std::net::TcpListener;

use serde_json::Value;
use standardwebhooks::Webhook;

use crate::activation::{Format, select_format};
use crate::answers::{Origin, compare_answers, compare_digests, compare_logs};
use crate::http::read_head;
use crate::library;
use crate::machine::{Machine, Process, eventually, port_file};
use crate::release::E124071;
use crate::strict_reader::StrictReader;

/// The fixture `plain` stores this port of its webhook. Tests take turns to listen at it.
const WEBHOOK_PORT: u16 = 24071;

#[test]
fn a_killed_node_continues() {
    continue_plain(Format::Kept);
}

#[test]
fn a_killed_node_continues_after_the_activation() {
    continue_plain(Format::Activated);
}

/// The node compares the rows of each entry with the hashes that the release has logged.
#[test]
fn a_node_rebuilds_its_checkpoint_from_the_history_and_the_log() {
    let _receiver = listen_for_webhook();
    let machine = library::unpack("plain");
    fs::remove_file(machine.path("data/checkpoint.redb")).expect("the file exists");
    let node = machine.serve("serve");
    compare_logs(&machine, "data");
    node.client().of("acme").await_value("/v1/summary", "/motto", "Read more");
    library::assert_is_erased(&node.client());
}

pub(crate) fn listen_for_webhook() -> (File, TcpListener) {
    let turn = port_file(WEBHOOK_PORT);
    turn.lock().expect("the file can be locked");
    let listener = eventually(|| {
        TcpListener::bind(("127.0.0.1", WEBHOOK_PORT))
            .map_err(|error| format!("cannot listen at the port {WEBHOOK_PORT}: {error}"))
    });
    (turn, listener)
}

fn continue_plain(format: Format) {
    let (_turn, receiver) = listen_for_webhook();
    let mut machine = library::unpack("plain");
    // The node stores no position while the receiver does not respond.
    let node = library::open_and_continue(&mut machine, Origin::Same, format);
    let secret = machine.read_json("webhook.json")["secret"].take();
    let key = Webhook::new(secret.as_str().expect("a secret is text")).expect("a valid secret");
    let mut members = Vec::new();
    receiver.set_nonblocking(true).expect("the socket is open");
    eventually(|| {
        members.extend(receive(&receiver, &key)?["data"]["member"].as_str().map(str::to_owned));
        members.dedup();
        let is_complete = members == ["ann", "bernd", "cleo", "dora", ""];
        if is_complete { Ok(()) } else { Err(format!("the webhook has received {members:?}")) }
    });
    library::finish(&machine, node, format);
}

/// Accepts one signed event.
fn receive(receiver: &TcpListener, key: &Webhook) -> Result<Value, String> {
    let (stream, _) = receiver.accept().map_err(|error| match error.kind() {
        ErrorKind::WouldBlock => "the webhook has not received all events".to_owned(),
        _ => error.to_string(),
    })?;
    stream.set_nonblocking(false).expect("the socket is open");
    let mut reader = BufReader::new(&stream);
    let (_, headers) = read_head(&mut reader).map_err(|error| error.to_string())?;
    assert_eq!(headers["content-type"], "application/cloudevents+json");
    let length = headers["content-length"].to_str().ok().and_then(|text| text.parse().ok());
    let mut body = vec![0; length.expect("the request has a length")];
    reader.read_exact(&mut body).map_err(|error| error.to_string())?;
    key.verify(&body, &headers).map_err(|error| format!("the signature is wrong: {error}"))?;
    // A node that has stopped meanwhile sends the event again.
    let _ = (&stream).write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n");
    serde_json::from_slice(&body).map_err(|error| error.to_string())
}

#[test]
fn an_encrypted_node_continues() {
    let mut machine = library::unpack("encrypted");
    let keyring = machine.read("keyring.txt");
    let shown = machine.run("keyring show");
    assert!(keyring.lines().all(|line| shown.contains(line)), "{shown} differs from {keyring}");
    let public_key = keyring.lines().find(|line| line.contains("public key"));
    let public_key = public_key.and_then(|line| line.rsplit(' ').next()).expect("it has the key");
    machine.run(&format!("keyring verify receipt.txt --public-key={public_key}"));
    let node = library::open_and_continue(&mut machine, Origin::Same, Format::Kept);
    library::compact_again(&machine, 2);
    library::finish(&machine, node, Format::Kept);
}

#[test]
fn three_nodes_continue() {
    continue_cluster(Format::Kept);
}

#[test]
fn three_nodes_continue_after_the_activation() {
    continue_cluster(Format::Activated);
}

fn continue_cluster(format: Format) {
    let mut machine = library::unpack("cluster");
    let (billing, _folder) = library::start_billing(&mut machine);
    let peers = machine.replace_peers();
    let (at, all) = (&peers[1], peers.join(","));
    let line =
        |node| format!("serve --data node-{node} --peer-listen {} --peers {all}", peers[node]);

    // Log time leaps to the present as soon as a majority confirms the clock.
    let mut first = machine.start(&line(1));
    first.await_address();
    first.client().of("acme").with("Onebox-Read", "stale").await_value(
        "/v1/summary",
        "/visits",
        "1",
    );
    compare_answers(&machine, &first.client(), Origin::Alone);
    let status = machine.try_run(&format!("cluster status --at {at}")).unwrap_or_else(|text| text);
    compare_digests(&machine, "status.txt", &status);

    let mut nodes = [first, machine.start(&line(0)), machine.start(&line(2))];
    nodes.iter_mut().for_each(Process::await_ready);
    select_format(&machine, at, format);
    compare_logs(&machine, at);
    let client = nodes[1].client();
    library::check_keys(&machine, &client);
    client.call("POST /onebox/v1/tenants", r#"{"name": "later"}"#);
    library::complete_work(&machine, &client, &billing.client(), at);
    if format == Format::Kept {
        StrictReader::of_previous_release().check_node(&machine, "", at);
    }
    nodes.into_iter().for_each(Process::stop);
    for node in 0..3 {
        if format == Format::Kept {
            StrictReader::of_previous_release()
                .check_folder(&machine.path(&format!("node-{node}")));
        }
    }
}

#[test]
fn two_services_in_one_process_continue() {
    continue_town(Format::Kept);
}

#[test]
fn two_services_in_one_process_continue_after_the_activation() {
    continue_town(Format::Activated);
}

fn continue_town(format: Format) {
    let mut machine = Machine::open(E124071, "town", "town");
    let node = machine.serve("serve");
    if format == Format::Activated {
        for name in ["library", "billing"] {
            let line = format!("{name} cluster format activate --at data/{name}");
            eventually(|| machine.try_run(&line));
        }
    }
    compare_answers(&machine, &node.client(), Origin::Same);
    node.stop();
    let node = complete_town(&mut machine, Origin::Same);
    if format == Format::Kept {
        StrictReader::of_previous_release().check_node(&machine, "billing", "data/billing");
    }
    node.stop();
}

/// Lets log time reach the present, and completes the waiting work. Returns the running process.
pub(crate) fn complete_town(machine: &mut Machine, origin: Origin) -> Process {
    machine.set("ONEBOX_CLOCK_LEAP_DAYS_MAX", "100000");
    let node = machine.serve("serve");
    let [library, billing] =
        ["library.localhost", "billing.localhost"].map(|host| node.client().with("Host", host));
    if origin == Origin::Restored {
        for name in ["library", "billing"] {
            machine.run(&format!("{name} resume --at data/{name}"));
        }
    }
    billing.call("POST /onebox/v1/tenants", r#"{"name": "later"}"#);
    // Each tenant has a fine from before, and one from a timer. Two tenants have paid 20 cents.
    for (tenant, paid) in [("default", 20), ("acme", 20), ("later", 0)] {
        let (library, billing) = (library.of(tenant), billing.of(tenant));
        library.await_value("/v1/summary", "/counters/charges", "2");
        billing.call("POST /v1/debts/ann:pay", r#"{"cents": 1}"#);
        library.await_value("/v1/summary", "/counters/cents", (paid + 1).to_string());
        billing.await_value("/v1/debts/ann", "/cents", 99 - paid);
    }
    // The new version also returns the number of changes, so compared requests differ.
    machine.run("billing migrate switch --force");
    machine.run("billing migrate finish --wipe-after 1s");
    billing.await_value("/v1/debts/ann", "/changes", 4);
    node
}
