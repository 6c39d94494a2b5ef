//! Injects faults into a node with the setting `chaos`. Each fault ends by itself.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onebox_gateway::{AdminRequest, erased};
use onebox_service::Refusal;
use tokio::sync::OwnedSemaphorePermit;

use super::invalid;
use crate::partitions::Partitions;
use crate::peers::Peers;

const FAULT_SECONDS_MAX: u64 = 600;

#[derive(Debug, Clone, Copy)]
enum Injected {
    FullDisk,
    SlowDisk,
    CutLink(u64),
}

/// Begins a fault, and keeps the permit until the fault ends.
pub(super) fn inject(
    partitions: &Arc<Partitions>,
    peers: &Arc<Peers>,
    request: &AdminRequest,
    permit: OwnedSemaphorePermit,
) -> Result<(), Refusal> {
    let fault = match (request.get("fault"), u64::from_str_radix(request.get("node"), 16)) {
        ("fullDisk", _) => Injected::FullDisk,
        ("slowDisk", _) => Injected::SlowDisk,
        ("cutLink", Ok(node)) => Injected::CutLink(node),
        _ => return Err(invalid("field fault: use fullDisk, slowDisk, or cutLink with a node")),
    };
    let Ok(seconds @ 1..=FAULT_SECONDS_MAX) = request.get("seconds").parse::<u64>() else {
        return Err(invalid(format!("field seconds: use 1 to {FAULT_SECONDS_MAX}")));
    };
    tracing::warn!(?fault, seconds, caller = request.caller, "injecting a fault");
    let (partitions, peers) = (Arc::clone(partitions), Arc::clone(peers));
    let set = move |is_active: bool| {
        let disks = partitions.all().map(|handle| &handle.disk_faults);
        match fault {
            Injected::FullDisk => {
                disks.for_each(|it| it.is_full.store(is_active, Ordering::Relaxed))
            }
            Injected::SlowDisk => {
                disks.for_each(|it| it.is_slow.store(is_active, Ordering::Relaxed))
            }
            Injected::CutLink(node) => peers.cut_link(is_active.then_some(node)),
        }
    };
    set(true);
    erased::spawn(async move {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        set(false);
        drop(permit);
    });
    Ok(())
}
