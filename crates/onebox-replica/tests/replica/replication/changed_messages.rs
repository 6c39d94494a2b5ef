//! Tests that a new replica survives a changed copy of any message that a cluster sends.

use onebox_replica::peer::{PeerBody, RaftMessage};
use onebox_replica::{AckPolicy, Bootstrap, Durability, Input, Limits, PeerMessage};
use onebox_service::Format;
use onebox_store::NodeId;
use proptest::sample::select;
use prost::Message;

use super::{Cluster, FLUSH_BYTES, SEGMENT_BYTES};
use crate::harness::{Harness, Member, set};
use crate::property_checks::{changed, changes, check};

#[test]
fn a_changed_message_causes_no_panic() {
    let (limits, ack_policy) = (Limits::default(), AckPolicy::Committed);
    let (mut cluster, leader) = Cluster::new(limits, ack_policy);
    let session = cluster.session(leader);
    cluster.harnesses[leader].send(set(session, 1, "cell", b"value"));
    (0..3).for_each(|_| cluster.tick(&mut |_, _| true));
    let body = |message: &PeerMessage| match &message.body {
        Some(PeerBody::Raft(raft)) => Some(raft.encode_to_vec()),
        _ => None,
    };
    let sent = cluster.sent.iter().filter_map(|it| Some((it.clone(), body(it)?)));
    check(512, (select(sent.collect::<Vec<_>>()), changes()), |((message, body), changes)| {
        // Most changes of a whole message miss its body, so the body is also changed alone.
        let whole = PeerMessage::decode(&changed(&message.encode_to_vec(), &changes)[..]).ok();
        let raft = RaftMessage::decode(&changed(&body, &changes)[..]).ok();
        let part = raft.map(|raft| PeerMessage { body: Some(PeerBody::Raft(raft)), ..*message });
        for message in [whole, part].into_iter().flatten() {
            let member = Member {
                node: NodeId(1),
                bootstrap: Bootstrap::Voters(cluster.ids.clone()),
                origin: onebox_replica::Origin::WithCluster,
                ack_policy,
                durability: Durability::Disk,
                format_max: Format::NEWEST,
            };
            let mut harness = Harness::member(limits, SEGMENT_BYTES, FLUSH_BYTES, member);
            let message = PeerMessage { from: cluster.ids[1].0, to: cluster.ids[0].0, ..message };
            harness.inputs.push(Input::Peer(Box::new(message)));
            for _ in 0..4 {
                harness.turn();
                harness.sync_frame();
            }
            assert!(!harness.replica.status().is_leader);
        }
    });
}
