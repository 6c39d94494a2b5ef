//! Compares the function of a workflow with a stored journal, outside of any partition.

use crate::author::context::{RecordedEvents, unlimited};
use crate::execute;
use crate::storage::overlay::{Empty, Overlay};
use crate::workflow::journal::{Entry, Run, WorkflowAdvanced};
use crate::workflow::{Wake, WakeAction};
use crate::{Failure, Service, TenantId, Time};

/// Checks that a build can continue a run. This needs no other rows than the journal.
///
/// # Errors
/// The first difference between the build and the journal.
pub fn check(service: &dyn Service, run: &Run, journal: &[Entry]) -> Result<(), String> {
    let method = service.schema().feature_of_request(&run.workflow);
    let method = method.ok_or_else(|| format!("this build has no method for {}", run.workflow))?;
    let (mut rows, context) = (Overlay::new(&Empty), unlimited(TenantId::DEFAULT, Time(0)));
    let event = WorkflowAdvanced { entries: journal.to_vec(), ..WorkflowAdvanced::of(run.clone()) };
    event.write(&mut rows, context.tenant).map_err(|fault| fault.to_string())?;
    let (wake, mut events) = (Wake::request(run, WakeAction::Check, 0), RecordedEvents::default());
    match execute::execute(service, method, &wake.value, &mut rows, &context, &mut events) {
        Ok(_) => Ok(()),
        Err(Failure::Refused(refusal)) => Err(refusal.message),
        Err(Failure::Bug(bug)) => Err(format!("the code has panicked: {bug}")),
        Err(Failure::Fault(fault)) => Err(fault.to_string()),
    }
}
