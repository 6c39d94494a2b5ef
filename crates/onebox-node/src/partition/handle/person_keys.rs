//! The keys of persons on a node without a replica of the partition. Its keyring has these keys, too.

use std::sync::Arc;
use std::time::Duration;

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::EncodedCommand;
use onebox_replica::capabilities::persons::obsolete_keys::ObsoleteKeys;
use onebox_replica::capabilities::persons::{PersonAction, PersonCommand};
use onebox_service::attempt::Reply;
use prost::Message;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::PartitionHandle;
use crate::directory::keyring::Keyring;
use crate::peers::gateway_wire::{LeaderStatus, done};

/// The longest wait for the leader's list, and the pause after a failed write of the keyring.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Follows the leader's list of obsolete keys.
#[derive(Default)]
pub(super) struct KeyDestroyer {
    term: u64,
    /// So many keys at the beginning of the list are destroyed.
    destroyed: u64,
    /// Destroys a part of the list, and returns its end.
    task: Option<JoinHandle<Option<u64>>>,
}

impl KeyDestroyer {
    /// Begins to destroy the next keys, if the leader has any. Does not wait for the network or a disk.
    pub(super) async fn follow(
        &mut self,
        handle: &Arc<PartitionHandle>,
        leader: u64,
        status: &LeaderStatus,
    ) {
        if let Some(task) = self.task.take_if(|task| task.is_finished()) {
            self.destroyed = task.await.ok().flatten().unwrap_or(self.destroyed);
        }
        if self.task.is_some() || !handle.is_vacant() {
            return;
        }
        // A recovery in place may have replaced the end of the list.
        if std::mem::replace(&mut self.term, status.term) != status.term {
            self.destroyed = 0;
        }
        if self.destroyed < status.obsolete_keys {
            self.task = Some(tokio::spawn(handle.clone().destroy_listed(leader, self.destroyed)));
        }
    }
}

impl PartitionHandle {
    /// Returns the reply to a command that needs only the keyring, if no replica can execute it.
    pub(super) fn inspect_vacant_key(&self, command: &EncodedCommand) -> Option<Reply> {
        self.is_vacant().then_some(())?;
        let PartitionCommand::Person(command) = PartitionCommand::decode(command)? else {
            return None;
        };
        let keys = self.placed_keyring.get().and_then(Keyring::persons);
        (command.action() == PersonAction::InspectKey).then(|| done(command.inspect_key(keys)))
    }

    async fn destroy_listed(self: Arc<Self>, leader: u64, after: u64) -> Option<u64> {
        let keyring = self.placed_keyring.get()?.clone();
        let keys = keyring.persons()?;
        let action = PersonAction::ListKeys as i32;
        let command = PersonCommand { action, after, ..PersonCommand::default() };
        let request = self.request(leader, PartitionCommand::Person(command).into());
        let Ok(Reply::Done { response, .. }) = timeout(RETRY_INTERVAL, request).await else {
            return None;
        };
        let part = ObsoleteKeys::decode(&response[..]).ok()?;
        let remaining = part.remaining_in(keys);
        if remaining.is_empty() {
            return Some(part.end);
        }
        let written = tokio::task::spawn_blocking(move || keyring.destroy_persons(&remaining));
        let Err(error) = written.await.ok()? else { return Some(part.end) };
        tracing::error!(error, "an erasure is incomplete; retrying");
        sleep(RETRY_INTERVAL).await;
        None
    }
}
