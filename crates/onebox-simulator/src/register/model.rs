//! The model of one register, for the check of linearizability.

use onebox_service::{Code, MethodId};
use prost::Message;

use crate::register::{DIVISOR, ENDLESS, LATER, READ, Register, Value, WRITE_IF, notes, stamps};
use crate::workload::linearizability::{self, Model};
use crate::workload::{CallResult, Operation};

/// The information about a register that a response contains.
#[derive(Debug)]
pub(crate) enum Observed {
    /// The request succeeded. The register had this value before.
    Value(u64),
    /// The conditional write was refused, because the register had this value.
    Refused(u64),
}

/// Returns an operation in the form that the linearizability checker needs, or `None` if it
/// concerns another register or proves nothing.
pub(crate) fn history_of(
    operation: &Operation,
    key: u64,
) -> Option<linearizability::Operation<(MethodId, Register), Observed>> {
    let register = Register::decode(&operation.call.body[..])
        .expect("the request was encoded by the workload");
    if register.key != key
        || [ENDLESS, LATER, notes::SEND, stamps::STAMP].contains(&operation.call.method)
    {
        return None;
    }
    let completed = match &operation.result {
        Some((at, CallResult::Done(response))) => {
            let value = Value::decode(&response[..]).expect("a response is a value").value;
            Some((*at, Observed::Value(value)))
        }
        Some((at, CallResult::Refused(refusal))) if refusal.code == Code::FailedPrecondition => {
            let value = refusal.message.parse().expect("the refusal contains the value");
            Some((*at, Observed::Refused(value)))
        }
        // The platform refused it before the service executed it.
        Some((_, CallResult::Refused(_))) => return None,
        Some((_, CallResult::Unknown)) | None if operation.call.method == READ => return None,
        Some((_, CallResult::Unknown)) | None => None,
    };
    Some(linearizability::Operation {
        op: (operation.call.method, register),
        invoked: operation.invoked,
        completed,
    })
}

pub(crate) struct OneRegister;

impl Model for OneRegister {
    type Op = (MethodId, Register);
    type Response = Observed;
    type State = u64;

    fn step(
        &self,
        state: &u64,
        (method, register): &(MethodId, Register),
        response: Option<&Observed>,
    ) -> Option<u64> {
        let fits = |value: u64| match response {
            None => true,
            Some(Observed::Value(observed)) => *observed == value,
            Some(Observed::Refused(_)) => false,
        };
        match *method {
            READ => fits(*state).then_some(*state),
            WRITE_IF if *state % DIVISOR != register.remainder => match response {
                None => Some(*state),
                Some(Observed::Refused(observed)) => (observed == state).then_some(*state),
                Some(Observed::Value(_)) => None,
            },
            _ => fits(*state).then_some(register.value),
        }
    }

    fn observes(&self, (method, _): &(MethodId, Register), response: &Observed) -> bool {
        *method == READ || matches!(response, Observed::Refused(_))
    }
}
