//! Injects faults into a node with the setting `chaos`. Each fault ends by itself.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onebox_admin::{Empty, Fault, FaultKind};
use onebox_gateway::erased;
use onebox_service::Refusal;

use super::{AdminApi, invalid, rejected};

const FAULT_SECONDS_MAX: u64 = 600;

#[derive(Debug, Clone, Copy)]
enum Injected {
    FullDisk,
    SlowDisk,
    CutLink(u64),
}

/// Begins a fault, unless another one is active.
pub(super) fn inject(api: &AdminApi, caller: &str, request: &Fault) -> Result<Empty, Refusal> {
    if !api.settings.chaos {
        return Err(rejected("only the nodes of `demo` accept faults"));
    }
    let permit = Arc::clone(&api.faults).try_acquire_owned();
    let permit = permit.map_err(|_| rejected("another fault is active; retry later"))?;
    let fault = match (request.fault, u64::from_str_radix(&request.node, 16)) {
        (FaultKind::FullDisk, _) => Injected::FullDisk,
        (FaultKind::SlowDisk, _) => Injected::SlowDisk,
        (FaultKind::CutLink, Ok(node)) => Injected::CutLink(node),
        (FaultKind::CutLink, Err(_)) => return Err(invalid("field node: use the id of a node")),
    };
    let seconds @ 1..=FAULT_SECONDS_MAX = request.seconds else {
        return Err(invalid(format!("field seconds: use 1 to {FAULT_SECONDS_MAX}")));
    };
    tracing::warn!(?fault, seconds, caller, "injecting a fault");
    let (partitions, peers) = (Arc::clone(&api.partitions), Arc::clone(&api.peers));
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
    Ok(Empty {})
}
