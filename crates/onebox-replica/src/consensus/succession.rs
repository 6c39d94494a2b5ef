//! Decides from the testimonies of its peers whether a process belongs to the current cluster.
//!
//! Raft protects a cluster only against nodes that keep their disks and their members. It cannot
//! tell the lost majority of a recovered cluster, or an old image of a first node, from the real one.

use std::collections::BTreeSet;

use onebox_store::LogIndex;
use prost::Message;

use super::generations::Generation;

/// The facts that a running node states about its cluster. Empty from a node of release 0.2.0.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Testimony {
    /// The timeline of the cluster.
    #[prost(fixed32, tag = "1")]
    pub timeline: u32,
    /// The timelines that it continues.
    #[prost(fixed32, repeated, tag = "2")]
    pub ended: Vec<u32>,
    /// Outgoing work is paused, as it is until an operator has accepted a restored cluster.
    #[prost(bool, tag = "3")]
    pub is_paused: bool,
    /// A committed entry of each partition.
    #[prost(uint64, repeated, tag = "4")]
    pub committed: Vec<u64>,
    /// The number of changes of the API keys.
    #[prost(uint64, tag = "5")]
    pub api_keys_version: u64,
    /// The [`Generation`] of each partition.
    #[prost(uint32, repeated, tag = "6")]
    pub generations: Vec<u32>,
}

/// Returns the timelines that the clusters of some peers have replaced.
///
/// A restored cluster that is still paused may be a test, or a mistake. It replaces no running one.
#[must_use]
pub fn replaced(peers: &[Testimony]) -> BTreeSet<u32> {
    let is_running = |timeline: u32| peers.iter().any(|it| it.timeline == timeline);
    let ended = peers.iter().flat_map(|peer| peer.ended.iter().map(|it| (*it, peer.is_paused)));
    ended
        .filter(|(timeline, is_paused)| !(*is_paused && is_running(*timeline)))
        .map(|it| it.0)
        .collect()
}

/// Returns the last entry of a partition that the peers on a timeline know to be committed.
#[must_use]
pub fn committed(peers: &[Testimony], timeline: u32, partition: u32) -> LogIndex {
    let own = peers.iter().filter(|it| it.timeline == timeline);
    LogIndex(own.filter_map(|it| it.committed.get(partition as usize).copied()).max().unwrap_or(0))
}

/// Returns the latest generation of a partition that the peers on a timeline know.
#[must_use]
pub fn generation(peers: &[Testimony], timeline: u32, partition: u32) -> Generation {
    let own = peers.iter().filter(|it| it.timeline == timeline);
    Generation(
        own.filter_map(|it| it.generations.get(partition as usize).copied()).max().unwrap_or(0),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_paused_successor_replaces_no_running_cluster() {
        let old = Testimony { timeline: 1, committed: vec![7], ..Testimony::default() };
        let new = |is_paused| Testimony {
            timeline: 2,
            ended: vec![1],
            is_paused,
            committed: vec![9],
            ..Testimony::default()
        };
        assert_eq!(replaced(&[new(true)]), [1].into());
        assert_eq!(replaced(&[new(false), old.clone()]), [1].into());
        let both = [new(true), old];
        assert_eq!(replaced(&both), [].into());
        assert_eq!([0, 1].map(|it| committed(&both, 1, it).0), [7, 0]);
    }
}
