//! Gives the [plan](onebox_replica::loss) of a verb the facts of an archive, and writes its fences.
//!
//! Invariant: a verb that a running cluster forbids watches the archive for a whole interval of its
//! uploads. The peer ports of that cluster may be unreachable from this machine.

use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox_copies::pipeline::Error;
use onebox_node::access::client_ids::timeline_of;
use onebox_node::admin::{Address, ClusterStatus, Operator};
use onebox_node::archive_store::open_store;
use onebox_node::settings::Settings;
use onebox_replica::archive::lineage::{self, ArchivedTimeline};
use onebox_replica::loss::{ArchiveFacts, Facts, LossPlan, Objection, RunningNode};
use onebox_replica::{PeerId, TimelineId};
use onebox_service::{Fault, FaultKind, Schema};
use onebox_store::NodeId;
use onebox_store::objects::ObjectStore;

/// The shell may have a shorter interval than the nodes, so the newest chunks count up to this time.
const OBSERVED_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The time for an upload itself.
const UPLOAD_TIME: Duration = Duration::from_secs(1);

/// Receives the lines that a verb prints before it acts.
pub type Announce<'a> = &'a mut dyn FnMut(&str);

/// The flags with which an operator accepts a further loss.
#[derive(Debug, Clone, Copy, Default)]
pub struct Consent {
    /// `--allow-data-loss`.
    pub accepts_loss: bool,
    /// `--without-archive`.
    pub ignores_archive: bool,
}

/// An archive as of the beginning of a verb.
#[derive(Clone)]
pub(crate) struct ArchiveSurvey {
    timeline: TimelineId,
    first: ArchiveFacts,
    store: Option<Arc<dyn ObjectStore>>,
    /// A running cluster has uploaded by then.
    quiet_at: Instant,
    /// An interrupted attempt of the verb may have recorded this successor.
    pub(crate) new_timeline: Option<TimelineId>,
    /// These partitions must have stopped; empty for all.
    watched: Vec<u32>,
}

impl ArchiveSurvey {
    /// Reads the archive in the settings. `is_recorded` is true if the data or a peer names one.
    pub(crate) fn of_settings(
        settings: &Settings,
        timeline: TimelineId,
        consent: Consent,
        is_recorded: bool,
    ) -> ArchiveSurvey {
        let url = &settings.archive;
        let unread =
            |why| ArchiveFacts::Unreadable(Fault::new(FaultKind::Archive, "read", url, why));
        let first = match (consent.ignores_archive, url.is_empty(), is_recorded) {
            (_, true, false) => ArchiveFacts::Absent,
            (true, ..) => ArchiveFacts::Ignored,
            (false, true, true) => ArchiveFacts::Unnamed,
            (false, false, _) => match open_store(url) {
                Ok(store) => return ArchiveSurvey::of_store(&store, timeline, settings),
                Err(error) => unread(error),
            },
        };
        ArchiveSurvey {
            timeline,
            first,
            store: None,
            quiet_at: Instant::now(),
            new_timeline: None,
            watched: Vec::new(),
        }
    }

    pub(crate) fn of_store(
        store: &Arc<dyn ObjectStore>,
        timeline: TimelineId,
        settings: &Settings,
    ) -> ArchiveSurvey {
        let first = read(store, timeline).unwrap_or_else(ArchiveFacts::Unreadable);
        let observed = timelines(&first).map(|it| it.chunk_micros).max().unwrap_or(0);
        let observed = Duration::from_micros(observed).min(OBSERVED_INTERVAL_MAX);
        let interval = observed.max(Duration::from_millis(settings.archive_interval_ms));
        let quiet_at = Instant::now() + interval + interval / 4 + UPLOAD_TIME;
        ArchiveSurvey {
            timeline,
            first,
            store: Some(Arc::clone(store)),
            quiet_at,
            new_timeline: None,
            watched: Vec::new(),
        }
    }

    /// Returns a survey in which the uploads of the other partitions do not count.
    pub(crate) fn watching(&self, partitions: Vec<u32>) -> ArchiveSurvey {
        ArchiveSurvey { watched: partitions, ..self.clone() }
    }

    /// Returns one of these URLs if it names another archive of the timeline, with later writes.
    pub(crate) fn later_archive(&self, urls: impl IntoIterator<Item = String>) -> Option<String> {
        let (store, timeline) = (self.store.as_ref()?, self.timeline);
        let is_later = |url: &str| {
            // In this order, another path to the same store never looks later.
            let other = ArchivedTimeline::read(&open_store(url).ok()?, timeline).ok()?;
            let own = ArchivedTimeline::read(store, timeline).ok()?;
            let mut ends = own.ends.iter().filter_map(|(it, end)| Some((end, other.ends.get(it)?)));
            let is_only_copy = other.has_begun() && !own.has_begun();
            Some(is_only_copy || ends.any(|(own, other)| other.index > own.index))
        };
        urls.into_iter().find(|url| !url.is_empty() && is_later(url) == Some(true))
    }

    /// Returns the store if it has the timeline.
    pub(crate) fn store(&self) -> Option<&Arc<dyn ObjectStore>> {
        self.store.as_ref().filter(|_| matches!(self.first, ArchiveFacts::Read { .. }))
    }

    /// Explains why there is no such store.
    pub(crate) fn lack(&self) -> String {
        match &self.first {
            ArchiveFacts::Unreadable(fault) => fault.to_string(),
            ArchiveFacts::Absent
            | ArchiveFacts::Unnamed
            | ArchiveFacts::Ignored
            | ArchiveFacts::Read { .. } => "the command has no archive".to_owned(),
        }
    }

    /// Refuses a verb before its long work, if the first facts suffice for that.
    pub(crate) fn check(&self, facts: &Facts) -> Result<LossPlan, Objection> {
        self.plan_with(facts, self.first.clone())
    }

    /// Decides about a verb, and announces the plan.
    pub(crate) fn plan(
        &self,
        facts: &Facts,
        announce: Announce<'_>,
    ) -> Result<LossPlan, Objection> {
        self.check(facts)?;
        let mut all_grow = self.first.clone();
        if let ArchiveFacts::Read { growing, .. } = &mut all_grow {
            growing.extend(timelines(&self.first).filter(|it| it.has_begun()).map(|it| it.id));
        }
        let wait = self.quiet_at.saturating_duration_since(Instant::now());
        if self.plan_with(facts, all_grow).is_err() && !wait.is_zero() {
            let seconds = wait.as_secs() + 1;
            announce(&format!(
                "watching the archive for {seconds} s, for uploads of a running cluster\n"
            ));
            std::thread::sleep(wait);
        }
        self.plan_with(facts, self.current()).inspect(|plan| announce(&plan.to_string()))
    }

    /// Plans again, records the new cluster, and fences all others.
    pub(crate) fn fence(&self, facts: &Facts, partitions: u32, new: NodeId) -> Result<(), Error> {
        let (Some(store), ArchiveFacts::Read { own, .. }) = (&self.store, &self.first) else {
            return Ok(());
        };
        let refused = |fault| Error::Other(format!("the store has refused the fence: {fault}"));
        self.plan_with(facts, self.current())?;
        let record = |original| lineage::record_successor(store, original, timeline_of(new));
        record(own.id).map_err(refused)?;
        // Of two concurrent verbs, at least one now finds the other.
        let current = read(store, own.id).map_err(refused)?;
        for timeline in timelines(&current).filter(|it| it.id != timeline_of(new)) {
            let begun = timeline.newest_chunks.keys().max().map_or(0, |last| last + 1);
            // A later restore of that timeline then finds the new one.
            record(timeline.id).map_err(refused)?;
            if timeline.id == own.id || !timeline.is_fenced {
                lineage::fence(store, timeline.id, partitions.max(begun), PeerId::of(new))
                    .map_err(refused)?;
            }
        }
        Ok(())
    }

    fn plan_with(&self, facts: &Facts, mut archive: ArchiveFacts) -> Result<LossPlan, Objection> {
        if let ArchiveFacts::Read { successors, .. } = &mut archive {
            successors.retain(|it| Some(it.id) != self.new_timeline);
        }
        Facts { archive, ..facts.clone() }.plan()
    }

    fn current(&self) -> ArchiveFacts {
        let (Some(store), ArchiveFacts::Read { own, .. }) = (&self.store, &self.first) else {
            return self.first.clone();
        };
        let mut current = read(store, own.id).unwrap_or_else(ArchiveFacts::Unreadable);
        let has_grown = |now: &&ArchivedTimeline| {
            let before = timelines(&self.first).find(|it| it.id == now.id);
            now.newest_chunks.iter().any(|(partition, chunk)| {
                (self.watched.is_empty() || self.watched.contains(partition))
                    && before.and_then(|it| it.newest_chunks.get(partition)) != Some(chunk)
            })
        };
        let grown = timelines(&current).filter(has_grown);
        let grown = Vec::from_iter(grown.map(|it| it.id));
        if let ArchiveFacts::Read { growing, .. } = &mut current {
            *growing = grown;
        }
        current
    }
}

fn read(store: &Arc<dyn ObjectStore>, timeline: TimelineId) -> Result<ArchiveFacts, Fault> {
    let own = ArchivedTimeline::read(store, timeline)?;
    if !own.has_begun() {
        let detail = format!(
            "it lacks the timeline {timeline}; check the URL, unless the cluster is a copy"
        );
        return Err(Fault::new(FaultKind::Archive, "read", "the archive", detail));
    }
    Ok(ArchiveFacts::Read {
        own,
        successors: lineage::successors(store, timeline)?,
        growing: Vec::new(),
    })
}

fn timelines(facts: &ArchiveFacts) -> impl Iterator<Item = &ArchivedTimeline> {
    let read = match facts {
        ArchiveFacts::Read { own, successors, .. } => Some([own].into_iter().chain(successors)),
        ArchiveFacts::Absent
        | ArchiveFacts::Unnamed
        | ArchiveFacts::Ignored
        | ArchiveFacts::Unreadable(_) => None,
    };
    read.into_iter().flatten()
}

/// Returns the nodes in the setting `peers` that serve a timeline, because an idle cluster uploads
/// nothing.
pub(crate) fn running_peers(
    schema: &Schema,
    settings: &Settings,
    timeline: TimelineId,
) -> Vec<RunningNode> {
    let ask = |at: Address| {
        let statuses = Operator::new(schema, settings, at.clone()).statuses().ok()?;
        let is_original = statuses[0].cluster.starts_with(&timeline.to_string());
        (is_original && !statuses[0].is_fenced).then(|| running_node((at, statuses)))
    };
    std::thread::scope(|scope| {
        let asked = Vec::from_iter(
            settings.peers().map(|it| scope.spawn(|| ask(Address::peer(it.to_owned())))),
        );
        asked.into_iter().filter_map(|it| it.join().ok()?).collect()
    })
}

/// Describes a node by the status of each partition.
pub(crate) fn running_node((at, statuses): (Address, Vec<ClusterStatus>)) -> RunningNode {
    RunningNode {
        address: at.to_string(),
        has_leader: statuses.iter().map(|it| it.leader.is_some()).collect(),
        is_placed: statuses[0].is_placed,
    }
}
