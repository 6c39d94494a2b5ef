//! Lists the calls of a tenant that wait for their endpoints, and counts all outgoing work.

use onebox_admin::{
    Backlog, Empty, Endpoint, GetBacklog, ListOutsideCalls, OutsideCall, OutsideCallList,
    WaitingCalls,
};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::deliveries::backlog::{self, CountBacklog};
use onebox_replica::capabilities::deliveries::calls::{CallList, ListCalls, ListedCall};
use onebox_service::outside_call::{CallQueue, DueCall};
use onebox_service::{Time, Timestamp};

use super::{Execute, Operator, Route};
use crate::admin::client::complete;
use crate::admin::error::OperationError;

pub(super) const ROUTES: &[Route] = &[Route::of(ListOutsideCalls), Route::of(GetBacklog)];

impl Execute for ListOutsideCalls {
    fn execute(operator: &Operator<'_>, _: Empty) -> Result<OutsideCallList, OperationError> {
        let list = PartitionCommand::ListCalls(ListCalls { tenant: operator.tenant.into() });
        let CallList { queues, calls } = operator.command(list)?;
        let endpoints = queues.into_iter().map(|CallQueue { endpoint, last, waiting, unknown }| {
            Endpoint { name: endpoint, calls: last, waiting, unknown }
        });
        let calls =
            calls.into_iter().map(|ListedCall { next, request, key, deadline, content }| {
                let is_parked = next.is_parked();
                let DueCall { endpoint, number, failures, due, error, .. } = next;
                let [due, deadline] =
                    [due, deadline].map(|micros| match micros == 0 || is_parked {
                        true => String::new(),
                        false => Timestamp::from(Time(micros)).to_string(),
                    });
                OutsideCall {
                    endpoint,
                    request,
                    key,
                    failures,
                    due,
                    deadline,
                    error,
                    number,
                    is_parked,
                    content,
                }
            });
        Ok(OutsideCallList { endpoints: endpoints.collect(), calls: calls.collect() })
    }
}

impl Execute for GetBacklog {
    fn execute(operator: &Operator<'_>, _: Empty) -> Result<Backlog, OperationError> {
        let mut all = Backlog::default();
        for partition in 0..complete(operator.client().status(&operator.at))?.partitions {
            let count = PartitionCommand::CountBacklog(CountBacklog);
            let found: backlog::Backlog = operator.command_in(partition, count)?;
            all.timers += found.timers;
            all.messages += found.messages;
            all.is_incomplete |= found.is_incomplete;
            all.calls.extend(found.calls.into_iter().map(|it| {
                let backlog::WaitingCalls { tenant, endpoint, to_send, to_park } = it;
                WaitingCalls { tenant, endpoint, to_send, to_park }
            }));
        }
        Ok(all)
    }
}
