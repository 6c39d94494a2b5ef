//! Turns the directory of a second site into that of a cluster, with the
//! [pipeline](onebox_copies::pipeline).
//!
//! Invariant: a partition that must give up entries is copied to another folder, so the site has all of
//! them until the file `following` states the ends.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_copies::pipeline::{Copied, Error, Inconsistency, Plan, Purpose, SiteCopy, Source};
use onebox_copies::second_site::promotion::{DataLoss, Takeover, prepare};
use onebox_copies::second_site::{Follower, Primary};
use onebox_node::access::client_ids::timeline_of;
use onebox_node::admin::UrlAccess;
use onebox_node::directory::directory_lock::{DirectoryLock, FOLLOWING};
use onebox_node::directory::folder::Folder;
use onebox_node::directory::identity;
use onebox_node::directory::keyring::Keyring;
use onebox_node::directory::partition_count::{own_folder, remove_folder};
use onebox_node::{Settings, StartError};
use onebox_replica::capabilities::placement::vacancy;
use onebox_replica::loss::{Facts, Objection, Verb};
use onebox_replica::{PeerId, TimelineId};
use onebox_service::Service;
use onebox_store::LogIndex;

use super::addresses;
use crate::archive::{Announce, ArchiveSurvey, Consent};
use crate::leaders::Leaders;
use crate::new_data::{Folders, NewNode, cluster_of};
use crate::site::Site;

struct Promotion<'a> {
    service: &'a Arc<dyn Service>,
    settings: &'a Settings,
    site: Site,
    loss: DataLoss,
    inconsistency: Inconsistency,
    survey: ArchiveSurvey,
    /// Without the partitions.
    facts: Facts,
}

/// Turns the directory of a stopped second site into that of a cluster with one node. Addresses in
/// `primary` replace those of the last start. Returns a report for the operator.
///
/// # Errors
/// Writes may be lost and `loss` forbids it, or the directory cannot be used. The call can be
/// repeated.
pub fn promote(
    service: &Arc<dyn Service>,
    settings: &Settings,
    (primary, access): (&[String], &UrlAccess),
    (loss, inconsistency): (DataLoss, Inconsistency),
    announce: Announce<'_>,
) -> Result<String, StartError> {
    let (data, shown) = (&settings.data, settings.data.display());
    let _lock = DirectoryLock::acquire_second_site(data, "promoting")?;
    let site = Site::read(data)?;
    let site = site.ok_or_else(|| format!("{shown} is empty; run `serve --follow` first"))?;
    let of_site = Settings { archive: site.archive.clone(), ..settings.clone() };
    let timeline = TimelineId(site.timeline);
    let mut survey = ArchiveSurvey::of_settings(&of_site, timeline, Consent::default(), true);
    survey.new_timeline = Some(timeline_of(identity::node_id(data)?));
    let facts = Facts { accepts_loss: loss == DataLoss::Allowed, ..Facts::new(Verb::Promote) };
    // The archive may have moved since the site began to follow. A later step must not fail for this.
    let moved = site.promoted_after.is_empty().then(|| settings.archive.clone());
    let later_archive = survey.later_archive(moved);
    survey.check(&Facts { later_archive, ..facts.clone() }).map_err(String::from)?;
    let mut promotion = Promotion { service, settings, site, loss, inconsistency, survey, facts };
    let site = &promotion.site;
    if site.promoted_after.is_empty() {
        let primary = addresses(if primary.is_empty() { &site.primary } else { primary }, access)?;
        let mut leaders =
            Leaders::new(service.schema(), "second site", settings, timeline, primary)?;
        let mut followers = site.open(service, settings)?;
        let takeover = promotion.take_over(&mut followers, &mut leaders, announce)?;
        if !takeover.is_ready {
            return Err(StartError::Other(format!(
                "cannot promote {shown} without a possible loss of acknowledged writes\n{}{}",
                takeover.report,
                Objection::SiteMayLackWrites
            )));
        }
        promotion.close(followers, takeover).map_err(String::from)?;
    }
    Ok(promotion.complete().map_err(String::from)?)
}

impl Promotion<'_> {
    /// Fences the primary, also in the partitions that only its last entries reveal.
    fn take_over(
        &mut self,
        followers: &mut Vec<Follower>,
        leaders: &mut Leaders,
        announce: Announce<'_>,
    ) -> Result<Takeover, StartError> {
        loop {
            let known = followers.len();
            let prepared = prepare(followers, leaders, self.loss)?;
            // The second attempt reports a lasting failure.
            let _ = self.site.follow_added(self.service, self.settings, followers);
            if followers.len() > known {
                continue;
            }
            if !prepared.may_fence
                && self.loss == DataLoss::Allowed
                && has_several(followers).map_err(String::from)?
            {
                // A site whose partitions cannot fit must not end the primary.
                let copies = followers.iter().map(|it| Box::new(it.survivor()) as Box<dyn Source>);
                self.plan(copies.collect()).cut(&mut |_, _, _| {}).map_err(String::from)?;
            }
            let partitions = followers.iter().map(|it| prepared.facts(it)).collect();
            match self.survey.plan(&Facts { partitions, ..self.facts.clone() }, announce) {
                // In this case, the next step only describes the possible loss.
                Ok(_) | Err(Objection::SiteMayLackWrites) => {}
                Err(objection) => return Err(objection.to_string().into()),
            }
            let mut takeover = prepared.fence(followers, leaders)?;
            let added = self.site.follow_added(self.service, self.settings, followers);
            if followers.len() > known {
                continue;
            }
            if let Err(error) = added {
                takeover.report += &format!(
                    "cannot follow the added partitions from {known} on: {error}\n  a restore from \
                     the archive keeps those that have uploaded\n"
                );
                (takeover.is_ready, takeover.is_complete) = (self.loss == DataLoss::Allowed, false);
                let site = PeerId::of(identity::node_id(&self.settings.data)?);
                for partition in known as u32..followers[0].growth()?.partitions() {
                    if takeover.is_ready
                        && let Err(error) = leaders.fence(partition, site)
                    {
                        takeover.report += &format!(
                            "  partition {partition} is NOT fenced, so keep the primary stopped: {error}\n"
                        );
                    }
                }
            }
            return Ok(takeover);
        }
    }

    fn plan(&self, sources: Vec<Box<dyn Source>>) -> Plan<'static> {
        Plan::new(vec![cluster_of(&**self.service, self.site.count())], sources, self.inconsistency)
    }

    fn folders(&self) -> Result<Folders<'_>, Error> {
        let Promotion { service, settings, site, .. } = self;
        let purpose = Purpose::Continue(TimelineId(site.timeline));
        NewNode {
            service,
            settings,
            data: &settings.data,
            count: site.count(),
            purpose,
            is_copy: false,
        }
        .folders(Keyring::open(service.schema(), settings)?)
    }

    /// Selects and stores the last entry of each partition.
    fn close(&mut self, followers: Vec<Follower>, takeover: Takeover) -> Result<(), Error> {
        let data = &self.settings.data;
        (0..self.site.count().all).try_for_each(|it| remove_folder(&cut_folder(data, it)))?;
        let needs_cut = !takeover.is_complete && has_several(&followers)?;
        let copies =
            followers.into_iter().map(|it| Box::new(SiteCopy::from(it)) as Box<dyn Source>);
        let plan = self.plan(copies.collect());
        let plan = if needs_cut { plan.cut(&mut |_, _, _| {})? } else { plan };
        let mut folders = self.folders()?;
        folders.folder_of = |data, partition, _| cut_folder(data, partition);
        let copied = plan.copy(&[&folders], &mut |_, _, _| {})?;
        self.site.promoted_after = copied.written.iter().map(|it| it.last.index.0).collect();
        self.site.report = takeover.report + &copied.losses();
        self.site.has_loss = !takeover.is_complete;
        Ok(self.site.write(data)?)
    }

    fn complete(&self) -> Result<String, Error> {
        let (site, data) = (&self.site, &self.settings.data);
        (0..site.count().all).try_for_each(|partition| self.install_cut(data, partition))?;
        // A failed attempt to follow the next partition may have left files.
        remove_folder(&own_folder(data, site.count().all))?;
        let ends = site.promoted_after.iter().copied().map(LogIndex);
        let folders = self.folders()?;
        let completed = Copied::earlier(cluster_of(&**self.service, site.count()), ends)
            .complete(&[&folders])?;
        // The primary has its fence, so a failing store must not leave the service without a cluster.
        let successor = identity::node_id(data)?;
        let unfenced = match self.survey.fence(&self.facts, site.count().all, successor) {
            Err(Error::Other(why)) => {
                format!("WARNING: other successors are NOT fenced: {why}\n")
            }
            fenced => fenced.map(|()| String::new())?,
        };
        folders.initialize(completed.partitions[0])?;
        let removed =
            fs::remove_file(data.join(FOLLOWING)).and_then(|()| File::open(data)?.sync_all());
        removed.map_err(|error| format!("cannot complete {}: {error}", data.display()))?;
        let keys = if site.has_loss { &completed.api_keys } else { "" };
        Ok(format!(
            "{}{}{unfenced}{keys}The node needs the setting archive = {:?}\n",
            site.report, completed.warnings, site.archive
        ))
    }

    /// Replaces the folder of a partition by its copy, if [`Promotion::close`] has made one.
    fn install_cut(&self, data: &Path, partition: u32) -> Result<(), String> {
        let (cut, folder) = (cut_folder(data, partition), own_folder(data, partition));
        if !cut.exists() {
            return Ok(());
        }
        if (partition, self.site.partitions) == (0, 1) {
            // The only home partition shares the directory with the files of the node.
            vacancy::vacate(&Folder::existing(data), LogIndex(0)).map_err(|it| it.to_string())?;
        }
        remove_folder(&folder)?;
        let renamed = fs::rename(&cut, &folder).and_then(|()| File::open(data)?.sync_all());
        renamed.map_err(|error| format!("cannot rename {}: {error}", cut.display()))
    }
}

fn has_several(followers: &[Follower]) -> Result<bool, Error> {
    Ok(followers.len() > 1 || followers[0].growth()?.partitions() > 1)
}

fn cut_folder(data: &Path, partition: u32) -> PathBuf {
    data.join(format!("cut-{partition}"))
}
