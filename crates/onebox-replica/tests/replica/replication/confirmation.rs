//! Tests of the ack policy `Executed`.

use onebox_replica::limits::{CONFIRMATION_TICKS_MAX, OUTVOTED_TICKS};
use onebox_replica::{AckPolicy, Input, Limits, Notice, SlowRequest};
use onebox_service::attempt::{Attempt, Command, Reply};
use onebox_service::{Caller, Code};

use super::Cluster;
use crate::harness::{assert_refused, call, set, was_repeated, with_key};
use crate::service::{FOR_CLERKS, FRAGILE, NEW_ID, Replay, Request, SCHEDULE, SECRET};

/// Returns a cluster and a session. Replica 0 leads, and replica `faulty` decides wrongly.
fn start(faulty: usize, builds: [u64; 3]) -> (Cluster, u64) {
    let (mut cluster, _) = Cluster::new(Limits::default(), AckPolicy::Committed);
    for (index, build) in builds.into_iter().enumerate() {
        cluster.harnesses[index].member.ack_policy = AckPolicy::Executed { build };
        let replay = if index == faulty { Replay::DecidesWrongly } else { Replay::Correct };
        cluster.restart(index, replay);
    }
    (0..100).for_each(|_| cluster.tick(&mut |_, _| true));
    transfer_to_first(&mut cluster);
    assert_eq!(leader(&cluster), 0);
    let session = cluster.session(0);
    (cluster, session)
}

fn leader(cluster: &Cluster) -> usize {
    let leader = cluster.harnesses.iter().position(|harness| harness.replica.status().is_leader);
    leader.expect("a replica leads")
}

fn transfer_to_first(cluster: &mut Cluster) {
    let first = cluster.ids[0];
    cluster.request(leader(cluster), |token| Input::TransferLeadership(token, first));
}

/// Sends an attempt to the leader. Replica `down` receives no messages.
fn execute(cluster: &mut Cluster, attempt: Attempt, down: Option<usize>) -> Reply {
    let leader = leader(cluster);
    let token = cluster.harnesses[leader].send(attempt);
    (0..CONFIRMATION_TICKS_MAX + 2).for_each(|_| cluster.tick(&mut |to, _| Some(to) != down));
    cluster.harnesses[leader].reply(token).expect("the request gets a reply").clone()
}

/// Returns the number of entries that each replica has disputed.
fn disputes(cluster: &Cluster) -> [usize; 3] {
    let is_dispute = |notice: &&Notice| matches!(notice, Notice::EntryDisputed { .. });
    [0, 1, 2].map(|index| cluster.harnesses[index].host.notices.iter().filter(is_dispute).count())
}

#[test]
fn followers_reproduce_ids_random_numbers_and_roles() {
    let (mut cluster, session) = start(0, [1; 3]);
    let mut as_clerk = set(session, 2, FOR_CLERKS, b"1");
    let Command::Call { caller, .. } = &mut as_clerk.command else { unreachable!() };
    *caller = Caller { name: "ann".into(), roles: vec!["clerk".into()], has_all_roles: false };
    for attempt in [call(session, 1, NEW_ID, &Request::default()), as_clerk] {
        assert_eq!(was_repeated(&execute(&mut cluster, attempt, None)), Ok(false));
    }
    assert_eq!(disputes(&cluster), [0; 3]);
}

#[test]
fn an_outvoted_leader_returns_an_error_and_transfers_its_leadership() {
    let (mut cluster, session) = start(0, [1; 3]);
    // The next leader receives the repetitions: with the same id, and with the same key.
    for sequence in [1, 1, 2] {
        let attempt = with_key("key", set(session, sequence, FRAGILE, b"1"));
        assert_refused(&execute(&mut cluster, attempt, None), Code::DataLoss, "is in the log");
        assert_ne!(leader(&cluster), 0);
    }
    assert_eq!(disputes(&cluster), [0, 1, 1]);
    let is_alarm = |notice: &Notice| matches!(notice, Notice::EntryUnconfirmed { .. });
    assert!(cluster.harnesses[0].host.notices.iter().any(is_alarm));
    let digests = [0, 1, 2].map(|index| cluster.harnesses[index].replica.digests());
    assert_eq!(digests, [digests[0]; 3], "all replicas apply the logged events");

    transfer_to_first(&mut cluster);
    assert_ne!(leader(&cluster), 0, "the outvoted replica declines leadership");
    (0..OUTVOTED_TICKS).for_each(|_| cluster.tick(&mut |_, _| true));
    transfer_to_first(&mut cluster);
    assert_eq!(leader(&cluster), 0);
}

#[test]
fn one_faulty_follower_fails_no_request() {
    let (mut cluster, session) = start(1, [1; 3]);
    let reply = execute(&mut cluster, set(session, 1, FRAGILE, b"1"), None);
    assert_eq!(was_repeated(&reply), Ok(false));
    assert_eq!((leader(&cluster), disputes(&cluster)), (0, [0, 1, 0]));
}

#[test]
fn a_dispute_with_one_node_down_fails_the_request_and_the_service_continues() {
    let (mut cluster, session) = start(0, [1; 3]);
    let attempt = || set(session, 1, FRAGILE, b"1");
    let first = cluster.harnesses[0].send(attempt());
    let early_repetition = execute(&mut cluster, attempt(), Some(2));
    assert!(matches!(early_repetition, Reply::Retry(_)), "{early_repetition:?}");
    assert_eq!(cluster.harnesses[0].reply(first).map(was_repeated), Some(Err(Code::DataLoss)));
    assert_refused(&execute(&mut cluster, attempt(), Some(2)), Code::DataLoss, "is in the log");
    let next = execute(&mut cluster, set(session, 2, "cell", b"1"), Some(2));
    assert_eq!((was_repeated(&next), leader(&cluster)), (Ok(false), 0));
}

#[test]
fn secrets_and_entries_of_another_build_are_only_applied() {
    for (builds, value) in [([1; 3], SECRET), ([2, 1, 1], &b"1"[..])] {
        let (mut cluster, session) = start(0, builds);
        let reply = execute(&mut cluster, set(session, 1, FRAGILE, value), None);
        assert_eq!((was_repeated(&reply), disputes(&cluster)), (Ok(false), [0; 3]));
    }
}

#[test]
fn followers_execute_timers_again() {
    for (key, expected) in [("cell", [0; 3]), (FRAGILE, [0, 1, 1])] {
        let (mut cluster, session) = start(0, [1; 3]);
        let request = Request { key: key.to_owned(), steps: 1, ..Request::default() };
        execute(&mut cluster, call(session, 1, SCHEDULE, &request), None);
        cluster.harnesses.iter_mut().for_each(|harness| harness.advance_clock(1_000));
        (0..5).for_each(|_| cluster.tick(&mut |_, _| true));
        assert!(cluster.harnesses[0].timers().is_empty(), "the timer has fired");
        assert_eq!(disputes(&cluster), expected);
    }
}

#[test]
fn a_follower_neither_executes_nor_confirms_a_request_that_did_not_end() {
    let (mut cluster, session) = start(0, [1; 3]);
    execute(&mut cluster, set(session, 1, "cell", b"1"), None);
    let watched = cluster.harnesses[1].replica.running_request().describe();
    let report = SlowRequest { refused_micros: 600_000_000, ..watched };
    cluster.harnesses[1].inputs.push(Input::SlowRequest(report));
    let reply = execute(&mut cluster, set(session, 2, "cell", b"1"), Some(2));
    assert_eq!((was_repeated(&reply), disputes(&cluster)), (Err(Code::DataLoss), [0; 3]));
}

#[test]
fn an_unconfirmed_result_stays_an_error_after_a_restart_of_all_replicas() {
    let (mut cluster, session) = start(0, [1; 3]);
    let attempt = |sequence, key| with_key(key, set(session, sequence, FRAGILE, b"1"));
    assert_refused(&execute(&mut cluster, attempt(1, "key"), None), Code::DataLoss, "in the log");
    for index in 0..3 {
        // Under this policy, no replica executes the request again.
        cluster.harnesses[index].member.ack_policy = AckPolicy::Committed;
        cluster.restart(index, Replay::Correct);
    }
    (0..100).for_each(|_| cluster.tick(&mut |_, _| true));
    for repetition in [attempt(1, "key"), attempt(2, "key"), attempt(3, "\"key\"")] {
        assert_refused(&execute(&mut cluster, repetition, None), Code::DataLoss, "in the log");
    }
}
