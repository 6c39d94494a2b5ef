//! Records the events of the demo: the responses that the clients received, and the roles of the
//! nodes. The page and the terminal show them.

use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::Serialize;

/// The duration that one point of the curves covers.
const SAMPLE_MILLIS: u64 = 250;
/// The wait of a write that begins later after a kill has another cause.
const KILL_EFFECT_MILLIS: u64 = 2_000;

/// The role of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Role {
    /// The process of the node does not run.
    Dead,
    /// The process does not follow a leader yet, or has to catch up.
    Starting,
    Follower,
    Leader,
}

/// The recorded events of a run.
#[derive(Debug)]
pub(super) struct Timeline {
    state: Mutex<State>,
}

/// The content that the page fetches. Times are in milliseconds since the load began.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct State {
    service: &'static str,
    duration: u64,
    sample_millis: u64,
    /// `None` until the load begins.
    #[serde(skip)]
    began: Option<Instant>,
    /// `None` until the load ends.
    #[serde(skip)]
    ended: Option<Instant>,
    /// The time of the last request of the page.
    #[serde(skip)]
    fetched: Option<Instant>,
    now: u64,
    /// The current phase of the demo, as text.
    phase: String,
    acknowledged: u64,
    longest_pause: u64,
    /// The number of acknowledged writes in each sample, by the time of the response.
    rate: Vec<u32>,
    /// The longest time that a client waited for a response in each sample, in milliseconds.
    waits: Vec<u64>,
    nodes: Vec<Node>,
    kills: Vec<Kill>,
    /// True if the page can request a surge.
    offers_surge: bool,
    outcome: Option<Outcome>,
    /// The last count during the load, or the first one that failed.
    count: Option<Outcome>,
}

#[derive(Debug, Serialize)]
struct Node {
    name: String,
    address: SocketAddr,
    /// Each role with the time at which it began.
    roles: Vec<(u64, Role)>,
}

/// The kill of a leader, and the write that waited longest because of it.
#[derive(Debug, Clone, Serialize)]
struct Kill {
    at: u64,
    node: usize,
    /// The times of the request and of the response.
    pause: (u64, u64),
}

/// The result of the checks at the end.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Outcome {
    /// Acknowledged writes without an effect.
    pub(super) lost: u64,
    /// Effects without an acknowledged write.
    pub(super) doubled: u64,
    /// Writes that the service counts.
    pub(super) held: u64,
    pub(super) are_replicas_equal: bool,
}

impl Outcome {
    /// Compares the number of `acknowledged` writes with the number of writes that the service
    /// counts (`held`). `unknown` is the number of acknowledged writes that the service does not
    /// have.
    pub(super) fn new(
        acknowledged: u64,
        unknown: u64,
        held: u64,
        are_replicas_equal: bool,
    ) -> Outcome {
        let lost = unknown.max(acknowledged.saturating_sub(held));
        let doubled = (held + lost).saturating_sub(acknowledged);
        Outcome { lost, doubled, held, are_replicas_equal }
    }

    pub(super) fn is_good(&self) -> bool {
        self.lost == 0 && self.doubled == 0 && self.are_replicas_equal
    }
}

/// The totals since the load began.
#[derive(Debug, Clone, Default)]
pub(super) struct Totals {
    pub(super) acknowledged: u64,
    /// The longest time that a client waited for the response to a write, retries included.
    pub(super) longest_pause: Duration,
    pub(super) kills: usize,
}

impl Timeline {
    pub(super) fn new(
        service: &'static str,
        duration: Duration,
        nodes: impl Iterator<Item = (String, SocketAddr)>,
    ) -> Timeline {
        let node = |(name, address)| Node { name, address, roles: vec![(0, Role::Starting)] };
        Timeline {
            state: Mutex::new(State {
                service,
                duration: millis(duration),
                sample_millis: SAMPLE_MILLIS,
                began: None,
                ended: None,
                fetched: None,
                now: 0,
                phase: String::new(),
                acknowledged: 0,
                longest_pause: 0,
                rate: Vec::new(),
                waits: Vec::new(),
                nodes: nodes.map(node).collect(),
                kills: Vec::new(),
                offers_surge: false,
                outcome: None,
                count: None,
            }),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that the load begins. All times of the page count from now.
    pub(super) fn begin(&self) {
        self.state().began = Some(Instant::now());
    }

    /// Records that the load has ended. The page shows no later times, because the checks are not
    /// part of the load.
    pub(super) fn end(&self) {
        self.state().ended = Some(Instant::now());
    }

    pub(super) fn set_phase(&self, phase: &str) {
        phase.clone_into(&mut self.state().phase);
    }

    pub(super) fn offer_surge(&self) {
        self.state().offers_surge = true;
    }

    pub(super) fn set_count(&self, count: Outcome) {
        let mut state = self.state();
        if state.count.as_ref().is_none_or(Outcome::is_good) {
            state.count = Some(count);
        }
    }

    pub(super) fn set_outcome(&self, outcome: Outcome) {
        self.state().outcome = Some(outcome);
    }

    /// Records the response to a write that was sent at this time.
    pub(super) fn acknowledged(&self, sent: Instant) {
        let mut state = self.state();
        let now = state.elapsed();
        let wait = millis(sent.elapsed());
        let sample = (now / SAMPLE_MILLIS) as usize;
        if state.rate.len() <= sample {
            state.rate.resize(sample + 1, 0);
            state.waits.resize(sample + 1, 0);
        }
        state.rate[sample] += 1;
        state.waits[sample] = state.waits[sample].max(wait);
        state.acknowledged += 1;
        state.longest_pause = state.longest_pause.max(wait);
        if let Some(kill) = state.kills.last_mut()
            && now.saturating_sub(wait) <= kill.at + KILL_EFFECT_MILLIS
            && wait > kill.pause.1 - kill.pause.0
        {
            kill.pause = (now.saturating_sub(wait), now);
        }
    }

    pub(super) fn set_role(&self, node: usize, role: Role) {
        let mut state = self.state();
        let now = state.elapsed();
        let roles = &mut state.nodes[node].roles;
        match roles.last_mut() {
            Some((_, last)) if *last == role => {}
            // Before the load begins, only the newest role matters.
            Some(last) if last.0 == now => last.1 = role,
            _ => roles.push((now, role)),
        }
    }

    /// Records the kill of a leader.
    pub(super) fn killed(&self, node: usize) {
        self.set_role(node, Role::Dead);
        let mut state = self.state();
        let at = state.elapsed();
        state.kills.push(Kill { at, node, pause: (at, at) });
    }

    /// Returns the name of the last killed node.
    pub(super) fn last_killed(&self) -> Option<String> {
        let state = self.state();
        state.kills.last().map(|kill| state.nodes[kill.node].name.clone())
    }

    /// Returns true if a page fetched the timeline within this time.
    pub(super) fn is_watched(&self, within: Duration) -> bool {
        self.state().fetched.is_some_and(|fetched| fetched.elapsed() < within)
    }

    /// Returns the name of the leader.
    pub(super) fn leader(&self) -> Option<String> {
        let state = self.state();
        let leads = |node: &&Node| matches!(node.roles.last(), Some((_, Role::Leader)));
        state.nodes.iter().find(leads).map(|node| node.name.clone())
    }

    pub(super) fn totals(&self) -> Totals {
        let state = self.state();
        Totals {
            acknowledged: state.acknowledged,
            longest_pause: Duration::from_millis(state.longest_pause),
            kills: state.kills.len(),
        }
    }

    /// Returns the longest duration of the writes with a response after `since`.
    pub(super) fn longest_wait_since(&self, since: Duration) -> Duration {
        let state = self.state();
        let first = (millis(since) / SAMPLE_MILLIS) as usize;
        let longest = state.waits.iter().skip(first).max();
        Duration::from_millis(longest.copied().unwrap_or(0))
    }

    /// Returns the content of the page as JSON.
    pub(super) fn json(&self) -> String {
        let mut state = self.state();
        state.now = state.elapsed();
        state.fetched = Some(Instant::now());
        serde_json::to_string(&*state).expect("numbers and strings are always JSON")
    }
}

impl State {
    fn elapsed(&self) -> u64 {
        let until = self.ended.unwrap_or_else(Instant::now);
        self.began.map_or(0, |began| millis(until.saturating_duration_since(began)))
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::Outcome;

    #[track_caller]
    fn check((acknowledged, unknown, held): (u64, u64, u64), lost: u64, doubled: u64) {
        let outcome = Outcome::new(acknowledged, unknown, held, true);
        assert_eq!((outcome.lost, outcome.doubled), (lost, doubled));
        assert_eq!(outcome.is_good(), lost == 0 && doubled == 0);
    }

    #[test]
    fn lost_and_doubled_writes_do_not_cancel_each_other() {
        check((100, 0, 100), 0, 0);
        check((100, 3, 97), 3, 0);
        check((100, 0, 97), 3, 0);
        check((100, 0, 102), 0, 2);
        check((100, 1, 100), 1, 1);
    }

    #[test]
    fn different_replicas_are_a_failure() {
        assert!(!Outcome::new(100, 0, 100, false).is_good());
    }
}
