//! Lists in partition 0 the nodes that have the keyring of a cluster with the setting `replicas`.
//!
//! A node without a replica is a member of no partition, and its peers forget it when it stops. The
//! receipt of an erasure must still name that node, because its keyring has all keys.

use std::collections::BTreeMap;

use onebox_service::{Code, Fault, Keyspace, TenantId, row_numbers};
use prost::Message;

use crate::capabilities::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn, refuse,
};
use crate::log::entry::RecordKind;
use crate::log::rows;

/// The largest encoded roster.
pub const ROSTER_BYTES_MAX: usize = 32 << 10;

/// The nodes that have run in the cluster, and that were neither removed nor replaced.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Roster {
    /// The peer address of each node.
    #[prost(btree_map = "uint64, string", tag = "1")]
    pub nodes: BTreeMap<u64, String>,
}

/// Changes the roster. The response is the [`Roster`] before the change, so the default command is
/// a linearizable read.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RosterChange {
    /// The nodes that run, with their addresses. Each replaces an earlier node at its address.
    #[prost(btree_map = "uint64, string", tag = "1")]
    pub running: BTreeMap<u64, String>,
    /// The nodes that an operator has removed.
    #[prost(uint64, repeated, tag = "2")]
    pub removed: Vec<u64>,
}

impl Roster {
    fn read(space: &dyn Keyspace) -> Result<Roster, Fault> {
        let row = space.get(&rows::key(TenantId::PLATFORM, row_numbers::ROSTER, &()))?;
        Ok(Roster::decode(&row.unwrap_or_default()[..]).expect("rows of the platform are valid"))
    }

    /// Returns `None` if the result is too large.
    fn after(&self, change: RosterChange) -> Option<Roster> {
        let mut roster = self.clone();
        roster.nodes.retain(|node, address| {
            !change.removed.contains(node) && change.running.values().all(|it| *it != *address)
        });
        roster.nodes.extend(change.running);
        (roster.encoded_len() <= ROSTER_BYTES_MAX).then_some(roster)
    }
}

impl Command for RosterChange {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::InEntry,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let before = Roster::read(&leader.entry().writer.state)?;
        let Some(after) = before.after(self) else {
            let message = "the list of nodes is full; run `cluster remove` for the lost ones";
            return refuse(Code::ResourceExhausted, message);
        };
        if after != before {
            leader.begin_entry()?.log(TenantId::PLATFORM, &after)?;
        }
        Ok(Response::done(&before))
    }
}

impl MessageRecord for Roster {
    const KIND: RecordKind = RecordKind::Roster;
    const DESCRIPTION: &'static str = "a list of nodes";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        let value = self.encode_to_vec();
        rows::put(&mut entry.writer.state, TenantId::PLATFORM, row_numbers::ROSTER, &(), &value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(list: &[(u64, &str)]) -> BTreeMap<u64, String> {
        list.iter().map(|&(node, address)| (node, address.to_owned())).collect()
    }

    #[test]
    fn a_stopped_node_stays_until_it_is_removed_or_replaced() {
        let roster = Roster { nodes: nodes(&[(1, "a"), (2, "b"), (3, "c")]) };
        let after = |address: &str| {
            roster.after(RosterChange { running: nodes(&[(4, address)]), removed: vec![3] })
        };
        assert_eq!(after("b"), Some(Roster { nodes: nodes(&[(1, "a"), (4, "b")]) }));
        assert_eq!(after(&"b".repeat(ROSTER_BYTES_MAX)), None);
    }
}
