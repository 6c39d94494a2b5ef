//! Checks that need the frozen service as e124071 compiles it. They run only if the variable
//! `RELEASED_BINARY` has its absolute path. `frozen/scripts/build` builds it.

use std::env;
use std::path::PathBuf;

use crate::library::Format;
use crate::machine::{Machine, Process, THIS_BUILD, eventually, free_address};

fn released_binary() -> Option<PathBuf> {
    env::var_os("RELEASED_BINARY").map(PathBuf::from)
}

/// Starts the release on data that this build has continued. It must serve the data of format 3,
/// which `check` then reads, and refuse any other.
pub(crate) fn open_again(
    machine: &mut Machine,
    line: &str,
    format: Format,
    check: impl Fn(&Process),
) {
    let Some(binary) = released_binary() else { return };
    machine.binary = binary;
    match format {
        Format::Kept => {
            let node = machine.serve(line);
            check(&node);
            node.stop();
        }
        Format::Activated => assert_refuses(machine.start(line)),
    }
    machine.binary = THIS_BUILD.into();
    check(&machine.serve(line));
}

/// Like [`open_again`], for the nodes of a cluster.
pub(crate) fn open_cluster_again(machine: &mut Machine, lines: &[String], format: Format) {
    let Some(binary) = released_binary() else { return };
    machine.binary = binary;
    let mut nodes: Vec<Process> = lines.iter().map(|line| machine.start(line)).collect();
    if format == Format::Activated {
        return nodes.into_iter().for_each(assert_refuses);
    }
    for node in &mut nodes {
        node.await_ready();
        node.client().of("acme").await_value("/v1/summary", "/counters/charges", "4");
    }
}

fn assert_refuses(process: Process) {
    let log = process.await_end().expect_err("the release refuses the data");
    assert!(log.contains("unsupported checkpoint format 4"), "{log}");
}

const FOLLOWERS: [&str; 3] = [
    "serve --data site --follow ARCHIVE --primary",
    "mirror --to mirror.sqlite --data mirror --at",
    "gateway --peers",
];

#[test]
#[ignore = "needs the variable RELEASED_BINARY"]
fn an_activation_names_the_followers_of_the_release_which_continue_after_their_upgrade() {
    let (mut machine, peer) = (Machine::new(), free_address());
    let released = released_binary().expect("RELEASED_BINARY is set");
    machine.set("ONEBOX_ARCHIVE", "ARCHIVE");
    machine.binary.clone_from(&released);
    let serve = format!("serve --peer-listen {peer}");
    let mut node = machine.start(&serve);
    eventually(|| machine.try_run(&format!("cluster init --partitions 2 --at {peer}")));
    node.await_ready();
    node.client().call("POST /v1/audits", "{}");
    machine.run(&format!("backup --to ARCHIVE --at {peer}"));
    let start_all = |machine: &Machine| FOLLOWERS.map(|it| machine.start(&format!("{it} {peer}")));
    let mut followers = start_all(&machine);
    check_followers(&machine, &mut followers, 2);

    node.stop();
    machine.binary = THIS_BUILD.into();
    let _node = machine.serve(&serve);
    check_followers(&machine, &mut followers, 3);
    let status = machine.run(&format!("cluster format status --at {peer}"));
    assert!(status.contains("a gateway node on 127.0.0.1 (onebox 0.1.0) lacks format"), "{status}");
    assert!(status.contains("second site, mirror or backup on 127.0.0.1"), "{status}");
    let refusal = machine.try_run(&format!("cluster format activate --at {peer}"));
    assert!(refusal.as_ref().is_err_and(|error| error.contains("--force")), "{refusal:?}");

    machine.run(&format!("cluster format activate --force --at {peer}"));
    drop(followers);
    check_followers(&machine, &mut start_all(&machine), 4);
}

/// Sends an audit through the gateway node, and waits until the copies have this number of audits.
fn check_followers(machine: &Machine, [site, _, gateway]: &mut [Process; 3], audits: u32) {
    gateway.await_ready();
    let keyed = gateway.client().with("Idempotency-Key", &audits.to_string());
    eventually(|| keyed.try_call("POST /v1/audits", "{}"));
    site.await_ready();
    let stale = site.client().with("Onebox-Read", "stale");
    stale.await_value("/v1/summary", "/counters/audits", audits.to_string());
    eventually(|| {
        let database = rusqlite::Connection::open(machine.path("mirror.sqlite"));
        let select = "select 1 from counters where name = 'audits' and value = ?";
        let found = database.and_then(|it| it.query_row(select, [audits], |_| Ok(())));
        found.map_err(|error| format!("the mirror lacks audit {audits}: {error}"))
    });
}
