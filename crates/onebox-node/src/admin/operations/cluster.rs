//! The operations about all partitions: their plan, their number and their mode.

use onebox_admin::{
    ActivateApply, AddPartitions, Empty, GetPlan, OpenPartitions, PartitionTotal, PauseOutgoing,
    Plan, ResumeOutgoing,
};
use onebox_replica::capabilities::growth::PARTITIONS_MAX;

use super::{Execute, Operator, Route};
use crate::admin::client::complete;
use crate::admin::error::OperationError;
use crate::admin::{Command, growth};

pub(super) const ROUTES: &[Route] = &[
    Route::of(GetPlan),
    Route::of(AddPartitions),
    Route::of(PauseOutgoing),
    Route::of(ResumeOutgoing),
    Route::of(ActivateApply),
];

impl Execute for GetPlan {
    fn execute(operator: &Operator<'_>, _: Empty) -> Result<Plan, OperationError> {
        complete(operator.client().plan(&operator.at))
    }
}

impl Execute for AddPartitions {
    fn check(new: &PartitionTotal) -> Result<(), String> {
        let is_valid = (1..=PARTITIONS_MAX).contains(&new.total);
        is_valid.then_some(()).ok_or_else(|| format!("field total: use 1 to {PARTITIONS_MAX}"))
    }

    fn execute(
        operator: &Operator<'_>,
        new: PartitionTotal,
    ) -> Result<OpenPartitions, OperationError> {
        let open = growth::add_partitions(operator.client(), &operator.at, new.total)?;
        Ok(OpenPartitions { open })
    }
}

impl Execute for PauseOutgoing {
    fn execute(operator: &Operator<'_>, _: Empty) -> Result<Empty, OperationError> {
        command_all(operator, Command::Pause)
    }
}

impl Execute for ResumeOutgoing {
    fn execute(operator: &Operator<'_>, _: Empty) -> Result<Empty, OperationError> {
        command_all(operator, Command::Resume)
    }
}

impl Execute for ActivateApply {
    fn execute(operator: &Operator<'_>, _: Empty) -> Result<Empty, OperationError> {
        command_all(operator, Command::Activate)
    }
}

fn command_all(operator: &Operator<'_>, command: Command) -> Result<Empty, OperationError> {
    complete(operator.client().execute_in_all(&operator.at, command)).map(|()| Empty {})
}
