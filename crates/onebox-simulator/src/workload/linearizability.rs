//! A linearizability checker. Given the operations of concurrent clients on one object, the checker
//! searches for a sequential order that explains every response and respects real time: an
//! operation that was completed before another one was invoked comes first.
//!
//! `Linearizable` and `NotLinearizable` are proofs. The result, including the number of steps,
//! depends only on the arguments. The checker does not depend on the object or on faults.
//!
//! # Algorithm
//!
//! The search is depth first, as in Wing and Gong ("Testing and Verifying Concurrent Objects",
//! 1993), with the cache of Lowe ("Testing for Linearizability", 2017): a configuration, which
//! consists of the linearized operations and the resulting state, is never searched twice. Among
//! the remaining operations, the one that was completed first must come before all operations that
//! were invoked later. Each step therefore linearizes this operation, with as few other operations
//! before it as possible. It tries longer sequences only if the search with the shorter ones fails.
//! Five observations keep the number of configurations small:
//!
//! 1. Two values determine which operations with a response are linearized: the first response
//!    whose operation is not linearized, and the linearized operations among those that are pending
//!    at that time. A configuration therefore needs only a few bits, however long the history is.
//! 2. An operation that only observes the state is linearized as soon as possible. This excludes no
//!    solution: a valid order with the operation at a later place remains valid if the operation
//!    moves to this place.
//! 3. An operation with an unknown outcome never has to be linearized. If two configurations differ
//!    only in such operations, and the first has a subset of those of the second, only the first is
//!    searched.
//! 4. An operation with an unknown outcome is therefore linearized only if the next operation
//!    depends on it. Of several equivalent operations, the earliest is linearized.
//! 5. If an operation is impossible in the current state, another operation must first change the
//!    state. If no remaining operation can do so, the configuration is abandoned.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasherDefault, Hash, Hasher};
use std::rc::Rc;

/// A sequential object.
pub trait Model {
    /// An operation on the object.
    type Op;
    /// The response to an operation.
    type Response;
    /// The state of the object.
    type State: Clone + Eq + Hash;

    /// Returns the state after `op`, or `None` if `op` cannot have this response in `state`.
    /// Without a response (the outcome is unknown), every response is accepted.
    fn step(
        &self,
        state: &Self::State,
        op: &Self::Op,
        response: Option<&Self::Response>,
    ) -> Option<Self::State>;

    /// Returns true if `op` with this response leaves *every* state unchanged, as a read or a
    /// refusal does. Returning `false` is always correct. Returning `true` where possible saves
    /// most of the search in histories that are not linearizable.
    fn observes(&self, _op: &Self::Op, _response: &Self::Response) -> bool {
        false
    }

    /// Returns true if two operations have the same effect in every state (an equivalence
    /// relation). Returning `false` is always correct. Returning `true` where possible avoids a
    /// search through many equivalent operations with unknown outcomes.
    fn interchangeable(&self, _left: &Self::Op, _right: &Self::Op) -> bool {
        false
    }
}

/// An operation of a client.
#[derive(Clone, Debug)]
pub struct Operation<O, A> {
    /// The operation.
    pub op: O,
    /// The time of the invocation, in microseconds.
    pub invoked: u64,
    /// The time of the response in microseconds, and the response. `None` if the outcome is
    /// unknown: the operation may have taken effect at any time after the invocation, or never.
    pub completed: Option<(u64, A)>,
}

/// The result of a check. Operations are identified by their index in the checked slice.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Verdict {
    /// An order explains all responses.
    Linearizable,
    /// No order explains all responses.
    NotLinearizable {
        /// The longest sequence of operations that explains their responses, including the required
        /// operations with unknown outcomes.
        linearized: Vec<usize>,
        /// The completed operations that were pending after `linearized`, in the order of their
        /// responses. By its time, each of them could be the next operation. But no order that
        /// explains all responses includes the first one.
        stuck: Vec<usize>,
    },
    /// The search exceeded the step limit.
    TooHard {
        /// The number of steps.
        steps: u64,
    },
}

/// Checks whether `operations` on an object with the state `initial` are linearizable. A response
/// and an invocation at the same time are concurrent.
///
/// The search stops after about `steps_max` steps. A step is a configuration or a use of the model.
/// A million steps take well under a second with a simple model.
///
/// # Panics
///
/// If an operation was completed before it was invoked, or if [`Model::observes`] returned true for
/// an operation that changed the state.
pub fn check<M: Model>(
    model: &M,
    initial: M::State,
    operations: &[Operation<M::Op, M::Response>],
    steps_max: u64,
) -> Verdict {
    let mut search = Search {
        states: States {
            model,
            operations,
            numbered: Vec::new(),
            ids: HashMap::default(),
            after: HashMap::default(),
            steps: 0,
        },
        history: History::new(model, operations),
        seen: HashMap::default(),
        candidates: HashMap::default(),
        impossible: HashMap::default(),
        enablers_of: HashMap::default(),
        highest_frontier: 0,
        evidence: None,
    };
    let initial = search.states.intern(initial);
    search.run(initial, steps_max)
}

/// The largest number of states that are explored to find the operations that make another
/// operation possible.
const STATES_MAX: usize = 256;

/// The search also checks whether future operations are possible, if their invocation is at most
/// this many events ahead.
const SOON: usize = 40;

/// The search and its caches. The key of most caches is a frontier and a state.
struct Search<'a, M: Model> {
    states: States<'a, M>,
    history: History,
    /// The searched configurations. For equal frontiers, states and pending operations, it contains
    /// the smallest sets of linearized operations with unknown outcomes.
    seen: HashMap<(usize, StateId, Bits), Vec<Bits>, BuildFixedHasher>,
    candidates: HashMap<(usize, StateId), Rc<Candidates>, BuildFixedHasher>,
    /// The pending and soon pending operations that are impossible in a state.
    impossible: HashMap<(usize, StateId), Rc<[usize]>, BuildFixedHasher>,
    enablers_of: HashMap<usize, Enablers, BuildFixedHasher>,
    /// The highest frontier that was reached.
    highest_frontier: usize,
    /// The highest frontier at which the search failed, with the linearized and the stuck
    /// operations.
    evidence: Option<(usize, Vec<usize>, Vec<usize>)>,
}

/// The linearized operations, and the state after them.
#[derive(Clone)]
struct Configuration {
    /// The first response whose operation is not linearized, as an index into the events. Every
    /// operation that was completed before it is linearized, and none that was invoked after it.
    frontier: usize,
    /// The linearized pending operations. Each slot has one bit: it is set if an odd number of
    /// operations in this slot is linearized. [`Times::Completed`] explains slots.
    pending_taken: Bits,
    unknown_taken: Bits,
    state: StateId,
}

/// A configuration on the current path of the search, and the continuations that were tried.
struct Frame {
    /// The operations that were linearized since the previous frame.
    more: Vec<usize>,
    /// The sequences that may precede the operation that was completed first, shortest first,
    /// beginning with the empty one.
    chains: Vec<Chain>,
    /// The number of chains after which that operation was tried.
    tried: usize,
    /// The number of chains that were extended.
    extended: usize,
}

/// A sequence of operations that are pending or have an unknown outcome, and the configuration
/// after it.
#[derive(Clone)]
struct Chain {
    operations: Vec<usize>,
    configuration: Configuration,
    /// The state before its last operation, if the outcome of that operation is unknown.
    without: Option<StateId>,
}

/// The operations that are possible next at a frontier and state, whether linearized already or
/// not.
#[derive(Default)]
struct Candidates {
    /// Pending operations that only observe the state.
    observers: Vec<usize>,
    /// The other pending operations ordered by their responses, then the operations with unknown
    /// outcomes that influence a later operation.
    changes: Vec<usize>,
}

impl<M: Model> Search<'_, M> {
    fn run(mut self, initial: StateId, steps_max: u64) -> Verdict {
        let start = Configuration {
            frontier: 0,
            pending_taken: vec![0; self.history.slots_count.div_ceil(64)].into(),
            unknown_taken: vec![0; self.history.unknowns.len().div_ceil(64)].into(),
            state: initial,
        };
        let mut frames = Vec::from_iter(self.enter(start, Vec::new()));
        while let Some(frame) = frames.last_mut() {
            if frame.chains[0].configuration.frontier == self.history.events.len() {
                return Verdict::Linearizable;
            }
            if self.states.steps > steps_max {
                return Verdict::TooHard { steps: self.states.steps };
            }
            if frame.tried < frame.chains.len() {
                let next = self.descend(&frame.chains[frame.tried]);
                frame.tried += 1;
                frames.extend(next);
            } else if frame.extended < frame.chains.len() {
                self.extend(frame, frame.extended);
                frame.extended += 1;
            } else {
                self.keep_evidence(&frames);
                frames.pop();
            }
        }
        let (_, linearized, stuck) =
            self.evidence.expect("the search went back from the initial configuration");
        Verdict::NotLinearizable { linearized, stuck }
    }

    /// Linearizes a chain and then the operation that was completed first. Returns `None` if that
    /// is impossible or leads to a configuration that was searched before.
    fn descend(&mut self, chain: &Chain) -> Option<Frame> {
        let first_completed = self.history.first_completed(chain.configuration.frontier);
        let state = self.step_after(chain, first_completed)?;
        let mut configuration = Configuration { state, ..chain.configuration.clone() };
        self.history.take(first_completed, &mut configuration);
        let more = [&chain.operations[..], &[first_completed]].concat();
        self.enter(configuration, more)
    }

    /// Returns the frame of a configuration that was reached by linearizing `more`, or `None` if it
    /// was searched before.
    fn enter(&mut self, mut configuration: Configuration, mut more: Vec<usize>) -> Option<Frame> {
        self.history.advance(&mut configuration);
        while configuration.frontier < self.history.events.len()
            && self.take_observers(&mut configuration, &mut more, None)
        {
            self.history.advance(&mut configuration);
        }
        if !self.is_new(&configuration) {
            return None;
        }
        // A configuration with a new highest frontier is always searched. Simple histories are then
        // checked without the cost of `may_succeed`, and the evidence is exact.
        let is_highest = configuration.frontier > self.highest_frontier;
        self.highest_frontier = self.highest_frontier.max(configuration.frontier);
        let tried = usize::from(!is_highest && !self.may_succeed(&configuration));
        let chains = vec![Chain { operations: Vec::new(), configuration, without: None }];
        Some(Frame { more, chains, tried, extended: tried })
    }

    /// Linearizes every observer that is possible now, except one. Returns true if there was any.
    fn take_observers(
        &mut self,
        configuration: &mut Configuration,
        more: &mut Vec<usize>,
        except: Option<usize>,
    ) -> bool {
        let taken_before = more.len();
        for &observer in &self.candidates(configuration.frontier, configuration.state).observers {
            if Some(observer) != except && self.history.is_remaining(observer, configuration) {
                self.history.take(observer, configuration);
                more.push(observer);
            }
        }
        more.len() > taken_before
    }

    /// Adds all chains that extend this one by one operation.
    fn extend(&mut self, frame: &mut Frame, index: usize) {
        let chain = frame.chains[index].clone();
        let first_completed = self.history.first_completed(chain.configuration.frontier);
        let candidates = self.candidates(chain.configuration.frontier, chain.configuration.state);
        if candidates.observers.contains(&first_completed) {
            return;
        }
        for &operation in &candidates.changes {
            let is_remaining = |it| self.history.is_remaining(it, &chain.configuration);
            if operation == first_completed
                || !is_remaining(operation)
                || self
                    .history
                    .interchangeable
                    .get(&operation)
                    .is_some_and(|&earlier| is_remaining(earlier))
            {
                continue;
            }
            let Some(state) = self.step_after(&chain, operation) else { continue };
            let extended = self.extended(&chain, operation, state);
            if self.may_succeed(&extended.configuration) && self.is_new(&extended.configuration) {
                frame.chains.push(extended);
            }
        }
    }

    /// Returns the state after a chain and one more operation. Returns `None` if that is
    /// impossible, or if the operation with an unknown outcome at the end of the chain makes no
    /// difference.
    fn step_after(&mut self, chain: &Chain, operation: usize) -> Option<StateId> {
        let next = self.states.step(chain.configuration.state, operation)?;
        let is_same_without =
            chain.without.is_some_and(|without| self.states.step(without, operation) == Some(next));
        (!is_same_without).then_some(next)
    }

    /// Extends a chain by an operation and by every observer that is then possible, except the
    /// operation that was completed first.
    fn extended(&mut self, chain: &Chain, operation: usize, state: StateId) -> Chain {
        let mut configuration = Configuration { state, ..chain.configuration.clone() };
        self.history.take(operation, &mut configuration);
        let mut operations = [&chain.operations[..], &[operation]].concat();
        let first_completed = self.history.first_completed(configuration.frontier);
        let observed =
            self.take_observers(&mut configuration, &mut operations, Some(first_completed));
        let is_unknown = matches!(self.history.times[operation], Times::Unknown { .. });
        Chain {
            operations,
            configuration,
            without: (is_unknown && !observed).then_some(chain.configuration.state),
        }
    }

    fn candidates(&mut self, frontier: usize, state: StateId) -> Rc<Candidates> {
        if let Some(candidates) = self.candidates.get(&(frontier, state)) {
            return Rc::clone(candidates);
        }
        let mut candidates = Candidates::default();
        let pending = self.history.pending(frontier);
        for &operation in &*pending {
            let Some(next) = self.states.step(state, operation) else { continue };
            if self.states.observes(operation) {
                assert!(
                    next == state,
                    "Model::observes is true for operation {operation}, which changes the state"
                );
                candidates.observers.push(operation);
            } else {
                candidates.changes.push(operation);
            }
        }
        let unknowns = self.history.unknowns_until(frontier);
        for &operation in unknowns {
            let Some(after) = self.states.step(state, operation).filter(|after| *after != state)
            else {
                continue;
            };
            let makes_a_difference = unknowns.iter().chain(&*pending).any(|&follower| {
                let next = self.states.step(after, follower);
                follower != operation && next.is_some() && next != self.states.step(state, follower)
            });
            if makes_a_difference {
                candidates.changes.push(operation);
            }
        }
        Rc::clone(self.candidates.entry((frontier, state)).or_insert(Rc::new(candidates)))
    }

    /// Returns false if a pending or soon pending operation is impossible now, and no remaining
    /// operation can enable it.
    fn may_succeed(&mut self, configuration: &Configuration) -> bool {
        self.impossible(configuration.frontier, configuration.state).iter().all(|&operation| {
            let enabling = &self.enablers_of[&operation];
            let is_remaining = |&it: &usize| self.history.is_remaining(it, configuration);
            !is_remaining(&operation)
                || enabling.impossible_in.len() > STATES_MAX
                || enabling.enablers.iter().any(is_remaining)
        })
    }

    fn impossible(&mut self, frontier: usize, state: StateId) -> Rc<[usize]> {
        if let Some(impossible) = self.impossible.get(&(frontier, state)) {
            return Rc::clone(impossible);
        }
        let mut impossible = self.history.pending(frontier).to_vec();
        let soon = self.history.events.iter().skip(frontier + 1).take(SOON);
        impossible.extend(soon.filter(|it| !it.is_response).map(|it| it.operation));
        impossible.retain(|&it| self.states.step(state, it).is_none());
        for &operation in &impossible {
            let new =
                || Enablers { meanwhile: self.history.meanwhile(operation), ..Enablers::default() };
            let enabling = self.enablers_of.entry(operation).or_insert_with(new);
            enabling.add_state(state, operation, &mut self.states);
        }
        Rc::clone(self.impossible.entry((frontier, state)).or_insert(impossible.into()))
    }

    /// Marks a configuration as searched. Returns false if it, or one with fewer linearized
    /// operations of unknown outcome, was searched before.
    fn is_new(&mut self, configuration: &Configuration) -> bool {
        self.states.steps += 1;
        let Configuration { frontier, pending_taken, unknown_taken, state } = configuration;
        let smallest = self.seen.entry((*frontier, *state, pending_taken.clone())).or_default();
        if smallest.iter().any(|seen| is_subset(seen, unknown_taken)) {
            return false;
        }
        smallest.retain(|seen| !is_subset(unknown_taken, seen));
        smallest.push(unknown_taken.clone());
        true
    }

    fn keep_evidence(&mut self, frames: &[Frame]) {
        let configuration =
            &frames.last().expect("the search is in a configuration").chains[0].configuration;
        if self.evidence.as_ref().is_none_or(|(frontier, ..)| configuration.frontier > *frontier) {
            let linearized = frames.iter().flat_map(|it| &it.more).copied().collect();
            let mut stuck = self.history.pending(configuration.frontier).to_vec();
            stuck.retain(|&it| self.history.is_remaining(it, configuration));
            self.evidence = Some((configuration.frontier, linearized, stuck));
        }
    }
}

/// The operations that can enable a completed operation while it is pending or soon will be.
#[derive(Default)]
struct Enablers {
    /// The operations that may be linearized in that time.
    meanwhile: Vec<usize>,
    /// The states in which the operation is impossible: those that occurred, and those that can
    /// follow from them if operations could be repeated. If there are too many, every operation may
    /// enable it.
    impossible_in: HashSet<StateId, BuildFixedHasher>,
    /// The operations that lead from one of these states to a state in which the operation is
    /// possible.
    enablers: BTreeSet<usize>,
}

impl Enablers {
    /// Adds a state in which the operation is impossible.
    fn add_state<M: Model>(&mut self, state: StateId, operation: usize, states: &mut States<M>) {
        let mut to_visit = vec![state];
        while let Some(state) = to_visit.pop() {
            if self.impossible_in.len() > STATES_MAX || !self.impossible_in.insert(state) {
                continue;
            }
            for &enabler in &self.meanwhile {
                let Some(next) = states.step(state, enabler) else { continue };
                if states.step(next, operation).is_some() {
                    self.enablers.insert(enabler);
                } else if next != state {
                    to_visit.push(next);
                }
            }
        }
    }
}

/// The operations in the order of time.
struct History {
    /// The invocations and responses of the completed operations, ordered by time. At the same
    /// time, invocations come before responses.
    events: Vec<Event>,
    /// The operations with unknown outcomes, in the order of their invocations.
    unknowns: Vec<usize>,
    /// The times of these invocations.
    unknowns_invoked: Vec<u64>,
    /// For an operation with an unknown outcome, the last earlier one that is interchangeable with
    /// it, which must be linearized first.
    interchangeable: HashMap<usize, usize, BuildFixedHasher>,
    /// The times of each operation, by its index.
    times: Vec<Times>,
    slots_count: usize,
    /// The results of [`History::pending`], by frontier.
    pending: HashMap<usize, Rc<[usize]>, BuildFixedHasher>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    time: u64,
    is_response: bool,
    operation: usize,
}

#[derive(Clone, Copy)]
enum Times {
    /// The indexes of the operation's events, and its slot. Between these events, no other
    /// operation has the same slot. `is_odd` is true for the first, third, fifth (and so on)
    /// operation of a slot.
    Completed { invocation: usize, response: usize, slot: usize, is_odd: bool },
    /// The index among the operations with unknown outcomes.
    Unknown { index: usize },
}

impl History {
    fn new<M: Model>(model: &M, operations: &[Operation<M::Op, M::Response>]) -> Self {
        let mut unknowns: Vec<usize> =
            (0..operations.len()).filter(|&it| operations[it].completed.is_none()).collect();
        unknowns.sort_by_key(|&it| operations[it].invoked);
        let unknowns_invoked = unknowns.iter().map(|&it| operations[it].invoked).collect();
        let mut times = vec![Times::Unknown { index: 0 }; operations.len()];
        let mut interchangeable = HashMap::default();
        for (index, &operation) in unknowns.iter().enumerate() {
            let is_interchangeable = |it: &&usize| {
                model.interchangeable(&operations[**it].op, &operations[operation].op)
            };
            interchangeable.extend(
                unknowns[..index]
                    .iter()
                    .rfind(is_interchangeable)
                    .map(|&earlier| (operation, earlier)),
            );
            times[operation] = Times::Unknown { index };
        }
        let mut events = Vec::with_capacity(2 * operations.len());
        for (operation, it) in operations.iter().enumerate() {
            if let Operation { invoked, completed: Some((completed, _)), .. } = it {
                assert!(
                    invoked <= completed,
                    "operation {operation} was completed at {completed}, before its invocation at \
                     {invoked}"
                );
                events.push(Event { time: *invoked, is_response: false, operation });
                events.push(Event { time: *completed, is_response: true, operation });
            }
        }
        events.sort_unstable();
        let mut slots_free = Vec::new();
        let mut slots_count = 0;
        for (index, event) in events.iter().enumerate() {
            let entry = &mut times[event.operation];
            if let Times::Completed { response, slot, is_odd, .. } = entry {
                *response = index;
                slots_free.push((*slot, *is_odd));
            } else {
                let (slot, was_odd) = slots_free.pop().unwrap_or((slots_count, false));
                slots_count = slots_count.max(slot + 1);
                *entry =
                    Times::Completed { invocation: index, response: index, slot, is_odd: !was_odd };
            }
        }
        Self {
            events,
            unknowns,
            unknowns_invoked,
            interchangeable,
            times,
            slots_count,
            pending: HashMap::default(),
        }
    }

    /// Returns the operation whose response is at the frontier.
    fn first_completed(&self, frontier: usize) -> usize {
        self.events[frontier].operation
    }

    fn is_remaining(&self, operation: usize, configuration: &Configuration) -> bool {
        match self.times[operation] {
            Times::Unknown { index } => !contains(&configuration.unknown_taken, index),
            Times::Completed { invocation, response, slot, is_odd } => {
                response >= configuration.frontier
                    && (invocation > configuration.frontier
                        || contains(&configuration.pending_taken, slot) != is_odd)
            }
        }
    }

    /// Linearizes a remaining operation.
    fn take(&self, operation: usize, configuration: &mut Configuration) {
        match self.times[operation] {
            Times::Unknown { index } => flip(&mut configuration.unknown_taken, index),
            Times::Completed { slot, .. } => flip(&mut configuration.pending_taken, slot),
        }
    }

    /// Moves the frontier to the first response of a remaining operation.
    fn advance(&self, configuration: &mut Configuration) {
        while let Some(event) = self.events.get(configuration.frontier)
            && !(event.is_response && self.is_remaining(event.operation, configuration))
        {
            configuration.frontier += 1;
        }
    }

    /// Returns the operations that are pending at the frontier, linearized or not, ordered by their
    /// responses.
    fn pending(&mut self, frontier: usize) -> Rc<[usize]> {
        let compute = || {
            let responses = self
                .events
                .iter()
                .skip(frontier)
                .filter(|it| it.is_response)
                .map(|it| it.operation);
            let is_pending = |&it: &usize| matches!(self.times[it], Times::Completed { invocation, .. } if invocation < frontier);
            responses.filter(is_pending).collect()
        };
        Rc::clone(self.pending.entry(frontier).or_insert_with(compute))
    }

    /// Returns the other operations that may be linearized while a completed operation is pending
    /// or soon will be.
    fn meanwhile(&self, operation: usize) -> Vec<usize> {
        let Times::Completed { invocation: from, response: until, .. } = self.times[operation]
        else {
            return Vec::new();
        };
        let is_meanwhile = |it| matches!(it, Times::Completed { invocation, response, .. } if invocation < until && response + SOON >= from);
        let completed =
            (0..self.times.len()).filter(|&it| it != operation && is_meanwhile(self.times[it]));
        completed.chain(self.unknowns_until(until).iter().copied()).collect()
    }

    /// Returns the operations with unknown outcomes that may come before this response.
    fn unknowns_until(&self, response: usize) -> &[usize] {
        let until = self.events[response].time;
        &self.unknowns[..self.unknowns_invoked.partition_point(|invoked| *invoked <= until)]
    }
}

/// The numbered states, and a cache of the model's transitions.
struct States<'a, M: Model> {
    model: &'a M,
    operations: &'a [Operation<M::Op, M::Response>],
    numbered: Vec<Rc<M::State>>,
    ids: HashMap<Rc<M::State>, StateId, BuildFixedHasher>,
    after: HashMap<(StateId, usize), Option<StateId>, BuildFixedHasher>,
    steps: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct StateId(usize);

impl<M: Model> States<'_, M> {
    fn intern(&mut self, state: M::State) -> StateId {
        let state = Rc::new(state);
        let new = StateId(self.numbered.len());
        let id = *self.ids.entry(Rc::clone(&state)).or_insert(new);
        if id == new {
            self.numbered.push(state);
        }
        id
    }

    fn observes(&self, operation: usize) -> bool {
        let Operation { op, completed, .. } = &self.operations[operation];
        completed.as_ref().is_some_and(|(_, response)| self.model.observes(op, response))
    }

    /// Returns the state after an operation with its response, if the model allows it.
    fn step(&mut self, state: StateId, operation: usize) -> Option<StateId> {
        self.steps += 1;
        if let Some(&after) = self.after.get(&(state, operation)) {
            return after;
        }
        let Operation { op, completed, .. } = &self.operations[operation];
        let after = self.model.step(
            &self.numbered[state.0],
            op,
            completed.as_ref().map(|(_, response)| response),
        );
        let after = after.map(|after| self.intern(after));
        self.after.insert((state, operation), after);
        after
    }
}

/// A set of small numbers. Compared sets have the same length.
type Bits = Box<[u64]>;

fn flip(bits: &mut [u64], index: usize) {
    bits[index / 64] ^= 1 << (index % 64);
}

fn contains(bits: &[u64], index: usize) -> bool {
    (bits[index / 64] >> (index % 64)) & 1 == 1
}

fn is_subset(small: &[u64], large: &[u64]) -> bool {
    small.iter().zip(large).all(|(small, large)| small & !large == 0)
}

type BuildFixedHasher = BuildHasherDefault<FixedHasher>;

/// A hasher without a random seed, similar to `FxHash`. No attacker can choose the keys, so it
/// needs no protection against collisions.
#[derive(Default)]
struct FixedHasher(u64);

impl Hasher for FixedHasher {
    fn finish(&self) -> u64 {
        self.0 ^ (self.0 >> 32)
    }

    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.write_u64(u64::from_le_bytes(word));
        }
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(5) ^ word).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    }

    // Most keys are indexes. Hashing them as slices takes half of a search in the test profile.
    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }
}
