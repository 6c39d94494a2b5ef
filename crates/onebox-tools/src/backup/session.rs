//! The blocking requests of a backup or an export to one node for each partition, and to the
//! leaders.

use std::collections::btree_map::{BTreeMap, Entry};
use std::time::{Duration, Instant};

use onebox_admin::{ConfirmWrites, PartitionNumber};
use onebox_copies::backup::{BackupFetch, Part};
use onebox_gateway::erased;
use onebox_node::admin::observer::ObserverConnection;
use onebox_node::admin::{Address, ClusterStatus, Operator};
use onebox_node::directory::partition_count::PartitionCount;
use onebox_node::peers::network_threads::network_runtime;
use onebox_node::settings::Settings;
use onebox_replica::peer::EntriesChunk;
use onebox_store::LogIndex;
use tokio::runtime::Runtime;

/// The time within which all leaders must confirm their last entries. It covers an election.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Session<'a> {
    pub(super) operator: Operator<'a>,
    pub(super) count: PartitionCount,
    /// The node that sends each partition.
    holders: Vec<Address>,
    connections: BTreeMap<Address, ObserverConnection>,
    runtime: Runtime,
}

impl<'a> Session<'a> {
    pub(super) fn open(
        operator: Operator<'a>,
        purpose: &'static str,
    ) -> Result<Session<'a>, String> {
        Session::with_holders(operator, purpose, &BTreeMap::new())
    }

    /// Reads some partitions from the given nodes.
    pub(super) fn with_holders(
        operator: Operator<'a>,
        purpose: &'static str,
        given: &BTreeMap<u32, Address>,
    ) -> Result<Session<'a>, String> {
        let Operator { schema, settings, .. } = operator;
        let runtime = network_runtime(&Settings { network_threads: 1, ..settings.clone() })?;
        let (mut holders, mut connections) = (Vec::new(), BTreeMap::new());
        let count = operator.status(0)?.count();
        for partition in 0..count.all {
            let holder = match given.get(&partition) {
                Some(holder) => holder.clone(),
                None => {
                    erased::block_on(&runtime, operator.client_of(partition).holder(&operator.at))?
                        .0
                }
            };
            if let Entry::Vacant(new) = connections.entry(holder.clone()) {
                new.insert(erased::block_on(
                    &runtime,
                    ObserverConnection::open(schema, settings, &holder, purpose),
                )?);
            }
            holders.push(holder);
        }
        Ok(Session { operator, count, holders, connections, runtime })
    }

    /// Returns the status of each partition on the node that sends it.
    pub(super) fn statuses(&self) -> Result<Vec<ClusterStatus>, String> {
        let status = |(partition, at)| self.operator.through(at).status(partition);
        (0..).zip(self.holders.iter().cloned()).map(status).collect()
    }

    fn connection(&mut self, partition: u32) -> (&Runtime, &mut ObserverConnection) {
        let connection = self.connections.get_mut(&self.holders[partition as usize]);
        (&self.runtime, connection.expect("each holder has a connection"))
    }

    /// Returns the next part of a backup and its partition, or `None` after the last one.
    pub(super) fn next(&mut self, fetch: &mut BackupFetch) -> Result<Option<(u32, Part)>, String> {
        let Some((partition, request)) = fetch.request() else { return Ok(None) };
        let (runtime, connection) = self.connection(partition);
        let part = connection.request(partition, request, |it| fetch.receive(partition, it));
        Ok(Some((partition, erased::block_on(runtime, part)?)))
    }

    /// Reads committed entries from `from` on, at most up to `last`.
    pub(super) fn entries(
        &mut self,
        partition: u32,
        from: LogIndex,
        last: LogIndex,
    ) -> Result<EntriesChunk, String> {
        let (runtime, connection) = self.connection(partition);
        erased::block_on(runtime, connection.entries(partition, from.0, last.0))
    }

    /// Returns an entry of each partition that is not before any acknowledged write.
    pub(super) fn confirm(&self) -> Result<Vec<LogIndex>, String> {
        let until = Instant::now() + CONFIRMATION_TIMEOUT;
        let confirmed = loop {
            let each = (0..self.count.all).map(|partition| self.confirm_partition(partition));
            match each.collect::<Result<_, _>>() {
                Err(_) if Instant::now() < until => std::thread::sleep(RETRY_INTERVAL),
                result => break result?,
            }
        };
        self.operator.confirm_partitions(self.count.all)?;
        Ok(confirmed)
    }

    pub(super) fn confirm_partition(&self, partition: u32) -> Result<LogIndex, String> {
        Ok(LogIndex(self.operator.call(ConfirmWrites, PartitionNumber { partition })?.entry))
    }
}
