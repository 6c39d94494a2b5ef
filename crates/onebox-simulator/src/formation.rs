//! Simulates nodes that create and join a cluster, with the decisions of
//! [`onebox_replica::formation`]. No second cluster may exist, and all nodes must become voters.
//!
//! Each step advances one random node by one message or one write, so every message can be late.
//! No replicas run: one list of members stands for the consensus.

use onebox_replica::formation::{Action, Discovery, JoinStep, Outcome, PeerState};
use onebox_replica::{Membership, PeerId};

use crate::{FailedInvariant, Random, Verdict};

/// The steps with faults, and the steps after them.
const PHASE_STEPS: u64 = 2_000;

struct Formation {
    random: Random,
    nodes: Vec<Node>,
    members: Membership,
    clusters: usize,
    /// One in this many messages is lost. `None` after the last fault.
    loss_one_in: Option<u64>,
}

struct Node {
    id: PeerId,
    is_running: bool,
    stage: Stage,
}

enum Stage {
    /// The action in progress, and the result of each probe that has ended.
    Discovering(Discovery, Action, Vec<Option<PeerState>>),
    /// The node has stored its cluster, and has received these members.
    Joined(Membership),
}

/// Runs a seed. The time of a violation is the number of its step.
pub fn run(seed: u64) -> Verdict {
    let mut formation = Formation::new(seed);
    for at in 0..2 * PHASE_STEPS {
        let node = formation.random.index(formation.nodes.len());
        if at < PHASE_STEPS {
            formation.inject_fault(node);
        } else {
            formation.loss_one_in = None;
            formation.nodes[node].is_running = true;
        }
        formation.advance(node);
        if formation.clusters > 1 {
            let message = format!("node {node} created a second cluster");
            return Verdict::Violated(FailedInvariant { invariant: "one cluster", message, at });
        }
    }
    if formation.are_all_voters() {
        return Verdict::Passed;
    }
    let message = format!("a node is no voter in {:?}", formation.members);
    Verdict::Stuck(FailedInvariant { invariant: "all nodes join", message, at: 2 * PHASE_STEPS })
}

impl Stage {
    fn first(nodes: usize) -> Stage {
        Stage::Discovering(Discovery::default(), Action::Probe, vec![None; nodes - 1])
    }
}

impl Node {
    fn state(&self) -> PeerState {
        match &self.stage {
            _ if !self.is_running => PeerState::Unreachable,
            Stage::Discovering(discovery, ..) if discovery.is_creating() => PeerState::Creating,
            Stage::Discovering(..) => PeerState::Waiting,
            Stage::Joined(_) => PeerState::Member,
        }
    }
}

impl Formation {
    fn new(seed: u64) -> Formation {
        let mut random = Random::stream(seed, "formation", 0);
        let count = random.choose(&[2, 3, 3, 5]);
        let node = |_| Node {
            id: PeerId(random.next_u64()),
            is_running: true,
            stage: Stage::first(count),
        };
        let nodes = (0..count).map(node).collect();
        let loss_one_in = Some(random.choose(&[2, 8, 64]));
        Formation { random, nodes, members: Membership::default(), clusters: 0, loss_one_in }
    }

    fn are_all_voters(&self) -> bool {
        self.nodes.iter().all(|node| self.members.is_voter(node.id))
    }

    /// Sometimes crashes a node, empties its volume, or starts it again.
    fn inject_fault(&mut self, index: usize) {
        // The invariants hold only while a majority keeps its disks.
        let (count, are_all_voters) = (self.nodes.len(), self.are_all_voters());
        let node = &mut self.nodes[index];
        if !self.random.one_in(32) {
            node.is_running |= self.random.one_in(4);
            return;
        }
        let loses_volume = count > 2 && are_all_voters && self.random.one_in(2);
        node.is_running = false;
        if loses_volume {
            node.id = PeerId(self.random.next_u64());
        }
        if loses_volume || matches!(node.stage, Stage::Discovering(..)) {
            node.stage = Stage::first(count);
        }
    }

    fn advance(&mut self, index: usize) {
        let mut peers: Vec<PeerState> = self.nodes.iter().map(Node::state).collect();
        peers.remove(index);
        let is_lost = self.loss_one_in.is_some_and(|times| self.random.one_in(times));
        let Node { id, is_running: true, stage } = &mut self.nodes[index] else { return };
        let (discovery, action, probes) = match stage {
            Stage::Discovering(discovery, action, probes) => (discovery, action, probes),
            Stage::Joined(_) if is_lost => return,
            Stage::Joined(received) => {
                change_members(&mut self.members, *id, JoinStep::next(*id, received, true));
                if self.members.contains(*id) && self.random.one_in(2) {
                    received.clone_from(&self.members);
                }
                return;
            }
        };
        let outcome = match *action {
            Action::Probe => {
                // A probe over a half-open connection times out, although the peer runs.
                let peer = self.random.index(peers.len());
                probes[peer].get_or_insert(if is_lost {
                    PeerState::Unreachable
                } else {
                    peers[peer]
                });
                let Some(results) = probes.iter().copied().collect() else { return };
                probes.fill(None);
                Outcome::Probed(results)
            }
            // Operators run `cluster init` at any node, also when a cluster exists.
            Action::AwaitCommand if self.random.one_in(2) => Outcome::Init { force: false },
            Action::AwaitCommand => Outcome::NoCommand,
            Action::Reject(_) => Outcome::InitFailed,
            Action::Join(_) => return *stage = Stage::Joined(Membership::default()),
            Action::Create => {
                self.clusters += 1;
                self.members = Membership::of_voters([*id]);
                return *stage = Stage::Joined(self.members.clone());
            }
        };
        *action = discovery.step(outcome);
    }
}

/// Executes the command of a joining node as a leader does. A repeated command changes nothing.
fn change_members(members: &mut Membership, node: PeerId, step: JoinStep) {
    match step {
        JoinStep::AddLearner if members.contains(node) => {}
        JoinStep::AddLearner => members.learners.push(node.0),
        JoinStep::Promote => {
            members.voters.extend(members.learners.extract_if(.., |learner| *learner == node.0))
        }
        JoinStep::Wait | JoinStep::IsLearner | JoinStep::IsVoter => {}
    }
}
