//! Runs some live requests with both versions of a rebuild, on the leader, and compares the results.
//!
//! Invariant: a comparison changes no row and no response.

use onebox_service::execute::{self, Context, RecordedEvents};
use onebox_service::{Code, Failure, Fault, MethodId, Reason, Service};
use onebox_store::state::State;
use prost::Message;

use crate::limits::COMPARED_PER_TICK_MAX;

/// The result of the comparisons of one leader.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Compared {
    /// The compared requests.
    #[prost(uint64, tag = "1")]
    pub requests: u64,
    /// The requests with another response, refusal or event.
    #[prost(uint64, tag = "2")]
    pub different: u64,
    /// Describes the first difference. Contains no data of the tenant.
    #[prost(string, tag = "3")]
    pub first: String,
}

#[derive(Debug, Default)]
pub(crate) struct Comparison {
    is_active: bool,
    /// The reads and the writes that were offered in this tick.
    offered: [u32; 2],
    result: Compared,
}

impl Comparison {
    pub(crate) fn result(&self) -> &Compared {
        &self.result
    }

    pub(crate) fn set_active(&mut self, is_active: bool) {
        if is_active != self.is_active {
            *self = Comparison { is_active, ..Comparison::default() };
        }
    }

    pub(crate) fn tick(&mut self) {
        self.offered = [0; 2];
    }

    /// Returns true if the next request should be compared.
    pub(crate) fn selects(&mut self, is_read: bool) -> bool {
        let offered = &mut self.offered[usize::from(is_read)];
        *offered = offered.saturating_add(1);
        self.is_active && *offered <= COMPARED_PER_TICK_MAX
    }

    /// Runs a request twice, if its tenant has a standby version. Undoes both runs.
    pub(crate) fn compare(
        &mut self,
        service: &dyn Service,
        state: &mut State,
        (tenant, method, body): (&str, MethodId, &[u8]),
        context: &Context<'_>,
    ) -> Result<(), Fault> {
        let info = service.schema().info(method);
        let [mut standby_events, mut events] = [(); 2].map(|()| RecordedEvents::default());
        let results = if info.read_only {
            execute::query_standby(service, method, body, state, context)
                .map(|standby| (standby, execute::query(service, method, body, state, context)))
        } else {
            let savepoint = state.savepoint();
            let recorded = &mut standby_events;
            let standby = execute::execute_standby(service, method, body, state, context, recorded);
            state.rollback_to(savepoint);
            standby.map(|standby| {
                let serving = execute::execute(service, method, body, state, context, &mut events);
                state.rollback_to(savepoint);
                (standby, serving)
            })
        };
        let Some((standby, serving)) = results else { return Ok(()) };
        for result in [&standby, &serving] {
            match result {
                Err(Failure::Fault(fault)) => return Err(fault.clone()),
                // The versions may need different budgets, and a query normally has a larger one.
                Err(Failure::Refused(it))
                    if it.kind.is_empty() && it.code == Code::ResourceExhausted =>
                {
                    return Ok(());
                }
                // Each of the two runs loads a further part of an index on a personal field.
                Err(Failure::Refused(it)) if Reason::IndexLoading.explains(it) => return Ok(()),
                Ok(_) | Err(Failure::Refused(_) | Failure::Bug(_)) => {}
            }
        }
        let difference = match (standby, serving) {
            (Err(Failure::Bug(_)), Ok(_) | Err(Failure::Refused(_))) => Some("the standby panics"),
            (standby, serving) if standby != serving => Some("the responses differ"),
            (_, Ok(_)) if standby_events.iter().ne(events.iter()) => Some("the events differ"),
            _ => None,
        };
        self.result.requests += 1;
        self.result.different += u64::from(difference.is_some());
        if let Some(difference) = difference.filter(|_| self.result.first.is_empty()) {
            self.result.first = format!("{} of tenant {tenant:?}: {difference}", info.name);
        }
        Ok(())
    }
}
