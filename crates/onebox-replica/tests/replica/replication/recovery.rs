//! A partition loses its majority, and continues in place or from damaged survivors.

use std::sync::Arc;

use onebox_copies::in_place::{Recovery, Replicas};
use onebox_copies::pipeline::{Candidates, Damage, Error};
use onebox_copies::restore::RestoredPartition;
use onebox_copies::survivor::Survivor;
use onebox_replica::capabilities::recovery::{Inspection, RecoveryCommand};
use onebox_replica::{
    AckPolicy, Durability, Input, Limits, Membership, MembershipChange, PartitionCommand, PeerId,
    Replica,
};
use onebox_service::Code;
use onebox_service::attempt::Reply;
use onebox_store::LogIndex;
use onebox_store::log::LogOptions;
use onebox_store::memory::{CrashKind, MemoryDisk};
use prost::Message;

use super::{Cluster, SEGMENT_BYTES, limits_of_a_short_log};
use crate::harness::{assert_refused, set, was_repeated};
use crate::service::Replay;

/// A cluster whose survivors cannot reach the other nodes. These still run.
struct Split {
    cluster: Cluster,
    survivors: [usize; 2],
}

impl Split {
    fn plan(&mut self) -> Result<Recovery, Error> {
        let ids = self.survivors.map(|it| self.cluster.ids[it]);
        let seen = ids.map(|id| (id, self.send(id, RecoveryCommand::default()).unwrap()));
        Recovery::plan(0, seen.into(), None)
    }
}

impl Replicas for Split {
    fn send(&mut self, node: PeerId, command: RecoveryCommand) -> Result<Inspection, Error> {
        let index = self.cluster.ids.iter().position(|id| *id == node).unwrap();
        let token = self.cluster.harnesses[index].token();
        self.cluster.harnesses[index]
            .inputs
            .push(Input::command(token, PartitionCommand::Recovery(command)));
        self.pause();
        match self.cluster.harnesses[index].reply(token) {
            Some(Reply::Done { response, .. }) => Ok(Inspection::decode(&response[..]).unwrap()),
            other => Err(format!("{other:?}").into()),
        }
    }

    fn pause(&mut self) {
        let ids = self.survivors.map(|it| self.cluster.ids[it].0);
        self.cluster
            .tick(&mut |_, message| ids.contains(&message.from) == ids.contains(&message.to));
    }
}

#[test]
fn two_of_five_voters_continue_in_place_and_the_others_cannot_return() {
    let (mut cluster, old) =
        Cluster::of([1, 2, 3, 4, 5], Limits::default(), AckPolicy::Committed, Durability::Disk);
    let session = cluster.session(old);
    let survivors = [(old + 1) % 5, (old + 2) % 5];
    cluster.harnesses[old].send(set(session, 1, "kept", b"1"));
    cluster.run_until_idle(&mut |to, _| to != survivors[1]);
    let mut split = Split { cluster, survivors };
    assert!(split.plan().unwrap_err().to_string().contains("may still have a majority"));
    split.cluster.harnesses[old].send(set(session, 2, "lost", b"2"));
    (0..50).for_each(|_| split.pause());
    let lost_at = split.cluster.harnesses[old].replica.status().applied;

    let recovery = split.plan().unwrap();
    assert_eq!((recovery.node, recovery.lost.len()), (split.cluster.ids[survivors[0]], 3));
    assert!(recovery.last < lost_at);
    recovery.run(&mut split, 500).unwrap();

    let Split { mut cluster, .. } = split;
    (0..100).for_each(|_| cluster.tick(&mut |_, _| true));
    for (index, harness) in cluster.harnesses.iter().enumerate() {
        let stop =
            harness.host.stop.as_ref().map(|it| it.to_string().contains("recovered without"));
        assert_eq!(stop, (!survivors.contains(&index)).then_some(true), "node {index}");
    }
    let new =
        survivors.into_iter().find(|it| cluster.harnesses[*it].replica.status().is_leader).unwrap();
    for (sequence, is_kept) in [(1, true), (2, false)] {
        let reply = cluster
            .request(new, |token| Input::Attempt(token, set(session, sequence, "kept", b"1")));
        assert_eq!(was_repeated(&reply), Ok(is_kept));
    }
    let read = cluster.harnesses[new].read_at_least("lost", lost_at);
    cluster.tick(&mut |_, _| true);
    assert_refused(
        cluster.harnesses[new].reply(read).unwrap(),
        Code::FailedPrecondition,
        "has lost the write",
    );
    assert!(cluster.session(new) > session + 1_000);
    let [first, second] = survivors.map(|it| &cluster.harnesses[it].replica);
    assert_eq!((first.digests(), first.membership().voters.len()), (second.digests(), 2));
}

#[test]
fn a_damaged_survivor_loses_nothing_unless_the_operator_accepts_it() {
    let (mut cluster, leader) = Cluster::new(limits_of_a_short_log(), AckPolicy::Committed);
    let session = cluster.session(leader);
    for sequence in 1..=60 {
        cluster.harnesses[leader].send(set(
            session,
            sequence,
            &format!("cell {sequence}"),
            &[7; 4_000],
        ));
        cluster.tick(&mut |_, _| true);
    }
    let history = cluster.harnesses[0].replica.entries().history().file_after(None).unwrap().path();
    let last = cluster.harnesses[0].replica.status().last;
    let choose = |nodes: usize, damage, spoil: &dyn Fn(&MemoryDisk)| {
        let mut candidates = Candidates::new(0, Default::default());
        for (index, harness) in cluster.harnesses.iter().enumerate().take(nodes) {
            let disk = harness.disk.crash_image(0, CrashKind::KeepAll);
            if index == 0 {
                spoil(&disk);
            }
            let options = LogOptions { segment_bytes: SEGMENT_BYTES, node: harness.member.node };
            candidates
                .survivors
                .push((index.to_string(), Survivor::open(&(Arc::new(disk) as _), options)));
        }
        let (chosen, faults) = candidates.choose(damage)?;
        assert_eq!((chosen.end.index, faults.len()), (last, 1));
        Ok::<_, Error>((chosen.name, chosen.events_from.0 == 1))
    };
    let events = &|disk: &MemoryDisk| {
        disk.flip_bit(&history, disk.read_file(&history).unwrap().len() as u64 - 1)
    };
    assert_eq!(choose(2, Damage::Refused, events), Ok(("1".to_owned(), true)));
    assert!(
        matches!(choose(1, Damage::Refused, events), Err(Error::Damaged(it)) if it[0].contains(&history))
    );
    assert_eq!(choose(1, Damage::Accepted, events), Ok(("0".to_owned(), false)));
    let rows = &|disk: &MemoryDisk| {
        let bytes = disk.read_file("checkpoint.redb").unwrap();
        let found = bytes.windows(7).enumerate().filter(|(_, it)| it == b"cell 30");
        found.for_each(|(at, _)| disk.flip_bit("checkpoint.redb", at as u64 + 6));
    };
    assert_eq!(choose(1, Damage::Refused, rows), Ok(("0".to_owned(), true)));
}

/// The archive finds the parent of a timeline by the log hash of its entries.
#[test]
fn a_recovery_keeps_the_membership_changes_after_the_checkpoint_without_their_effect() {
    let (mut cluster, leader) = Cluster::new(limits_of_a_short_log(), AckPolicy::Committed);
    let session = cluster.session(leader);
    for sequence in 1..=60 {
        cluster.harnesses[leader].send(set(session, sequence, "early", &[7; 4_000]));
        cluster.tick(&mut |_, _| true);
    }
    let learner = MembershipChange::AddLearner(PeerId(99));
    cluster.request(leader, |token| Input::ChangeMembership(token, learner));
    let changed = cluster.harnesses[leader].replica.status().applied;
    cluster.request(leader, |token| Input::Attempt(token, set(session, 61, "late", b"1")));

    let mut node = cluster.harnesses.swap_remove(leader);
    assert_eq!(node.replica.membership().learners, [99]);
    let options = LogOptions { segment_bytes: SEGMENT_BYTES, node: node.member.node };
    let image = node.disk.crash_image(0, CrashKind::KeepAll);
    let survivor = Survivor::open(&(Arc::new(image) as _), options).unwrap();
    assert!((LogIndex(1)..changed).contains(&survivor.checkpoint()));
    let disk = MemoryDisk::new();
    let restored = RestoredPartition::new(Arc::new(disk.clone()), options);
    let last = survivor.copy_to(restored, &mut |_, _| {}).unwrap();
    let entries = |replica: &mut Replica| {
        let mut log = replica.entries();
        let read = |index| log.read(LogIndex(index), LogIndex(index + 1), 0).unwrap();
        Vec::from_iter((1..=last.0).flat_map(read))
    };
    let original = entries(&mut node.replica);

    // A second recovery can precede the first start.
    let alone = Membership::of_voters([PeerId::of(options.node)]);
    let image = disk.crash_image(0, CrashKind::KeepAll);
    assert_eq!(Survivor::open(&(Arc::new(image) as _), options).unwrap().members(), &alone);

    node.disk = disk;
    let mut node = node.reopened(limits_of_a_short_log(), Replay::Correct);
    node.run_until_idle();
    assert!(node.replica.status().applied > last && node.replica.status().accepts_writes);
    assert_eq!(node.replica.membership(), &alone);
    assert!(entries(&mut node.replica) == original);
}
