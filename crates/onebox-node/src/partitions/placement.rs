//! The part of a node in the placement of replicas: its own settings and condition, and the last plan
//! if the node runs the planner.

use std::io;
use std::path::PathBuf;
use std::sync::Mutex;

use onebox_admin::Plan;
use onebox_service::Code;
use onebox_service::attempt::Reply;
use serde::{Deserialize, Serialize};

use crate::directory::identity::write_durably;
use crate::directory::{small_files, space};
use crate::machine::mutex::lock;
use crate::partitions::copy_throttle::CopyThrottle;
use crate::peers::gateway_wire::done;
use crate::peers::placement_wire::SetLeaving;
use crate::settings::{PARTITIONS_MAX, Settings};

/// The file that exists from `cluster remove` to `cluster add`.
const LEAVING: &str = "leaving";
pub(super) const NOT_PLACED: &str = "a node lacks the setting replicas, and holds every partition; set it \
                                     on all nodes (see docs/operate/placement.md)";

pub(crate) struct NodePlacement {
    node: u64,
    data: PathBuf,
    disk_free_min: u64,
    offer: Mutex<Offer>,
    pub(super) throttle: CopyThrottle,
    /// `None` unless this node runs the planner.
    pub(crate) plan: Mutex<Option<Plan>>,
}

/// The facts about a node that the planner needs.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Offer {
    pub(crate) zone: String,
    /// The number of replicas of each partition, by the settings of the node.
    pub(crate) replicas: Vec<usize>,
    pub(crate) is_leaving: bool,
    pub(crate) is_full: bool,
}

impl NodePlacement {
    pub(crate) fn new(settings: &Settings, node: u64) -> Result<Self, String> {
        let offer = Mutex::new(Offer {
            zone: settings.zone.clone(),
            replicas: settings.replicas_by_partition(PARTITIONS_MAX)?,
            is_leaving: settings.data.join(LEAVING).exists(),
            is_full: false,
        });
        let (data, disk_free_min) = (settings.data.clone(), settings.disk_free_min);
        let throttle = CopyThrottle::new(settings.rebalance_bytes_per_second);
        Ok(NodePlacement { node, throttle, data, disk_free_min, offer, plan: Mutex::default() })
    }

    pub(crate) fn offer(&self) -> Offer {
        lock(&self.offer).clone()
    }

    /// Measures the free space. A new replica must not take the reserve of the others.
    pub(crate) fn check_disk(&self) {
        let free = rustix::fs::statvfs(&self.data).map_or(0, |disk| space::free_bytes(&disk));
        lock(&self.offer).is_full = free / 2 < self.disk_free_min;
    }

    pub(crate) fn plan_reply(&self) -> Reply {
        let Some(plan) = &*lock(&self.plan) else { return Reply::NotLeader(None) };
        let response = serde_json::to_vec(plan).expect("strings and numbers are valid JSON");
        Reply::Done { response, repeated: false }
    }

    pub(super) fn set_leaving(&self, SetLeaving { node, is_leaving }: SetLeaving) -> Reply {
        if node != self.node {
            let message = format!("node {:x} runs at the address of node {node:x}", self.node);
            return Reply::refused(Code::FailedPrecondition, message);
        }
        // A failing disk is a reason to leave, and must not prevent it.
        lock(&self.offer).is_leaving = is_leaving;
        if let Err(error) = self.store(is_leaving) {
            let message = format!(
                "the command holds only until the node restarts: cannot change {}: {error}",
                self.data.join(LEAVING).display()
            );
            return Reply::refused(Code::Unavailable, message);
        }
        tracing::info!(is_leaving, "an admin command has changed whether this node holds replicas");
        done(())
    }

    fn store(&self, is_leaving: bool) -> io::Result<()> {
        if is_leaving {
            return write_durably(&self.data, LEAVING, "");
        }
        small_files::remove(&self.data, LEAVING)
    }
}
