//! An operator omits a setting, repeats a restore, and practises beside production.

use std::fs;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use test_harness::{Server, await_condition, exits_with};

use super::disasters::{Machines, add, beside, get};
use crate::capabilities::erasure::all_files;
use crate::turn;

impl Machines {
    /// Returns a verb with the setting `archive` of the nodes.
    pub(super) fn verb(&self, line: &str) -> Command {
        let mut command = self.0.command("plain", line);
        command.env("ONEBOX_ARCHIVE", format!("file://{}", self.0.path("archive")));
        command
    }

    fn timelines(&self) -> usize {
        fs::read_dir(self.0.path("archive/timelines")).unwrap().count()
    }
}

fn await_fence(node: &Server) {
    await_condition("the cluster is fenced", || get(node, "/health/ready").contains("is fenced"));
}

#[test]
fn a_recovery_without_the_recorded_archive_is_refused() {
    let (_turn, (machines, a)) = (turn(), Machines::found("mistake-setting"));
    a.await_line("the archive has a checkpoint");
    let [b, c] = ["b", "c"].map(|data| machines.join(data, &a));
    c.stop();
    drop([a, b]);
    let recover = "cluster recover --data c --to new --yes";
    machines.0.check_failure("plain", recover, "the cluster has an archive");
    assert!(!fs::exists(machines.0.path("new")).unwrap());
    let plan = machines.0.run("plain", &format!("{recover} --without-archive")).unwrap();
    assert!(plan.contains("loses the writes that only the archive has"), "{plan}");
    assert!(plan.contains("fences nothing"), "{plan}");
}

#[test]
fn no_verb_fences_a_cluster_that_uploads_or_responds() {
    let (_turn, (machines, a)) = (turn(), Machines::found("mistake-drill"));
    a.stop();
    machines.shell("cp -a a image");
    let a = machines.start("--data a");
    let has_ended = AtomicBool::new(false);
    let results = std::thread::scope(|scope| {
        scope.spawn(|| {
            for sku in (0..).take_while(|_| !has_ended.load(Ordering::Relaxed)) {
                assert_eq!(add(&a, &format!("sku-{sku}")), 200);
            }
        });
        let lines = [
            "restore --from @archive --data restored --fence",
            "cluster reset-time --data image --to reset --yes",
        ];
        let results = lines.map(|line| {
            machines.verb(line).env("ONEBOX_ARCHIVE_INTERVAL_MS", "2000").output().unwrap()
        });
        has_ended.store(true, Ordering::Relaxed);
        results
    });
    for error in results.map(|it| String::from_utf8(it.stderr).unwrap()) {
        assert!(error.contains("still grows") || error.contains("are old copies"), "{error}");
    }
    machines.run_at(&a, "backup --to @archive");
    let mut at_rest = machines.verb("restore --from @archive --data restored --fence");
    let error = exits_with(1, at_rest.env("ONEBOX_PEERS", a.peer_address().to_string()));
    assert!(error.contains("has a leader"), "{error}");
    assert_eq!(add(&a, "afterwards"), 200);
}

#[test]
fn a_copy_with_the_settings_of_production_uploads_nothing_until_resume() {
    let (_turn, (machines, a)) = (turn(), Machines::found("mistake-copy"));
    a.stop();
    machines.0.run("plain", "restore --from @archive --data copy").unwrap();
    let archive = || all_files(machines.0.path("archive").as_ref());
    let before = archive();
    let copy = machines.start("--data copy");
    assert_eq!(add(&copy, "only-in-the-copy"), 200);
    assert!(get(&copy, "/onebox/v1/events").contains("first-product"));
    machines.0.check_failure("plain", "backup --to @archive --at copy", "copy");
    machines.run_at(&copy, "backup --to file");
    copy.stop();

    machines.0.run("plain", "restore --from file --data second").unwrap();
    let second = machines.start("--data second");
    assert_eq!(add(&second, "only-in-the-second"), 200);
    assert!(archive() == before, "a copy has changed the archive");
    machines.run_at(&second, "resume");
    await_condition("the new timeline begins", || machines.timelines() == 2);
}

#[test]
fn a_restore_accepts_the_directory_of_a_node_that_has_only_waited() {
    let (_turn, (machines, a)) = (turn(), Machines::found("mistake-waiting"));
    a.stop();
    let waiting = Server::run(machines.node("--data new"));
    waiting.await_line("belongs to no cluster");
    waiting.kill();
    machines.0.check_failure("plain", "restore --from @archive --data a", "not empty");
    machines.0.run("plain", "restore --from @archive --data new").unwrap();
    assert!(get(&machines.start("--data new"), "/v1/products").contains("first-product"));
}

#[test]
fn a_second_restore_fences_the_first_one() {
    let (_turn, (machines, a)) = (turn(), Machines::found("mistake-twice"));
    let status = machines.run_at(&a, "cluster status");
    let timeline = &status.split_once("cluster ").unwrap().1[..8];
    a.stop();
    let restore = format!("restore --from @archive --timeline {timeline} --fence --data");
    for data in ["unused", "first"] {
        machines.0.run("plain", &format!("{restore} {data}")).unwrap();
    }
    let first = machines.start("--data first");
    assert_eq!(add(&first, "served"), 200);
    machines.run_at(&first, "backup --to @archive");
    first.stop();
    machines.0.check_failure("plain", &format!("{restore} second"), "has continued this cluster");
    let plan = machines.0.run("plain", &format!("{restore} second --allow-data-loss")).unwrap();
    assert!(plan.contains("loses the writes of timeline"), "{plan}");
    assert_eq!(add(&machines.start("--data second"), "new"), 200);
    for data in ["a", "unused", "first"] {
        let old = Server::run_until_it_listens(machines.node(&format!("--data {data}")));
        assert_eq!(add(&old, "old"), 503, "{data}");
        await_fence(&old);
        machines.run_at(&old, &format!("backup --to {data}.backup"));
    }
}

#[test]
fn an_ancestor_is_no_successor_of_a_timeline_that_has_its_earlier_entries() {
    let (_turn, (machines, a)) = (turn(), Machines::found("mistake-ancestor"));
    let timeline = |node: &Server| {
        machines.run_at(node, "cluster status").split_once("cluster ").unwrap().1[..8].to_owned()
    };
    let first = timeline(&a);
    machines.run_at(&a, "backup --to @archive");
    a.stop();
    machines.0.run("plain", "restore --from @archive --fence --data second").unwrap();
    let second = machines.start("--data second");
    machines.run_at(&second, "backup --to @archive");
    machines.run_at(&second, "backup --to file");
    second.stop();

    machines.0.run("plain", "restore --from file --data third").unwrap();
    let third = machines.start("--data third");
    machines.run_at(&third, "resume");
    machines.run_at(&third, "backup --to @archive");
    let restore = format!("restore --from @archive --timeline {} --fence", timeline(&third));
    third.stop();
    // Only the third timeline then has the entries before the second one.
    machines.shell(&format!("rm -r archive/{first} archive/timelines/{first}-0"));
    let plan = machines.0.run("plain", &format!("{restore} --data fourth")).unwrap();
    assert!(!plan.contains("loses the writes of timeline"), "{plan}");
}

#[test]
fn a_fence_also_stops_a_sibling_and_the_resume_of_an_earlier_copy() {
    let (_turn, (machines, a)) = (turn(), Machines::found("mistake-family"));
    let timeline = |node: &Server| {
        machines.run_at(node, "cluster status").split_once("cluster ").unwrap().1[..8].to_owned()
    };
    let restore = |timeline: &str, flags: &str| {
        machines.0.run("plain", &format!("restore --from @archive --timeline {timeline} {flags}"))
    };
    let original = timeline(&a);
    a.stop();
    restore(&original, "--data copy").unwrap();
    let [first, _] = ["first", "second"].map(|data| {
        restore(&original, &format!("--data {data} --fence --allow-data-loss")).unwrap();
        let node = machines.start(&format!("--data {data}"));
        machines.run_at(&node, "backup --to @archive");
        timeline(&node)
    });
    let error = restore(&first, "--data third --fence").unwrap_err();
    assert!(error.contains("has continued this cluster"), "{error}");

    let copy = machines.start("--data copy");
    // The copy has then read the archive.
    await_condition("it has the old events", || {
        get(&copy, "/onebox/v1/events").contains("first-product")
    });
    assert_eq!(add(&copy, "in-the-copy"), 200);
    machines.0.check_failure("plain", "resume --at copy", "has replaced its original");
}

#[test]
fn an_outdated_url_of_the_archive_is_refused() {
    let (_turn, (machines, a)) = (turn(), Machines::found("mistake-url"));
    let [b, c] = ["b", "c"].map(|data| machines.join(data, &a));
    machines.run_at(&a, "backup --to @archive-old");
    c.stop();
    assert_eq!(add(&a, "late-product"), 200);
    machines.run_at(&a, "backup --to @archive");
    drop([a, b]);
    machines.0.serve("plain", "--data site --follow @archive-old").stop();
    let check = |line: &str, archive: &str| {
        let url = format!("file://{}", machines.0.path(archive));
        let error = exits_with(1, machines.verb(line).env("ONEBOX_ARCHIVE", url));
        assert!(error.contains("/archive has later writes"), "{line}: {error}");
    };
    check("cluster recover --data c --to new --yes", "archive-old");
    check("restore --from @archive-old --data new --fence", "archive");
    check("promote --data site --allow-data-loss", "archive");
    let c = Server::run(machines.node("--data c"));
    c.await_line("serving ");
    check(&format!("cluster recover-in-place --yes --at {}", c.peer_address()), "archive-old");
}

#[test]
fn new_nodes_join_after_a_recovery_in_place_without_the_archive() {
    let (_turn, (machines, a)) = (turn(), Machines::found("mistake-store"));
    let [b, c] = ["b", "c"].map(|data| machines.join(data, &a));
    c.stop();
    assert_eq!(add(&a, "given-up"), 200);
    machines.run_at(&a, "backup --to @archive");
    drop([a, b]);
    machines.shell("mv archive away; touch archive");
    let c = Server::run(machines.node("--data c"));
    c.await_line("serving ");
    let at = c.peer_address();
    let recover = format!("cluster recover-in-place --yes --skip-entries 1000 --at {at}");
    let error = exits_with(1, &mut machines.verb(&recover));
    assert!(error.contains("--without-archive"), "{error}");
    exits_with(0, &mut machines.verb(&format!("{recover} --without-archive")));
    machines.shell("rm archive; mv away archive");
    let d = machines.start(&beside("d", &c));
    d.await_voter();
    let products = get(&d, "/v1/products");
    assert!(products.contains("first-product") && !products.contains("given-up"), "{products}");
}
