//! The failure of a request, and the unwinding that ends a request early.
//!
//! The code of a service never sees an error of the platform. The platform unwinds with an `Abort`
//! instead, and `guarded` converts the unwinding, or any other panic, into a [`Failure`].

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crate::{Fault, Outcome, Reason, Refusal};

/// The reason why a request failed. A failed request has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// The feature refused the request, or the request exceeded its budget.
    Refused(Refusal),
    /// The code of the service panicked, or it did not record an id from `new_id()`. Contains the
    /// panic message or a description.
    Bug(String),
    /// A row could not be read from the disk.
    Fault(Fault),
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Failure {
        Failure::Fault(fault)
    }
}

/// Calls `run` and converts a panic into a failure.
pub(crate) fn guarded<T>(run: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|payload| Err(failure_of(payload)))
}

/// Returns true if the payload of an unwinding is the refusal of a unique index.
pub fn is_value_taken(payload: &(dyn Any + Send)) -> bool {
    value_taken(payload).is_some()
}

/// Calls `run`, and returns the refusal of a unique index like a refusal by `run` itself.
pub(crate) fn catch_value_taken<T>(run: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|payload| {
        let refusal = value_taken(&*payload).cloned();
        Err(refusal.unwrap_or_else(|| resume_unwind(payload)))
    })
}

fn value_taken(payload: &(dyn Any + Send)) -> Option<&Refusal> {
    let Abort::Refused(refusal) = payload.downcast_ref::<Abort>()? else { return None };
    Reason::ValueTaken.explains(refusal).then_some(refusal)
}

fn failure_of(payload: Box<dyn Any + Send>) -> Failure {
    match payload.downcast::<Abort>() {
        Ok(abort) => match *abort {
            Abort::Refused(refusal) => Failure::Refused(refusal),
            Abort::Fault(fault) => Failure::Fault(fault),
        },
        Err(payload) => {
            let message = payload.downcast_ref::<&str>().map(|message| (*message).to_owned());
            let message = message.or_else(|| payload.downcast_ref::<String>().cloned());
            Failure::Bug(message.unwrap_or_else(|| "panic without a message".to_owned()))
        }
    }
}

/// The panic payload that ends a request early. [`execute`](crate::execute) catches it.
pub(crate) enum Abort {
    Refused(Refusal),
    Fault(Fault),
}

pub(crate) fn or_abort<T>(result: Result<T, Fault>) -> T {
    result.unwrap_or_else(|fault| resume_unwind(Box::new(Abort::Fault(fault))))
}

/// Ends the request after a failure.
pub(crate) fn or_fail<T>(result: Result<T, Failure>) -> T {
    result.unwrap_or_else(|failure| match failure {
        Failure::Refused(refusal) => resume_unwind(Box::new(Abort::Refused(refusal))),
        Failure::Fault(fault) => resume_unwind(Box::new(Abort::Fault(fault))),
        Failure::Bug(bug) => resume_unwind(Box::new(bug)),
    })
}
