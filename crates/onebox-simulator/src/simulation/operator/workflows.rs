//! The operator's part in workflows: retries parked runs, and cancels some others.

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::workflows::{Decision, RunOperation, WorkflowCommand};
use onebox_service::Time;
use onebox_service::journal::{Run, RunState};
use onebox_service::workflow::WakeAction;

use crate::invariants::tenants::Tenant;
use crate::report::verdict::Violation;
use crate::simulation::{Phase, Simulation};
use crate::world::machine::START;

impl Simulation {
    /// Sends at most one command for each tenant with runs.
    pub(crate) fn operate_workflows(&mut self) {
        for tenant in 0..self.tenants.all.len() {
            let Some((operation, path)) = self.draw_run_operation(tenant) else { continue };
            let Tenant { name, history, .. } = &self.tenants.all[tenant];
            if let Some(leader) = history.served.and_then(|(partition, _)| self.leader(partition)) {
                let command = PartitionCommand::Workflows(WorkflowCommand::new(name, operation));
                self.tally.reach(path);
                self.admin_command(leader, command);
            }
        }
    }

    fn draw_run_operation(&mut self, tenant: usize) -> Option<(RunOperation, &'static str)> {
        let tenant @ Tenant { history, .. } = &self.tenants.all[tenant];
        let needs_retry = |run: &Run| {
            run.state() == RunState::Parked
                && (self.phase == Phase::Faults || !tenant.may_stay_parked(run))
        };
        let parked = history.runs.open().find(|run| needs_retry(run));
        if let Some(run) = parked.filter(|_| self.random.one_in(3)) {
            let decision = Decision { run: run.id, action: WakeAction::Retry.into(), next: None };
            return Some(match run.has_uncertain_keys && !tenant.may_stay_parked(run) {
                true => (RunOperation::Decide(decision), "workflows: retries after a restore"),
                false => (RunOperation::RetryParked(0), "workflows: retries"),
            });
        }
        let runs = Vec::from_iter(history.runs.open().map(|run| run.id));
        if !runs.is_empty() && self.fails_one_in(32) {
            return Some((RunOperation::Hold(!self.random.one_in(3)), "workflows: holds"));
        }
        (!runs.is_empty() && self.fails_one_in(8)).then(|| {
            let (run, action) = (self.random.choose(&runs), WakeAction::Cancel.into());
            (RunOperation::Decide(Decision { run, action, next: None }), "workflows: cancellations")
        })
    }

    /// Checks that no run is stuck.
    pub(crate) fn check_workflows(&self) -> Result<(), Violation> {
        let now = Time(START + self.machines[0].skipped + self.now);
        self.tenants.all.iter().filter(|it| !it.is_doomed).try_for_each(|tenant| {
            let checked =
                tenant.history.runs.check_waiting(&|run| tenant.may_stay_parked(run), now);
            checked.map_err(|(invariant, what)| (invariant, format!("{}: {what}", tenant.name)))
        })
    }
}
