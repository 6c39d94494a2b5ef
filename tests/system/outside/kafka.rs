//! Subscriptions and consumers with Apache Kafka, and kcat as the other side.

mod changing_topics;
mod topic;

use std::path::Path;
use std::process::Command;

use onebox_harness::WAIT_MAX;
use rdkafka::mocking::MockCluster;
use rdkafka::producer::Producer;
use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition, transcript};

use self::topic::Topic;
use crate::setup::client::{Request, number, text};
use crate::setup::kafka::Broker;
use crate::setup::server::example;
use crate::tools::console::{await_gauge, await_problem};
use crate::turn;

const BROKERS: &str = "ONEBOX_KAFKA_BROKERS";

fn payments(settings: &[(&str, &str)]) -> Command {
    example("payments", settings)
}

fn start(data: &Path, settings: &[(&str, &str)]) -> Server {
    Server::serve(payments(settings), data).until_ready()
}

fn start_error(folder: &TestFolder, settings: &[(&str, &str)]) -> String {
    let serve = payments(&[&[(BROKERS, "127.0.0.1:1")], settings].concat());
    Server::try_serve(serve, folder.join("refused")).exit().1
}

fn run(server: &Server, words: &str) -> Result<String, String> {
    let at = server.address().to_string();
    let (code, shown) = transcript(payments(&[]).args(words.split(' ')).args(["--at", &at]));
    if code == Some(0) { Ok(shown) } else { Err(shown) }
}

/// Like [`await_condition`], for a condition that starts a process or a client.
#[track_caller]
fn await_costly(what: &str, mut holds: impl FnMut() -> bool) {
    await_condition(what, || {
        let has_held = holds();
        if !has_held {
            std::thread::sleep(std::time::Duration::from_millis(200));
        }
        has_held
    });
}

#[track_caller]
fn await_output(server: &Server, words: &str, part: &str) {
    let mut last = String::new();
    await_costly(part, || {
        let output = run(server, words).unwrap();
        if output != last {
            eprintln!("{output}");
        }
        last = output;
        last.contains(part)
    });
}

fn count(server: &Server, name: &str) {
    run(server, &format!("call Count {}", json!({ "name": name }))).unwrap();
}

fn counter(server: &Server, name: &str) -> i64 {
    let counter = server.connect().call(&Request::get(format!("/v1/counters/{name}")));
    counter.map_or(0, |counter| number(&counter["value"]))
}

#[test]
fn mistakes_in_the_setup_of_kafka_are_named() {
    let folder = TestFolder::new("kafka-mistakes");
    for (setting, words) in [
        ((BROKERS, "SSL://127.0.0.1:1"), "without a protocol"),
        (("ONEBOX_KAFKA_TLS_AUTHORITY", "ca.pem"), "need kafka.tls = true"),
        (("ONEBOX_KAFKA_SASL_PASSWORD", "sesame"), "SASL needs kafka.sasl_mechanism"),
        (("ONEBOX_KAFKA_SASL_MECHANISM", "GSSAPI"), "must be PLAIN"),
        (("ONEBOX_KAFKA_COMPRESSION", "brotli"), "must be none, gzip"),
    ] {
        let error = start_error(&folder, &[setting]);
        assert!(error.contains(words) && !error.contains("sesame"), "{error}");
    }
    let node = start(&folder.join("data"), &[]);
    for (line, words) in [
        ("consumer create in --topic a/b --method Count", "field topic"),
        ("consumer create in --topic a --method Cuont", "has no method \"Cuont\""),
        ("consumer create in --topic a --method GetCounter", "is read-only"),
        ("consumer create in --topic a --method Count,Tally", "for the same records"),
        ("consumer retry in", "has no consumer"),
        ("subscription create out --topic a --park-after 1", "only webhooks have it"),
    ] {
        let error = run(&node, line).unwrap_err();
        assert!(error.contains(words), "{line}: {error}");
    }
    count(&node, "a");
    for (verb, options) in [("consumer", "--method Count"), ("subscription", "--start beginning")] {
        run(&node, &format!("{verb} create one --topic a {options}")).unwrap();
        await_output(&node, &format!("{verb} list"), "set kafka.brokers");
    }
}

#[test]
fn a_kafka_partition_without_a_leader_holds_up_no_other() {
    check_partition_with_leader("kafka-leaderless", None);
}

#[test]
fn a_kafka_leader_that_does_not_respond_holds_up_no_other() {
    check_partition_with_leader("kafka-unreachable", Some(2));
}

/// Broker 2 is down.
fn check_partition_with_leader(name: &str, leader: Option<i32>) {
    let folder = TestFolder::new(name);
    let cluster = MockCluster::new(2).unwrap();
    cluster.create_topic("counts", 2, 1).unwrap();
    (0..2).for_each(|partition| cluster.partition_leader("counts", partition, Some(1)).unwrap());
    let address = cluster.bootstrap_servers();
    let topic = Topic::new(&address, "counts");
    let node = start(&folder.join("data"), &[(BROKERS, &address)]);
    run(&node, "consumer create in --topic counts --method Count").unwrap();
    await_output(&node, "consumer list", "offsets: 0:0 1:0\n");
    node.kill();

    (0..2).for_each(|partition| topic.write(partition, &["a"]));
    cluster.broker_down(2).unwrap();
    cluster.partition_leader("counts", 1, leader).unwrap();
    let node = start(&folder.join("data"), &[(BROKERS, &address)]);
    await_output(&node, "consumer list", "offsets: 0:1 1:0\n");
    await_output(&node, "consumer list", "partition 1 has no leader");
    cluster.partition_leader("counts", 1, Some(1)).unwrap();
    await_output(&node, "consumer list", "offsets: 0:1 1:1\n");
    assert_eq!(counter(&node, "a"), 2);
}

#[test]
fn a_kafka_record_without_a_field_of_the_request_is_parked_with_its_names() {
    let folder = TestFolder::new("kafka-shape");
    let cluster = MockCluster::new(1).unwrap();
    cluster.create_topic("counts", 1, 1).unwrap();
    let address = cluster.bootstrap_servers();
    let topic = Topic::new(&address, "counts");
    let client = topic.producer(&[]);
    for value in [
        r#"{"after":{"name":"a"},"op":"c"}"#,
        r#"{"specversion":"1.0","type":"count","data":{"NAME":"a"}}"#,
        r#"{"name":"a","op":"c"}"#,
    ] {
        client.send(topic.record("a").payload(value)).unwrap();
    }
    client.flush(WAIT_MAX).unwrap();
    let node = start(&folder.join("data"), &[(BROKERS, &address)]);
    run(&node, "consumer create in --topic counts --method Count").unwrap();
    await_output(&node, "consumer list", "executed 1, repeated 0, ignored 0, parked 2");
    let consumer = node.connect().succeed(&Request::get("/onebox/v1/consumers/in"));
    for (index, names) in [r#""after", "op""#, r#""NAME""#].into_iter().enumerate() {
        assert!(text(&consumer["parkedRecords"][index]["error"]).contains(names), "{consumer}");
    }
}

#[test]
fn a_kafka_consumer_awaits_an_offset_beyond_the_end() {
    let folder = TestFolder::new("kafka-beyond");
    let cluster = MockCluster::new(1).unwrap();
    cluster.create_topic("counts", 1, 1).unwrap();
    let address = cluster.bootstrap_servers();
    let node = start(&folder.join("data"), &[(BROKERS, &address)]);
    run(&node, "consumer create in --topic counts --method Count").unwrap();
    await_output(&node, "consumer list", "offsets: 0:0\n");
    run(&node, "consumer seek in 0 2").unwrap();
    await_output(&node, "consumer list", "waits for offset 2, and skips");
    assert!(run(&node, "consumer reset in").unwrap_err().contains("`consumer seek`"));

    Topic::new(&address, "counts").write(0, &["skipped", "skipped", "read"]);
    await_output(&node, "consumer list", "offsets: 0:3\n");
    assert_eq!(["skipped", "read"].map(|name| counter(&node, name)), [0, 1]);
}

#[test]
#[ignore = "needs Apache Kafka and kcat; run tests/all"]
fn events_pass_through_kafka_once_with_their_keys() {
    let folder = TestFolder::new("kafka-round-trip");
    let _turn = turn();
    let broker = Broker::start(&folder);
    let start = |name| start(&folder.join(name), &[(BROKERS, &broker.address)]);
    let (source, sink) = (start("source"), start("sink"));
    ["a", "b", "a", "c", "a"].iter().for_each(|name| count(&source, name));
    let options = "--topic counts --type Counted --order-by name --start beginning";
    run(&source, &format!("subscription create out {options}")).unwrap();
    run(&sink, "consumer create in --topic counts --method payments.v1.Counted=Count").unwrap();
    await_output(&sink, "consumer list", "executed 5, repeated 0");

    let parse = |json: &str| serde_json::from_str::<Value>(json).unwrap();
    let records = broker.kcat("-C -e -J", "");
    let of_a = Vec::from_iter(records.lines().map(parse).filter(|record| record["key"] == "a"));
    let events = of_a.iter().map(|record| parse(text(&record["payload"])));
    assert_eq!(Vec::from_iter(events.map(|event| number(&event["sequence"]))), [1, 3, 5]);
    assert!(of_a.iter().all(|record| record["partition"] == of_a[0]["partition"]));
    assert_eq!(of_a[0]["headers"][1], "application/cloudevents+json");

    // A producer repeats a batch in this way if it was killed before it stored its position.
    sink.kill();
    let (partition, series) = (&of_a[0]["partition"], text(&of_a[0]["headers"][3]));
    let again: String = of_a.iter().flat_map(|record| [text(&record["payload"]), "\n"]).collect();
    broker.kcat(&format!("-P -p {partition} -H onebox-series={series}"), &again);
    count(&source, "a");
    let sink = start("sink");
    await_output(&sink, "consumer list", "executed 6, repeated 3");
    assert_eq!(["a", "b", "c"].map(|name| counter(&sink, name)), [4, 1, 1]);

    run(&source, "subscription seek out beginning").unwrap();
    await_output(&sink, "consumer list", "executed 12, repeated 3");
}

#[test]
#[ignore = "needs Apache Kafka and kcat; run tests/all"]
fn unreadable_kafka_records_are_parked_and_retried() {
    let folder = TestFolder::new("kafka-parked");
    let _turn = turn();
    let broker = Broker::start(&folder);
    let node = start(&folder.join("data"), &[(BROKERS, &broker.address)]);
    let lines = [
        r#"{"specversion":"1.0","type":"count","data":{"name":"structured","more":1}}"#,
        r#"{"specversion":"1.0","type":"other"}"#,
        r#"{"specversion":"1.0","type":"count","data":{"name":""}}"#,
        r#"{"name":"plain"}"#,
        "<xml/>",
        &"x".repeat(600_000),
    ];
    broker.kcat("-P -p 0 -z zstd", &lines.join("\n"));
    broker.kcat("-P -p 2 -Z -K :", "tombstone:\n");
    broker.kcat("-P -p 1 -H ce_type=count", r#"{"name":"binary"}"#);
    broker.kcat("-P -p 1 -D ; -H ce_type=count -H content-type=application/protobuf", "\n\x02pb");
    run(&node, "consumer create in --topic counts --method count=Count").unwrap();
    await_output(&node, "consumer list", "executed 3, repeated 0, ignored 2, parked 4, lag 0");
    for reason in ["field name", "no CloudEvents type", "not JSON", "600000 bytes"] {
        await_output(&node, "consumer parked in", reason);
    }
    await_gauge(&node, "kafka_records_parked", 4);
    assert_eq!(await_problem(&node, "recordsParked"), "consumer parked in --tenant default");

    run(&node, "consumer create in --topic counts --method Count").unwrap();
    run(&node, "consumer retry in").unwrap();
    await_output(&node, "consumer list", "in: counts to Count\n");
    assert_eq!(["structured", "binary", "pb", "plain"].map(|name| counter(&node, name)), [1; 4]);
    assert!(run(&node, "consumer discard in").unwrap().contains("parked 0"));

    run(&node, "consumer seek in 1 99").unwrap();
    await_output(&node, "consumer list", "partition 1 lacks offset 99");
    await_gauge(&node, "kafka_consumers_stuck", 1);
    run(&node, "consumer seek in 1 1").unwrap();
    await_condition("the record executes again", || counter(&node, "pb") == 2);

    run(&node, "consumer delete in").unwrap();
    run(&node, "consumer create in --topic counts --method Count --start end").unwrap();
    await_output(&node, "consumer list", "0:6 1:2 2:1 3:0\n    records: executed 0");
}

#[test]
#[ignore = "needs Apache Kafka and kcat; run tests/all"]
fn kafka_connections_use_tls_and_sasl() {
    let folder = TestFolder::new("kafka-tls");
    let _turn = turn();
    let broker = Broker::start(&folder);
    let file = |name: &str| folder.join(name).display().to_string();
    let files = [("ONEBOX_KAFKA_TLS", "true"), ("ONEBOX_KAFKA_TLS_AUTHORITY", "missing.pem")];
    let error = start_error(&folder, &files);
    assert!(error.contains("ssl.ca.location failed"), "{error}");
    let start = |name: &str, authority: &str, mechanism: &str, password: &str| {
        let settings = [
            (BROKERS, broker.secure_address.as_str()),
            ("ONEBOX_KAFKA_TLS", "true"),
            ("ONEBOX_KAFKA_TLS_AUTHORITY", &file(authority)),
            ("ONEBOX_KAFKA_TLS_CERTIFICATE", &file("client.pem")),
            ("ONEBOX_KAFKA_TLS_KEY", &file("client.key")),
            ("ONEBOX_KAFKA_SASL_MECHANISM", mechanism),
            ("ONEBOX_KAFKA_SASL_USERNAME", "payments"),
            ("ONEBOX_KAFKA_SASL_PASSWORD", password),
        ];
        let node = start(&folder.join(name), &settings);
        run(&node, "subscription create out --topic counts").unwrap();
        run(&node, "consumer create in --topic counts --method other=Count").unwrap();
        count(&node, "a");
        node
    };
    let failing = [
        (start("authority", "client.pem", "plain", "sesame"), "certificate verify failed"),
        (start("password", "broker.pem", "plain", "barley"), "Invalid username or password"),
    ];
    for (events, mechanism) in (1..).zip(["plain", "SCRAM-SHA-256", "SCRAM-SHA-512"]) {
        let node = start(mechanism, "broker.pem", mechanism, "sesame");
        await_output(&node, "consumer list", &format!("ignored {events}"));
    }
    for (node, error) in failing {
        await_output(&node, "consumer list", error);
        await_output(&node, "subscription list", error);
        assert!(!node.log().contains("sesame") && !node.log().contains("barley"));
    }
}
