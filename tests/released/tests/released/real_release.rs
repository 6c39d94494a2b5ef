//! Checks with the executables of the releases. `tests/released/check-binaries` builds them, and
//! sets the variable `RELEASED_BINARIES` to a folder that has them below `COMMIT/`.

use std::env;
use std::path::PathBuf;

use crate::activation::Format;
use crate::machine::{Machine, Process, eventually, free_address, this_build};
use crate::release::{F01E182C, Release};

/// Selects the executables of the release for all later processes. Returns false without them.
pub(crate) fn select(machine: &mut Machine) -> bool {
    let Some(folder) = env::var_os("RELEASED_BINARIES") else { return false };
    machine.binaries = PathBuf::from(folder).join(machine.release.commit);
    true
}

/// Starts the release on data that this build has continued. It must serve the data of its format,
/// which `check` then reads, and refuse any other.
pub(crate) fn open_again(
    machine: &mut Machine,
    line: &str,
    format: Format,
    check: impl Fn(&Process),
) {
    if !select(machine) {
        return;
    }
    match format {
        Format::Kept => {
            let node = machine.serve(line);
            check(&node);
            node.stop();
        }
        Format::Activated => assert_refuses(machine.start(line)),
    }
    machine.binaries = this_build();
    check(&machine.serve(line));
}

fn assert_refuses(process: Process) {
    let log = process.await_failure();
    let newest = onebox_service::Format::NEWEST;
    let reasons = ["unsupported checkpoint format", "has written format"];
    assert!(reasons.iter().any(|reason| log.contains(&format!("{reason} {newest}"))), "{log}");
}

const FOLLOWERS: [&str; 3] = [
    "serve --data site --follow ARCHIVE --primary",
    "mirror --to mirror.sqlite --data mirror --at",
    "gateway --peers",
];

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), expect(dead_code))]
fn an_activation_names_the_followers_of_f01e182c_which_continue_after_their_upgrade() {
    let gateway = "gateway node on 127.0.0.1 (onebox 0.4.0) lacks format";
    upgrade_with_followers(F01E182C, &[gateway, "second site on 127.0.0.1", "mirror on 127.0.0.1"]);
}

/// `outdated` are the descriptions of the followers in `cluster format status`.
fn upgrade_with_followers(release: Release, outdated: &[&str]) {
    let (mut machine, peer) = (Machine::without_keyring(release), free_address());
    assert!(select(&mut machine), "tests/released/check-binaries runs this test");
    machine.set("ONEBOX_ARCHIVE", "ARCHIVE");
    let serve = format!("serve --peer-listen {peer}");
    let mut node = machine.start(&serve);
    eventually(|| machine.try_run(&format!("cluster init --partitions 2 --at {peer}")));
    node.await_ready();
    node.client().call("POST /v1/counters/audits:count", "{}");
    machine.run(&format!("backup --to ARCHIVE --at {peer}"));
    let start_all = |machine: &Machine| FOLLOWERS.map(|it| machine.start(&format!("{it} {peer}")));
    let mut followers = start_all(&machine);
    check_followers(&machine, &mut followers, 2);

    node.stop();
    machine.binaries = this_build();
    let _node = machine.serve(&serve);
    check_followers(&machine, &mut followers, 3);
    eventually(|| {
        let status = machine.try_run(&format!("cluster format status --at {peer}"))?;
        if outdated.iter().all(|it| status.contains(it)) { Ok(()) } else { Err(status) }
    });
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
    eventually(|| keyed.try_call("POST /v1/counters/audits:count", "{}"));
    site.await_ready();
    let stale = site.client().with("Onebox-Read", "stale");
    stale.await_value("/v1/counters/audits", "/value", audits);
    eventually(|| {
        let database = rusqlite::Connection::open(machine.path("mirror.sqlite"));
        let select = "select 1 from counters where name = 'audits' and value = ?";
        let found = database.and_then(|it| it.query_row(select, [audits], |_| Ok(())));
        found.map_err(|error| format!("the mirror lacks audit {audits}: {error}"))
    });
}
