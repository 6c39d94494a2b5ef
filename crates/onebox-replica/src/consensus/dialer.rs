//! The decisions about the connection that a node opens to one peer: when to dial, when to ping,
//! and when to give up. The node and the simulator both run this state machine.
//!
//! Every state has a deadline, so no behaviour of the network blocks a connection forever. Pings
//! wait in the same queue as all other packets. A late pong therefore reveals both a half-open and a
//! slow connection. Times are microseconds of a monotonic clock.

use onebox_service::Backoff;
use onebox_service::mutant::mutant;

use crate::limits::{
    DIAL_BACKOFF_MAX, DIAL_BACKOFF_MIN, DIAL_TIMEOUT, PING_INTERVAL, PING_TIMEOUT_MAX,
    PING_TIMEOUT_MIN,
};
use crate::protocol::recent_times::RecentTimes;

/// A pong is surprising beyond twice the known round trip plus these microseconds.
const SURPRISE_MARGIN: u64 = 20_000;

/// An event of the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    /// Time has passed. Has no effect before [`Dialer::deadline`].
    Tick,
    /// The transport is connected, and the host has sent its hello.
    Dialed,
    /// The peer has replied with a valid hello.
    Established,
    /// The peer has replied to a ping.
    Pong,
    /// The dial or the handshake has failed, or the connection has ended.
    Closed,
    /// The peer has opened its own connection to this node.
    PeerConnected,
}

/// The next step of the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Drop the current attempt, if there is one, and dial.
    Dial,
    /// Send a ping.
    Ping,
    /// Drop the attempt or the connection, for this reason.
    Close(&'static str),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    BackingOff,
    Dialing,
    Handshaking,
    Open,
    Pinged { at: u64 },
}

/// The state of the connection to one peer.
#[derive(Debug, Clone)]
pub struct Dialer {
    state: State,
    deadline: u64,
    failures: u32,
    ping_timeout: u64,
    round_trips: Option<RecentTimes<3>>,
}

impl Dialer {
    /// Returns the state of a host that begins to dial now.
    pub fn dialing(now: u64) -> Dialer {
        Dialer {
            state: State::Dialing,
            deadline: now + DIAL_TIMEOUT,
            failures: 0,
            ping_timeout: PING_TIMEOUT_MIN,
            round_trips: None,
        }
    }

    /// Returns the time of the next [`Input::Tick`].
    pub fn deadline(&self) -> u64 {
        self.deadline
    }

    /// Returns true if the connection can carry messages.
    pub fn is_open(&self) -> bool {
        matches!(self.state, State::Open | State::Pinged { .. })
    }

    /// Returns the shortest time of the last pings, while the connection is open.
    pub fn round_trip(&self) -> Option<u64> {
        self.round_trips.filter(|_| self.is_open()).map(|it| it.least())
    }

    /// Handles an input. `random` is any random number.
    pub fn step(&mut self, now: u64, input: Input, random: u64) -> Option<Action> {
        match (input, self.state) {
            (Input::Tick, _) if now >= self.deadline => return self.expire(now, random),
            (Input::PeerConnected, _) => return self.peer_connected(now),
            (Input::Dialed, State::Dialing) => self.enter(State::Handshaking, now + DIAL_TIMEOUT),
            (Input::Established, State::Handshaking) => {
                self.failures = 0;
                self.enter(State::Open, now + PING_INTERVAL);
            }
            (Input::Pong, State::Pinged { at }) => {
                let times = self.round_trips.get_or_insert(RecentTimes::of(now - at));
                times.add(now - at);
                let is_surprising = now - at > 2 * times.least() + SURPRISE_MARGIN;
                if now - at < PING_TIMEOUT_MIN {
                    self.ping_timeout = PING_TIMEOUT_MIN;
                }
                // Admission takes a slower link for a backlog, until further pings have confirmed it.
                self.enter(State::Open, if is_surprising { now + 1 } else { now + PING_INTERVAL });
            }
            (Input::Closed, _) => self.back_off(now, random),
            (Input::Tick | Input::Dialed | Input::Established | Input::Pong, _) => {}
        }
        None
    }

    fn expire(&mut self, now: u64, random: u64) -> Option<Action> {
        let reason = match self.state {
            State::BackingOff => return Some(self.dial(now)),
            State::Open => return Some(self.ping(now)),
            State::Dialing if mutant("dial without a timeout") => return None,
            State::Dialing => "no connection before the timeout",
            State::Handshaking if mutant("handshake without a timeout") => return None,
            State::Handshaking => "no response to the handshake",
            State::Pinged { .. } if mutant("half-open connection kept") => return None,
            State::Pinged { .. } => {
                // With a fixed timeout, a large entry might never pass a slow link.
                self.ping_timeout = (2 * self.ping_timeout).min(PING_TIMEOUT_MAX);
                "no response to a ping"
            }
        };
        self.back_off(now, random);
        Some(Action::Close(reason))
    }

    /// Ends all waiting, because the peer is reachable. This prevents the timeline:
    ///
    /// 1. A follower restarts, and then the leader fails.
    /// 2. The other follower wins the election, but waits for its backoff or for a hanging dial
    ///    before it connects to the restarted follower. Until then nothing can be committed.
    fn peer_connected(&mut self, now: u64) -> Option<Action> {
        self.failures = 0;
        match self.state {
            State::BackingOff | State::Dialing => Some(self.dial(now)),
            // The connection may belong to the previous process of the peer.
            State::Open => Some(self.ping(now)),
            State::Handshaking | State::Pinged { .. } => None,
        }
    }

    fn dial(&mut self, now: u64) -> Action {
        self.enter(State::Dialing, now + DIAL_TIMEOUT);
        Action::Dial
    }

    fn ping(&mut self, now: u64) -> Action {
        self.enter(State::Pinged { at: now }, now + self.ping_timeout);
        Action::Ping
    }

    /// Waits between half the backoff and all of it, so that nodes do not dial at the same time.
    fn back_off(&mut self, now: u64, random: u64) {
        let delay = Backoff { first: DIAL_BACKOFF_MIN, max: DIAL_BACKOFF_MAX }.delay(self.failures);
        self.enter(State::BackingOff, now + delay - random % (delay / 2));
        self.failures = self.failures.saturating_add(1);
    }

    fn enter(&mut self, state: State, deadline: u64) {
        (self.state, self.deadline) = (state, deadline);
    }
}

#[cfg(test)]
mod tests {
    use super::Input::{Closed, Dialed, Established, PeerConnected, Pong, Tick};
    use super::*;

    /// Checks the last action, and the milliseconds until the next deadline. Each tick occurs at
    /// the deadline.
    #[track_caller]
    fn check(inputs: &[Input], expected: Option<Action>, wait_ms: u64) {
        let (mut dialer, mut now, mut action) = (Dialer::dialing(0), 0, None);
        for input in inputs {
            assert_eq!(dialer.step(dialer.deadline() - 1, Tick, 0), None);
            now = if *input == Tick { dialer.deadline() } else { now };
            action = dialer.step(now, *input, 0);
        }
        assert_eq!((action, (dialer.deadline() - now) / 1_000), (expected, wait_ms));
    }

    #[test]
    fn the_backoff_doubles_up_to_its_limit_until_a_handshake_succeeds() {
        check(&[Tick], Some(Action::Close("no connection before the timeout")), 20);
        check(
            &[Closed, Tick, Dialed, Tick],
            Some(Action::Close("no response to the handshake")),
            40,
        );
        let failures = [Closed, Tick].repeat(9);
        check(&[&failures[..], &[Closed]].concat(), None, 1_000);
        check(&[&failures[..], &[Dialed, Established, Closed]].concat(), None, 20);
    }

    #[test]
    fn a_connection_from_the_peer_ends_all_waiting() {
        check(&[Closed, PeerConnected], Some(Action::Dial), 2_000);
        check(&[PeerConnected], Some(Action::Dial), 2_000);
        check(&[Dialed, PeerConnected], None, 2_000);
        check(&[Dialed, Established, PeerConnected], Some(Action::Ping), 3_000);
    }

    #[test]
    fn a_longer_round_trip_is_confirmed_at_once() {
        let mut dialer = Dialer::dialing(0);
        [Dialed, Established].into_iter().for_each(|input| _ = dialer.step(0, input, 0));
        let results = [1, 300, 1, 300, 300, 300].map(|ms| {
            let pong = dialer.deadline() + ms * 1_000;
            dialer.step(dialer.deadline(), Tick, 0);
            dialer.step(pong, Pong, 0);
            (dialer.round_trip().unwrap() / 1_000, (dialer.deadline() - pong) / 1_000)
        });
        assert_eq!(results, [(1, 1_000), (1, 0), (1, 1_000), (1, 0), (1, 0), (300, 1_000)]);
    }

    #[test]
    fn the_ping_timeout_doubles_up_to_its_limit_until_a_pong_is_fast() {
        let cycle = [Dialed, Established, Tick, Tick, Tick];
        check(&cycle[..4], Some(Action::Close("no response to a ping")), 20);
        let slow = [&cycle.repeat(5)[..], &cycle[..3]].concat();
        check(&slow, Some(Action::Ping), 24_000);
        check(&[&slow[..], &[Pong, Tick]].concat(), Some(Action::Ping), 3_000);
    }
}
