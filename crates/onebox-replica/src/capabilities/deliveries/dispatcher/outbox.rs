//! Delivers the messages of one outbox: sends the oldest ones, stores their receipts, and repeats.
//!
//! The task needs no lease, because the destination recognizes repeated messages by their numbers.

use onebox_service::delivery::{
    BATCH_BYTES, BatchedMessage, Delivered, DeliveryCommand, MessageBatch, Operation,
    ProgressAction,
};
use onebox_service::delivery_rows::{DeliveryRow, LastError};
use onebox_service::message::{MessageSent, Outbox};
use onebox_service::mutant::mutant;
use onebox_service::personal::Opener;
use onebox_service::{Address, Code, Fault, Reason};
use prost::Message;

use super::{Action, Backoff, CHECK_INTERVAL, Completion, Failure, Step, Task, TaskContext};
use crate::capabilities::deliveries::doubts;
use crate::capabilities::deliveries::outboxes::awaits_receipts;

#[derive(Default)]
pub(super) struct OutboxTask {
    phase: Phase,
    backoff: Backoff,
    /// The last batch has not found its tenant or service. A typing error lasts for ever.
    is_missing: bool,
}

#[derive(Default)]
enum Phase {
    /// No batch is on its way. The command that stores the last result may be in progress.
    #[default]
    Idle,
    /// The batch of this row is on its way.
    Sending(Outbox),
    /// The next step stores this result.
    Sent(Delivered),
}

impl Task for OutboxTask {
    fn step(&mut self, context: &TaskContext<'_>) -> Result<Step, Fault> {
        let TaskContext { now, state, tenant, name, config, .. } = *context;
        let outbox = Outbox::get(state, tenant, &name)?.unwrap_or_default();
        // A tenant that sends to itself has stored the receipts with the batch.
        if let Phase::Sent(delivered) = std::mem::take(&mut self.phase)
            && awaits_receipts(&outbox, &delivered.outbox)
        {
            let action = ProgressAction::Delivered(delivered);
            return Ok(context.execute(DeliveryCommand::progress(name, action)));
        }
        if outbox.waiting() == 0 {
            return Ok(Step::End);
        }
        if outbox.is_parked() && !mutant("parked message sent again") {
            return Ok(Step::SleepUntil(now + CHECK_INTERVAL));
        }
        let delay_max =
            if self.is_missing { config.slow_retry_max } else { config.service_retry_max };
        if let Some(until) = self.backoff.waits_until(now, delay_max) {
            return Ok(Step::SleepUntil(until));
        }
        // An operator may return the messages of a missing tenant at any time. None of them may be
        // on its way then, so an empty batch first checks whether the tenant exists now.
        let to = Address::new(&outbox.to.service, outbox.to.receiver(&context.own.tenant));
        let (messages, doubt) = match outbox.lacks_tenant() {
            true => (Vec::new(), None),
            false => oldest_messages(context, &outbox, to == context.own)?,
        };
        if let Some(error) = doubt.filter(|_| messages.is_empty()) {
            let outbox = Outbox { error, reason_number: Reason::DeliveryParked as u32, ..outbox };
            let action = ProgressAction::Delivered(Delivered { outbox, receipts: Vec::new() });
            return Ok(context.execute(DeliveryCommand::progress(name, action)));
        }
        self.phase = Phase::Sending(outbox.clone());
        let batch = MessageBatch { from: context.own.clone(), outbox, messages };
        let command = DeliveryCommand::new("", Operation::Receive(batch));
        Ok(Step::Perform(Box::new(Action::Execute(to, command))))
    }

    fn complete(&mut self, now: u64, completion: Completion) {
        if matches!(completion, Completion::Failed(_)) {
            self.backoff.fail(now);
        }
        let Phase::Sending(outbox) = std::mem::take(&mut self.phase) else { return };
        self.is_missing =
            matches!(&completion, Completion::Failed(it) if it.code == Some(Code::NotFound));
        let (receipts, outbox) = match completion {
            Completion::Executed(response) => {
                self.backoff = Backoff::default();
                (response.receipts, outbox.without_error())
            }
            Completion::Failed(failure) if failure.error == outbox.error => return,
            Completion::Failed(Failure { error, reason_number, .. }) => {
                (Vec::new(), Outbox { error, reason_number, ..outbox })
            }
            Completion::Read(_)
            | Completion::Answered(_)
            | Completion::Fetched(_)
            | Completion::Posted => {
                unreachable!("the task of an outbox only sends commands")
            }
        };
        self.phase = Phase::Sent(Delivered { outbox, receipts });
    }
}

/// Ends before a message that must wait for an operator, and returns the reason. A tenant that
/// sends to itself decides that in the log, where other messages can pass this one.
fn oldest_messages(
    context: &TaskContext<'_>,
    outbox: &Outbox,
    is_own: bool,
) -> Result<(Vec<BatchedMessage>, Option<String>), Fault> {
    let (mut messages, mut bytes) = (Vec::new(), 0);
    let opener = Opener::with_fields(context.personal, context.state, context.tenant);
    for number in (outbox.delivered + 1..=outbox.sent).take(context.config.batch_max) {
        let message = MessageSent::get(context.state, context.tenant, &(context.name, number))?;
        let Some(message) = message.filter(|_| bytes < BATCH_BYTES) else { break };
        if !is_own
            && number > outbox.skipped
            && let Some(doubt) = doubts::of(context.state, context.tenant, &message)?
        {
            return Ok((messages, Some(doubt)));
        }
        bytes += message.encoded_len();
        let has_reply = message.reply.is_some();
        messages.push(BatchedMessage {
            request: opener.open_message(message.request)?,
            has_reply,
            sent_at: message.sent_at,
            cause: message.cause,
        });
    }
    Ok((messages, None))
}
