//! A client of several nodes: the node that gets each attempt and each read.

use onebox_client::{
    CallId, NetworkClient, NetworkEffect, Now, RETRY_MAX_MICROS, ReadTarget, SILENCE_MICROS,
};
use onebox_service::Time;
use onebox_service::attempt::{Attempt, Reply, SessionId};

use crate::harness::command;

const LONG: u64 = 600_000_000;
/// Microseconds between two ticks.
const TICK: u64 = 20_000;

/// A client of the nodes 7, 8 and 9, and its clock.
struct ClusterClient {
    client: NetworkClient<&'static str>,
    uptime: u64,
}

type Sent = (u64, Attempt);

impl ClusterClient {
    /// Opens a session and sends one call. Returns the attempt.
    fn with_call() -> (ClusterClient, Sent) {
        let mut cluster = ClusterClient { client: NetworkClient::new(vec![7, 8, 9]), uptime: 7 };
        let effects =
            cluster.client.call(cluster.now(), CallId(1), command(1), cluster.uptime + LONG);
        let (to, opening) = sent(&effects).expect("the client should open a session");
        let effects =
            cluster.client.reply(cluster.now(), to, opening.id, Reply::Opened(SessionId(1)));
        let first = sent(&effects).expect("the client should send the call");
        (cluster, first)
    }

    fn now(&self) -> Now {
        Now { uptime: self.uptime, log: Time(self.uptime) }
    }

    /// Ticks until an attempt is sent.
    fn next_attempt(&mut self) -> Sent {
        loop {
            self.uptime = (self.uptime / TICK + 1) * TICK;
            if let Some(next) = sent(&self.client.tick(self.now())) {
                return next;
            }
        }
    }

    /// Replies between two ticks.
    fn reply(&mut self, from: &Sent, reply: Reply) {
        self.uptime += TICK / 4;
        assert!(
            sent(&self.client.reply(self.now(), from.0, from.1.id, reply)).is_none(),
            "a retry should wait for its backoff"
        );
    }
}

fn sent(effects: &[NetworkEffect<&'static str>]) -> Option<Sent> {
    effects.iter().find_map(|effect| match effect {
        NetworkEffect::SendAttempt { to, attempt } => Some((*to, attempt.clone())),
        NetworkEffect::SendRead { .. }
        | NetworkEffect::Complete(..)
        | NetworkEffect::CompleteRead(..) => None,
    })
}

#[test]
fn attempts_go_to_the_named_leader_even_after_a_long_backoff() {
    // No reply arrives during a backoff. The client must not mistake that for a silent leader.
    const {
        assert!(RETRY_MAX_MICROS + TICK > SILENCE_MICROS, "a backoff must be longer than a silence")
    };
    let (mut cluster, mut out) = ClusterClient::with_call();
    for _ in 0..8 {
        cluster.reply(&out, Reply::Retry("not ready"));
        out = cluster.next_attempt();
    }
    for _ in 0..8 {
        cluster.reply(&out, Reply::NotLeader(Some(9)));
        out = cluster.next_attempt();
        assert_eq!(out.0, 9);
    }
}

#[test]
fn an_unanswered_attempt_goes_to_the_next_node() {
    let (mut cluster, first) = ClusterClient::with_call();
    assert_eq!(first.0, 7);
    let second = cluster.next_attempt();
    assert_eq!((second.0, second.1.id), (8, first.1.id), "the same request should go to node 8");
}

#[test]
fn a_read_is_retried_except_after_overload() {
    let mut cluster = ClusterClient { client: NetworkClient::new(vec![7, 8]), uptime: 7 };
    let until = cluster.uptime + LONG;
    let [NetworkEffect::SendRead { to: 7, number: 1, .. }] =
        cluster.client.read(cluster.now(), 1, "a read", ReadTarget::Leader, until)[..]
    else {
        panic!("the read should go to node 7")
    };
    assert!(cluster.client.read_reply(cluster.now(), 7, 1, Reply::NotLeader(Some(8))).is_empty());
    cluster.uptime += TICK;
    let [NetworkEffect::SendRead { to: 8, number: 1, read: "a read" }] =
        cluster.client.tick(cluster.now())[..]
    else {
        panic!("the read should go to node 8")
    };
    let ended = cluster.client.read_reply(cluster.now(), 8, 1, Reply::Overloaded);
    assert!(
        matches!(ended[..], [NetworkEffect::CompleteRead(1, Some(Reply::Overloaded))]),
        "{ended:?}"
    );
    assert_eq!(cluster.client.pending(), 0);
}

#[test]
fn a_read_is_retried_until_a_node_is_ready() {
    let mut cluster = ClusterClient { client: NetworkClient::new(vec![7]), uptime: 7 };
    cluster.client.read(cluster.now(), 1, "a read", ReadTarget::Leader, LONG);
    for _ in 0..200 {
        cluster.client.read_reply(cluster.now(), 7, 1, Reply::Retry("not ready"));
        cluster.uptime += TICK;
        assert_eq!(
            cluster.client.tick(cluster.now()).len(),
            1,
            "the read should be sent again at the next tick"
        );
    }
}

#[test]
fn a_stale_read_goes_to_the_nearest_node_and_then_to_the_leader() {
    let mut cluster = ClusterClient { client: NetworkClient::new(vec![7, 8, 9]), uptime: 7 };
    cluster.client.redirect(7, Some(9));
    let target = |effects: &[NetworkEffect<&'static str>]| {
        effects.iter().find_map(|effect| {
            if let NetworkEffect::SendRead { to, .. } = effect { Some(*to) } else { None }
        })
    };
    assert_eq!(
        target(&cluster.client.read(cluster.now(), 1, "a read", ReadTarget::Nearest, LONG)),
        Some(7)
    );
    assert_eq!(
        target(&cluster.client.read(cluster.now(), 2, "a read", ReadTarget::Leader, LONG)),
        Some(9)
    );
    drop(cluster.client.read_reply(cluster.now(), 9, 2, Reply::Overloaded));
    let again = (0..1_000).find_map(|_| {
        cluster.uptime += TICK;
        target(&cluster.client.tick(cluster.now()))
    });
    assert_eq!(again, Some(9), "the leader is still the target");
}

#[test]
fn a_read_that_overloads_the_nearest_node_goes_to_the_leader() {
    let mut cluster = ClusterClient { client: NetworkClient::new(vec![7, 8, 9]), uptime: 7 };
    cluster.client.redirect(7, Some(9));
    drop(cluster.client.read(cluster.now(), 1, "a read", ReadTarget::Nearest, LONG));
    assert!(cluster.client.read_reply(cluster.now(), 7, 1, Reply::Overloaded).is_empty());
    cluster.uptime += TICK;
    let [NetworkEffect::SendRead { to: 9, number: 1, .. }] = cluster.client.tick(cluster.now())[..]
    else {
        panic!("the read should go to the leader")
    };
    assert!(
        cluster.client.read_reply(cluster.now(), 7, 1, Reply::Overloaded).is_empty(),
        "the read is at another node"
    );
    let ended = cluster.client.read_reply(cluster.now(), 9, 1, Reply::Overloaded);
    assert!(
        matches!(ended[..], [NetworkEffect::CompleteRead(1, Some(Reply::Overloaded))]),
        "{ended:?}"
    );
}

#[test]
fn a_new_leader_gets_all_scheduled_retries_at_once() {
    let (mut cluster, mut out) = ClusterClient::with_call();
    for _ in 0..6 {
        cluster.reply(&out, Reply::Retry("no leader"));
        out = cluster.next_attempt();
    }
    cluster.reply(&out, Reply::Retry("no leader"));
    cluster.client.read(cluster.now(), 1, "a read", ReadTarget::Leader, LONG);
    assert!(
        cluster
            .client
            .read_reply(cluster.now(), cluster.client.target(), 1, Reply::NotLeader(None))
            .is_empty()
    );
    let effects = cluster.client.leader_changed(cluster.now(), 9);
    assert_eq!(
        sent(&effects).map(|(to, attempt)| (to, attempt.id)),
        Some((9, out.1.id)),
        "the waiting request should be sent"
    );
    assert!(
        effects
            .iter()
            .any(|effect| matches!(effect, NetworkEffect::SendRead { to: 9, number: 1, .. })),
        "{effects:?}"
    );
    assert!(
        cluster.client.leader_changed(cluster.now(), 9).is_empty(),
        "nothing should be sent twice"
    );
}

#[test]
fn the_target_survives_a_change_of_the_nodes() {
    let (mut cluster, out) = ClusterClient::with_call();
    cluster.reply(&out, Reply::NotLeader(Some(8)));
    cluster.client.set_nodes(vec![7, 5, 8]);
    assert_eq!(cluster.client.target(), 8);
    cluster.client.set_nodes(vec![7, 5]);
    assert!([7, 5].contains(&cluster.client.target()));
}

#[test]
fn a_read_is_repeated_later_while_its_node_answers_others() {
    let mut cluster = ClusterClient { client: NetworkClient::new(vec![7, 8]), uptime: 0 };
    cluster.client.read(cluster.now(), 0, "slow", ReadTarget::Leader, LONG);
    while cluster.client.tick(cluster.now()).is_empty() {
        cluster.uptime += 100_000;
        cluster.client.read(cluster.now(), cluster.uptime, "fast", ReadTarget::Leader, LONG);
        let done = Reply::Done { response: Vec::new(), repeated: false };
        cluster.client.read_reply(cluster.now(), 7, cluster.uptime, done);
    }
    assert_eq!(cluster.uptime, onebox_client::BUSY_READ_TIMEOUT_MICROS);
}

#[test]
fn a_read_is_repeated_only_after_its_node_has_ceased_to_report_it() {
    let mut cluster = ClusterClient { client: NetworkClient::new(vec![7, 8]), uptime: 0 };
    cluster.client.read(cluster.now(), 0, "slow", ReadTarget::Leader, LONG);
    for _ in 0..50 {
        cluster.uptime += 400_000;
        assert!(cluster.client.tick(cluster.now()).is_empty());
        cluster.client.read_is_running(cluster.now(), 7, 0);
    }
    assert_eq!(cluster.client.target(), 7);
    cluster.uptime += onebox_client::RUNNING_READ_TIMEOUT_MICROS;
    let effects = cluster.client.tick(cluster.now());
    assert!(matches!(effects[..], [NetworkEffect::SendRead { to: 8, .. }]), "{effects:?}");

    cluster.client.abandon_read(0);
    cluster.uptime = LONG;
    assert!(cluster.client.tick(cluster.now()).is_empty() && cluster.client.is_idle());
}
