//! Tests of the readiness of a follower.

use onebox_replica::peer::{PeerBody, RaftMessageKind};
use onebox_replica::{AckPolicy, Limits, PeerMessage, Readiness};

use super::Cluster;
use crate::harness::set;

/// A follower with a full disk takes no entries. It once stayed ready, and readers of the newest
/// events waited at it for ever.
#[test]
fn a_follower_that_receives_only_heartbeats_is_not_ready() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let (session, follower) = (cluster.session(leader), (leader + 1) % 3);
    let readiness = |cluster: &Cluster| {
        let replica = &cluster.harnesses[follower].replica;
        replica.readiness(&replica.status())
    };
    let mut without_entries = |to: usize, message: &mut PeerMessage| {
        let Some(PeerBody::Raft(raft)) = &message.body else { return true };
        to != follower || raft.kind() != RaftMessageKind::Append
    };
    (0..200).for_each(|_| cluster.tick(&mut without_entries));
    assert!(readiness(&cluster).is_ready(), "a quiet leader has nothing to send");
    cluster.harnesses[leader].send(set(session, 1, "cell", b"one"));
    (0..110).for_each(|_| cluster.tick(&mut without_entries));
    assert_eq!(readiness(&cluster), Readiness::Behind);
    (0..5).for_each(|_| cluster.tick(&mut |_, _| true));
    assert!(readiness(&cluster).is_ready());
}
