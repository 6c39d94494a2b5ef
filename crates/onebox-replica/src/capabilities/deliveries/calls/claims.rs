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
use onebox_service::{Fault, Keyspace, Sealed};

use crate::capabilities::deliveries::Scope;
use crate::capabilities::deliveries::repetition::Terms;

/// The answer to a claim.
pub(super) enum Claim {
    Granted,
    Ends(Receipt),
    /// The call waits for an operator, for this reason.
    Parks(&'static str),
}

pub(super) fn decide(
    space: &dyn Keyspace,
    Scope { tenant, now, .. }: Scope<'_>,
    call: &EndpointCalled<Sealed>,
    row: &DueCall,
) -> Result<Claim, Fault> {
    let terms = Terms::of((space, tenant), (row, call), now.0)?;
    if terms.may_be_spent && !mutant("restored call sent again") {
        return Ok(Claim::Parks("the cluster before a restore may have sent it"));
    }
    if !row.is_claimed || mutant("call claimed twice") {
        return Ok(Claim::Granted);
    }
    Ok(Claim::Ends(super::unknown_outcome(call, "its only attempt was interrupted")))
}
