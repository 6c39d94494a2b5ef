//! A replica finds a damaged history file, and repairs it from its peers.

use onebox_replica::peer::{EntriesRequest, PeerBody};
use onebox_replica::{AckPolicy, Notice};
use onebox_store::Disk;

use super::{Cluster, limits_of_a_short_log};
use crate::harness::set;
use crate::service::Replay;

/// Returns a cluster, a follower, and the path and the content of its oldest history file.
fn cluster_with_a_history() -> (Cluster, usize, String, Vec<u8>) {
    let (mut cluster, leader) = Cluster::new(limits_of_a_short_log(), AckPolicy::Committed);
    let session = cluster.session(leader);
    for sequence in 1..=60 {
        let cell = format!("cell {sequence}");
        cluster.harnesses[leader].send(set(session, sequence, &cell, &[7; 4_000]));
        cluster.tick(&mut |_, _| true);
    }
    let follower = (leader + 1) % 3;
    let harness = &mut cluster.harnesses[follower];
    let path = harness.replica.entries().history().file_after(None).expect("a file").path();
    let bytes = harness.disk.read_file(&path).expect("the file exists");
    (cluster, follower, path, bytes)
}

#[track_caller]
fn await_repair(cluster: &mut Cluster, index: usize) {
    let is_repaired = (0..500).any(|_| {
        cluster.tick(&mut |_, _| true);
        let status = cluster.harnesses[index].replica.status();
        status.events_missing == 0 && !status.has_damaged_entries
    });
    assert!(is_repaired, "{:?}", cluster.harnesses[index].host.notices);
}

#[test]
fn a_damaged_file_is_reported_and_kept_until_a_peer_sends_its_entries() {
    let (mut cluster, follower, path, bytes) = cluster_with_a_history();
    let disk = cluster.harnesses[follower].disk.clone();
    for damage in ["flipped", "cut short", "deleted"] {
        cluster.restart(follower, Replay::Correct);
        match damage {
            "flipped" => disk.flip_bit(&path, bytes.len() as u64 - 1),
            "cut short" => disk.write_file(&path, &bytes[..bytes.len() / 2]),
            _ => disk.remove(&path).expect("the file exists"),
        }
        let damaged = disk.read_file(&path);
        for _ in 0..30 {
            cluster.tick(&mut |_, sent| !matches!(sent.body, Some(PeerBody::HistoryBlock(_))));
        }
        let harness = &cluster.harnesses[follower];
        let status = harness.replica.status();
        assert!(status.has_damaged_entries && status.events_missing > 0, "{damage}");
        let names_file = |it: &Notice| matches!(it, Notice::HistoryDamaged(it) if it.file == path);
        assert!(harness.host.notices.iter().any(names_file), "{damage}");
        assert_eq!(disk.read_file(&path), damaged, "{damage}");
        await_repair(&mut cluster, follower);
        assert_eq!(disk.read_file(&path).as_ref(), Some(&bytes), "{damage}");
    }
}

#[test]
fn a_failed_read_starts_the_repair() {
    let (mut cluster, follower, path, bytes) = cluster_with_a_history();
    // The repair of a header needs no peer.
    cluster.harnesses[follower].disk.flip_bit(&path, 40);
    cluster.ask(follower, &PeerBody::EntriesRequest(EntriesRequest { from: 1, last: 1 }));
    assert_eq!(cluster.harnesses[follower].disk.read_file(&path), Some(bytes));
}

#[test]
fn a_start_moves_a_file_with_a_corrupt_header_aside_and_fetches_its_entries() {
    let (mut cluster, follower, path, _) = cluster_with_a_history();
    cluster.harnesses[follower].disk.flip_bit(&path, 40);
    cluster.restart(follower, Replay::Correct);
    assert!(cluster.harnesses[follower].replica.status().events_missing > 0);
    await_repair(&mut cluster, follower);
    assert!(cluster.harnesses[follower].disk.files().contains(&format!("{path}.corrupt")));
}
