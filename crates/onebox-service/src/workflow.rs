//! Workflows: functions that wait for calls, time and signals, and survive every failure.
//!
//! A future cannot be stored. Each input therefore runs the function from its beginning, and the
//! [journal](crate::journal) supplies the results of its earlier steps. One request does this, and
//! polls the future itself: there is no runtime, and no memory outlives the request.
//!
//! Reading order: `flow` and `step` are the author's API, `replay` compares steps with the journal,
//! `driver` polls the function and its compensations, `requests` starts and resumes runs, `inbox`
//! orders their inputs, and `wake` is the request that resumes one. `causes` and `effects` keep an
//! outside call from happening twice, and from outliving a failed run.

mod causes;
pub mod dialogue;
mod draws;
mod driver;
mod effects;
mod erased_calls;
mod error;
mod flow;
mod inbox;
pub mod journal;
mod legacy;
mod lookups;
pub(crate) mod opening;
mod personal;
mod races;
mod replay;
mod requests;
mod step;
mod uncertain_keys;
#[doc(hidden)]
pub mod untyped;
mod wake;

use prost::Message;

pub use self::error::{FlowError, FlowResult};
pub use self::flow::{Callable, Flow};
pub use self::inbox::deliver_result;
pub use self::requests::{get_run, resume, resume_without_code, start};
pub use self::step::{Either, Step, first};
pub use self::wake::{Wake, WakeAction};
use crate::{Duration, Method, Request, Spec};

/// A method with the option `workflow`. Generated code implements this trait.
pub trait WorkflowMethod: Method<Request: Request> {
    /// The type of the field `response` of the method's response.
    type Output: Message + Default;
    /// The numbers of the fields `run`, `done`, `response`, `refusal` and `reason`. The last is 0 if
    /// there is no such field.
    const FIELDS: [u32; 5];
}

/// The implementation of a method with the option `workflow`. See `docs/build/workflows.md`.
pub trait Workflow: WorkflowMethod {
    /// The time for which an ended run and its journal are kept.
    const RETENTION: Duration = Duration::from_days(7);

    /// Runs the workflow. Implement it as an `async fn`. The function must depend only on the
    /// request and on `flow`, and must await only futures that `flow` has returned.
    ///
    /// After an error, onebox runs the compensations in reverse order.
    fn run(
        flow: &Flow<'_>,
        request: Self::Request,
    ) -> impl Future<Output = FlowResult<Self::Output>>;

    /// Returns the specs of this method. Return `Vec::new()` if there are none yet.
    fn specs() -> Vec<Spec>;
}
