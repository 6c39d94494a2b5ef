//! Collects what the peers and the archive know about a data directory, before its node leads.
//!
//! Invariant: a source that does not respond only delays the start. A proof that the directory is
//! obsolete is stored, because its source may be down at the next start.

use std::path::Path;
use std::sync::Arc;

use onebox_gateway::erased;
use onebox_replica::archive::{Archive, Descriptor, LogEnd};
use onebox_replica::capabilities::timelines::Fence;
use onebox_replica::succession::{self, Testimony};
use onebox_replica::{Generation, Replica, TimelineId};
use onebox_store::NodeId;
use onebox_store::objects::ObjectStore;

use crate::access::client_ids::timeline_of;
use crate::archive_store;
use crate::directory::identity::{OBSOLETE, is_initialized, write_durably};
use crate::exit::StartError;
use crate::peers::PeerRegistry;
use crate::peers::survey::{SURVEY_TIME_MAX, Survey};
use crate::peers::tls::Security;
use crate::settings::{PARTITIONS_MAX, Settings};
use crate::startup::cluster;

/// A successor that is paused may be a test, so it proves nothing for later starts.
const PAUSED_SUCCESSOR: &str = "a peer runs a restored or recovered copy of this cluster; if that \
    copy is a test, stop it; if it has replaced this cluster, start this node with an empty --data";

#[derive(Default)]
pub(crate) struct Evidence {
    timeline: u32,
    peers: Vec<Testimony>,
    /// The fence of the first partition, which precedes those of the others.
    fence: Option<Fence>,
    /// The last archived entry of each partition.
    archived: Vec<LogEnd>,
    /// The join of this node was interrupted, so the directory has nothing that could be obsolete.
    is_joining: bool,
}

impl Evidence {
    /// Call it before the node listens, so that nodes that start together do not wait for each other.
    pub(super) async fn collect(
        settings: &Settings,
        service: &str,
        node: NodeId,
        store: Option<&Arc<dyn ObjectStore>>,
    ) -> Result<Evidence, String> {
        let data = &settings.data;
        if let Ok(reason) = std::fs::read(data.join(OBSOLETE)) {
            return Err(advice(data, String::from_utf8_lossy(&reason).trim()));
        }
        let cluster = cluster::read(data)?;
        let timeline = timeline_of(cluster.as_ref().map_or(node, |it| it.creator));
        if !is_initialized(data)? {
            let is_joining = cluster.is_some_and(|it| it.joined);
            let peers = if is_joining { ask_peers(settings, service).await? } else { Vec::new() };
            return Ok(Evidence { timeline: timeline.0, peers, is_joining, ..Evidence::default() });
        }
        let (archived, peers, fence) = tokio::join!(
            read_ends(timeline, store),
            ask_peers(settings, service),
            read_fence(settings, timeline, store)
        );
        let evidence =
            Evidence { timeline: timeline.0, peers: peers?, fence, archived, is_joining: false };
        if succession::replaced(&evidence.peers).contains(&timeline.0) {
            let mut successors = evidence.peers.iter().filter(|it| it.ended.contains(&timeline.0));
            if successors.all(|it| it.is_paused) {
                return Err(PAUSED_SUCCESSOR.to_owned());
            }
            return Err(retire(
                data,
                "the cluster of a peer has replaced the cluster of this node",
            ));
        }
        Ok(evidence)
    }

    /// Checks and fences a replica before its first turn. `data` is the directory of the node.
    pub(super) fn apply(
        &self,
        data: &Path,
        partition: u32,
        replica: &mut Replica,
    ) -> Result<(), StartError> {
        if self.is_joining {
            return Ok(());
        }
        let committed = succession::committed(&self.peers, self.timeline, partition);
        if replica.is_old_copy(committed)? {
            let reason = format!(
                "it is an old copy: its node would lead alone, and lacks entry {committed}"
            );
            return Err(retire(data, &reason).into());
        }
        let archived = self.archived.get(partition as usize).copied().unwrap_or_default();
        if replica.is_left_behind(self.generation(partition).max(Generation::of(archived.term))) {
            return Err(retire(data, "a partition was recovered without this node").into());
        }
        // The operator may prefer this directory to the archive, so the node leaves no mark.
        if replica.is_old_copy(archived.index)? {
            return Err(format!(
        "the data directory {} is an old copy, or its log/ has lost the end: the archive has entry \
                 {}; restore from the archive, or give the node another archive to accept the loss",
        data.display(), archived.index
    ).into());
        }
        self.fence.into_iter().for_each(|fence| replica.request_fence(fence));
        Ok(())
    }

    /// Returns the newest generation of a partition on the peers.
    pub(super) fn generation(&self, partition: u32) -> Generation {
        succession::generation(&self.peers, self.timeline, partition)
    }

    /// Returns the newest version of the API keys that a node of the same cluster has.
    pub(super) fn api_keys_version(&self) -> u64 {
        let own = self.peers.iter().filter(|it| it.timeline == self.timeline);
        own.map(|it| it.api_keys_version).max().unwrap_or(0)
    }
}

async fn ask_peers(settings: &Settings, service: &str) -> Result<Vec<Testimony>, String> {
    if settings.peer_listen.is_empty() {
        return Ok(Vec::new());
    }
    let stored = PeerRegistry::stored_addresses(&settings.data);
    let addresses = settings.peers().map(str::to_owned).chain(stored).collect();
    Ok(Survey::of(&Security::read(&settings.peer_tls)?, service, addresses).await.testimonies)
}

async fn read_fence(
    settings: &Settings,
    timeline: TimelineId,
    store: Option<&Arc<dyn ObjectStore>>,
) -> Option<Fence> {
    let archive = archive_store::config(settings, store?, Descriptor::new("", timeline, 0, 1));
    let read = erased::spawn_blocking(move || archive.read_fence().ok().flatten());
    tokio::time::timeout(SURVEY_TIME_MAX, read).await.ok()?.ok()?
}

async fn read_ends(timeline: TimelineId, store: Option<&Arc<dyn ObjectStore>>) -> Vec<LogEnd> {
    let Some(store) = store.cloned() else { return Vec::new() };
    let (sender, ends) = std::sync::mpsc::channel();
    let read = erased::spawn_blocking(move || {
        (0..PARTITIONS_MAX).try_for_each(|partition| {
            let mut archive = Archive::open(&store, timeline, partition).ok()??;
            sender.send(LogEnd::of_archive(&mut archive).unwrap_or_default()).ok()
        })
    });
    // A slow store yields the first partitions.
    let _ = tokio::time::timeout(SURVEY_TIME_MAX, read).await;
    ends.try_iter().collect()
}

fn retire(data: &Path, reason: &str) -> String {
    if let Err(error) = write_durably(data, OBSOLETE, &format!("{reason}\n")) {
        tracing::warn!(%error, "cannot mark the data directory as obsolete");
    }
    advice(data, reason)
}

fn advice(data: &Path, reason: &str) -> String {
    format!(
        "the data directory {} is obsolete, because {reason}; start the node with an empty --data \
         (see docs/reference/disasters.md#when-old-machines-return)",
        data.display()
    )
}
