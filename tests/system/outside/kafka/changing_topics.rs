//! Topics with transactions, compaction, retention and other changes. The scenarios share a broker,
//! and run at the same time.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::PathBuf;
use std::thread;

use onebox_harness::{Signal, WAIT_MAX};
use rdkafka::Message;
use rdkafka::producer::Producer;
use serde_json::json;
use test_harness::{Server, TestFolder};

use super::topic::{Client, Topic};
use super::{BROKERS, await_costly, await_output, count, counter, run, start};
use crate::setup::client::{Request, text};
use crate::setup::kafka::Broker;
use crate::tools::console::{await_gauge, await_problem};
use crate::turn;

type Scenario = fn(&Case<'_>);

const SCENARIOS: [(&str, Scenario); 12] = [
    ("transactions", only_committed_records_execute),
    ("compacted", compaction_is_no_loss),
    ("retention", expired_records_are_reported),
    ("recreated-down", a_topic_is_recreated_while_the_node_is_down),
    ("recreated-live", a_topic_is_recreated_under_a_connected_consumer),
    ("recreated-empty", an_expired_topic_is_recreated),
    ("recreated-out", a_subscription_continues_in_a_smaller_topic),
    ("added-in", a_consumer_reads_added_partitions),
    ("added-out", events_keep_their_partitions),
    ("large-in", large_records_execute_or_are_parked),
    ("large-out", an_oversized_event_is_named),
    ("codecs", each_codec_is_written_and_read),
];

#[test]
#[ignore = "needs Apache Kafka and kcat; run tests/all"]
fn no_kafka_record_is_skipped_or_repeated_in_silence() {
    let folder = TestFolder::new("kafka-topics");
    let _turn = turn();
    let broker = Broker::start(&folder);
    thread::scope(|scope| {
        for (name, scenario) in SCENARIOS {
            let case = Case::new(&folder, &broker, name);
            let thread = thread::Builder::new().name(name.to_owned());
            thread.spawn_scoped(scope, move || scenario(&case)).unwrap();
        }
    });
    a_broker_loses_the_end_of_its_log(&Case::new(&folder, &broker, "truncated"), broker);
}

/// A topic, and the data directory of one node.
struct Case<'c> {
    folder: &'c TestFolder,
    broker: String,
    topic: Topic,
}

impl<'c> Case<'c> {
    fn new(folder: &'c TestFolder, broker: &Broker, name: &str) -> Case<'c> {
        Case { folder, broker: broker.address.clone(), topic: Topic::new(&broker.address, name) }
    }

    fn start(&self, settings: &[(&str, &str)]) -> Server {
        let settings = [&[(BROKERS, self.broker.as_str())], settings].concat();
        start(&self.folder.join(&self.topic.name), &settings)
    }

    fn consume(&self, settings: &[(&str, &str)]) -> Server {
        let node = self.start(settings);
        run(&node, &format!("consumer create in --topic {} --method Count", self.topic.name))
            .unwrap();
        node
    }

    fn produce(&self, settings: &[(&str, &str)]) -> Server {
        let node = self.start(settings);
        let options = format!("--topic {} --type Counted --order-by name", self.topic.name);
        run(&node, &format!("subscription create out {options}")).unwrap();
        node
    }

    fn transactions(&self) -> Client {
        let client = self.topic.producer(&[("transactional.id", &self.topic.name)]);
        client.init_transactions(WAIT_MAX).unwrap();
        client
    }

    fn await_records(&self, partitions: i32, records: i64) {
        await_costly("the topic has the records", || {
            let ends = (0..partitions).filter_map(|it| self.topic.bounds(it)).map(|it| it.1);
            ends.sum::<i64>() == records
        });
    }

    fn first_segment(&self) -> PathBuf {
        self.folder.join(&format!("kafka/{}-0/{:020}.log", self.topic.name, 0))
    }
}

#[track_caller]
fn await_consumer(node: &Server, part: &str) {
    await_output(node, "consumer list", part);
}

/// Records an event, and waits until the subscription has stored a position after it.
fn count_and_await(node: &Server, name: &str) {
    count(node, name);
    let get = |path: &str| node.connect().succeed(&Request::get(format!("/onebox/v1/{path}")));
    await_costly("the position is stored", || {
        let subscription = get("subscriptions/out");
        get(&format!("events?after={}", text(&subscription["position"])))["events"] == json!([])
    });
}

/// Awaits the report of a loss, and runs the command of the console.
#[track_caller]
fn accept_loss(node: &Server, cause: &str, offsets: &str) {
    await_consumer(node, cause);
    await_consumer(node, &format!("after a reset: {offsets}\n"));
    await_gauge(node, "kafka_consumers_stuck", 1);
    let remedy = "consumer reset in --tenant default";
    await_costly(remedy, || await_problem(node, "consumerStuck") == remedy);
    run(node, remedy).unwrap();
}

/// Awaits the end of the topic without an error.
#[track_caller]
fn await_executed(node: &Server, records: u64) {
    await_consumer(node, &format!("executed {records},"));
    await_costly("the consumer is idle", || {
        run(node, "consumer list").unwrap().ends_with("parked 0, lag 0\n")
    });
}

fn only_committed_records_execute(case @ Case { topic, .. }: &Case<'_>) {
    topic.create(1, &[]);
    let node = case.consume(&[("ONEBOX_KAFKA_OPEN_TRANSACTION_MS_MAX", "500")]);
    let client = case.transactions();
    client.begin_transaction().unwrap();
    topic.write_with(&client, 0, &["committed"; 2]);
    topic.write(0, &["behind"]);
    await_consumer(&node, "an open transaction holds partition 0 at offset 0");
    await_consumer(&node, "executed 0, repeated 0, ignored 0, parked 0, lag 3");
    await_gauge(&node, "kafka_consumers_stuck", 1);
    client.commit_transaction(WAIT_MAX).unwrap();
    client.begin_transaction().unwrap();
    topic.write_with(&client, 0, &["aborted"; 2]);
    client.abort_transaction(WAIT_MAX).unwrap();
    await_consumer(&node, "offsets: 0:7\n");
    await_executed(&node, 3);

    // The expiry of markers and executed records is no loss.
    node.kill();
    topic.delete_before(0, 7);
    topic.write(0, &["behind"]);
    let node = case.start(&[]);
    await_executed(&node, 4);
    assert_eq!(["committed", "aborted", "behind"].map(|it| counter(&node, it)), [2, 0, 2]);
    assert!(run(&node, "consumer reset in").unwrap_err().contains("has lost no offset"));
}

fn compaction_is_no_loss(case @ Case { topic, .. }: &Case<'_>) {
    let settings =
        [("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")];
    topic.create(1, &settings);
    topic.write(0, &["kept", "replaced"]);
    let node = case.consume(&[]);
    await_executed(&node, 2);
    node.kill();
    topic.write(0, &["replaced", "deleted", "replaced"]);
    let client = topic.producer(&[]);
    client.send(topic.record("deleted")).unwrap();
    client.flush(WAIT_MAX).unwrap();
    topic.write(0, &["last"]);
    await_costly("the topic is compacted", || {
        topic.read(0).iter().map(Message::offset).eq([0, 4, 5, 6])
    });
    let node = case.start(&[]);
    await_executed(&node, 4);
    await_consumer(&node, "ignored 1,");
    assert_eq!(["kept", "replaced", "deleted"].map(|it| counter(&node, it)), [1, 2, 0]);

    run(&node, "consumer delete in").unwrap();
    run(&node, "subscription create out --topic compacted --start beginning").unwrap();
    node.await_line("the topic is compacted");
}

fn expired_records_are_reported(case @ Case { topic, .. }: &Case<'_>) {
    topic.create(1, &[]);
    let node = case.consume(&[]);
    await_consumer(&node, "offsets: 0:0\n");
    node.kill();
    let client = topic.producer(&[]);
    client.send(topic.record("ancient").payload("{}").timestamp(1_000)).unwrap();
    client.flush(WAIT_MAX).unwrap();
    await_costly("the record has expired", || topic.bounds(0) == Some((1, 1)));
    topic.write(0, &["kept"]);
    let node = case.start(&[]);
    accept_loss(&node, "partition 0 lacks offset 0: Kafka has deleted", "0:1");
    await_executed(&node, 1);
}

fn a_topic_is_recreated_while_the_node_is_down(case @ Case { topic, .. }: &Case<'_>) {
    topic.create(5, &[]);
    (0..5).for_each(|partition| topic.write(partition, &["", "same"]));
    let node = case.consume(&[]);
    await_consumer(&node, "executed 5, repeated 0, ignored 0, parked 5");
    node.kill();

    // The partitions are longer, as long, shorter, have a marker at the last offset, and are gone.
    topic.recreate(4);
    topic.write(0, &["same"; 3]);
    topic.write(1, &["same"; 2]);
    topic.write(2, &["same"]);
    let client = case.transactions();
    for _ in 0..2 {
        client.begin_transaction().unwrap();
        topic.write_with(&client, 3, &["same"]);
        client.commit_transaction(WAIT_MAX).unwrap();
    }
    let node = case.start(&[]);
    run(&node, "consumer retry in").unwrap();
    await_consumer(&node, "to Count\n");
    assert_eq!(counter(&node, "same"), 5);
    accept_loss(&node, "partition 0 has other records", "0:0 1:0 2:0 3:0 4:removed");
    await_executed(&node, 13);
}

fn a_topic_is_recreated_under_a_connected_consumer(case @ Case { topic, .. }: &Case<'_>) {
    topic.create(1, &[]);
    topic.write(0, &["old"; 2]);
    let node = case.consume(&[]);
    await_executed(&node, 2);
    node.signal(Signal::STOP);
    topic.recreate(1);
    topic.write(0, &["a", "b", "c"]);
    node.signal(Signal::CONT);
    accept_loss(&node, "partition 0 has other records before offset 2", "0:0");
    await_executed(&node, 5);
    assert_eq!(["a", "b", "c"].map(|it| counter(&node, it)), [1; 3]);
}

fn an_expired_topic_is_recreated(case @ Case { topic, .. }: &Case<'_>) {
    topic.create(1, &[]);
    topic.write(0, &["expired"; 2]);
    topic.delete_before(0, 2);
    let node = case.consume(&[]);
    await_consumer(&node, "offsets: 0:2\n");
    node.kill();
    topic.recreate(1);
    topic.write(0, &["new"; 3]);
    let node = case.start(&[]);
    await_consumer(&node, "a reset can repeat records of partition 0");
    accept_loss(&node, "partition 0 has other records before offset 2", "0:0");
    await_executed(&node, 3);
}

fn a_broker_loses_the_end_of_its_log(case @ Case { topic, .. }: &Case<'_>, broker: Broker) {
    topic.create(1, &[]);
    topic.write(0, &["kept"]);
    let kept_bytes = fs::metadata(case.first_segment()).unwrap().len();
    topic.write(0, &["lost"; 2]);
    let node = case.consume(&[]);
    await_executed(&node, 3);
    let _broker = broker.restart(case.folder, || {
        File::options()
            .write(true)
            .open(case.first_segment())
            .unwrap()
            .set_len(kept_bytes)
            .unwrap();
        fs::remove_file(case.first_segment().with_extension("index")).unwrap();
    });
    topic.write(0, &["new"; 3]);
    accept_loss(&node, "partition 0 has other records before offset 3", "0:1");
    await_executed(&node, 6);
    assert_eq!(["kept", "new"].map(|it| counter(&node, it)), [1, 3]);
}

fn a_subscription_continues_in_a_smaller_topic(case @ Case { topic, .. }: &Case<'_>) {
    topic.create(4, &[]);
    let node = case.produce(&[]);
    KEYS.iter().for_each(|key| count(&node, key));
    case.await_records(4, 6);
    topic.recreate(1);
    KEYS.iter().for_each(|key| count(&node, key));
    await_costly("the new events arrive", || keys_of(topic, 0).len() == KEYS.len());
    node.await_line("the topic has lost acknowledged events");
}

fn a_consumer_reads_added_partitions(case @ Case { topic, .. }: &Case<'_>) {
    topic.create(1, &[]);
    topic.write(0, &["before the start"]);
    let node = case.start(&[]);
    run(&node, "consumer create in --topic added-in --method Count --start end").unwrap();
    await_consumer(&node, "offsets: 0:1\n");
    topic.write(0, &["first"]);
    await_executed(&node, 1);
    topic.grow(2);
    topic.write(1, &["added"]);
    await_executed(&node, 2);

    node.kill();
    topic.grow(3);
    topic.write(2, &["expired", "added"]);
    topic.delete_before(2, 1);
    let node = case.start(&[]);
    accept_loss(&node, "partition 2 lacks offset 0", "2:1");
    await_executed(&node, 3);
}

const KEYS: [&str; 6] = ["a", "bb", "ccc", "dddd", "eeeee", "größe"];

fn keys_of(topic: &Topic, partition: i32) -> BTreeSet<Vec<u8>> {
    topic.read(partition).iter().map(|record| record.key().unwrap().to_vec()).collect()
}

fn events_keep_their_partitions(case @ Case { topic, .. }: &Case<'_>) {
    topic.create(1, &[]);
    let node = case.produce(&[]);
    count_and_await(&node, "a");
    run(&node, "subscription pause out").unwrap();
    KEYS.iter().for_each(|key| count(&node, key));
    node.kill();

    // The next leader cannot determine whether these events are in the old partition already.
    topic.grow(3);
    let node = case.start(&[]);
    run(&node, "subscription resume out").unwrap();
    case.await_records(1, 7);
    topic.delete_before(0, 7);
    KEYS.iter().for_each(|key| count(&node, key));
    case.await_records(3, 13);

    let other = Topic::new(&case.broker, "other-producer");
    other.create(3, &[]);
    other.write_with(&other.producer(&[("partitioner", "murmur2")]), -1, &KEYS);
    for partition in 0..3 {
        assert_eq!(keys_of(topic, partition), keys_of(&other, partition));
    }
}

fn large_records_execute_or_are_parked(case @ Case { topic, .. }: &Case<'_>) {
    topic.create(1, &[("max.message.bytes", "20000000")]);
    let client = topic.producer(&[("message.max.bytes", "20000000")]);
    for bytes in [512 << 10, (512 << 10) + 1, 10_000_000] {
        let request = json!({ "name": "large" }).to_string();
        let value = " ".repeat(bytes - request.len()) + &request;
        client.send(topic.record("large").payload(&value)).unwrap();
    }
    client.flush(WAIT_MAX).unwrap();
    let node = case.consume(&[]);
    await_output(&node, "consumer parked in", "it has 10000000 bytes");
    topic.write(0, &["small"]);
    await_consumer(&node, "executed 2, repeated 0, ignored 0, parked 2, lag 0");
}

fn an_oversized_event_is_named(case @ Case { topic, .. }: &Case<'_>) {
    topic.create(1, &[("max.message.bytes", "700")]);
    let node = case.produce(&[("ONEBOX_KAFKA_COMPRESSION", "none")]);
    count(&node, &"🦀".repeat(64));
    await_output(&node, "subscription list", "bytes; raise max.message.bytes");
    await_gauge(&node, "webhooks_stuck", 1);
    count(&node, "a");
    let remedy = await_problem(&node, "webhookFailing");
    assert!(remedy.starts_with("subscription seek out "), "{remedy}");
    run(&node, &remedy).unwrap();
    case.await_records(1, 1);
    assert_eq!(keys_of(topic, 0), BTreeSet::from([b"a".to_vec()]));
}

fn each_codec_is_written_and_read(case @ Case { topic, .. }: &Case<'_>) {
    /// The byte of a batch whose low bits select the codec.
    const ATTRIBUTES: usize = 22;
    topic.create(1, &[]);
    let name = "a".repeat(64);
    for (number, codec) in (0_u8..).zip(["none", "gzip", "snappy", "lz4", "zstd"]) {
        let batch = fs::read(case.first_segment()).unwrap().len();
        let node = case.produce(&[("ONEBOX_KAFKA_COMPRESSION", codec)]);
        count_and_await(&node, &name);
        assert_eq!(fs::read(case.first_segment()).unwrap()[batch + ATTRIBUTES] & 7, number);
        run(&node, "subscription delete out").unwrap();
        node.kill();
    }
    let node = case.consume(&[]);
    await_executed(&node, 5);
    assert_eq!(counter(&node, &name), 10);
}
