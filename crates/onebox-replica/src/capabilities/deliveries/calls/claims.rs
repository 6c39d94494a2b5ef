//! Decides whether a dispatcher may send a call with the option `at_most_once`.
//!
//! Invariant: the log grants one claim for each attempt, and only its holder schedules another one.
//!
//! ```text
//! leader 1: claim ──► committed ──► POST; leader 1 is killed
//! leader 2: claim ──► the row is claimed already ──► the call ends with UNKNOWN
//! ```

use onebox_service::message::Receipt;
use onebox_service::mutant::mutant;
use onebox_service::outside_call::{DueCall, EndpointCalled};
use onebox_service::{Code, Fault, Keyspace, Sealed, restore_time};

use crate::capabilities::deliveries::Scope;

/// Returns the result of a call that must not be sent.
pub(super) fn refusal(
    space: &dyn Keyspace,
    Scope { tenant, now, .. }: Scope<'_>,
    call: &EndpointCalled<Sealed>,
    row: &DueCall,
) -> Result<Option<Receipt>, Fault> {
    let began = call.key_time().unwrap_or_default();
    let is_restored = restore_time::since(space, tenant, began, now)?.is_some();
    let cause = if row.is_claimed && !mutant("call claimed twice") {
        "its only attempt was interrupted"
    } else if is_restored && !mutant("restored call sent again") {
        "the cluster before a restore may have sent it"
    } else {
        return Ok(None);
    };
    let reason = format!("the call {} may have taken effect: {cause}", call.key);
    Ok(Some(Receipt { refusal: Code::Unknown.name().to_owned(), reason, ..Receipt::default() }))
}
