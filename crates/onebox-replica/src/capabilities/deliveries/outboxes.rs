//! The sender's side of messages: stores receipts, sends replies, and executes the commands of
//! operators.
//!
//! Invariant: a message leaves its outbox only with a receipt of its destination, or because an
//! operator returns it. The same entry sends its reply, so there is exactly one reply. Without a
//! reply, it keeps a [refused] message.

use onebox_service::delivery::DeliveryResponse;
use onebox_service::delivery_rows::{DeliveryRow, LastError, deactivate};
use onebox_service::message::{MessageSent, Origin, Outbox, RETURNED, Receipt};
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, Keyspace, KeyspaceMut, Reason, Refusal};

use super::refused::{self, Removal};
use super::replies::Replies;
use super::{Scope, doubts, shortened};
use crate::capabilities::seam::{CommandError, refuse};
use crate::limits::RETURNED_MESSAGES_MAX;

/// Stores the result of a delivery, unless it is stored already. `service` is the name of this
/// service. `before` is the outbox from which the batch was read, with the error of the delivery.
pub(crate) fn store_receipts(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    (service, replies): (&str, &mut Replies),
    (before, receipts): (&Outbox, &[Receipt]),
) -> Result<(), Fault> {
    let outbox = Outbox::get(space, scope.tenant, &scope.name)?;
    if let Some(mut outbox) = outbox.filter(|outbox| awaits_receipts(outbox, before)) {
        outbox.set_error(shortened(&before.error), before.reason_number);
        complete(space, scope, (service, replies), outbox, receipts)?;
    }
    Ok(())
}

/// Returns true if an outbox still begins with the batch that was read from `before`.
pub(super) fn awaits_receipts(outbox: &Outbox, before: &Outbox) -> bool {
    (outbox.epoch, outbox.delivered) == (before.epoch, before.delivered)
}

/// Removes the messages of these receipts, stores the outbox, and sends the replies.
fn complete(
    space: &mut dyn KeyspaceMut,
    scope @ Scope { tenant, name, .. }: Scope<'_>,
    (service, replies): (&str, &mut Replies),
    mut outbox: Outbox,
    receipts: &[Receipt],
) -> Result<Outbox, Fault> {
    let mut results = Vec::new();
    for receipt in receipts {
        let key = (name, outbox.delivered + 1);
        let message = MessageSent::get(space, tenant, &key)?;
        let Some(message) = message.filter(|_| receipt.number == key.1) else { break };
        MessageSent::delete(space, tenant, &key)?;
        outbox.delivered += 1;
        outbox.execution = receipt.execution;
        if message.reply.is_some() {
            results.extend(replies.reply_to(space, (service, tenant), (message, None), receipt)?);
        } else if receipt.number > outbox.skipped && receipt.reason != RETURNED {
            refused::keep(space, (service, scope), message, receipt)?;
        }
    }
    if outbox.delivered == outbox.sent || mutant("outbox with messages deactivated") {
        deactivate::<Outbox>(space, tenant, name)?;
    }
    outbox.put(space, tenant, &name)?;
    if mutant("replies out of order") {
        results.reverse();
    }
    // The replies come last, because they can belong to the same outbox.
    results.into_iter().try_for_each(|reply| replies.send(space, scope, reply, Origin::Reply))?;
    Ok(outbox)
}

/// Marks messages as skipped. Only the destination has the record of whether it has executed them,
/// so they stay in the outbox. A tenant that does not exist has executed none.
pub(crate) fn skip(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    (service, replies): (&str, &mut Replies),
    number: u64,
) -> Result<DeliveryResponse, CommandError> {
    let outbox = find_with_message(space, scope, number)?;
    if outbox.lacks_tenant() || outbox.to.is_of_refused() {
        return give_back(space, scope, (service, replies), number);
    }
    let outbox = if outbox.is_parked() { outbox.without_error() } else { outbox };
    store(space, scope, Outbox { skipped: number, ..outbox })
}

/// Refuses the first waiting messages up to a number in the name of their destination.
///
/// Removes the empty outbox of a missing tenant. Any other destination may have an inbox, and a
/// consistent cut needs the outbox as the cause of its messages.
pub(crate) fn give_back(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    (service, replies): (&str, &mut Replies),
    number: u64,
) -> Result<DeliveryResponse, CommandError> {
    let outbox = find_with_message(space, scope, number)?;
    if outbox.to.is_of_refused() {
        return Ok(refused::remove(space, scope, outbox, Removal::SkipThrough(number))?);
    }
    if number <= outbox.delivered {
        return Ok(response(outbox));
    }
    if !outbox.lacks_tenant() && (outbox.error.is_empty() || outbox.to.service == service) {
        let message = format!(
            "cannot return the messages to {}: the destination may have executed them, and can \
             tell; use `messages skip`",
            outbox.to
        );
        return refuse(Code::FailedPrecondition, message);
    }
    let last = number.min(outbox.delivered + RETURNED_MESSAGES_MAX);
    let refusal = Refusal::platform(Code::Aborted, RETURNED);
    let receipts = (outbox.delivered + 1..=last).map(|it| Receipt::of(it, Err(refusal.clone())));
    let receipts = Vec::from_iter(receipts);
    // In a new epoch, the destination continues after the returned messages.
    let mut outbox = Outbox { epoch: scope.next_epoch(outbox.epoch), before_epoch: last, ..outbox };
    let is_obsolete = last == outbox.sent && outbox.lacks_tenant();
    if last == outbox.sent || (last == number && outbox.is_parked()) {
        outbox = outbox.without_error();
    }
    let outbox = complete(space, scope, (service, replies), outbox, &receipts)?;
    if is_obsolete {
        outbox.remove(space, scope.tenant)?;
    }
    Ok(response(outbox))
}

/// Lets the dispatcher try a parked outbox again, and releases a doubtful message at its head.
/// Sends refused messages again.
pub(crate) fn retry(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
) -> Result<DeliveryResponse, CommandError> {
    match find(space, scope)? {
        outbox if outbox.to.is_of_refused() => {
            Ok(refused::remove(space, scope, outbox, Removal::Retry)?)
        }
        outbox if outbox.is_parked() => {
            doubts::release(space, scope.tenant, (scope.name, outbox.delivered + 1))?;
            store(space, scope, outbox.without_error())
        }
        outbox => Ok(response(outbox)),
    }
}

/// Begins a new epoch. The destination then executes all waiting messages, possibly a second time.
pub(crate) fn reset(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
) -> Result<DeliveryResponse, CommandError> {
    let outbox = find(space, scope)?;
    // The code `DATA_LOSS` alone is no proof, because a disputed response has it, too.
    if outbox.reason() != Some(Reason::NumberingBroken) {
        let message = format!(
            "cannot reset the outbox {}: its destination has not reported a restore, and a reset \
             can execute messages twice",
            outbox.to
        );
        return refuse(Code::FailedPrecondition, message);
    }
    let (epoch, before_epoch) = (scope.next_epoch(outbox.epoch), outbox.delivered);
    store(space, scope, Outbox { epoch, before_epoch, ..outbox.without_error() })
}

fn find(
    space: &dyn Keyspace,
    Scope { tenant, name, .. }: Scope<'_>,
) -> Result<Outbox, CommandError> {
    let missing = || refuse(Code::NotFound, format!("the tenant has no outbox for {name:?}"));
    Outbox::get(space, tenant, &name)?.map_or_else(missing, Ok)
}

fn find_with_message(
    space: &dyn Keyspace,
    scope: Scope<'_>,
    number: u64,
) -> Result<Outbox, CommandError> {
    let outbox = find(space, scope)?;
    if number > outbox.sent {
        let message = format!("the last message to {} has the number {}", outbox.to, outbox.sent);
        return refuse(Code::OutOfRange, message);
    }
    Ok(outbox)
}

fn store(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    outbox: Outbox,
) -> Result<DeliveryResponse, CommandError> {
    outbox.put(space, scope.tenant, &scope.name)?;
    Ok(response(outbox))
}

fn response(outbox: Outbox) -> DeliveryResponse {
    DeliveryResponse { outboxes: vec![outbox], ..DeliveryResponse::default() }
}
