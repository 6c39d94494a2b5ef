//! The results of all moves, for clusters of several shapes.

use super::*;
use crate::capabilities::placement::PlacementCommand;
use crate::capabilities::placement::planner::{Planner, PlannerConfig};

/// Returns so many nodes in so many zones. The nodes 0 to 2 hold all partitions.
fn grown(nodes: u64, zones: u64, partitions: usize) -> Layout {
    let node = |id: u64| {
        (
            id,
            Node { host: id.to_string(), zone: (id % zones).to_string(), condition: Condition::Up },
        )
    };
    let (members, ready) =
        (Membership::of_voters([0, 1, 2].map(PeerId)), [0, 1, 2].map(|it| (it, 0)));
    let partition =
        Partition { members, leader: Some(0), replicas: 3, ready: ready.into(), progress: None };
    Layout { nodes: (0..nodes).map(node).collect(), partitions: vec![partition; partitions] }
}

fn loads(layout: &Layout) -> Vec<usize> {
    let load = |id| layout.partitions.iter().filter(|it| it.members.voters.contains(id)).count();
    layout.nodes.keys().map(load).collect()
}

fn with(mut layout: Layout, node: u64, condition: Condition) -> Layout {
    layout.nodes.get_mut(&node).unwrap().condition = condition;
    layout
}

#[test]
fn new_nodes_get_their_share_in_the_fewest_moves() {
    for (nodes, zones, partitions, each) in [(6, 1, 12, 6), (9, 3, 12, 4), (30, 3, 60, 6)] {
        let (moves, end) = grown(nodes, zones, partitions).forecast();
        assert_eq!(loads(&end), vec![each; nodes as usize]);
        assert_eq!(moves.len(), 3 * (partitions - each));
    }
}

#[test]
fn added_partitions_spread_without_a_move_of_the_full_ones() {
    let mut layout = grown(6, 1, 4).forecast().1;
    layout.partitions.resize(12, layout.partitions[0].clone());
    let (moves, end) = layout.forecast();
    assert_eq!(loads(&end), [6; 6]);
    assert!(moves.iter().all(|it| it.partition >= 4), "{moves:?}");
}

#[test]
fn zones_and_hosts_count_before_the_balance() {
    assert_eq!(loads(&grown(4, 3, 12).forecast().1), [6, 12, 12, 6]);
    let mut shared = grown(4, 1, 12);
    shared.nodes.get_mut(&1).unwrap().host = "0".to_owned();
    assert_eq!(loads(&shared.forecast().1), [6, 6, 12, 12]);
}

#[test]
fn a_node_keeps_its_replicas_until_it_is_lost_and_has_a_successor() {
    let end = |nodes, condition| loads(&with(grown(nodes, 1, 4), 1, condition).forecast().1);
    assert_eq!(end(4, Condition::Down), [4, 4, 4, 0]);
    for condition in [Condition::Lost, Condition::Leaving] {
        assert_eq!(end(4, condition), [4, 0, 4, 4]);
        assert_eq!(end(3, condition), [4, 4, 4]);
    }
    assert_eq!(with(grown(4, 1, 4), 3, Condition::Unfit).next_change(), None);
}

#[test]
fn a_new_replica_votes_only_with_all_old_events_and_delays_other_moves() {
    let mut layout = grown(4, 1, 4);
    layout.partitions[2].members.learners.push(3);
    layout.partitions[2].ready.insert(3, 70);
    assert_eq!(layout.next_change(), None);
    layout.partitions[2].ready.insert(3, 0);
    assert_eq!(layout.next_change(), Some((2, MembershipChange::Promote(PeerId(3)))));
}

#[test]
fn the_moves_end_for_all_conditions_of_the_nodes() {
    use Condition::*;
    for drawn in 0..5usize.pow(5) {
        let mut layout = grown(6, 1 + drawn as u64 % 4, 5);
        layout.partitions[1].replicas = 1 + drawn % 7;
        layout.nodes.get_mut(&5).unwrap().host = (drawn % 6).to_string();
        for node in 0..5 {
            let condition = [Lost, Leaving, Down, Unfit, Up][drawn / 5usize.pow(node) % 5];
            layout = with(layout, node.into(), condition);
        }
        for it in layout.forecast().1.partitions {
            assert!(it.members.voters.len() >= it.replicas.min(3), "{layout:?}");
        }
    }
}

#[test]
fn a_copy_without_progress_goes_to_another_node() {
    let mut planner =
        Planner::new(PlannerConfig { lost_after: 99, move_interval: 0, stall_max: 10 });
    let mut check = |now, learners: &[u64], progress, expected: Option<MembershipChange>| {
        let mut layout = with(grown(5, 1, 1), 1, Condition::Lost);
        let partition = &mut layout.partitions[0];
        (partition.members.learners, partition.progress) = (learners.to_vec(), progress);
        let expected = expected.map(|it| (0, PlacementCommand::of(it, &partition.members)));
        assert_eq!(planner.step(now, &mut layout), expected, "at {now}");
    };
    check(0, &[3], Some(1), None);
    check(20, &[3], Some(2), None);
    check(31, &[3], Some(2), Some(MembershipChange::Remove(PeerId(3))));
    check(32, &[], None, Some(MembershipChange::AddLearner(PeerId(4))));
    check(99, &[], None, Some(MembershipChange::AddLearner(PeerId(3))));
}

#[test]
fn a_copy_for_balance_yields_to_the_repair_of_another_partition() {
    let mut layout = grown(4, 1, 4);
    layout.partitions[2].members.learners.push(3);
    layout.partitions[0].members.voters.pop();
    assert_eq!(layout.next_change(), Some((2, MembershipChange::Remove(PeerId(3)))));
    let mut abandoned = layout.clone();
    abandoned.partitions[2].members.learners.clear();
    assert_eq!(abandoned.next_change(), Some((0, MembershipChange::AddLearner(PeerId(3)))));

    // No node is left for this repair.
    layout.partitions[0].members.voters = vec![0, 1, 2, 3];
    layout.partitions[0].replicas = 5;
    assert_eq!(layout.next_change(), None);
}
