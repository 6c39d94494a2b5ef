//! The sender's side of messages: stores receipts, sends replies, and executes the commands of
//! operators.
//!
//! Invariant: a message leaves its outbox only with a receipt of its destination. The same entry
//! adds its reply to an outbox, so there is exactly one reply.

use onebox_service::delivery::{Delivered, DeliveryResponse};
use onebox_service::delivery_rows::{DeliveryRow, deactivate};
use onebox_service::message::{MessageSent, Outbox};
use onebox_service::mutant::mutant;
use onebox_service::{Code, Keyspace, KeyspaceMut};

use super::inboxes::RESTORED;
use super::{CommandError, Scope, refuse, shortened};

/// Stores the result of a delivery. `service` is the name of this service.
pub(crate) fn store_receipts(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    service: &str,
    Delivered { outbox: before, receipts }: Delivered,
) -> Result<DeliveryResponse, CommandError> {
    let Scope { tenant, name, now } = scope;
    let mut outbox = find(space, scope)?;
    if (outbox.epoch, outbox.delivered) != (before.epoch, before.delivered) {
        // Another node has delivered the same batch.
        return Ok(DeliveryResponse::default());
    }
    let mut replies = Vec::new();
    for receipt in &receipts {
        let key = (name, outbox.delivered + 1);
        let message = MessageSent::get(space, tenant, &key)?;
        let Some(message) = message.filter(|_| receipt.number == key.1) else { break };
        MessageSent::delete(space, tenant, &key)?;
        outbox.delivered += 1;
        replies.extend(message.into_reply(service, receipt));
    }
    if outbox.delivered == outbox.sent || mutant("outbox with messages deactivated") {
        deactivate::<Outbox>(space, tenant, name)?;
    }
    Outbox { error: shortened(&before.error), ..outbox }.put(space, tenant, &name)?;
    if mutant("replies out of order") {
        replies.reverse();
    }
    // The replies come last, because they can belong to the same outbox.
    replies.into_iter().try_for_each(|reply| reply.enqueue(space, tenant, now))?;
    Ok(DeliveryResponse::default())
}

/// Marks messages as skipped. Only the destination has the record of whether it has executed them,
/// so they stay in the outbox.
pub(crate) fn skip(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    number: u64,
) -> Result<DeliveryResponse, CommandError> {
    let outbox = find(space, scope)?;
    if number > outbox.sent {
        let message = format!("the last message to {} has the number {}", outbox.to, outbox.sent);
        return refuse(Code::OutOfRange, message);
    }
    store(space, scope, Outbox { skipped: number, ..outbox })
}

/// Begins a new epoch. The destination then executes all waiting messages, possibly a second time.
pub(crate) fn reset(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
) -> Result<DeliveryResponse, CommandError> {
    let outbox = find(space, scope)?;
    if !outbox.error.ends_with(RESTORED) {
        let message = format!(
            "cannot reset the outbox {}: its destination has not reported a restore, and a reset \
             can execute messages twice",
            outbox.to
        );
        return refuse(Code::FailedPrecondition, message);
    }
    let (epoch, before_epoch) = (scope.next_epoch(outbox.epoch), outbox.delivered);
    store(space, scope, Outbox { epoch, before_epoch, error: String::new(), ..outbox })
}

fn find(
    space: &dyn Keyspace,
    Scope { tenant, name, .. }: Scope<'_>,
) -> Result<Outbox, CommandError> {
    let missing = || refuse(Code::NotFound, format!("the tenant has sent no message to {name:?}"));
    Outbox::get(space, tenant, &name)?.map_or_else(missing, Ok)
}

fn store(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    outbox: Outbox,
) -> Result<DeliveryResponse, CommandError> {
    outbox.put(space, scope.tenant, &scope.name)?;
    Ok(DeliveryResponse { outboxes: vec![outbox], ..DeliveryResponse::default() })
}
