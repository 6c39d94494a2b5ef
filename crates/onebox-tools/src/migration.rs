//! The admin client of [migrations](onebox_replica::capabilities::migrations): sends commands to
//! the leaders, and reads the logs for the [`Feeder`] of a rebuild.

mod lanes;
mod leader_replay;

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use onebox_copies::second_site::Primary;
use onebox_copies::{Added, CompactedEvents, CompactedStream, Feeder};
use onebox_node::access::client_ids::timeline_of;
use onebox_node::admin::{Address, Operator};
use onebox_node::directory::identity;
use onebox_node::{Keyring, Settings, archive_store};
use onebox_replica::TimelineId;
use onebox_replica::archive::Archive;
pub use onebox_replica::capabilities::migrations::{
    DeploymentCommand, FillState, ListedTenant, Listing, MigrationCommand, Verb,
};
use onebox_replica::entry::KIND_DATA;
use onebox_replica::limits::REPLAY_EVENTS_MAX;
use onebox_service::{Fault, Schema};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;
use onebox_store::objects::ObjectStore;

use self::lanes::Lanes;
pub use self::leader_replay::LeaderReplay;
use crate::leaders::Leaders;

/// A client of all partitions. It follows changes of the leaders.
pub struct MigrationClient {
    schema: &'static Schema,
    settings: Settings,
    lanes: Lanes,
    at: Address,
    partitions: u32,
    timeline: TimelineId,
    /// The archive with the compacted streams, if a replay should use them.
    compacted: Option<Arc<dyn ObjectStore>>,
    replay: Option<Replay>,
}

/// The reason why a replay cannot continue.
#[derive(Debug)]
pub enum ReplayError {
    /// A partition has no leader, or has refused the events.
    Interrupted(String),
    /// The keyring, the archive or an entry cannot be read.
    Unreadable(String),
    /// The logs lack some events of the tenant with this name.
    MissingEvents(String),
    /// The leader of a partition lacks an entry.
    MissingEntry(u32, LogIndex),
}

impl fmt::Display for ReplayError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReplayError::Interrupted(why) | ReplayError::Unreadable(why) => f.write_str(why),
            ReplayError::MissingEvents(name) => {
                write!(
                    f,
                    "cannot rebuild tenant {name:?}: the logs lack some of its earlier events"
                )
            }
            ReplayError::MissingEntry(partition, entry) => write!(
                f,
                "the leader of partition {partition} lacks entry {entry}; `cluster status` shows which \
                 nodes have all events"
            ),
        }
    }
}

/// Adds the advice of the verb `migrate`.
impl From<ReplayError> for String {
    fn from(error: ReplayError) -> String {
        let advice = match error {
            ReplayError::Interrupted(_) | ReplayError::Unreadable(_) => "",
            ReplayError::MissingEvents(_) => {
                "; if the replay began with --compacted, repeat that command"
            }
            ReplayError::MissingEntry(..) => "; after `archive drop-originals`, use --compacted",
        };
        format!("{error}{advice}")
    }
}

/// A replay between two calls.
struct Replay {
    feeder: Feeder,
    sources: Vec<Source>,
    is_at_end: bool,
}

/// The unread events of a partition: the rest of a compacted stream, and then the log.
struct Source {
    keys: Keys,
    compacted: Option<CompactedEvents>,
    next: LogIndex,
}

impl MigrationClient {
    /// `at` is the address of any node.
    ///
    /// # Errors
    /// The node does not respond.
    pub fn connect(
        schema: &'static Schema,
        settings: &Settings,
        at: &Address,
    ) -> Result<MigrationClient, String> {
        let status = Operator::new(schema, settings, at.clone()).status(0)?;
        let timeline = identity::parse_cluster_name(&status.cluster).map(timeline_of);
        let timeline = timeline.ok_or_else(|| format!("the node at {at} has no cluster"))?;
        let connect = || Leaders::new(schema, "migration", settings, timeline, vec![at.clone()]);
        let lanes = Lanes::new(status.partitions, connect)?;
        let (settings, partitions) = (settings.clone(), status.partitions);
        Ok(MigrationClient {
            schema,
            settings,
            lanes,
            at: at.clone(),
            partitions,
            timeline,
            compacted: None,
            replay: None,
        })
    }

    /// Returns the progress of each partition, with all its tenants.
    ///
    /// # Errors
    /// A partition has no leader.
    pub fn list(&mut self) -> Result<Vec<Listing>, String> {
        self.lanes.for_each_partition(|lane, partition| lane.list(partition))
    }

    /// Fails if partitions were added since the connection.
    ///
    /// # Errors
    /// The node does not respond, or has more partitions.
    pub fn confirm_partitions(&self) -> Result<(), ReplayError> {
        let operator = Operator::new(self.schema, &self.settings, self.at.clone());
        operator
            .confirm_partitions(self.partitions)
            .map_err(|it| ReplayError::Interrupted(it.into()))
    }

    /// Sends a command to all partitions.
    ///
    /// # Errors
    /// A partition has no leader, or has refused the command.
    pub fn send_to_all(&mut self, command: &MigrationCommand) -> Result<(), String> {
        if command.verb() == Verb::Finish {
            self.confirm_partitions()?;
        }
        (0..self.partitions).try_for_each(|number| self.send(number, command.clone()).map(drop))
    }

    /// Sends a command to one partition, and returns the response.
    ///
    /// # Errors
    /// The partition has no leader, or has refused the command.
    pub fn send(&mut self, partition: u32, command: MigrationCommand) -> Result<Vec<u8>, String> {
        self.lanes.first().send(partition, command)
    }

    /// Lets [`replay`](Self::replay) begin with the compacted streams in an archive.
    ///
    /// # Errors
    /// The URL is invalid, or the archive has no stream of this cluster.
    pub fn use_compacted(&mut self, archive: &str) -> Result<(), String> {
        self.compacted = Some(archive_store::open_store(archive)?);
        Ok(self.sources().map(drop)?)
    }

    /// Sends earlier events to the tenants that await them, until about `until`. `listings` must be
    /// newer than the previous call.
    ///
    /// # Errors
    /// A partition has no leader, or events are missing.
    pub fn replay(&mut self, listings: &[Listing], until: Instant) -> Result<(), ReplayError> {
        let tenants: Vec<_> = listings.iter().map(|listing| listing.tenants.clone()).collect();
        let earlier = self.replay.take().filter(|it| it.feeder.matches(&tenants, it.is_at_end));
        let Some(mut replay) = earlier.map_or_else(|| self.begin(&tenants), |it| Ok(Some(it)))?
        else {
            return Ok(());
        };
        let mut ends = Vec::new();
        for partition in 0..self.partitions {
            ends.push(match replay.feeder.needs_log(partition) {
                true => {
                    let end = self.lanes.first().retry(partition, |it| it.committed(partition));
                    end.map_err(ReplayError::Interrupted)?
                }
                false => LogIndex(0),
            });
        }
        let Replay { feeder, sources, is_at_end } = &mut replay;
        *is_at_end = false;
        while !*is_at_end && Instant::now() < until {
            let mut results = Vec::new();
            for (partition, (source, end)) in (0..).zip(sources.iter_mut().zip(&ends)) {
                if source.compacted.is_some() || source.next <= *end {
                    results.push(self.read(feeder, partition, source)?);
                }
            }
            self.send_replays(feeder, listings)?;
            *is_at_end = results.is_empty();
            if let Some(Added::Blocked(name)) = results.first()
                && !results.contains(&Added::All)
            {
                return Err(ReplayError::MissingEvents(name.clone()));
            }
        }
        feeder.flush();
        self.send_replays(feeder, listings)?;
        self.replay = Some(replay);
        Ok(())
    }

    /// Returns a replay from the beginning, or `None` if no tenant awaits events.
    fn begin(&self, tenants: &[Vec<ListedTenant>]) -> Result<Option<Replay>, ReplayError> {
        let mut feeder = Feeder::new(tenants, REPLAY_EVENTS_MAX);
        if feeder.is_empty() {
            return Ok(None);
        }
        let sources = self.sources()?;
        for (partition, source) in (0..).zip(&sources) {
            source.compacted.iter().for_each(|events| feeder.expect_compacted(partition, events));
        }
        Ok(Some(Replay { feeder, sources, is_at_end: false }))
    }

    /// Returns the beginning of the events of each partition.
    fn sources(&self) -> Result<Vec<Source>, ReplayError> {
        let keyring = Keyring::open(self.schema, &self.settings).map_err(unreadable)?;
        let source = |partition| {
            let (keys, mut stream) = (keyring.keys(partition), None);
            if let Some(store) = &self.compacted
                && let Some(archive) = Archive::open(store, self.timeline, partition)?
            {
                stream = CompactedStream::open(&archive, &keys)?;
            }
            let next = stream.as_ref().map_or(LogIndex(0), CompactedStream::index).next();
            Ok(Source { keys, compacted: stream.map(CompactedEvents::new), next })
        };
        let sources: Result<Vec<_>, Fault> = (0..self.partitions).map(source).collect();
        let sources = sources.map_err(unreadable)?;
        if self.compacted.is_some() && sources.iter().all(|source| source.compacted.is_none()) {
            return Err(unreadable(
                "the archive has no compacted stream of this cluster; check the URL, or run `archive \
                 compact`",
            ));
        }
        Ok(sources)
    }

    /// Adds the next events of a partition to the feeder. Reports a block only if the source has not
    /// advanced.
    fn read(
        &mut self,
        feeder: &mut Feeder,
        partition: u32,
        source: &mut Source,
    ) -> Result<Added, ReplayError> {
        if let Some(events) = &mut source.compacted {
            let added = feeder.add_compacted(partition, events).map_err(unreadable);
            source.compacted.take_if(|events| events.is_complete());
            return added;
        }
        let first = source.next;
        let entries = self.lanes.first().retry(partition, |it| it.entries(partition, first));
        let entries = entries.map_err(ReplayError::Interrupted)?;
        if entries.is_empty() {
            return Err(ReplayError::MissingEntry(partition, first));
        }
        for LogEntry { index, kind, data, .. } in entries {
            if kind == KIND_DATA && !data.is_empty() {
                let added = feeder.add_entry(partition, &source.keys, &data);
                let added = added
                    .map_err(|what| unreadable(format!("cannot read entry {index}: {what}")))?;
                if added != Added::All {
                    return Ok(if index == first { added } else { Added::All });
                }
            }
            source.next = index.next();
        }
        Ok(Added::All)
    }

    /// Sends the complete commands, no faster than the rate of their partitions.
    fn send_replays(
        &mut self,
        feeder: &mut Feeder,
        listings: &[Listing],
    ) -> Result<(), ReplayError> {
        let mut commands = vec![Vec::new(); self.partitions as usize];
        while let Some((partition, command)) = feeder.next_command() {
            commands[partition as usize].push(command);
        }
        let sent = self.lanes.for_each_partition(|lane, partition| {
            let row = &listings[partition as usize].partition;
            commands[partition as usize].iter().try_for_each(|it| lane.replay(partition, it, row))
        });
        sent.map(drop).map_err(ReplayError::Interrupted)
    }
}

fn unreadable(why: impl fmt::Display) -> ReplayError {
    ReplayError::Unreadable(why.to_string())
}
