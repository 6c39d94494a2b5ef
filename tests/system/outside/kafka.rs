//! Subscriptions and consumers with the mock cluster of librdkafka, and kcat as the other side.
//!
//! Most tests need `--features payments/kafka`.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::{fs, thread};

use serde_json::{Value, json};

use crate::setup::client::{Request, number, text};
use crate::setup::server::{INVENTORY, Server, await_condition, command_of};
use crate::setup::test_folder::TestFolder;
use crate::tools::console::{await_gauge, await_problem};

const NO_FEATURE: &str = "build the service with the cargo feature `kafka`";
const BROKERS: &str = "ONEBOX_KAFKA_BROKERS";

/// A process that prints its address, and that ends with its input.
struct Broker {
    process: Child,
    address: String,
}

impl Broker {
    /// Returns `None` if the test must be skipped.
    fn mock(folder: &TestFolder) -> Option<Broker> {
        let files = [("ONEBOX_KAFKA_TLS", "true"), ("ONEBOX_KAFKA_TLS_AUTHORITY", "missing.pem")];
        let error = start_error(folder, &files);
        if error.contains(NO_FEATURE) || Command::new("kcat").arg("-V").output().is_err() {
            eprintln!("SKIPPED: run tests/system/install/kcat, and add --features payments/kafka");
            return None;
        }
        assert!(error.contains("ssl.ca.location failed"), "{error}");
        let words = "-P -b 127.0.0.1:1 -t counts -X test.mock.num.brokers=1";
        Some(Broker::start(Command::new("kcat").args(words.split(' '))))
    }

    fn start(command: &mut Command) -> Broker {
        let mut process = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines =
            BufReader::new(process.stderr.take().unwrap()).lines().map_while(Result::ok);
        let address = lines.find_map(|line| Some(line[line.rfind("127.0.0.1:")?..].to_owned()));
        thread::spawn(move || lines.count());
        Broker { process, address: address.expect("the broker prints its address") }
    }

    /// Runs kcat on the topic `counts`.
    fn kcat(&self, words: &str, input: &str) -> String {
        let mut kcat = Command::new("kcat");
        kcat.args(["-q", "-b", &self.address, "-t", "counts"]).args(words.split(' '));
        let mut kcat = kcat.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        kcat.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = kcat.wait_with_output().unwrap();
        assert!(output.status.success(), "kcat {words}");
        String::from_utf8(output.stdout).unwrap()
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        drop((self.process.kill(), self.process.wait()));
    }
}

fn payments(settings: &[(&str, &str)]) -> Command {
    command_of(&[], &Path::new(INVENTORY).with_file_name("payments").to_string_lossy(), settings)
}

fn start(data: &Path, settings: &[(&str, &str)]) -> Server {
    let server = Server::serve(payments(settings), data);
    await_condition("the node is ready", || server.is_ready());
    server
}

fn start_error(folder: &TestFolder, settings: &[(&str, &str)]) -> String {
    let mut serve = payments(&[&[(BROKERS, "127.0.0.1:1")], settings].concat());
    serve.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(folder.join("refused"));
    Server::run(serve).exit().1
}

fn run(server: &Server, words: &str) -> Result<String, String> {
    let at = server.address().to_string();
    let output = payments(&[]).args(words.split(' ')).args(["--at", &at]).output().unwrap();
    let shown = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(shown) } else { Err(shown) }
}

#[track_caller]
fn await_output(server: &Server, words: &str, part: &str) {
    let mut last = String::new();
    await_condition(part, || {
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
        match run(&node, &format!("{verb} create one --topic a {options}")) {
            Ok(_) => await_output(&node, &format!("{verb} list"), "set kafka.brokers"),
            Err(error) => assert!(error.contains(NO_FEATURE), "{error}"),
        }
    }
}

#[test]
fn events_pass_through_kafka_once_with_their_keys() {
    let folder = TestFolder::new("kafka-round-trip");
    let Some(broker) = Broker::mock(&folder) else { return };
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
fn unreadable_kafka_records_are_parked_and_retried() {
    let folder = TestFolder::new("kafka-parked");
    let Some(broker) = Broker::mock(&folder) else { return };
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
fn kafka_connections_use_tls_and_sasl() {
    let folder = TestFolder::new("kafka-tls");
    let Some(broker) = Broker::mock(&folder) else { return };
    let file = |name: &str| folder.join(name).display().to_string();
    for name in ["broker", "client"] {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut subject = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        subject.distinguished_name.push(rcgen::DnType::CommonName, name);
        fs::write(file(&format!("{name}.pem")), subject.self_signed(&key).unwrap().pem()).unwrap();
        fs::write(file(&format!("{name}.key")), key.serialize_pem()).unwrap();
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/outside/kafka_guard.mjs");
    let port = broker.address.trim_start_matches("127.0.0.1:");
    let guard = Broker::start(Command::new("node").args([script, port, &file("")]));
    let start = |name: &str, authority: &str, password: &str| {
        let settings = [
            (BROKERS, guard.address.as_str()),
            ("ONEBOX_KAFKA_TLS", "true"),
            ("ONEBOX_KAFKA_TLS_AUTHORITY", &file(authority)),
            ("ONEBOX_KAFKA_TLS_CERTIFICATE", &file("client.pem")),
            ("ONEBOX_KAFKA_TLS_KEY", &file("client.key")),
            ("ONEBOX_KAFKA_SASL_MECHANISM", "plain"),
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
        (start("authority", "client.pem", "sesame"), "certificate verify failed"),
        (start("password", "broker.pem", "barley"), "wrong password"),
    ];
    await_output(&start("correct", "broker.pem", "sesame"), "consumer list", "ignored 1");
    for (node, error) in failing {
        await_output(&node, "consumer list", error);
        await_output(&node, "subscription list", error);
        assert!(!node.log().contains("sesame") && !node.log().contains("barley"));
    }
}
