//! The calls of one tenant to one method: those in flight, and those that wait for the window.
//!
//! As in CoDel (Nichols and Jacobson, 2012), only a wait that persists is overload. As in Facebook's
//! adaptive LIFO (Maurer, 2015), the newest call goes first once callers give up, because its
//! caller is most likely to receive the response.

use std::collections::{BTreeMap, BTreeSet};

use onebox_service::mutant::mutant;

use super::limits::{
    ALERT_FOR, BURST_MAX, CROWD_ALERT_FOR, LATENCY_TARGET_MIN, OUTAGE_MAX, WAIT_MAX, WAITING_MIN,
};
use super::window::{Start, Window};
use super::{Decision, Ending};

/// Calls have ascending numbers.
#[derive(Debug)]
pub(super) struct Queue<W> {
    window: Window,
    in_flight: BTreeMap<u64, Start>,
    /// The time and the number of each of these starts.
    starts: BTreeSet<(u64, u64)>,
    waiting: BTreeMap<u64, Waiting<W>>,
    /// The time from which calls have ended, and the oldest waiting call was still late.
    standing_since: Option<u64>,
    /// The callers that have left their wait since the queue became alert.
    given_up: usize,
    refuses_until: u64,
    newest_first_until: u64,
}

#[derive(Debug)]
pub(super) struct Waiting<W> {
    pub(super) since: u64,
    pub(super) deadline: u64,
    pub(super) waiter: W,
}

type Decisions<W> = Vec<(W, Decision)>;

impl<W> Queue<W> {
    pub(super) fn new(window_min: usize) -> Queue<W> {
        Queue {
            window: Window::new(window_min),
            in_flight: BTreeMap::new(),
            starts: BTreeSet::new(),
            waiting: BTreeMap::new(),
            standing_since: None,
            given_up: 0,
            refuses_until: 0,
            newest_first_until: 0,
        }
    }

    /// Calls wait only while others are in flight.
    pub(super) fn is_busy(&self) -> bool {
        !self.in_flight.is_empty()
    }

    pub(super) fn set_distance(&mut self, now: u64, distance: u64) {
        self.window.set_distance(now, distance);
    }

    pub(super) fn has_room(&self) -> bool {
        if mutant("all calls are admitted") {
            return true;
        }
        self.in_flight.len() < self.window.size()
    }

    pub(super) fn start(&mut self, now: u64, number: u64) {
        self.starts.insert((now, number));
        self.in_flight.insert(number, Start { at: now, in_flight: self.in_flight.len() + 1 });
    }

    pub(super) fn wait(&mut self, number: u64, call: Waiting<W>, decisions: &mut Decisions<W>) {
        let now = call.since;
        self.waiting.insert(number, call);
        let is_overloaded = now < self.refuses_until
            || self.window.time_for(self.waiting.len()) > WAIT_MAX + BURST_MAX
            || self.standing_since.is_some_and(|since| now - since > BURST_MAX)
            || self.longest_wait(now) > OUTAGE_MAX;
        while is_overloaded
            && self.waiting.len() > self.window.size().max(WAITING_MIN)
            && let Some((_, oldest)) = self.waiting.pop_first()
        {
            decisions.push((oldest.waiter, Decision::Shed));
            self.refuses_until = self.refuses_until.max(now + ALERT_FOR);
            self.newest_first_until = now + ALERT_FOR;
        }
    }

    pub(super) fn end(
        &mut self,
        now: u64,
        number: u64,
        ending: Ending,
        decisions: &mut Decisions<W>,
    ) {
        let was_waiting = self.waiting.remove(&number).is_some();
        if was_waiting {
            // Callers that give up together empty the queue, which then never stands for long.
            self.given_up = if now < self.newest_first_until { self.given_up + 1 } else { 1 };
            if self.given_up > WAITING_MIN {
                self.refuses_until = now + CROWD_ALERT_FOR;
            }
        }
        // A call that has waited can also lose its caller just after its start.
        if was_waiting || (ending == Ending::Unanswered && self.in_flight.contains_key(&number)) {
            self.newest_first_until = now + ALERT_FOR;
        }
        if mutant("the place of a call is lost after a surge")
            && (1..now).contains(&self.refuses_until)
        {
            return;
        }
        let Some(start) = self.in_flight.remove(&number) else { return };
        self.starts.remove(&(start.at, number));
        // A call that loses its caller before it is sent has no latency.
        let is_given_up = ending == Ending::Unanswered && now - start.at > self.window.target();
        if ending == Ending::Answered || is_given_up {
            let oldest = self.starts.first().map_or(now, |(at, _)| *at);
            self.window.observe(now, start, oldest);
        }
        while self.has_room()
            && let Some((number, call)) = self.pop(now)
        {
            // The leftovers of a surge would delay the return to normal latency.
            let is_left_over =
                now < self.refuses_until && now - call.since > WAIT_MAX + self.window.base();
            if call.deadline > now + self.window.base() && !is_left_over {
                self.start(now, number);
                decisions.push((call.waiter, Decision::Admitted));
            } else {
                self.newest_first_until = now + ALERT_FOR;
                decisions.push((call.waiter, Decision::Shed));
            }
        }
        let is_standing = self.longest_wait(now) > WAIT_MAX && !self.window.is_opening();
        self.standing_since = is_standing.then(|| self.standing_since.unwrap_or(now));
    }

    fn pop(&mut self, now: u64) -> Option<(u64, Waiting<W>)> {
        match now < self.newest_first_until && self.longest_wait(now) > LATENCY_TARGET_MIN {
            true => self.waiting.pop_last(),
            false => self.waiting.pop_first(),
        }
    }

    fn longest_wait(&self, now: u64) -> u64 {
        self.waiting.first_key_value().map_or(0, |(_, oldest)| now - oldest.since)
    }
}
