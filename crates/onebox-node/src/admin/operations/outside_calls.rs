//! Lists the calls of a tenant that wait for their endpoints.

use onebox_admin::{Empty, Endpoint, ListOutsideCalls, OutsideCall, OutsideCallList};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::deliveries::calls::{CallList, ListCalls, ListedCall};
use onebox_service::outside_call::{CallQueue, DueCall};
use onebox_service::{Time, Timestamp};

use super::{Execute, Operator, Route};
use crate::admin::error::OperationError;

pub(super) const ROUTES: &[Route] = &[Route::of(ListOutsideCalls)];

impl Execute for ListOutsideCalls {
    fn execute(operator: &Operator<'_>, _: Empty) -> Result<OutsideCallList, OperationError> {
        let list = PartitionCommand::ListCalls(ListCalls { tenant: operator.tenant.into() });
        let CallList { queues, calls } = operator.command(list)?;
        let endpoints = queues.into_iter().map(|CallQueue { endpoint, last, waiting, unknown }| {
            Endpoint { name: endpoint, calls: last, waiting, unknown }
        });
        let calls = calls.into_iter().map(|ListedCall { next, request, key, deadline }| {
            let DueCall { endpoint, failures, due, error, .. } = next;
            let [due, deadline] = [due, deadline].map(|it| Timestamp::from(Time(it)).to_string());
            OutsideCall { endpoint, request, key, failures, due, deadline, error }
        });
        Ok(OutsideCallList { endpoints: endpoints.collect(), calls: calls.collect() })
    }
}
