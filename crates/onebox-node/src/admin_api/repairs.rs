//! The operations `repairs`: previews a repair on a view, and sends a confirmed one to the leader.
//!
//! Invariant: a node keeps nothing between the two requests. The second one repeats the preview, so
//! it may reach any node.

mod events_file;
mod preview;

use std::sync::Arc;
use std::time::Duration;

use onebox_admin::{NewRepair, RepairPage, RepairQuery, RepairResult};
use onebox_gateway::AdminRequest;
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::repairs::{self, RecordRepair, Repair};
use onebox_service::{Code, Outcome, Refusal, Time, Timestamp};
use tokio::time::Instant;

use self::preview::{Preview, Step};
use super::limits::{PAGE_ITEMS_MAX, REPAIR_TIME_MAX};
use super::sql::frozen::Frozen;
use super::{AdminApi, unreadable};
use crate::partition::handle::PartitionHandle;
use crate::partitions::{leader_commands, redirects};

impl AdminApi {
    pub(super) async fn list_repairs(
        &self,
        tenant: &str,
        query: RepairQuery,
    ) -> Outcome<RepairPage> {
        let frozen = Frozen::latest(&self.partitions, tenant).await?;
        let from = query.from.unwrap_or(u64::MAX);
        let found = self.read(move || {
            repairs::list(&frozen.view, frozen.tenant()?, from, PAGE_ITEMS_MAX).map_err(unreadable)
        });
        let found = found.await?;
        let next = found.last().map(|it| it.number - 1).filter(|number| *number > 0);
        Ok(RepairPage { repairs: found.into_iter().map(described).collect(), next })
    }

    pub(super) async fn run_repair(
        &self,
        call: &AdminRequest,
        new: NewRepair,
    ) -> Outcome<RepairResult> {
        let preview = Preview {
            frozen: Frozen::latest(&self.partitions, &call.tenant).await?,
            format: Arc::clone(&self.formats.message),
            limits: self.settings.limits(),
            caller: call.caller.clone(),
            new,
        };
        let recorded = match self.read(move || preview.run()).await? {
            Step::Show(result) => return Ok(result),
            Step::Repeat(stored) => stored,
            Step::Record(command) => self.record_repair(command).await?,
        };
        Ok(RepairResult { recorded: Some(described(recorded)), ..RepairResult::default() })
    }

    async fn record_repair(&self, command: RecordRepair) -> Outcome<Repair> {
        let tenant = command.tenant.clone();
        tracing::info!(caller = command.repair.caller, tenant, "recording a repair");
        let command = &PartitionCommand::RecordRepair(Box::new(command));
        let send = |handle: Arc<PartitionHandle>, time_left: Duration| async move {
            leader_commands::send(&handle, command.clone(), Instant::now() + time_left).await
        };
        let mut outcome = redirects::follow(&self.partitions, &tenant, REPAIR_TIME_MAX, send).await;
        redirects::make_temporary(&mut outcome);
        outcome
    }
}

/// Returns the refusal of a node on which any caller would count as an administrator.
pub(super) fn needs_tokens() -> Refusal {
    let message = "a repair needs the token of an administrator, and the node ignores tokens \
                   (gateway.authentication = \"none\"); use a gateway node without this setting";
    Refusal::platform(Code::PermissionDenied, message)
}

fn described(repair: Repair) -> onebox_admin::Repair {
    let Repair { name, caller, reason, time, first_event, events, .. } = repair;
    let time = Timestamp::from(Time(time)).to_string();
    onebox_admin::Repair { name, time, caller, reason, first_event, events }
}
