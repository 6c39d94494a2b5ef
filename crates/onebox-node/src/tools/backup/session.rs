//! The blocking requests of a backup or an export to one node, and to the leaders.

use std::time::{Duration, Instant};

use onebox_replica::copies::backup::{self, BackupFetch, Part};
use onebox_replica::peer::EntriesChunk;
use onebox_service::{Format, Schema};
use onebox_store::LogIndex;
use tokio::runtime::Runtime;

use crate::admin::{self, ClusterStatus};
use crate::peers::ObserverConnection;
use crate::peers::network_threads::network_runtime;
use crate::peers::wire::{ReplyMessage, RequestBody};
use crate::settings::Settings;

/// The time within which all leaders must confirm their last entries. It covers an election.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after which the question to one leader is repeated.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Session<'a> {
    schema: &'a Schema,
    settings: &'a Settings,
    at: String,
    purpose: &'static str,
    connection: ObserverConnection,
    runtime: Runtime,
}

impl<'a> Session<'a> {
    pub(super) fn open(
        schema: &'a Schema,
        settings: &'a Settings,
        at: &str,
        purpose: &'static str,
    ) -> Result<Session<'a>, String> {
        let runtime = network_runtime(&Settings { network_threads: 1, ..settings.clone() })?;
        let connection =
            runtime.block_on(ObserverConnection::open(schema, settings, at, purpose))?;
        Ok(Session { schema, settings, at: at.to_owned(), purpose, connection, runtime })
    }

    /// Returns the next part of a backup and its partition, or `None` after the last one.
    pub(super) fn next(&mut self, fetch: &mut BackupFetch) -> Result<Option<(u32, Part)>, String> {
        let Some((partition, request)) = fetch.request() else { return Ok(None) };
        let part = self.connection.request(partition, request, |it| fetch.receive(partition, it));
        Ok(Some((partition, self.runtime.block_on(part)?)))
    }

    /// Reads committed entries from `from` on, at most up to `last`.
    pub(super) fn entries(
        &mut self,
        partition: u32,
        from: LogIndex,
        last: LogIndex,
    ) -> Result<EntriesChunk, String> {
        self.runtime.block_on(self.connection.entries(partition, from.0, last.0))
    }

    /// Returns an entry of each partition that is not before any acknowledged write.
    pub(super) fn confirm(&self) -> Result<Vec<LogIndex>, String> {
        let until = Instant::now() + CONFIRMATION_TIMEOUT;
        loop {
            let statuses = admin::statuses(self.schema, self.settings, &self.at)?;
            let each = (0..).zip(&statuses).map(|(partition, it)| self.ask_leader(partition, it));
            match each.collect() {
                Err(_) if Instant::now() < until => std::thread::sleep(RETRY_INTERVAL),
                result => return result,
            }
        }
    }

    fn ask_leader(&self, partition: u32, status: &ClusterStatus) -> Result<LogIndex, String> {
        let no_leader = || {
            format!("partition {partition} has no leader; wait until `cluster status` shows one")
        };
        let leader = status.leader.ok_or_else(no_leader)?;
        let known = status.known.iter().find(|known| known.node == leader).map(|it| &it.address);
        let address = if leader == status.node { Some(&self.at) } else { known };
        let address =
            address.ok_or_else(|| format!("the address of the leader {leader:x} is unknown"))?;
        // The previous release ignores a confirmation from a process that is not a node.
        if status.format < Format::V4 {
            let status = admin::status(self.schema, self.settings, address, partition)?;
            return Ok(LogIndex(status.committed));
        }
        let ask = async {
            let opened =
                ObserverConnection::open(self.schema, self.settings, address, self.purpose);
            opened.await?.admin_request(partition, RequestBody::Usage(backup::confirmation())).await
        };
        let response =
            self.runtime.block_on(async { tokio::time::timeout(LEADER_TIMEOUT, ask).await });
        let response = response.map_err(|_| no_leader())??;
        match response.reply {
            Some(ReplyMessage::Done(_)) => Ok(LogIndex(response.at)),
            Some(_) | None => Err(no_leader()),
        }
    }
}
