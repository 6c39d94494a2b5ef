//! Caches the residences of a partition, with which readers of events follow a tenant that moves.

use std::collections::HashMap;
use std::sync::Mutex;

use onebox_gateway::erased;
use onebox_replica::capabilities::moves::{Residence, residences_version};
use onebox_service::{Code, Outcome, Refusal, TenantId};
use onebox_store::state::View;
use tokio::sync::watch;

use crate::machine::mutex::lock;
use crate::partition::event_feed::{TENANTS_CACHED_MAX, stopping, unreadable};
use crate::partition::handle::PartitionHandle;
use crate::peers::placement_wire::{HolderRead, NamedResidence};

/// A residence with the name of its tenant.
type Named = (String, Residence);

#[derive(Default)]
pub(crate) struct Residences {
    version: watch::Sender<u64>,
    /// Each residence with the version before it was read.
    cached: Mutex<HashMap<TenantId, (u64, Named)>>,
}

impl Residences {
    /// Returns true if a move has changed the published view since the last call.
    pub(crate) fn refresh(&self, view: &View) -> bool {
        // A row that cannot be read stops the replica when a request or the scrub reads it.
        let Ok(new) = residences_version(view) else { return false };
        self.version.send_if_modified(|version| std::mem::replace(version, new) != new)
    }

    pub(super) fn clear(&self) {
        lock(&self.cached).clear();
    }

    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.version.subscribe()
    }
}

/// Returns the name and the residence of an id. Both may be one tick old.
pub(crate) async fn find(handle: &PartitionHandle, id: TenantId) -> Outcome<Named> {
    if handle.is_remote() {
        let NamedResidence { name, residence } =
            handle.read_on_holder(HolderRead::Residence(id.0)).await?;
        return Ok((name, residence));
    }
    let Residences { version, cached } = &handle.events.residences;
    let version = *version.borrow();
    if let Some((_, found)) = lock(cached).get(&id).filter(|(at, _)| *at == version) {
        return Ok(found.clone());
    }
    let view = handle.published_view().ok_or_else(lagging)?;
    let found = erased::spawn_blocking(move || Residence::find(&view, id)).await;
    let found = found.map_err(|_| stopping())?.map_err(unreadable)?.ok_or_else(lagging)?;
    let mut cached = lock(cached);
    if cached.len() >= TENANTS_CACHED_MAX {
        cached.clear();
    }
    cached.insert(id, (version, found.clone()));
    Ok(found)
}

/// Returns the residence of an id that the local replica has, or will have.
pub(crate) async fn of(handle: &PartitionHandle, id: TenantId) -> Outcome<Residence> {
    if !handle.is_remote() && *handle.events.residences.version.borrow() == 0 {
        return Ok(Residence::default());
    }
    Ok(find(handle, id).await?.1)
}

pub(crate) fn lagging() -> Refusal {
    let message = "this node does not have the tenant yet; retry, or use another node";
    Refusal::platform(Code::Unavailable, message)
}
