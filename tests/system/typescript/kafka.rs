//! The generic server with Apache Kafka. `ONEBOX_TEST_SERVER` names another build of the server,
//! such as that of the npm package.

use test_harness::await_condition;

use super::Project;
use crate::setup::client::{Request, number};
use crate::setup::kafka::Broker;
use crate::turn;
use crate::world::assert_contains;

#[test]
#[ignore = "needs Apache Kafka, kcat, esbuild and tsc; run tests/all"]
fn the_generic_server_writes_to_and_reads_from_kafka() {
    let _turn = turn();
    let project = Project::of("examples/payments", "kafka");
    project.edit("payments.proto", "import ", "import \"buf/validate/validate.proto\"; import ");
    project.edit(
        "payments.proto",
        "message CountRequest {",
        "message CountRequest { int32 weight = 99 [(buf.validate.field).int32.gte = 0];",
    );
    let broker = Broker::start(&project.0);
    let file = |name| project.0.join(name).display().to_string();
    // TLS, SCRAM and zstd use the libraries that a package must contain.
    let settings = [
        ("ONEBOX_KAFKA_BROKERS", broker.secure_address.as_str()),
        ("ONEBOX_KAFKA_TLS", "true"),
        ("ONEBOX_KAFKA_TLS_AUTHORITY", &file("broker.pem")),
        ("ONEBOX_KAFKA_TLS_CERTIFICATE", &file("client.pem")),
        ("ONEBOX_KAFKA_TLS_KEY", &file("client.key")),
        ("ONEBOX_KAFKA_SASL_MECHANISM", "SCRAM-SHA-512"),
        ("ONEBOX_KAFKA_SASL_USERNAME", "payments"),
        ("ONEBOX_KAFKA_SASL_PASSWORD", "sesame"),
    ];
    let node = project.serve(&[], &settings);
    let run = |words| project.run_at(&node, words).unwrap();
    run("subscription create out --topic counts --type Counted --order-by name");
    run("consumer create in --topic counts --method visit=Count");
    // The schema does not declare the field with half an emoji.
    broker.kcat(
        "-P -p 0 -z zstd -H ce_type=visit",
        &"{\"name\":\"home\",\"memo\":\"\\ud83d\"}\n".repeat(20),
    );

    // Each visit causes an event, which returns through the topic and has no method.
    await_condition("the events return", || run("consumer list").contains("ignored 20"));
    assert_contains(run("consumer list"), "executed 20, repeated 0");
    let counter = node.connect().succeed(&Request::get("/v1/counters/home"));
    assert_eq!(number(&counter["value"]), 20);
    let records = broker.kcat("-C -e -K =", "");
    let is_event = |line: &&str| line.starts_with("home=") && line.contains("payments.v1.Counted");
    assert_eq!(records.lines().filter(is_event).count(), 20, "{records}");

    broker.kcat("-P -p 0 -H ce_type=visit", "{\"name\":\"home\",\"weight\":-1}\n");
    await_condition("a rule parks the record", || run("consumer list").contains("parked 1"));

    super::erased_person::check_topic(&broker, &settings);
}
