//! Moves copies of the frozen projects to edition 2027, and the released data with them.

use std::collections::BTreeSet;
use std::process::Command;
use std::{fs, thread};

use super::assert_mails_were_sent_once;
use super::{ANN, TENANTS, assert_addresses, await_bills, check_lookups, finish_runs, typescript};
use crate::activation::{Format, select_format};
use crate::http::Client;
use crate::machine::{Machine, Process, eventually, free_address, output_of};
use crate::payments::run_at;
use crate::provider::Provider;
use crate::release::{Release, tests_of};

tests_of! { r226e0d70 R226E0D70:
    the_rust_project_is_upgraded_despite_interruptions,
    an_upgrade_keeps_the_old_defaults_and_the_encoding,
    #[ignore = "needs node, esbuild and tsc; run tests/all"]
    three_nodes_follow_an_upgrade_under_load,
    #[ignore = "needs node, esbuild and tsc; run tests/all"]
    sealed_values_and_erasures_survive_an_upgrade,
}

const PROTO: &str = "project/club.proto";
const LOCK: &str = "project/schema.lock";
const APPLY_LOCK: &str = "project/apply.lock";

fn write(machine: &Machine, file: &str, text: &str) {
    fs::write(machine.path(file), text).expect("the folder is writable");
}

fn rust_project(release: Release) -> Machine {
    let mut machine = Machine::new(release, "onebox");
    machine.copy_frozen("service", "project");
    machine.set("ONEBOX_SERVICE", "project");
    let script = machine.read("project/build.rs").replace("frozen/service/", "");
    write(&machine, "project/build.rs", &script);
    write(&machine, "project/Cargo.toml", "");
    machine
}

fn the_rust_project_is_upgraded_despite_interruptions(release: Release) {
    let machine = rust_project(release);
    let [proto, lock, fingerprints] = [PROTO, LOCK, APPLY_LOCK].map(|it| machine.read(it));
    let bill = "rpc Bill(BillRequest) returns (google.protobuf.Empty)";
    let timer = r#"option (onebox.method) = { timer: { key: ["id", "period", "email"] } };"#;
    let new_proto = proto
        .replace("person = true", r#"person_kind = "person""#)
        .replace("person: true", r#"person_kind: "person""#)
        .replace(
            r#"table: "members""#,
            r#"table: "members" fields: ["id", "email", "details", "locker"]"#,
        )
        .replace(
            r#"table: "accounts""#,
            r#"table: "accounts" fields: ["period", "bills", "email"]"#,
        )
        .replace(
            "newest_version: 2 inline_text: true validate: true",
            "edition: 2027 newest_version: 2",
        )
        .replace(&format!("{bill};"), &format!("{bill} {{\n    {timer}\n  }}"));
    let mut new_lock = lock.replace("released 2\n", "released 2\nedition 2027 since_version 1\n");
    new_lock.extend(fingerprints.lines().skip(1).map(|line| format!("apply {line}\n")));
    let upgrade = |expected: &str| {
        let printed = machine.run("upgrade");
        assert!(printed.contains(expected), "{printed}");
        assert_eq!(machine.read(PROTO), new_proto);
        assert_eq!(machine.read(LOCK), new_lock);
        assert!(!machine.path(APPLY_LOCK).exists());
    };
    upgrade("gave Bill `timer");
    upgrade("has edition 2027 already");
    write(&machine, APPLY_LOCK, &fingerprints);
    upgrade("apply.lock: moved");
    write(&machine, APPLY_LOCK, &fingerprints);
    write(&machine, PROTO, &proto);
    upgrade("set `edition: 2027`");
}

fn an_upgrade_keeps_the_old_defaults_and_the_encoding(release: Release) {
    let machine = rust_project(release);
    let table = r#"message Due {
      option (onebox.table) = { id: 9 name: "dues" key: ["id"] index: { fields: ["at"] } };
      uint64 id = 1;
      google.protobuf.Timestamp at = 2;
    }"#;
    let proto = machine.read(PROTO).replace(" inline_text: true validate: true", "");
    write(&machine, PROTO, &format!("\u{feff}{proto}{table}").replace('\n', "\r\n"));
    let refusal = machine.try_run("upgrade").expect_err("an index has a time");
    assert!(refusal.contains("an absent `at`"), "{refusal}");
    assert!(!machine.read(LOCK).contains("edition"));
    let printed = machine.run("upgrade --accept-absent-times");
    assert!(printed.contains("cluster activate"), "{printed}");
    let proto = machine.read(PROTO);
    let options = "{ edition: 2027 inline_text: false validate: false newest_version: 3 }";
    assert!(proto.starts_with('\u{feff}') && proto.contains(options), "{proto}");
    assert_eq!(proto.matches('\n').count(), proto.matches("\r\n").count());
    assert!(machine.read(LOCK).contains("\nedition 2027 since_version 3\nnewest_version 3\n"));
}

fn three_nodes_follow_an_upgrade_under_load(release: Release) {
    let mut machine = typescript::unpack(release, "rebuilding");
    let provider = Provider::start();
    machine.set("ONEBOX_ENDPOINTS", &format!("provider=http://{}", provider.address));
    machine.set("ONEBOX_WITHOUT_KEYRING", "true");
    copy_deployed_project(&mut machine, "rebuilt");
    let peers = [0; 3].map(|_| free_address().to_string());
    let mut nodes = start_nodes(&machine, &peers);
    eventually(|| machine.try_run(&format!("cluster init --at {}", peers[0])));
    nodes.iter_mut().for_each(Process::await_ready);
    eventually(|| match machine.try_run("cluster status --json --at data")? {
        status if status.matches("\"voter\"").count() == 4 => Ok(()),
        status => Err(format!("a partition lacks its two followers: {status}")),
    });
    machine.run("migrate switch --force --at data");
    machine.run("migrate finish --wipe-after 1s --at data");
    select_format(&machine, "data", Format::Activated);

    machine.set("ONEBOX_SERVICE", "project");
    let clients = nodes.each_ref().map(Process::client);
    let tenants = TENANTS.map(|tenant| clients[2].of(tenant));
    // In a cluster, log time leaps from 2021 to the present, so the waits of the released runs have
    // expired. The released bundle therefore starts another run.
    let runs = tenants.each_ref().map(|client| {
        client.call("DELETE /v1/members/4", "");
        let started = client.call("POST /v1/welcomes", r#"{"id": 1, "needsConfirmation": true}"#);
        format!("/v1/welcomes/{}", started["run"].as_str().expect("the id is text"))
    });
    under_load(&clients, || {
        machine.run("upgrade");
        run_at(&machine, &clients[1], "push");
        clients[0].call("POST /onebox/v1/admin/resume", "{}");
        for (client, run) in tenants.iter().zip(&runs) {
            finish_waiting_work(client, run);
        }
    });
    assert!(machine.read(LOCK).contains("\nedition 2027 since_version 4\nnewest_version 4\n"));
    let mails = provider.requests();
    let keys = BTreeSet::from_iter(mails.iter().map(|mail| &mail.key));
    assert_eq!(keys.len(), mails.len(), "no call is repeated");
}

fn sealed_values_and_erasures_survive_an_upgrade(release: Release) {
    let mut machine = typescript::unpack(release, "converting");
    let provider = Provider::start();
    machine.set("ONEBOX_ENDPOINTS", &format!("provider=http://{}", provider.address));
    copy_deployed_project(&mut machine, "converted");
    let node = machine.serve("serve");
    machine.run("migrate switch --force");
    machine.run("migrate finish --wipe-after 1s");
    select_format(&machine, "data", Format::Activated);
    machine.set("ONEBOX_SERVICE", "project");
    // The conversion can restore a row without its key, which the new edition rejects.
    let errors = machine.try_run("upgrade").expect_err("a line needs a correction");
    assert!(errors.contains("src/places.ts(8,"), "{errors}");
    let places = machine.read("project/src/places.ts");
    write(&machine, "project/src/places.ts", &places.replace("?.name", "?.name ?? ''"));
    machine.run("upgrade");
    run_at(&machine, &node.client(), "push");
    assert!(machine.read(LOCK).contains("\nedition 2027 "));
    node.client().call("POST /onebox/v1/admin/resume", "{}");

    let dora = "dora@club.example";
    for client in TENANTS.map(|tenant| node.client().of(tenant)) {
        assert_addresses(&client, [ANN, "", "", dora]);
        finish_runs(&client);
        check_lookups(&client);
    }
    let receipt = machine.run("person erase 1 --yes --tenant moved");
    assert!(receipt.contains("key destroyed") && !receipt.contains("STILL IN"), "{receipt}");
    // The move has separated a call from its result.
    assert!(receipt.contains("NOT SEARCHED: 1 result"), "{receipt}");
    assert_addresses(&node.client().of("moved"), ["", "", "", dora]);
    assert_addresses(&node.client().of("acme"), [ANN, "", "", dora]);
    assert_mails_were_sent_once(&machine, &provider);
}

fn finish_waiting_work(client: &Client, run: &str) {
    client.call(&format!("POST {run}:confirm"), "{}");
    client.await_value(run, "/response/id", "ch_1");
    for released in 5..=8 {
        client.await_value(&format!("/v1/welcomes/{released}"), "/done", true);
    }
    await_bills(client, ANN);
    client.call("POST /v1/members/1:subscribe", r#"{"period": "month"}"#);
    let page = client.call("GET /onebox/v1/admin/timers", "");
    let timers = page["timers"].as_array().into_iter().flatten();
    let monthly = timers.filter(|timer| timer["data"]["period"] == "month");
    assert_eq!(monthly.count(), 1, "the new timer replaces the released one: {page}");
}

/// Copies the sources of the bundle that is active in the fixture.
fn copy_deployed_project(machine: &mut Machine, migration: &str) {
    machine.use_typescript_tools();
    machine.copy_frozen("typescript", "project");
    machine.copy_frozen(&format!("migrations/{migration}/places.ts"), "project/src");
    let mut sed = Command::new("sed");
    sed.arg("-f").arg(machine.release.frozen(&format!("migrations/{migration}/schema.sed")));
    let schema = output_of(sed.arg(machine.path(PROTO))).expect("sed runs");
    write(machine, PROTO, &schema);
}

fn start_nodes(machine: &Machine, peers: &[String; 3]) -> [Process; 3] {
    let all = peers.join(",");
    [0_usize, 1, 2].map(|node| {
        let data = ["data", "second", "third"][node];
        machine.start(&format!("serve --data {data} --peer-listen {} --peers {all}", peers[node]))
    })
}

/// Writes and reads through all nodes until `work` has ended. No request is repeated.
fn under_load(clients: &[Client; 3], work: impl FnOnce() + Send) {
    thread::scope(|scope| {
        let work = scope.spawn(work);
        for count in (1..usize::MAX).take_while(|_| !work.is_finished()) {
            for tenant in TENANTS {
                let [writer, reader] = [count, count + 1].map(|it| clients[it % 3].of(tenant));
                writer.try_call("POST /v1/places/load:visit", "{}").expect("no write fails");
                let visits = reader.try_get("/v1/places/load").expect("no read fails");
                assert_eq!(visits["count"], count);
            }
            // The compiler needs a share of the processor.
            thread::sleep(std::time::Duration::from_millis(10));
        }
    });
}
