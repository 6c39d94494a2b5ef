//! The network: decides whether and when a message arrives.
//!
//! The endpoints of the network have numbers: first the machines, then the gateways. Each link,
//! from one endpoint to another, has its own stream of random numbers. After a link was cut, and after
//! a process has started, it takes a while until the link carries messages again. Between two
//! machines, a message also needs a connection: see `connections`.

use std::collections::BTreeMap;

use crate::random::Random;

/// How a link is disturbed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Disturbance {
    pub(crate) cut: bool,
    /// Lost messages per thousand.
    pub(crate) lost: u64,
    /// Duplicated messages per thousand.
    pub(crate) duplicated: u64,
    /// The longest additional delay, in microseconds.
    pub(crate) delay: u64,
}

impl Disturbance {
    fn and(self, other: Disturbance) -> Disturbance {
        Disturbance {
            cut: self.cut || other.cut,
            lost: self.lost.max(other.lost),
            duplicated: self.duplicated.max(other.duplicated),
            delay: self.delay.max(other.delay),
        }
    }
}

/// The longest time in microseconds until a link carries messages again.
const RECONNECT_MAX: u64 = 500_000;

#[derive(Debug, Default)]
pub(crate) struct Network {
    /// The ordinary delay in microseconds: the minimum, and the upper bound of a random addition.
    delay: (u64, u64),
    /// The disturbances of each directed link, by the index of the injected fault.
    disturbances: BTreeMap<(usize, usize), BTreeMap<usize, Disturbance>>,
    /// The times until which links carry no messages.
    connecting: BTreeMap<(usize, usize), u64>,
    /// The random numbers of each link, by sender and receiver.
    streams: Vec<Vec<Random>>,
    /// The latest time at which a message arrives.
    last_arrival: u64,
    /// The microseconds for which delayed messages still arrive after the last fault.
    pub(crate) drain_time: u64,
    pub(crate) sent: u64,
    pub(crate) lost: u64,
    pub(crate) duplicated: u64,
}

impl Network {
    pub(crate) fn new(seed: u64, endpoints: usize, delay: (u64, u64)) -> Network {
        let stream =
            |from: usize, to: usize| Random::stream(seed, "link", (from * 1_000 + to) as u64);
        let streams = (0..endpoints)
            .map(|from| (0..endpoints).map(|to| stream(from, to)).collect())
            .collect();
        Network { delay, streams, ..Network::default() }
    }

    /// Disturbs a directed link until the fault with this index ends.
    pub(crate) fn disturb(
        &mut self,
        from: usize,
        to: usize,
        fault: usize,
        disturbance: Disturbance,
    ) {
        self.disturbances.entry((from, to)).or_default().insert(fault, disturbance);
    }

    pub(crate) fn end_fault(&mut self, now: u64, fault: usize) {
        let ended = self.disturbances.iter_mut().filter_map(|(link, faults)| {
            faults.remove(&fault).filter(|disturbance| disturbance.cut).map(|_| *link)
        });
        let cut: Vec<_> = ended.collect();
        self.disturbances.retain(|_, faults| !faults.is_empty());
        cut.into_iter().for_each(|link| self.reconnect(now, link));
    }

    pub(crate) fn end_all_faults(&mut self, now: u64) {
        self.drain_time = self.last_arrival.saturating_sub(now);
        let links = std::mem::take(&mut self.disturbances).into_iter();
        let cut = links.filter(|(_, faults)| faults.values().any(|disturbance| disturbance.cut));
        cut.for_each(|(link, _)| self.reconnect(now, link));
    }

    /// Makes a machine whose process has started connect to the others again, and them to it.
    pub(crate) fn restarted(&mut self, now: u64, machine: usize) {
        for other in (0..self.streams.len()).filter(|other| *other != machine) {
            self.reconnect(now, (machine, other));
            self.reconnect(now, (other, machine));
        }
    }

    fn reconnect(&mut self, now: u64, link: (usize, usize)) {
        let delay = self.streams[link.0][link.1].below(RECONNECT_MAX);
        self.connecting.insert(link, now + delay);
    }

    fn disturbance(&self, from: usize, to: usize) -> Disturbance {
        let Some(all) = self.disturbances.get(&(from, to)) else { return Disturbance::default() };
        all.values().fold(Disturbance::default(), |sum, next| sum.and(*next))
    }

    /// Returns the times at which a message that is sent now arrives: none, one or two.
    pub(crate) fn arrivals(&mut self, now: u64, from: usize, to: usize) -> [Option<u64>; 2] {
        self.sent += 1;
        let disturbance = self.disturbance(from, to);
        let (ordinary, stream) = (self.delay, &mut self.streams[from][to]);
        let mut arrival = || {
            let delay = ordinary.0 + stream.below(ordinary.1 + 1);
            now + delay + if disturbance.delay > 0 { stream.below(disturbance.delay) } else { 0 }
        };
        let (first, second) = (arrival(), arrival());
        self.last_arrival = self.last_arrival.max(first).max(second);
        let is_connecting = self.connecting.get(&(from, to)).is_some_and(|until| *until > now);
        let lost = stream.below(1000) < disturbance.lost || disturbance.cut || is_connecting;
        let duplicated =
            stream.below(1000) < disturbance.duplicated && !disturbance.cut && !is_connecting;
        self.lost += u64::from(lost);
        self.duplicated += u64::from(duplicated);
        match (lost, duplicated) {
            (true, false) => [None, None],
            (true, true) => [Some(second), None],
            (false, false) => [Some(first), None],
            (false, true) => [Some(first), Some(second)],
        }
    }

    /// Counts a message that is lost because its sender has no working connection.
    pub(crate) fn count_lost(&mut self) {
        self.sent += 1;
        self.lost += 1;
    }

    /// Returns true if a link is cut. A cut also stops the messages that are in transit.
    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.disturbance(from, to).cut
    }
}
