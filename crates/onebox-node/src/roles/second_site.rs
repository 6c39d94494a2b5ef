//! Runs a second site, which follows a cluster and serves reads, and promotes it to a cluster.
//!
//! [`onebox_replica::copies::second_site`] and [`onebox_replica::copies::second_site::promotion`]
//! make the decisions. Invariant: the file `following` keeps nodes out of the directory until a
//! promotion is complete.

mod backend;

use std::fs::{self, File};
use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox_gateway::{Page, Pending, Tls, erased};
use onebox_replica::archive::Descriptor;
use onebox_replica::capabilities::placement::vacancy;
use onebox_replica::copies::restore::RestoredPartition;
pub use onebox_replica::copies::second_site::promotion::DataLoss;
use onebox_replica::copies::second_site::promotion::{Takeover, take_over};
use onebox_replica::copies::second_site::{Follower, Primary, convert_to_replica};
use onebox_replica::{
    Bootstrap, EndedTimeline, Input, Origin, PartitionCommand, PeerId, Replica, ReplicaConfig,
    StopReason, TimelineId,
};
use onebox_service::{Fault, Service};
use onebox_store::log::LogOptions;
use onebox_store::{Disk, LogIndex};
use serde::{Deserialize, Serialize};
use tokio::sync::{oneshot, watch};

use self::backend::{Copies, Published, SiteBackend};
use crate::admin::leaders::Leaders;
use crate::admin::{Address, UrlAccess};
use crate::directory::directory_lock::{DirectoryLock, FOLLOWING};
use crate::directory::folder::Folder;
use crate::directory::keyring::Keyring;
use crate::directory::partition_count::{PartitionCount, own_folder, remove_folder};
use crate::directory::{identity, partition_count};
use crate::machine::clocks::Clocks;
use crate::peers::network_threads::network_runtime;
use crate::routing::clients::{ClientPort, client_access, listen};
use crate::startup::cluster;
use crate::startup::opening::{PROGRESS_INTERVAL, replica_config};
use crate::tools::added_partitions::{self, Mentioned};
use crate::tools::archive::{ClusterArchive, Progress};
use crate::tools::consistent_cut::{CutPlan, Inconsistency, cluster_of};
use crate::tools::offline_replica::OfflineReplica;
use crate::{Exit, Settings, StartError, archive_store};

/// The longest interval between two reads of the archive, in milliseconds.
const ARCHIVE_POLL_MS_MAX: u64 = 1_000;

/// The cluster to follow.
#[derive(Debug, Clone)]
pub struct Source {
    /// The URL of its archive.
    pub archive: String,
    /// Its timeline. `None` selects the one of the last start, or the only one.
    pub timeline: Option<TimelineId>,
    /// Peer addresses or URLs of its nodes. May be empty.
    pub primary: Vec<String>,
    /// The token for these URLs. The data directory does not store it.
    pub access: UrlAccess,
}

/// The content of the file `following`.
#[derive(Default, Serialize, Deserialize)]
struct Site {
    archive: String,
    primary: Vec<String>,
    timeline: u32,
    /// The number of home partitions.
    partitions: u32,
    /// The number of added partitions that the site follows.
    #[serde(default)]
    added: u32,
    /// The last entry of each partition, once a promotion cannot be abandoned anymore.
    promoted_after: Vec<u64>,
    /// The report of that promotion.
    report: String,
}

/// Follows a cluster and serves reads until `stop` completes.
/// The first poll of `stop` comes after the copies are opened, and before the port is.
///
/// # Errors
/// The second site could not start.
pub fn follow(
    service: &Arc<dyn Service>,
    settings: &Settings,
    source: Source,
    pages: Vec<Page>,
    mut stop: Pending<()>,
) -> Result<Exit, StartError> {
    settings.check()?;
    let (gateway, authentication) = client_access(settings, &**service)?;
    let (tls, runtime) = (Tls::read(&gateway)?, network_runtime(settings)?);
    Folder::open(&settings.data)?;
    let lock = DirectoryLock::acquire_second_site(&settings.data, "following")?;
    let primary = addresses(&source.primary, &source.access)?;
    let mut site = Site::select(service, &settings.data, source)?;
    let mut followers = site.open(service, settings)?;
    let first = |follower| Published::of(follower, None).map(watch::channel);
    let (senders, receivers): (Vec<_>, Vec<_>) =
        followers.iter_mut().map(first).collect::<Result<_, _>>()?;
    let timeline = TimelineId(site.timeline);
    let (list, receivers) = watch::channel(receivers);
    let backend = SiteBackend::new(
        service,
        settings,
        (timeline, site.partitions),
        receivers,
        authentication,
        pages,
    );
    let leaders = Leaders::new(service.schema(), "second site", settings, timeline, primary)?;
    runtime.spawn(erased::task(backend.follow_pushes()));
    let (ended, end) = oneshot::channel();
    let (own_service, own_settings) = (Arc::clone(service), settings.clone());
    // The thread ends with the process. Its entries are durable, so a stop does not wait for it.
    std::thread::spawn(move || {
        let _lock = lock;
        let grow = |followers: &mut _| site.follow_added(&own_service, &own_settings, followers);
        let _ =
            ended.send(keep_following(followers, leaders, (senders, list), &own_settings, grow));
    });
    let exit = erased::block_on(&runtime, async {
        let (listener, address) = tokio::select! {
            biased;
            () = &mut stop => return Ok(Exit::Stopped),
            listening = listen(settings.listen) => listening?,
        };
        let (close, serving) =
            ClientPort::Own(listener).serve_backend(Arc::new(backend), gateway, tls)?;
        tracing::info!(%address, %timeline, "serving {} as a second site", service.schema().name);
        let exit = tokio::select! {
            () = stop => Exit::Stopped,
            end = end => match end {
                Ok(Ok(())) => Exit::Stopped,
                Ok(Err(fault)) => Exit::Failed(StopReason::Fault(fault)),
                Err(_) => Exit::Panicked { thread: "follower" },
            },
        };
        drop(close);
        let drain_timeout = Duration::from_millis(settings.gateway.drain_ms_max);
        let _ = tokio::time::timeout(drain_timeout, serving).await;
        Ok(exit)
    });
    runtime.shutdown_timeout(Duration::from_secs(1));
    exit
}

/// Steps all partitions in turn, until the backend is dropped.
fn keep_following(
    mut followers: Vec<Follower>,
    mut leaders: Leaders,
    (mut senders, list): (Vec<watch::Sender<Published>>, watch::Sender<Copies>),
    settings: &Settings,
    mut grow: impl FnMut(&mut Vec<Follower>) -> Result<(), StartError>,
) -> Result<(), Fault> {
    let clocks = Clocks::start();
    let mut due = vec![Instant::now(); followers.len()];
    let mut grow_at = Instant::now();
    while !list.is_closed() {
        if Instant::now() >= grow_at
            && let Err(error) = grow(&mut followers)
        {
            tracing::warn!(%error, "cannot follow an added partition yet");
            grow_at = Instant::now() + PROGRESS_INTERVAL;
        }
        for added in &mut followers[senders.len()..] {
            let (sender, receiver) = watch::channel(Published::of(added, None)?);
            senders.push(sender);
            list.send_modify(|list| list.push(receiver));
            due.push(Instant::now());
        }
        let partition = (0..due.len()).min_by_key(|at| due[*at]).expect("there is a partition");
        std::thread::sleep(due[partition].saturating_duration_since(Instant::now()));
        let (follower, sender) = (&mut followers[partition], &senders[partition]);
        let has_more = follower.step(clocks.read().wall, &mut leaders)?;
        let mut published = Published::of(follower, Some(&sender.borrow()))?;
        if follower.growth()?.partitions() as usize > senders.len() {
            published.keep_age_of(&sender.borrow());
        }
        let source = published.source();
        if sender.send_replace(published).source() != source {
            tracing::info!(partition, "{source}");
        }
        let pause_ms = match follower.lag().primary_error {
            _ if has_more => 0,
            None if !follower.lag().is_disk_low => settings.heartbeat_ms,
            None | Some(_) => settings.archive_interval_ms.clamp(1, ARCHIVE_POLL_MS_MAX),
        };
        due[partition] = Instant::now() + Duration::from_millis(pause_ms);
    }
    Ok(())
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
) -> Result<String, StartError> {
    let (data, shown) = (&settings.data, settings.data.display());
    let _lock = DirectoryLock::acquire_second_site(data, "promoting")?;
    let site = Site::read(data)?;
    let mut site = site.ok_or_else(|| format!("{shown} is empty; run `serve --follow` first"))?;
    let id = TimelineId(site.timeline);
    if site.promoted_after.is_empty() {
        let primary = addresses(if primary.is_empty() { &site.primary } else { primary }, access)?;
        let mut leaders = Leaders::new(service.schema(), "second site", settings, id, primary)?;
        let mut followers = site.open(service, settings)?;
        let Takeover { is_ready, is_complete, report } =
            site.take_over(service, settings, (&mut followers, &mut leaders), loss)?;
        if !is_ready {
            return Err(StartError::Other(format!(
                "cannot promote {shown} without a possible loss of acknowledged writes\n{report}\
                 If the primary was unreachable, repeat the command later. To accept the loss, \
                 add --allow-data-loss"
            )));
        }
        let inconsistency = if is_complete { Inconsistency::Allowed } else { inconsistency };
        let losses = site.close(service, settings, followers, inconsistency)?;
        site.report = report + &losses;
        site.write(data)?;
    }
    let keyring = Keyring::open(service.schema(), settings)?;
    let (mut ties, mut mentioned) = (Vec::new(), Mentioned::default());
    let open = |partition| -> Result<_, StartError> {
        let (disk, config) = site.partition(settings, &keyring, partition)?;
        let config = ReplicaConfig { origin: Origin::of(partition, site.partitions), ..config };
        let opened = Replica::open(&disk, Arc::clone(service), config)?;
        Ok(OfflineReplica::start(opened, disk)?)
    };
    for (partition, last) in (0..).zip(&site.promoted_after) {
        site.install_cut(data, partition)?;
        let (disk, config) = site.partition(settings, &keyring, partition)?;
        let options = LogOptions { segment_bytes: config.segment_bytes, node: config.node };
        convert_to_replica(&disk, options)?;
        let mut replica = open(partition)?;
        mentioned = mentioned.with(&replica)?;
        let ended = EndedTimeline { id, last: LogIndex(*last) };
        replica.execute(|token| Input::command(token, PartitionCommand::BeginTimeline(ended)))?;
        ties.push(replica.ties()?);
        replica.finish()?;
    }
    // A failed attempt to follow the next partition may have left files.
    remove_folder(&own_folder(data, site.count().all))?;
    let open = |partition| open(partition).map_err(|error| error.to_string());
    let warnings = added_partitions::reconcile(data, site.count(), mentioned, open)?;
    site.report += &warnings;
    site.report += &CutPlan::uncut(vec![cluster_of(&**service, site.count())]).check(&ties)?;
    cluster::create_restored(data, identity::node_id(data)?)?;
    identity::set_initialized(data)?;
    let removed = fs::remove_file(data.join(FOLLOWING)).and_then(|()| File::open(data)?.sync_all());
    removed.map_err(|error| format!("cannot complete {shown}: {error}"))?;
    Ok(format!("{}The node needs the setting archive = {:?}\n", site.report, site.archive))
}

fn addresses(primary: &[String], access: &UrlAccess) -> Result<Vec<Address>, String> {
    let parse = |at: &String| match Address::is_url(at) {
        true => Address::parse(at, access),
        false => Ok(Address::peer(at)),
    };
    primary.iter().map(parse).collect()
}

impl Site {
    /// Records the source of a start. The first start selects the timeline.
    fn select(service: &Arc<dyn Service>, data: &Path, source: Source) -> Result<Site, String> {
        let (Source { archive, timeline, primary, .. }, shown) = (source, data.display());
        archive_store::open_store(&archive)?;
        let site = match Site::read(data)? {
            Some(site) => site,
            None => {
                let found = ClusterArchive::open(service.schema(), &archive, timeline)?;
                let partitions = found.count().homes;
                Site { timeline: found.timeline.0, partitions, ..Site::default() }
            }
        };
        if !site.promoted_after.is_empty() {
            return Err(format!("the promotion of {shown} was interrupted; run `promote` again"));
        }
        let followed = TimelineId(site.timeline);
        if timeline.is_some_and(|timeline| timeline != followed) {
            return Err(format!("{shown} follows timeline {followed}; use an empty --data"));
        }
        let site = Site { archive, primary, ..site };
        site.write(data).map(|()| site)
    }

    fn read(data: &Path) -> Result<Option<Site>, String> {
        let path = data.join(FOLLOWING);
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => read.map_err(|error| format!("cannot read {}: {error}", path.display())),
        }
    }

    fn write(&self, data: &Path) -> Result<(), String> {
        let text = serde_json::to_string(self).expect("strings and numbers can be encoded");
        identity::write_durably(data, FOLLOWING, &text)
            .map_err(|error| format!("cannot write to {}: {error}", data.display()))
    }

    fn count(&self) -> PartitionCount {
        PartitionCount { homes: self.partitions, all: self.partitions + self.added }
    }

    fn open(
        &self,
        service: &Arc<dyn Service>,
        settings: &Settings,
    ) -> Result<Vec<Follower>, StartError> {
        identity::check_schema(&settings.data, service.schema())?;
        partition_count::read_or_set_count(&settings.data, self.partitions, None)?;
        self.open_range(service, settings, 0..self.count().all)
    }

    /// Opens the partitions that the cluster has added, by the entries of the first one. Each must have
    /// begun its archive.
    fn follow_added(
        &mut self,
        service: &Arc<dyn Service>,
        settings: &Settings,
        followers: &mut Vec<Follower>,
    ) -> Result<(), StartError> {
        for next in followers.len() as u32..followers[0].growth()?.partitions() {
            followers.extend(self.open_range(service, settings, next..next + 1)?);
            self.added += 1;
            self.write(&settings.data)?;
        }
        Ok(())
    }

    /// Like [`take_over`], also for the partitions that only the last entries reveal.
    fn take_over(
        &mut self,
        service: &Arc<dyn Service>,
        settings: &Settings,
        (followers, leaders): (&mut Vec<Follower>, &mut Leaders),
        loss: DataLoss,
    ) -> Result<Takeover, StartError> {
        loop {
            let (mut takeover, known) = (take_over(followers, leaders, loss)?, followers.len());
            let added = self.follow_added(service, settings, followers);
            if followers.len() == known {
                if let Err(error) = added {
                    takeover.report +=
                        &format!("cannot follow the added partitions from {known} on: {error}\n");
                    takeover.report +=
                        "  a restore from the archive keeps those that have uploaded\n";
                    let site = PeerId::of(identity::node_id(&settings.data)?);
                    for partition in known as u32..followers[0].growth()?.partitions() {
                        if loss == DataLoss::Allowed
                            && let Err(error) = leaders.fence(partition, site)
                        {
                            takeover.report += &format!(
                                "  partition {partition} is NOT fenced, so keep the primary stopped: {error}\n"
                            );
                        }
                    }
                    (takeover.is_ready, takeover.is_complete) = (loss == DataLoss::Allowed, false);
                }
                return Ok(takeover);
            }
        }
    }

    fn open_range(
        &self,
        service: &Arc<dyn Service>,
        settings: &Settings,
        partitions: Range<u32>,
    ) -> Result<Vec<Follower>, StartError> {
        let (store, name) = (archive_store::open_store(&self.archive)?, service.schema().service);
        let keyring = Keyring::open(service.schema(), settings)?;
        let mut logged_at = Instant::now();
        let open = |partition| {
            let descriptor =
                Descriptor::new(name, TimelineId(self.timeline), partition, self.partitions);
            let archive = archive_store::config(settings, &store, descriptor);
            let (disk, config) = self.partition(settings, &keyring, partition)?;
            let progress = &mut |progress| {
                if let Progress::Rows(rows, total) = progress
                    && logged_at.elapsed() >= PROGRESS_INTERVAL
                {
                    logged_at = Instant::now();
                    tracing::info!(partition, rows, total, "reading archived rows");
                }
            };
            Ok(Follower::open(archive, disk, service, &config, progress)?)
        };
        partitions.map(open).collect()
    }

    /// Selects the last entry of each partition. A partition that must give up entries is copied to
    /// another folder, so that an interrupted promotion still has all of them. Describes the losses.
    fn close(
        &mut self,
        service: &Arc<dyn Service>,
        settings: &Settings,
        followers: Vec<Follower>,
        inconsistency: Inconsistency,
    ) -> Result<String, StartError> {
        let has_several = followers.len() > 1 || followers[0].growth()?.partitions() > 1;
        let needs_cut = inconsistency != Inconsistency::Allowed && has_several;
        let mut copies =
            Vec::from_iter(followers.iter().filter(|_| needs_cut).map(Follower::survivor));
        let clusters = vec![cluster_of(&**service, self.count())];
        let plan = CutPlan::find(clusters, inconsistency, &mut copies, &mut |_, _, _| {})?;
        let (keyring, mut copies) =
            (Keyring::open(service.schema(), settings)?, copies.into_iter());
        for (partition, follower) in (0..).zip(followers) {
            let folder = cut_folder(&settings.data, partition);
            remove_folder(&folder)?;
            let last = plan.last(partition as usize).filter(|it| *it < follower.position().index);
            let last = match copies.next().zip(last) {
                Some((mut copy, last)) => {
                    let node = identity::node_id(&settings.data)?;
                    let options = LogOptions { segment_bytes: settings.segment_bytes, node };
                    let disk = Folder::of_partition(&folder, &keyring, partition)?;
                    copy.give_up_after(last);
                    copy.copy_to(RestoredPartition::new(disk, options), &mut |_, _| {})?
                }
                None => follower.close()?,
            };
            self.promoted_after.push(last.0);
        }
        Ok(plan.losses())
    }

    /// Replaces the folder of a partition by its copy, if [`Site::close`] has made one.
    fn install_cut(&self, data: &Path, partition: u32) -> Result<(), String> {
        let (cut, folder) = (cut_folder(data, partition), own_folder(data, partition));
        if !cut.exists() {
            return Ok(());
        }
        if (partition, self.partitions) == (0, 1) {
            // The only home partition shares the directory with the files of the node.
            vacancy::vacate(&Folder::existing(data), LogIndex(0)).map_err(|it| it.to_string())?;
        }
        remove_folder(&folder)?;
        let renamed = fs::rename(&cut, &folder).and_then(|()| File::open(data)?.sync_all());
        renamed.map_err(|error| format!("cannot rename {}: {error}", cut.display()))
    }

    fn partition(
        &self,
        settings: &Settings,
        keyring: &Keyring,
        partition: u32,
    ) -> Result<(Arc<dyn Disk>, ReplicaConfig), StartError> {
        let (node, count) = (identity::node_id(&settings.data)?, self.count().all);
        let folder = partition_count::folder_of(&settings.data, partition, self.partitions);
        let disk = Folder::of_partition(&folder, keyring, partition)?;
        let seed = u64::from_le_bytes(identity::entropy()?);
        Ok((disk, replica_config(settings, node, Bootstrap::Single, seed, count)?))
    }
}

fn cut_folder(data: &Path, partition: u32) -> PathBuf {
    data.join(format!("cut-{partition}"))
}
