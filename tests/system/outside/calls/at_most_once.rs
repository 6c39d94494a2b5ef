//! Calls that are sent at most once.

use test_harness::await_condition;

use super::*;

const SENT: &str = r#"{"id": "sent"}"#;

#[test]
fn only_an_attempt_that_was_not_executed_is_repeated() {
    let site = Site::new("calls-once");
    let server = site.start("data", &[("ONEBOX_ENDPOINT_TIMEOUTS", "provider=2s")]);
    site.provider.prepare("limited", "429", "");
    site.provider.prepare("limited", "200", r#"{"errors": [{}, {"code": "BUSY"}]}"#);
    site.provider.prepare("limited", "200", SENT);
    site.provider.prepare("pending", "402\r\nShould-Retry: True", "{}");
    site.provider.prepare("closed", "429\r\nShould-Retry: false", "{}");
    let phones = ["limited", "hangs", "fails", "pending", "closed"];
    let results = await_results(&server, &notify(&server, &notification(&phones)));
    assert_eq!(results, json!(["sent", "UNKNOWN", "UNKNOWN", "UNKNOWN", "UNKNOWN"]));
    assert_eq!(phones.map(|phone| site.provider.attempts(phone).len()), [3, 1, 1, 1, 1]);
}

#[test]
fn a_call_without_a_connection_waits() {
    let [(_, tls), (other, _)] = ["127.0.0.1", "other.test"].map(certified);
    let site = Site::with_tls("calls-once-unsent", Some(tls));
    fs::write(site.folder.join("trusted.pem"), other).unwrap();
    let server = site.start("data", &[("SSL_CERT_FILE", "trusted.pem")]);
    notify(&server, &notification(&["1"]));
    await_condition("the call is retried", || {
        let listed: Value = site.run("outside-calls --json --at data").parse().unwrap();
        listed["calls"][0]["failures"].as_u64() > Some(1)
    });
}

#[test]
fn a_move_and_a_restart_do_not_repeat_an_attempt() {
    let (_turn, site) = (turn(), Site::new("calls-once-move"));
    let partitions = [("ONEBOX_PARTITIONS", "2")];
    let server = site.start("data", &partitions);
    let tenant = json!({ "name": "acme", "partition": 1 });
    server.connect().succeed(&Request::post("/onebox/v1/tenants", &tenant));
    site.provider.prepare("last", "200", SENT);
    let request = notification(&["hangs", "hangs", "last"]).with("Onebox-Tenant", "acme");
    let run = notify(&server, &request).with("Onebox-Tenant", "acme");
    await_condition("the first text is sent", || site.calls("hangs") == 1);
    site.run(&format!("tenant move acme --to-partition 0 --at {}", server.address()));
    await_condition("the second text is sent", || site.calls("hangs") == 2);
    server.kill();
    let server = site.start("data", &partitions);
    assert_eq!(await_results(&server, &run), json!(["UNKNOWN", "UNKNOWN", "sent"]));
    assert_eq!(site.provider.attempts("").len(), 3);
}

#[test]
fn a_restored_cluster_sends_only_the_calls_of_new_work() {
    let (_turn, site) = (turn(), Site::new("calls-once-restore"));
    let server = site.start("old", &[]);
    (0..3).for_each(|_| site.provider.prepare("texts", "200", SENT));
    site.run("pause --at old");
    let run = notify(&server, &notification(&["1", "2"]));
    site.run("backup --to copy --at old");
    site.run("resume --at old");
    assert_eq!(await_results(&server, &run), json!(["sent", "sent"]));
    server.kill();
    site.run("restore --from copy --data new");
    let server = site.start("new", &[]);
    let new = notify(&server, &notification(&["3"]));
    site.run("resume --at new");
    for number in [1, 3] {
        assert_eq!(site.await_parked(&server)["number"], number);
        site.run(&format!("outside-calls give-up provider {number} --at new"));
    }
    assert_eq!(await_results(&server, &run), json!(["UNKNOWN", "UNKNOWN"]));
    assert_eq!(await_results(&server, &new), json!(["sent"]));
    assert_eq!(site.provider.attempts("").len(), 3);
}
