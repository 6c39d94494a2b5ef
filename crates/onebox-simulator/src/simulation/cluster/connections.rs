//! The connections between machines. Each machine runs the production [`Dialer`] for each peer, and
//! its messages are lost while it has no working connection.
//!
//! A dial, a handshake and a ping each take one round trip. Their segments are repeated as in TCP,
//! so a cut link or a paused process only delays them. A half-open connection and a hanging dial
//! never recover: the dialer must replace them.

use onebox_replica::dialer::{Action, Dialer, Input};
use onebox_replica::limits::{DIAL_BACKOFF_MAX, DIAL_TIMEOUT, PING_INTERVAL, PING_TIMEOUT_MAX};

use crate::plan::conditions::Part;
use crate::plan::faults::{Fault, Injection};
use crate::random::Random;
use crate::report::trace::Location;
use crate::simulation::Simulation;
use crate::simulation::event::Event;

/// Microseconds until a segment that could not be delivered is repeated.
const RETRANSMIT_INTERVAL: u64 = 200_000;
/// The longest delay of a slow connection, in microseconds. It exceeds the timeout of a ping.
const SLOW_DELAY_MAX: u64 = 6_000_000;

/// The machine that dials, and its peer.
pub(crate) type Link = (usize, usize);

/// An event of one socket.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SocketEvent {
    /// A segment reaches the peer. The dialer receives this input if the peer accepts the segment.
    Request(Input),
    /// The reply reaches the machine that dials.
    Reply(Input),
    Deadline,
}

/// One attempt to connect, and the connection that results.
#[derive(Debug, Clone, Default)]
struct Socket {
    /// Events of sockets with other numbers are ignored.
    number: u64,
    /// The incarnation of the process that has accepted the connection.
    accepted_by: Option<u64>,
    /// Nothing arrives anymore, and no error is reported.
    is_silent: bool,
    /// An additional delay, and the time until which it applies.
    slow: (u64, u64),
}

#[derive(Debug, Clone)]
struct Connection {
    dialer: Dialer,
    socket: Socket,
    /// The reply that new sockets never receive, and the time until which this applies.
    hanging: Option<(Input, u64)>,
}

impl Connection {
    fn drop_socket(&mut self) {
        self.socket = Socket { number: self.socket.number + 1, ..Socket::default() };
    }

    fn delay(&self, now: u64) -> u64 {
        let (delay, until) = self.socket.slow;
        if now < until { delay } else { 0 }
    }
}

/// The connections of all machines.
pub(crate) struct Connections {
    links: Vec<Vec<Connection>>,
    repair_time: u64,
    random: Random,
}

impl Connections {
    pub(crate) fn new(seed: u64, machines: usize) -> Connections {
        let unused =
            Connection { dialer: Dialer::dialing(0), socket: Socket::default(), hanging: None };
        Connections {
            links: vec![vec![unused; machines]; machines],
            repair_time: DIAL_BACKOFF_MAX,
            random: Random::stream(seed, "connections", 0),
        }
    }

    /// Ends the faults. Silent sockets stay silent.
    pub(crate) fn end_all_faults(&mut self) {
        for Connection { socket, hanging, .. } in self.links.iter_mut().flatten() {
            (socket.slow, *hanging) = ((0, 0), None);
            if socket.is_silent {
                self.repair_time =
                    DIAL_TIMEOUT.max(PING_INTERVAL + PING_TIMEOUT_MAX) + DIAL_BACKOFF_MAX;
            }
        }
    }

    /// Returns the microseconds that the dialers may need after the last fault.
    pub(crate) fn repair_time(&self) -> u64 {
        self.repair_time
    }

    pub(crate) fn round_trip(&self, (from, to): Link) -> Option<u64> {
        self.links[from][to].dialer.round_trip()
    }

    fn of(&mut self, (from, to): Link) -> &mut Connection {
        &mut self.links[from][to]
    }
}

impl Simulation {
    /// Makes a process that has started dial all peers.
    pub(crate) fn dial_peers(&mut self, machine: usize) {
        for peer in (0..self.machines.len()).filter(|peer| *peer != machine) {
            let (link, dialer) = ((machine, peer), Dialer::dialing(self.now));
            self.dial(link);
            self.schedule_socket(link, dialer.deadline(), SocketEvent::Deadline);
            self.connections.of(link).dialer = dialer;
        }
    }

    /// Returns the times at which a message between two endpoints arrives: none, one or two.
    pub(crate) fn arrivals(&mut self, from: usize, to: usize) -> [Option<u64>; 2] {
        let lasting = self.lasting_delay(from, to);
        if from.max(to) >= self.machines.len() {
            return self.network.arrivals(self.now, from, to).map(|at| Some(at? + lasting));
        }
        let connection = self.connections.of((from, to));
        if connection.dialer.is_open() && !connection.socket.is_silent {
            if connection.socket.accepted_by == Some(self.machines[to].incarnation) {
                let delay = connection.delay(self.now) + lasting;
                return self.network.arrivals(self.now, from, to).map(|at| Some(at? + delay));
            }
            if !self.network.is_cut(from, to) {
                // The process has ended, and its machine resets the connection.
                self.step_dialer((from, to), Input::Closed);
            }
        }
        self.network.count_lost();
        [None, None]
    }

    /// Injects a fault into the connections of a machine, with one peer or with all. Returns false
    /// if none of them is open.
    pub(crate) fn disturb_connections(&mut self, injection: &Injection) -> bool {
        let Injection { fault, machine, other, lasts, random, .. } = *injection;
        let mut random = Random::stream(random, "connection fault", 0);
        let (hits_all, until) = (random.one_in(2), self.now + lasts);
        let withheld = random.choose(&[Input::Dialed, Input::Established]);
        let peers = (0..self.machines.len()).filter(|peer| hits_all || *peer == other);
        let mut injected = false;
        for link in peers.flat_map(|peer| [(machine, peer), (peer, machine)]) {
            let connection = self.connections.of(link);
            let is_open = connection.dialer.is_open() && self.machines[link.0].process.is_some();
            if !is_open || injected && random.one_in(4) {
                continue;
            }
            injected = true;
            match fault {
                Fault::HalfOpen => connection.socket.is_silent = true,
                Fault::SlowConnection => {
                    connection.socket.slow = (random.below(SLOW_DELAY_MAX), until)
                }
                Fault::HangingDial => {
                    connection.hanging = Some((withheld, until));
                    self.step_dialer(link, Input::Closed);
                }
                _ => unreachable!("{fault} is not a fault of connections"),
            }
        }
        injected
    }

    pub(crate) fn handle_socket_event(&mut self, link: Link, socket: u64, event: SocketEvent) {
        let (from, to) = link;
        if self.connections.of(link).socket.number != socket
            || self.machines[from].process.is_none()
        {
            return;
        }
        let (receiver, is_cut) = match event {
            SocketEvent::Request(_) => (to, self.network.is_cut(from, to)),
            SocketEvent::Reply(_) => (from, self.network.is_cut(to, from)),
            SocketEvent::Deadline => (from, false),
        };
        // A quota has a fixed period, so each repetition could meet another pause.
        let is_throttled = !is_cut && self.sick_delay(receiver, Part::Processor) > 0;
        if let Some(until) = self.paused_until(receiver).filter(|_| is_throttled) {
            return self.schedule_socket(link, until, event);
        }
        if is_cut || self.paused_until(receiver).is_some() {
            return self.schedule_socket(link, self.now + RETRANSMIT_INTERVAL, event);
        }
        match event {
            SocketEvent::Request(input) => self.accept_segment(link, input),
            SocketEvent::Reply(input) => self.step_dialer(link, input),
            SocketEvent::Deadline => self.step_dialer(link, Input::Tick),
        }
    }

    /// Handles a dial, a hello or a ping at the peer.
    fn accept_segment(&mut self, link: Link, success: Input) {
        let Connection { socket, hanging, .. } = self.connections.of(link);
        socket.is_silent |=
            hanging.is_some_and(|(withheld, until)| withheld == success && self.now < until);
        if socket.is_silent {
            return;
        }
        let peer = &self.machines[link.1];
        let is_accepted = peer.process.is_some()
            && *socket.accepted_by.get_or_insert(peer.incarnation) == peer.incarnation;
        let reply = if is_accepted { success } else { Input::Closed };
        let delay = self.plan.link_delay.0 + self.lasting_delay(link.1, link.0);
        self.schedule_socket(link, self.now + delay, SocketEvent::Reply(reply));
        if reply == Input::Established {
            self.step_dialer((link.1, link.0), Input::PeerConnected);
        }
    }

    fn step_dialer(&mut self, link: Link, input: Input) {
        let random = self.connections.random.next_u64();
        let dialer = &mut self.connections.of(link).dialer;
        let previous = dialer.deadline();
        let action = dialer.step(self.now, input, random);
        let deadline = dialer.deadline();
        match action {
            Some(Action::Dial) => self.dial(link),
            Some(Action::Ping) => self.send_segment(link, Input::Pong),
            Some(Action::Close(reason)) => {
                self.connections.of(link).drop_socket();
                let note = format!("closed the connection to machine {}: {reason}", link.1);
                self.note(Location::Machine(link.0), note);
            }
            None if input == Input::Dialed => self.send_segment(link, Input::Established),
            None if input == Input::Closed => self.connections.of(link).drop_socket(),
            None if deadline == previous => return,
            None => {}
        }
        self.schedule_socket(link, deadline, SocketEvent::Deadline);
    }

    fn dial(&mut self, link: Link) {
        self.connections.of(link).drop_socket();
        self.send_segment(link, Input::Dialed);
    }

    fn send_segment(&mut self, link: Link, success: Input) {
        let delay = self.plan.link_delay.0
            + self.connections.of(link).delay(self.now)
            + self.lasting_delay(link.0, link.1);
        self.schedule_socket(link, self.now + delay, SocketEvent::Request(success));
    }

    fn schedule_socket(&mut self, link: Link, when: u64, event: SocketEvent) {
        let socket = self.connections.of(link).socket.number;
        self.at(when, Event::Socket(link, socket, event));
    }
}
