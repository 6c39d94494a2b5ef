//! Runs a second site, which follows a cluster and serves reads, and promotes it to a cluster.
//!
//! [`onebox_copies::second_site`] and [`onebox_copies::second_site::promotion`]
//! make the decisions. Invariant: the file `following` keeps nodes out of the directory until a
//! promotion is complete.

mod backend;
mod promotion;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox_copies::second_site::Follower;
pub use onebox_copies::second_site::promotion::DataLoss;
use onebox_gateway::{Page, Pending, Tls, erased};
use onebox_node::admin::{Address, UrlAccess};
use onebox_node::directory::directory_lock::DirectoryLock;
use onebox_node::directory::folder::Folder;
use onebox_node::machine::clocks::Clocks;
use onebox_node::peers::network_threads::network_runtime;
use onebox_node::routing::clients::{ClientPort, client_access, listen};
use onebox_node::startup::opening::PROGRESS_INTERVAL;
use onebox_node::{Exit, Settings, StartError, archive_store};
use onebox_replica::{StopReason, TimelineId};
use onebox_service::{Fault, Service};
use tokio::sync::{oneshot, watch};

use self::backend::{Copies, Published, SiteBackend};
pub use self::promotion::promote;
use crate::archive::ClusterArchive;
use crate::leaders::Leaders;
use crate::site::Site;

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
    let mut site = select_site(service, &settings.data, source)?;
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

fn addresses(primary: &[String], access: &UrlAccess) -> Result<Vec<Address>, String> {
    let parse = |at: &String| match Address::is_url(at) {
        true => Address::parse(at, access),
        false => Ok(Address::peer(at)),
    };
    primary.iter().map(parse).collect()
}

/// Records the source of a start. The first start selects the timeline.
fn select_site(service: &Arc<dyn Service>, data: &Path, source: Source) -> Result<Site, String> {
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
    site.require_following(data)?;
    let followed = TimelineId(site.timeline);
    if timeline.is_some_and(|timeline| timeline != followed) {
        return Err(format!("{shown} follows timeline {followed}; use an empty --data"));
    }
    let site = Site { archive, primary, ..site };
    site.write(data).map(|()| site)
}
