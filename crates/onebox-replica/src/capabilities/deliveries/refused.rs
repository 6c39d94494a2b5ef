//! Keeps the refused messages that have no reply, and the refused events of followed services, in the
//! outbox [`Address::refused`].
//!
//! Invariant: only an operator removes such a request. The error of the outbox describes the first.

use onebox_service::delivery::DeliveryResponse;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::message::{MessageSent, Outbox, Receipt};
use onebox_service::{Address, Fault, Format, KeyspaceMut, Sealed, TenantId, format};

use super::{Scope, shortened};
use crate::limits::RETURNED_MESSAGES_MAX;

/// Sets a message aside, if its receipt is a refusal.
pub(super) fn keep(
    space: &mut dyn KeyspaceMut,
    (service, Scope { tenant, now, .. }): (&str, Scope<'_>),
    message: MessageSent<Sealed>,
    Receipt { refusal, reason, .. }: &Receipt,
) -> Result<(), Fault> {
    // After a move, release 0.4.0 would deliver the outbox.
    if refusal.is_empty() || format::active(space)? < Format::V7 {
        return Ok(());
    }
    let message = MessageSent { refusal: shortened(&format!("{refusal}: {reason}")), ..message };
    let outbox = message.append(Address::refused(service), space, tenant, now)?;
    store(space, tenant, outbox).map(drop)
}

/// Removes the first messages up to a number. `retry` sends them to their destinations again.
pub(super) fn remove(
    space: &mut dyn KeyspaceMut,
    Scope { tenant, name, now, .. }: Scope<'_>,
    mut outbox: Outbox,
    removal: Removal,
) -> Result<DeliveryResponse, Fault> {
    let last = match removal {
        Removal::Retry => outbox.sent,
        Removal::SkipThrough(number) => number,
    };
    for number in outbox.delivered + 1..=last.min(outbox.delivered + RETURNED_MESSAGES_MAX) {
        let message = MessageSent::get(space, tenant, &(name, number))?.unwrap_or_default();
        MessageSent::delete(space, tenant, &(name, number))?;
        if removal == Removal::Retry {
            MessageSent { refusal: String::new(), ..message }.enqueue(space, tenant, now)?;
        }
        outbox.delivered = number;
    }
    Ok(DeliveryResponse { outboxes: vec![store(space, tenant, outbox)?], ..Default::default() })
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Removal {
    Retry,
    SkipThrough(u64),
}

fn store(space: &mut dyn KeyspaceMut, tenant: TenantId, outbox: Outbox) -> Result<Outbox, Fault> {
    let (name, number) = (outbox.to.to_string(), outbox.delivered + 1);
    let first = MessageSent::get(space, tenant, &(&name, number))?;
    let describe = |MessageSent { to, request, refusal, .. }: MessageSent<Sealed>| {
        shortened(&format!("{to} has refused message {number}, {}, with {refusal}", request.name()))
    };
    let outbox = Outbox { error: first.map(describe).unwrap_or_default(), ..outbox };
    outbox.put(space, tenant, &name).map(|()| outbox)
}
