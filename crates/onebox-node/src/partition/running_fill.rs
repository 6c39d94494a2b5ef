//! The fill of a partition, as its status and the report of its node describe it.

use onebox_service::migration::progress::PartitionProgress;
use onebox_store::state::View;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct RunningFill {
    /// The hash of the module. Empty in the report of another node.
    #[serde(skip)]
    pub(crate) module: Vec<u8>,
    pub(crate) version: String,
    pub(crate) is_rollback: bool,
    pub(crate) is_deployment: bool,
    /// A tenant or a check has failed.
    pub(crate) is_stopped: bool,
}

impl RunningFill {
    /// Also returns `None` after a fault, which the replica reports by itself.
    pub(crate) fn find(view: &View) -> Option<RunningFill> {
        let progress = PartitionProgress::read(view).ok()?;
        let fill = progress.running_fill()?;
        Some(RunningFill {
            module: fill.module.clone(),
            version: fill.module().to_string(),
            is_rollback: fill.is_rollback,
            is_deployment: fill.deployment.is_some(),
            is_stopped: fill.order.as_ref().is_some_and(|order| order.is_stopped),
        })
    }
}
