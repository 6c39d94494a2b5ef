//! Replays the partitions of an archive, and formats and parses the ids of recorded requests.

use std::path::Path;
use std::sync::Arc;

use onebox_copies::replay::{self, Origin, Scope, Selection};
pub use onebox_copies::replay::{Change, Detail, ReplayId, Report, Skip};
use onebox_copies::{ArchivedState, Moment, Progress, RebuildOptions};
use onebox_node::access::client_ids::{ClientIds, Position, write_position};
use onebox_node::directory::folder::Folder;
use onebox_node::directory::keyring::Keyring;
use onebox_node::settings::Settings;
use onebox_replica::TimelineId;
use onebox_service::{Fault, Service, Time};
use onebox_store::{LogIndex, NodeId};

use super::ClusterArchive;
use super::restore::rebuild_options;

/// The requests of a replay.
#[derive(Debug, Clone, Copy)]
pub struct ReplayOptions<'o> {
    /// The name of the only tenant.
    pub tenant: Option<&'o str>,
    /// The log time of the first entry. `None` begins with the oldest state.
    pub since: Option<Time>,
    /// Runs only these requests, and collects their rows.
    pub export: Option<Export>,
}

/// The requests of an export.
#[derive(Debug, Clone, Copy)]
pub struct Export(Position, Selection);

impl Export {
    /// Parses the result of [`format_id`], the id of an event, or a position token.
    ///
    /// # Errors
    /// The text is none of these.
    pub fn parse(text: &str) -> Result<Export, &'static str> {
        let request = |marker, origin: fn(u32) -> Origin| {
            let (token, number) = text.split_once(marker)?;
            let origin = origin(u32::from_str_radix(number, 16).ok()?);
            Some(Export(ClientIds::read(token)?, Selection::Request(origin)))
        };
        let event = ClientIds::read_event(text)
            .map(|(at, tenant, event)| Export(at, Selection::Event(tenant, event.number)));
        let entry = ClientIds::read(text).map(|at| Export(at, Selection::All));
        request("-r", Origin::Record).or(request("-s", Origin::Sample)).or(event).or(entry).ok_or(
            "expected an id from the report of `replay`, the id of an event, or the header \
             Onebox-Position of a response",
        )
    }

    /// Returns the timeline of the requests.
    pub fn timeline(self) -> TimelineId {
        self.0.timeline
    }
}

/// Formats the id of a recorded request.
pub fn format_id(ReplayId { timeline, partition, index, origin }: ReplayId) -> String {
    let token = write_position(Position { timeline, partition, index });
    match origin {
        Origin::Record(offset) => format!("{token}-r{offset:x}"),
        Origin::Sample(hash) => format!("{token}-s{hash:x}"),
    }
}

/// Replays one partition after the other. Their states are built in the empty directory `scratch`.
///
/// # Errors
/// The archive is damaged, this build cannot compute the first state, or a store failed.
pub fn replay(
    service: &Arc<dyn Service>,
    settings: &Settings,
    from: ClusterArchive,
    scratch: &Path,
    ReplayOptions { tenant, since, export }: ReplayOptions<'_>,
    progress: &mut dyn FnMut(u32, Progress, &Report),
) -> Result<Report, String> {
    let start = match export {
        Some(Export(at, _)) => Some(Moment::Entry(LogIndex(at.index.0.saturating_sub(1)))),
        None => since.map(|since| Moment::Time(Time(since.0.saturating_sub(1)))),
    };
    let options =
        RebuildOptions { events_only: start.is_none(), ..rebuild_options(settings, NodeId(1), 1)? };
    let scope =
        Scope { tenant, since, export: export.map(|Export(at, selection)| (at.index, selection)) };
    let mut report = Report::default();
    let keyring = Keyring::open(service.schema(), settings)?;
    let replay = |(partition, archive): (u32, _)| -> Result<(), Fault> {
        if export.is_some_and(|Export(at, _)| at.partition != partition) {
            return Ok(());
        }
        let disk = Folder::of_partition(&scratch.join(partition.to_string()), &keyring, partition)?;
        let loading = &mut |step| progress(partition, step, &report);
        let until = start.unwrap_or(Moment::End);
        let mut state =
            ArchivedState::open(archive, &disk, service, options.clone(), until, loading)?;
        if let Some(start) = start {
            state.advance(start, loading).map_err(|fault| replay::explain(&state, fault))?;
        }
        replay::replay(&mut state, scope, &mut report, &mut |at, report| {
            progress(partition, at, report)
        })
        .map_err(|fault| replay::explain(&state, fault))
    };
    (0..).zip(from.partitions).try_for_each(replay).map_err(|fault| fault.to_string())?;
    Ok(report)
}
