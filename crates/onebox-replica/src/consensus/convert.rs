//! Converts between the types of raft-rs and those of this crate.

use bytes::Bytes;
use onebox_store::log::LogEntry;
use onebox_store::{LogIndex, Term};
use prost::Message as _;
use raft::eraftpb::{
    self, ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState,
    EntryType, MessageType,
};

use crate::log::entry::KIND_DATA;
use crate::protocol::membership::{Membership, MembershipChange, PeerId};
use crate::protocol::peer::{PeerBody, PeerMessage, RaftEntry, RaftMessage, RaftMessageKind};

/// Further kinds of entries in the log. FORMAT.md lists them.
const KIND_CONF_CHANGE_V1: u8 = 1;
const KIND_CONF_CHANGE_V2: u8 = 2;

pub(super) fn entry_kind(entry: &eraftpb::Entry) -> u8 {
    match entry.get_entry_type() {
        EntryType::EntryNormal => KIND_DATA,
        EntryType::EntryConfChange => KIND_CONF_CHANGE_V1,
        EntryType::EntryConfChangeV2 => KIND_CONF_CHANGE_V2,
    }
}

/// Returns true for the entry kinds that this version writes.
fn is_supported_kind(kind: u32) -> bool {
    kind == u32::from(KIND_DATA) || kind == u32::from(KIND_CONF_CHANGE_V2)
}

pub(super) fn log_entry(entry: &eraftpb::Entry) -> LogEntry {
    LogEntry {
        index: LogIndex(entry.index),
        term: Term(entry.term),
        kind: entry_kind(entry),
        data: entry.data.to_vec(),
    }
}

pub(super) fn raft_entry(entry: LogEntry) -> eraftpb::Entry {
    new_raft_entry(entry.index.0, entry.term.0, entry.kind, entry.data.into())
}

fn new_raft_entry(index: u64, term: u64, kind: u8, data: Bytes) -> eraftpb::Entry {
    let kind = match kind {
        KIND_DATA => EntryType::EntryNormal,
        KIND_CONF_CHANGE_V2 => EntryType::EntryConfChangeV2,
        other => panic!("entry {index} has the unsupported kind {other}"),
    };
    let mut entry = eraftpb::Entry { term, index, data, ..Default::default() };
    entry.set_entry_type(kind);
    entry
}

pub(super) fn conf_state(membership: &Membership) -> ConfState {
    ConfState {
        voters: membership.voters.clone(),
        learners: membership.learners.clone(),
        voters_outgoing: membership.voters_outgoing.clone(),
        learners_next: membership.learners_next.clone(),
        auto_leave: membership.auto_leave,
        ..Default::default()
    }
}

pub(super) fn membership(state: &ConfState) -> Membership {
    let sorted = |ids: &[u64]| {
        let mut ids = ids.to_vec();
        ids.sort_unstable();
        ids
    };
    Membership {
        voters: sorted(&state.voters),
        learners: sorted(&state.learners),
        voters_outgoing: sorted(&state.voters_outgoing),
        learners_next: sorted(&state.learners_next),
        auto_leave: state.auto_leave,
    }
}

pub(super) fn conf_change(change: MembershipChange) -> ConfChangeV2 {
    let (kind, peer) = match change {
        MembershipChange::AddLearner(peer) => (ConfChangeType::AddLearnerNode, peer),
        MembershipChange::Promote(peer) => (ConfChangeType::AddNode, peer),
        MembershipChange::Remove(peer) => (ConfChangeType::RemoveNode, peer),
    };
    let mut single = ConfChangeSingle { node_id: peer.0, ..Default::default() };
    single.set_change_type(kind);
    let mut change = ConfChangeV2 { changes: vec![single].into(), ..Default::default() };
    // Always joint consensus, also where a single step would be safe: one code path to test.
    change.set_transition(ConfChangeTransition::Implicit);
    change
}

/// Returns the kinds and the data of the entries that complete the change in progress, and then these.
pub fn membership_entries(
    members: &Membership,
    changes: &[MembershipChange],
) -> Vec<(u8, Vec<u8>)> {
    let begin_and_end = |change: &MembershipChange| {
        let change = conf_change(*change);
        let changes = change.changes.iter().map(|it| StoredConfChangeSingle {
            kind: it.get_change_type() as i32,
            peer: it.node_id,
        });
        let stored = StoredConfChange {
            transition: change.get_transition() as i32,
            changes: changes.collect(),
        };
        [stored.encode_to_vec(), Vec::new()]
    };
    let data =
        members.is_joint().then(Vec::new).into_iter().chain(changes.iter().flat_map(begin_and_end));
    data.map(|data| (KIND_CONF_CHANGE_V2, data)).collect()
}

/// The data of a membership change entry. raft-rs encodes it at the leader.
#[derive(Clone, PartialEq, prost::Message)]
struct StoredConfChange {
    #[prost(int32, tag = "1")]
    transition: i32,
    #[prost(message, repeated, tag = "2")]
    changes: Vec<StoredConfChangeSingle>,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
struct StoredConfChangeSingle {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    peer: u64,
}

/// Returns the membership after an entry with a membership change, for a log whose replica does not
/// run.
pub fn membership_after(old: &Membership, data: &[u8]) -> Result<Membership, String> {
    let change = decode_conf_change(data)?;
    let mut new = old.clone();
    if change.leave_joint() {
        new.learners.append(&mut new.learners_next);
        new.voters_outgoing.clear();
        new.auto_leave = false;
    } else if let Some(auto_leave) = change.enter_joint() {
        new.voters_outgoing.clone_from(&old.voters);
        new.auto_leave = auto_leave;
    }
    for single in &change.changes {
        let peer = single.node_id;
        for list in [&mut new.voters, &mut new.learners, &mut new.learners_next] {
            list.retain(|member| *member != peer);
        }
        match single.get_change_type() {
            ConfChangeType::AddNode => new.voters.push(peer),
            ConfChangeType::AddLearnerNode if new.voters_outgoing.contains(&peer) => {
                new.learners_next.push(peer);
            }
            ConfChangeType::AddLearnerNode => new.learners.push(peer),
            ConfChangeType::RemoveNode => {}
        }
    }
    for list in [&mut new.voters, &mut new.learners, &mut new.learners_next] {
        list.sort_unstable();
    }
    Ok(new)
}

/// Decodes the data of a membership change entry. A change without members ends joint consensus.
pub(super) fn decode_conf_change(data: &[u8]) -> Result<ConfChangeV2, String> {
    let stored = StoredConfChange::decode(data)
        .map_err(|error| format!("the membership change cannot be decoded: {error}"))?;
    let mut changes = Vec::new();
    for stored in stored.changes {
        let mut single = ConfChangeSingle { node_id: stored.peer, ..Default::default() };
        single.set_change_type(match stored.kind {
            0 => ConfChangeType::AddNode,
            1 => ConfChangeType::RemoveNode,
            2 => ConfChangeType::AddLearnerNode,
            other => return Err(format!("the membership change has the unknown kind {other}")),
        });
        changes.push(single);
    }
    let mut change = ConfChangeV2 { changes: changes.into(), ..Default::default() };
    change.set_transition(match stored.transition {
        0 => ConfChangeTransition::Auto,
        1 => ConfChangeTransition::Implicit,
        2 => ConfChangeTransition::Explicit,
        other => return Err(format!("the membership change has the unknown transition {other}")),
    });
    Ok(change)
}

const MESSAGE_KINDS: [(RaftMessageKind, MessageType); 9] = [
    (RaftMessageKind::Append, MessageType::MsgAppend),
    (RaftMessageKind::AppendResponse, MessageType::MsgAppendResponse),
    (RaftMessageKind::RequestVote, MessageType::MsgRequestVote),
    (RaftMessageKind::RequestVoteResponse, MessageType::MsgRequestVoteResponse),
    (RaftMessageKind::RequestPreVote, MessageType::MsgRequestPreVote),
    (RaftMessageKind::RequestPreVoteResponse, MessageType::MsgRequestPreVoteResponse),
    (RaftMessageKind::Heartbeat, MessageType::MsgHeartbeat),
    (RaftMessageKind::HeartbeatResponse, MessageType::MsgHeartbeatResponse),
    (RaftMessageKind::TimeoutNow, MessageType::MsgTimeoutNow),
];

/// Converts raft-rs's outgoing messages. Kinds that peers do not exchange are dropped.
pub(super) fn messages_to_peers(
    from: PeerId,
    messages: Vec<eraftpb::Message>,
) -> impl Iterator<Item = Box<PeerMessage>> {
    messages.into_iter().filter_map(move |message| {
        let to = PeerId(message.to);
        Some(PeerMessage::new(from, to, PeerBody::Raft(message_to_peer(message)?)))
    })
}

fn message_to_peer(message: eraftpb::Message) -> Option<RaftMessage> {
    let raft_kind = message.get_msg_type();
    let (kind, _) = MESSAGE_KINDS.iter().find(|(_, other)| *other == raft_kind)?;
    let entries = message.entries.into_iter().map(|entry| RaftEntry {
        term: entry.term,
        index: entry.index,
        kind: u32::from(entry_kind(&entry)),
        data: entry.data,
    });
    Some(RaftMessage {
        kind: *kind as i32,
        term: message.term,
        log_term: message.log_term,
        index: message.index,
        commit: message.commit,
        commit_term: message.commit_term,
        reject: message.reject,
        reject_hint: message.reject_hint,
        context: message.context,
        entries: entries.collect(),
        rejoin_id: 0,
        rejoin_index: 0,
    })
}

/// Validates and converts a message from a peer.
///
/// # Errors
/// The reason why the message is invalid.
pub(super) fn message_from_peer(
    from: u64,
    to: u64,
    message: RaftMessage,
) -> Result<eraftpb::Message, String> {
    let (_, kind) = MESSAGE_KINDS
        .iter()
        .find(|(kind, _)| *kind as i32 == message.kind)
        .ok_or_else(|| format!("unknown Raft message kind {}", message.kind))?;
    let mut expected = message.index;
    let mut entries = Vec::with_capacity(message.entries.len());
    for entry in message.entries {
        expected = expected
            .checked_add(1)
            .ok_or_else(|| format!("entries after the highest log index {expected}"))?;
        if entry.index != expected {
            return Err(format!("entry {} instead of entry {expected}", entry.index));
        }
        if !is_supported_kind(entry.kind) {
            return Err(format!("entry {expected} has the unsupported kind {}", entry.kind));
        }
        if entry.kind == u32::from(KIND_CONF_CHANGE_V2) {
            decode_conf_change(&entry.data)?;
        }
        entries.push(new_raft_entry(entry.index, entry.term, entry.kind as u8, entry.data));
    }
    let mut out = eraftpb::Message {
        to,
        from,
        term: message.term,
        log_term: message.log_term,
        index: message.index,
        entries: entries.into(),
        commit: message.commit,
        commit_term: message.commit_term,
        reject: message.reject,
        reject_hint: message.reject_hint,
        context: message.context,
        ..Default::default()
    };
    out.set_msg_type(*kind);
    Ok(out)
}
