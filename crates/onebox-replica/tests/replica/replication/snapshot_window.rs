//! Tests that several chunks of a snapshot are in flight at once.

use onebox_replica::limits::SNAPSHOT_CHUNKS_IN_FLIGHT_MAX;

use super::*;

#[test]
fn snapshot_chunks_in_flight_max() {
    let limits = Limits {
        snapshot_chunk_bytes: 2 << 10,
        log_segments_kept_max: 1,
        log_segments_kept_by_followers: 1,
        entry_cache_bytes_max: 0,
        ..Limits::default()
    };
    let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
    let (session, follower) = (cluster.session(leader), (leader + 1) % 3);
    for sequence in 1..=100 {
        let cell = format!("cell {sequence}");
        cluster.harnesses[leader].send(set(session, sequence, &cell, &[7; 2_000]));
        cluster.tick(&mut |to, _| to != follower);
    }
    // Chunks take one tick, and arrive in reverse order. The twelfth chunk is lost.
    let (mut keys, mut in_flight_max) = (Vec::new(), 0);
    for _ in 0..200 {
        let mut in_flight = Vec::new();
        cluster.tick(&mut |_, message| {
            let Some(PeerBody::SnapshotChunk(chunk)) = &message.body else { return true };
            keys.push(chunk.after_key.clone());
            if keys.len() != 12 {
                in_flight.push(Input::Peer(Box::new(message.clone())));
            }
            false
        });
        in_flight_max = in_flight_max.max(in_flight.len());
        cluster.harnesses[follower].inputs.extend(in_flight.into_iter().rev());
    }
    assert_eq!(cluster.harnesses[follower].host.stop, Some(StopReason::SnapshotReceived));
    assert_eq!(in_flight_max, SNAPSHOT_CHUNKS_IN_FLIGHT_MAX);
    let sent = keys.len();
    keys.sort();
    keys.dedup();
    assert_eq!(sent, keys.len() + 1, "only the lost chunk is sent again");
}
