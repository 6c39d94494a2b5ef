//! Creates a new cluster from the surviving nodes after the permanent loss of a majority, or to set
//! log time back.
//!
//! [`RecoveryPlan::new`] compares the survivors and changes nothing. The operator decides, then
//! [`RecoveryPlan::run`] copies the most complete data to a new directory.

mod survivors;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_copies::pipeline::{Candidates, Damage, Error, Inconsistency, Observer, Plan, Purpose};
use onebox_node::access::client_ids::timeline_of;
use onebox_node::admin::Address;
use onebox_node::directory::directory_lock::{DirectoryLock, FOLLOWING};
use onebox_node::directory::keyring::Keyring;
use onebox_node::directory::partition_count::PartitionCount;
use onebox_node::settings::Settings;
use onebox_replica::TimelineId;
use onebox_replica::loss::{Facts, LossPlan, PartitionFacts, Verb};
use onebox_service::{Service, Time};
use onebox_store::LogIndex;

use self::survivors::Survivors;
use super::content;
use crate::archive::{Announce, ArchiveSurvey, Consent, open_begun};
use crate::new_data::{self, NewNode, cluster_of};
use crate::site::Site;

/// The reason for a new cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecoveryReason {
    /// The survivors are a minority. Acknowledged writes may be lost.
    MajorityLost,
    /// Log time must return to this machine's clock. The survivors must be a majority, so that the
    /// most complete log has all acknowledged writes.
    LogTimeAhead,
}

/// The sources of a recovery besides the archive, and the losses that the operator accepts.
#[derive(Debug, Clone, Copy)]
pub struct RecoveryOptions<'a> {
    /// The reason.
    pub reason: RecoveryReason,
    /// The data directories of stopped nodes and second sites.
    pub stopped: &'a [PathBuf],
    /// The nodes that run.
    pub running: &'a [Address],
    /// Backup files.
    pub backups: &'a [PathBuf],
    /// Decides about the cut.
    pub inconsistency: Inconsistency,
    /// Decides about damaged sources.
    pub damage: Damage,
    /// Decides about the archive and its other timelines.
    pub consent: Consent,
    /// The data directory of the new node.
    pub to: &'a Path,
}

/// What a recovery would do. It holds the locks of the data directories.
pub struct RecoveryPlan {
    reason: RecoveryReason,
    plan: Plan<'static>,
    count: PartitionCount,
    facts: Facts,
    survey: ArchiveSurvey,
    to: PathBuf,
    survivors: Survivors,
    _sites: Vec<DirectoryLock>,
    /// The partitions, in order.
    pub partitions: Vec<PartitionPlan>,
}

/// What a recovery would do with a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionPlan {
    /// The name of the source with the most complete log.
    pub source: String,
    /// The faults of the damaged sources.
    pub damaged: Vec<String>,
    /// The archive continues that log.
    pub ends_in_archive: bool,
    /// The last entry of that log, or of the archive.
    pub last: u64,
    /// The last entry that is known to be committed. The entries after it are kept.
    pub committed: u64,
    /// A log time, in microseconds since 1970, up to which nothing is lost.
    pub complete_until: u64,
    /// The first entry that the survivor still has. Older events are lost.
    pub events_from: u64,
    /// The voters that are not among the survivors.
    pub lost: Vec<u64>,
    /// A second site has fenced the partition. The new cluster has no fence.
    pub is_fenced: bool,
}

impl RecoveryPlan {
    /// Verifies and compares all sources.
    ///
    /// # Errors
    /// A source cannot be read, they belong to different clusters, the cluster does not need a
    /// recovery, or a running node has the most complete log.
    pub fn new(
        service: &Arc<dyn Service>,
        settings: &Settings,
        options: RecoveryOptions<'_>,
        progress: Observer<'_>,
    ) -> Result<RecoveryPlan, Error> {
        let RecoveryOptions {
            reason,
            stopped,
            running,
            backups,
            inconsistency,
            damage,
            consent,
            to,
        } = options;
        new_data::require_empty(to)?;
        let (sites, nodes): (Vec<_>, Vec<_>) =
            stopped.iter().partition(|it| it.join(FOLLOWING).exists());
        let mut survivors = Survivors::open(service.schema(), settings, &nodes, running)?;
        let voters =
            Vec::from_iter((0..survivors.count.all as usize).map(|it| survivors.voters(it)));
        let verb = match reason {
            RecoveryReason::MajorityLost => Verb::Recover,
            RecoveryReason::LogTimeAhead => Verb::ResetTime,
        };
        let mut facts = Facts { accepts_loss: consent.accepts_loss, ..Facts::new(verb) };
        facts.running = survivors.responding(service.schema(), settings);
        for (number, voters) in (0..).zip(&voters) {
            let survivors = voters.survivors;
            facts.partitions.push(PartitionFacts {
                number,
                survivors,
                ..PartitionFacts::default()
            });
        }
        let timeline = timeline_of(survivors.cluster);
        let is_recorded = !sites.is_empty() || survivors.record_archive();
        let survey = ArchiveSurvey::of_settings(settings, timeline, consent, is_recorded);
        facts.later_archive = survey.later_archive(survivors.archive_urls());
        survey.check(&facts)?;
        survivors.require_best_logs()?;

        let keyring = Keyring::open(service.schema(), settings)?;
        let mut gathered =
            Gathered { service, settings, keyring, timeline, partitions: Vec::new() };
        (0..voters.len()).for_each(|it| gathered.of(it).survivors = survivors.take(it));
        let sites = sites.into_iter().map(|it| gathered.add_site(it)).collect::<Result<_, _>>()?;
        backups.iter().try_for_each(|it| gathered.add_backup(it))?;
        // A majority has all acknowledged writes, and needs no further source.
        if reason == RecoveryReason::MajorityLost {
            for (partition, archive) in open_begun(&survey, timeline)? {
                gathered.of(partition as usize).archive = Some(archive);
            }
        }

        let mut sources = Vec::new();
        let mut partitions = Vec::new();
        for (number, candidates) in gathered.partitions.into_iter().enumerate() {
            let is_fenced = candidates.is_fenced()?;
            let (chosen, damaged) = candidates.choose(damage)?;
            partitions.push(PartitionPlan {
                source: chosen.name,
                damaged,
                ends_in_archive: chosen.ends_in_archive,
                last: chosen.end.index.0,
                committed: chosen.source.last_committed().min(chosen.end.index).0,
                complete_until: chosen.complete_until.0,
                events_from: chosen.events_from.0,
                lost: voters.get(number).map(|it| it.lost.clone()).unwrap_or_default(),
                is_fenced,
            });
            sources.push(chosen.source);
        }
        let count = PartitionCount { all: sources.len() as u32, ..survivors.count };
        let plan =
            Plan::new(vec![cluster_of(&**service, count)], sources, inconsistency).cut(progress)?;
        let earliest = partitions.iter().map(|it| it.complete_until).min().unwrap_or(0);
        for (number, it) in partitions.iter_mut().enumerate() {
            if let Some(LogIndex(last)) = plan.last(number).filter(|last| last.0 < it.last) {
                (it.committed, it.complete_until) = (it.committed.min(last), earliest);
            }
        }
        facts.partitions.resize_with(partitions.len(), PartitionFacts::default);
        for (number, (facts, it)) in facts.partitions.iter_mut().zip(&partitions).enumerate() {
            facts.number = number as u32;
            facts.kept = Some(
                plan.last(number).map_or(LogIndex(it.last), |last| last.min(LogIndex(it.last))),
            );
            facts.complete_until = (verb == Verb::Recover).then_some(Time(it.complete_until));
        }
        let to = to.to_owned();
        Ok(RecoveryPlan {
            reason,
            plan,
            count,
            facts,
            survey,
            to,
            survivors,
            _sites: sites,
            partitions,
        })
    }

    /// Announces what the recovery keeps, loses and fences.
    ///
    /// # Errors
    /// The old cluster still runs, or the operator has not accepted a loss.
    pub fn decide(&self, announce: Announce<'_>) -> Result<LossPlan, Error> {
        Ok(self.survey.plan(&self.facts, announce)?)
    }

    /// Describes the writes that the survivors have, and that the recovery gives up because their
    /// causes in other partitions are lost.
    pub fn report(&self) -> String {
        self.plan.report()
    }

    /// Creates the data directory of the new cluster. The sources stay as they are. Returns a report.
    ///
    /// # Errors
    /// The directory is not empty or cannot be written, or the old cluster cannot be fenced.
    pub fn run(
        self,
        service: &Arc<dyn Service>,
        settings: &Settings,
        decided: &LossPlan,
        progress: Observer<'_>,
    ) -> Result<String, Error> {
        let RecoveryPlan { reason, plan, count, facts, survey, to, survivors, .. } = self;
        let ended = timeline_of(survivors.cluster);
        let purpose = match reason {
            RecoveryReason::MajorityLost => Purpose::Continue(ended),
            RecoveryReason::LogTimeAhead => Purpose::ResetTime(ended),
        };
        let (data, is_copy) = (&to, decided.is_copy);
        let directories =
            vec![NewNode { service, settings, data, count, purpose, is_copy }.create(None)?];
        let copied = new_data::copy(plan, &directories, progress)?;
        let mut unfenced = is_copy.then(|| survey.lack());
        let report = new_data::complete(&copied, directories, &mut |_, successor| {
            if reason == RecoveryReason::LogTimeAhead {
                survivors.require_no_write(service.schema(), settings)?;
            }
            match survey.fence(&facts, count.all, successor) {
                // The operator has stopped this majority, so a failing store need not stop the command.
                Err(Error::Other(why)) if reason == RecoveryReason::LogTimeAhead => {
                    unfenced = Some(why)
                }
                fenced => fenced?,
            }
            Ok(())
        })?;
        Ok(match unfenced {
            None => report + "The archive has a fence for the old cluster.\n",
            Some(reason) => format!("{report}The old cluster is NOT fenced: {reason}\n"),
        })
    }
}

/// The copies of all partitions that any source has.
struct Gathered<'a> {
    service: &'a Arc<dyn Service>,
    settings: &'a Settings,
    keyring: Keyring,
    timeline: TimelineId,
    partitions: Vec<Candidates>,
}

impl Gathered<'_> {
    fn of(&mut self, partition: usize) -> &mut Candidates {
        for next in self.partitions.len() as u32..=partition as u32 {
            self.partitions.push(Candidates::new(next, self.keyring.keys(next)));
        }
        &mut self.partitions[partition]
    }

    fn add_backup(&mut self, file: &Path) -> Result<(), Error> {
        let (summary, copies) =
            content::verify(self.service.schema(), &self.keyring, file, &mut |_, _| {})?;
        self.check_timeline(file, summary.timeline(file)?)?;
        for (partition, copy) in copies.into_iter().enumerate() {
            self.of(partition).backups.push(copy.into_candidate(file.display().to_string())?);
        }
        Ok(())
    }

    fn add_site(&mut self, data: &Path) -> Result<DirectoryLock, Error> {
        let lock = DirectoryLock::acquire_second_site(data, "recovering the cluster")?;
        let site = Site::read(data)?.unwrap_or_default();
        site.require_following(data)?;
        self.check_timeline(data, TimelineId(site.timeline))?;
        let settings = Settings { data: data.to_owned(), ..self.settings.clone() };
        let followers =
            site.open(self.service, &settings).map_err(|it| format!("{}: {it}", data.display()))?;
        for (partition, follower) in followers.iter().enumerate() {
            self.of(partition)
                .survivors
                .push((data.display().to_string(), Ok(follower.survivor())));
        }
        Ok(lock)
    }

    fn check_timeline(&self, source: &Path, found: TimelineId) -> Result<(), Error> {
        if found == self.timeline {
            return Ok(());
        }
        Err(Error::Other(format!(
            "{} is a copy of timeline {found}, and the survivors are of {}; omit it",
            source.display(),
            self.timeline
        )))
    }
}
