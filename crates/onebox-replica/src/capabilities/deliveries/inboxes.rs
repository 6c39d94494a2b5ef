//! The destination's side of messages: recognizes messages that were executed before, and keeps
//! their receipts until the sender has stored them.
//!
//! A restore of either side breaks the numbering. The inbox then rejects all batches with
//! `DATA_LOSS`, so that no message is lost or repeated without an operator's decision.

use onebox_service::delivery::{Inbox, MessageBatch};
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::message::{Outbox, Receipt};
use onebox_service::mutant::mutant;
use onebox_service::{Fault, Keyspace, KeyspaceMut, Reason, TenantId};

use crate::capabilities::seam::{CommandError, refuse_for};

/// An inbox while it receives a batch.
pub(crate) struct OpenInbox {
    tenant: TenantId,
    /// The sender, and the name of its outbox.
    name: (String, String),
    stored: Inbox,
    /// The row after the batch, without the messages that the batch executes.
    next: Inbox,
}

impl OpenInbox {
    /// Reads the inbox of a batch, and checks that the batch continues it.
    pub(crate) fn open(
        space: &dyn Keyspace,
        tenant: TenantId,
        batch: &MessageBatch,
    ) -> Result<OpenInbox, CommandError> {
        let name = (batch.from.to_string(), batch.outbox.to.to_string());
        let stored = Inbox::get(space, tenant, &name)?.unwrap_or_default();
        let Outbox { epoch, before_epoch, delivered, .. } = batch.outbox;
        let (oldest, executed) = match epoch > stored.epoch {
            true => (before_epoch, before_epoch),
            false => (stored.delivered, stored.executed),
        };
        if epoch < stored.epoch || !(oldest..=executed).contains(&delivered) {
            return numbers_differ(delivered.saturating_add(1), executed);
        }
        Ok(OpenInbox { tenant, name, stored, next: Inbox { epoch, executed, delivered } })
    }

    /// Returns the receipt of a message that was executed before.
    pub(crate) fn earlier_receipt(
        &self,
        space: &dyn Keyspace,
        number: u64,
        request_hash: u64,
    ) -> Result<Option<Receipt>, CommandError> {
        if number > self.next.executed || mutant("repeated message executed again") {
            return Ok(None);
        }
        match Receipt::get(space, self.tenant, &self.key(number))? {
            Some(receipt) if receipt.request_hash == request_hash => Ok(Some(receipt)),
            Some(_) | None => numbers_differ(number, self.next.executed),
        }
    }

    /// Stores the new receipts of the batch, and deletes those that the sender has stored.
    pub(crate) fn close(
        self,
        space: &mut dyn KeyspaceMut,
        receipts: &[Receipt],
    ) -> Result<(), Fault> {
        let OpenInbox { tenant, stored, next, .. } = &self;
        let obsolete = if next.epoch == stored.epoch { next.delivered } else { stored.executed };
        for before in stored.delivered..obsolete {
            Receipt::delete(space, *tenant, &self.key(before + 1))?;
        }
        let mut executed = next.executed;
        for receipt in receipts.iter().filter(|receipt| receipt.number > next.executed) {
            receipt.put(space, *tenant, &self.key(receipt.number))?;
            executed = receipt.number;
        }
        Inbox { executed, ..*next }.put(space, *tenant, &self.name)
    }

    fn key(&self, number: u64) -> (&str, &str, u64) {
        (&self.name.0, &self.name.1, number)
    }
}

fn numbers_differ<T>(number: u64, executed: u64) -> Result<T, CommandError> {
    let message = format!(
        "message {number} does not continue the {executed} messages that the destination has \
         executed: one side was restored (see docs/build/messages.md#after-a-restore)"
    );
    refuse_for(Reason::NumberingBroken, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wording_is_that_which_senders_of_format_4_read() {
        let Err(CommandError::Refused(refusal)) = numbers_differ::<()>(1, 5) else { panic!() };
        let end = "one side was restored (see docs/build/messages.md#after-a-restore)";
        assert!(refusal.message.ends_with(end), "{refusal:?}");
    }
}
