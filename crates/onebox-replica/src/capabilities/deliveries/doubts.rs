//! Holds back the messages that an erasure has changed, although they may concern a living person.
//!
//! Invariant: only `messages retry` and `messages skip` let such a message leave its outbox.

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::message::{MessageSent, Origin};
use onebox_service::personal::lacks_guessed_value;
use onebox_service::{Fault, Keyspace, KeyspaceMut, Sealed, TenantId};

/// Returns the reason why a message must wait for an operator.
pub(super) fn of(
    space: &dyn Keyspace,
    tenant: TenantId,
    message: &MessageSent<Sealed>,
) -> Result<Option<String>, Fault> {
    let name = message.request.name();
    if message.origin() == Origin::DoubtfulResult {
        return Ok(Some(format!(
            "parked until `messages retry`: an erasure has withdrawn the call whose reply is \
             {name}, but that call may concern another person, and a living one; the provider \
             may have executed it, so look it up there before you or the reply repeat it"
        )));
    }
    let is_doubtful = !message.is_released
        && lacks_guessed_value(space, tenant, message.request.value.borrowed())?;
    Ok(is_doubtful.then(|| {
        format!(
            "parked until `messages retry`: an erasure has emptied a value of {name}, which names \
             no person, and may be that of a living one; a retry delivers it without the value"
        )
    }))
}

/// Lets the message with this key pass, if it is held back.
pub(super) fn release(
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    key: (&str, u64),
) -> Result<(), Fault> {
    let Some(mut message) = MessageSent::get(space, tenant, &key)? else { return Ok(()) };
    if of(space, tenant, &message)?.is_none() {
        return Ok(());
    }
    if message.origin() == Origin::DoubtfulResult {
        message.set_origin(Origin::CallResult);
    }
    MessageSent { is_released: true, ..message }.put(space, tenant, &key)
}
