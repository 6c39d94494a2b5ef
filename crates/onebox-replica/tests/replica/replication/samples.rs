//! Tests that the samples of a former leader contain nothing from its undone entries.

use onebox_replica::{AckPolicy, Limits};

use super::Cluster;
use crate::copies::replay::{archive, replay};
use crate::harness::set;
use crate::service::{READS, Replay};

#[test]
fn a_request_that_saw_an_undone_write_is_not_sampled() {
    let (mut cluster, old) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let archive = archive(9);
    cluster.harnesses.iter_mut().for_each(|harness| harness.replica.set_archive(archive.clone()));
    let (session, isolated) = (cluster.session(old), cluster.ids[old].0);
    // Only the first request sees a committed state. The last ones remain in the open entry.
    for (sequence, key) in (1..).zip([READS, "cell"].repeat(4)) {
        cluster.harnesses[old].send(set(session, sequence, key, b"undone"));
        cluster.run_until_idle(&mut |_, _| false);
    }
    (0..60).for_each(|_| cluster.tick(&mut |to, message| to != old && message.from != isolated));
    let old_id = cluster.ids[old];
    (0..20).for_each(|_| cluster.tick(&mut |_, _| true));
    let new = cluster.harnesses.iter().position(|harness| harness.replica.status().is_leader);
    let transfer = |token| onebox_replica::Input::TransferLeadership(token, old_id);
    cluster.request(new.expect("a leader is elected"), transfer);
    cluster.harnesses[old].send(set(session, 9, "cell", b"committed"));
    (0..4).for_each(|_| cluster.tick(&mut |_, _| true));
    let report = replay(&archive, Replay::Correct);
    assert_eq!((report.differences(), report.records, report.samples), (0, 1, 1), "{report:?}");
}
