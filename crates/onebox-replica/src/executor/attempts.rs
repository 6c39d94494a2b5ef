//! Executes the attempts of sessions. A request that is known already is not executed again.

use onebox_service::attempt::{Attempt, Command, Reply, RequestId, Sequence};
use onebox_service::execute::{self, Failure, RecordedEvents};
use onebox_service::{Code, EventId, Fault, Sealed, TenantId};

use super::Executor;
use crate::capabilities::deliveries::execution::execute_delivery;
use crate::log::entry::{NewRecord, RecordKind};
use crate::protocol::room::Room;
use crate::requests::{KnownRequest, REFUSED, WITHDRAWN};
use crate::writer::outcome::{ExecutionOutcome, deadline_exceeded, done, refuse};
use crate::writer::records::platform_record;

impl Executor {
    /// Executes an attempt into the open entry. Without enough `room`, requests that would write are
    /// refused. The reserve admits a call that frees more bytes than it logs.
    ///
    /// # Errors
    /// The fault of reading a row. The replica must stop.
    pub fn execute(&mut self, attempt: &Attempt, room: Room) -> Result<ExecutionOutcome, Fault> {
        let disk_is_low = room != Room::Enough;
        self.writer.assert_entry_has_begun();
        if attempt.command != Command::OpenSession
            && let Some(reply) = self.reply_to_known_request(attempt)?
        {
            return Ok(ExecutionOutcome::NoEffect(reply));
        }
        match &attempt.command {
            Command::Call { tenant, method, body, key, caller } => {
                let call = (&tenant[..], *method, &body[..], key.as_deref(), caller);
                self.call(attempt, call, room)
            }
            Command::Delivery { tenant, body } => {
                execute_delivery(&mut self.entry(), attempt, (tenant, body), disk_is_low)
            }
            Command::CreateTenant { name } => self.create_tenant(attempt, name, disk_is_low),
            Command::PlaceTenant { name, partition } => {
                self.place_tenant(attempt, name, *partition, disk_is_low)
            }
            Command::OpenSession | Command::TouchSession
                if attempt.id.not_after < self.writer.open.time =>
            {
                Ok(deadline_exceeded())
            }
            Command::OpenSession => self.open_session(),
            Command::TouchSession => {
                let record = platform_record(RecordKind::TouchSession, attempt);
                self.entry().add_record(record, &RecordedEvents::default())?;
                Ok(ExecutionOutcome::TookEffect(done(Vec::new(), false)))
            }
            // A request can be withdrawn even after its deadline, because the clock of the next
            // leader may be behind. Only the withdrawal in the log then prevents the next leader
            // from executing the request.
            Command::Withdraw => {
                let record = NewRecord {
                    method: WITHDRAWN,
                    ..platform_record(RecordKind::Withdraw, attempt)
                };
                self.entry().add_record(record, &RecordedEvents::default())?;
                Ok(ExecutionOutcome::TookEffect(Reply::Withdrawn))
            }
        }
    }

    /// Returns the reply to a request that must not be executed (again).
    fn reply_to_known_request(&mut self, attempt: &Attempt) -> Result<Option<Reply>, Fault> {
        let acknowledged_below = attempt.acknowledged_below.0;
        let known = self.writer.requests.known_request(
            &self.writer.state,
            attempt.id,
            acknowledged_below,
            self.writer.open.time,
        )?;
        Ok(match known {
            KnownRequest::New => None,
            KnownRequest::Answered(retained) if retained.method == WITHDRAWN => {
                Some(Reply::Withdrawn)
            }
            KnownRequest::Answered(retained) if retained.method == REFUSED => {
                Some(match attempt.command {
                    Command::Withdraw => Reply::Withdrawn,
                    _ => Reply::Refused(self.stored_refusal(&retained.response)),
                })
            }
            KnownRequest::Answered(retained) => Some(done(retained.response, true)),
            KnownRequest::Acknowledged => Some(Reply::refused(
                Code::Aborted,
                "the client has acknowledged the response to this request; it is not retained \
                 anymore",
            )),
            KnownRequest::SessionGone => Some(Reply::SessionGone),
            KnownRequest::WindowFull => Some(Reply::Overloaded),
        })
    }

    fn open_session(&mut self) -> Result<ExecutionOutcome, Fault> {
        let (now, retention) = (self.writer.open.time, self.writer.retention());
        let Some(session) =
            self.writer.requests.open_session(&mut self.writer.state, now, retention)?
        else {
            let max = self.writer.limits.sessions_max;
            let message = format!("the maximum of {max} sessions is open");
            return Ok(refuse(Code::ResourceExhausted, message));
        };
        let response = session.0.to_be_bytes();
        let record = NewRecord {
            response: Sealed::impersonal(&response),
            ..platform_record(RecordKind::OpenSession, &self.writer.without_session())
        };
        self.writer.push_record(record, None, &RecordedEvents::default());
        Ok(ExecutionOutcome::TookEffect(Reply::Opened(session)))
    }

    /// Applies events without running a feature, as request `id` of `tenant`. Specs use it for
    /// given events.
    ///
    /// # Errors
    /// The bug or fault. Undo the open entry before going on.
    pub fn apply_events<'e>(
        &mut self,
        id: RequestId,
        tenant: TenantId,
        events: impl Iterator<Item = (EventId, &'e [u8])> + Clone,
    ) -> Result<(), Failure> {
        self.writer.assert_entry_has_begun();
        execute::apply(
            &*self.writer.service,
            events.clone(),
            &mut self.writer.state,
            tenant,
            self.writer.open.time,
        )?;
        let mut recorded = std::mem::take(&mut self.writer.open.recorded);
        recorded.clear();
        events.for_each(|(event, bytes)| recorded.push_encoded(event, bytes));
        let attempt =
            Attempt { id, acknowledged_below: Sequence(0), command: Command::TouchSession };
        let record = NewRecord { tenant, ..platform_record(RecordKind::Call, &attempt) };
        let added = self.entry().add_record(record, &recorded);
        self.writer.open.recorded = recorded;
        added.map_err(Failure::Fault)
    }

    /// Returns true if this command must not run, because it runs too long.
    pub(crate) fn is_slow(&self, command: &Command) -> bool {
        let Command::Call { tenant, method, body, .. } = command else { return false };
        let method = self.writer.service.schema().info(*method).name;
        self.writer.slow_requests.reply_to(tenant, method, body).is_some()
    }
}
