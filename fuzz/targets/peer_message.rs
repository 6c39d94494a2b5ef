//! A message between nodes. A replica that waits for its peers receives it.

#![no_main]

use std::sync::Arc;

use inventory::Inventory;
use libfuzzer_sys::fuzz_target;
use onebox_replica::replica::{Opened, ReplicaConfig};
use onebox_replica::turn::{Host, take_turn};
use onebox_replica::{
    AckPolicy, Bootstrap, Clock, Durability, Input, Job, Limits, Notice, Origin, PeerId,
    PeerMessage, PersistBatch, Query, Replica, StopReason, Token,
};
use onebox_service::Time;
use onebox_service::attempt::{Reply, RequestStatus};
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{Retired, View};
use onebox_store::{Disk, LogIndex, NodeId};
use prost::Message;

/// Performs no effects: the replica is dropped after one message.
struct Nobody;

impl Host for Nobody {
    fn persist(&mut self, _: PersistBatch) {}
    fn send(&mut self, _: Box<PeerMessage>) {}
    fn publish(&mut self, _: View) {}
    fn reply(&mut self, _: Token, _: Reply, _: LogIndex) {}
    fn send_request_status(&mut self, _: Token, _: RequestStatus) {}
    fn query(&mut self, _: Query) {}
    fn start(&mut self, _: Job) {}
    fn discard(&mut self, _: Retired) {}
    fn notify(&mut self, _: Notice) {}
    fn drained(&mut self) {}
    fn stop(&mut self, _: StopReason) {}
}

fuzz_target!(|data: &[u8]| {
    let Ok(mut message) = PeerMessage::decode(data) else { return };
    let node = NodeId(1);
    let voters = [node, NodeId(2), NodeId(3)].map(PeerId::of).to_vec();
    (message.from, message.to) = (voters[1].0, voters[0].0);
    let config = ReplicaConfig {
        limits: Limits::default(),
        node,
        seed: 1,
        random_key: [1; 32],
        segment_bytes: 1 << 20,
        cache_bytes: 1 << 17,
        flush_bytes_target: 1 << 20,
        election_ticks: 10,
        bootstrap: Bootstrap::Voters(voters),
        origin: Origin::WithCluster,
        ack_policy: AckPolicy::Committed,
        durability: Durability::Disk,
        format_max: onebox_service::Format::NEWEST,
    };
    let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new());
    let Opened { mut replica, .. } =
        Replica::open(&disk, Arc::new(Inventory), config).expect("an empty disk is valid");
    let clock = Clock { wall: Time(1_700_000_000_000_000), uptime: 1 };
    take_turn(&mut replica, clock, [Input::Peer(Box::new(message))], &mut Nobody);
});
