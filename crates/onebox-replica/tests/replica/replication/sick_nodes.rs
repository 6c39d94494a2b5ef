//! Nodes that stay full, slow or far away.

use onebox_replica::{AckPolicy, Delays, Input, Limits};
use onebox_service::Code;
use onebox_service::attempt::Reply;

use super::{Cluster, PeerBody};
use crate::harness::{set, was_repeated};

const MS: u64 = 1_000;

impl Cluster {
    fn pass(&mut self, ticks: usize) {
        (0..ticks).for_each(|_| self.tick(&mut |_, _| true));
    }

    fn leading(&self) -> usize {
        self.harnesses.iter().position(|it| it.replica.status().is_leader).expect("one leads")
    }

    /// Sets the free space of each node, in percent of `disk_free_min`.
    fn set_free(&mut self, percents: [(usize, u64); 3]) {
        for (node, percent) in percents {
            let bytes = self.harnesses[node].limits.disk_free_min * percent / 100;
            self.harnesses[node].inputs.push(Input::DiskFree { bytes });
        }
        self.pass(30);
    }

    fn write(&mut self, session: u64, sequence: u64, value: &[u8]) -> Result<bool, Code> {
        let attempt = set(session, sequence, "cell", value);
        was_repeated(&self.request(self.leading(), |token| Input::Attempt(token, attempt)))
    }

    /// Sets the milliseconds of each node's syncs, and of the link between the two others.
    fn set_delays(&mut self, syncs: [u64; 3], opposite_links: [u64; 3]) {
        for node in 0..3 {
            let others = (0..3).filter(|other| *other != node);
            let round_trips = others.map(|it| (self.ids[it], opposite_links[3 - node - it] * MS));
            let delays =
                Delays { sync: syncs[node] * MS, processor: 0, round_trips: round_trips.collect() };
            self.harnesses[node].inputs.push(Input::Delays(delays));
        }
    }
}

/// Returns a value for one node, and another value for the others.
fn only(node: usize, value: u64, others: u64) -> [u64; 3] {
    [0, 1, 2].map(|it| if it == node { value } else { others })
}

#[test]
fn writes_need_a_majority_with_room_and_the_reserve_pays_for_deletions() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let (session, [one, other]) = (cluster.session(leader), [1, 2].map(|it| (leader + it) % 3));
    cluster.set_free([(leader, 200), (one, 90), (other, 200)]);
    assert_eq!(cluster.write(session, 1, &[7; 2_000]), Ok(false));
    cluster.set_free([(leader, 200), (one, 90), (other, 90)]);
    assert_eq!(cluster.write(session, 2, &[8; 2_000]), Err(Code::ResourceExhausted));
    assert_eq!(cluster.write(session, 2, &[8; 1_990]), Err(Code::ResourceExhausted));
    assert_eq!(cluster.write(session, 2, &[8; 500]), Ok(false));
    cluster.set_free([(leader, 200), (one, 40), (other, 40)]);
    assert_eq!(cluster.write(session, 3, b""), Err(Code::ResourceExhausted));
    cluster.session(leader);
    cluster.set_free([(leader, 200), (one, 200), (other, 40)]);
    assert_eq!(cluster.write(session, 3, &[9; 2_000]), Ok(false));
    assert_eq!(cluster.leading(), leader);
}

#[test]
fn a_full_follower_takes_no_entries_and_returns_by_itself() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let (session, [full, other]) = (cluster.session(leader), [1, 2].map(|it| (leader + it) % 3));
    cluster.set_free([(leader, 200), (full, 40), (other, 200)]);
    let last = cluster.harnesses[full].replica.status().last;
    (1..4).for_each(|sequence| assert_eq!(cluster.write(session, sequence, b"any"), Ok(false)));
    assert_eq!(cluster.harnesses[full].replica.status().last, last);
    cluster.set_free([(leader, 200), (full, 200), (other, 200)]);
    let [caught_up, own] = [full, leader].map(|it| cluster.harnesses[it].replica.digests());
    assert_eq!(caught_up, own);
}

#[test]
fn a_full_follower_that_is_needed_catches_up_and_fetches_no_snapshot_otherwise() {
    for needs_snapshot in [false, true] {
        let limits = Limits {
            log_segments_kept_max: if needs_snapshot { 1 } else { 100 },
            ..Limits::default()
        };
        let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
        let (session, [full, other]) =
            (cluster.session(leader), [1, 2].map(|it| (leader + it) % 3));
        cluster.set_free([(leader, 200), (full, 40), (other, 200)]);
        for sequence in 1..=100 {
            cluster.harnesses[leader].send(set(
                session,
                sequence,
                &sequence.to_string(),
                &[7; 2_000],
            ));
            cluster.pass(1);
        }
        let status = cluster.harnesses[full].replica.status();
        assert_eq!(status.snapshot_progress, needs_snapshot.then_some((0, 0)));
        if !needs_snapshot {
            let lost = cluster.ids[other].0;
            (0..100)
                .for_each(|_| cluster.tick(&mut |to, message| to != other && message.from != lost));
            let [caught_up, own] = [full, leader].map(|it| cluster.harnesses[it].replica.digests());
            assert_eq!(caught_up, own);
        }
    }
}

#[test]
fn a_write_owes_space_for_its_rows_and_for_the_history() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let session = cluster.session(leader);
    assert_eq!(cluster.write(session, 1, &[7; 2_000]), Ok(false));
    let owed =
        |cluster: &Cluster| [0, 1, 2].map(|it| cluster.harnesses[it].replica.owed_disk_bytes());
    assert!(owed(&cluster).iter().all(|bytes| *bytes > 4_000), "{:?}", owed(&cluster));
    cluster.set_free([(0, 90), (1, 90), (2, 90)]);
    cluster.pass(60);
    assert_eq!(owed(&cluster), [0; 3]);
}

#[test]
fn a_snapshot_that_has_filled_the_disk_begins_again() {
    let limits =
        Limits { log_segments_kept_max: 1, snapshot_chunk_bytes: 2 << 10, ..Limits::default() };
    let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
    let (session, [full, other]) = (cluster.session(leader), [1, 2].map(|it| (leader + it) % 3));
    cluster.set_free([(leader, 200), (full, 40), (other, 200)]);
    for sequence in 1..=100 {
        cluster.harnesses[leader].send(set(session, sequence, &sequence.to_string(), &[7; 2_000]));
        cluster.pass(1);
    }
    // Returns the number of snapshots that begin. Only their first chunks arrive.
    let mut begun = |percent: u64, ticks: usize| {
        let (bytes, mut count) = (limits.disk_free_min * percent / 100, 0);
        cluster.harnesses[full].inputs.push(Input::DiskFree { bytes });
        for _ in 0..ticks {
            cluster.tick(&mut |_, message| match &message.body {
                Some(PeerBody::SnapshotChunk(chunk)) => {
                    count += usize::from(chunk.after_key.is_empty());
                    chunk.after_key.is_empty()
                }
                _ => true,
            });
        }
        count
    };
    assert_eq!([begun(200, 30), begun(40, 1_000), begun(40, 200)], [1, 0, 1]);
}

#[test]
fn a_returning_follower_keeps_its_limit_of_dirty_rows() {
    let limits =
        Limits { dirty_bytes_max: 64 << 10, log_segments_kept_max: 100, ..Limits::default() };
    let (mut cluster, leader) = Cluster::new(limits, AckPolicy::Committed);
    let (session, away) = (cluster.session(leader), (leader + 1) % 3);
    for sequence in 1..=60 {
        let key = sequence.to_string();
        let token = cluster.harnesses[leader].send(set(session, sequence, &key, &[7; 4_000]));
        cluster.run_until_idle(&mut |to, _| to != away);
        assert!(matches!(cluster.harnesses[leader].reply(token), Some(Reply::Done { .. })));
    }
    let mut dirty_max = 0;
    for _ in 0..100 {
        cluster.harnesses.iter_mut().for_each(|harness| harness.tick());
        for node in [leader, away, (leader + 2) % 3].repeat(4) {
            let harness = &mut cluster.harnesses[node];
            harness.turn();
            dirty_max = dirty_max.max(harness.replica.status().dirty_bytes);
            harness.sync_frame();
            harness.run_jobs();
            for message in std::mem::take(&mut harness.host.messages) {
                let to = cluster.ids.iter().position(|id| id.0 == message.to).unwrap();
                cluster.harnesses[to].inputs.push(Input::Peer(message));
            }
        }
    }
    let [caught_up, own] = [away, leader].map(|it| cluster.harnesses[it].replica.digests());
    assert_eq!(caught_up, own);
    assert!(dirty_max < 2 * limits.dirty_bytes_max, "{dirty_max}");
}

#[test]
fn a_slow_leader_leaves_and_stays_away() {
    for (sync, own_links) in [(100, 1), (1, 300)] {
        let (mut cluster, slow) = Cluster::new(Limits::default(), AckPolicy::Committed);
        cluster.set_delays(only(slow, sync, 1), only(slow, 1, own_links));
        cluster.pass(50);
        assert_eq!(cluster.leading(), slow, "a spike moves no leader");
        cluster.pass(30);
        let next = cluster.leading();
        assert_ne!(next, slow);
        cluster.set_delays([1; 3], [1; 3]);
        cluster.pass(100);
        assert_eq!(cluster.harnesses[next].replica.unwanted_leaders(), [cluster.ids[slow]]);
        cluster.pass(6_000);
        assert_eq!(cluster.harnesses[next].replica.unwanted_leaders(), []);
        assert_eq!(cluster.leading(), next);
    }
}

#[test]
fn the_time_of_a_write_counts_the_round_trips_of_its_policy() {
    let micros = [AckPolicy::Committed, AckPolicy::Applied].map(|policy| {
        let (mut cluster, leader) = Cluster::new(Limits::default(), policy);
        for _ in 0..100 {
            cluster.set_delays([0; 3], [80; 3]);
            cluster.pass(1);
        }
        cluster.harnesses[leader].replica.status().commit_micros
    });
    assert_eq!(micros, [80 * MS, 160 * MS]);
}

#[test]
fn no_leader_moves_between_equally_slow_nodes() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let term = cluster.harnesses[leader].replica.status().term;
    for (syncs, links) in [(only(leader, 120, 90), [1; 3]), ([1; 3], only(leader, 60, 100))] {
        cluster.set_delays(syncs, links);
        cluster.pass(400);
    }
    assert_eq!(cluster.harnesses[leader].replica.status().term, term);
}

#[test]
fn a_follower_whose_processor_looks_fast_for_a_moment_gets_no_leadership() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    for (others, measurements) in [(200, 5), (50, 20), (200, 5)] {
        for _ in 0..measurements {
            for (node, processor) in only(leader, 200 * MS, others * MS).into_iter().enumerate() {
                let round_trips = cluster.ids.iter().map(|id| (*id, MS)).collect();
                let delays = Delays { sync: 0, processor, round_trips };
                cluster.harnesses[node].inputs.push(Input::Delays(delays));
            }
            cluster.pass(4);
        }
        assert_eq!(cluster.leading(), leader);
    }
}

#[test]
fn a_load_that_makes_each_leader_slow_causes_two_transfers() {
    let (mut cluster, first) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let term = cluster.harnesses[first].replica.status().term;
    for _ in 0..200 {
        cluster.set_delays([1; 3], only(cluster.leading(), 1, 200));
        cluster.pass(10);
    }
    assert_eq!(cluster.harnesses[first].replica.status().term.0, term.0 + 2);
}

#[test]
fn the_preferred_zone_leads_unless_it_is_slow() {
    let (mut cluster, first) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let preferred = (first + 1) % 3;
    cluster.harnesses[preferred].limits.prefers_to_lead = true;
    cluster.restart(preferred, crate::service::Replay::Correct);
    cluster.set_delays(only(preferred, 100, 1), [1; 3]);
    cluster.pass(200);
    assert_eq!(cluster.leading(), first);
    cluster.set_delays([1; 3], [10; 3]);
    cluster.pass(200);
    assert_eq!(cluster.leading(), preferred);
    assert_eq!(cluster.harnesses[preferred].replica.unwanted_leaders().len(), 2);
}
