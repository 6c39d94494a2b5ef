//! Tests of the entries that a leader seals while it waits for its followers.

use onebox_replica::{AckPolicy, Limits};
use onebox_service::attempt::Reply;

use super::Cluster;
use crate::harness::set;

/// Sends 12 writes, `pause` microseconds apart, while all messages are delayed. Returns the number
/// of entries that the leader seals meanwhile.
fn sealed(limits: Limits, pause: u64, disk_works: bool) -> u64 {
    let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
    let session = cluster.session(leader);
    let harness = &mut cluster.harnesses[leader];
    let before = harness.replica.status().last;
    let mut tokens = Vec::new();
    for sequence in 1..=12 {
        harness.advance_clock(pause);
        tokens.push(harness.send(set(session, sequence, "key", &[sequence as u8; 600])));
        harness.turn();
        if disk_works {
            harness.sync_frame();
        }
    }
    let sealed = harness.replica.status().last.0 - before.0;
    cluster.run_until_idle(&mut |_, _| true);
    for token in tokens {
        let reply = cluster.harnesses[leader].reply(token);
        assert!(matches!(reply, Some(Reply::Done { .. })), "{reply:?}");
    }
    sealed
}

#[test]
fn a_leader_pipelines_entries_only_while_it_waits_for_distant_followers() {
    let limits = Limits { entries_pipelined_max: 9, ..Limits::default() };
    let interval = limits.pipeline_interval_min;
    assert_eq!(sealed(limits, interval, true), 9, "entries_pipelined_max");
    assert_eq!(sealed(limits, interval / 2, true), 7, "one further entry per interval");
    assert_eq!(sealed(limits, interval / 20, true), 2, "a short wait splits no entry");
    assert_eq!(sealed(limits, interval, false), 2, "the leader waits for its disk");
    let small = Limits { entry_bytes_max: 500, ..limits };
    assert_eq!(sealed(small, 0, true), 9, "a full entry does not wait for the interval");
}

#[test]
fn a_small_entry_waits_for_the_commit_of_one_with_many_callers() {
    for (callers, expected) in [([20, 5], 1), ([20, 20], 2), ([3, 1], 2)] {
        let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
        let session = cluster.session(leader);
        let harness = &mut cluster.harnesses[leader];
        let (before, mut tokens) = (harness.replica.status().last, Vec::new());
        for count in callers {
            for _ in 0..count {
                let sequence = tokens.len() as u64 + 1;
                tokens.push(harness.send(set(session, sequence, "key", &[sequence as u8])));
            }
            harness.turn();
        }
        assert_eq!(harness.replica.status().last.0 - before.0, expected, "{callers:?}");
        cluster.run_until_idle(&mut |_, _| true);
        for token in tokens {
            assert!(matches!(cluster.harnesses[leader].reply(token), Some(Reply::Done { .. })));
        }
    }
}
