//! Ends a push, a rollback or a deployment whose tables are filled, on the node that leads partition 0.
//!
//! All progress is in the rows of the partitions, so the next leader continues. After a failure, the
//! fill stays as it is, and the next command finds the reason again.

use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::erased;
use onebox_replica::capabilities::migrations::FillState;
use onebox_service::migration::fill::{Fill, SwitchOrder};
use onebox_service::{Keyspace, Outcome};
use tokio::time::Instant;

use super::{AdminApi, rejected};
use crate::machine::beat;
use crate::partitions::fills::{self, Fills};
use crate::partitions::pushes;
use crate::partitions::version_check::Switch;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const DEPLOYMENT_POLL_INTERVAL: Duration = Duration::from_millis(500);
const UNRECORDED_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// With many tenants, the pause after a poll is so many times as long as the poll.
const PAUSE_FACTOR: u32 = 2;

impl AdminApi {
    /// Runs as long as the node.
    pub(crate) async fn switch_after_fills(self: Arc<Self>) {
        if self.partitions.service().pushed().is_none() {
            return self.end_deployments().await;
        }
        tokio::join!(self.switch_when_ready(), self.cancel_unrecorded_fills());
    }

    async fn switch_when_ready(&self) {
        let (mut searched, mut reported) = (None, None);
        loop {
            beat::wait(POLL_INTERVAL).await;
            let view = self.partitions.first().view_of_leader();
            let Some(view) = view.filter(|it| searched.replace(it.position().index) != searched)
            else {
                continue;
            };
            let fill = erased::spawn_blocking(move || fills::running(&view)).await.ok().flatten();
            let Some(fill) = fill else { continue };
            let Some(order) = fill.order.as_ref().filter(|order| !order.is_stopped) else {
                continue;
            };
            let began = Instant::now();
            let problem = self.advance_fill(&fill, order).await.err().map(|it| it.message);
            if let Some(detail) = problem.as_ref().filter(|_| problem != reported) {
                tracing::warn!(version = %fill.module(), detail, "cannot switch to the filled tables");
            }
            (searched, reported) = (None, problem);
            tokio::time::sleep((PAUSE_FACTOR * began.elapsed()).min(Duration::from_secs(2))).await;
        }
    }

    /// Runs on the leaders of the other partitions.
    async fn cancel_unrecorded_fills(&self) {
        loop {
            beat::wait(UNRECORDED_POLL_INTERVAL).await;
            for handle in self.partitions.all().skip(1) {
                let status = handle.status().filter(|status| status.replica.is_leader);
                let Some(fill) = status.and_then(|status| status.fill) else { continue };
                let (module, is_rollback) = (fill.module, fill.is_rollback);
                let fills = Fills { partitions: &self.partitions, module, is_rollback };
                if let Err(refusal) = fills.cancel_if_unrecorded(handle).await {
                    tracing::debug!(
                        detail = refusal.message,
                        "cannot compare a fill with partition 0"
                    );
                }
            }
        }
    }

    async fn end_deployments(&self) {
        loop {
            beat::wait(DEPLOYMENT_POLL_INTERVAL).await;
            let Some(view) =
                self.partitions.first().view_of_leader().filter(Keyspace::may_be_deploying)
            else {
                continue;
            };
            let fill = erased::spawn_blocking(move || fills::running(&view)).await.ok().flatten();
            if let Some(deployment) = fill.and_then(|fill| fill.deployment)
                && let Err(refusal) = fills::end_deployment(&self.partitions, deployment.next).await
            {
                tracing::debug!(detail = refusal.message, "cannot end the deployment yet");
            }
        }
    }

    async fn advance_fill(&self, fill: &Fill, order: &SwitchOrder) -> Outcome<()> {
        let (module, is_rollback) = (fill.module.clone(), fill.is_rollback);
        let fills = Fills { partitions: &self.partitions, module, is_rollback };
        let count = self.partitions.all().count();
        let result = match fills.state(order.trusts_replay).await {
            Ok(None | Some(FillState::Working)) => Ok(()),
            Ok(Some(FillState::Ready)) => self.switch_as_ordered(fill, order).await,
            Ok(Some(FillState::Failed)) => {
                Err(rejected("a tenant has failed; see `migrate status`"))
            }
            Err(refusal) => Err(refusal),
        };
        // A partition that was added meanwhile refuses the switch until the next round has filled it.
        if result.as_ref().is_err_and(fills::is_lasting) && count == self.partitions.all().count() {
            fills.withdraw(Some(SwitchOrder { is_stopped: true, ..order.clone() })).await?;
        }
        result
    }

    async fn switch_as_ordered(&self, fill: &Fill, order: &SwitchOrder) -> Outcome<()> {
        let _one_at_a_time = self.compilations.acquire().await;
        let registries = pushes::registries(&self.partitions).await?;
        let first = &registries[0];
        let module = match fill.is_rollback {
            true => first.stack().last().map(|(top, _)| top),
            false => first.modules.iter().find(|it| it.hash == fill.module),
        };
        let Some(module) = module.filter(|_| first.filling == fill.module) else { return Ok(()) };
        let switch = Switch {
            needs_decisions: false,
            has_bare_jwts: false,
            module: module.id(),
            is_rollback: fill.is_rollback,
            tenants: Vec::new(),
            accepted: order.accepted.clone(),
            accepts_all: order.accepts_loss,
            may_park_runs: order.may_park_runs,
        };
        self.check_and_switch(&module.caller, "", &registries, &switch).await?;
        tracing::info!(version = %fill.module(), "switched to the filled tables");
        Ok(())
    }
}
