//! The commands with which operators read and repair the runs of workflows. `onebox-service` has
//! their rows, and executes them.

mod decisions;
pub(super) mod monitor;
mod reads;
mod stored;

use onebox_service::Code;
use onebox_service::personal::{Opener, active_fields};
use prost::{Message, Oneof};

pub use self::decisions::{Decision, check_decision};
pub use self::reads::{Journal, JournalCursor, JournalPage, RunFilter, RunList, no_such_run};
pub use self::stored::{StoredCursor, StoredPage};
use super::seam::{
    AfterFault, Command, CommandError, LeaderContext, Policy, Response, Room, RunsOn, find_tenant,
    refuse,
};

/// Runs that one command lists or retries.
const LISTED_RUNS_MAX: usize = 200;

/// The microseconds after which a [hold](RunOperation::Hold) ends by itself.
pub const HOLD_MICROS_MAX: u64 = 1_000_000;

/// A command about runs.
#[derive(Clone, PartialEq, Message)]
pub struct WorkflowCommand {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// `None` if only a newer build has the operation.
    #[prost(oneof = "RunOperation", tags = "2, 3, 4, 5, 6, 7, 8")]
    pub operation: Option<RunOperation>,
}

/// The operation of a [`WorkflowCommand`].
#[derive(Clone, PartialEq, Oneof)]
pub enum RunOperation {
    /// Returns a [`RunList`].
    #[prost(message, tag = "2")]
    List(RunFilter),
    /// Returns the [`Journal`] of the run with this id.
    #[prost(uint64, tag = "3")]
    Read(u64),
    /// Returns a [`JournalPage`]. Ignores the tenant of the command.
    #[prost(message, tag = "4")]
    ReadUnfinished(JournalCursor),
    /// Wakes one run.
    #[prost(message, tag = "5")]
    Decide(Decision),
    /// Retries a page of parked runs, and returns its [`RunList`]. See [`RunFilter::before`].
    #[prost(uint64, tag = "6")]
    RetryParked(u64),
    /// Begins or ends a hold, in which the leader executes no request and no timer. No run can then
    /// change between the check of a push and its activation. Ignores the tenant of the command.
    #[prost(bool, tag = "7")]
    Hold(bool),
    /// Returns a [`StoredPage`]. Ignores the tenant of the command.
    #[prost(message, tag = "8")]
    ReadStored(StoredCursor),
}

impl WorkflowCommand {
    /// Creates a command.
    #[must_use]
    pub fn new(tenant: &str, operation: RunOperation) -> WorkflowCommand {
        WorkflowCommand { tenant: tenant.to_owned(), operation: Some(operation) }
    }
}

impl Command for WorkflowCommand {
    fn policy(&self) -> Policy {
        use RunOperation::*;
        let writes = match self.operation {
            Some(Decide(_) | RetryParked(_)) => true,
            Some(List(_) | Read(_) | ReadUnfinished(_) | ReadStored(_) | Hold(_)) | None => false,
        };
        Policy {
            runs_on: if writes { RunsOn::Writer } else { RunsOn::Leader },
            is_refused_if_fenced: writes,
            needs_disk_space: writes,
            needs_room: if writes { Room::InEntry } else { Room::ForResponse },
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let time = leader.entry().writer.open.time.0;
        let writer = leader.entry().writer;
        let state = &writer.state;
        let fields = active_fields(&*writer.service, state)?;
        match self.operation {
            Some(RunOperation::List(filter)) => {
                let tenant = find_tenant(state, &self.tenant)?;
                Ok(Response::done(&filter.list(state, tenant, LISTED_RUNS_MAX)?))
            }
            Some(RunOperation::Read(run)) => {
                let tenant = find_tenant(state, &self.tenant)?;
                let opener = Opener::with_fields(fields, state, tenant);
                let journal = Journal::read(state, &opener, tenant, run)?;
                Ok(Response::done(&journal.ok_or_else(|| CommandError::Refused(no_such_run(run)))?))
            }
            Some(RunOperation::ReadUnfinished(from)) => {
                Ok(Response::done(&JournalPage { time, ..from.page(state, fields)? }))
            }
            Some(RunOperation::ReadStored(from)) => Ok(Response::done(&from.page(state, fields)?)),
            Some(RunOperation::Hold(begins)) => {
                leader.hold_queue(if begins { HOLD_MICROS_MAX } else { 0 });
                Ok(Response::done(&()))
            }
            Some(RunOperation::Decide(decision)) => {
                let tenant = find_tenant(state, &self.tenant)?;
                decision.execute(&mut leader.begin_entry()?, tenant)?;
                Ok(Response::done(&()))
            }
            Some(RunOperation::RetryParked(before)) => {
                let tenant = find_tenant(state, &self.tenant)?;
                let retried = decisions::retry_parked(&mut leader.begin_entry()?, tenant, before)?;
                Ok(Response::done(&retried))
            }
            None => refuse(Code::Unimplemented, "the build of the leader lacks this command"),
        }
    }
}
