//! A subscriber of each partition. It reads the committed entries from one machine after the other,
//! as clients that follow the events of a service do.

use onebox_replica::peer::{EntriesChunk, EntriesRequest, PeerBody};
use onebox_replica::{Input, PeerMessage};
use onebox_store::LogIndex;

use crate::invariants::log::archive_has_committed_entries::is_equal;
use crate::report::archive_paths::ArchivePath;
use crate::report::verdict::Violation;
use crate::simulation::{Phase, Simulation};
use crate::world::machine::ReplicaId;

/// The id of all subscribers. No machine has it.
const SUBSCRIBER: u64 = u64::MAX;
/// At each tick, one of this number of replicas gets a request.
const REQUEST_TICKS: u64 = 8;
/// With an archive, one of this number of checks of the operator moves the subscriber.
const MOVES_ONE_IN: u64 = 16;
const INVARIANT: &str = "subscribers read all committed entries in order";

impl Simulation {
    /// Sometimes moves the subscriber to an entry that may be trimmed, or to the end of the log.
    pub(crate) fn move_subscriber(&mut self, partition: usize) {
        if self.archive.is_some() && self.phase == Phase::Faults && self.random.one_in(MOVES_ONE_IN)
        {
            let partition = &mut self.partitions[partition];
            let next = partition.checker.entries.last().next().0;
            partition.next_read = LogIndex(self.random.between(1, 2 * next).min(next));
        }
    }

    /// Requests the next entries from a replica that has applied them.
    pub(crate) fn request_entries(&mut self, replica: ReplicaId) {
        let Some(running) = self.machines[replica.machine].running(replica.partition) else {
            return;
        };
        let (from, last) =
            (self.partitions[replica.partition].next_read.0, running.replica.status().applied.0);
        if from > last || !self.random.one_in(REQUEST_TICKS) {
            return;
        }
        let to = self.machines[replica.machine].id().0;
        let body = Some(PeerBody::EntriesRequest(EntriesRequest { from, last }));
        let request = PeerMessage { from: SUBSCRIBER, to, body, ..PeerMessage::default() };
        self.give(replica, Input::Peer(Box::new(request)));
    }

    /// Checks the entries in a message, if it is for the subscriber.
    pub(crate) fn receive_entries(&mut self, sender: ReplicaId, message: &PeerMessage) {
        if let (SUBSCRIBER, Some(PeerBody::EntriesChunk(chunk))) = (message.to, &message.body) {
            let checked = self.check_entries(sender, chunk);
            self.require(checked);
        }
    }

    fn check_entries(&mut self, sender: ReplicaId, chunk: &EntriesChunk) -> Result<(), Violation> {
        let partition = &mut self.partitions[sender.partition];
        // Another machine may have answered an earlier request. A machine that was replaced fetches
        // old entries from its peers.
        if chunk.from != partition.next_read.0 || chunk.missing.is_some() {
            return Ok(());
        }
        for entry in &chunk.entries {
            let committed = partition.checker.entries.get(LogIndex(entry.index));
            let is_next = entry.index == partition.next_read.0;
            if !is_next
                || !committed
                    .is_some_and(|committed| is_equal(&partition.checker.keys, entry, committed))
            {
                let message = format!(
                    "machine {} sent entry {} of term {} instead of entry {}: {committed:?}",
                    sender.machine, entry.index, entry.term, partition.next_read
                );
                return Err((INVARIANT, message));
            }
            partition.next_read = partition.next_read.next();
        }
        let sender = self.machines[sender.machine].running(sender.partition);
        if sender.is_some_and(|sender| chunk.from < sender.replica.status().local_from.0) {
            self.count(ArchivePath::Read);
        }
        Ok(())
    }
}
